/**
 * The one view of the copies on all peers. A peer reports only its exceptions; every other pin that it holds is pinned. If a peer does not
 * answer, its copies are unknown: `cluster_error`, never `pinned`.
 *
 * Nothing is cached between reads. So a read contains every change that a peer had made when it began, and an idle peer makes no calls.
 */
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { Caller } from '../net/endpoint.ts'
import { holds } from '../placement/allocator.ts'
import type { CidPage } from './cid-pages.ts'
import { type Copy, notStarted, plainCopy } from './copy.ts'
import {
  type Changes,
  confirmManual,
  copyChanges,
  copyStatus,
  type Exception,
  type Exceptions,
  type ExceptionsQuery,
  listCopies,
  listExceptions,
  listManual,
  listRecorded
} from './endpoints.ts'
import type { KnownPeer } from './enough-copies.ts'
import { type ExceptionDetail, unpacked } from './packed-exceptions.ts'
import { SharedPolls } from './shared-polls.ts'

interface CopiesViewParts {
  readonly rpc: Caller
  readonly clock: Clock
  /** Only near members get shared polls. A pin that misses the shared answer needs another round trip. */
  readonly isNear?: (peer: PeerId) => boolean
}

/** The exceptions of several peers, for one list or count. */
export interface Snapshot {
  /** In the order in which the peers were given. */
  readonly peers: readonly PeerCopies[]
  /** The same, but complete for `pins` (at most `queryPinsMax`). A peer with too many exceptions to list is asked about these pins. */
  about(pins: readonly Pin[]): Promise<readonly PeerCopies[]>
}

export interface PollOptions extends Abortable {
  /** Waits for up to `waitMs` until the fingerprint of the status differs from this one. */
  readonly known?: string
  readonly waitMs?: number
  readonly ignoresProgress?: boolean
}

/** A snapshot does not ask a peer again until its failure is this old, or each page of a list would wait for the time limit. */
const retryMs = 60_000
const quickMs = 1_000
/** How long a snapshot waits for a peer to apply a change. */
const catchUp = { attempts: 5, pauseMs: 200 } as const
/** Exceptions in a snapshot. Those of one peer must fit into a message, and all take about 100 bytes of memory each. */
export const listedMax = { ofPeer: 100_000, ofAll: 600_000 } as const

export class CopiesView {
  readonly #rpc: Caller
  readonly #clock: Clock
  readonly #isNear: (peer: PeerId) => boolean
  readonly #polls: SharedPolls

  constructor({ rpc, clock, isNear = () => false }: CopiesViewParts) {
    this.#rpc = rpc
    this.#clock = clock
    this.#isNear = isNear
    this.#polls = new SharedPolls(rpc)
  }

