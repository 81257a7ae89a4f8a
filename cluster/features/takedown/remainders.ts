/**
 * Keeps the rest of a pin that is taken down. Kubo cannot pin a DAG that lacks a block, so before a peer removes its copy, it pins the
 * remainder, and puts that into the trash with the same requests. There it is held and restored like any removed pin.
 *
 * Each holder does this by itself, and all arrive at the same CID and the same row. Every step can be repeated after a crash.
 */

import { hash } from 'node:crypto'
import { remainderKeys } from '../../../src/api/takedown.ts'
import { messageOf, refused } from '../../../src/errors.ts'
import { isStaged, type PinRequest, requestsOf, stagedKeyPrefix, withRequests } from '../../../src/pin-requests.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import type { Cid, PeerId, Pin } from '../../../src/types.ts'
import type { Pins } from '../../pins/pins.ts'
import type { DeadlineTime } from '../../reports/cluster-time.ts'
import type { SingleChange } from '../../state/operations.ts'
import type { Pinset } from '../../state/pinset.ts'
import { encodePin } from '../../state/record.ts'
import { numberKey } from '../../state/store/keys.ts'
import { cidOfRow, pinOfRow, type Removal, removedAt, stampBytes, type TrashRow } from '../../state/tables/trash.ts'
import type { KuboTracker } from '../../tracker/tracker.ts'
import { blockKey, denyRuleOf } from './deny-table.ts'
import type { LocalRemainder } from './local-remainder.ts'

export interface RemaindersParts {
  readonly self: PeerId
  readonly pinset: Pick<Pinset, 'get' | 'table' | 'trash' | 'onTrashChange' | 'onReplaced'>
  readonly pins: Pick<Pins, 'agree'>
  readonly tracker: Pick<KuboTracker, 'retain' | 'keep' | 'reconcile'>
  /** Whether Kubo has pinned the copy. The blocks of an unfinished fetch are not held, as after any removal. */
  readonly isRecorded: (cid: Cid) => Promise<boolean>
  /** Stores the blocks of the remainder in Kubo, see `storeRemainder`. */
  readonly store: (root: Cid, isDenied: (cid: Cid) => boolean, options: Abortable) => Promise<LocalRemainder | undefined>
  /** `flotilla.unpin_delay`, in milliseconds. */
  readonly delayMs: () => number
  readonly time: DeadlineTime
}

const stagedKey = `${stagedKeyPrefix}remainder`
/** The temporary request expires after this time if its peer stops for good. */
const stagedMs = 600_000
/** Each conflict means that another holder has made a step. */
const stepsMax = 100

export class Remainders {
  readonly #parts: RemaindersParts
  /** The earliest and the latest removal time of the rows that were taken down, by CID. The trash finds rows only by their time. */
  #times = new Recent<Cid, { readonly since: number; readonly until: number }>(100_000)
  readonly #details = new Recent<Cid, string>(1_000)

  constructor(parts: RemaindersParts) {
    this.#parts = parts
  }

