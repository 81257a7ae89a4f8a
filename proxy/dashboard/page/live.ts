/**
 * What several pages show of the cluster, kept up to date while somebody looks. All calls go through the typed client, to this peer first and to
 * the other members if it is lost.
 */
import { isFault, messageOf } from '../../../src/errors.ts'
import type { Change } from '../../../src/feed.ts'
import type { ClientCalls } from '../../../src/http/client-calls.ts'
import type { FeedNews } from '../../../src/http/following-feed.ts'
import { trailerLineHeader } from '../../../src/json/fault.ts'
import { hasAllCopies } from '../../../src/json/shortage.ts'
import type { Publication } from '../../../src/publications.ts'
import { placeOf } from '../../../src/text/service-place.ts'
import type { CallerRights } from '../../../src/tokens.ts'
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
import { isLocalPage, isLoopbackUrl, ownAddress, pageClient } from './own-address.ts'

/** What the Kubo of a peer stores. */
export interface Room {
  readonly usedBytes: number
}

export interface Member extends PeerHealth {
  /** `undefined` until the peer has described itself once. */
  readonly info: PeerInfo | undefined
  readonly room: Room | undefined
}

/** Hears of a copy that has changed. */
type CopyListener = (cid: Cid, peer: PeerId, copy: PeerStatus) => void

/** `locked`: the cluster wants a password or a token, or refuses the given one. */
type Connection = 'asking' | 'live' | 'offline' | 'locked'

/** The feed tells at once what is new. Figures are read at intervals, more often if there is no feed. */
const overviewMs = { followed: 15_000, alone: 5_000, unsettled: 3_000 }
const failedMs = 5_000
const membersMs = 60_000
/** Events that are read at once. */
const eventsMax = 200
const activityMs = 60_000
const publicationsMs = { made: 60_000, inWork: 5_000 }
const eventsMs = { followed: 600_000, alone: 20_000 }
const retryMaxMs = 15_000
const kinds = ['peers', 'problems', 'event'] as const
/** Pins in the address of the feed. */
const watchedMax = 40
/** Failed pins that the first page names. */
const failedNamedMax = 3
/** A peer names this many of its failed copies. Among more, failed pins are found by reading others, too. */
const failedListedMax = 1_000
/** One host may serve several clusters under different paths. */
const loginKey = `flotilla-login ${ownAddress}`

class Live {
  connection: Connection = 'asking'
  overview: Overview | undefined
  /** Who reads this page, and what they may do. */
  caller: CallerRights | undefined
  /** When the overview was made. */
  seenMs = 0
  /** The next attempt after a failure. */
  retryMs = 0
  /** Why no peer answers. */
  failure = ''
  /** The peer that has last answered at the address of the page. */
  home: PeerId | undefined
  /** Whether the address of the page has failed, and another member answers. */
  isFailedOver = false
  /** The newest first. */
  events: readonly ClusterEvent[] | undefined
  /** Whether the peers know earlier ones. */
  hasEarlierEvents = false
  shortage: Shortage | null = null
  /** The first pins that have a failed copy, and their number. */
  failed: PinsPage | undefined
  activity: readonly ActivitySlot[] | undefined
  publications: readonly Publication[] = []
  /** Whether a login was refused, and not only missing. */
  isRefused = false
  /** Draws the page again. */
  onChange: () => void = () => {}
  /** Addresses of the other members. */
  #others: readonly string[] = []
  #isLastAnswerOwn = true
  #client = this.#newClient()
  #failures = 0
  readonly #infos = new Map<PeerId, PeerInfo>()
  readonly #rooms = new Map<PeerId, Room>()
  readonly #due = new Map<string, number>()
  readonly #running = new Set<string>()
  /** Ends the feed of changes. */
  #stop: AbortController | undefined
  /** Whether the feed works. */
  #isFollowing = false
  /** The feed goes on from here. */
  #place: string | undefined
  readonly #watchers = new Map<object, { readonly cids: readonly Cid[]; readonly hear: CopyListener }>()
  /** Pins whose copies the feed tells. */
  #watched: readonly Cid[] = []

  get client(): ClientCalls {
    return this.#client
  }

