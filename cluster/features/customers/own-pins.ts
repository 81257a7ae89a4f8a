/**
 * The cluster as the owner of a token with a prefix sees it: only requests whose names begin with the prefix, and their pins. Changes are
 * passed on with the scope of the token, see `request-edits.ts`.
 */

import type { ListOptions, ReadOptions, TokenScope } from '../../../src/api/call-options.ts'
import type { CheckOptions, CheckProgress } from '../../../src/api/checks.ts'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import type { AgreedPin, PinCall, StatusesOptions } from '../../../src/api/core.ts'
import { underPrefix } from '../../../src/api/customers.ts'
import type { Change, FeedOptions, FeedPage } from '../../../src/api/feed.ts'
import { pagesOf } from '../../../src/api/pin-page.ts'
import type { TrashFilter } from '../../../src/api/trash.ts'
import { type Block, type MissingBlock, type WantedBlock, wantedMax } from '../../../src/blocks/types.ts'
import { ClusterError, ignoreNotPinned, invalid, notPinned } from '../../../src/errors.ts'
import { ownRequests, type Requested, requestsOf } from '../../../src/pin-requests.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type {
  Cid,
  ClusterEvent,
  IpfsPath,
  PeerId,
  PeerStatus,
  Pin,
  PinFilter,
  PinQuery,
  PinStatus,
  PinsPage,
  ShownPin
} from '../../../src/types.ts'
import type { DetectedProblem } from '../../health/problem.ts'
import type { Owners } from '../../pins/owners.ts'
import { hasExpired, shareOf } from '../../pins/request-edits.ts'
import type { DeadlineTime } from '../../reports/cluster-time.ts'
import { withMatched } from '../../state/indexes/pin-match.ts'
import { intercepted, invoke, withOptions } from './interception.ts'
import { ownOverview, withoutAddress } from './own-overview.ts'
import { ownShortPage } from './own-short-page.ts'
import type { OwnShortages } from './own-shortage.ts'

export interface OwnPinsParts {
  /** The whole cluster. */
  readonly api: ClusterApi
  readonly owners: Pick<Owners, 'isUnder'>
  readonly pinsUnder: (prefix: string) => Promise<number>
  /** See `KeptVersions.isWaiting`. */
  readonly isOldVersionOf: (prefix: string, cid: Cid, options: Abortable) => Promise<boolean>
  readonly nameProblemsUnder: (prefix: string) => readonly DetectedProblem[]
  readonly isKuboUp: (peer: PeerId) => boolean
  readonly shortages: Pick<OwnShortages, 'of' | 'candidates' | 'select'>
  /** Cluster time, in Unix milliseconds. */
  readonly nowMs: () => number
  readonly time: Pick<DeadlineTime, 'passedMs'>
}

type StatusCall = NonNullable<Parameters<ClusterApi['status']>[1]>

/** Pins read at a time. */
const pageMax = 100
const statusPageMax = 1_000
/** Blocks that wait in memory for a client. */
const blocksMax = 32
/** The reason that `KuboTracker.status` gives for an old version. It goes by the text, because that is all that other peers send. */
const keptReason = /it is kept until its new version \S+ has its copies/g

/** The cluster for a customer. Each call is treated as `customers` in its declaration says. */
export function customerApi(parts: OwnPinsParts, scope: TokenScope): ClusterApi {
  const own = new OwnPins(parts, scope)
  return intercepted((name, declared, args) => {
    switch (declared.customers) {
      case 'refused':
        throw aboutWholeCluster()
      case 'scoped':
        return invoke(
          parts.api,
          name,
          withOptions(declared, args, options => withScope(scope, options))
        )
      case 'filtered':
        return invoke(own, name, args)
      case 'unfiltered':
        return invoke(parts.api, name, args)
    }
  })
}

/** The calls that are declared as `filtered`, because passing on the scope is not enough for them. */
export class OwnPins implements Partial<ClusterApi> {
  readonly #parts: OwnPinsParts
  readonly #scope: TokenScope

  constructor(parts: OwnPinsParts, scope: TokenScope) {
    this.#parts = parts
    this.#scope = scope
  }

  // ---- changes ----

  pin(target: Cid | IpfsPath, options: PinCall = {}): Promise<AgreedPin> {
    return this.#parts.api.pin(target, { ...options, scope: this.#scope }).catch(throwVisible)
  }