  start(subscriptions: Pick<DisposableStack, 'use'>): void {
    const { pinset } = this.#parts
    subscriptions.use(pinset.onReplaced(() => (this.#times = new Recent(100_000))))
    subscriptions.use(
      pinset.onTrashChange(changes => {
        for (const { after } of changes) {
          if (after?.deniedCid === undefined) continue
          const [cid, at] = [cidOfRow(after), removedAt(after)]
          const { since = at, until = at } = this.#times.get(cid) ?? {}
          this.#times.set(cid, { since: Math.min(since, at), until: Math.max(until, at) })
        }
      })
    )
  }

  /** Why the copy of `root` is still there, as a clause. `undefined` if its remainder is not the reason. */
  detailOf(root: Cid): string | undefined {
    return this.#details.get(root)
  }

  /** See `DenialHook.keepRemainder`. */
  async keep(root: Cid, options: Abortable): Promise<boolean> {
    this.#details.delete(root)
    const rows = await this.#takenDown(root)
    if (rows.length === 0 || !(await this.#parts.isRecorded(root))) return false
    this.#details.set(root, `it is saving the rest of the pin ${root}`)
    try {
      await this.#keep(root, rows, options)
    } catch (error) {
      const advice = `It tries again; "flotilla trash empty ${root}" gives the rest up`
      this.#details.set(root, `the rest of the pin ${root} could not be saved (${messageOf(error)}). ${advice}`)
      throw error
    }
    this.#details.delete(root)
    return true
  }

  /** The rows of `root` whose content would still be held if it had not been taken down. */
  async #takenDown(root: Cid): Promise<readonly TrashRow[]> {
    const { pinset, delayMs, time } = this.#parts
    if (delayMs() === 0 || (await pinset.trash.deniedIn(root)) === undefined) return []
    const { since = 0, until } = this.#times.get(root) ?? {}
    const bytes = cidBytes(root)
    const accepts = (id: Uint8Array) => Buffer.compare(id.subarray(stampBytes), bytes) === 0
    const rows = await Array.fromAsync(pinset.trash.list({ since: Math.max(since, time.passedMs() - delayMs()), until, accepts }))
    return rows.filter(row => row.deniedCid !== undefined && pinOfRow(row).type === 'pin' && requestsLeft(row).length > 0)
  }

  async #keep(root: Cid, rows: readonly TrashRow[], options: Abortable): Promise<void> {
    const { pinset, tracker, store } = this.#parts
    // A rule that was lifted meanwhile still counts, so that a late peer arrives at the same CID as the others.
    const denied = new Set(rows.map(({ deniedCid }) => deniedCid && blockKey(deniedCid)))
    const remainder = await store(root, cid => denied.has(blockKey(cid)) || denyRuleOf(pinset, cid) !== undefined, options)
    if (remainder === undefined) return
    const { cid } = remainder
    try {
      using _retained = tracker.retain(cid)
      await tracker.keep({ cid, mode: 'recursive', name: '' }, options)
      for (const row of rows) await this.#putIntoTrash(pinOfRemainder(row, remainder), row, options)
    } finally {
      await tracker.reconcile(cid)
    }
  }

  /**
   * Only a change of an existing pin makes a row, so the remainder gets a temporary request first. These are operations that every version
   * applies, and their compare-and-set lets only one holder add the row.
   */
  async #putIntoTrash(pin: Pin, original: TrashRow, options: Abortable): Promise<void> {
    const { pinset, pins, delayMs } = this.#parts
    const removal = removalOf(pin, original, delayMs())
    for (let step = 0; step < stepsMax; step++) {
      const before = await pinset.get(pin.cid)
      const [row] = await pinset.trash.get([Buffer.concat([removal.stamp, cidBytes(pin.cid)])])
      const present = before === undefined ? [] : requestsOf(before)
      const isRestored = requestsOf(pin).every(({ key, created }) => present.some(one => one.key === key && one.created === created))
      const isDone = row !== undefined || isRestored
      if (isDone && !present.some(({ key }) => key === stagedKey)) return
      await pins.agree(before === undefined ? this.#staging(pin) : { ...unstaging(before), ...(!isDone && { removal }) }, options)
    }
    throw refused(`${pin.cid} keeps being changed`)
  }

  #staging(pin: Pin): SingleChange {
    const { self, time } = this.#parts
    const times = { created: time.latestMs(), expireAt: time.latestMs() + stagedMs }
    const request: PinRequest = {
      key: stagedKey,
      user: '',
      name: '',
      meta: {},
      origins: [],
      replicationMin: 1,
      replicationMax: 1,
      ...times
    }
    return { type: 'pin', pin: withRequests({ ...pin, metadata: {}, allocations: [self] }, [request]), basedOn: 0 }
  }
}

function unstaging(before: Pin): SingleChange {
  const others = requestsOf(before).filter(({ key }) => key !== stagedKey)
  if (others.length === 0) return { type: 'unpin', cid: before.cid, basedOn: before.version }
  return { type: 'pin', pin: withRequests({ ...before, version: 0 }, others, before), basedOn: before.version }
}

function requestsLeft(row: TrashRow): readonly PinRequest[] {
  return requestsOf(pinOfRow(row)).filter(request => !isStaged(request) && !row.taken.includes(request.key))
}

function pinOfRemainder(row: TrashRow, { cid, unreadable }: LocalRemainder): Pin {
  const requests = requestsLeft(row).map(({ size: _, meta, ...request }) => ({
    ...request,
    // The remainder of a remainder still names the first pin.
    meta: { [remainderKeys.original]: cidOfRow(row), ...meta, ...(unreadable > 0 && { [remainderKeys.unreadable]: String(unreadable) }) }
  }))
  return withRequests({ ...pinOfRow(row), cid, pinUpdate: null, version: 0 }, requests)
}

/** The row has the time of the original removal, so a further takedown does not prolong the hold. */
function removalOf(pin: Pin, original: TrashRow, delayMs: number): Removal {
  const { by, address, port } = original
  const at = removedAt(original)
  const requests = requestsOf(pin)
  const identity = JSON.stringify([pin.cid, requests.map(({ key, created }) => `${key} ${created}`).sort()])
  const stamp = numberKey('', at, hash('sha256', identity, 'buffer')).subarray(0, stampBytes)
  return { stamp, by, address, port, reason: 'denied', heldUntil: at + Math.round(delayMs), count: requests.length, record: encodePin(pin) }
}