  /** Whether the reader's token has a prefix, and so sees neither problems nor figures of the cluster. */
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
    const all = peers.map(peer => ({
      ...peer,
      name: peer.name || peer.id.slice(-6),
      info: this.#infos.get(peer.id),
      room: this.#rooms.get(peer.id)
    }))
    return all.sort((one, other) => one.name.localeCompare(other.name, 'en', { numeric: true }) || (one.id < other.id ? -1 : 1))
  }

  /** The peer that answers. */
  get source(): Member | undefined {
    return this.members.find(({ id }) => id === this.overview?.answeredBy)
  }

  /** Why nothing can be changed now; empty if it can be. */
  get hindrance(): string {
    if (this.connection === 'offline') return 'No peer answers, so nothing can be changed now.'
    return this.overview?.leader === null ? 'No majority of the peers answers, so nothing can be changed now. Reading goes on.' : ''
  }

  /** Whether changes are told at once. Otherwise pages look at intervals. */
  get isFollowing(): boolean {
    return this.#isFollowing
  }

  /** Has changes of the copies of these pins told at once, in place of those that `owner` named before. */
  watch(owner: object, cids: readonly Cid[], hear: CopyListener): void {
    if (cids.length > 0) this.#watchers.set(owner, { cids, hear })
    else this.#watchers.delete(owner)
    const wanted = [...new Set([...this.#watchers.values()].flatMap(watcher => watcher.cids))].slice(0, watchedMax)
    if (wanted.every(cid => this.#watched.includes(cid))) return
    this.#watched = wanted
    // A new feed goes on where this one ends.
    this.#stop?.abort(new Error('other pins are watched'))
    this.#stop = undefined
    void this.#follow()
  }

  nameOf(id: PeerId): string {
    return this.overview?.peers.find(peer => peer.id === id)?.name || id.slice(-6)
  }

  start(): void {
    setInterval(() => this.#look(), 1_000)
    document.addEventListener('visibilitychange', () => this.#look())
    this.#look()
  }

  /** Looks again at once, after a change. */
  refresh(): void {
    this.#due.delete('overview')
    this.#look()
  }

  /** @param login a token, or `user:password`. It is kept until the tab is closed */
  async signIn(login: string): Promise<void> {
    sessionStorage.setItem(loginKey, login)
    this.#connect()
    this.connection = 'asking'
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

  /** The cluster wants to know who asks. */
  #lock(): void {
    this.connection = 'locked'
    this.isRefused = this.isSignedIn
    this.onChange()
  }

  #connect(): void {
    this.#unfollow()
    this.#client = this.#newClient()
  }

  #newClient(): ClientCalls {
    const onAnswer = (isOwn: boolean) => (this.#isLastAnswerOwn = isOwn)
    return pageClient({ others: this.#others, login: sessionStorage.getItem(loginKey), onAnswer })
  }

  /** The feed does not tell when the count of copies changes. */
  #overviewMs(): number {
    if (this.connection === 'offline') return 0
    const { overview, shortage } = this
    const isSettled = this.isRestricted || (overview?.problems.length === 0 && hasAllCopies(shortage, overview))
    return !isSettled ? overviewMs.unsettled : overviewMs[this.#isFollowing ? 'followed' : 'alone']
  }

  #look(): void {
    if (document.hidden || this.connection !== 'live') this.#unfollow()
    if (document.hidden || this.connection === 'locked') return
    const pace = this.#isFollowing ? 'followed' : 'alone'
    void this.#every(
      'overview',
      () => this.#overviewMs(),
      () => this.#readOverview()
    )
    if (this.connection !== 'live') return
    void this.#follow()
    void this.#every('members', membersMs, () => this.#readMembers())
    if (/^(#\/?(events.*)?)?$/.test(location.hash)) void this.#every('events', eventsMs[pace], () => this.#readEvents())
    if (this.overview?.copies.pin_error) void this.#every('failed', failedMs, () => this.#readFailed())
    else this.failed = undefined
    if (/^(#\/?)?$/.test(location.hash)) void this.#every('activity', activityMs, () => this.#readActivity())
    const listsMs = () => publicationsMs[this.publications.some(one => one.publishedAt === null || one.progress) ? 'inWork' : 'made']
    if (/^(#\/?(pins\/.*)?)?$/.test(location.hash)) void this.#every('publications', listsMs, () => this.#readPublications())
  }

  /** @param ms until the next time. A function is called after `read` */
  async #every(name: string, ms: number | (() => number), read: () => Promise<void>): Promise<void> {
    if (this.#running.has(name) || Date.now() < (this.#due.get(name) ?? 0) || (name === 'overview' && Date.now() < this.retryMs)) return
    this.#running.add(name)
    try {
      const before = this.connection
      await read()
      this.onChange()
      if (before !== 'live' && this.connection === 'live') setTimeout(() => this.#look())
    } catch {
      // The overview says what is wrong. Everything else is asked for again.
    } finally {
      this.#running.delete(name)
      this.#due.set(name, Date.now() + (typeof ms === 'number' ? ms : ms()))
    }
  }

  /** Hears what changes, while the page is seen. */
  async #follow(): Promise<void> {
    if (this.#stop || document.hidden || this.connection !== 'live') return
    const stop = new AbortController()
    this.#stop = stop
    const copies = this.#watched.length > 0 ? { kinds: [...kinds, 'copy'] as const, cids: this.#watched } : { kinds }
    try {
      for await (const change of this.#client.changes({ ...copies, since: this.#place, signal: stop.signal })) this.#take(change)
    } catch {
      // Stopped, or this peer cannot tell it. The next look begins again.
    }
    if (this.#stop === stop) this.#unfollow()
  }

  #unfollow(): void {
    if (this.#stop === undefined) return
    this.#stop.abort(new Error('nobody looks'))
    // What happens until the next feed is not heard.
    this.#due.delete('events')
    this.#stop = undefined
    this.#place = undefined
    this.#isFollowing = false
  }

  #take(change: Change | FeedNews): void {
    const { overview } = this
    switch (change.kind) {
      case 'place':
        this.#place = change.place
        this.#isFollowing = true
        return
      case 'copy':
        for (const { cids, hear } of this.#watchers.values()) if (cids.includes(change.cid)) hear(change.cid, change.peer, change.copy)
        break
      case 'peers':
        if (overview) this.overview = { ...overview, peers: change.peers }
        break
      case 'problems':
        // The overview has more than their sentences.
        this.refresh()
        break
      case 'event':
        if (this.events) this.events = [change.event, ...this.events.filter(({ id }) => id === undefined || id !== change.event.id)]
        break
      case 'reset':
      case 'interrupted':
        this.#isFollowing = false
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
        this.caller ?? client.caller().catch(anybodyOfOlder)
      ])
      this.overview = overview
      this.shortage = shortage
      this.caller = caller
      this.seenMs = Date.now()
      this.isFailedOver = !this.#isLastAnswerOwn
      if (!this.isFailedOver) this.home = overview.answeredBy
      this.connection = 'live'
      this.retryMs = this.#failures = 0
    } catch (error) {
      if (isFault(error, 'unauthorized')) return this.#lock()
      this.connection = 'offline'
      this.failure = messageOf(error)
      this.retryMs = Date.now() + Math.min(retryMaxMs, 1_000 * 2 ** this.#failures++)
      this.onChange()
    }
  }

  async #readMembers(): Promise<void> {
    const readRooms = async () => {
      for await (const { peer, repoBytes, error } of this.#client.repositories({ sizeOnly: true }))
        if (error === '') this.#rooms.set(peer, { usedBytes: Number(repoBytes) })
    }
    const readInfos = async () => {
      for await (const info of this.#client.peers()) if (info.error === '' || !this.#infos.has(info.id)) this.#infos.set(info.id, info)
    }
    await Promise.allSettled([readRooms(), readInfos()])
    const places = [...this.#infos.values()].flatMap(info => (info.id === this.home ? [] : (placeOf(info, 'rest') ?? [])))
    // On another machine than that of the peers, their loopback addresses are those of other programs, which must not get the login.
    const origins = places.map(({ url }) => new URL(url)).flatMap(url => (isLocalPage || !isLoopbackUrl(url) ? [url.origin] : []))
    const others = [...new Set(origins)].filter(origin => origin !== location.origin)
    const isSame = others.join() === this.#others.join()
    this.#others = others
    // A new client asks the own address first, which may be back.
    if (!isSame || this.isFailedOver) this.#connect()
    // The others learn from the preflight whose page this is, and answer it when this peer is lost.
    if (!isSame) for (const address of others) void fetch(`${address}/health`, { headers: { [trailerLineHeader]: '1' } }).catch(() => {})
  }

  async #readEvents(): Promise<void> {
    this.events = await this.#eventsBefore(undefined)
  }

  async readEarlierEvents(): Promise<void> {
    const known = this.events ?? []
    this.events = [...known, ...(await this.#eventsBefore(known.at(-1)?.id))]
  }

  async #eventsBefore(before: string | undefined): Promise<readonly ClusterEvent[]> {
    const events: ClusterEvent[] = []
    for await (const event of this.#client.events({ limit: eventsMax, before })) events.push(event)
    this.hasEarlierEvents = events.length >= eventsMax
    return events.reverse()
  }

  async #readFailed(): Promise<void> {
    this.failed = await this.#client.findPins({ ...this.failedQuery, limit: failedNamedMax })
  }

  async #readActivity(): Promise<void> {
    this.activity = await this.#client.activity()
  }

  async #readPublications(): Promise<void> {
    this.publications = await this.#client.publications()
  }
}

/** Peers of earlier versions have no limited rights. */
function anybodyOfOlder(error: unknown): CallerRights {
  if (isFault(error, 'older_peers')) return { name: '', may: 'administer', prefix: '' }
  throw error
}

export const live = new Live()
