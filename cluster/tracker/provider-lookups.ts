/**
 * Limits the pins that make Kubo look for providers. A call that has had no block for a second starts a lookup of up to 10 s, and Kubo runs
 * eight at a time for all its clients (boxo, `ProviderQueryManager`). So a pin first gets that second, for the connected nodes, and then
 * needs a slot in the lane `lookup`. Without one, a new pin waits in the queue, and a retry ends.
 *
 * For example, a list of 500 CIDs that no node provides would fill Kubo's eight lookups for ten minutes, and a client's read would wait
 * behind them. With slots, a few of them look at a time, and a pin whose blocks are at a member needs no slot at all.
 */
import { blockCid } from '../../src/blocks/cids.ts'
import { settingOf } from '../../src/kubo/recommended-settings.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { AbortScope, type Tasks } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import { notProvided } from '../kubo/copy-errors.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { Attempt } from './executor.ts'
import { Preempted } from './fetch-monitor.ts'
import type { MemberKubos } from './overdue/supplier.ts'
import type { Queue } from './queue/queue.ts'

export interface ProviderLookupsParts {
  readonly kubo: Pick<Kubo, 'config'>
  readonly queue: Queue
  /** Absent in a follower. */
  readonly members: (() => MemberKubos) | undefined
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

interface Watch {
  /** What earlier attempts had found. */
  readonly knownBytes: number
  /** It needs no slot, or no further one. */
  isExempt: boolean
  isBeingLocated: boolean
}

/** The slots grow while lookups succeed. More than eight keep Kubo's busy, because each call spends its first second without one. */
export const lookupSlots = { min: 4, first: 6, max: 12 } as const
/** Beyond the slots, so that a new pin does not wait for those of an earlier list. */
const slotsForNew = 2
/** Pins that were scheduled within this time count as one list. */
const listMs = 5_000
const retrySlots = 3
/** The time without a block after which a pin needs a slot. An origin has to be dialled, and an inner block may come from a member. */
const probeMs = { root: 1_100, origins: 5_000, inner: 4_000 } as const
/** Two lookups, because the first may have waited in Kubo. */
const turnMs = 21_000
/** While lookups fail, no more pins of one owner than this wait, or they would fill the tracker's memory and keep out those that need none. */
const fruitlessWaitingMax = 2_000
const locateMs = 3_000
const configMs = 60_000

export class ProviderLookups {
  readonly #parts: ProviderLookupsParts
  readonly #watches = new Map<Attempt, Watch>()
  #slots: number = lookupSlots.first
  #routing = { isOn: false, readMs: Number.NEGATIVE_INFINITY }
  /** When a retry last found no slot. */
  #refusedMs = Number.NEGATIVE_INFINITY

  constructor(parts: ProviderLookupsParts) {
    this.#parts = parts
  }

  watch(attempt: Attempt): Disposable {
    this.#watches.set(attempt, { knownBytes: attempt.operation().maxBytes, isExempt: false, isBeingLocated: false })
    return {
      [Symbol.dispose]: () => {
        if (this.#hasSlot(attempt)) this.#adapt(this.#hasFound(attempt))
        this.#watches.delete(attempt)
      }
    }
  }

  /** Call it a few times a second while pins run. */
  check(): void {
    const { queue, clock } = this.#parts
    const lacksRouting = !this.#routing.isOn && clock.monotonicMs() - this.#routing.readMs < configMs
    if (lacksRouting && queue.count('lookup') === 0) return
    const withoutSlot: Attempt[] = []
    for (const [attempt, watch] of this.#watches) {
      if (attempt.signal.aborted || watch.isExempt || watch.isBeingLocated) continue
      if (this.#hasSlot(attempt)) this.#checkTurn(attempt, watch)
      else if (this.#needsSlot(attempt) && this.#hasRouting() && !this.#takeSlot(attempt)) {
        watch.isBeingLocated = true
        withoutSlot.push(attempt)
      }
    }
    if (withoutSlot.length > 0) this.#parts.tasks.run('pins without a lookup', signal => this.#deferAll(withoutSlot, signal))
  }

  #hasSlot(attempt: Attempt): boolean {
    return this.#parts.queue.laneOf(attempt.operation().cid) === 'lookup'
  }

  /** A retry first counts the blocks that are there. */
  #hasFound(attempt: Attempt): boolean {
    const { progress } = attempt.operation()
    if (!progress?.nodes) return false
    return !isRetry(attempt) || progress.bytes === null || progress.bytes > (this.#watches.get(attempt)?.knownBytes ?? 0)
  }

  #idleMsOf(attempt: Attempt): number {
    const { state } = attempt.operation()
    return state.name === 'pinning' ? this.#parts.clock.monotonicMs() - state.progressMs : 0
  }

