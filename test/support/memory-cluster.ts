/**
 * The smallest implementation of `ClusterApi`, for tests of the HTTP servers and the client: three peers without a network, which agree at once.
 * Their Kubos pin at once, or when the test calls `release`.
 */

import { requireDeniable } from '../../cluster/features/takedown/refusals.ts'
import { asSeen, hasExpired, merged, notPinned, pinned, rolledBack, shareOf, unpinned } from '../../cluster/pins/request-edits.ts'
import { criteriaOf } from '../../cluster/state/listing.ts'
import { selected, withMatched } from '../../cluster/state/pin-match.ts'
import type { RestoredItem, RestoreStateOptions, SavedPage, SavedState, SaveStateOptions } from '../../src/api/backup.ts'
import type { BalanceOptions, BalancePlan } from '../../src/api/balance.ts'
import type { Consistency, OfOwner, ReadOptions, Scoped, Signed } from '../../src/api/call-options.ts'
import type { Access, ClusterApi } from '../../src/api/cluster-api.ts'
import type {
  AgreedPin,
  CollectOptions,
  EventsOptions,
  FollowOptions,
  InviteOptions,
  PinCall,
  RepositoriesOptions,
  StatusesOptions,
  UnpinCall,
  Which
} from '../../src/api/core.ts'
import type { ListedToken, MadeToken, RemovedToken, TokenOptions } from '../../src/api/customers.ts'
import type { FeedOptions, FeedPage } from '../../src/api/feed.ts'
import { type CopiesOutside, linkText, type Publication, type PublishOptions, requirePublicationName } from '../../src/api/followers.ts'
import { type PinPage, pagesOf } from '../../src/api/pin-page.ts'
import type { DenyPreview, DenyRule, ListedDenyRule } from '../../src/api/takedown.ts'
import type { ContentState, RestoreOptions, RestoreOutcome, TrashedRequest, TrashFilter, TrashQuery } from '../../src/api/trash.ts'
import type { Block, FoundBlock, KuboOfPeer, MissingBlock, ReadBlocksOptions, WantedBlock } from '../../src/blocks/types.ts'
import { ClusterError, tryParse } from '../../src/errors.ts'
import {
  isServiceRequestOf,
  isStaged,
  ownRequests,
  type PinRequest,
  type Requested,
  type RequestFilter,
  requestsOf,
  withRequests
} from '../../src/pin-requests.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Secret } from '../../src/secret.ts'
import { cidBytes, isPath, parseTarget } from '../../src/text/codec.ts'
import { type Moment, momentOf } from '../../src/text/moment.ts'
import type {
  ActivitySlot,
  BackupReport,
  BalanceStatus,
  ChangeOutcome,
  Cid,
  ClusterEvent,
  Collected,
  ImportOptions,
  ImportProgress,
  IpfsPath,
  ListedInvitation,
  MachineDuty,
  MadeInvitation,
  Overview,
  OwnedRequest,
  PeerId,
  PeerInfo,
  PeerServices,
  PeerStatus,
  Pin,
  PinFilter,
  PinPlacement,
  PinProgress,
  PinQuery,
  PinStatus,
  PinsPage,
  PlannedPeer,
  Problem,
  SecretStatus,
  Shortage,
  StateExport,
  Status,
  WishedChange
} from '../../src/types.ts'
import { MemoryBackups } from './memory-backups.ts'
import { MemoryBlocks } from './memory-blocks.ts'
import { MemoryDenyRules } from './memory-deny.ts'
import { MemoryNames } from './memory-names.ts'
import { pageIn } from './memory-pin-search.ts'
import { MemoryTokens } from './memory-tokens.ts'
import { MemoryTrash } from './memory-trash.ts'
import { examplePin } from './pins.ts'

export const memoryPeers = [
  '12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN',
  '12D3KooWHdNTvK5F1XCBBGm3Xt6vZ6aPHZ4XFzXqgYsKZ5pd6aJq',
  'QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWKPMbd'
] as unknown as readonly [PeerId, PeerId, PeerId]

/** The CID to which `/ipns/example` resolves. */
export const ipnsTarget = 'bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi' as Cid

export class MemoryCluster implements ClusterApi {
  readonly pins = new Map<Cid, Pin>()
  /** Thrown by every call while it is set. */
  fault: ClusterError | undefined
  /** Thrown by streams after their first item while it is set. */
  lateFault: unknown
  /** CIDs that stay in the status `pinning`. */
  readonly held = new Set<Cid>()
  /** CIDs that no Kubo can pin, with the reason. */
  readonly failures = new Map<Cid, string>()
  /** Peers that do not answer. */
  readonly silent = new Set<PeerId>()
  /** Addresses of the Kubos by peer, each ending with the id of the Kubo. */
  readonly kuboAddresses = new Map<PeerId, readonly string[]>()
  /** The open ports by peer. */
  readonly services = new Map<PeerId, PeerServices>()
  /** Number of calls for the status of one CID. */
  statusesAsked = 0
  /** Number of linearizable reads. */
  freshReads = 0
  problems: readonly string[] = []
  /** The same as data. */
  problemDetails: readonly Problem[] = []
  /** Number of open streams. It must be 0 again after a client has disconnected. */
  openStreams = 0
  /** Pins that were made by an upload. */
  readonly uploaded: Cid[] = []
  #version = 0
  readonly #waiting = new Set<() => void>()

