/**
 * Finds pins of which no peer has an intact copy any more. That usually happens when Kubos are replaced or emptied one after the other, each
 * before the previous one is refilled. Only pins that this peer's Kubo once had are checked, so new pins that are being fetched do not count.
 */

import type { Worker } from '../../src/runtime/worker.ts'
import { namedMax } from '../../src/text/name-lists.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { holds } from '../placement/allocator.ts'
import type { Report } from '../reports/report.ts'
import type { Pinset } from '../state/pinset.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import { queryPinsMax } from './endpoints.ts'
import type { CopiesView, PeerCopies } from './view.ts'

export interface LostPinsParts {
  readonly self: PeerId
  readonly tracker: Pick<KuboTracker, 'operations' | 'counts'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly view: Pick<CopiesView, 'read'>
  /** Whether this peer's Kubo once had the pin, and has no intact copy now. */
  readonly isLostCopy: (cid: Cid) => Promise<boolean>
  readonly members: () => readonly PeerId[]
  /** Called when the first pin is lost, here or everywhere, and when the last one is back. */
  readonly onChange: () => void
}

/** More are not counted. Each check takes 500 of them, so with this many each is checked every 20 seconds. */
const countedMax = 10_000

export class LostPins {
  readonly #parts: LostPinsParts
  /**
   * The pins that are lost everywhere, and whether they are in this peer's `share`: only if no peer with a lower id can be counting them
   * too. So the shares of all peers add up to the total.
   */
  readonly #nowhere = new Map<Cid, boolean>()
  /** Operations to skip, because they were checked recently. */
  #offset = 0

  constructor(parts: LostPinsParts) {
    this.#parts = parts
  }

  /** `undefined` if this peer's Kubo has lost nothing. */
  get reportSection(): Report['lost'] {
    const { lost: count, unreadable } = this.#parts.tracker.counts()
    if (count === 0) return undefined
    const named = [...this.#nowhere.keys().take(namedMax)]
    const share = this.#nowhere.values().reduce((sum, isFirst) => sum + Number(isFirst), 0)
    return { count, ...(unreadable && { unreadable }), ...(named.length > 0 && { nowhere: { count: this.#nowhere.size, share, named } }) }
  }

  readonly worker: Worker<{ state: string }> = {
    name: 'lost pins',
    intervalMs: 1_000,
    dutyCycle: 0.1,
    setUp: () => ({ state: 'nothing lost' }),
    work: (stop, reported) => this.#update(reported, stop)
  }

  async #update(reported: { state: string }, stop: AbortSignal): Promise<void> {
    const { tracker, onChange } = this.#parts
    const { lost } = tracker.counts()
    if (lost === 0) this.#nowhere.clear()
    else await this.#check(stop)
    const state = this.#nowhere.size > 0 ? 'lost everywhere' : lost > 0 ? 'lost here' : 'nothing lost'
    if (state !== reported.state) onChange()
    reported.state = state
  }

  async #check(signal: AbortSignal): Promise<void> {
    const { self, isLostCopy, pinset, view, members } = this.#parts
    const pins: Pin[] = []
    for (const cid of this.#nextBatch()) {
      const pin = (await isLostCopy(cid)) ? await pinset.get(cid) : undefined
      if (pin === undefined) this.#nowhere.delete(cid)
      else pins.push(pin)
    }
    // A former holder may still have its copy, but is about to remove it.
    const reads = members().flatMap(peer => {
      const held = peer === self ? [] : pins.filter(pin => holds(peer, pin))
      return held.length === 0 ? [] : [view.read(peer, { pins: held, detail: 'lack' }, { signal })]
    })
    const peers = await Promise.all(reads)
    // The holders of a pin that was removed meanwhile have dropped their copies, and nothing is lost.
    const latest = await Promise.all(pins.map(({ cid }) => pinset.get(cid)))
    for (const [at, pin] of pins.entries()) {
      const holders = peers.filter(({ peer }) => holds(peer, pin))
      // A peer whose Kubo is down has not noticed its loss yet, but will then count the pin itself.
      const mayCountIt = ({ peer, isKnown, exceptions }: PeerCopies) =>
        peer < self && isKnown && exceptions.get(pin.cid)?.lack !== 'missing'
      // An unknown copy does not count: the content cannot be fetched from a peer that does not answer.
      if (latest[at] === undefined || holders.some(copies => copies.statusOf(pin).status === 'pinned')) this.#nowhere.delete(pin.cid)
      else if (this.#nowhere.size < countedMax || this.#nowhere.has(pin.cid)) this.#nowhere.set(pin.cid, !holders.some(mayCountIt))
    }
  }

  /** Half of a batch are pins that are known to be lost everywhere. The others are among those that this peer still has to fetch. */
  #nextBatch(): ReadonlySet<Cid> {
    const batch = new Set<Cid>()
    for (const [cid, isFirst] of [...this.#nowhere.entries().take(queryPinsMax / 2)]) {
      batch.add(cid)
      // Move it to the end, so that the next batch takes others.
      this.#nowhere.delete(cid)
      this.#nowhere.set(cid, isFirst)
    }
    let position = 0
    for (const [cid, { status }] of this.#parts.tracker.operations()) {
      if (position++ < this.#offset) continue
      if (status === 'pinning' || status === 'pin_queued' || status === 'pin_error') batch.add(cid)
      if (batch.size < queryPinsMax) continue
      this.#offset = position
      return batch
    }
    this.#offset = 0
    return batch
  }
}
