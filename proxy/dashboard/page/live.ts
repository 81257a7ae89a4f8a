/**
 * The connection to the cluster, and the queries that all pages share. The change feed says when they must be read again. All calls go
 * through the typed client: to this peer first, with failover to the other members.
 */

import type { CallerRights } from '../../../src/api/customers.ts'
import type { Change } from '../../../src/api/feed.ts'
import type { Publication } from '../../../src/api/followers.ts'
import { trailerLineHeader } from '../../../src/api/json/fault.ts'
import { hasAllCopies } from '../../../src/api/json/shortage.ts'
import { allows, type Right } from '../../../src/api/rights.ts'
import type { TrashedRequest } from '../../../src/api/trash.ts'
import type { ClientCalls } from '../../../src/client/client-calls.ts'
import type { FeedNews } from '../../../src/client/resuming-feed.ts'
import { isFault } from '../../../src/errors.ts'
import { dutyLabel } from '../../../src/text/duty-label.ts'
import { serviceAddressOf } from '../../../src/text/service-address.ts'
import type { Overview, PeerHealth, PeerId, PeerInfo, PinQuery, PinsPage, Shortage } from '../../../src/types.ts'
import { isLocalPage, isLoopbackUrl, ownAddress, pageClient } from './page-client.ts'
import { Query, store } from './store.ts'

export interface Member extends PeerHealth {
  /** `undefined` until the peer has described itself once. */
  readonly info: PeerInfo | undefined
}

/** `locked`: the cluster requires a password or a token, or refuses the given one. */
type Connection = 'connecting' | 'live' | 'offline' | 'locked'

interface ClusterState {
  readonly overview: Overview
  readonly shortage: Shortage | null
  readonly caller: CallerRights
  readonly lastRemoval: TrashedRequest | null | undefined
  /** The origin that has answered. */
  readonly origin: string
}

/** Poll intervals. They are longer while the change feed works. */
const stateMs = { withFeed: 15_000, withoutFeed: 5_000, unsettled: 3_000 }
const failedMs = 5_000
const membersMs = 60_000
/** The members that answer come first, so only a frozen one takes this long. */
const membersTimeoutMs = 7_000
const publicationsMs = { built: 60_000, building: 5_000 }
/** The overview waits this long for the count of copies, and for the trash. */
const extrasMs = 3_000
/** A peer sends a heartbeat every five seconds. */
const feedSilenceMs = 6_000
const resubscribeMs = 1_000
/** Failed pins that the overview names. */
const failedNamedMax = 3
/** A peer lists at most this many failed copies. Beyond that, finding failed pins needs the shortage count. */
const failedListedMax = 1_000
/** One host may serve several clusters under different paths. */
const loginKey = `flotilla-login ${ownAddress}`

class LiveState {
  /** The peer that last answered at the page's own address. */
  home: PeerId | undefined
  /** The number of events that the feed has reported. */
  eventCount = 0
  /** Called when the cluster refuses a user whose data the page has. */
  onLoginEnd: () => void = () => {}
  #isLocked = false
  #isRenewingLogin = false
  /** Addresses of the other members. */
  #others: readonly string[] = []
  #lastOrigin = location.origin
  #client = this.#newClient()
  readonly #infos = new Map<PeerId, PeerInfo>()
  /** Ends the subscription to the change feed. */
  #subscription: AbortController | undefined
  #heardAtMs = 0

