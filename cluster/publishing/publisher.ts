/**
 * Publishes pinsets. Any peer takes the calls of administrators; the leader makes the lists and signs them. The signed record is agreed, so the next leader
 * goes on where the last one stopped, and every peer gives followers the same list.
 */
import { randomBytes } from 'node:crypto'
import type { Signed } from '../../src/api.ts'
import { ClusterError, invalid, messageOf } from '../../src/errors.ts'
import {
  type CopiesOutside,
  linkAddressesMax,
  linkText,
  type OutsideCopies,
  type Publication,
  type PublishOptions,
  publisherAddress,
  requirePublicationName
} from '../../src/publications.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import type { Blocks } from '../kubo/blocks.ts'
import type { Features } from '../peers/features.ts'
import { signedRecord } from '../published/ipns-record.ts'
import { SigningKey } from '../published/keys.ts'
import { keyOf, placeOf } from '../published/list-format.ts'
import type { ListKeeper } from '../published/list-keeper.ts'
import { decodeResult, encodeOperation } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'
import type { AgreedPublication, PublicationChange } from '../state/publications.ts'
import type { BuildProgress, Makings } from './build-progress.ts'
import type { Catalogue } from './catalogue.ts'
import { type Followers, isProven, isSilent } from './followers.ts'
import { isPublished, type ListMaker, type MadeList, type MakeOptions } from './list-maker.ts'

export interface PublisherParts {
  readonly consensus: Pick<Consensus, 'propose' | 'readBarrier'>
  readonly pinset: Pick<Pinset, 'publications' | 'onChange' | 'onReplaced'>
  readonly features: Pick<Features, 'require'>
  readonly blocks: Pick<Blocks, 'import' | 'putName'>
  readonly catalogue: Catalogue
  readonly followers: Followers
  readonly maker: ListMaker
  readonly making: Pick<BuildProgress, 'ofLeader'>
  readonly keeper: Pick<ListKeeper, 'expect' | 'settle'>
  /** URLs of the gateway ports of the members, those first that others reach. */
  readonly gateways: (options: Abortable) => Promise<readonly string[]>
  readonly isLeader: () => boolean
  /** The time that the cluster agrees on, in whole Unix milliseconds. */
  readonly nowMs: () => number
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
  readonly tell: (topic: string, text: string, options?: Pick<Signed, 'author'>) => void
  readonly clock: Clock
  readonly log: Log
}

export interface PublisherSettings {
  /** The least time between two lists. */
  readonly renewMs: number
}

const publicationsMax = 100
const metadataMax = 20
/** A record is valid for a week, so that followers find the list while the whole cluster is away. */
const validMs = 7 * 86_400_000
const resignMs = 86_400_000
/** Servers of the DHT forget records after 48 hours. */
const putMs = 12 * 3_600_000
const ttlMs = 60_000
const lookMs = 500
/** The same while nothing is published. */
const idleMs = 1_000
/** A pin without a size is tried again after this time. */
const waitingMs = 60_000
/** Pins without a size that are tried at once. Each may take a while, and other changes wait. */
const waitingAtOnce = 200
/** After a complete reading, a list is made again from all pins after this time, in case that a change was missed. */
const wholeMs = 86_400_000
/** More changed pins are not noted: all pins are read then. */
const changedMax = 200_000
/** Building a list takes this part of the time at most, but a change waits no longer than `restMsMax` for it. */
const share = 0.1
const restMsMax = 30_000

/** What the leader knows of a list that it has made. */
interface Work {
  /** Pins that may differ from the list; `null`: all. */
  changed: Set<Cid> | null
  waiting: ReadonlySet<Cid>
  readonly publication: Pick<AgreedPublication, 'prefix' | 'metadata' | 'hasNames' | 'addresses' | 'seed'>
  nextMs: number
  retryMs: number
  wholeMs: number
  putAtMs: number
  error: string
  progress: NonNullable<Publication['progress']> | null
}

export class Publisher {
  readonly #parts: PublisherParts
  readonly #settings: PublisherSettings
  readonly #works = new Map<string, Work>()

