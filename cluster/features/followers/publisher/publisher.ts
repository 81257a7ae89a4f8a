/**
 * Publishes pinsets. Any peer handles the administrators' requests; the leader builds the lists and signs them. The signed record is
 * agreed, so the next leader continues where the last one stopped, and every peer gives followers the same list.
 */
import { randomBytes } from 'node:crypto'
import { z } from 'zod'
import type { Signed } from '../../../../src/api/call-options.ts'
import {
  type CopiesOutside,
  linkAddressesMax,
  linkText,
  type OutsideCopies,
  type Publication,
  type PublishOptions,
  publisherAddress,
  requirePublicationName
} from '../../../../src/api/followers.ts'
import { invalid, messageOf, refused } from '../../../../src/errors.ts'
import type { Clock } from '../../../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../../../src/runtime/lifetime.ts'
import type { Log } from '../../../../src/runtime/log.ts'
import type { Worker } from '../../../../src/runtime/worker.ts'
import type { Cid, Pin } from '../../../../src/types.ts'
import type { Consensus } from '../../../consensus/consensus.ts'
import type { EmitEvent } from '../../../events/events.ts'
import type { Blocks } from '../../../kubo/blocks.ts'
import { type Decoded, empty, endpoint, pairs } from '../../../net/endpoint.ts'
import type { Rpc } from '../../../net/rpc.ts'
import type { PrefixOf } from '../../../pins/request-edits.ts'
import { decodeResult, encodeOperation, tableOperation } from '../../../state/operations.ts'
import type { Pinset } from '../../../state/pinset.ts'
import { recordTtlMs, sequenceByClock, signedRecord } from '../../ipns/ipns-record.ts'
import type { KeptRecord, RecordKeeper } from '../../ipns/record-keeper.ts'
import { keyOfCid } from '../format/list-format.ts'
import type { ListPinner } from '../format/list-pinner.ts'
import {
  type AgreedPublication,
  filterOf,
  type PublicationChange,
  type Publications,
  publicationTable,
  type SignedList,
  withoutCustomersKey
} from '../publication-table.ts'
import type { Catalogue, Published } from './catalogue.ts'
import { type Followers, isProven, isSilent } from './followers.ts'
import { asPublishedPin, type BuildOptions, type BuiltList, type ListBuilder } from './list-builder.ts'

export interface PublisherParts {
  readonly consensus: Pick<Consensus, 'propose' | 'status'>
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'table' | 'onChange' | 'onReplaced'>
  /** When a published pinset was last restored from a backup, and the least sequence number of lists from then on. */
  readonly restoredLists: () => { readonly restoredAt: number; readonly sequence: number } | null
  readonly blocks: Pick<Blocks, 'import'>
  readonly records: Pick<RecordKeeper, 'keep' | 'changed'>
  readonly prefixOf: PrefixOf
  readonly catalogue: Catalogue
  readonly followers: Followers
  readonly builder: ListBuilder
  readonly pinner: Pick<ListPinner, 'expect' | 'settle'>
  /** URLs of the members' gateways: those reachable from outside, if there are any. */
  readonly gateways: (options: Abortable) => Promise<readonly string[]>
  readonly isLeader: () => boolean
  /** The time that the cluster agrees on, in whole Unix milliseconds. */
  readonly nowMs: () => number
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
  readonly emit: EmitEvent
  readonly clock: Clock
  readonly log: Log
}

export interface PublisherSettings {
  /** The least time between two lists. */
  readonly renewMs: number
}

export const publicationsMax = 100
/** A row has room for 20 entries, of which one may be {@link withoutCustomersKey}. */
const metadataMax = 19
/** A record is valid for a week, so that followers find the list while the whole cluster is down. */
const validMs = 7 * 86_400_000
const intervalMs = 500
/** The interval while nothing is published. */
const idleMs = 1_000
/** A pin without a size is tried again after this time. */
const retryMs = 60_000
/** Pins without a size that are retried per build. Each may take a while, and delays other changes. */
const waitingAtOnce = 200
/** For this long after a restore, no first list is signed that leaves pins out. */
const restoredWaitMs = 86_400_000
/** Time between two full builds, in case a change was missed. */
const fullBuildMs = 86_400_000
/** With more changed pins than this, a full build is done instead. */
const changedMax = 200_000
/** The largest share of time spent building a list. A change still waits no longer than `restMsMax`. */
const dutyCycle = 0.1
const restMsMax = 30_000