  readonly state: Query<ClusterState> = new Query({
    isShared: true,
    intervalMs: ({ overview, shortage }) => {
      const isMoving = overview.balance || overview.moves || overview.peers.some(peer => dutyLabel(peer) === 'draining')
      // The feed does not report changes of the shortage count, and a customer's feed reports neither problems nor peers.
      const isSettled = overview.problems.length === 0 && hasAllCopies(shortage, overview) && !isMoving
      return !isSettled ? stateMs.unsettled : stateMs[this.hasFeed && !this.isRestricted ? 'withFeed' : 'withoutFeed']
    },
    read: signal => this.#readState(signal)
  })
  readonly #failed: Query<PinsPage> = new Query({
    isShared: true,
    intervalMs: failedMs,
    isWanted: () => Boolean(this.overview?.copies.pin_error || this.shortage?.failed),
    read: signal => this.#client.findPins({ ...this.failedQuery, limit: failedNamedMax, signal })
  })
  readonly #publications: Query<readonly Publication[]> = new Query({
    isShared: true,
    intervalMs: all => publicationsMs[all.some(one => one.publishedAt === null || one.progress) ? 'building' : 'built'],
    isWanted: () => !this.isRestricted,
    read: signal => this.#client.publications({ signal })
  })

  get client(): ClientCalls {
    return this.#client
  }

  get connection(): Connection {
    if (this.#isLocked) return 'locked'
    if (this.state.hasFailed || this.state.isHanging) return 'offline'
    return this.overview === undefined ? 'connecting' : 'live'
  }

  get overview(): Overview | undefined {
    return this.state.value?.overview
  }

  get shortage(): Shortage | null {
    return this.state.value?.shortage ?? null
  }

  /** The signed-in user or token, and its rights. */
  get caller(): CallerRights | undefined {
    return this.state.value?.caller
  }

  /** In a cluster without pins: the latest request in the trash. `null` if there is none, `undefined` while that is not known. */
  get lastRemoval(): TrashedRequest | null | undefined {
    return this.state.value?.lastRemoval
  }

  /** The origin of the other member that answers; `undefined` while the page's own address does. */
  get failoverOrigin(): string | undefined {
    const origin = this.state.value?.origin
    return origin === location.origin ? undefined : origin
  }

  /** The first pins that have a failed copy, and their number. */
  get failed(): PinsPage | undefined {
    return this.#failed.value
  }

  get publications(): readonly Publication[] {
    return this.#publications.value ?? []
  }

  /** Whether the change feed works, so that pages can poll less often. */
  get hasFeed(): boolean {
    return Date.now() - this.#heardAtMs < feedSilenceMs
  }

  /** Whether the user's token has a prefix, and so sees only the counts and problems of their own pins. */
  get isRestricted(): boolean {
    return (this.caller?.prefix ?? '') !== ''
  }

  /** Selects the pins that have a failed copy. */
  get failedQuery(): PinQuery {
    const isMany = this.overview?.peers.some(({ failed }) => failed > failedListedMax) ?? false
    return { status: ['pin_error'], ...(isMany && { shortage: 'short' }) }
  }

  /** Always in the same order. */
  get members(): readonly Member[] {
    const peers = this.overview?.peers ?? []
    const all = peers.map(peer => ({ ...peer, name: peer.name || peer.id.slice(-6), info: this.#infos.get(peer.id) }))
    return all.sort((one, other) => one.name.localeCompare(other.name, 'en', { numeric: true }) || (one.id < other.id ? -1 : 1))
  }

  /** The peer that answers. */
  get source(): Member | undefined {
    return this.members.find(({ id }) => id === this.overview?.answeredBy)
  }

  /** Why nothing can be changed now; empty if it can be. */
  get readOnlyReason(): string {
    if (this.connection === 'offline') return 'No peer answers, so nothing can be changed now.'
    return this.overview?.leader === null ? 'The cluster has no majority, so nothing can be changed now. Reading still works.' : ''
  }

  nameOf(id: PeerId): string {
    return this.overview?.peers.find(peer => peer.id === id)?.name || id.slice(-6)
  }

  start(): void {
    new Query({ isShared: true, intervalMs: membersMs, read: () => this.#readMembers() })
    store.mayRead = query => !document.hidden && (query === this.state ? !this.#isLocked : this.connection === 'live')
    store.start()
    const follow = () => (document.hidden || this.connection !== 'live' ? this.#unsubscribe() : void this.#subscribe())
    setInterval(follow, resubscribeMs)
    document.addEventListener('visibilitychange', () => {
      follow()
      store.onChange()
    })
  }

  /** @param login a token, or `user:password`. It is kept until the tab is closed */
  signIn(login: string): void {
    sessionStorage.setItem(loginKey, login)
    this.#reconnect()
    this.#isLocked = false
    // The failures were refusals of the login before.
    this.state.failures = 0
    void this.state.refresh()
  }

  forgetLogin(): void {
    sessionStorage.removeItem(loginKey)
    this.#reconnect()
  }

  /** Replaces the token that the user is signed in with. The old one ends before the new one arrives, which must not end the login. */
  async renewLogin(rotate: () => Promise<string>): Promise<void> {
    this.#isRenewingLogin = true
    try {
      this.signIn(await rotate())
    } finally {
      this.#isRenewingLogin = false
    }
  }

  get isSignedIn(): boolean {
    return sessionStorage.getItem(loginKey) !== null
  }

  isSignedInWithToken(name: string): boolean {
    return this.caller?.name === name && sessionStorage.getItem(loginKey)?.includes(':') === false
  }

  #reconnect(): void {
    this.#unsubscribe()
    this.#client = this.#newClient()
  }

  #newClient(): ClientCalls {
    return pageClient({ others: this.#others, login: sessionStorage.getItem(loginKey), onAnswer: origin => (this.#lastOrigin = origin) })
  }

  async #subscribe(): Promise<void> {
    if (this.#subscription) return
    const subscription = new AbortController()
    this.#subscription = subscription
    try {
      for await (const change of this.#client.changes({ kinds: ['peers', 'problems', 'event'], signal: subscription.signal }))
        this.#apply(change)
    } catch (error) {
      if (isFault(error, 'unauthorized')) this.state.invalidate()
    }
    if (this.#subscription === subscription) this.#unsubscribe()
  }

  #unsubscribe(): void {
    this.#subscription?.abort(new Error('unsubscribed'))
    this.#subscription = undefined
    this.#heardAtMs = 0
  }

  #apply({ kind }: Change | FeedNews): void {
    if (kind === 'place') {
      this.#heardAtMs = Date.now()
      return
    }
    // A new feed begins with a reset, and has missed the events before it.
    if (kind === 'event' || kind === 'reset') this.eventCount++
    if (kind === 'interrupted') this.#heardAtMs = 0
    this.state.invalidate()
  }

  async #readState(signal: AbortSignal): Promise<ClusterState> {
    const client = this.#client
    try {
      const [overview, shortage, caller] = await Promise.all([
        client.overview({ signal }),
        client.shortage({ signal: AbortSignal.timeout(extrasMs) }).catch(() => null),
        client.caller({ signal })
      ])
      const origin = this.#lastOrigin
      const lastRemoval = overview.pins > 0 ? undefined : await lastRemovalIn(client)
      if (origin === location.origin) this.home = overview.answeredBy
      // This runs once the new overview is in the store, because the other queries depend on it.
      if (this.overview && (this.state.isOld || healthOf(overview) !== healthOf(this.overview))) setTimeout(store.invalidate)
      return { overview, shortage, caller, lastRemoval, origin }
    } catch (error) {
      if (isFault(error, 'unauthorized') && !this.#isRenewingLogin && !signal.aborted) {
        this.#isLocked = true
        if (this.overview) this.onLoginEnd()
      }
      throw error
    }
  }

  /** Never rejects: the addresses that are known stay. */
  async #readMembers(): Promise<null> {
    const signal = AbortSignal.timeout(membersTimeoutMs)
    try {
      // A customer may not list the peers, but may ask the one that answers for its addresses.
      // A peer that is down or starting names no ports, and the page may need those that it has named before.
      for await (const info of this.isRestricted ? [await this.#client.id({ signal })] : this.#client.peers({ signal }))
        if (Object.keys(info.services ?? {}).length > 0 || !this.#infos.has(info.id)) this.#infos.set(info.id, info)
    } catch {
      // The overview reports failures.
    }
    if (!this.isRestricted) this.#prepareFailover()
    return null
  }

  #prepareFailover(): void {
    const services = [...this.#infos.values()].flatMap(info => (info.id === this.home ? [] : (serviceAddressOf(info, 'rest') ?? [])))
    // For a browser on another machine, the peers' loopback addresses lead to unrelated programs, which must not get the login.
    const origins = services.map(({ url }) => new URL(url)).flatMap(url => (isLocalPage || !isLoopbackUrl(url) ? [url.origin] : []))
    const others = [...new Set(origins)].filter(origin => origin !== location.origin)
    const isSame = others.join() === this.#others.join()
    this.#others = others
    // A new client tries the page's own address first, so it is made once that peer is back.
    const isHomeBack = this.failoverOrigin && this.members.some(({ id, role }) => id === this.home && role !== 'unreachable')
    if (!isSame || isHomeBack) this.#reconnect()
    // The preflight makes the other members learn this origin now, so that they still allow it once this peer is lost.
    for (const address of others) void fetch(`${address}/health`, { headers: { [trailerLineHeader]: '1' } }).catch(() => {})
  }
}

/** The parts of the overview whose change can make the answer to any other query wrong. */
function healthOf({ leader, peers }: Overview): string {
  return `${leader} ${peers.map(({ id, role, duty, kuboError }) => [id, role, duty, kuboError === ''])}`
}

async function lastRemovalIn(client: ClientCalls): Promise<TrashedRequest | null | undefined> {
  try {
    const [last = null] = await Array.fromAsync(client.trash({ limit: 1, signal: AbortSignal.timeout(extrasMs) }))
    return last
  } catch {
    return undefined
  }
}

export const live = new LiveState()
/** Whether the signed-in user has this right. Buttons that need another one are not shown. */
export function may(right: Right): boolean {
  return live.caller !== undefined && allows(live.caller.may, right)
}
