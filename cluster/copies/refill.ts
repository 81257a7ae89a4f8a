/**
 * Knows whether this peer is still getting its copies back, after it has replaced its former self or its Kubo has lost its content. The
 * tracker does the fetching. Meanwhile the peer is not ready, because a tool that replaces machines in turn would destroy the other copies.
 *
 * A refill is one pass over the pins that lack a copy, in the order of CIDs. The pass waits at each batch until no pin of it is awaited
 * (`awaited-pins.ts`). So it needs little memory, and ends although clients keep adding pins.
 *
 * | state | the peer is ready | stored |
 * |---|---|---|
 * | `passing` | no | yes, and a restart begins the pass anew |
 * | `dormant`: the pass has skipped pins that an absent member may have | until such a member is back | the same |
 * | `idle` | yes | no |
 */

import { ClusterError } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import type { Candidate } from '../placement/allocator.ts'
import { isKuboUp } from '../reports/availability.ts'
import type { Pinset } from '../state/pinset.ts'
import { key } from '../state/store/keys.ts'
import type { Store } from '../state/store/store.ts'
import { type LossCheck, lostShareMin } from '../tracker/scrub/loss-check.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import { AwaitedPins, type AwaitedPinsParts } from './awaited-pins.ts'
import { pinsOf } from './cid-pages.ts'
import { doubtfulPins } from './doubtful-pins.ts'
import { queryPinsMax } from './endpoints.ts'
import type { CopiesView } from './view.ts'

export interface RefillParts extends AwaitedPinsParts {
  readonly view: Pick<CopiesView, 'snapshot' | 'read' | 'recorded'>
  readonly consensus: Pick<Consensus, 'readBarrier'>
  readonly pinset: Pick<Pinset, 'get' | 'list' | 'index'>
  readonly store: Pick<Store, 'get' | 'write'>
  readonly tracker: Pick<KuboTracker, 'counts' | 'recordsAgeMs' | 'kuboError'> & { readonly lossCheck: Pick<LossCheck, 'losses'> }
  readonly candidates: () => readonly Candidate[]
  /** Whether pins of a former self are still to get their new holders. */
  readonly isReassigning: () => boolean
  /** Called when {@link Refill.isActive} has changed. */
  readonly onChange: () => void
  readonly log: Log
}

interface Pass {
  readonly name: 'passing'
  /** The last pin of the last batch, and those of that batch which are still awaited. */
  cursor?: Cid | undefined
  awaited: readonly Cid[]
  /** The members that could not be asked about a pin which nobody else had. */
  readonly unasked: Set<PeerId>
}

type State = Pass | { readonly name: 'dormant'; readonly unasked: ReadonlySet<PeerId> } | { readonly name: 'idle' }

const storeKey = key('p/refill')

export class Refill {
  readonly #parts: RefillParts
  readonly #awaitedPins: AwaitedPins
  #state: State = { name: 'idle' }
  /** The losses and the lost copies that have led to a pass already. Copies that nobody has stay lost, and must not begin another. */
  #handled = { losses: 0, lost: 0 }

  constructor(parts: RefillParts) {
    this.#parts = parts
    this.#awaitedPins = new AwaitedPins(parts)
  }

  get isActive(): boolean {
    return this.#state.name === 'passing' || this.#isDue
  }

  async load(): Promise<void> {
    if (await this.#parts.store.get(storeKey)) this.#state = newPass()
  }

  /** Begins a pass, or begins the running one anew. */
  async begin(): Promise<void> {
    const { tracker, store, onChange, log } = this.#parts
    const before = this.#state.name
    this.#state = newPass()
    this.#handled = { losses: tracker.lossCheck.losses, lost: tracker.counts().lost }
    if (before === 'passing') return
    log.info({}, 'refill began')
    onChange()
    await store.write([{ type: 'put', key: storeKey, value: Uint8Array.of(1) }], { sync: true })
  }

  readonly worker: Worker = { name: 'refill', intervalMs: 1_000, dutyCycle: 0.5, work: signal => this.#work({ signal }) }

  get #isDue(): boolean {
    const { tracker } = this.#parts
    const state = this.#state
    const { lost, pinned } = tracker.counts()
    if (tracker.lossCheck.losses > this.#handled.losses) return true
    if (lost - this.#handled.lost >= Math.max(1, (lost + pinned) * lostShareMin)) return true
    return state.name === 'dormant' && this.#sources.some(({ id }) => state.unasked.has(id))
  }

  /** The members that can give copies. One whose Kubo restarts counts too, because it may be ready before this peer hears of that. */
  get #sources(): readonly Candidate[] {
    return this.#parts.candidates().filter(one => one.isAlive && !one.isInOtherSwarm && (isKuboUp(one) || one.isExpectedBack))
  }

  /** Whether the records of this peer say what its Kubo has, and the pinset what it should have. */
  get #isInformed(): boolean {
    const { tracker, isReassigning } = this.#parts
    return tracker.kuboError === '' && tracker.recordsAgeMs !== null && !isReassigning()
  }

  async #work(options: Abortable): Promise<void> {
    const { tracker, consensus, candidates } = this.#parts
    this.#handled.lost = Math.min(this.#handled.lost, tracker.counts().lost)
    if (this.#isDue) await this.begin()
    const state = this.#state
    if (state.name === 'dormant' && !candidates().some(({ id }) => state.unasked.has(id))) return this.#end(new Set())
    if (state.name !== 'passing' || !this.#isInformed) return
    try {
      await consensus.readBarrier(options)
      if ((await this.#advance(state, options)) && this.#state === state && this.#isInformed) await this.#end(state.unasked)
    } catch (error) {
      // Without a leader this peer is not ready anyway.
      if (!(error instanceof ClusterError)) throw error
    }
  }

  /** @returns whether the pass has reached its end */
  async #advance(pass: Pass, options: Abortable): Promise<boolean> {
    const { pinset, view } = this.#parts
    if (await this.#awaitsAny(pass, pass.awaited, options)) return false
    const ids = this.#sources.map(({ id }) => id)
    const { peers } = await view.snapshot(ids, { detail: 'lack' }, { ...options, applied: pinset.index })
    for await (const pins of batches(doubtfulPins(pinset, peers, { where: () => false, after: pass.cursor }), queryPinsMax)) {
      const cids = pins.map(({ cid }) => cid)
      const mustWait = await this.#awaitsAny(pass, cids, options)
      pass.cursor = cids.at(-1)
      if (mustWait) return false
    }
    return true
  }

  async #awaitsAny(pass: Pass, cids: readonly Cid[], options: Abortable): Promise<boolean> {
    const { pinset, candidates } = this.#parts
    const sources = this.#sources
    const { awaited, hasUnsourced } = await this.#awaitedPins.among(await Array.fromAsync(pinsOf(pinset, cids)), sources, options)
    if (hasUnsourced) for (const { id } of candidates()) if (!sources.some(source => source.id === id)) pass.unasked.add(id)
    pass.awaited = awaited
    return awaited.length > 0
  }

  async #end(unasked: ReadonlySet<PeerId>): Promise<void> {
    const { store, onChange, log } = this.#parts
    this.#state = unasked.size > 0 ? { name: 'dormant', unasked } : { name: 'idle' }
    log.info({ unasked: [...unasked] }, 'refill ended')
    onChange()
    if (unasked.size === 0) await store.write([{ type: 'delete', key: storeKey }], { sync: false })
  }
}

function newPass(): Pass {
  return { name: 'passing', awaited: [], unasked: new Set() }
}