  /** Lets the Kubos finish pinning `cid`. */
  release(cid: Cid): void {
    this.held.delete(cid)
    this.#changed()
  }

  async id({ signal }: Abortable = {}): Promise<PeerInfo> {
    this.#enter(signal)
    return this.#info(memoryPeers[0])
  }

  async version({ signal }: Abortable = {}): Promise<string> {
    this.#enter(signal)
    return '0.1.0'
  }

  async *peers({ signal }: Abortable = {}): AsyncIterable<PeerInfo> {
    this.#enter(signal)
    yield* this.#stream(memoryPeers.map(peer => this.#info(peer)))
  }

  /** Removed peers; `true` if with force. */
  readonly removed = new Map<PeerId, boolean>()

  async removePeer(peer: PeerId, { force = false, signal }: { force?: boolean | undefined } & Abortable = {}): Promise<void> {
    this.#enter(signal)
    this.removed.set(peer, force)
  }

  async plan({ drained, signal }: { drained?: PeerId | undefined } & Abortable = {}): Promise<readonly PlannedPeer[]> {
    this.#enter(signal)
    const losses = (peer: PeerId) => (peer === drained ? this.pins.size : 0)
    return memoryPeers.map((peer, position) => ({ peer, peerName: `peer-${position}`, gains: 0, losses: losses(peer) }))
  }

  lastBalance: BalanceStatus | null = null

  /** Its pins count as older ones, and as 1,000 bytes each. */
  async planBalance({ includesOlder, signal }: BalanceOptions & Abortable = {}): Promise<BalancePlan> {
    this.#enter(signal)
    const copies = includesOlder ? this.pins.size : 0
    const peers = memoryPeers.slice(0, 2).map((peer, at) => {
      const [gains, losses, beforeBytes] = at === 0 ? [0, copies, 90_000] : [copies, 0, 0]
      const sizes = {
        capacityBytes: 100_000,
        beforeBytes,
        afterBytes: beforeBytes + 1_000 * (gains - losses),
        garbageBytes: 1_000 * losses
      }
      return { peer, peerName: `peer-${at}`, ...sizes, gains, losses }
    })
    const unmoved = { everywhere: 0, byHand: 0, older: this.pins.size - copies, other: 0 }
    const amounts = { copies, bytes: 1_000 * copies, bytesMax: 45_000 }
    return { isEven: false, isEstimate: false, ...amounts, peers, leftOut: [], unmoved, movesSince: includesOlder ? null : 1e12 }
  }

  async startBalance(options: BalanceOptions & Abortable = {}): Promise<BalanceStatus> {
    const { copies, bytes, bytesMax, peers } = await this.planBalance(options)
    const begun = { state: 'running', text: 'a balance is running', startedAt: 1e12, endedAt: null, failed: 0 } as const
    this.lastBalance = { ...begun, copies, bytes, bytesMax, peers }
    return this.lastBalance
  }

  async stopBalance({ signal }: Abortable = {}): Promise<void> {
    this.#enter(signal)
    this.lastBalance &&= { ...this.lastBalance, state: 'stopped', text: 'the balance was stopped', endedAt: 1e12 }
  }

  async balance({ signal }: Abortable = {}): Promise<BalanceStatus | null> {
    this.#enter(signal)
    return this.lastBalance
  }

  readonly duties = new Map<PeerId, MachineDuty>()

  async setDuty(peer: PeerId, duty: MachineDuty, { signal }: Abortable = {}): Promise<void> {
    this.#enter(signal)
    this.duties.set(peer, duty)
  }

  async leave({ force = false, signal }: { force?: boolean | undefined } & Abortable = {}): Promise<void> {
    this.#enter(signal)
    this.removed.set(memoryPeers[0], force)
  }

  readonly #invitations: ListedInvitation[] = []

  async invite({ forMs = 86_400_000, peer, withLine, signal }: InviteOptions & Abortable = {}): Promise<MadeInvitation> {
    this.#enter(signal)
    const number = this.#invitations.length + 1
    const at = 1_000 * number
    const times = { createdAt: at, expireAt: at + forMs }
    const made = { id: `id ${number}`, state: 'open', ...times, madeBy: memoryPeers[0], peer: peer ?? null, usedBy: null } as const
    this.#invitations.push(made)
    const token = new Secret<Uint8Array>(new Uint8Array(32).fill(number))
    return { ...made, token, ...(withLine && { line: new Secret(`flotilla-invitation-2:${number}`) }) }
  }

  async invitations({ signal }: Abortable = {}): Promise<readonly ListedInvitation[]> {
    this.#enter(signal)
    return this.#invitations
  }

  async revokeInvitation(id: string, { signal }: Abortable = {}): Promise<void> {
    this.#enter(signal)
    const index = this.#invitations.findIndex(invitation => invitation.id === id)
    if (index === -1) throw new ClusterError({ code: 'refused' }, `there is no invitation ${id}`)
    this.#invitations.splice(index, 1)
  }

  readonly known = new MemoryTokens(this.pins)
  readonly access: Access = this.known.accessTo(this)

  async addToken(name: string, options: TokenOptions & Signed = {}): Promise<MadeToken> {
    this.#enter(options.signal)
    return this.known.service.add(name, options)
  }

