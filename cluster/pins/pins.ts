/**
 * Pins and unpins: checks the call, chooses the holders, and has the change agreed. It changes only the pinset; the trackers then change
 * Kubo.
 */
import type { AgreedPin, PinCall } from '../../src/api.ts'
import { ClusterError, invalid } from '../../src/errors.ts'
import { withAuthor, withoutBaseRequest } from '../../src/pin-requests.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { isPath } from '../../src/text/codec.ts'
import { lastMs } from '../../src/text/time.ts'
import type { Author, Cid, IpfsPath, PeerId, Pin, WishedChange } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import type { CopyVerifier } from '../copies/verify.ts'
import { allocate, asPresent, type Candidate, canTake, moveTo, relocate } from '../placement/allocator.ts'
import { factorsOf } from '../placement/replication.ts'
import { decodeResult, encodeOperation, type PinOperation, type SingleChange } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Tracker } from '../tracker/tracker-api.ts'
import { renewed } from './kept-options.ts'

export interface PinsParts {
  readonly self: PeerId
  readonly consensus: Pick<Consensus, 'propose'>
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
  readonly pinset: Pick<Pinset, 'get' | 'expired'>
  readonly clock: Clock
  /** Resolves an IPFS path to its present CID, by this peer's Kubo. */
  readonly resolve: (path: IpfsPath, options: Abortable) => Promise<Cid>
  /** All members, as placement sees them. */
  readonly candidates: () => readonly Candidate[]
  readonly tracker: Pick<Tracker, 'adopt' | 'reconcile'> & Partial<Pick<Tracker, 'skipProvide'>>
  readonly verifier: Pick<CopyVerifier, 'among'>
  /** Cluster time: the wall-clock time that a majority of the voters has reached. `null` if it is unknown. */
  readonly agreedTimeMs: () => number | null
}

export interface PinsSettings {
  /** Used if a pin asks for 0 copies, or does not say how many. */
  readonly replicationMin: number
  readonly replicationMax: number
}

/** Another call may change the pin after it was read. The change is then tried again, at most this often in all. */
const attemptsMax = 8
/** Pins that are changed in parallel, so that their entries share writes of the log. */
const relocationsMax = 16

export class Pins {
  readonly #parts: PinsParts
  readonly #settings: PinsSettings

