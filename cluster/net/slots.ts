/**
 * Slots for incoming connections until the other side has shown its identity. A new connection always gets a place. If none is free, the
 * connection that has been silent for longest is closed. So a peer that knows the secret, and shows it within milliseconds, gets in
 * beside any number of silent connections.
 */

/** Connections of one address without the secret. After a restart, this many peers behind one address may dial at the same moment. */
const ofOneAddressMax = 64
/** Connections without the secret from all addresses where no member is known. */
const ofStrangersMax = 192
/** All connections without the secret, and as many with it. */
const allMax = 256

interface Waiting {
  /** The host, in the form of `addressOf`. */
  readonly address: string
  readonly isMember: boolean
  readonly close: () => void
}

export interface Place {
  /** The other side has shown the secret. From now on no connection without the secret can take this place. */
  shown(): void
  /** Gives the place back: the other side has shown its identity, or the connection is gone. */
  free(): void
}

export class Slots {
  readonly #isMember: (address: string) => boolean
  /** Connections without the secret, the oldest first, here and below. */
  readonly #silent = new Set<Waiting>()
  readonly #shown = new Set<Waiting>()

  /** @param isMember whether a member is known to be at that address */
  constructor(isMember: (address: string) => boolean) {
    this.#isMember = isMember
  }

  get taken(): number {
    return this.#silent.size + this.#shown.size
  }

  /** @param close ends the connection */
  take(address: string, close: () => void): Place {
    const waiting = { address, isMember: this.#isMember(address), close }
    this.#makeRoom(waiting)
    this.#silent.add(waiting)
    return {
      shown: () => {
        if (!this.#silent.delete(waiting)) return
        if (this.#shown.size >= allMax) end(this.#shown, firstOfMost([...this.#shown]))
        this.#shown.add(waiting)
      },
      free: () => {
        this.#silent.delete(waiting)
        this.#shown.delete(waiting)
      }
    }
  }

  #makeRoom({ address, isMember }: Waiting): void {
    const all = [...this.#silent]
    const neighbours = all.filter(other => other.address === address)
    const strangers = all.filter(other => !other.isMember)
    if (neighbours.length >= ofOneAddressMax) end(this.#silent, neighbours[0])
    else if (!isMember && strangers.length >= ofStrangersMax) end(this.#silent, firstOfMost(strangers))
    else if (all.length >= allMax) end(this.#silent, firstOfMost(strangers.length > 0 ? strangers : all))
  }
}

function end(places: Set<Waiting>, waiting: Waiting | undefined): void {
  if (waiting !== undefined && places.delete(waiting)) waiting.close()
}

/** The oldest connection of the address that has the most. */
function firstOfMost(waiting: readonly Waiting[]): Waiting | undefined {
  const counts = new Map<string, number>()
  for (const { address } of waiting) counts.set(address, (counts.get(address) ?? 0) + 1)
  const most = Math.max(...counts.values())
  return waiting.find(({ address }) => counts.get(address) === most)
}

/**
 * The part of a multiaddr that stands for one host: an IPv4 address, or the first half of an IPv6 address, because one machine may have
 * all of the other half.
 *
 * @param bytes of the multiaddr
 * @returns `undefined` for a name
 */
export function addressOf(bytes: Uint8Array): string | undefined {
  const length = bytes[0] === codes.ip4 ? 4 : bytes[0] === codes.ip6 ? 8 : 0
  return length === 0 ? undefined : Buffer.from(bytes.subarray(0, 1 + length)).toString('hex')
}

/** @see https://github.com/multiformats/multicodec/blob/master/table.csv */
const codes = { ip4: 4, ip6: 41 } as const
