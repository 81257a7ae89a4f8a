/**
 * Tells the other members which blocks lie below a denied one. A pipeline or a prefetch brings leaves before the blocks that link to them,
 * so a member may have most of a denied file, and no way to find it.
 *
 * A list stays on disk until every member has taken it, also one that is down. Until then `deny ls` shows that member as `pending`.
 * Who has taken it is not stored: after a restart all get it again, which does no harm.
 */
import { z } from 'zod'
import { messageOf } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable, Tasks } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { Mutexes } from '../../../src/runtime/mutexes.ts'
import { type Pause, Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import { binaryCid, type Decoded, endpoint } from '../../net/endpoint.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { Pinset } from '../../state/pinset.ts'
import { BlockLists, type ListStore } from './block-lists.ts'
import { presenceOf } from './block-remover.ts'
import { blockKey, denyTable } from './deny-table.ts'

export interface ListSharingParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly store: ListStore
  readonly pinset: Pick<Pinset, 'table'>
  readonly blocks: Pick<LocalBlocks, 'stat'>
  readonly members: () => readonly { readonly id: PeerId; readonly isAlive: boolean }[]
  /** Whether blocks are arriving by a pipeline. */
  readonly isReceiving: () => boolean
  /** Has the blocks of another member's list removed here. */
  readonly onList: (rule: string, cids: readonly Cid[]) => Promise<void>
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Clock
  readonly log: Log
}

/** The progress of one list, with times of the monotonic clock. More blocks for its rule replace it with a new one. */
interface Delivery {
  readonly sinceMs: number
  readonly taken: Set<PeerId>
  readonly retryAtMs: Map<PeerId, number>
}

const pageMax = 1_000
const page = z.object({ denied: binaryCid, cids: z.array(binaryCid).max(pageMax), ageMs: z.number() })
/** The answer is `false` if the member wants the list later. */
const offerPage = endpoint('deny/below', { request: page, response: z.boolean(), timeoutMs: 30_000 })

/** By this time after a list was made, the pipelines of its content have ended. */
const pipelineEndMs = 10_000
/** A list is offered again after a tenth of its age, within these limits. */
const retryMs = { min: 200, max: 10_000 } as const
const idleMs = 86_400_000

export class ListSharing {
  readonly #wakeup = new Wakeup()
  readonly worker: Worker = {
    name: 'lists of denied blocks',
    intervalMs: idleMs,
    dutyCycle: 0.1,
    wakeup: this.#wakeup,
    work: () => this.#work()
  }
  readonly #parts: ListSharingParts
  readonly #lists: BlockLists
  /** By the keys of their rules. */
  readonly #deliveries = new Map<string, Delivery>()
  /** Each member gets one list at a time, and waits for no other member. */
  readonly #sending = new Set<PeerId>()
  /** A list is not added to while it is being cleared. */
  readonly #writes = new Mutexes<string>()

  constructor(parts: ListSharingParts) {
    this.#parts = parts
    this.#lists = new BlockLists(parts.store, 'p/unshared/')
  }

  async start(): Promise<void> {
    for await (const { list } of this.#lists.read()) if (!this.#deliveries.has(list)) this.#begin(list)
    offerPage.serve(this.#parts.rpc, (offered, { signal }) => this.#take(offered, { signal }))
  }

  /** The members that have yet to take the list for a rule. */
  awaitedFor(rule: string): readonly PeerId[] {
    const { rpc, members } = this.#parts
    const taken = this.#deliveries.get(rule)?.taken
    return taken === undefined ? [] : members().flatMap(({ id }) => (id === rpc.self || taken.has(id) ? [] : id))
  }

  async add(rule: string, cids: readonly Cid[]): Promise<void> {
    using _lock = await this.#writes.lock(rule, {})
    await this.#lists.add(rule, cids)
    this.#begin(rule)
  }

  #begin(rule: string): void {
    this.#deliveries.set(rule, { sinceMs: this.#parts.clock.monotonicMs(), taken: new Set(), retryAtMs: new Map() })
    this.#wakeup.wake()
  }

  async #take({ denied, cids, ageMs }: Decoded<typeof page>, options: Abortable): Promise<boolean> {
    const { pinset, blocks, isReceiving, onList } = this.#parts
    if (!pinset.table(denyTable).has(blockKey(denied))) return false
    // A block that arrives after it was looked for would stay.
    if (isReceiving() && ageMs < pipelineEndMs) return false
    // While the denied block is here, its pin may be too, and the others would be taken for shared blocks that must stay.
    if ((await presenceOf(blocks, denied, options)) !== 'absent') return false
    await onList(blockKey(denied), cids)
    return true
  }

  async #work(): Promise<Pause> {
    const { pinset, members, tasks, clock } = this.#parts
    const alive = new Set(members().flatMap(({ id, isAlive }) => (isAlive ? id : [])))
    let pauseMs = idleMs
    for (const [rule, delivery] of this.#deliveries) {
      const denied = pinset.table(denyTable).get(rule)?.cid
      const awaited = this.awaitedFor(rule)
      pauseMs = Math.min(pauseMs, this.#backoffMs(delivery))
      // A peer without members has no state yet.
      if (alive.size > 0 && (denied === undefined || awaited.length === 0)) await this.#end(rule, delivery)
      if (denied === undefined) continue
      for (const peer of awaited) {
        if (!alive.has(peer) || this.#sending.has(peer) || clock.monotonicMs() < (delivery.retryAtMs.get(peer) ?? 0)) continue
        this.#sending.add(peer)
        tasks.run('list of denied blocks', signal => this.#deliver(peer, denied, delivery, { signal }))
      }
    }
    return pauseMs
  }

  async #end(rule: string, delivery: Delivery): Promise<void> {
    using _lock = await this.#writes.lock(rule, {})
    if (this.#deliveries.get(rule) !== delivery) return
    await this.#lists.clear(rule)
    this.#deliveries.delete(rule)
  }

  async #deliver(peer: PeerId, denied: Cid, delivery: Delivery, options: Abortable): Promise<void> {
    const { rpc, clock, log } = this.#parts
    try {
      for await (const blocks of batches(this.#lists.read({ list: blockKey(denied) }), pageMax)) {
        const offered = { denied, cids: blocks.map(({ cid }) => cid), ageMs: clock.monotonicMs() - delivery.sinceMs }
        if (!(await offerPage.call(rpc, peer, offered, options))) return
      }
      delivery.taken.add(peer)
    } catch (error) {
      log.debug({ peer, reason: messageOf(error) }, 'list of denied blocks not sent')
    } finally {
      delivery.retryAtMs.set(peer, clock.monotonicMs() + this.#backoffMs(delivery))
      this.#sending.delete(peer)
      this.#wakeup.wake()
    }
  }

  #backoffMs({ sinceMs }: Delivery): number {
    return Math.min(retryMs.max, Math.max(retryMs.min, (this.#parts.clock.monotonicMs() - sinceMs) / 10))
  }
}
