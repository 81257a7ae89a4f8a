/**
 * The cluster state that pages share, kept current by polling and by the change feed while the tab is visible. All calls go through the typed
 * client: to this peer first, with failover to the other members.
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
import { isFault, messageOf } from '../../../src/errors.ts'
import { backoffAfter } from '../../../src/runtime/backoff.ts'
import { serviceAddressOf } from '../../../src/text/service-address.ts'
import type {
  ActivitySlot,
  Cid,
  ClusterEvent,
  Overview,
  PeerHealth,
  PeerId,
  PeerInfo,
  PeerStatus,
  PinQuery,
  PinsPage,
  Shortage
} from '../../../src/types.ts'
import { isLocalPage, isLoopbackUrl, ownAddress, pageClient } from './page-client.ts'

export interface Member extends PeerHealth {
  /** `undefined` until the peer has described itself once. */
  readonly info: PeerInfo | undefined
}

type CopyListener = (cid: Cid, peer: PeerId, copy: PeerStatus) => void

/** `locked`: the cluster requires a password or a token, or refuses the given one. */
type Connection = 'connecting' | 'live' | 'offline' | 'locked'

/** Poll intervals. They are longer while the change feed works. */
const overviewMs = { withFeed: 15_000, withoutFeed: 5_000, unsettled: 3_000 }
const failedMs = 5_000
const membersMs = 60_000
/** Events that are read at once. */
const eventsMax = 200
const activityMs = 60_000
const publicationsMs = { built: 60_000, building: 5_000 }
const eventsMs = { withFeed: 600_000, withoutFeed: 20_000 }
/** The overview waits this long for the trash. */
const lastRemovalMs = 2_000
const retryMaxMs = 15_000
const kinds = ['peers', 'problems', 'event'] as const
/** Most CIDs in the URL of the feed. */
const watchedMax = 40
/** Failed pins that the overview names. */
const failedNamedMax = 3
/** A peer lists at most this many failed copies. Beyond that, finding failed pins needs the shortage count. */
const failedListedMax = 1_000
/** One host may serve several clusters under different paths. */
const loginKey = `flotilla-login ${ownAddress}`

class LiveState {
  connection: Connection = 'connecting'
  overview: Overview | undefined
  /** The signed-in user or token, and its rights. */
  caller: CallerRights | undefined
  /** When the overview was read. */
  updatedAtMs = 0
  /** When to retry after a failure. */
  retryMs = 0
  /** Why no peer answers. */
  failure = ''
  /** The peer that last answered at the page's own address. */
  home: PeerId | undefined
  /** Whether the address of the page has failed, and another member answers. */
  isFailedOver = false
  /** The newest first. */
  events: readonly ClusterEvent[] | undefined
  /** Whether the peers have events before those in {@link events}. */
  hasEarlierEvents = false
  shortage: Shortage | null = null
  /** The first pins that have a failed copy, and their number. */
  failed: PinsPage | undefined
  activity: readonly ActivitySlot[] | undefined
  publications: readonly Publication[] = []
  /** In a cluster without pins: the latest request in the trash. `null` if there is none, `undefined` while that is not known. */
  lastRemoval: TrashedRequest | null | undefined
  /** Whether a login was refused, and not only missing. */
  isRefused = false
  /** Redraws the page. */
  onChange: () => void = () => {}
  /** Addresses of the other members. */
  #others: readonly string[] = []
  #isLastAnswerOwn = true
  #client = this.#newClient()
  #failures = 0
  readonly #infos = new Map<PeerId, PeerInfo>()
  /** When each poll is next due, and the polls in flight, by name. */
  readonly #dueAtMs = new Map<string, number>()
  readonly #running = new Set<string>()
  /** Ends the subscription to the change feed. */
  #subscription: AbortController | undefined
  /** Whether the change feed works, so that pages can poll less often. */
  hasFeed = false
  /** Where a new subscription resumes. */
  #cursor: string | undefined
  readonly #watchers = new Map<object, { readonly cids: readonly Cid[]; readonly listener: CopyListener }>()
  /** Pins whose copies the feed reports. */
  #watched: readonly Cid[] = []