  #needsSlot(attempt: Attempt): boolean {
    const { pin, progress, damage } = attempt.operation()
    const limitMs = pin?.origins.length ? probeMs.origins : progress?.nodes ? probeMs.inner : probeMs.root
    return damage === '' && !this.#hasFound(attempt) && this.#idleMsOf(attempt) >= limitMs
  }

  #takeSlot(attempt: Attempt): boolean {
    if (!this.#isSlotFree(attempt)) return false
    this.#parts.queue.move(attempt.operation().cid, 'lookup')
    return true
  }

  #isSlotFree(attempt: Attempt): boolean {
    const { queue } = this.#parts
    const used = queue.count('lookup')
    if (isRetry(attempt) && attempt.waiter() === null) return used < retrySlots
    return queue.hasRoom(attempt.operation().cid, 'lookup') || (used < this.#slots + slotsForNew && !this.#isInList(attempt))
  }

  /** Whether several pins that are about as new, or newer, have slots already. */
  #isInList({ operation }: Attempt): boolean {
    const listStartMs = operation().sinceMs - listMs
    const notOlder = [...this.#watches.keys()].filter(other => this.#hasSlot(other) && other.operation().sinceMs > listStartMs)
    return notOlder.length >= slotsForNew
  }

  #checkTurn(attempt: Attempt, watch: Watch): void {
    const { queue, clock } = this.#parts
    const [hasFound, idleMs] = [this.#hasFound(attempt), this.#idleMsOf(attempt)]
    const isNeeded = queue.hasWaiting('lookup') || clock.monotonicMs() - this.#refusedMs < turnMs
    if (!hasFound && !(isNeeded && idleMs >= turnMs)) return
    // A waiting client would see the pin fail.
    if (!hasFound && attempt.waiter() === null)
      return attempt.abort(notProvided(`no block arrived for ${Math.round(idleMs / 1_000)} s, and other pins wait`))
    watch.isExempt = true
    this.#adapt(hasFound)
    queue.move(attempt.operation().cid, hasFound ? 'main' : 'stalled')
  }

  #adapt(hasFound: boolean): void {
    this.#slots = Math.max(lookupSlots.min, Math.min(lookupSlots.max, this.#slots + (hasFound ? 1 : -2)))
    this.#parts.queue.limitLookups(this.#slots)
  }

  /** A root that a member has is only late, as on a busy link, so its pin goes on. */
  async #deferAll(attempts: readonly Attempt[], signal: AbortSignal): Promise<void> {
    const rootless = attempts.map(({ operation }) => operation()).filter(({ progress }) => !progress?.nodes)
    const atMembers = await this.#locate(
      rootless.map(({ cid }) => blockCid(cid)),
      signal
    )
    for (const attempt of attempts) {
      const watch = this.#watches.get(attempt)
      if (watch === undefined) continue
      watch.isBeingLocated = false
      watch.isExempt = atMembers.has(blockCid(attempt.operation().cid))
      if (!watch.isExempt && this.#needsSlot(attempt) && !this.#takeSlot(attempt)) this.#defer(attempt)
    }
  }

  #defer(attempt: Attempt): void {
    const { queue, clock } = this.#parts
    const isOverflow = this.#slots === lookupSlots.min && queue.waitingBeside(attempt.operation().cid, 'lookup') >= fruitlessWaitingMax
    if (attempt.waiter() !== null || !(isRetry(attempt) || isOverflow)) return attempt.abort(new Preempted('lookup'))
    this.#refusedMs = clock.monotonicMs()
    attempt.abort(notProvided('no block arrived from the connected nodes, and other pins use all provider lookups'))
  }

  async #locate(cids: readonly Cid[], signal: AbortSignal): Promise<ReadonlySet<Cid>> {
    const members = this.#parts.members?.()
    const found = new Set<Cid>()
    if (members === undefined || cids.length === 0) return found
    using limit = new AbortScope([signal], { ms: locateMs })
    const ask = async (peer: PeerId) => {
      for await (const { cid } of members.sizesAt(peer, cids, { signal: limit.signal })) found.add(cid)
    }
    await Promise.allSettled(members.others().map(ask))
    return found
  }

  /** Without routing, Kubo has no lookups to share. One that does not reveal its settings is taken to have it. */
  #hasRouting(): boolean {
    const { kubo, tasks, clock } = this.#parts
    if (clock.monotonicMs() - this.#routing.readMs >= configMs) {
      this.#routing.readMs = clock.monotonicMs()
      tasks.run('routing of kubo', async signal => {
        const config = await kubo.config({ signal }).catch(() => null)
        this.#routing.isOn = config === null || ('Routing' in config && settingOf(config, 'Routing.Type') !== 'none')
      })
    }
    return this.#routing.isOn
  }
}

/** Whether the last attempt has found no provider. */
function isRetry({ operation }: Attempt): boolean {
  const { attempts, errorCode } = operation()
  return attempts > 0 && errorCode === 'not_provided'
}
