/**
 * The agreed cordon, drain and maintenance settings. A cordoned machine gets no new pins, a drained one hands its pins over, and the pins
 * of one in maintenance are not moved while it is down.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import type { MachineDuty, PeerId } from '../../../src/types.ts'
import { key, prefixRange } from '../store/keys.ts'
import type { Rows, WriteOp } from '../store/store.ts'

export interface Machine {
  readonly duty: Exclude<MachineDuty, 'full'>
  /** Unix milliseconds of cluster time. `null`: until an operator changes it. */
  readonly until: number | null
}

export type Machines = ReadonlyMap<PeerId, Machine>

/** `machine: null` clears the setting. */
export interface MachineChange {
  readonly peer: PeerId
  readonly machine: Machine | null
}

/** A duty is stored as its position in this list, so the order must not change. */
const duties = ['cordoned', 'drained', 'maintenance'] as const satisfies readonly Machine['duty'][]
const prefix = 'o/'
const idMax = 128
const shape = z.tuple([
  z
    .int()
    .min(0)
    .max(duties.length - 1),
  z.int().nonnegative().nullable()
])
const text = new TextEncoder()

export function changedMachines(
  before: Machines,
  { peer, machine }: MachineChange
): { readonly machines: Machines; readonly writes: readonly WriteOp[] } {
  const machines = new Map(before)
  const row = key(prefix, text.encode(peer))
  if (machine === null) {
    machines.delete(peer)
    return { machines, writes: [{ type: 'delete', key: row }] }
  }
  machines.set(peer, machine)
  return { machines, writes: [{ type: 'put', key: row, value: encode(fieldsOf(machine)) }] }
}

export async function readMachines(rows: Pick<Rows, 'rows'>): Promise<Machines> {
  const machines = new Map<PeerId, Machine>()
  for await (const [row, value] of rows.rows(prefixRange(prefix))) {
    const [duty, until] = shape.parse(decode(value))
    machines.set(Buffer.from(row.subarray(prefix.length)).toString() as PeerId, { duty: duties[duty] ?? 'cordoned', until })
  }
  return machines
}

/** Encodes a change as the fields that follow the type of an operation. */
export function fieldsOfMachine({ peer, machine }: MachineChange): readonly unknown[] {
  return [peer, ...(machine === null ? [null, null] : fieldsOf(machine))]
}

/** The inverse of `fieldsOfMachine`; `undefined` if the fields are invalid. */
export function machineOfFields([id, duty, until, ...more]: readonly unknown[]): MachineChange | undefined {
  // The proposer has checked that it is a peer id. Not checked again: libraries may come to disagree about that, and all versions must
  // agree.
  if (typeof id !== 'string' || id === '' || id.length > idMax || more.length > 0) return undefined
  const peer = id as PeerId
  if (duty === null) return until === null ? { peer, machine: null } : undefined
  const fields = shape.safeParse([duty, until])
  const name = fields.success ? duties[fields.data[0]] : undefined
  return fields.success && name ? { peer, machine: { duty: name, until: fields.data[1] } } : undefined
}

function fieldsOf({ duty, until }: Machine): readonly [number, number | null] {
  return [duties.indexOf(duty), until]
}