  constructor(parts: PinsParts, settings: PinsSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  async pin(target: Cid | IpfsPath, options: PinCall = {}): Promise<AgreedPin> {
    const cid = await this.#resolve(target, options)
    const { tracker } = this.#parts
    tracker.skipProvide?.(cid, options.isQuiet ?? false)
    if (!options.isUploaded) return this.#pin(cid, options)
    await tracker.adopt(cid, options.name)
    try {
      return await this.#pin(cid, options)
    } finally {
      // Other peers may have to hold the pin, or none: then this peer removes its copy.
      await tracker.reconcile(cid)
    }
  }

  #pin(cid: Cid, options: PinCall): Promise<AgreedPin> {
    const { signal, version } = options
    return this.#change(cid, { signal }, async before => {
      requireVersion(cid, before, version)
      const pin = await this.#compose(cid, options, before)
      return {
        operation: { type: 'pin', pin, basedOn: before?.version ?? 0, ...(options.quota && { quota: options.quota }) },
        isLastTry: options.quota !== undefined,
        answer: index => ({ ...pin, version: index, replaced: before ?? null })
      }
    })
  }

  /** The operation of one change, as the pin is now. @throws ClusterError if the change is not possible */
  async prepared({ cid, options, error }: WishedChange, author?: Author): Promise<SingleChange> {
    if (cid === null) throw invalid(error ?? 'a change names a CID')
    const before = await this.#parts.pinset.get(cid)
    if (options === null) return removalOf(cid, before)
    return { type: 'pin', pin: await this.#compose(cid, { ...options, author }, before), basedOn: before?.version ?? 0 }
  }

  async unpin(target: Cid | IpfsPath, { version, signal }: { version?: number | undefined } & Abortable = {}): Promise<Pin> {
    const cid = await this.#resolve(target, { signal })
    return this.#change(cid, { signal }, async before => {
      if (before !== undefined) requireVersion(cid, before, version)
      const operation = removalOf(cid, before)
      return { operation, answer: () => before as Pin } // there is one, or `removalOf` throws
    })
  }

  /**
   * Gives pins new holders if they need any: for peers that are no members or are leaving, and if there are fewer holders than the minimum.
   * Other pins stay as they are.
   *
   * @param options.cause `lost` also replaces holders that are lost or drained; `filling` gives pins as many holders as their maximum
   * allows
   * @returns how many pins were changed
   * @throws ClusterError as {@link pin}
   */
  async relocate(cids: readonly Cid[], { cause = 'gone', signal }: Abortable & { readonly cause?: Cause } = {}): Promise<number> {
    const waiting = [...cids]
    let moved = 0
    const work = async () => {
      for (let cid = waiting.pop(); cid !== undefined; cid = waiting.pop()) {
        signal?.throwIfAborted()
        if (await this.#relocate(cid, { cause, signal })) moved++
      }
    }
    const ends = await Promise.allSettled(Array.from({ length: Math.min(relocationsMax, cids.length) }, work))
    const failed = ends.find(end => end.status === 'rejected')
    if (failed) throw failed.reason
    return moved
  }

  /**
   * Replaces this peer as a holder by another one that has `bytes` of free space.
   *
   * @returns `false` if there is none, or if the pin is on every peer
   */
  giveAway(cid: Cid, { bytes, signal }: Abortable & { readonly bytes: number }): Promise<boolean> {
    return this.#change<boolean>(cid, { signal }, async before => {
      const { self, candidates } = this.#parts
      if (!before?.allocations.includes(self)) return unchanged
      const { allocations: current, replicationMin, replicationMax } = before
      const able = candidates().map(candidate => {
        if (candidate.id === self) return { ...candidate, isDraining: true }
        return (candidate.freeBytes ?? 0) > bytes ? candidate : { ...candidate, isCordoned: true }
      })
      const allocations = relocate({ cid, replicationMin, replicationMax, current, preferred: [], candidates: able })
      if (allocations.includes(self)) return unchanged
      return { operation: { type: 'pin', pin: { ...before, allocations }, basedOn: before.version }, answer: () => true }
    })
  }

  #relocate(cid: Cid, { cause, signal }: Abortable & { readonly cause: Cause }): Promise<boolean> {
    return this.#change<boolean>(cid, { signal }, async before => {
      // The pin was removed meanwhile.
      if (before === undefined) return unchanged
      const { allocations: current, replicationMin, replicationMax } = before
      const candidates = cause === 'gone' ? this.#parts.candidates().map(asPresent) : this.#parts.candidates()
      const placement = { cid, replicationMin, replicationMax, current, preferred: [], candidates }
      const isFilling = cause === 'filling'
      if (relocate(placement, { isFilling }) === current) return unchanged
      const free = candidates.filter(candidate => !current.includes(candidate.id) && canTake(candidate)).map(({ id }) => id)
      // Prefer peers that already have a copy: nothing has to be fetched, and it may be the only one.
      const preferred = free.length < 2 ? [] : await this.#parts.verifier.among(free, before, { signal })
      const pin = { ...before, allocations: relocate({ ...placement, preferred }, { isFilling }) }
      return { operation: { type: 'pin', pin, basedOn: before.version }, answer: () => true }
    })
  }

  /**
   * Removes pins that have expired by the clocks of a majority. The leader does this for all. If a change cannot be agreed now, the next
   * call tries again. If a pin also belongs to requests of the pinning service, it stays for these, because they do not expire.
   *
   * @returns how many pins were removed
   */
  async expire({ signal }: Abortable = {}): Promise<number> {
    let gone = 0
    const nowMs = this.#parts.agreedTimeMs()
    if (nowMs === null) return gone
    for await (const cid of this.#parts.pinset.expired(nowMs)) {
      signal?.throwIfAborted()
      const pin = await this.#parts.pinset.get(cid)
      if (pin?.expireAt == null || pin.expireAt > nowMs) continue
      const rest = withoutBaseRequest(pin, nowMs)
      const basedOn = pin.version
      const operation: PinOperation = rest === undefined ? { type: 'unpin', cid, basedOn } : { type: 'pin', pin: rest, basedOn }
      try {
        const { result } = await this.#parts.consensus.propose(encodeOperation(operation), { signal })
        // A conflict means that the pin was renewed meanwhile, so it has not expired.
        if (decodeResult(result).status === 'done') gone++
      } catch (error) {
        if (error instanceof ClusterError) return gone
        throw error
      }
    }
    return gone
  }

  /** Reads the pin, decides, and has the change agreed. If the pin was changed in between, starts again. */
  async #change<Answer>(cid: Cid, { signal }: Abortable, decide: (before: Pin | undefined) => Promise<Decision<Answer>>): Promise<Answer> {
    this.#parts.requireState()
    for (let attempt = 1; attempt <= attemptsMax; attempt++) {
      const before = await this.#parts.pinset.get(cid)
      const { operation, answer, isLastTry } = await decide(before)
      if (operation === null) return answer(before?.version ?? 0)
      const { index, result } = await this.#parts.consensus.propose(encodeOperation(operation), { signal })
      if (decodeResult(result).status === 'done') return answer(index)
      if (isLastTry)
        throw new ClusterError({ code: 'conflict' }, `pin ${cid} has been changed meanwhile, or another pin under the same limit`)
    }
    throw new ClusterError({ code: 'conflict' }, `pin ${cid} was changed by others ${attemptsMax} times while this change was tried`)
  }

  #resolve(target: Cid | IpfsPath, options: Abortable): Promise<Cid> | Cid {
    return isPath(target) ? this.#parts.resolve(target, options) : target
  }

  async #compose(cid: Cid, options: PinCall, before: Pin | undefined): Promise<Pin> {
    const { clock, agreedTimeMs } = this.#parts
    const wallMs = clock.wallMs()
    const nowMs = () => agreedTimeMs() ?? wallMs
    const source = options.pinUpdate ? await this.#source(options.pinUpdate) : undefined
    const wanted = renewed(options, { before, source, nowMs })
    const { min, max } = factorsOf(wanted, { min: this.#settings.replicationMin, max: this.#settings.replicationMax })
    const mode = wanted.mode ?? 'recursive'
    const expireAt = wanted.expireAt ?? null
    if (expireAt !== null && expireAt <= nowMs()) {
      throw invalid('pin.ExpireAt set before current time: expected a time in the future')
    }
    if (options.expireInMs !== undefined && expireAt !== null && expireAt > lastMs) {
      throw invalid('expire-in duration too long: the pin would expire after the year 9999')
    }
    if (before !== undefined && before.type !== 'pin')
      refuse('cannot repin CID with different tracking method, clear state with pin rm to proceed')
    // A caller that names a version may do this: it rolls back its own change of a direct pin.
    if (before?.mode === 'recursive' && mode === 'direct' && options.version === undefined) {
      refuse('cannot repin a CID which is already pinned in recursive mode (new pin is pinned as direct). Unpin it first.')
    }
    // The holders of the source have most of the blocks already.
    const held = before ?? source
    // A pin on every peer needs no allocation.
    const candidates = min === -1 ? [] : this.#parts.candidates()
    const chosen = allocate({
      cid,
      replicationMin: min,
      replicationMax: max,
      current: held?.allocations ?? [],
      // Holders that a new pin takes over from its source must be alive.
      isUnchanged: before !== undefined && before.replicationMin === min && before.replicationMax === max,
      // An uploaded pin has its content on this peer already, so a copy here costs nothing.
      preferred: [...(options.userAllocations ?? []), ...(options.isUploaded ? [this.#parts.self] : [])],
      candidates
    })
    const { userAllocations = [] } = options
    const isMoved = before !== undefined && min !== -1 && userAllocations.length > 0
    const allocations = isMoved ? moveTo(userAllocations, chosen, { replicationMax: max, candidates }) : chosen
    return {
      cid,
      type: 'pin',
      name: wanted.name ?? '',
      mode,
      replicationMin: min,
      replicationMax: max,
      allocations,
      expireAt,
      metadata: options.version === undefined ? withAuthor(wanted.metadata ?? {}, options.author?.name ?? '') : (wanted.metadata ?? {}),
      pinUpdate: options.replaces ?? options.pinUpdate ?? null,
      origins: wanted.origins ?? [],
      maxDepth: mode === 'direct' ? 0 : -1,
      reference: null,
      shardSize: 0,
      timestamp: options.timestamp ?? wallMs,
      version: 0
    }
  }

  /** The pin whose options an update copies (`pinUpdate`). */
  async #source(cid: Cid): Promise<Pin> {
    const pin = await this.#parts.pinset.get(cid)
    if (pin === undefined) throw new ClusterError({ code: 'not_pinned', cid }, 'pin is not part of the pinset')
    if (pin.type !== 'pin') refuse('this pin type cannot be updated')
    return pin
  }
}

/**
 * Why pins get other holders: `gone`, a holder is not a member or is leaving; `lost`, it has been down for too long or is drained;
 * `filling`, more copies are possible, up to the maximum.
 */
export type Cause = 'gone' | 'lost' | 'filling'

interface Decision<Answer> {
  /** `null` if the pin needs no change. */
  readonly operation: PinOperation | null
  /** The decision depends on more than this pin, so only the caller can decide again. */
  readonly isLastTry?: boolean
  /** The result for the caller, once the operation was applied at `index`. */
  readonly answer: (index: number) => Answer
}

const unchanged: Decision<boolean> = { operation: null, answer: () => false }

function removalOf(cid: Cid, before: Pin | undefined): SingleChange {
  if (before === undefined) throw new ClusterError({ code: 'not_pinned', cid }, 'pin is not part of the pinset')
  if (before.type === 'shard-pin') refuse('cannot unpin a shard directly. Unpin content root CID instead')
  return { type: 'unpin', cid, basedOn: before.version }
}

/** @throws ClusterError `conflict` if a version is given, and the pin is at another one */
export function requireVersion(cid: Cid, before: Pin | undefined, version: number | undefined): void {
  if (version !== undefined && version !== (before?.version ?? 0))
    throw new ClusterError({ code: 'conflict' }, `pin ${cid} has been changed meanwhile`)
}

function refuse(message: string): never {
  throw new ClusterError({ code: 'refused' }, message)
}
