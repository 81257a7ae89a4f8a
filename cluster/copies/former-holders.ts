/**
 * Finds pins whose holders are not members. Usually there are none, but finding them takes a scan of the pinset. So the result is
 * cached, and updated with each change.
 */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { Pinset } from '../state/pinset.ts'

type Members = Pick<ReadonlyMap<PeerId, unknown>, 'has' | 'keys'>

/** The most pins in the cache, and the most changes noted during a scan. Beyond it nothing is cached, and each call scans the pinset. */
const cachedMax = 1_000

interface Cache {
  /** The ids of the members for which it is valid. */
  readonly members: string
  readonly cids: Set<Cid>
}

export class FormerHolders {
  readonly #pinset: Pick<Pinset, 'get' | 'list' | 'onChange' | 'onReplaced'>
  #cache: Cache | undefined
  /** Pins that have changed during the running scan. */
  #changed: Set<Cid> | undefined
  #isSubscribed = false

  constructor(pinset: Pick<Pinset, 'get' | 'list' | 'onChange' | 'onReplaced'>) {
    this.#pinset = pinset
  }

  async *pins(members: Members, { signal }: Abortable = {}): AsyncIterable<Pin> {
    const hasFormerHolder = (pin: Pin) => pin.allocations.some(id => !members.has(id))
    const membersKey = [...members.keys()].join()
    if (this.#cache?.members === membersKey) {
      for (const cid of [...this.#cache.cids]) {
        const pin = await this.#pinset.get(cid)
        if (pin && hasFormerHolder(pin)) yield pin
      }
      return
    }
    this.#subscribe()
    // Only one scan at a time can cache its result, because there is only one set of changes.
    const changed = this.#changed === undefined ? new Set<Cid>() : undefined
    if (changed) this.#changed = changed
    const cids = new Set<Cid>()
    try {
      for await (const pin of this.#pinset.list()) {
        signal?.throwIfAborted()
        if (!hasFormerHolder(pin)) continue
        if (cids.size <= cachedMax) cids.add(pin.cid)
        yield pin
      }
      if (changed === undefined || changed !== this.#changed) return
      for (const cid of changed) cids.add(cid)
      if (cids.size <= cachedMax) this.#cache = { members: membersKey, cids }
    } finally {
      if (changed !== undefined && changed === this.#changed) this.#changed = undefined
    }
  }

  /** Subscribes at the first call, because most peers are never asked. A changed pin is checked when it is listed. */
  #subscribe(): void {
    if (this.#isSubscribed) return
    this.#isSubscribed = true
    this.#pinset.onChange(changes => {
      for (const { after } of changes) if (after !== undefined && after.allocations.length > 0) this.#noteChange(after)
    })
    this.#pinset.onReplaced(() => this.#invalidate())
  }

  #noteChange({ cid, allocations }: Pin): void {
    const cache = this.#cache
    if (cache !== undefined && allocations.some(id => !cache.members.includes(id))) cache.cids.add(cid)
    this.#changed?.add(cid)
    if ((cache?.cids.size ?? 0) > cachedMax || (this.#changed?.size ?? 0) > cachedMax) this.#invalidate()
  }

  #invalidate(): void {
    this.#cache = undefined
    this.#changed = undefined
  }
}