  async tokens({ signal }: Abortable = {}): Promise<readonly ListedToken[]> {
    this.#enter(signal)
    return this.known.service.list()
  }

  async token(name: string, { signal }: Abortable = {}): ReturnType<ClusterApi['token']> {
    this.#enter(signal)
    return this.known.service.get(name)
  }

  async changeToken(...[name, options]: Parameters<ClusterApi['changeToken']>): ReturnType<ClusterApi['changeToken']> {
    this.#enter(options.signal)
    return this.known.service.change(name, options)
  }

  async rotateToken(...[name, options]: Parameters<ClusterApi['rotateToken']>): ReturnType<ClusterApi['rotateToken']> {
    this.#enter(options?.signal)
    return this.known.service.rotate(name, options)
  }

  async *removeCustomer(...[name, options]: Parameters<ClusterApi['removeCustomer']>): ReturnType<ClusterApi['removeCustomer']> {
    this.#enter(options?.signal)
    yield* this.known.removeCustomer(this, name, options)
  }

  async removeToken(name: string, { signal }: Signed = {}): Promise<RemovedToken> {
    this.#enter(signal)
    return this.known.service.remove(name)
  }

  readonly #publications = new Map<string, Publication>()

  async publish(name: string, { signal, author: _, ...options }: PublishOptions & Signed = {}): Promise<Publication> {
    this.#enter(signal)
    requirePublicationName(name)
    const { prefix = '', metadata = {}, hasNames = false, addresses = ['http://127.0.0.1:9098'] } = options
    const pins = [...this.pins.values()].filter(pin => pin.name.startsWith(prefix)).length
    const publication = {
      ...{
        name,
        prefix,
        metadata,
        hasNames,
        createdAt: 1_700_000_000_000,
        createdBy: '',
        publishedAt: null,
        pins,
        bytes: 0,
        waiting: 0,
        error: ''
      },
      link: linkText({ ipns: `k51${'q'.repeat(59)}`, addresses }),
      copies: { followers: 0, proven: 0, silent: 0, failed: 0, space: 0, least: 0, alone: pins, aloneNamed: [], reportedAt: null }
    }
    this.#publications.set(name, publication)
    return publication
  }