  get client(): ClientCalls {
    return this.#client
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

  /** Subscribes to changes of these pins' copies, replacing the earlier subscription of `owner`. No CIDs end it. */
  watch(owner: object, cids: readonly Cid[], listener: CopyListener): void {
    if (cids.length > 0) this.#watchers.set(owner, { cids, listener })
    else this.#watchers.delete(owner)
    const wanted = [...new Set([...this.#watchers.values()].flatMap(watcher => watcher.cids))].slice(0, watchedMax)
    if (wanted.every(cid => this.#watched.includes(cid))) return
    this.#watched = wanted
    // The new subscription resumes at the cursor of this one.
    this.#subscription?.abort(new Error('other pins are watched'))
    this.#subscription = undefined
    void this.#subscribe()
  }

  nameOf(id: PeerId): string {
    return this.overview?.peers.find(peer => peer.id === id)?.name || id.slice(-6)
  }

  start(): void {
    setInterval(() => this.#poll(), 1_000)
    document.addEventListener('visibilitychange', () => this.#poll())
    this.#poll()
  }

  /** Polls the overview at once, such as after a change. */
  refresh(): void {
    this.#dueAtMs.delete('overview')
    this.#poll()
  }

  /** @param login a token, or `user:password`. It is kept until the tab is closed */
  async signIn(login: string): Promise<void> {
    sessionStorage.setItem(loginKey, login)
    this.#reconnect()
    this.connection = 'connecting'
    this.caller = undefined
    this.#failures = 0
    this.refresh()
  }

  signOut(): void {
    sessionStorage.removeItem(loginKey)
    location.reload()
  }

  get isSignedIn(): boolean {
    return sessionStorage.getItem(loginKey) !== null
  }

  isSignedInWithToken(name: string): boolean {
    return this.caller?.name === name && sessionStorage.getItem(loginKey)?.includes(':') === false
  }

  /** Shows the sign-in page. */
  #lock(): void {
    this.connection = 'locked'
    this.isRefused = this.isSignedIn
    this.onChange()
  }

  #reconnect(): void {
    this.#unsubscribe()
    this.#client = this.#newClient()
  }

  #newClient(): ClientCalls {
    const onAnswer = (isOwn: boolean) => (this.#isLastAnswerOwn = isOwn)
    return pageClient({ others: this.#others, login: sessionStorage.getItem(loginKey), onAnswer })
  }

  /** Polls faster while copies are missing, because the feed does not report changes of the shortage count. */
  #overviewMs(): number {
    if (this.connection === 'offline') return 0
    const { overview, shortage } = this
    const isSettled = overview?.problems.length === 0 && hasAllCopies(shortage, overview) && !overview.balance && !overview.moves
    // A customer's feed reports neither problems nor peers.
    return !isSettled ? overviewMs.unsettled : overviewMs[this.hasFeed && !this.isRestricted ? 'withFeed' : 'withoutFeed']
  }

  #poll(): void {
    if (document.hidden || this.connection !== 'live') this.#unsubscribe()
    if (document.hidden || this.connection === 'locked') return
    const mode = this.hasFeed ? 'withFeed' : 'withoutFeed'
    void this.#pollIfDue(
      'overview',
      () => this.#overviewMs(),
      () => this.#readOverview()
    )
    if (this.connection !== 'live') return
    void this.#subscribe()
    // Data that only some pages show are polled only while one of those is open.
    const isOverview = /^(#\/?)?$/.test(location.hash)
    void this.#pollIfDue('members', membersMs, () => (this.isRestricted ? this.#readOwnPeer() : this.#readMembers()))
    if ((isOverview && !this.isRestricted) || /^#\/?events/.test(location.hash))
      void this.#pollIfDue('events', eventsMs[mode], async () => (this.events = await this.#eventsBefore(undefined)))
    const readFailed = async () => (this.failed = await this.#client.findPins({ ...this.failedQuery, limit: failedNamedMax }))
    if (this.overview?.copies.pin_error || this.shortage?.failed) void this.#pollIfDue('failed', failedMs, readFailed)
    else this.failed = undefined
    if (this.isRestricted) return
    if (isOverview) void this.#pollIfDue('activity', activityMs, async () => (this.activity = await this.#client.activity()))
    const listsMs = () => publicationsMs[this.publications.some(one => one.publishedAt === null || one.progress) ? 'building' : 'built']
    if (isOverview || /^#\/?pins\//.test(location.hash))
      void this.#pollIfDue('publications', listsMs, async () => (this.publications = await this.#client.publications()))
  }

  /** Runs `read` if the poll `name` is due. @param ms the interval; a function is evaluated after `read` */
  async #pollIfDue(name: string, ms: number | (() => number), read: () => Promise<unknown>): Promise<void> {
    if (this.#running.has(name) || Date.now() < (this.#dueAtMs.get(name) ?? 0) || (name === 'overview' && Date.now() < this.retryMs)) return
    this.#running.add(name)
    try {
      const before = this.connection
      await read()
      this.onChange()
      if (before !== 'live' && this.connection === 'live') setTimeout(() => this.#poll())
    } catch {
      // The overview's poll reports failures. The others just retry.
    } finally {
      this.#running.delete(name)
      this.#dueAtMs.set(name, Date.now() + (typeof ms === 'number' ? ms : ms()))
    }
  }

  /** Consumes the change feed while the tab is visible. */
  async #subscribe(): Promise<void> {
    if (this.#subscription || document.hidden || this.connection !== 'live') return
    const subscription = new AbortController()
    this.#subscription = subscription
    const copies = this.#watched.length > 0 ? { kinds: [...kinds, 'copy'] as const, cids: this.#watched } : { kinds }
    try {
      for await (const change of this.#client.changes({ ...copies, since: this.#cursor, signal: subscription.signal })) this.#apply(change)
    } catch {
      // Aborted, or this peer has no feed. The next poll subscribes again.
    }
    if (this.#subscription === subscription) this.#unsubscribe()
  }

  #unsubscribe(): void {
    if (this.#subscription === undefined) return
    this.#subscription.abort(new Error('unsubscribed'))
    // Events until the next subscription would be missed, so they are read again.
    this.#dueAtMs.delete('events')
    this.#subscription = undefined
    this.#cursor = undefined
    this.hasFeed = false
  }

  #apply(change: Change | FeedNews): void {
    const { overview } = this
    switch (change.kind) {
      case 'place':
        this.#cursor = change.place
        this.hasFeed = true
        return
      case 'copy':
        for (const { cids, listener } of this.#watchers.values())
          if (cids.includes(change.cid)) listener(change.cid, change.peer, change.copy)
        break
      case 'peers':
        if (overview) this.overview = { ...overview, peers: change.peers }
        break
      case 'problems':
        // The feed has only the texts of the problems; the overview has the details.
        this.refresh()
        break
      case 'event':
        if (this.events) this.events = [change.event, ...this.events.filter(({ id }) => id === undefined || id !== change.event.id)]
        break
      case 'reset':
      case 'interrupted':
        this.hasFeed = false
        this.refresh()
        break
      default:
        return
    }
    this.onChange()
  }

  async #readOverview(): Promise<void> {
    try {
      const client = this.#client
      const [overview, shortage, caller] = await Promise.all([
        client.overview(),
        client.shortage().catch(() => null),
        // A customer's usage changes.
        (!this.isRestricted && this.caller) || client.caller()
      ])
      this.lastRemoval = overview.pins > 0 ? undefined : await lastRemovalIn(client)
      this.overview = overview
      this.shortage = shortage
      this.caller = caller
      this.updatedAtMs = Date.now()
      this.isFailedOver = !this.#isLastAnswerOwn
      if (!this.isFailedOver) this.home = overview.answeredBy
      this.connection = 'live'
      this.retryMs = this.#failures = 0
    } catch (error) {
      if (isFault(error, 'unauthorized')) return this.#lock()
      this.connection = 'offline'
      this.failure = messageOf(error)
      this.retryMs = Date.now() + backoffAfter(++this.#failures, { firstMs: 1_000, maxMs: retryMaxMs })
      this.onChange()
    }
  }

  /** A customer may not list the peers, but may ask the one that answers for its addresses. */
  async #readOwnPeer(): Promise<void> {
    const info = await this.#client.id()
    this.#infos.set(info.id, info)
  }

  async #readMembers(): Promise<void> {
    const readInfos = async () => {
      for await (const info of this.#client.peers()) if (info.error === '' || !this.#infos.has(info.id)) this.#infos.set(info.id, info)
    }
    await readInfos().catch(() => {})
    const services = [...this.#infos.values()].flatMap(info => (info.id === this.home ? [] : (serviceAddressOf(info, 'rest') ?? [])))
    // For a browser on another machine, the peers' loopback addresses lead to unrelated programs, which must not get the login.
    const origins = services.map(({ url }) => new URL(url)).flatMap(url => (isLocalPage || !isLoopbackUrl(url) ? [url.origin] : []))
    const others = [...new Set(origins)].filter(origin => origin !== location.origin)
    const isSame = others.join() === this.#others.join()
    this.#others = others
    // A new client tries the page's own address first, which may be back.
    if (!isSame || this.isFailedOver) this.#reconnect()
    // The preflight makes the other members learn this origin now, so that they still allow it once this peer is lost.
    if (!isSame) for (const address of others) void fetch(`${address}/health`, { headers: { [trailerLineHeader]: '1' } }).catch(() => {})
  }

  async readEarlierEvents(): Promise<void> {
    const known = this.events ?? []
    this.events = [...known, ...(await this.#eventsBefore(known.at(-1)?.id))]
  }

  async #eventsBefore(before: string | undefined): Promise<readonly ClusterEvent[]> {
    const events = await Array.fromAsync(this.#client.events({ limit: eventsMax, before }))
    this.hasEarlierEvents = events.length >= eventsMax
    return events.reverse()
  }
}

async function lastRemovalIn(client: ClientCalls): Promise<TrashedRequest | null | undefined> {
  try {
    const [last = null] = await Array.fromAsync(client.trash({ limit: 1, signal: AbortSignal.timeout(lastRemovalMs) }))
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