/** By the name of the list, the progress or the error of its build. Only the leader knows them, but users may ask any peer. */
const progressShape = pairs(
  z.string(),
  z.object({ error: z.string(), progress: z.object({ done: z.number(), pins: z.number() }).nullable() })
)
type ProgressByName = Decoded<typeof progressShape>
const progressEndpoint = endpoint('publishing/making', { request: empty, response: progressShape, timeoutMs: 2_000 })

/** The leader's build state of one list. */
interface BuildState {
  /** Pins that may differ from the list; `null`: all. */
  changed: Set<Cid> | null
  waiting: ReadonlySet<Cid>
  readonly publication: Pick<AgreedPublication, 'prefix' | 'metadata' | 'hasNames' | 'addresses' | 'seed'>
  nextMs: number
  retryMs: number
  fullBuildMs: number
  error: string
  progress: NonNullable<Publication['progress']> | null
}

export class Publisher {
  readonly worker: Worker = { name: 'published lists', intervalMs: idleMs, isDelayed: true, work: signal => this.#updateAll(signal) }
  readonly #parts: PublisherParts
  readonly #settings: PublisherSettings
  readonly #states = new Map<string, BuildState>()
  /** The publications as they were when the record keeper was last notified. */
  #kept: Publications | undefined

  constructor(parts: PublisherParts, settings: PublisherSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  /** Answers other members, and subscribes to the pinset until the result is disposed of. */
  start(): Disposable {
    const { pinset, rpc, records, prefixOf } = this.#parts
    records.keep(() => this.#records())
    progressEndpoint.serve(rpc, () => new Map([...this.#states].map(([name, { error, progress }]) => [name, { error, progress }])))
    const subscriptions = new DisposableStack()
    subscriptions.use(
      pinset.onChange(changes => {
        for (const { changed, publication } of this.#states.values()) {
          const filter = filterOf(publication)
          const isListed = (pin: Pin | undefined) => pin && asPublishedPin(filter, pin, prefixOf)
          for (const { cid, before, after } of changes) if (isListed(before) || isListed(after)) changed?.add(cid)
        }
        for (const state of this.#states.values()) if ((state.changed?.size ?? 0) > changedMax) state.changed = null
      })
    )
    subscriptions.use(pinset.onReplaced(() => this.#states.clear()))
    return subscriptions
  }

  /** @throws ClusterError `refused`, `invalid`, `no_leader`, `not_ready` */
  async publish(name: string, { author, signal, ...options }: PublishOptions & Signed = {}): Promise<Publication> {
    const { pinset, requireState, nowMs, gateways, emit } = this.#parts
    requireState()
    requirePublicationName(name)
    const { prefix = '', metadata = {}, hasNames = false } = options
    if (prefix.length > 300 || !prefix.isWellFormed()) throw invalid('a prefix has at most 300 characters')
    const entries = Object.entries(metadata)
    if (entries.length > metadataMax || entries.flat().some(text => text.length > 300))
      throw invalid(`at most ${metadataMax} metadata of 300 characters choose the pins`)
    const before = pinset.table(publicationTable).get(name)
    if (before === undefined && pinset.table(publicationTable).size >= publicationsMax)
      throw refused(`${publicationsMax} pinsets are published: "flotilla publish rm" ends those that are not needed`)
    const given = (options.addresses ?? before?.addresses ?? []).map(publisherAddress)
    const addresses = given.length > 0 ? given : await gateways({ signal })
    if (addresses.length === 0)
      throw refused(
        'no peer has its gateway port open, where followers ask for the list: add the section api.gateway to service.json, or give --address'
      )
    const publication = {
      name,
      prefix,
      metadata: hasCustomers(options, before) ? metadata : { ...metadata, [withoutCustomersKey]: 'true' },
      hasNames,
      addresses: addresses.slice(0, linkAddressesMax),
      seed: before?.seed ?? new Uint8Array(randomBytes(32)),
      createdAt: before?.createdAt ?? nowMs(),
      createdBy: before?.createdBy ?? (author?.name ?? '').slice(0, 200),
      list: null
    }
    if (!(await this.#change({ verb: 'add', publication }, { signal })))
      throw refused(`another request has just published ${name}: try again`)
    if (before === undefined) emit('pinset published', `the pinset ${name} was published`, { author })
    const agreed = pinset.table(publicationTable).get(name)
    if (agreed === undefined) throw refused(`another request has just ended ${name}`)
    return this.#describe(agreed, { progressByName: new Map(), signal })
  }

  /** @throws ClusterError `no_leader`, `not_ready` */
  async publications({ signal }: Abortable = {}): Promise<readonly Publication[]> {
    const { pinset, consensus, rpc, requireState } = this.#parts
    requireState()
    const publications = [...pinset.table(publicationTable).values()].sort((one, other) => (one.name < other.name ? -1 : 1))
    if (publications.length === 0) return []
    // A missing leader is a problem of its own, which `health` shows.
    const fallback = (): ProgressByName => new Map()
    const progressByName = await progressEndpoint.callOr(rpc, consensus.status().leader ?? rpc.self, null, { signal, fallback })
    return Promise.all(publications.map(publication => this.#describe(publication, { progressByName, signal })))
  }

  /** @throws ClusterError `refused` if there is none with this name; `no_leader`, `not_ready` */
  async unpublish(name: string, { author, signal }: Signed = {}): Promise<void> {
    this.#parts.requireState()
    if (!(await this.#change({ verb: 'remove', name }, { signal })))
      throw refused(`no pinset ${name} is published: "flotilla publish ls" lists them`)
    this.#parts.emit('pinset no longer published', `the pinset ${name} is no longer published`, { author })
  }

  /** How many followers are known to have a pin; `null` if it is in no published list. */
  async copiesOf(cid: Cid, { signal }: Abortable = {}): Promise<CopiesOutside | null> {
    const { catalogue, followers } = this.#parts
    const key = keyOfCid(cid)
    const perList: CopiesOutside[] = []
    for (const published of catalogue.all()) {
      const counted = await catalogue.counts(published, { signal })
      const at =
        counted === null
          ? -1
          : ((await published.list({ signal: deadline(readTimeoutMs, signal) }).catch(() => null))?.positionOf(key) ?? -1)
      if (counted === null || at < 0) continue
      const reportedAt = latest([...followers.of(published.key.ipnsName)].map(follower => follower.reportedAt))
      perList.push({ copies: counted.proven[at] ?? 0, reportedAt })
    }
    // One follower may follow two lists with the same pin, so only the maximum is certain, not the sum.
    if (perList.length === 0) return null
    return { copies: Math.max(...perList.map(({ copies }) => copies)), reportedAt: latest(perList.map(({ reportedAt }) => reportedAt)) }
  }

  /** Builds lists while this peer leads. */
  async #updateAll(signal: AbortSignal): Promise<number> {
    const { isLeader, pinset, catalogue, records } = this.#parts
    catalogue.tidy()
    // A peer that leads again later starts with a full build.
    for (const name of this.#states.keys()) if (!isLeader() || !pinset.table(publicationTable).has(name)) this.#states.delete(name)
    for (const name of [...pinset.table(publicationTable).keys()]) if (isLeader()) await this.#update(name, { signal })
    if (this.#kept !== pinset.table(publicationTable)) records.changed()
    this.#kept = pinset.table(publicationTable)
    return Math.min(pinset.table(publicationTable).size === 0 ? idleMs : intervalMs, this.#settings.renewMs)
  }

  async #update(name: string, { signal }: Abortable): Promise<void> {
    const { pinset, pinner, clock, log } = this.#parts
    const publication = pinset.table(publicationTable).get(name)
    if (publication === undefined) return
    const nowMs = clock.monotonicMs()
    const state = this.#stateOf(publication)
    if (nowMs < state.nextMs) return
    if (nowMs >= state.fullBuildMs) state.changed = null
    const isWaiting = state.waiting.size > 0 && nowMs >= state.retryMs
    try {
      if (publication.list === null || state.changed === null || state.changed.size > 0 || isWaiting)
        await this.#renew(publication, state, { signal }).finally(() => pinner.settle())
      state.error = ''
    } catch (error) {
      signal?.throwIfAborted()
      state.error = messageOf(error)
      log.info({ name, reason: state.error }, 'a published list cannot be renewed now')
      // A block of the current list may be lost. A full build does not need it.
      state.changed = null
    }
    state.progress = null
    const tookMs = clock.monotonicMs() - nowMs
    const restMs = Math.min(tookMs * (1 / dutyCycle - 1), restMsMax)
    state.nextMs = clock.monotonicMs() + Math.max(this.#settings.renewMs, restMs)
  }

  async #renew(publication: AgreedPublication, state: BuildState, { signal }: Abortable): Promise<void> {
    const { pinset, clock, log } = this.#parts
    const startedMs = clock.monotonicMs()
    // Changes that come from now on are for the next list.
    const waiting = [...state.waiting]
    const changed = state.changed && new Set([...state.changed, ...waiting.splice(0, waitingAtOnce)])
    state.changed = new Set()
    if (changed === null) state.fullBuildMs = startedMs + fullBuildMs
    const built = await this.#build(publication, { changed, onProgress: progress => (state.progress = progress), signal })
    // The waiting pins that were not tried in this build come first in the next.
    state.waiting = changed === null ? built.waiting : new Set([...waiting, ...built.waiting])
    state.retryMs = startedMs + retryMs
    // The record of the same list may have been renewed during the build.
    const agreed = pinset.table(publicationTable).get(publication.name)
    const isSame =
      agreed !== undefined && agreed.list?.root === publication.list?.root && Buffer.compare(agreed.seed, publication.seed) === 0
    const base = isSame ? agreed : publication
    if (built.root === base.list?.root && state.waiting.size === base.list.waiting) return
    const restored = base.list === null ? this.#parts.restoredLists() : undefined
    // The followers of a restored pinset have an older list, and would drop what this one lacks. They may have the only copies.
    const isRestored = restored && base.createdAt < restored.restoredAt && this.#parts.nowMs() < restored.restoredAt + restoredWaitMs
    if (isRestored && state.waiting.size > 0)
      throw new Error(`it was restored, and waits up to a day for pins whose content no Kubo has yet, such as ${[...state.waiting][0]}`)
    const list = { root: built.root, pins: built.pins, bytes: built.bytes, waiting: state.waiting.size }
    if (!(await this.#sign(base, list, { above: restored?.sequence ?? 0, signal })))
      throw new Error('another peer has renewed it meanwhile')
    const tookMs = Math.round(clock.monotonicMs() - startedMs)
    log.info({ name: publication.name, pins: built.pins, tookMs }, 'a published list was renewed')
  }

  /** Builds the list, and has Kubo import and pin it. */
  async #build(publication: AgreedPublication, options: BuildOptions): Promise<BuiltList> {
    const { builder, pinner, blocks } = this.#parts
    const generator = builder.build(publication, options)
    let built: BuiltList | undefined
    let last: readonly [Cid, Uint8Array] | undefined
    const each = async function* () {
      for (;;) {
        const { done, value } = await generator.next()
        if (done) {
          built = value
          if (last !== undefined) await pinner.expect(value.root)
          return
        }
        last = value
        yield value
      }
    }
    await blocks.import(each(), options)
    if (built === undefined) throw new Error('the list has no root')
    return built
  }

  /** @returns `false` if the record of `publication` is no longer the agreed one */
  #sign(
    publication: AgreedPublication,
    { root, pins, bytes, waiting }: Pick<SignedList, 'root' | 'pins' | 'bytes' | 'waiting'>,
    { above, signal }: { readonly above: number } & Abortable
  ): Promise<boolean> {
    const { catalogue, nowMs } = this.#parts
    const [signedAt, basedOn] = [nowMs(), publication.list?.sequence ?? 0]
    // Followers accept no lower number, even after the cluster was restored from an old backup.
    const sequence = sequenceByClock(Math.max(basedOn, above), signedAt)
    const record = signedRecord(catalogue.of(publication).key, { root, sequence, validUntil: signedAt + validMs }, { ttlMs: recordTtlMs })
    const list = { root, record, sequence, signedAt, pins, bytes, waiting }
    return this.#change({ verb: 'list', name: publication.name, basedOn, list }, { signal })
  }

  *#records(): Iterable<KeptRecord> {
    for (const { publication, key } of this.#parts.catalogue.all()) {
      const { name, list } = publication
      if (list === null) continue
      const { record: bytes, sequence, signedAt } = list
      const signed = { bytes, sequence, signedAt, validUntil: signedAt + validMs }
      yield { ...signed, ipns: key.ipnsName, kind: 'list', label: name, renew: options => this.#sign(publication, list, options) }
    }
  }

  #stateOf({ name, prefix, metadata, hasNames, addresses, seed }: AgreedPublication): BuildState {
    const known = this.#states.get(name)
    const publication = { prefix, metadata, hasNames, addresses, seed }
    if (known !== undefined && JSON.stringify(known.publication) === JSON.stringify(publication)) return known
    const dueAtOnce = { nextMs: 0, retryMs: 0, fullBuildMs: 0 }
    const state = { changed: null, waiting: new Set<Cid>(), publication, error: '', progress: null, ...dueAtOnce }
    this.#states.set(name, state)
    return state
  }

  async #change(change: PublicationChange, { signal }: Abortable): Promise<boolean> {
    const { result } = await this.#parts.consensus.propose(encodeOperation(tableOperation(publicationTable, change)), { signal })
    return decodeResult(result).status === 'done'
  }

  async #describe(
    publication: AgreedPublication,
    { progressByName, signal }: { readonly progressByName: ProgressByName } & Abortable
  ): Promise<Publication> {
    const { name, hasNames, addresses, createdAt, createdBy, list } = publication
    const published = this.#parts.catalogue.of(publication)
    const { error = '', progress } = progressByName.get(name) ?? {}
    return {
      name,
      ...filterOf(publication),
      hasNames,
      createdAt,
      createdBy,
      link: linkText({ ipns: published.key.ipnsName, addresses }),
      publishedAt: list?.signedAt ?? null,
      pins: list?.pins ?? 0,
      bytes: list?.bytes ?? 0,
      waiting: list?.waiting ?? 0,
      error,
      ...(progress && { progress }),
      copies: await this.#copies(published, { signal })
    }
  }

  async #copies(published: Published, { signal }: Abortable): Promise<OutsideCopies> {
    const { catalogue, followers } = this.#parts
    const known = [...followers.of(published.key.ipnsName)]
    const proven = known.filter(isProven)
    const silent = proven.filter(follower => isSilent(follower, this.#parts.clock.wallMs()))
    const counted = await catalogue.counts(published, { signal })
    return {
      followers: known.length,
      proven: proven.length - silent.length,
      silent: silent.length,
      failed: known.filter(follower => follower.failedAt > 0 && !isProven(follower)).length,
      space: known.reduce((sum, { space }) => sum + space, 0),
      least: counted?.least ?? 0,
      alone: counted?.alone ?? published.publication.list?.pins ?? 0,
      aloneNamed: await this.#withoutCopies(published, counted?.proven, { signal }),
      reportedAt: latest(known.map(({ reportedAt }) => reportedAt)),
      isSettling: followers.isSettling(published.publication.createdAt)
    }
  }

  /** The first few pins of which no follower has a copy. */
  async #withoutCopies(published: Published, proven: Uint8Array | undefined, { signal }: Abortable): Promise<readonly Cid[]> {
    const positions: number[] = []
    for (let at = proven?.indexOf(0) ?? -1; at >= 0 && positions.length < aloneMax; at = proven?.indexOf(0, at + 1) ?? -1)
      positions.push(at)
    if (positions.length === 0) return []
    return this.#parts.catalogue.cidsAt(published, positions, { signal: deadline(readTimeoutMs, signal) }).catch(() => [])
  }
}

/** A prefix says whose pins are meant. A list of all owners stays one, because its followers would otherwise see a mass removal. */
function hasCustomers({ prefix = '', withCustomers }: PublishOptions, before: AgreedPublication | undefined): boolean {
  return withCustomers ?? (prefix !== '' || (before?.prefix === '' && filterOf(before).withCustomers))
}

const aloneMax = 10
/** Timeout for reading a list from Kubo while a user waits. */
const readTimeoutMs = 3_000

function latest(times: readonly (number | null)[]): number | null {
  return times.reduce((last, time) => (time !== null && (last === null || time > last) ? time : last), null)
}