  trash(query: Parameters<ClusterApi['trash']>[0] = {}): ReturnType<ClusterApi['trash']> {
    return this.#parts.api.trash(withScope(this.#scope, this.#named(query)))
  }

  restoreTrash(options: Parameters<ClusterApi['restoreTrash']>[0] = {}): ReturnType<ClusterApi['restoreTrash']> {
    return this.#parts.api.restoreTrash(withScope(this.#scope, this.#named(options)))
  }

  async recover(cid: Cid, options?: { local?: boolean | undefined } & Abortable): Promise<PinStatus> {
    const pin = await this.allocation(cid, options)
    return visibleStatus(await this.#parts.api.recover(cid, options), pin)
  }

  /** If other owners want the content too, the fetch continues. */
  async cancel(cid: Cid, options?: { local?: boolean | undefined } & Abortable): Promise<PinStatus> {
    const before = await this.#agreed(cid, options)
    const share = before && this.#shareOf(before)
    if (before === undefined || share === undefined) throw notPinned(cid)
    const { api } = this.#parts
    const requests = requestsOf(before)
    const isShared = ownRequests(requests, this.#scope.prefix).length < requests.length
    return visibleStatus(isShared ? await api.status(cid, options) : await api.cancel(cid, options), share)
  }

  async *recoverAll(options: { local?: boolean | undefined } & Abortable = {}): AsyncIterable<PinStatus> {
    const failed = ['pin_error', 'unexpectedly_unpinned'] as const
    for await (const { cid } of this.statuses({ ...options, filter: failed })) yield this.recover(cid, options)
  }

  async *checkPins({ cid, signal }: CheckOptions = {}): AsyncIterable<CheckProgress> {
    let before = { copies: 0, bytes: 0 }
    const pins = cid === undefined ? this.allocations({ signal }) : [await this.allocation(cid, { signal })]
    for await (const pin of pins) {
      for await (const { copies, bytes, failures, done } of this.#parts.api.checkPins({ cid: pin.cid, signal })) {
        const totals = { copies: before.copies + copies, bytes: before.bytes + bytes }
        if (done) before = totals
        else yield { ...totals, failures: failures.map(visibleError), done }
      }
    }
    yield { ...before, failures: [], done: true }
  }

  // ---- pins ----

  async allocation(cid: Cid, options?: ReadOptions): Promise<Pin> {
    const pin = await this.#own(cid, options)
    if (pin === undefined) throw notPinned(cid)
    return pin
  }

  async *allocations(options: PinFilter & ReadOptions = {}): AsyncIterable<Pin> {
    for await (const pin of this.#parts.api.allocations(withScope(this.#scope, this.#named(options))))
      yield options.owner === undefined ? pin : withMatched(pin)
  }

  async findPins(query: PinQuery & ListOptions = {}): Promise<PinsPage> {
    const scoped = withScope(this.#scope, query)
    const page = query.shortage === undefined ? await this.#parts.api.findPins(scoped) : await this.#shortPage(query)
    const pins = page.pins.map(pin => ({ ...pin, copies: visibleCopies(pin.copies) }))
    return { ...page, pins: query.owner === undefined ? pins : pins.map(withMatched) }
  }

  async #withCopies(cids: readonly Cid[], { signal }: Abortable): Promise<readonly ShownPin[]> {
    const agreed = await Promise.all(cids.map(cid => this.#agreed(cid, { signal })))
    const byCid = new Map(agreed.flatMap(pin => (pin === undefined ? [] : [[pin.cid, pin] as const])))
    const visible: ShownPin[] = []
    for await (const { cid, peers } of this.#parts.api.statuses({ cids: [...byCid.keys()], isRecorded: true, signal })) {
      const pin = byCid.get(cid)
      const share = pin && this.#shareOf(pin)
      if (pin === undefined || share === undefined) continue
      const size = requestsOf(pin).find(request => request.size !== undefined)?.size ?? null
      visible.push({ ...share, size, copies: new Map([...peers].filter(([, { status }]) => status !== 'remote')) })
    }
    return visible
  }

  /** A name to look for may lack the prefix, as when the pin was made. */
  #named<Filter extends Pick<PinFilter, 'name'> & Pick<TrashFilter, 'namePrefix'>>(filter: Filter): Filter {
    const { prefix } = this.#scope
    return {
      ...filter,
      ...(filter.name && { name: underPrefix(prefix, filter.name) }),
      ...(filter.namePrefix !== undefined && { namePrefix: underPrefix(prefix, filter.namePrefix) })
    }
  }

  pinPages(options?: ReadOptions): ReturnType<ClusterApi['pinPages']> {
    return pagesOf(this.allocations(options))
  }

  async exportState(options: ReadOptions = {}): ReturnType<ClusterApi['exportState']> {
    const whole = await this.#parts.api.exportState(options)
    for await (const _ of whole.pins) break
    const { reader: _, ...rest } = options
    return { index: whole.index, pins: this.allocations(rest) }
  }

  async *requested({ user: _, ...options }: Parameters<ClusterApi['requested']>[0] = {}): AsyncIterable<Requested> {
    const { prefix } = this.#scope
    const name = options.name === undefined ? undefined : underPrefix(prefix, options.name)
    // A pin comes once for each of its requests, of which an owner may have a thousand.
    const shares = new WeakMap<Pin, Pin | undefined>()
    for await (const { pin: agreed, request } of this.#parts.api.requested({ ...options, name, scope: this.#scope })) {
      if (!request.name.startsWith(prefix) || hasExpired(request, this.#parts.time.passedMs())) continue
      const pin = shares.getOrInsertComputed(agreed, () => this.#shareOf(agreed))
      const own = pin === undefined ? [] : requestsOf(pin)
      // The owner sees its ordinary request as the base request.
      const seen = own.find(({ key }) => key === request.key) ?? own.find(({ key }) => key === '')
      if (pin !== undefined && seen !== undefined) yield { pin, request: seen }
    }
  }

  // ---- copies ----

  async status(cid: Cid, options?: StatusCall): Promise<PinStatus> {
    const agreed = await this.#agreed(cid, options)
    const pin = agreed && this.#shareOf(agreed)
    // A copy without a pin may be another owner's old version.
    const isOwnOld = agreed === undefined && (await this.#parts.isOldVersionOf(this.#scope.prefix, cid, { signal: options?.signal }))
    // A hold or a manual pin may be that of another owner.
    const { heldUntil: _, ...status } = await this.#parts.api.status(cid, { ...options, manual: false })
    if (pin !== undefined) return visibleStatus(status, pin)
    // Another owner may have pinned the CID since it was read, so only the copies are passed on.
    const unpinned = hidden(status, this.#parts.nowMs())
    return isOwnOld ? { ...unpinned, peers: new Map([...status.peers].map(([id, copy]) => [id, ownOldCopy(copy)])) } : unpinned
  }

  async *statuses(options: StatusesOptions = {}): AsyncIterable<PinStatus> {
    const { cids, isRecorded, filter, consistency, signal, reader, ...rest } = options
    await this.#enter({ consistency, signal, reader })
    if (cids !== undefined && !isRecorded) {
      for (const cid of cids) yield await this.status(cid, { ...rest, signal })
      return
    }
    const { api } = this.#parts
    if (cids === undefined && isRecorded) {
      for await (const status of api.statuses({ ...rest, isRecorded, signal })) {
        const pin = await this.#own(status.cid, { signal })
        if (pin !== undefined) yield visibleStatus(status, pin)
      }
      return
    }
    const wanted = filter && new Set(filter)
    for await (const pins of batches(cids ? this.#read(cids, signal) : this.allocations({ signal }), statusPageMax)) {
      const page = new Map(pins.map(pin => [pin.cid, pin]))
      for await (const status of api.statuses({ ...rest, cids: [...page.keys()], isRecorded: true, signal })) {
        const pin = page.get(status.cid)
        const copies = visibleCopies(status.peers)
        const peers = cids || !wanted ? copies : new Map([...copies].filter(([, one]) => wanted.has(one.status)))
        if (pin !== undefined && peers.size > 0) yield visibleStatus({ ...status, peers }, pin)
      }
    }
  }

  async *follow(...[cid, options]: Parameters<ClusterApi['follow']>): ReturnType<ClusterApi['follow']> {
    const signal = options?.signal
    // Behind a load balancer, another peer may have acknowledged the request a moment ago.
    if ((await this.#own(cid, { signal })) === undefined) await this.allocation(cid, { consistency: 'linearizable', signal })
    try {
      for await (const step of this.#parts.api.follow(cid, { ...options, scope: this.#scope }))
        yield { ...step, ...(step.copies && { copies: step.copies.map(visibleCopy) }) }
    } catch (error) {
      throwVisible(error)
    }
  }

  async explain(cid: Cid, options?: Abortable): ReturnType<ClusterApi['explain']> {
    await this.allocation(cid, options)
    const placement = await this.#parts.api.explain(cid, { ...options, scope: this.#scope })
    return { ...placement, peers: placement.peers.map(peer => ({ ...peer, freeBytes: null })) }
  }

  /**
   * A block does not say whose it is, but a customer may read any content whose CID it knows. Each batch is read before it is passed on,
   * because a slow client would otherwise hold one of the few transfers that repairs need too. The reasons would describe members.
   */
  async *readBlocks(wanted: readonly WantedBlock[], { signal }: Abortable = {}): AsyncIterable<Block | MissingBlock> {
    if (wanted.length > wantedMax) throw invalid(`one call can ask for at most ${wantedMax} blocks`)
    for (const root of new Set(wanted.map(({ root }) => root))) await this.allocation(root, { signal })
    for await (const some of batches(wanted, blocksMax))
      for (const block of await Array.fromAsync(this.#parts.api.readBlocks(some, { signal })))
        yield 'kind' in block ? { ...block, reason: `it is ${block.kind}` } : block
  }

  // ---- the cluster ----

  async id(options?: Abortable): ReturnType<ClusterApi['id']> {
    const info = await this.#parts.api.id(options)
    return { ...info, ipfs: visibleError(info.ipfs) }
  }

  async overview(options?: Abortable): ReturnType<ClusterApi['overview']> {
    const { api, shortages, pinsUnder, nameProblemsUnder, isKuboUp, nowMs } = this.#parts
    const { prefix } = this.#scope
    const count = await shortages.of(prefix, options)
    const whole = await api.overview(options)
    return ownOverview(whole, { pins: await pinsUnder(prefix), count, nameProblems: nameProblemsUnder(prefix), isKuboUp, nowMs: nowMs() })
  }

  async shortage(options?: Abortable): ReturnType<ClusterApi['shortage']> {
    return (await this.#parts.shortages.of(this.#scope.prefix, options))?.shortage ?? null
  }

  #shortPage(query: PinQuery & Abortable): Promise<PinsPage> {
    const { prefix } = this.#scope
    const shown = (cids: readonly Cid[], options: Abortable) => this.#withCopies(cids, options)
    return ownShortPage({ prefix, shortages: this.#parts.shortages, page: some => this.findPins(some), shown }, query)
  }

  /** The activity is hidden, because the counts cover the pins of all owners. */
  async activity(): ReturnType<ClusterApi['activity']> {
    return []
  }

  /** Yields only events that tokens of this prefix have caused. */
  async *events(options?: Parameters<ClusterApi['events']>[0]): ReturnType<ClusterApi['events']> {
    yield* this.#parts.api.events({ ...options, customer: this.#scope.prefix, accepts: event => this.#isOwnEvent(event) })
  }

  #isOwnEvent({ author }: ClusterEvent): boolean {
    return author !== undefined && this.#parts.owners.isUnder(author.name, this.#scope.prefix)
  }

  async *feed(options: FeedOptions = {}): AsyncIterable<FeedPage> {
    for await (const { items, ...page } of this.#parts.api.feed({ ...options, scope: this.#scope })) {
      const visible: Change[] = []
      for (const item of items) {
        const own = await this.#ownChange(item, options)
        if (own !== undefined) visible.push(own)
      }
      yield { ...page, items: visible }
    }
  }

  async #ownChange(item: Change, { search }: FeedOptions): Promise<Change | undefined> {
    const isOwn = 'cid' in item && item.name.startsWith(this.#scope.prefix)
    switch (item.kind) {
      case 'pin': {
        const { kind, cid, name } = item
        const pin = item.pin && this.#shareOf(item.pin)
        if (pin) return { kind, cid, name: search && isOwn ? name : pin.name, pin }
        return isOwn ? { kind, cid, name, pin: null } : undefined
      }
      case 'copy': {
        const pin = await this.#own(item.cid)
        return pin && { ...item, copy: visibleCopy(item.copy), name: search && isOwn ? item.name : pin.name }
      }
      case 'event':
        return this.#isOwnEvent(item.event) ? item : undefined
      case 'reset':
        return item
      case 'peers':
      case 'problems':
        return undefined
    }
  }

  // ---- the owner's share ----

  /** Fails as a list of the whole cluster would, and waits for a list slot. */
  async #enter(options: ReadOptions): Promise<void> {
    for await (const _ of this.#parts.api.allocations({ ...options, limit: 0 }));
  }

  async *#read(cids: readonly Cid[], signal: AbortSignal | undefined): AsyncGenerator<Pin, void, undefined> {
    for (let at = 0; at < cids.length; at += pageMax) {
      signal?.throwIfAborted()
      const pins = await Promise.all(cids.slice(at, at + pageMax).map(cid => this.#own(cid, { signal })))
      for (const pin of pins) if (pin !== undefined) yield pin
    }
  }

  async #own(cid: Cid, options?: ReadOptions): Promise<Pin | undefined> {
    const pin = await this.#agreed(cid, options)
    return pin && this.#shareOf(pin)
  }

  async #agreed(cid: Cid, { consistency, signal }: ReadOptions = {}): Promise<Pin | undefined> {
    return this.#parts.api.allocation(cid, { consistency, signal }).catch(ignoreNotPinned)
  }

  #shareOf(pin: Pin): Pin | undefined {
    return shareOf(pin, this.#scope.prefix, this.#parts.time.passedMs(), this.#parts.owners.isUnder)
  }
}

/** @throws ClusterError `unauthorized` if the call names another owner */
function withScope<Options extends object>(scope: TokenScope, options: Options): Options & { readonly scope: TokenScope } {
  const { owner = scope.name, ...rest } = options as Options & { readonly owner?: string | undefined }
  if (owner !== scope.name) throw aboutWholeCluster()
  return { ...(rest as Options), scope }
}

function aboutWholeCluster(): ClusterError {
  return new ClusterError(
    { code: 'unauthorized', isKnown: true },
    'this token is for some of the pins, and this call is about the whole cluster'
  )
}

function visibleStatus(status: PinStatus, { name, metadata, origins, timestamp }: Pin): PinStatus {
  return { ...status, name, metadata, origins, created: timestamp, peers: visibleCopies(status.peers) }
}

function visibleCopies(copies: PinStatus['peers']): PinStatus['peers'] {
  return new Map([...copies].map(([id, copy]) => [id, visibleCopy(copy)]))
}

/** A copy of one of the owner's pins. A peer that lags behind may still keep it as the old version of another owner. */
function visibleCopy<T extends Pick<PeerStatus, 'status' | 'error'>>(copy: T): T {
  return copy.error.search(keptReason) === -1 ? visibleError(copy) : { ...copy, status: 'unpinned', error: '' }
}

/** The new version that is named may be another owner's. */
function ownOldCopy(copy: PeerStatus): PeerStatus {
  return visibleError({ ...copy, error: copy.error.replace(keptReason, 'it is kept until its new version has its copies') })
}

function visibleError<T extends { readonly error: string }>(item: T): T {
  return item.error === '' ? item : { ...item, error: withoutAddress(item.error) }
}

function throwVisible(error: unknown): never {
  if (!(error instanceof ClusterError)) throw error
  const message = withoutAddress(error.message).replace(keptReason, 'it has not begun')
  throw message === error.message ? error : new ClusterError(error.fault, message, { cause: error })
}

/** Returns the status as if the CID were not pinned. */
function hidden({ cid, peers }: PinStatus, nowMs: number): PinStatus {
  const unpinned = { status: 'unpinned', timestamp: nowMs, error: '', attemptCount: 0, priorityPin: false, progress: null } as const
  return {
    cid,
    name: '',
    allocations: [],
    origins: [],
    metadata: {},
    created: nowMs,
    peers: new Map([...peers].map(([id, { peerName, ipfsId, ipfsAddresses }]) => [id, { peerName, ipfsId, ipfsAddresses, ...unpinned }]))
  }
}