  /** The copy of one pin on `peer`, which asks its Kubo unless this is a long poll. */
  async copy(peer: PeerId, { cid, version }: Pick<Pin, 'cid' | 'version'>, options: PollOptions = {}): Promise<Copy> {
    const { known = '', waitMs = 0, ignoresProgress = false, signal } = options
    const isShared = ignoresProgress && known === notStarted && peer !== this.#rpc.self && this.#isNear(peer)
    try {
      const copy = await (isShared
        ? this.#polls.poll({ peer, cid, version, waitMs }, { signal })
        : copyStatus.call(this.#rpc, peer, { cid, version, known, waitMs, ignoresProgress }, { signal }))
      return copy === 'not_applied' ? plainCopy('pin_queued', this.#clock.wallMs()) : copy
    } catch (error) {
      signal?.throwIfAborted()
      return plainCopy('cluster_error', this.#clock.wallMs(), messageOf(error))
    }
  }

  /** Those of `cids` that are manual pins on `peer`. @throws ClusterError if it does not answer */
  manual(peer: PeerId, cids: readonly Cid[], { signal }: Abortable = {}): Promise<readonly Cid[]> {
    return listManual.call(this.#rpc, peer, [...cids], { signal })
  }

  /** Whether the Kubo of `peer` has a manual pin of `cid` now. `false` if `peer` does not answer. */
  hasManualPin(peer: PeerId, cid: Cid, { signal }: Abortable = {}): Promise<boolean> {
    return confirmManual.callOr(this.#rpc, peer, cid, { signal, fallback: () => false })
  }

  /** Those of `pins` of which `peer` has an intact copy by its records, as a holder or not. `undefined` if it does not answer. */
  async recorded(peer: PeerId, pins: readonly Pin[], { signal }: Abortable = {}): Promise<ReadonlySet<Cid> | undefined> {
    const cids = await listRecorded.callOr(this.#rpc, peer, pins, { signal, fallback: () => undefined })
    return cids && new Set(cids)
  }

  /** See {@link listCopies}. `undefined` if `peer` does not answer. */
  copiesAt(peer: PeerId, after: Cid | null, { signal }: Abortable = {}): Promise<Omit<CidPage, 'total'> | undefined> {
    return listCopies.callOr(this.#rpc, peer, after, { signal, fallback: () => undefined })
  }

  /** The exceptions of one peer. @throws only the reason of `signal` */
  async read(peer: PeerId, query: ExceptionsQuery, { signal }: Abortable = {}): Promise<PeerCopies> {
    try {
      return new PeerCopies(peer, await listExceptions.call(this.#rpc, peer, query, { signal }), this.#clock)
    } catch (error) {
      signal?.throwIfAborted()
      return new PeerCopies(peer, messageOf(error), this.#clock)
    }
  }

  /** Like {@link read}, for interactive pages: skips a peer that is not connected, and waits only a second for the others. */
  async readQuickly({ id, name, isAlive }: KnownPeer, query: ExceptionsQuery, { signal }: Abortable = {}): Promise<PeerCopies> {
    if (!isAlive && id !== this.#rpc.self) return new PeerCopies(id, `${name || id} does not answer`, this.#clock)
    using limit = new AbortScope([signal], { ms: quickMs })
    try {
      return await this.read(id, query, limit)
    } catch {
      signal?.throwIfAborted()
      return new PeerCopies(id, `${name || id} did not answer within ${quickMs / 1_000} s`, this.#clock)
    }
  }

  /** @param options.applied a peer has no exceptions for changes that it has not applied, so its list is complete only from this index on */
  async snapshot(
    ids: readonly PeerId[],
    query: Omit<ExceptionsQuery, 'pins'>,
    options: Abortable & { readonly applied?: number } = {}
  ): Promise<Snapshot> {
    const limit = Math.min(listedMax.ofPeer, Math.floor(listedMax.ofAll / ids.length))
    const peers = await Promise.all(ids.map(peer => this.#readFrom(peer, { limit, ...query }, options)))
    const failures = new Map(peers.flatMap(copies => (copies.isKnown ? [] : [[copies.peer, copies]])))
    const about = async (copies: PeerCopies, pins: readonly Pin[]) => {
      // A pin that has changed since the snapshot, as each does in a repair, would seem to have lost the copies that it has.
      const isOutdated = query.detail === 'lack' && pins.some(pin => !copies.hasApplied(pin.version) && holds(copies.peer, pin))
      if (copies.isComplete && !isOutdated) return copies
      const failure = failures.get(copies.peer)
      if (failure && failure.ageMs < retryMs) return failure
      const held = pins.filter(pin => holds(copies.peer, pin))
      if (held.length === 0) return copies
      const page = await this.read(copies.peer, { ...query, pins: held }, options)
      if (!page.isKnown) failures.set(copies.peer, page)
      return page
    }
    return { peers, about: pins => Promise.all(peers.map(copies => about(copies, pins))) }
  }

  async #readFrom(
    peer: PeerId,
    query: ExceptionsQuery,
    { applied = 0, signal }: Abortable & { readonly applied?: number }
  ): Promise<PeerCopies> {
    for (let attempt = 1; ; attempt++) {
      const copies = await this.read(peer, query, { signal })
      if (copies.applied >= applied) return copies
      const incomplete = { applied: copies.applied, kuboError: copies.error, isComplete: false, entries: [] }
      if (attempt === catchUp.attempts) return new PeerCopies(peer, incomplete, this.#clock)
      await this.#clock.sleep(catchUp.pauseMs, { signal })
    }
  }

  /** The copies that have changed on `peer`; see {@link copyChanges}. @throws if the peer does not answer */
  changes(peer: PeerId, request: { readonly after: number; readonly isWaiting: boolean }, options: Abortable): Promise<Changes> {
    return copyChanges.call(this.#rpc, peer, request, options)
  }
}

/** One peer's answer to a query. Its methods take pins that the peer should hold, and that the query covers. */
export class PeerCopies {
  readonly peer: PeerId
  readonly exceptions: ReadonlyMap<Cid, ExceptionDetail>
  /** Whether the peer has answered. */
  readonly isKnown: boolean
  /** Whether {@link exceptions} leaves none out. */
  readonly isComplete: boolean
  /** Why the peer or its Kubo does not answer. Empty if both do. */
  readonly error: string
  /** The log index up to which the peer had applied. Infinite if it has not answered. */
  readonly applied: number
  readonly #clock: Clock
  readonly #receivedMs: number

  /** @param answer or the reason why there is none */
  constructor(peer: PeerId, answer: Exceptions | string, clock: Clock) {
    const known = typeof answer === 'string' ? undefined : answer
    this.peer = peer
    const exceptions = new Map<Cid, ExceptionDetail>(unpacked(known?.packed ?? []))
    for (const entry of known?.entries ?? []) exceptions.set(entry.cid, entry)
    this.exceptions = exceptions
    this.isKnown = known !== undefined
    this.isComplete = known?.isComplete ?? false
    this.error = typeof answer === 'string' ? answer : answer.kuboError
    this.applied = known?.applied ?? Number.POSITIVE_INFINITY
    this.#clock = clock
    this.#receivedMs = clock.monotonicMs()
  }

  get ageMs(): number {
    return this.#clock.monotonicMs() - this.#receivedMs
  }

  /** Whether the peer had applied the log up to `index` when it answered. */
  hasApplied(index: number): boolean {
    return this.isKnown && this.applied >= index
  }

  /** A copy that is simply pinned has the timestamp of the pin, as in ipfs-cluster. */
  statusOf({ cid, version, timestamp }: Pin): Copy {
    const exception = this.exceptions.get(cid)
    if (exception !== undefined) return exception.status
    if (version > this.applied) return plainCopy('pin_queued', this.#clock.wallMs())
    if (this.error !== '' || !this.isComplete) return plainCopy('cluster_error', this.#clock.wallMs(), this.error)
    return plainCopy('pinned', timestamp)
  }

  /** `null` if the peer has an intact copy. Needs a query with the detail `lack`. */
  lackOf({ cid, version }: Pin): Exception['lack'] | 'unknown' {
    if (this.error !== '' || !this.isComplete) return 'unknown'
    return this.exceptions.get(cid)?.lack ?? (version <= this.applied ? null : 'missing')
  }

  /** The status of a copy that the peer has said it lacks. Needs the same detail. */
  lackingCopy(pin: Pin): Copy | undefined {
    const exception = this.exceptions.get(pin.cid)
    return exception?.lack && this.lackOf(pin) !== 'unknown' ? exception.status : undefined
  }
}

/** The CIDs that are an exception on any of the peers. */
export function exceptionalCids(peers: readonly PeerCopies[]): ReadonlySet<Cid> {
  return new Set(peers.values().flatMap(({ exceptions }) => exceptions.keys()))
}
