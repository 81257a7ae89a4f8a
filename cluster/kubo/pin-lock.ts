/**
 * Kubo's lock between pins and garbage collection. Pins and uploads share it until they end. A collection waits for them, and all later
 * ones wait for the collection, even if its client has left.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import { emptyCid } from '../../src/blocks/cids.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Transport } from './transport.ts'

/** A running command that has the lock, or is about to take it. */
export interface LockUser {
  readonly id: number
  readonly command: string
  readonly args: readonly string[]
}

const loggedCommand = z.object({
  ID: z.number(),
  Active: z.boolean(),
  Command: z.string(),
  Args: z.array(z.string()).nullish(),
  Options: z.record(z.string(), z.unknown()).nullish()
})

/** While the lock is free, Kubo answers the probe within milliseconds. */
const probeMs = 1_000
const listMs = 10_000

export class PinLock {
  readonly #transport: Pick<Transport, 'call' | 'jsonIfAllowed'>
  readonly #heartbeat: () => Promise<unknown>
  /** The call that waits for the lock. It has no time limit, because an aborted call would stay in Kubo's queue. */
  #probe: Promise<boolean> | null = null

  constructor(transport: Pick<Transport, 'call' | 'jsonIfAllowed'>, heartbeat: () => Promise<unknown>) {
    this.#transport = transport
    this.#heartbeat = heartbeat
  }

  /**
   * Whether Kubo answers, but a collection has the lock or waits for it. Kubo's API does not report every collection, so the lock is probed
   * by updating a pin to itself, which changes nothing. Never rejects.
   */
  async isBlocked(): Promise<boolean> {
    const probe = (this.#probe ??= this.#transport
      .call({ path: `pin/update?arg=${emptyCid}&arg=${emptyCid}&fast-provide-root=false` })
      // Usually Kubo says that there is no such pin.
      .catch(() => {})
      .then(() => {
        this.#probe = null
        return false
      }))
    if (!(await Promise.race([probe, sleep(probeMs, true, { ref: false })]))) return false
    return this.#heartbeat().then(
      () => this.#probe === probe,
      () => false
    )
  }

  /** The commands of all clients that can keep the lock for long. None if Kubo does not reveal them. */
  async users({ signal }: Abortable): Promise<readonly LockUser[]> {
    const logged = await this.#transport.jsonIfAllowed('diag/cmds', z.array(loggedCommand), { ms: listMs, signal })
    return (logged ?? []).filter(usesLock).map(({ ID, Command, Args }) => ({ id: ID, command: Command, args: Args ?? [] }))
  }
}

function usesLock({ Active, Command, Args, Options }: z.infer<typeof loggedCommand>): boolean {
  if (!Active) return false
  if (Command === 'add') return Options?.pin !== false && Options?.['only-hash'] !== true
  if (Command === 'dag/import') return Options?.['pin-roots'] !== false
  if (Command === 'pin/update') return Args?.[0] !== emptyCid
  return Command === 'pin/add' || Command === 'files/write'
}
