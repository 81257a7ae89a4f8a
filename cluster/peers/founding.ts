/**
 * Decides whether a peer with an empty folder joins an existing cluster or founds a new one, and elects the founder among new peers.
 *
 * Each peer asks all configured peers, all that it discovers by mDNS, and all that those know. If one of them has a cluster, the peer joins
 * it. Otherwise the peers defer to the one with the smallest id, which founds the cluster once all others have deferred. A peer that does
 * not answer may have a cluster, so the others wait for it, and log that.
 */

import { z } from 'zod'
import { cannotStart, isFault, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { isLoopback } from '../../src/text/address.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import type { Mdns } from '../discovery/mdns.ts'
import { type Decoded, endpoint, tuple } from '../net/endpoint.ts'
import type { Network } from '../net/network.ts'

export interface FounderElectionParts {
  readonly network: Pick<Network, 'self' | 'addresses' | 'call' | 'handle' | 'dialAny' | 'resolve' | 'clusterOf'>
  readonly nearby: Pick<Mdns, 'isActive' | 'neighbours' | 'query'>
  readonly clock: Clock
  readonly log: Log
  /** Called with the reason, in one sentence, while this peer waits. */
  readonly onWait: (reason: string) => void
}

export interface FounderElectionSettings {
  /** Addresses of other peers. A DNS name without `/p2p/<id>` may resolve to several peers, including this one. */
  readonly known: readonly Multiaddr[]
  /**
   * The operator asked this peer to join through those addresses. It founds a cluster only if they also lead to itself: then all peers were
   * given the same addresses, and one of them has to be the founder.
   */
  readonly isAskedToJoin: boolean
  /** Addresses of members by which this peer was invited. */
  readonly invitedBy: readonly Multiaddr[] | undefined
  readonly hasCluster: boolean
  /** Set if this peer may only join, whatever the others answer. */
  readonly whyNoFounder?: string | undefined
}

const callTimeoutMs = 5_000
const retryMs = 500
/** If more peers may still be discovered, a peer waits this long without objection before it founds a cluster. */
const discoveryMs = 4_000
/** For this many rounds, an mDNS query is sent every second. Later rounds rely on the peers' own announcements. */
const queryRounds = 8
/**
 * How long unresponsive peers known only from mDNS can block founding. Anyone on the network can announce a new peer id every second, so the
 * time is counted per host. It starts again after `goneMs` without such a peer on that host.
 */
const mdnsTimeoutMs = 15_000
/** A peer with a different secret is tried again after this time, because the secret may have been rotated. */
const wrongSecretRetryMs = 600_000
/** An undecided peer calls every few seconds. One that has been silent this long, and that no address names any more, is gone. */
const goneMs = 60_000
/** An unchanged reason for waiting is logged again after this time. */
const repeatMs = 60_000
/** Shorter waits are usual when peers start together, and are not logged. */
const quietMs = 5_000
/** Addresses of members that are remembered until one of them admits this peer. */
const contactsMax = 16
/** If there are more peers, they are not asked, and none founds a cluster. */
const peersMax = 1_000

const addresses = z.array(z.string().max(1_000)).max(peersMax)
const answer = tuple({
  hasCluster: z.boolean(),
  /** The responder promises not to found a cluster while the caller may do so. */
  defers: z.boolean(),
  /** Addresses of other peers that have to be asked. */
  referrals: addresses
})
type Answer = Decoded<typeof answer>

/** Called by a candidate for founder, with its own addresses. The responder may defer to it. */
const campaign = endpoint('joining/meet', { request: addresses, response: answer, timeoutMs: null, isOpen: true })
/** Called by a peer that only wants to join, so no peer defers to it. */
const probe = endpoint('joining/look', { request: addresses, response: answer, timeoutMs: null, isOpen: true })

interface Reached {
  readonly peer: PeerId
  /** The address that led to it, or all its addresses if it was reached over a connection that it opened. */
  readonly addresses: readonly Multiaddr[]
}

/** The result of calling one peer. */
type Outcome =
  | (Answer & Reached & { readonly type: 'answer' })
  /** The address leads to this peer. */
  | { readonly type: 'itself'; readonly address: Multiaddr }
  | { readonly type: 'silent'; readonly reason: string; readonly isFinal: boolean }

interface Member extends Reached {
  readonly clusterId: string | null | undefined
  readonly isMdnsOnly: boolean
}

interface Round {
  /** Peers that have a cluster. */
  readonly members: readonly Member[]
  /** Peers that did not answer, and may have a cluster: one error message each. */
  readonly missing: readonly string[]
  /** Peers that have no cluster, and do not defer to this one. */
  readonly undecided: readonly PeerId[]
}

/** A round that is under way. */
interface OpenRound extends Round {
  readonly members: Member[]
  readonly missing: string[]
  readonly undecided: PeerId[]
  /** When the round began, by `#sequence`. */
  readonly sequence: number
  /** The peers that were known without mDNS and without the referrals of this round. */
  readonly named: ReadonlySet<string>
  /** The clusters that peers announced by mDNS when the round began. */
  readonly announced: ReadonlyMap<PeerId, Member['clusterId']>
  /** The addresses to which this peer will refer others. */
  readonly ownReferrals: string[]
  /** The peers to ask next. */
  readonly next: Map<string, readonly Multiaddr[]>
}

/** The call of one peer in a round. */
interface Call {
  /** A key of {@link byPeer}. */
  readonly at: string
  readonly addresses: readonly Multiaddr[]
  readonly outcome: Outcome
}

/** A peer to which this one has deferred. It may found a cluster, or may have done so already. */
interface Candidate {
  readonly addresses: readonly string[]
  readonly askedMs: number
  /** When this peer deferred, by `#sequence`. */
  readonly sequence: number
}

/** A peer known only from mDNS: no configuration and no other peer names it. */
interface MdnsPeer {
  readonly hosts: readonly string[]
  readonly askedMs: number
  readonly skipUntilMs: number
}

export class FounderElection {
  readonly #parts: FounderElectionParts
  readonly #settings: FounderElectionSettings
  #hasCluster: boolean
  /** Whether the addresses and the answers so far allow this peer to found a cluster. */
  #isEligible: boolean
  #deferredTo = new Map<PeerId, Candidate>()
  /** A logical clock that orders this peer's calls and responses. */
  #sequence = 0
  /** The peers that others must ask before founding: the configured addresses, with the ids of the peers that answered there. */
  #referrals: readonly string[]
  readonly #mdnsPeers = new Map<PeerId, MdnsPeer>()
  /** Hosts of mDNS peers that did not answer, with the first and the last time. */
  readonly #silentHosts = new Map<string, { readonly sinceMs: number; readonly lastMs: number }>()
  /** The cluster to join. `undefined` if its id was not known yet. */
  #chosen: string | undefined
  /** Addresses of its members, in case only other peers know them. */
  #contacts: readonly string[] = []
  #isOver = false
  #wait = { reason: '', sinceMs: Number.NaN, loggedMs: Number.NEGATIVE_INFINITY }

  constructor(parts: FounderElectionParts, settings: FounderElectionSettings) {
    this.#parts = parts
    this.#settings = settings
    this.#hasCluster = settings.hasCluster
    const { known, isAskedToJoin, invitedBy } = settings
    this.#isEligible = !isAskedToJoin || (known.length > 1 && known.some(address => address.endsWith(`/${parts.network.self}`)))
    this.#referrals = isAskedToJoin ? (invitedBy ?? []) : known
  }

  /**
   * Registers the handlers. Call it before the network starts: a peer without these handlers is mistaken for a cluster member with an older
   * version.
   */
  serve(): void {
    const { network } = this.#parts
    campaign.serve(network, (addresses, { from }) => this.#answer(from, addresses))
    const referrals = () => (this.#hasCluster ? [] : this.#referrals.slice(0, peersMax))
    probe.serve(network, () => ({ hasCluster: this.#hasCluster, defers: false, referrals: referrals() }))
  }

  /** Call it once this peer belongs to a cluster. */
  settled(): void {
    this.#hasCluster = true
  }

  /**
   * Returns `resolved` at once for a peer that already belongs to a cluster.
   *
   * @throws ClusterError `cannot_start` if this peer may only join, and waiting cannot help
   */
  async decide({ signal }: Abortable = {}): Promise<'found' | 'join'> {
    if (this.#hasCluster) return 'found'
    const { known, whyNoFounder } = this.#settings
    if (whyNoFounder !== undefined && known.length === 0 && !this.#usesMdns) throw cannotStart(whyNoFounder)
    this.#isOver = false
    const { clock, nearby } = this.#parts
    let unopposedSinceMs = clock.monotonicMs()
    for (let round = 0; ; round++) {
      if (round < queryRounds && round % 2 === 0) nearby.query()
      const { members, missing, undecided } = await this.#ask(signal)
      const clusters = new Map(members.flatMap(member => (member.clusterId ? [[member.clusterId, member]] : [])))
      const isAmbiguous = clusters.size > 1 && members.every(({ isMdnsOnly }) => isMdnsOnly)
      if (members.length > 0 && !isAmbiguous) {
        this.#isEligible = false
        this.#chosen = clusters.keys().next().value
        this.#contacts = members.flatMap(withIds).slice(0, contactsMax)
        return 'join'
      }
      const nowMs = clock.monotonicMs()
      const isUnopposed =
        this.#isCandidate && members.length === 0 && missing.length + undecided.length === 0 && this.#deferredTo.size === 0
      if (!isUnopposed) unopposedSinceMs = nowMs
      // There is no `await` between the responses and this decision, so every later caller learns that there is a cluster.
      if (isUnopposed && (!this.#mayDiscoverMore || nowMs - unopposedSinceMs >= discoveryMs)) {
        this.#hasCluster = true
        return 'found'
      }
      this.#reportWait(
        isAmbiguous ? ambiguity([...clusters.values()]) : isUnopposed ? discovering : this.#waitReason({ missing, undecided })
      )
      await clock.sleep(retryMs, { signal })
    }
  }

  /** Whether all members of the chosen cluster have gone, so that {@link decide} has to run again. */
  get isOver(): boolean {
    return this.#isOver
  }

  /**
   * An endless sequence of members through which this peer can join. They are looked up again in each round, because a member can come back
   * at another address. Ends when none is left, unless the operator has named one.
   */
  async *members({ signal }: Abortable = {}): AsyncIterable<PeerId> {
    let seenMs = this.#parts.clock.monotonicMs()
    while (this.#settings.isAskedToJoin || this.#isStrict || !this.#isLongAgo(seenMs)) {
      const { members, missing } = await this.#ask(signal)
      const fitting = members.filter(({ clusterId }) => !clusterId || this.#chosen === undefined || clusterId === this.#chosen)
      if (fitting.length > 0) seenMs = this.#parts.clock.monotonicMs()
      for (const { peer } of fitting) yield peer
      if (fitting.length === 0) this.#reportWait(`the peers that had a cluster do not answer: ${listed(missing)}`)
      await this.#parts.clock.sleep(retryMs, { signal })
    }
    this.#contacts = []
    this.#isEligible = true
    this.#isOver = true
  }

  /** Whether this peer may found a cluster. If not, it defers to every caller. */
  get #isCandidate(): boolean {
    return this.#isEligible && this.#settings.whyNoFounder === undefined
  }

  // ---- answering ----

  #answer(from: PeerId, itsAddresses: readonly string[]): Answer {
    if (this.#hasCluster) return { hasCluster: true, defers: false, referrals: [] }
    const referrals = [...new Set([...this.#referrals, ...this.#candidateAddresses(from)])].slice(0, peersMax)
    const isFirst = [this.#parts.network.self, ...this.#deferredTo.keys()].every(other => from <= other)
    const defers = !this.#isCandidate || isFirst
    if (defers && (this.#deferredTo.size < peersMax || this.#deferredTo.has(from)))
      this.#deferredTo.set(from, { addresses: itsAddresses, askedMs: this.#parts.clock.monotonicMs(), sequence: ++this.#sequence })
    return { hasCluster: false, defers, referrals }
  }

  /** Addresses of the peers that may have founded a cluster already, other than `from`. */
  #candidateAddresses(from: PeerId | null): readonly string[] {
    return [...this.#deferredTo].flatMap(([peer, candidate]) =>
      peer === from || (!this.#isCandidate && this.#isGone(peer, candidate)) ? [] : candidate.addresses
    )
  }

  /**
   * Whether a candidate that once called this peer no longer has to be waited for. If its address is configured without its id, that address
   * is waited for instead: a recreated peer answers there with a new id.
   */
  #isGone(peer: PeerId, { askedMs }: Candidate): boolean {
    return !this.#settings.known.some(address => address.endsWith(`/${peer}`)) && this.#isLongAgo(askedMs)
  }

  #isLongAgo(timeMs: number): boolean {
    return this.#parts.clock.monotonicMs() - timeMs > goneMs
  }

  // ---- asking ----

  /** The operator has named specific peers, so each of them is waited for, however long it is down. */
  get #isStrict(): boolean {
    return this.#settings.known.some(address => !isDnsName(address))
  }

  /** Whether more peers may still appear, through DNS or mDNS. */
  get #mayDiscoverMore(): boolean {
    return this.#usesMdns || this.#settings.known.some(isDnsName)
  }

  get #usesMdns(): boolean {
    return this.#parts.nearby.isActive && !this.#settings.isAskedToJoin
  }

  /** Asks all known peers, and those that they know. */
  async #ask(signal: AbortSignal | undefined): Promise<Round> {
    const sequence = ++this.#sequence
    const round = this.#openRound(sequence, await this.#resolveKnown(signal))
    const asked = new Set<string>([this.#parts.network.self])
    while (round.next.size > 0 && round.members.length === 0) {
      const fresh = [...round.next].filter(([peer]) => !asked.has(peer))
      if (asked.size + fresh.length > peersMax) return { ...round, missing: [`there are more than ${peersMax} peers`] }
      for (const [peer] of fresh) asked.add(peer)
      const calls = await Promise.all(
        fresh.map(async ([at, addresses]) => ({ at, addresses, outcome: await this.#askOne(at, addresses, signal) }))
      )
      round.next.clear()
      for (const call of calls) this.#recordCall(round, call)
    }
    this.#referrals = round.ownReferrals
    return round
  }

  #openRound(sequence: number, { addresses, missing }: { addresses: readonly string[]; missing: string[] }): OpenRound {
    const next = byPeer([...addresses, ...this.#contacts, ...(this.#isCandidate ? this.#candidateAddresses(null) : [])])
    const named = new Set(next.keys())
    if (this.#usesMdns) this.#addMdnsPeers(next)
    const announced = new Map(this.#parts.nearby.neighbours.map(({ peer, clusterId }) => [peer, clusterId]))
    return { members: [], missing, undecided: [], sequence, named, announced, ownReferrals: [], next }
  }

  #recordCall(round: OpenRound, { at, addresses, outcome }: Call): void {
    const isNamed = round.named.has(at)
    const isMdnsOnly = !isNamed && this.#mdnsPeers.has(at as PeerId)
    switch (outcome.type) {
      case 'itself':
        if (this.#isSharedAddress(outcome.address)) this.#isEligible = true
        break
      case 'silent':
        if (this.#blocksFounding(at as PeerId, outcome, isMdnsOnly)) round.missing.push(outcome.reason)
        if (isNamed && !this.#settings.isAskedToJoin) round.ownReferrals.push(...addresses)
        break
      case 'answer':
        if (isNamed) round.ownReferrals.push(...withIds(outcome))
        this.#recordAnswer(round, outcome, isMdnsOnly)
    }
  }

  #recordAnswer(round: OpenRound, { peer, addresses, hasCluster, defers, referrals }: Answer & Reached, isMdnsOnly: boolean): void {
    const { network } = this.#parts
    const { members, undecided, sequence, announced, next } = round
    const mdnsPeer = this.#mdnsPeers.get(peer)
    if (mdnsPeer !== undefined) this.#mdnsPeers.set(peer, { ...mdnsPeer, skipUntilMs: 0 })
    if (hasCluster) {
      members.push({ peer, addresses, clusterId: network.clusterOf(peer) ?? announced.get(peer), isMdnsOnly })
      return
    }
    // A peer founds no cluster while it defers. But if this peer has deferred to it since the call began, each would rely on
    // the other's stale promise.
    if (defers && (this.#deferredTo.get(peer)?.sequence ?? Number.POSITIVE_INFINITY) < sequence) this.#deferredTo.delete(peer)
    if (!defers) undecided.push(peer)
    for (const [other, addresses] of byPeer(referrals)) next.set(other, [...(next.get(other) ?? []), ...addresses])
  }

  /** The configured addresses, with their DNS names resolved. */
  async #resolveKnown(signal: AbortSignal | undefined): Promise<{ readonly addresses: readonly Multiaddr[]; readonly missing: string[] }> {
    const missing: string[] = []
    const resolved = this.#settings.known.map(async address => {
      try {
        return await this.#parts.network.resolve(address, { signal })
      } catch (error) {
        signal?.throwIfAborted()
        missing.push(messageOf(error))
        return []
      }
    })
    return { addresses: (await Promise.all(resolved)).flat(), missing }
  }

  #addMdnsPeers(next: Map<string, readonly Multiaddr[]>): void {
    const nowMs = this.#parts.clock.monotonicMs()
    const discovered = new Map(this.#parts.nearby.neighbours.map(({ peer, addresses }) => [peer, addresses]))
    for (const peer of this.#mdnsPeers.keys()) if (!discovered.has(peer)) this.#mdnsPeers.delete(peer)
    for (const [host, { lastMs }] of this.#silentHosts) if (this.#isLongAgo(lastMs)) this.#silentHosts.delete(host)
    for (const [peer, addresses] of discovered) {
      const skipUntilMs = this.#mdnsPeers.get(peer)?.skipUntilMs ?? 0
      const hosts = addresses.map(address => address.split('/')[2] ?? '')
      this.#mdnsPeers.set(peer, { hosts, askedMs: nowMs, skipUntilMs })
      if (skipUntilMs > nowMs && !next.has(peer)) continue
      next.set(peer, [...new Set([...(next.get(peer) ?? []), ...addresses])])
    }
  }

  /** Whether an unresponsive peer keeps this one from founding a cluster. */
  #blocksFounding(peer: PeerId, { isFinal }: Extract<Outcome, { type: 'silent' }>, isMdnsOnly: boolean): boolean {
    const candidate = this.#deferredTo.get(peer)
    if (candidate !== undefined) {
      // The next round calls it only if other peers know it, and then it blocks again.
      if (this.#isGone(peer, candidate)) this.#deferredTo.delete(peer)
      return true
    }
    const mdnsPeer = isMdnsOnly ? this.#mdnsPeers.get(peer) : undefined
    if (mdnsPeer === undefined) return true
    const nowMs = this.#parts.clock.monotonicMs()
    if (!isFinal && nowMs - this.#silentSince(mdnsPeer, nowMs) <= mdnsTimeoutMs) return true
    this.#mdnsPeers.set(peer, { ...mdnsPeer, skipUntilMs: nowMs + (isFinal ? wrongSecretRetryMs : mdnsTimeoutMs) })
    return false
  }

  /** Notes that an mDNS peer did not answer. @returns since when its host has had such peers; the latest time, if it has several hosts */
  #silentSince({ hosts, askedMs }: MdnsPeer, lastMs: number): number {
    const times = hosts.map(host => {
      const sinceMs = this.#silentHosts.get(host)?.sinceMs ?? askedMs
      this.#silentHosts.set(host, { sinceMs, lastMs })
      return sinceMs
    })
    return Math.max(...times)
  }

  /**
   * Whether an address that leads to this peer is a sign that all peers share one configuration, rather than a typo: it is a DNS name, or one
   * of several.
   */
  #isSharedAddress(address: Multiaddr): boolean {
    const { known } = this.#settings
    return !isLoopback(address) && (known.length > 1 || known.some(isDnsName))
  }

  /**
   * Calls a peer at all its addresses, because some, such as loopback, may lead elsewhere from this machine. A candidate that has called this
   * peer is first tried over its own connection, because behind NAT no address leads to it.
   *
   * @throws ClusterError `cannot_start` if this peer was asked to join there, and waiting cannot help
   */
  async #askOne(at: string, addresses: readonly Multiaddr[], signal: AbortSignal | undefined): Promise<Outcome> {
    const limit = deadline(callTimeoutMs, signal)
    const peer = at as PeerId // a key of `#deferredTo`, or not used
    const answer = this.#deferredTo.has(peer) ? await this.#askPeer({ peer, addresses }, limit).catch(() => undefined) : undefined
    if (answer !== undefined) return answer
    try {
      return await Promise.any(addresses.map(address => this.#askAt(address, limit)))
    } catch (error) {
      signal?.throwIfAborted()
      const errors: readonly unknown[] = error instanceof AggregateError ? error.errors : [error]
      const isItself = (one: unknown) => isFault(one, 'peer_unreachable') && one.fault.peer === this.#parts.network.self
      // Loopback among the addresses of another peer leads here, too.
      const first = errors.find(one => !isItself(one))
      if (first === undefined) return { type: 'itself', address: addresses[0] as Multiaddr } // a group has an address at least
      const isFinal = isFault(first, 'refused')
      if (isFinal && this.#settings.isAskedToJoin && addresses.some(address => this.#settings.known.includes(address)))
        throw cannotStart(`cannot join: ${messageOf(first)}`, first)
      return { type: 'silent', reason: messageOf(first), isFinal }
    }
  }

  async #askAt(address: Multiaddr, signal: AbortSignal): Promise<Outcome> {
    return this.#askPeer({ peer: await this.#parts.network.dialAny(address, { signal }), addresses: [address] }, signal)
  }

  /** Calls over the existing connection. */
  async #askPeer(to: Reached, signal: AbortSignal): Promise<Outcome> {
    const { network } = this.#parts
    const answered = await (this.#isCandidate ? campaign : probe).call(network, to.peer, network.addresses, { signal })
    return { type: 'answer', ...to, ...answered }
  }

  // ---- explaining the wait ----

  #waitReason({ missing, undecided }: Pick<Round, 'missing' | 'undecided'>): string {
    const { known, isAskedToJoin, whyNoFounder } = this.#settings
    if (whyNoFounder !== undefined) return missing.length > 0 ? `${listed(missing)}; ${whyNoFounder}` : whyNoFounder
    if (isAskedToJoin && !this.#isCandidate) {
      const silent = missing.length > 0 ? `: ${listed(missing)}` : ''
      return missing.length + undecided.length > 0
        ? `no peer that --bootstrap names has a cluster yet${silent}. One peer has to be started without --bootstrap`
        : 'the address that --bootstrap names is that of this peer itself: name another one'
    }
    if (missing.length > 0) {
      const advice = known.length > 0 ? 'Start them, or take those that are gone out of cluster.peer_addresses' : 'Start them'
      return `other peers may have a cluster, so none is founded before all have answered: ${listed(missing)}. ${advice}; --bootstrap ADDRESS joins a certain peer`
    }
    const [first] = [...undecided, ...this.#deferredTo.keys()].toSorted()
    return `peer ${first} founds the cluster as soon as all others have answered`
  }

  #reportWait(reason: string): void {
    const { clock, log, onWait } = this.#parts
    const nowMs = clock.monotonicMs()
    if (Number.isNaN(this.#wait.sinceMs)) this.#wait.sinceMs = nowMs
    onWait(reason)
    const isNew = reason !== this.#wait.reason || nowMs - this.#wait.loggedMs >= repeatMs
    if (!isNew || nowMs - this.#wait.sinceMs < quietMs) return
    this.#wait = { ...this.#wait, reason, loggedMs: nowMs }
    log.warn({ reason }, 'waiting to join')
  }
}

const discovering = 'this peer looks for other peers before it founds a cluster'

/** mDNS has found several clusters, and the operator has not chosen one. */
function ambiguity(members: readonly Member[]): string {
  const each = members.map(({ clusterId, addresses }) => `${clusterId ?? 'one that is just beginning'} at ${addresses[0]}`)
  return `there are several clusters with this secret on the network, ${each.join(' and ')}: --bootstrap ADDRESS joins one of them`
}

const listedMax = 5

function listed(reasons: readonly string[]): string {
  const more = reasons.length > listedMax ? `; and ${reasons.length - listedMax} more` : ''
  return `${reasons.slice(0, listedMax).join('; ')}${more}`
}

/** Whether the address is a DNS name that may resolve to several peers. */
function isDnsName(address: string): boolean {
  return /^\/dns[46]?\//.test(address) && !/\/(p2p|ipfs)\//.test(address)
}

function withIds({ peer, addresses }: Reached): readonly string[] {
  return addresses.map(address => `${address.replace(/\/(p2p|ipfs)\/[^/]+$/, '')}/p2p/${peer}`)
}

/** Groups addresses by the peer id in them. An address without one is a group of its own. */
function byPeer(addresses: readonly string[]): Map<string, readonly Multiaddr[]> {
  const unique = new Set(addresses as readonly Multiaddr[]) // the dial checks them
  return Map.groupBy(unique, address => /\/(?:p2p|ipfs)\/([^/]+)$/.exec(address)?.[1] ?? address)
}
