/**
 * Finds pins whose holders are not members. Usually there are none, but finding them takes a walk through all pins. So the result is
 * remembered, and updated with each change.
 */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { Pinset } from '../state/pinset.ts'

type Members = Pick<ReadonlyMap<PeerId, unknown>, 'has' | 'keys'>

/**
 * Pins that are remembered, and changes remembered during a walk. If there are more, nothing is remembered and each call walks through all
 * pins.
 */
const rememberedMax = 1_000

interface Found {
  readonly members: string
  readonly cids: Set<Cid>
}

export class FormerHolders {
  readonly #pinset: Pick<Pinset, 'get' | 'list' | 'onChange' | 'onReplaced'>
  #found: Found | undefined
  /** Pins that have changed during the present walk. */
  #changed: Set<Cid> | undefined
  #isFollowing = false

  constructor(pinset: Pick<Pinset, 'get' | 'list' | 'onChange' | 'onReplaced'>) {
    this.#pinset = pinset
  }

  async *pins(members: Members, { signal }: Abortable = {}): AsyncIterable<Pin> {
    const isStrange = (pin: Pin) => pin.allocations.some(id => !members.has(id))
    const present = [...members.keys()].join()
    if (this.#found?.members === present) {
      for (const cid of [...this.#found.cids]) {
        const pin = await this.#pinset.get(cid)
        if (pin && isStrange(pin)) yield pin
      }
      return
    }
    this.#follow()
    // Only one walk at a time can remember its result, because there is only one set of changes.
    const changed = this.#changed === undefined ? new Set<Cid>() : undefined
    if (changed) this.#changed = changed
    const cids = new Set<Cid>()
    try {
      for await (const pin of this.#pinset.list()) {
        signal?.throwIfAborted()
        if (!isStrange(pin)) continue
        if (cids.size <= rememberedMax) cids.add(pin.cid)
        yield pin
      }
      if (changed === undefined || changed !== this.#changed) return
      for (const cid of changed) cids.add(cid)
      if (cids.size <= rememberedMax) this.#found = { members: present, cids }
    } finally {
      if (changed !== undefined && changed === this.#changed) this.#changed = undefined
    }
  }

  /** Listens to changes from the first call on, because most peers are never asked. A changed pin is checked when it is listed. */
  #follow(): void {
    if (this.#isFollowing) return
    this.#isFollowing = true
    this.#pinset.onChange(changes => {
      for (const { after } of changes) {
        if (after === undefined || after.allocations.length === 0) continue
        this.#remember(after)
      }
    })
    this.#pinset.onReplaced(() => this.#forget())
  }

  #remember({ cid, allocations }: Pin): void {
    const found = this.#found
    if (found !== undefined && allocations.some(id => !found.members.includes(id))) found.cids.add(cid)
    this.#changed?.add(cid)
    if ((found?.cids.size ?? 0) > rememberedMax || (this.#changed?.size ?? 0) > rememberedMax) this.#forget()
  }

  #forget(): void {
    this.#found = undefined
    this.#changed = undefined
  }
}