  async publications({ signal }: Abortable = {}): Promise<readonly Publication[]> {
    this.#enter(signal)
    return [...this.#publications.values()]
  }

  async unpublish(name: string, { signal }: Abortable = {}): Promise<void> {
    this.#enter(signal)
    if (!this.#publications.delete(name)) throw new ClusterError({ code: 'refused' }, `no pinset ${name} is published`)
  }

  async outsideCopies(cid: Cid, { signal }: Abortable = {}): Promise<CopiesOutside | null> {
    this.#enter(signal)
    return this.#publications.size > 0 && this.pins.has(cid) ? { copies: 0, reportedAt: null } : null
  }

  async answerFollower(message: Uint8Array, { signal }: Abortable = {}): Promise<Uint8Array> {
    this.#enter(signal)
    return message
  }

  /** The preferred peers that answer, then others. */
  #holders(preferred: readonly PeerId[] = [], count: number): readonly PeerId[] {
    const chosen = new Set([...preferred.filter(peer => !this.silent.has(peer)), ...memoryPeers].slice(0, count))
    return memoryPeers.filter(peer => chosen.has(peer))
  }

  async pin(target: Cid | IpfsPath, call: PinCall = {}): Promise<AgreedPin> {
    const { signal, scope } = call
    this.#enter(signal)
    if (call.staging) return this.named.names.stage(target, call.staging, call)
    const cid = resolve(target)
    this.denied.requireAllowed(cid)
    const size = scope === undefined ? null : await this.known.quotas.sizeOf(scope, { cid, mode: 'recursive' })
    const seen = (pin: Pin | undefined) => (scope && pin ? shareOf(pin, scope.prefix, this.known.nowMs(), this.known.owners.isUnder) : pin)
    if (scope && !seen(this.pins.get(cid))) {
      using permit = await this.known.quotas.enter(scope, [{ cid, size, replaces: call.pinUpdate ?? call.service?.replaces?.cid }], {})
      if (permit.refusals[0]) throw permit.refusals[0]
    }
    const before = this.pins.get(cid)
    const source = call.pinUpdate ? (seen(this.#agreed(call.pinUpdate)) ?? throwing(notPinned(call.pinUpdate))) : undefined
    // Unlike a real cluster, this one accepts a call with only one of the factors.
    const { replicationMin, replicationMax } = call
    const defaults = (replicationMin || replicationMax || -1) === -1 ? { min: -1, max: -1 } : { min: 1, max: memoryPeers.length }
    const prefixOf = (name: string) => this.known.owners.prefixOf(name)
    const context = {
      cid,
      before,
      source,
      nowMs: () => this.known.nowMs(),
      wallMs: Date.now(),
      defaults,
      size,
      prefixOf,
      isListed: () => true
    }
    const { requests, mode } = call.rollBackTo ? rolledBack(call.rollBackTo, call, context) : pinned(call, context)
    const pinUpdate = call.replaces ?? call.pinUpdate ?? null
    const basis = { ...examplePin, cid, mode, maxDepth: mode === 'direct' ? 0 : -1, pinUpdate }
    const pin = this.#store(basis, requests, call.userAllocations)
    if (call.isUploaded) this.uploaded.push(cid)
    return { ...(seen(pin) ?? pin), replaced: seen(before) ?? null }
  }

  #store(basis: Pin, requests: readonly PinRequest[], preferred?: readonly PeerId[]): Pin {
    const wanted = requests.length === 0 ? basis : withRequests(basis, requests)
    const { cid, replicationMin, replicationMax } = wanted
    if (replicationMin > memoryPeers.length) {
      const fault = { code: 'not_enough_peers', wanted: replicationMin, available: memoryPeers.length } as const
      throw new ClusterError(fault, `only ${memoryPeers.length} of ${replicationMin} peers can take this pin`)
    }
    const pin = { ...wanted, allocations: replicationMax === -1 ? [] : this.#holders(preferred, replicationMax), version: ++this.#version }
    if (requests.length === 0) this.pins.delete(cid)
    else this.pins.set(cid, pin)
    this.#changed()
    return pin
  }

  #scoped<Options extends OfOwner>(options: Options): Options {
    return options.owner === undefined ? options : { ...options, scope: this.known.owners.scopeOf(options.owner) }
  }

  async unpin(target: Cid | IpfsPath, options: UnpinCall = {}): Promise<Pin> {
    this.#enter(options.signal)
    const call = this.#scoped(options)
    const pin = this.#agreed(resolve(target))
    const { requests, removed } = this.named.sparing(pin, unpinned(pin.cid, pin, call), call.author)
    this.#store(pin, requests)
    this.trashed.add(
      pin,
      removed.filter(request => !isStaged(request)),
      call.author
    )
    if (removed.length === 0 || (requests.length === 0 && !call.scope)) return pin
    return withRequests(pin, call.scope ? asSeen(removed, call.scope.prefix, this.known.owners.isUnder) : removed)
  }

  async *changePins(changes: AsyncIterable<WishedChange>, { signal, ...rest }: OfOwner & Signed = {}): AsyncIterable<ChangeOutcome> {
    this.#enter(signal)
    const { scope, author } = this.#scoped(rest)
    for await (const { cid, options, request, error = '' } of changes) {
      const change = options === null ? 'unpin' : 'pin'
      try {
        if (cid === null) throw new ClusterError({ code: 'invalid' }, error)
        await (options === null ? this.unpin(cid, { request, scope, author }) : this.pin(cid, { ...options, request, scope, author }))
        yield { cid, change, isDone: true, isRepeated: false, fault: null, error: '' }
      } catch (error) {
        if (!(error instanceof ClusterError)) throw error
        yield { cid, change, isDone: false, isRepeated: false, fault: error.fault.code, error: error.message }
      }
    }
  }

  async requests(cid: Cid, options: ReadOptions & Scoped = {}): Promise<readonly OwnedRequest[]> {
    this.#enter(options.signal, options.consistency)
    const own = ownRequests(requestsOf(this.#agreed(cid)), options.scope?.prefix)
    if (own.length === 0) throw notPinned(cid)
    const requests = (options.scope ? asSeen(own, options.scope.prefix, this.known.owners.isUnder) : own).toSorted(
      (one, other) => one.created - other.created
    )
    return requests.map(request => this.known.owners.described(cid, request, options))
  }

  readonly trashed = new MemoryTrash(this.known.owners)
  /** What a restore says about the content of a CID. Default: `present`. */
  readonly contents = new Map<Cid, ContentState>()

  async *trash(query: TrashQuery & OfOwner & ReadOptions = {}): AsyncIterable<TrashedRequest> {
    this.#enter(query.signal, query.consistency)
    yield* this.#stream(this.trashed.select(this.#scoped(query)).map(({ shown }) => shown))
  }

  async *restoreTrash(options: RestoreOptions & OfOwner & Signed = {}): AsyncIterable<RestoreOutcome> {
    this.#enter(options.signal)
    for (const entry of this.trashed.select(this.#scoped(options))) {
      const { pin, request, shown } = entry
      const before = this.pins.get(pin.cid)
      const present = before === undefined ? [] : requestsOf(before)
      const { expireAt: _, ...permanent } = request
      const isExpired = hasExpired(request, this.known.nowMs())
      const prefixOf = (name: string) => this.known.owners.prefixOf(name)
      const requests = merged(present, [isExpired ? permanent : request], { prefixOf, resolve: kept => kept })
      const result = isExpired && !options.withExpired ? 'expired' : requests.length === present.length ? 'exists' : 'restored'
      if (result === 'restored') {
        this.#store(before ?? pin, requests)
        this.trashed.remove([entry])
      }
      yield { request: shown, result, content: result === 'restored' ? (this.contents.get(pin.cid) ?? 'present') : null, error: '' }
    }
  }

  async *emptyTrash(options: TrashFilter & OfOwner & Signed = {}): AsyncIterable<number> {
    this.#enter(options.signal)
    const gone = this.trashed.select(this.#scoped(options))
    this.trashed.remove(gone)
    yield gone.length
  }

  readonly backups = new MemoryBackups()

  async *saveState({ signal, ...options }: SaveStateOptions & Abortable = {}): AsyncIterable<SavedPage> {
    this.#enter(signal)
    yield* this.#stream(this.backups.save(options))
  }

  async restoreState(page: SavedState, { signal, ...options }: RestoreStateOptions & Abortable = {}): Promise<readonly RestoredItem[]> {
    this.#enter(signal)
    return this.backups.restore(page, options)
  }

  async reportBackup(report: BackupReport, { signal }: Abortable = {}): Promise<void> {
    this.#enter(signal)
    this.backups.reports.push(report)
  }

  async expectBackups(withinMs: number | null, { signal }: Abortable = {}): Promise<void> {
    this.#enter(signal)
    this.backups.withinMs = withinMs
  }

  readonly blocks = new MemoryBlocks(cid => tryParse(() => this.denied.requireAllowed(cid) ?? true) === undefined)

  async *readBlocks(wanted: readonly WantedBlock[], { signal }: ReadBlocksOptions = {}): AsyncIterable<Block | MissingBlock> {
    this.#enter(signal)
    yield* this.#stream(this.blocks.read(wanted))
  }

  async *findBlocks(cids: readonly Cid[], { peer = memoryPeers[0], signal }: KuboOfPeer = {}): AsyncIterable<FoundBlock | MissingBlock> {
    this.#enter(signal)
    yield* this.#stream(this.blocks.find(peer, cids))
  }

  async writeBlocks(blocks: readonly Block[], { peer = memoryPeers[0], signal }: KuboOfPeer = {}): Promise<readonly MissingBlock[]> {
    this.#enter(signal)
    return this.blocks.write(peer, blocks)
  }

  readonly denied = new MemoryDenyRules(memoryPeers)

  async *previewDeny(cid: Cid, { signal }: Abortable = {}): AsyncIterable<DenyPreview> {
    this.#enter(signal)
    requireDeniable(cid)
    const pins = [...this.pins.values()]
      .filter(pin => this.denied.contains(pin.cid, cid))
      .map(pin => ({ cid: pin.cid, name: pin.name, owners: this.known.owners.ownersOf(pin), isHeld: false }))
    const unsearched = [...this.silent].map(peer => this.#info(peer).name)
    yield* this.#stream<DenyPreview>([
      { pins: [], found: 0, unindexed: this.pins.size, unsearched, done: false },
      { pins, found: pins.length, unindexed: 0, unsearched, done: true }
    ])
  }

  async deny(cid: Cid, { reason, author, signal }: { readonly reason: string } & Signed): Promise<DenyRule> {
    this.#enter(signal)
    const rule = this.denied.add(cid, reason, author)
    for (const pin of [...this.pins.values()].filter(one => this.denied.contains(one.cid, cid))) {
      this.#store(pin, [])
      this.trashed.add(pin, requestsOf(pin), author, { reason: 'denied', deniedCid: rule.cid })
    }
    return rule
  }

  async *denyRules({ cid, signal }: { readonly cid?: Cid | undefined } & Abortable = {}): AsyncIterable<ListedDenyRule> {
    this.#enter(signal)
    yield* this.#stream(this.denied.list(cid))
  }

  async removeDenyRule(cid: Cid, { signal }: Signed = {}): Promise<void> {
    this.#enter(signal)
    this.denied.remove(cid)
  }

  readonly named: MemoryNames = new MemoryNames(this, {
    enter: signal => this.#enter(signal),
    store: (cid, { requests, removed }, author) => {
      const pin = this.pins.get(cid) ?? { ...examplePin, cid, mode: 'recursive', maxDepth: -1 }
      this.#store(pin, requests)
      this.trashed.add(pin, removed, author)
    }
  })

  async *names(options: Parameters<ClusterApi['names']>[0] = {}): ReturnType<ClusterApi['names']> {
    this.#enter(options.signal, options.consistency)
    yield* this.#stream(await Array.fromAsync(this.named.names.list(options)))
  }

  name: ClusterApi['name'] = async (name, options = {}) => {
    this.#enter(options.signal, options.consistency)
    return this.named.names.get(name, options)
  }

  exportName: ClusterApi['exportName'] = async (name, options) => {
    this.#enter(options?.signal)
    return this.named.names.exportName(name, options)
  }

  checkName: ClusterApi['checkName'] = (...call) => this.named.names.checkName(...call)
  setName: ClusterApi['setName'] = (...call) => this.named.names.setName(...call)
  rollBackName: ClusterApi['rollBackName'] = (...call) => this.named.names.rollBackName(...call)
  changeName: ClusterApi['changeName'] = (...call) => this.named.names.changeName(...call)
  removeName: ClusterApi['removeName'] = (...call) => this.named.names.removeName(...call)
  importName: ClusterApi['importName'] = (...call) => this.named.names.importName(...call)
  trackName: ClusterApi['trackName'] = (...call) => this.named.names.trackName(...call)

  /** Where paths lead. Others lead nowhere. */
  readonly paths = new Map<string, Cid>([['/ipns/example', ipnsTarget]])

  async resolve(path: IpfsPath, { signal }: Abortable = {}): Promise<Cid> {
    this.#enter(signal)
    return this.paths.get(path) ?? throwing(new ClusterError({ code: 'refused' }, `${path} leads to no content: no link by that name`))
  }

  async allocation(cid: Cid, { consistency, signal }: ReadOptions = {}): Promise<Pin> {
    this.#enter(signal, consistency)
    return this.#agreed(cid)
  }

  async *allocations({ consistency, signal, order, limit, ...filter }: PinFilter & OfOwner & ReadOptions = {}): AsyncIterable<Pin> {
    this.#enter(signal, consistency)
    const view = this.known.owners.viewOf(filter, this.known.nowMs())
    const criteria = criteriaOf(filter, view)
    const found = [...this.pins.values()]
      .flatMap(pin => (criteria && filter.types?.includes(pin.type) !== false && selected(pin, criteria, view)) || [])
      .map(pin => (filter.owner === undefined ? pin : withMatched(pin)))
    if (order !== undefined) found.sort((a, b) => (order === 'oldest' ? 1 : -1) * (a.timestamp - b.timestamp))
    yield* this.#stream(found.slice(0, limit))
  }

  pinPages(options: ReadOptions = {}): AsyncIterable<PinPage> {
    return pagesOf(this.allocations(options))
  }

  async findPins({ signal, ...query }: PinQuery & OfOwner & Abortable = {}): Promise<PinsPage> {
    this.#enter(signal)
    const view = this.known.owners.viewOf(query, this.known.nowMs())
    const ownersOf = (pin: Pin) => this.known.owners.ownersOf(pin)
    return pageIn([...this.pins.values()], query, { view, ownersOf, copiesOf: cid => this.#status(cid, {}).peers })
  }

  async explain(cid: Cid, { signal }: Abortable = {}): Promise<PinPlacement> {
    this.#enter(signal)
    const pin = this.pins.get(cid)
    const peers = memoryPeers.map((peer, position) => {
      const isChosen = pin !== undefined && (pin.allocations.length === 0 || pin.allocations.includes(peer))
      const reason = isChosen ? 'should hold it' : 'not needed now'
      return {
        peer,
        peerName: `peer-${position}`,
        isChosen,
        reason,
        freeBytes: position === 0 ? null : 1_000,
        places: { group: 'default' }
      }
    })
    const { replicationMin, replicationMax } = pin ?? { replicationMin: -1, replicationMax: -1 }
    return { cid, isPinned: pin !== undefined, replicationMin, replicationMax, problem: '', peers }
  }

  async *requested({ consistency, signal, user, name, before, after }: RequestFilter & ReadOptions = {}): AsyncIterable<Requested> {
    this.#enter(signal, consistency)
    const found = [...this.pins.values()].flatMap(pin =>
      requestsOf(pin)
        .filter(one => (user === undefined || isServiceRequestOf(one, user)) && (name ?? one.name) === one.name)
        .map(request => ({ pin, request, moment: momentOf(request.created, cidBytes(pin.cid)) }))
    )
    const order = (one: Moment, other: Moment) => one.ms - other.ms || one.part - other.part
    const within = found.filter(({ moment }) => (!before || order(moment, before) < 0) && (!after || order(moment, after) > 0))
    yield* this.#stream(within.toSorted((one, other) => order(other.moment, one.moment)))
  }

  async status(cid: Cid, { local, consistency, signal }: { local?: boolean | undefined } & ReadOptions = {}): Promise<PinStatus> {
    this.#enter(signal, consistency)
    this.statusesAsked++
    return this.#status(cid, { local })
  }

  async *statuses({ filter, cids, isRecorded, local, consistency, signal }: StatusesOptions = {}): AsyncIterable<PinStatus> {
    this.#enter(signal, consistency)
    if (isRecorded && !cids)
      return yield* this.statuses({ cids: [...this.held, ...this.failures.keys()].filter(cid => this.pins.has(cid)) })
    if (cids) return yield* this.#stream(cids.map(cid => this.#status(cid, { local })))
    const all = [...this.pins.keys()].map(cid => this.#status(cid, { local, filter }))
    yield* this.#stream(all.filter(status => status.peers.size > 0))
  }

  async recover(cid: Cid, { local, signal }: { local?: boolean | undefined } & Abortable = {}): Promise<PinStatus> {
    this.#enter(signal)
    this.#agreed(cid)
    this.held.delete(cid)
    return this.#status(cid, { local })
  }

  async cancel(cid: Cid, { local, signal }: { local?: boolean | undefined } & Abortable = {}): Promise<PinStatus> {
    this.#enter(signal)
    this.#agreed(cid)
    return this.#status(cid, { local })
  }

  async *recoverAll({ local, signal }: { local?: boolean | undefined } & Abortable = {}): AsyncIterable<PinStatus> {
    this.#enter(signal)
    yield* this.#stream([...this.held].map(cid => this.#status(cid, { local })))
  }

  async *follow(cid: Cid, { until = 'min', signal }: FollowOptions = {}): AsyncIterable<PinProgress> {
    this.#enter(signal)
    this.openStreams++
    try {
      for (let first = true; ; first = false) {
        const pin = this.#agreed(cid)
        const all = pin.allocations.length || memoryPeers.length
        const wanted = until === 'min' && pin.replicationMin > 0 ? pin.replicationMin : all
        const isHeld = this.held.has(cid)
        yield { nodes: 7, bytes: 1_234, pinned: isHeld ? 0 : all, wanted, done: !isHeld }
        if (!isHeld) return
        if (this.lateFault && !first) throw this.lateFault
        await this.#nextChange(signal)
      }
    } finally {
      this.openStreams--
    }
  }

  async *events({ signal }: EventsOptions = {}): AsyncIterable<ClusterEvent> {
    this.#enter(signal)
    const [peer] = memoryPeers
    const source = { peer, peerName: 'peer-0', timestamp: 0 }
    yield* this.#stream([
      {
        ...source,
        id: `0-${peer}`,
        kind: 'alert_begins',
        text: 'peer-2 does not answer peer-0 for 12 s.',
        problem: { id: 'peer-unreachable-0a1b2c3d4e', code: 'peer-unreachable', since: 0 }
      } as const,
      { ...source, id: `1-${peer}`, kind: 'decision', text: 'peer-2 is being drained', author: { name: 'ann', address: '' } } as const
    ])
  }

  /** One page, with all pins as if they had just been made. */
  async *feed({ signal }: FeedOptions = {}): AsyncIterable<FeedPage> {
    this.#enter(signal)
    const reset = { kind: 'reset', lists: ['pins', 'copies'], peer: null, reason: 'the feed begins here' } as const
    const pins = [...this.pins.values()].map(pin => ({ kind: 'pin', cid: pin.cid, name: pin.name, pin }) as const)
    yield* this.#stream([{ items: [reset, ...pins], place: 'here', missing: [] }])
  }

  async *repositories({ which, sizeOnly, signal }: RepositoriesOptions = {}): ReturnType<ClusterApi['repositories']> {
    this.#enter(signal)
    yield* this.#stream(
      this.#which(which).map(peer => {
        if (peer === memoryPeers[2]) return { peer, repoBytes: 0n, maxBytes: 0n, objects: 0n, error: 'connection refused' }
        return { peer, repoBytes: 1_000n, maxBytes: 2n ** 64n - 1n, objects: sizeOnly ? 0n : 10n, error: '' }
      })
    )
  }

  async *collectGarbage({ which, signal }: CollectOptions = {}): ReturnType<ClusterApi['collectGarbage']> {
    this.#enter(signal)
    const item = (peer: PeerId): Collected =>
      peer === memoryPeers[2] ? { peer, cid: null, error: 'connection refused' } : { peer, cid: ipnsTarget, error: '' }
    yield* this.#stream(this.#which(which).map(item))
  }

  async exportState({ signal }: Abortable = {}): Promise<StateExport> {
    this.#enter(signal)
    return { index: this.#version, pins: this.#stream([...this.pins.values()]) }
  }

  async *importPins(
    pins: AsyncIterable<Pin>,
    { existing = 'replace', isTrial = false, signal }: ImportOptions & Abortable = {}
  ): AsyncIterable<ImportProgress> {
    this.#enter(signal)
    const tally = { pins: 0, added: 0, replaced: 0, unchanged: 0 }
    const gone: Cid[] = []
    const expired = () => gone.length > 0 && { expired: gone.length, expiredFirst: gone.slice(0, 3) }
    for await (const given of pins) {
      if (given.expireAt !== null && given.expireAt <= Date.now()) {
        gone.push(given.cid)
        continue
      }
      const before = this.pins.get(given.cid)
      const ends = [given.expireAt, before?.expireAt ?? null]
      const latest = ends.includes(null) ? null : Math.max(...ends.map(Number))
      const pin = before === undefined || existing === 'replace-all' ? given : { ...given, expireAt: latest }
      const isSame = JSON.stringify({ ...before, version: 0 }) === JSON.stringify({ ...pin, version: 0 })
      const change = before === undefined ? 'added' : existing === 'keep' || isSame ? 'unchanged' : 'replaced'
      if (change !== 'unchanged' && !isTrial) this.pins.set(pin.cid, { ...pin, version: ++this.#version })
      tally[change]++
      tally.pins++
      if (this.lateFault) {
        yield { ...tally, ...expired(), done: false }
        throw this.lateFault
      }
    }
    this.#changed()
    yield { ...tally, ...expired(), done: true }
  }

  async shortage({ signal }: Abortable = {}): Promise<Shortage | null> {
    this.#enter(signal)
    return { ageMs: 1_000, pins: this.pins.size, short: this.held.size, unreachable: 0, arriving: this.held.size }
  }

  async activity({ signal }: Abortable = {}): Promise<readonly ActivitySlot[]> {
    this.#enter(signal)
    return [{ start: 0, pins: this.pins.size, copies: 3 * this.pins.size }]
  }

  async overview({ signal }: Abortable = {}): Promise<Overview> {
    this.#enter(signal)
    return {
      clusterId: 'e2c5b7f0',
      answeredBy: memoryPeers[0],
      leader: memoryPeers[1],
      term: 4,
      voters: 3,
      votersReached: 2,
      peers: memoryPeers.map((id, index) => ({
        id,
        name: `peer-${index}`,
        role: (['follower', 'leader', 'unreachable'] as const)[index] ?? 'follower',
        isVoter: true,
        lagEntries: index === 2 ? null : 0,
        appliedIndex: index === 2 ? null : this.#version,
        stateHash: index === 2 ? '' : `1:${this.#version}`,
        freeBytes: index === 2 ? null : 12_345_678_901,
        queued: 0,
        pinning: this.held.size,
        failed: 0,
        pinned: this.pins.size - this.held.size,
        kuboError: '',
        inspectionAgeMs: index === 1 ? 7_200_000 : null,
        recordsAgeMs: index === 1 ? 41_200 : 12_000,
        silentMs: index === 2 ? 12_000 : 0
      })),
      pins: this.pins.size,
      copies: { pinned: 3 * (this.pins.size - this.held.size), pinning: 3 * this.held.size },
      problems: this.problems,
      problemDetails: this.problemDetails
    }
  }

  #enter(signal: AbortSignal | undefined, consistency: Consistency = 'local'): void {
    signal?.throwIfAborted()
    if (consistency === 'linearizable') this.freshReads++
    if (this.fault) throw this.fault
  }

  #agreed(cid: Cid): Pin {
    const pin = this.pins.get(cid)
    if (pin === undefined) throw new ClusterError({ code: 'not_pinned', cid }, `${cid} is not part of the pinset`)
    return pin
  }

  #which(which: Which = 'all'): readonly PeerId[] {
    return memoryPeers.filter(peer => which === 'all' || (peer === memoryPeers[0]) === (which === 'local'))
  }

  #info(id: PeerId): PeerInfo {
    const index = memoryPeers.indexOf(id)
    const services = this.services.get(id)
    return {
      id,
      name: `peer-${index}`,
      addresses: [`/ip4/127.0.0.1/tcp/${9096 + index}/p2p/${id}`] as unknown as PeerInfo['addresses'],
      clusterPeers: memoryPeers,
      clusterPeersAddresses: [],
      version: '0.1.0',
      rpcProtocolVersion: '/flotilla/1',
      error: index === 2 ? 'connection refused' : '',
      ipfs: { id: null, addresses: [], error: index === 2 ? 'not asked' : '' },
      ...(index !== 2 && { links: { peers: memoryPeers.slice(0, 2).filter(peer => peer !== id), kubos: [] } }),
      ...(services && { services })
    }
  }

  #status(cid: Cid, { local, filter }: { local?: boolean | undefined; filter?: readonly Status[] | undefined }): PinStatus {
    const pin = this.pins.get(cid)
    const entries = this.#which(local ? 'local' : 'all')
      .map(id => [id, this.#peerStatus(cid, id)] as const)
      .filter(([, one]) => filter?.includes(one.status) ?? true)
    return {
      cid,
      name: pin?.name ?? '',
      allocations: pin?.allocations ?? [],
      origins: pin?.origins ?? [],
      created: pin?.timestamp ?? 0,
      metadata: pin?.metadata ?? {},
      peers: new Map(entries.sort(([a], [b]) => (a < b ? -1 : 1)))
    }
  }

  #isOldValid = false

  async secretStatus({ signal }: Abortable = {}): Promise<SecretStatus> {
    this.#enter(signal)
    const knows = this.#isOldValid ? 'new_and_old' : 'new'
    return { isReplacing: this.#isOldValid, peers: memoryPeers.map(id => ({ id, name: '', knows, hindrance: '' })) }
  }

  async replaceSecret({ keepOld = false, signal }: { keepOld?: boolean | undefined } & Abortable = {}): Promise<SecretStatus> {
    this.#isOldValid = keepOld
    return this.secretStatus({ signal })
  }

  async endOldSecret({ signal }: Abortable = {}): Promise<SecretStatus> {
    this.#isOldValid = false
    return this.secretStatus({ signal })
  }

  #peerStatus(cid: Cid, id: PeerId): PeerStatus {
    const pin = this.pins.get(cid)
    const isHolder = pin !== undefined && (pin.allocations.length === 0 || pin.allocations.includes(id))
    const isHeld = this.held.has(cid)
    const failure = isHolder ? this.failures.get(cid) : undefined
    const own: Status = failure !== undefined ? 'pin_error' : isHeld ? 'pinning' : 'pinned'
    const status: Status = pin === undefined ? 'unpinned' : !isHolder ? 'remote' : this.silent.has(id) ? 'cluster_error' : own
    return {
      peerName: `peer-${memoryPeers.indexOf(id)}`,
      ipfsId: this.kuboAddresses.get(id)?.[0]?.split('/').at(-1) ?? null,
      ipfsAddresses: this.kuboAddresses.get(id) ?? [],
      status,
      timestamp: pin?.timestamp ?? 0,
      error: failure ?? '',
      attemptCount: 0,
      priorityPin: false,
      progress: status === 'pinning' ? { nodes: 7, bytes: 1_234 } : null
    }
  }

  async *#stream<T>(items: readonly T[]): AsyncIterable<T> {
    this.openStreams++
    try {
      for (const item of items) {
        yield item
        if (this.lateFault) throw this.lateFault
      }
    } finally {
      this.openStreams--
    }
  }

  #changed(): void {
    for (const wake of [...this.#waiting]) wake()
  }

  #nextChange(signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = (act: () => void) => () => {
        this.#waiting.delete(wake)
        signal?.removeEventListener('abort', stop)
        act()
      }
      const wake = end(resolve)
      const stop = end(() => reject(signal?.reason))
      this.#waiting.add(wake)
      signal?.addEventListener('abort', stop)
    })
  }
}

function resolve(target: Cid | IpfsPath): Cid {
  const bare = parseTarget(target)
  if (!isPath(bare)) return bare
  if (target.startsWith('/ipns/example')) return ipnsTarget
  throw new ClusterError({ code: 'kubo_error', status: 500, kuboCode: 0 }, `cannot resolve ${target}: no link by that name`)
}

function throwing(error: Error): never {
  throw error
}