  constructor(parts: PublisherParts, settings: PublisherSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  /** Empty unless this peer leads. */
  get makings(): Makings {
    return new Map([...this.#works].map(([name, { error, progress }]) => [name, { error, progress }]))
  }

  /** Follows the changes of the pinset until the result is disposed of. */
  start(): Disposable {
    const { pinset } = this.#parts
    const subscriptions = new DisposableStack()
    subscriptions.use(
      pinset.onChange(changes => {
        for (const { changed, publication } of this.#works.values())
          for (const { cid, before, after } of changes)
            if ((before && isPublished(publication, before)) || (after && isPublished(publication, after))) changed?.add(cid)
        for (const work of this.#works.values()) if ((work.changed?.size ?? 0) > changedMax) work.changed = null
      })
    )
    subscriptions.use(pinset.onReplaced(() => this.#works.clear()))
    return subscriptions
  }

  /** @throws ClusterError `older_peers`, `refused`, `invalid`, `no_leader`, `not_ready` */
  async publish(name: string, { author, signal, ...options }: PublishOptions & Signed = {}): Promise<Publication> {
    const { pinset, features, requireState, nowMs, gateways, tell } = this.#parts
    requireState()
    requirePublicationName(name)
    const { prefix = '', metadata = {}, hasNames = false } = options
    if (prefix.length > 300 || !prefix.isWellFormed()) throw invalid('a prefix has at most 300 characters')
    if (
      Object.keys(metadata).length > metadataMax ||
      Object.entries(metadata)
        .flat()
        .some(text => text.length > 300)
    )
      throw invalid(`at most ${metadataMax} metadata of 300 characters choose the pins`)
    features.require('publications', 'a pinset can be published')
    const before = pinset.publications.get(name)
    if (before === undefined && pinset.publications.size >= publicationsMax)
      throw refused(`${publicationsMax} pinsets are published: "flotilla publish rm" ends those that are not needed`)
    const given = (options.addresses ?? before?.addresses ?? []).map(publisherAddress)
    const addresses = given.length > 0 ? given : await gateways({ signal })
    if (addresses.length === 0)
      throw refused(
        'no peer has its gateway port open, where followers ask for the list: add the section api.gateway to service.json, or give --address'
      )
    const publication = {
      ...{ name, prefix, metadata, hasNames, addresses: addresses.slice(0, linkAddressesMax) },
      seed: before?.seed ?? new Uint8Array(randomBytes(32)),
      createdAt: before?.createdAt ?? nowMs(),
      createdBy: before?.createdBy ?? (author?.name ?? '').slice(0, 200),
      list: null
    }
    if (!(await this.#change({ verb: 'add', publication }, { signal })))
      throw refused(`somebody else has just published ${name}: try again`)
    if (before === undefined) tell('pinset published', `the pinset ${name} was published`, { author })
    const agreed = pinset.publications.get(name)
    if (agreed === undefined) throw refused(`somebody has just ended ${name}`)
    return this.#shown(agreed, { makings: new Map(), signal })
  }

  /** @throws ClusterError `no_leader`, `not_ready` */
  async publications({ signal }: Abortable = {}): Promise<readonly Publication[]> {
    this.#parts.requireState()
    const publications = [...this.#parts.pinset.publications.values()].sort((one, other) => (one.name < other.name ? -1 : 1))
    if (publications.length === 0) return []
    const makings = await this.#parts.making.ofLeader({ signal })
    return Promise.all(publications.map(publication => this.#shown(publication, { makings, signal })))
  }

  /** @throws ClusterError `refused` if there is none with this name; `no_leader`, `not_ready` */
  async unpublish(name: string, { author, signal }: Signed = {}): Promise<void> {
    this.#parts.requireState()
    if (!(await this.#change({ verb: 'remove', name }, { signal })))
      throw refused(`no pinset ${name} is published: "flotilla publish ls" lists them`)
    this.#parts.tell('pinset no longer published', `the pinset ${name} is no longer published`, { author })
  }

  /** How many followers are known to have a pin; `null` if it is in no published list. */
  async copiesOf(cid: Cid, { signal }: Abortable = {}): Promise<CopiesOutside | null> {
    const { catalogue, followers } = this.#parts
    const key = keyOf(placeOf(cidBytes(cid)))
    const found: CopiesOutside[] = []
    for (const published of catalogue.all()) {
      const counted = await catalogue.counts(published, { signal })
      const at =
        counted === null ? -1 : ((await published.list({ signal: deadline(shownMs, signal) }).catch(() => null))?.positionOf(key) ?? -1)
      if (counted === null || at < 0) continue
      const reportedAt = latest([...followers.of(published.key.ipnsName)].map(follower => follower.reportedAt))
      found.push({ copies: counted.proven[at] ?? 0, reportedAt })
    }
    // One follower may follow two lists with the same pin. The higher number is certain.
    if (found.length === 0) return null
    return { copies: Math.max(...found.map(({ copies }) => copies)), reportedAt: latest(found.map(({ reportedAt }) => reportedAt)) }
  }

  /** Makes lists while this peer leads. */
  async run(stop: AbortSignal): Promise<void> {
    const { clock, isLeader, pinset, catalogue } = this.#parts
    for (;;) {
      await clock.sleep(pinset.publications.size === 0 ? idleMs : lookMs, { signal: stop })
      catalogue.tidy()
      if (!isLeader()) {
        // Whoever leads later reads all pins once.
        this.#works.clear()
        continue
      }
      for (const name of this.#works.keys()) if (!pinset.publications.has(name)) this.#works.delete(name)
      for (const name of [...pinset.publications.keys()]) if (isLeader()) await this.#look(name, { signal: stop })
    }
  }

  /** Gives the names of the lists to the network while this peer leads. The DHT may take a minute, for which no change should wait. */
  async announce(stop: AbortSignal): Promise<void> {
    for (;;) {
      await this.#parts.clock.sleep(idleMs, { signal: stop })
      for (const [name, work] of [...this.#works]) await this.#put(name, work, { signal: stop })
    }
  }

  async #look(name: string, { signal }: Abortable): Promise<void> {
    const { pinset, keeper, clock, log } = this.#parts
    const publication = pinset.publications.get(name)
    if (publication === undefined) return
    const nowMs = clock.monotonicMs()
    const work = this.#workOf(publication)
    if (nowMs < work.nextMs) return
    if (nowMs >= work.wholeMs) work.changed = null
    const isWaiting = work.waiting.size > 0 && nowMs >= work.retryMs
    const isOld = publication.list !== null && this.#parts.nowMs() - publication.list.signedAt > resignMs
    try {
      if (publication.list === null || work.changed === null || work.changed.size > 0 || isWaiting || isOld)
        await this.#renew(publication, work, { isOld, signal }).finally(() => keeper.settle())
      work.error = ''
    } catch (error) {
      signal?.throwIfAborted()
      work.error = messageOf(error)
      log.info({ name, reason: work.error }, 'a published list cannot be renewed now')
      // A block of the present list may be lost. All pins are at hand.
      work.changed = null
    }
    work.progress = null
    const tookMs = clock.monotonicMs() - nowMs
    const restMs = Math.min(tookMs * (1 / share - 1), restMsMax)
    work.nextMs = clock.monotonicMs() + Math.max(this.#settings.renewMs, restMs)
  }

  async #renew(publication: AgreedPublication, work: Work, { isOld, signal }: { readonly isOld: boolean } & Abortable): Promise<void> {
    const { clock, nowMs, log } = this.#parts
    const startedMs = clock.monotonicMs()
    // Changes that come from now on are for the next list.
    const waiting = [...work.waiting]
    const changed = work.changed && new Set([...work.changed, ...waiting.splice(0, waitingAtOnce)])
    work.changed = new Set()
    if (changed === null) work.wholeMs = startedMs + wholeMs
    const made = await this.#made(publication, { changed, onProgress: progress => (work.progress = progress), signal })
    // Those that were not tried now come first next time.
    work.waiting = changed === null ? made.waiting : new Set([...waiting, ...made.waiting])
    work.retryMs = startedMs + waitingMs
    const { list } = publication
    if (made.root === list?.root && work.waiting.size === list.waiting && !isOld) return
    const signedAt = nowMs()
    // Followers take no lower number, also after the cluster was restored from an old backup. So it follows the clock.
    const sequence = Math.max((list?.sequence ?? 0) + 1, Math.floor(signedAt / 1_000))
    const key = new SigningKey(publication.seed)
    const record = signedRecord(key, { root: made.root, sequence, validUntil: signedAt + validMs }, { ttlMs })
    const signed = { root: made.root, record, sequence, signedAt, pins: made.pins, bytes: made.bytes, waiting: work.waiting.size }
    const isDone = await this.#change({ verb: 'list', name: publication.name, basedOn: list?.sequence ?? 0, list: signed }, { signal })
    if (!isDone) throw new Error('another peer has renewed it meanwhile')
    work.putAtMs = 0
    log.info(
      { name: publication.name, pins: made.pins, tookMs: Math.round(clock.monotonicMs() - startedMs) },
      'a published list was renewed'
    )
  }

  /** Makes the list, and has Kubo pin it. */
  async #made(publication: AgreedPublication, options: MakeOptions): Promise<MadeList> {
    const { maker, keeper, blocks } = this.#parts
    const making = maker.make(publication, options)
    let made: MadeList | undefined
    let last: readonly [Cid, Uint8Array] | undefined
    const each = async function* () {
      for (;;) {
        const { done, value } = await making.next()
        if (done) {
          made = value
          if (last !== undefined) await keeper.expect(value.root)
          return
        }
        last = value
        yield value
      }
    }
    await blocks.import(each(), options)
    if (made === undefined) throw new Error('the list has no root')
    return made
  }

  async #put(name: string, work: Work, { signal }: Abortable): Promise<void> {
    const { pinset, blocks, clock, log } = this.#parts
    const publication = pinset.publications.get(name)
    if (!publication?.list || clock.monotonicMs() < work.putAtMs) return
    work.putAtMs = clock.monotonicMs() + putMs
    try {
      await blocks.putName(new SigningKey(publication.seed).ipnsName, publication.list.record, { signal })
    } catch (error) {
      signal?.throwIfAborted()
      // Followers who ask the publisher need no network for the name.
      log.info({ name, reason: messageOf(error) }, 'the name of a published list is not in the network')
      work.putAtMs = clock.monotonicMs() + waitingMs
    }
  }

  #workOf({ name, prefix, metadata, hasNames, addresses, seed }: AgreedPublication): Work {
    const known = this.#works.get(name)
    const publication = { prefix, metadata, hasNames, addresses, seed }
    if (known !== undefined && JSON.stringify(known.publication) === JSON.stringify(publication)) return known
    const work = {
      changed: null,
      waiting: new Set<Cid>(),
      publication,
      nextMs: 0,
      retryMs: 0,
      wholeMs: 0,
      putAtMs: 0,
      error: '',
      progress: null
    }
    this.#works.set(name, work)
    return work
  }

  async #change(change: PublicationChange, { signal }: Abortable): Promise<boolean> {
    const { result } = await this.#parts.consensus.propose(encodeOperation({ type: 'publication', change }), { signal })
    return decodeResult(result).status === 'done'
  }

  async #shown(publication: AgreedPublication, { makings, signal }: { readonly makings: Makings } & Abortable): Promise<Publication> {
    const { name, prefix, metadata, hasNames, addresses, createdAt, createdBy, list } = publication
    const published = this.#parts.catalogue.of(publication)
    const { error = '', progress } = makings.get(name) ?? {}
    return {
      ...{ name, prefix, metadata, hasNames, createdAt, createdBy },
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

  async #copies(published: ReturnType<Catalogue['of']>, { signal }: Abortable): Promise<OutsideCopies> {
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
      aloneNamed: await this.#alone(published, counted?.proven, { signal }),
      reportedAt: latest(known.map(({ reportedAt }) => reportedAt)),
      isSettling: followers.isSettling(published.publication.createdAt)
    }
  }

  /** The first few pins of which no follower has a copy. */
  async #alone(published: ReturnType<Catalogue['of']>, proven: Uint8Array | undefined, { signal }: Abortable): Promise<readonly Cid[]> {
    const positions: number[] = []
    for (let at = proven?.indexOf(0) ?? -1; at >= 0 && positions.length < aloneMax; at = proven?.indexOf(0, at + 1) ?? -1)
      positions.push(at)
    if (positions.length === 0) return []
    return this.#parts.catalogue.cidsAt(published, positions, { signal: deadline(shownMs, signal) }).catch(() => [])
  }
}

const aloneMax = 10
/** People wait no longer for what Kubo has to read. */
const shownMs = 3_000

function latest(times: readonly (number | null)[]): number | null {
  return times.reduce((last, time) => (time !== null && (last === null || time > last) ? time : last), null)
}

function refused(message: string): ClusterError {
  return new ClusterError({ code: 'refused' }, message)
}
