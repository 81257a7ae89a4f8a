/**
 * Limits inbound connections until the other side has proven its identity. A new connection always gets a slot: if none is free, the
 * connection that has been silent for longest is evicted. So a peer that proves the secret within milliseconds gets in beside any number of
 * silent connections.
 */

/** Connections from one address that have not proven the secret. After a restart, this many peers behind one NAT may dial at once. */
const perAddressMax = 64
/** Such connections from all addresses where no member is known. */
const nonMembersMax = 192
/** All such connections. As many again may have proven the secret but not their identity. */
const allMax = 256

interface PendingConnection {
  /** The host, in the form of `addressOf`. */
  readonly address: string
  readonly isMember: boolean
  readonly close: () => void
}

export interface Slot {
  /** The other side has proven the secret. From now on no connection without the secret can evict it. */
  proven(): void
  /** Releases the slot: the other side has proven its identity, or the connection is gone. */
  free(): void
}

export class HandshakeSlots {
  readonly #isMember: (address: string) => boolean
  /** Connections that have not proven the secret, and those that have. Both oldest first. */
  readonly #silent = new Set<PendingConnection>()
  readonly #proven = new Set<PendingConnection>()

  /** @param isMember whether a member is known to be at that address */
  constructor(isMember: (address: string) => boolean) {
    this.#isMember = isMember
  }

  get taken(): number {
    return this.#silent.size + this.#proven.size
  }

  /** @param close ends the connection if it is evicted */
  take(address: string, close: () => void): Slot {
    const waiting = { address, isMember: this.#isMember(address), close }
    this.#evictFor(waiting)
    this.#silent.add(waiting)
    return {
      proven: () => {
        if (!this.#silent.delete(waiting)) return
        if (this.#proven.size >= allMax) evict(this.#proven, oldestOfBusiestAddress([...this.#proven]))
        this.#proven.add(waiting)
      },
      free: () => {
        this.#silent.delete(waiting)
        this.#proven.delete(waiting)
      }
    }
  }

  #evictFor({ address, isMember }: PendingConnection): void {
    const all = [...this.#silent]
    const sameAddress = all.filter(other => other.address === address)
    const nonMembers = all.filter(other => !other.isMember)
    if (sameAddress.length >= perAddressMax) evict(this.#silent, sameAddress[0])
    else if (!isMember && nonMembers.length >= nonMembersMax) evict(this.#silent, oldestOfBusiestAddress(nonMembers))
    else if (all.length >= allMax) evict(this.#silent, oldestOfBusiestAddress(nonMembers.length > 0 ? nonMembers : all))
  }
}

function evict(slots: Set<PendingConnection>, waiting: PendingConnection | undefined): void {
  if (waiting !== undefined && slots.delete(waiting)) waiting.close()
}

/** The oldest connection of the address that has the most. */
function oldestOfBusiestAddress(waiting: readonly PendingConnection[]): PendingConnection | undefined {
  const groups = [...Map.groupBy(waiting, ({ address }) => address).values()]
  return groups.toSorted((a, b) => b.length - a.length)[0]?.[0]
}

/**
 * The part of a multiaddr that identifies a host: an IPv4 address, or the /64 prefix of an IPv6 address, which one machine may own.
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
