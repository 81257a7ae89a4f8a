/** Finds the members that can serve a CID from their own Kubos. */
import type { Holder, Location } from '../../src/content/api.ts'
import { otherVersionOf } from '../../src/text/codec.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { KnownPeer } from '../copies/enough-copies.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'

export interface LocatorParts {
  readonly self: PeerId
  readonly pinset: Pick<Pinset, 'get'>
  readonly members: () => readonly KnownPeer[]
}

export class Locator {
  readonly #parts: LocatorParts

  constructor(parts: LocatorParts) {
    this.#parts = parts
  }

  async locate(cid: Cid): Promise<Location> {
    const { pinset } = this.#parts
    const other = otherVersionOf(cid)
    const pin = (await pinset.get(cid)) ?? (other && (await pinset.get(other)))
    if (!pin) return { kind: 'absent' }
    return { kind: 'found', extent: pin.mode === 'recursive' ? 'dag' : 'block', holders: this.#holdersOf(pin) }
  }

  #holdersOf(pin: Pin): readonly Holder[] {
    const { self, members } = this.#parts
    return members()
      .filter(({ id, isAlive }) => isAlive && holds(id, pin))
      .toSorted((a, b) => Number(b.id === self) - Number(a.id === self))
      .map(({ id, ipfsId, ipfsAddresses }) => ({ peer: id, kubo: ipfsId === null ? undefined : { id: ipfsId, addresses: ipfsAddresses } }))
  }
}
