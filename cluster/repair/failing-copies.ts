/**
 * Finds the copies that keep failing although another member has the content, whatever their error, and gives them to other members. It
 * learns of them from the leader's count of copies, and the repinner decides when each one moves.
 *
 * Only failures since the content was seen elsewhere count, because the earlier ones may have had no source.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { Copy } from '../copies/copy.ts'
import type { CopyCount } from '../copies/copy-counts.ts'
import { copyReplaced } from '../copies/endpoints.ts'
import type { CountObserver } from '../copies/shortage.ts'
import type { CopiesView } from '../copies/view.ts'
import type { CopyErrorCode } from '../kubo/copy-errors.ts'
import type { Caller } from '../net/endpoint.ts'
import type { Candidate } from '../placement/allocator.ts'
import type { HolderFailure, HolderReplacer } from './holder-replacer.ts'

export interface FailingCopiesParts {
  readonly replacer: HolderReplacer
  readonly view: Pick<CopiesView, 'read'>
  readonly rpc: Caller
  /** The members. Empty while this peer does not lead. */
  readonly candidates: () => readonly Candidate[]
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** A holder that was replaced, and the error of its copy. */
export interface Replaced {
  readonly peer: PeerId
  readonly error: string
}

/** A failed copy, as it was when it was first seen or last got further. Of several for one pin, one is watched at a time. */
interface Watch {
  readonly peer: PeerId
  readonly attempts: number
  readonly nodes: number
  readonly sinceMs: number
  /** All holders whose copies had failed at the last count. */
  alsoFailed: readonly PeerId[]
}

type FailedHolder = Pick<Watch, 'peer' | 'alsoFailed'>

/** A copy moves after this many further attempts that have not got further. */
const attemptsMin = 2
/** It also moves after this time, because a peer with many failures retries them rarely, and does not count all attempts. */
const failingMsMax = 3_600_000
/** Later counts find the pins beyond this number. Half of it is reserved for those with one copy left. */
const watchedMax = 50_000
/** No other member would do better with the first two. A peer gives away by itself what does not fit, because it knows the size. */
const stayingCodes: readonly (CopyErrorCode | undefined)[] = ['cancelled', 'oversized_block', 'disk_full']

export class FailingCopies implements CountObserver {
  /** The pins whose copy should move now: those with one copy left, and the others. */
  readonly due = { 'last copy': new Set<Cid>(), short: new Set<Cid>() } as const
  readonly #parts: FailingCopiesParts
  readonly #watched = new Map<Cid, Watch>()
  /** The watched pins that the running count has met. */
  readonly #counted = new Set<Cid>()

  constructor(parts: FailingCopiesParts) {
    this.#parts = parts
  }

  get isWatching(): boolean {
    return this.#watched.size > 0
  }

  onCounted({ pin, intact, isMoving, lacking }: CopyCount): void {
    const { replacer, candidates } = this.#parts
    const { cid } = pin
    const hasSource = intact > 0 || isMoving
    const failed = hasSource ? lacking.filter(([peer, copy]) => this.#hasFailed(peer, copy)) : []
    if (failed.length === 0) return
    const need = intact <= 1 ? 'last copy' : 'short'
    if (!this.#watched.has(cid) && this.#watched.size >= (need === 'last copy' ? watchedMax : watchedMax / 2)) return
    const alsoFailed = failed.map(([peer]) => peer)
    const replaceable = failed.find(([peer]) => replacer.holdersAfter(pin, failureOf({ peer, alsoFailed }), candidates()))
    if (replaceable === undefined) return
    const [peer, copy] = replaceable
    this.#counted.add(cid)
    if (this.#keepsFailing(cid, { peer, alsoFailed }, copy)) this.due[need].add(cid)
  }

  onCountEnd(): void {
    for (const cid of this.#watched.keys()) if (!this.#counted.has(cid)) this.#forget(cid)
    this.#counted.clear()
  }

  /** Call it while this peer does not lead, because it does not count then. */
  clear(): void {
    this.#counted.clear()
    this.onCountEnd()
  }

  /** Replaces the holder of a copy that is due, if it still fails. @throws ClusterError if the change cannot be agreed */
  async replace(pin: Pin, { signal }: Abortable): Promise<Replaced | undefined> {
    const { view, replacer } = this.#parts
    const { cid } = pin
    const watch = this.#watched.get(cid)
    if (watch === undefined) return undefined
    const { peer } = watch
    // A count of millions of pins is minutes old.
    const copies = await view.read(peer, { pins: [pin], detail: 'lack' }, { signal })
    const copy = copies.lackingCopy(pin)
    if (!copy || !this.#hasFailed(peer, copy) || !this.#keepsFailing(cid, watch, copy)) return undefined
    if (!(await replacer.replace(pin, failureOf(watch), { signal }))) return undefined
    this.#forget(cid)
    return { peer, error: copy.status === 'pin_error' ? copy.error : '' }
  }

  /** Call it once the new holder has its copy, which shows that the content was not at fault. Never rejects. */
  async confirm(cid: Cid, { peer, error }: Replaced, { signal }: Abortable): Promise<void> {
    this.#parts.replacer.failedMoves.forget(cid)
    // A former holder that misses this call gets the next one.
    if (error !== '') await copyReplaced.call(this.#parts.rpc, peer, error, { signal }).catch(() => {})
  }

  /** A member that is known to fail may have millions of queued copies, which need not all fail first. */
  #hasFailed(peer: PeerId, { status, errorCode }: Copy): boolean {
    return status === 'pin_error' ? !stayingCodes.includes(errorCode) : status === 'pin_queued' && this.#isFailingMember(peer)
  }

  #isFailingMember(peer: PeerId): boolean {
    return this.#parts.candidates().some(({ id, kuboPinError }) => id === peer && kuboPinError !== undefined)
  }

  /** Updates the watch of a failed copy. It begins anew if an attempt has got further, so a long fetch keeps what it has. */
  #keepsFailing(cid: Cid, { peer, alsoFailed }: FailedHolder, { attemptCount: attempts, progress }: Copy): boolean {
    const nowMs = this.#parts.clock.monotonicMs()
    const nodes = progress?.nodes ?? 0
    const watch = this.#watched.get(cid)
    if (watch?.peer !== peer || nodes > watch.nodes) {
      this.#watched.set(cid, { peer, alsoFailed, attempts, nodes, sinceMs: nowMs })
      return false
    }
    watch.alsoFailed = alsoFailed
    return this.#isFailingMember(peer) || attempts >= watch.attempts + attemptsMin || nowMs - watch.sinceMs >= failingMsMax
  }

  #forget(cid: Cid): void {
    for (const pins of [this.#watched, this.#counted, this.due['last copy'], this.due.short]) pins.delete(cid)
  }
}

function failureOf({ peer, alsoFailed }: FailedHolder): HolderFailure {
  return { cause: 'failing', peers: [peer], alsoFailed }
}
