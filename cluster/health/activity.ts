/**
 * Counts new pins and completed copies of the last day, in slots of ten minutes. Every peer counts, and persists its counts. All peers see
 * the same new pins, so the highest count is the right one: a peer that was down has missed some.
 */

import { z } from 'zod'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { ActivitySlot, PeerId } from '../../src/types.ts'
import { converted, endpoint } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Pinset } from '../state/pinset.ts'
import { StateFile, type StateFileParts } from './state-file.ts'

export interface ActivityParts extends StateFileParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly members: () => readonly PeerId[]
  readonly pinset: Pick<Pinset, 'onChange'>
  /** Copies that this peer's Kubo has completed since the peer started. */
  readonly arrived: () => number
  readonly clock: Clock
}

const slotMs = 600_000
const slotsMax = 144
/** Time between two writes. A crash loses what was counted since the last one. */
const writeMs = 60_000

/** By the start of the slot, in Unix milliseconds. */
type Counts = ReadonlyMap<number, { readonly pins: number; readonly copies: number }>

/** The format of the counts, in the file and between peers. */
const rows = converted(z.array(z.tuple([z.number(), z.int().nonnegative(), z.int().nonnegative()])), {
  decode: (rows): Counts => new Map(rows.map(([start, pins, copies]) => [start, { pins, copies }])),
  encode: counts => [...counts].map(([start, { pins, copies }]) => [start, pins, copies] as const)
})
const activityEndpoint = endpoint('activity/read', { request: z.null(), response: rows, timeoutMs: 3_000 })

export class Activity {
  readonly #parts: ActivityParts
  readonly #file: StateFile
  readonly #own = new Map<number, { pins: number; copies: number }>()
  /** The last response of each peer, which is used while it is unreachable. */
  readonly #lastResponses = new Map<PeerId, Counts>()
  #arrived = 0
  #isRead = false
  #isChanged = false
  #writtenMs = 0

  constructor(parts: ActivityParts) {
    this.#parts = parts
    this.#file = new StateFile(parts, 'activity.json')
  }

  /** Answers calls from other members. */
  start(): void {
    activityEndpoint.serve(this.#parts.rpc, () => {
      this.#count()
      return this.#own
    })
  }

  /** The counts of the whole cluster, oldest first. The last slot is still open. */
  async all({ signal }: Abortable = {}): Promise<readonly ActivitySlot[]> {
    const { rpc, members, clock } = this.#parts
    const counts = await Promise.all(
      members().map(async peer => {
        const fallback = (): Counts => this.#lastResponses.get(peer) ?? new Map()
        const response = await activityEndpoint.callOr(rpc, peer, null, { signal, fallback })
        this.#lastResponses.set(peer, response)
        return response
      })
    )
    const last = slotOf(clock.wallMs())
    return Array.from({ length: slotsMax }, (_, at) => {
      const start = last - (slotsMax - 1 - at) * slotMs
      const slots = counts.flatMap(ofPeer => ofPeer.get(start) ?? [])
      const pins = Math.max(0, ...slots.map(({ pins }) => pins))
      return { start, pins, copies: slots.reduce((sum, { copies }) => sum + copies, 0) }
    })
  }

  readonly worker: Worker<Disposable> = {
    name: 'activity',
    intervalMs: 5_000,
    isDelayed: true,
    setUp: async () => {
      if (!this.#isRead) await this.#read()
      this.#writtenMs = this.#parts.clock.monotonicMs()
      return this.#countNewPins()
    },
    work: () => this.#countAndWriteIfDue(),
    tearDown: async subscription => {
      subscription[Symbol.dispose]()
      this.#count()
      await this.#write()
    }
  }

  #countNewPins(): Disposable {
    const { pinset, clock } = this.#parts
    return pinset.onChange(changes => {
      const nowMs = clock.wallMs()
      for (const { before, after } of changes) {
        if (before !== undefined || after === undefined) continue
        // A peer that is catching up applies a pin late, so its timestamp counts. But an imported pin may be years old.
        const isFromToday = after.timestamp <= nowMs && nowMs - after.timestamp < slotsMax * slotMs
        this.#slot(isFromToday ? after.timestamp : nowMs).pins++
      }
    })
  }

  async #countAndWriteIfDue(): Promise<void> {
    const { clock } = this.#parts
    this.#count()
    if (clock.monotonicMs() - this.#writtenMs < writeMs) return
    this.#writtenMs = clock.monotonicMs()
    await this.#write()
  }

  #count(): void {
    const arrived = this.#parts.arrived()
    if (arrived > this.#arrived) this.#slot(this.#parts.clock.wallMs()).copies += arrived - this.#arrived
    this.#arrived = arrived
  }

  #slot(ms: number): { pins: number; copies: number } {
    this.#isChanged = true
    return this.#own.getOrInsert(slotOf(ms), { pins: 0, copies: 0 })
  }

  async #read(): Promise<void> {
    this.#isRead = true
    // Without the file, counting starts now.
    for (const [start, { pins, copies }] of (await this.#file.read(rows, 'activity of the last day is lost')) ?? []) {
      const slot = this.#slot(start)
      slot.pins += pins
      slot.copies += copies
    }
  }

  async #write(): Promise<void> {
    const oldest = slotOf(this.#parts.clock.wallMs()) - (slotsMax - 1) * slotMs
    for (const start of this.#own.keys()) if (start < oldest) this.#own.delete(start)
    if (!this.#isChanged) return
    this.#isChanged = false
    // If this write fails, the next one has everything.
    await this.#file.write(rows.encode(this.#own))
  }
}

function slotOf(ms: number): number {
  return Math.floor(ms / slotMs) * slotMs
}
