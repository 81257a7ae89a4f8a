/**
 * Decides how a peer with an empty folder begins: it joins a cluster that there is, or one of the peers without a cluster founds it.
 *
 * Each peer asks all peers that it knows by their addresses, all that it hears of on its networks, and all that these know. If one of them
 * has a cluster, the peer joins that. Otherwise the peers make way for the one with the smallest id: it founds the cluster once all others
 * have said that they will not. A peer that does not answer may have a cluster, so the others wait for it, and say so.
 */

import { z } from 'zod'
import { ClusterError, isFault, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { isLoopback } from '../../src/text/address.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import type { Neighbourhood } from '../discovery/neighbourhood.ts'
import { type Decoded, endpoint, tuple } from '../net/endpoint.ts'
import type { Network } from '../net/network.ts'

export interface MeetingParts {
  readonly network: Pick<Network, 'self' | 'addresses' | 'call' | 'handle' | 'dialAny' | 'behind' | 'clusterOf'>
  readonly nearby: Pick<Neighbourhood, 'isOn' | 'heard' | 'ask'>
  readonly clock: Clock
  readonly log: Log
  /** Called with the reason, in one sentence, while this peer waits. */
  readonly onWait: (reason: string) => void
}

export interface MeetingSettings {
  /** Addresses of other peers. A name without `/p2p/<id>` may lead to several peers, this one among them. */
  readonly known: readonly Multiaddr[]
  /**
   * This peer was told to join through those addresses. It founds a cluster only if they lead to itself, too: then all peers were given the
   * same addresses, and one of them has to found it.
   */
  readonly isTold: boolean
  /** Addresses of members by which this peer was invited. */
  readonly invitedBy?: readonly Multiaddr[] | undefined
  readonly hasCluster: boolean
}

const askMs = 5_000
const retryMs = 500
/** For so long a peer that may hear of others at any time looks around before it founds a cluster. */
const lookMs = 4_000
/** Rounds in which the networks are asked, which is every second. Later ones rely on what peers say by themselves. */
const askingRounds = 8
/**
 * If peers that were only heard of do not answer for so long, their host is no reason to wait. Anybody on the network can claim to be a peer,
 * and to be another one every second, so the time is that of the host. It gets the time anew after `goneMs` without such a peer.
 */
const patienceMs = 15_000
/** Another secret is asked for again after this time, because it may have been replaced. */
const strangeMs = 600_000
/** An undecided peer asks every few seconds. One that was silent for so long, and that no address names any more, is gone. */
const goneMs = 60_000
/** The log repeats what this peer waits for after so long. */
const repeatMs = 60_000
/** Shorter waits are usual when peers start together, and are not logged. */
const quietMs = 5_000
/** Addresses of members that are remembered until one of them lets this peer in. */
const foundMax = 16
/** If there are more peers, they are not asked, and none founds a cluster. */
const peersMax = 1_000

const addresses = z.array(z.string().max(1_000)).max(peersMax)
const answer = tuple({
  hasCluster: z.boolean(),
  /** The answering peer founds no cluster while the asking one may do so. */
  makesWay: z.boolean(),
  /** Addresses of other peers that have to be asked. */
  knows: addresses
})
type Answer = Decoded<typeof answer>

/** Called by a peer that may found a cluster, with its own addresses: the one that answers makes way for it, or not. */
const meet = endpoint('joining/meet', { request: addresses, response: answer, timeoutMs: null, isOpen: true })
/** Called by a peer that only wants to join. Nobody makes way for it. */
const look = endpoint('joining/look', { request: addresses, response: answer, timeoutMs: null, isOpen: true })

interface Reached {
  readonly peer: PeerId
  /** The address that led to it. All that it has, if it was reached over a connection that it made. */
  readonly addresses: readonly Multiaddr[]
}

/** What came of the question to one peer. */
type Outcome =
  | (Answer & Reached & { readonly type: 'answer' })
  /** The address leads to this peer. */
  | { readonly type: 'itself'; readonly address: Multiaddr }
  | { readonly type: 'silent'; readonly reason: string; readonly isFinal: boolean }

interface Member extends Reached {
  readonly clusterId: string | null | undefined
  readonly isOnlyHeard: boolean
}

interface Round {
  /** Peers that have a cluster. */
  readonly members: readonly Member[]
  /** Peers that did not answer, and may have a cluster: a sentence for each. */
  readonly missing: readonly string[]
  /** Peers that have no cluster, and do not make way for this one. */
  readonly undecided: readonly PeerId[]
}

/** A peer that may found a cluster, or may have done so already, because this one has made way for it. */
interface Ahead {
  readonly addresses: readonly string[]
  readonly askedMs: number
  /** When this peer made way, by `#turn`. */
  readonly turn: number
}

/** A peer that nobody has named, but that was heard on the network. */
interface OnlyHeard {
  readonly hosts: readonly string[]
  readonly askedMs: number
  readonly restsUntilMs: number
}

export class Meeting {
  readonly #parts: MeetingParts
  readonly #settings: MeetingSettings
  #hasCluster: boolean
  /** This peer may found a cluster. If not, it makes way for everybody. */
  #isCandidate: boolean
  #ahead = new Map<PeerId, Ahead>()
  /** Counts questions and answers, to tell which came first. */
  #turn = 0
  /** What others have to ask before they found a cluster: the known addresses, with the ids of the peers that were there. */
  #told: readonly string[]
  readonly #onlyHeard = new Map<PeerId, OnlyHeard>()
  /** Hosts of such peers that did not answer: the first and the last time. */
  readonly #silentHosts = new Map<string, { readonly sinceMs: number; readonly lastMs: number }>()
  /** The cluster to join. `undefined` if its id was not known yet. */
  #chosen: string | undefined
  /** Addresses of members of it, in case only others know them. */
  #found: readonly string[] = []
  #isOver = false
  #wait = { reason: '', sinceMs: Number.NaN, saidMs: Number.NEGATIVE_INFINITY }

  constructor(parts: MeetingParts, settings: MeetingSettings) {
    this.#parts = parts
    this.#settings = settings
    this.#hasCluster = settings.hasCluster
    const { known, isTold, invitedBy } = settings
    this.#isCandidate = !isTold || (known.length > 1 && known.some(address => address.endsWith(`/${parts.network.self}`)))
    this.#told = isTold ? (invitedBy ?? []) : known
  }

  /**
   * Answers other peers. Call it before the network starts: a peer that does not know this call is taken for a member of a cluster with an
   * older version.
   */
  serve(): void {
    const { network } = this.#parts
    meet.serve(network, (addresses, { from }) => this.#answer(from, addresses))
    look.serve(network, () => ({
      hasCluster: this.#hasCluster,
      makesWay: false,
      knows: this.#hasCluster ? [] : this.#told.slice(0, peersMax)
    }))
  }

  /** Call it once this peer belongs to a cluster. */
  settled(): void {
    this.#hasCluster = true
  }

  /**
   * A peer that belongs to a cluster already has nothing to decide: `found` then.
   *
   * @throws ClusterError `cannot_start` if this peer was told to join where waiting cannot help
   */
  async decide({ signal }: Abortable = {}): Promise<'found' | 'join'> {
    if (this.#hasCluster) return 'found'
    this.#isOver = false
    const { clock, nearby } = this.#parts
    let calmMs = clock.monotonicMs()
    for (let round = 0; ; round++) {
      if (round < askingRounds && round % 2 === 0) nearby.ask()
      const { members, missing, undecided } = await this.#ask(signal)
      const clusters = new Map(members.flatMap(member => (member.clusterId ? [[member.clusterId, member]] : [])))
      const isChoice = clusters.size > 1 && members.every(({ isOnlyHeard }) => isOnlyHeard)
      if (members.length > 0 && !isChoice) {
        this.#isCandidate = false
        this.#chosen = clusters.keys().next().value
        this.#found = members.flatMap(withIds).slice(0, foundMax)
        return 'join'
      }
      const nowMs = clock.monotonicMs()
      const isFree = this.#isCandidate && members.length === 0 && missing.length + undecided.length === 0 && this.#ahead.size === 0
      if (!isFree) calmMs = nowMs
      // There is no `await` between the answers and this decision, so from now on every peer that asks hears that there is a cluster.
      if (isFree && (!this.#mayHearMore || nowMs - calmMs >= lookMs)) {
        this.#hasCluster = true
        return 'found'
      }
      this.#waits(isChoice ? choice([...clusters.values()]) : isFree ? lookingAround : this.#whyNot({ missing, undecided }))
      await clock.sleep(retryMs, { signal })
    }
  }

  /** All members that there were are gone, so {@link decide} has to be asked again. */
  get isOver(): boolean {
    return this.#isOver
  }

  /**
   * Peers through which this one can join, again and again. They are looked for anew each time, because a member can come back elsewhere.
   * Ends if none is there any more, and no operator has named one.
   */
  async *members({ signal }: Abortable = {}): AsyncIterable<PeerId> {
    let seenMs = this.#parts.clock.monotonicMs()
    while (this.#settings.isTold || this.#isStrict || !this.#isLongAgo(seenMs)) {
      const { members, missing } = await this.#ask(signal)
      const fitting = members.filter(({ clusterId }) => !clusterId || this.#chosen === undefined || clusterId === this.#chosen)
      if (fitting.length > 0) seenMs = this.#parts.clock.monotonicMs()
      for (const { peer } of fitting) yield peer
      if (fitting.length === 0) this.#waits(`the peers that had a cluster do not answer: ${listed(missing)}`)
      await this.#parts.clock.sleep(retryMs, { signal })
    }
    this.#found = []
    this.#isCandidate = true
    this.#isOver = true
  }

  // ---- answering ----

  #answer(from: PeerId, itsAddresses: readonly string[]): Answer {
    if (this.#hasCluster) return { hasCluster: true, makesWay: false, knows: [] }
    const knows = [...new Set([...this.#told, ...this.#aheadOf(from)])].slice(0, peersMax)
    const isFirst = [this.#parts.network.self, ...this.#ahead.keys()].every(other => from <= other)
    const makesWay = !this.#isCandidate || isFirst
    if (makesWay && (this.#ahead.size < peersMax || this.#ahead.has(from)))
      this.#ahead.set(from, { addresses: itsAddresses, askedMs: this.#parts.clock.monotonicMs(), turn: ++this.#turn })
    return { hasCluster: false, makesWay, knows }
  }

  /** Addresses of the peers that may have founded a cluster already, other than `from`. */
  #aheadOf(from: PeerId | null): readonly string[] {
    return [...this.#ahead].flatMap(([peer, ahead]) =>
      peer === from || (!this.#isCandidate && this.#isGone(peer, ahead)) ? [] : ahead.addresses
    )
  }

  /**
   * Whether a peer that asked this one is no reason to wait any more. If the configuration has its address without its id, that address is
   * waited for: a peer that was made anew answers there with another id.
   */
  #isGone(peer: PeerId, { askedMs }: Ahead): boolean {
    return !this.#settings.known.some(address => address.endsWith(`/${peer}`)) && this.#isLongAgo(askedMs)
  }

  #isLongAgo(timeMs: number): boolean {
    return this.#parts.clock.monotonicMs() - timeMs > goneMs
  }

  // ---- asking ----

  /** An operator has named certain peers, so each of them counts, for however long it is away. */
  get #isStrict(): boolean {
    return this.#settings.known.some(address => !isName(address))
  }

  /** Whether further peers can turn up by themselves, at a name or on the network. */
  get #mayHearMore(): boolean {
    return this.#hears || this.#settings.known.some(isName)
  }

  get #hears(): boolean {
    return this.#parts.nearby.isOn && !this.#settings.isTold
  }

  /** Asks all known peers, and those that they know. */
  async #ask(signal: AbortSignal | undefined): Promise<Round> {
    const { network } = this.#parts
    const turn = ++this.#turn
    const { addresses, missing } = await this.#known(signal)
    const members: Member[] = []
    const undecided: PeerId[] = []
    const told: string[] = []
    const asked = new Set<string>([network.self])
    let next = byPeer([...addresses, ...this.#found, ...(this.#isCandidate ? this.#aheadOf(null) : [])])
    const named = new Set(next.keys())
    if (this.#hears) this.#addHeard(next)
    const said = new Map(this.#parts.nearby.heard.map(({ peer, clusterId }) => [peer, clusterId]))
    while (next.size > 0) {
      const fresh = [...next].filter(([peer]) => !asked.has(peer))
      if (asked.size + fresh.length > peersMax) return { members, missing: [`there are more than ${peersMax} peers`], undecided }
      for (const [peer] of fresh) asked.add(peer)
      const outcomes = await Promise.all(fresh.map(async ([at, addresses]) => ({ at, outcome: await this.#askOne(at, addresses, signal) })))
      next = new Map()
      for (const { at, outcome } of outcomes) {
        const isOnlyHeard = !named.has(at) && this.#onlyHeard.has(at as PeerId)
        switch (outcome.type) {
          case 'itself':
            if (this.#isForAll(outcome.address)) this.#isCandidate = true
            break
          case 'silent':
            if (this.#isReason(at as PeerId, outcome, isOnlyHeard)) missing.push(outcome.reason)
            if (named.has(at) && !this.#settings.isTold) told.push(...(fresh.find(([peer]) => peer === at)?.[1] ?? []))
            break
          case 'answer': {
            const { peer, addresses, hasCluster, makesWay, knows } = outcome
            if (named.has(at)) told.push(...withIds(outcome))
            const heard = this.#onlyHeard.get(peer)
            if (heard !== undefined) this.#onlyHeard.set(peer, { ...heard, restsUntilMs: 0 })
            if (hasCluster) {
              members.push({ peer, addresses, clusterId: network.clusterOf(peer) ?? said.get(peer), isOnlyHeard })
              break
            }
            // It founds no cluster as long as it makes way. If this peer has made way since the question, both could do so.
            if (makesWay && (this.#ahead.get(peer)?.turn ?? Number.POSITIVE_INFINITY) < turn) this.#ahead.delete(peer)
            if (!makesWay) undecided.push(peer)
            for (const [other, addresses] of byPeer(knows)) next.set(other, [...(next.get(other) ?? []), ...addresses])
          }
        }
      }
      if (members.length > 0) break
    }
    this.#told = told
    return { members, missing, undecided }
  }

  /** The known addresses, with all that are behind their names. */
  async #known(signal: AbortSignal | undefined): Promise<{ readonly addresses: readonly Multiaddr[]; readonly missing: string[] }> {
    const missing: string[] = []
    const found = this.#settings.known.map(async address => {
      try {
        return await this.#parts.network.behind(address, { signal })
      } catch (error) {
        signal?.throwIfAborted()
        missing.push(messageOf(error))
        return []
      }
    })
    return { addresses: (await Promise.all(found)).flat(), missing }
  }

  #addHeard(next: Map<string, readonly Multiaddr[]>): void {
    const nowMs = this.#parts.clock.monotonicMs()
    const heard = new Map(this.#parts.nearby.heard.map(({ peer, addresses }) => [peer, addresses]))
    for (const peer of this.#onlyHeard.keys()) if (!heard.has(peer)) this.#onlyHeard.delete(peer)
    for (const [host, { lastMs }] of this.#silentHosts) if (this.#isLongAgo(lastMs)) this.#silentHosts.delete(host)
    for (const [peer, addresses] of heard) {
      const restsUntilMs = this.#onlyHeard.get(peer)?.restsUntilMs ?? 0
      const hosts = addresses.map(address => address.split('/')[2] ?? '')
      this.#onlyHeard.set(peer, { hosts, askedMs: nowMs, restsUntilMs })
      if (restsUntilMs > nowMs && !next.has(peer)) continue
      next.set(peer, [...new Set([...(next.get(peer) ?? []), ...addresses])])
    }
  }

  /** Whether a peer that did not answer is a reason to found no cluster. */
  #isReason(peer: PeerId, { isFinal }: Extract<Outcome, { type: 'silent' }>, isOnlyHeard: boolean): boolean {
    const ahead = this.#ahead.get(peer)
    if (ahead !== undefined) {
      // In the next round it is asked only if others know it. Then it counts.
      if (this.#isGone(peer, ahead)) this.#ahead.delete(peer)
      return true
    }
    const heard = isOnlyHeard ? this.#onlyHeard.get(peer) : undefined
    if (heard === undefined) return true
    const nowMs = this.#parts.clock.monotonicMs()
    if (!isFinal && nowMs - this.#silentSince(heard, nowMs) <= patienceMs) return true
    this.#onlyHeard.set(peer, { ...heard, restsUntilMs: nowMs + (isFinal ? strangeMs : patienceMs) })
    return false
  }

  /** Remembers that a peer that was only heard did not answer. @returns since when its host has had such peers; the latest, if it has several */
  #silentSince({ hosts, askedMs }: OnlyHeard, lastMs: number): number {
    const times = hosts.map(host => {
      const sinceMs = this.#silentHosts.get(host)?.sinceMs ?? askedMs
      this.#silentHosts.set(host, { sinceMs, lastMs })
      return sinceMs
    })
    return Math.max(...times)
  }

  /**
   * Whether an address that leads to this peer shows that all peers were given the same ones, and not that somebody has typed the wrong one:
   * a name, or one of several.
   */
  #isForAll(address: Multiaddr): boolean {
    const { known } = this.#settings
    return !isLoopback(address) && (known.length > 1 || known.some(isName))
  }

  /**
   * Asks a peer at all its addresses, because some of them, such as loopback, may lead elsewhere from this machine. One that may found a
   * cluster has asked this peer, and is first asked over the connection that it made: behind NAT no address leads to it.
   *
   * @throws ClusterError `cannot_start` if this peer was told to join there, and waiting cannot help
   */
  async #askOne(at: string, addresses: readonly Multiaddr[], signal: AbortSignal | undefined): Promise<Outcome> {
    const limit = deadline(askMs, signal)
    const peer = at as PeerId // a key of `#ahead`, or not used
    const answer = this.#ahead.has(peer) ? await this.#askPeer({ peer, addresses }, limit).catch(() => undefined) : undefined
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
      if (isFinal && this.#settings.isTold && addresses.some(address => this.#settings.known.includes(address)))
        throw new ClusterError({ code: 'cannot_start' }, `cannot join: ${messageOf(first)}`, { cause: first })
      return { type: 'silent', reason: messageOf(first), isFinal }
    }
  }

  async #askAt(address: Multiaddr, signal: AbortSignal): Promise<Outcome> {
    return this.#askPeer({ peer: await this.#parts.network.dialAny(address, { signal }), addresses: [address] }, signal)
  }

  /** Asks over the connection that there is. */
  async #askPeer(to: Reached, signal: AbortSignal): Promise<Outcome> {
    const { network } = this.#parts
    const reached = { type: 'answer', ...to } as const
    try {
      return { ...reached, ...(await (this.#isCandidate ? meet : look).call(network, to.peer, network.addresses, { signal })) }
    } catch (error) {
      // This peer has an older version, which does not know the call. It belongs to a cluster, or this one is let in as soon as it does. It
      // says `not_ready` to those that it counts as members, such as one whose first attempt to join was cut off.
      if (isFault(error, 'not_a_member') || isFault(error, 'not_ready')) return { ...reached, hasCluster: true, makesWay: false, knows: [] }
      throw error
    }
  }

  // ---- saying why ----

  #whyNot({ missing, undecided }: Pick<Round, 'missing' | 'undecided'>): string {
    const { known, isTold } = this.#settings
    if (isTold && !this.#isCandidate) {
      const silent = missing.length > 0 ? `: ${listed(missing)}` : ''
      return missing.length + undecided.length > 0
        ? `no peer that --bootstrap names has a cluster yet${silent}. One peer has to be started without --bootstrap`
        : 'the address that --bootstrap names is that of this peer itself: name another one'
    }
    if (missing.length > 0) {
      const way = known.length > 0 ? 'Start them, or take those that are gone out of cluster.peer_addresses' : 'Start them'
      return `other peers may have a cluster, so none is founded before all have answered: ${listed(missing)}. ${way}; --bootstrap ADDRESS joins a certain peer`
    }
    const [first] = [...undecided, ...this.#ahead.keys()].toSorted()
    return `peer ${first} founds the cluster as soon as all others have answered`
  }

  #waits(reason: string): void {
    const { clock, log, onWait } = this.#parts
    const nowMs = clock.monotonicMs()
    if (Number.isNaN(this.#wait.sinceMs)) this.#wait.sinceMs = nowMs
    onWait(reason)
    const isNews = reason !== this.#wait.reason || nowMs - this.#wait.saidMs >= repeatMs
    if (!isNews || nowMs - this.#wait.sinceMs < quietMs) return
    this.#wait = { ...this.#wait, reason, saidMs: nowMs }
    log.warn({ reason }, 'waiting to join')
  }
}

const lookingAround = 'this peer looks for other peers before it founds a cluster'

/** Two clusters were heard of, and nobody has said which one is meant. */
function choice(members: readonly Member[]): string {
  const each = members.map(({ clusterId, addresses }) => `${clusterId ?? 'one that is just beginning'} at ${addresses[0]}`)
  return `there are several clusters with this secret on the network, ${each.join(' and ')}: --bootstrap ADDRESS joins one of them`
}

const listedMax = 5

function listed(reasons: readonly string[]): string {
  const more = reasons.length > listedMax ? `; and ${reasons.length - listedMax} more` : ''
  return `${reasons.slice(0, listedMax).join('; ')}${more}`
}

/** Whether the address is a name that may lead to several peers. */
function isName(address: string): boolean {
  return /^\/dns[46]?\//.test(address) && !/\/(p2p|ipfs)\//.test(address)
}

function withIds({ peer, addresses }: Reached): readonly string[] {
  return addresses.map(address => `${address.replace(/\/(p2p|ipfs)\/[^/]+$/, '')}/p2p/${peer}`)
}

/** Groups addresses by the peer id in them. An address without one is a group of its own. */
function byPeer(addresses: readonly string[]): Map<string, readonly Multiaddr[]> {
  const peers = new Map<string, Multiaddr[]>()
  for (const address of new Set(addresses)) {
    const peer = /\/(?:p2p|ipfs)\/([^/]+)$/.exec(address)?.[1] ?? address
    peers.set(peer, [...(peers.get(peer) ?? []), address as Multiaddr]) // the dial checks it
  }
  return peers
}
