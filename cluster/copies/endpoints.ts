/** The calls between peers about copies. */
import { z } from 'zod'
import { type PinMode, shortageFilters, statuses } from '../../src/types.ts'
import { receivedCode } from '../kubo/copy-errors.ts'
import { binaryCid, bytes, converted, type Decoded, empty, endpoint, tuple, typed } from '../net/endpoint.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'
import { plainCopy } from './copy.ts'

const sentStatus = typed<LocalStatus>(
  z.object({
    status: z.enum(statuses),
    error: z.string(),
    errorCode: z.string().optional(),
    attemptCount: z.number(),
    priorityPin: z.boolean(),
    timestamp: z.number(),
    progress: z
      .object({
        nodes: z.number(),
        bytes: z.number().nullable(),
        size: z.number().optional(),
        lastBlock: z.number().optional(),
        providers: z.number().optional(),
        bytesPerSecond: z.number().optional(),
        leftMs: z.number().optional()
      })
      .nullable(),
    nextAttempt: z.number().optional()
  })
)

const localStatus = converted(sentStatus, {
  decode: (sent): LocalStatus => (sent.status === 'pin_error' ? { ...sent, errorCode: receivedCode(sent.errorCode) } : sent),
  encode: status => status
})

/** Sends a pinned copy as its timestamp alone. */
const compactStatus = converted(z.union([z.number(), localStatus]), {
  decode: (sent): LocalStatus => (typeof sent === 'number' ? plainCopy('pinned', sent) : sent),
  encode: status => (status.status === 'pinned' ? status.timestamp : status)
})

/**
 * The status of one pin at `version` or later, confirmed by Kubo. With `waitMs` it is a long poll instead, which returns as soon as the
 * status differs from the fingerprint `known`.
 */
export const copyStatus = endpoint('pins/copy', {
  request: tuple({
    cid: binaryCid,
    /** 0 for a CID that is not pinned. */
    version: z.number(),
    known: z.string(),
    waitMs: z.number().min(0).max(10_000),
    ignoresProgress: z.boolean()
  }),
  response: z.union([z.literal('not_applied'), localStatus]),
  timeoutMs: ({ waitMs }) => waitMs + 5_000
})

export const polledMax = 128

/**
 * {@link copyStatus} for several new pins: a long poll that ignores progress, until their statuses differ from `notStarted`. It returns
 * shortly after the first one does.
 */
export const copyStatuses = endpoint('pins/copies', {
  request: tuple({ pins: z.array(tuple({ cid: binaryCid, version: z.number() })).max(polledMax), waitMs: z.number().min(0).max(10_000) }),
  response: z.array(z.union([z.literal('not_applied'), localStatus])),
  timeoutMs: ({ waitMs }) => waitMs + 5_000
})

/** The most pins in one {@link ExceptionsQuery}. */
export const queryPinsMax = 1_000
const versionedPins = z.array(tuple({ cid: binaryCid, version: z.number() })).max(queryPinsMax)

const exceptionsQuery = z.object({
  /** Checks the records of just these pins, which the peer should hold. Without it, the peer lists the operations that it has in memory. */
  pins: versionedPins.optional(),
  /** Lists only operations with one of these statuses. */
  statuses: z.array(z.string()).optional(),
  /** `lack` fills in that field. `size` does too, and also lists those of `pins` that are simply pinned. */
  detail: z.enum(['lack', 'size']).optional(),
  /** Without `pins`: lists up to this many exceptions as `packed`, also failed copies that are not in memory. */
  limit: z.number().optional()
})

/**
 * Set if the peer should hold the pin and has no record of an intact copy: `lost` if its Kubo once had one. The status cannot say this,
 * because an operation may only be renaming a pin.
 */
const lack = z.enum(['missing', 'lost']).nullable()

/** `size` is in bytes. */
const exception = tuple({ cid: binaryCid, status: compactStatus, lack, size: z.number().nullable() })

/** Exceptions that differ only in their CIDs and times, as those of dead pins do. Checking each by itself would take seconds. */
const packed = tuple({
  status: compactStatus,
  lack,
  /** Separated by spaces. */
  cids: z.string(),
  /** In the order of `cids`. Empty with the detail `lack`, whose statuses also have no text and no time of the next attempt. */
  timestamps: z.array(z.number())
})

export interface Exceptions {
  /** Log index up to which the peer has applied. It does not know newer pins. */
  readonly applied: number
  /** Why the peer's Kubo does not answer. Empty if it does. */
  readonly kuboError: string
  /** Whether no exception is left out. If one is, ask by `pins`: that answer is always complete. */
  readonly isComplete: boolean
  readonly entries: readonly Exception[]
  /** Only if the query has a `limit`. */
  readonly packed?: readonly PackedExceptions[] | undefined
}

const exceptions = converted(z.tuple([z.number(), z.string(), z.boolean(), z.array(exception)]).rest(z.array(packed)), {
  decode: ([applied, kuboError, isComplete, entries, packed]): Exceptions => ({ applied, kuboError, isComplete, entries, packed }),
  encode: ({ applied, kuboError, isComplete, entries, packed }) =>
    [applied, kuboError, isComplete, entries, ...(packed ? [packed] : [])] as const
})

export type ExceptionsQuery = Decoded<typeof exceptionsQuery>
export type Exception = Decoded<typeof exception>
export type PackedExceptions = Decoded<typeof packed>

/** The exceptions of a peer: every copy that is not simply pinned. Kubo is not asked for them. */
export const listExceptions = endpoint('copies/exceptions', { request: exceptionsQuery, response: exceptions, timeoutMs: 5_000 })

/** The longest wait of {@link copyChanges}. */
export const changesWaitMs = 10_000

/** Positions are microseconds on the peer's clock, made unique. */
const changes = tuple({
  /** No change after this position is missing. If it is above `after`, the peer has dropped some. */
  from: z.number(),
  /** Everything up to this position is in this response or an earlier one. */
  at: z.number(),
  hasMore: z.boolean(),
  /** The current status of each changed copy, with the position of its last change. */
  copies: z.array(tuple({ cid: binaryCid, at: z.number(), status: localStatus }))
})

export type Changes = Decoded<typeof changes>

/** The copies that have changed after the position `after`, or 0 for all that the peer remembers. With `isWaiting` it is a long poll. */
export const copyChanges = endpoint('feed/copies', {
  request: tuple({ after: z.number(), isWaiting: z.boolean() }),
  response: changes,
  timeoutMs: ({ isWaiting }) => (isWaiting ? changesWaitMs : 0) + 5_000
})

/** One page of the pins that the leader has counted as `kind`. */
export const listShortage = endpoint('copies/shortage', {
  request: tuple({ kind: z.enum([...shortageFilters, 'weakest']), after: binaryCid.nullable() }),
  response: tuple({ cids: z.array(binaryCid), next: binaryCid.nullable(), total: z.number().nullable() }),
  timeoutMs: 10_000
})

/** How long a caller waits for the scrub of one pin. That of a large pin continues afterwards. */
export const recoverWaitMs = 60_000

/** Recovers one pin. `null` retries all that has failed, and scrubs all pins at full speed. */
export const recoverCopy = endpoint('pins/recover', { request: binaryCid.nullable(), response: empty, timeoutMs: recoverWaitMs + 5_000 })
/** Retries all that has failed. `true` also asks for a throttled scrub. */
export const retryFailed = endpoint('pins/retry', { request: z.boolean(), response: empty, timeoutMs: 10_000 })
export const cancelFetch = endpoint('pins/cancel', { request: binaryCid, response: empty, timeoutMs: 5_000 })
/** Tells a former holder that another member has made the copy which kept failing there with this error. */
export const copyReplaced = endpoint('copies/replaced', { request: z.string(), response: empty, timeoutMs: 5_000 })

/** `unsure`: Kubo has the pin, but it is damaged, cannot be checked, or has an operation. Or Kubo does not answer, and had the pin before. */
export type Finding = (typeof findingCodes)[number]
const findingCodes = ['no', 'yes', 'unsure'] as const

/** One byte for each pin of the request. */
const findings = converted(bytes, {
  decode: (codes): readonly Finding[] => Array.from(codes, code => findingCodes[code] ?? 'no'),
  encode: all => Uint8Array.from(all, finding => findingCodes.indexOf(finding))
})

/** Pins in one request of {@link findCopies}. Kubo looks up that many within a second. */
export const findMax = 200
const mode = converted(z.boolean(), { decode: (isDirect): PinMode => (isDirect ? 'direct' : 'recursive'), encode: is => is === 'direct' })
const pinsToFind = z.array(tuple({ cid: binaryCid, mode })).max(findMax)

/** Whether the peer's Kubo has these pins now, holder or not. It first reads their blocks for up to `readMs`, to detect recent damage. */
export const findCopies = endpoint('copies/find', {
  request: tuple({ pins: pinsToFind, readMs: z.int().min(0).max(20_000) }),
  response: findings,
  timeoutMs: 30_000
})

/** Pins in one request of {@link findContent}, and the time that Kubo has for them. */
export const contentMax = 250
export const contentMs = 15_000

/** Whether the peer's Kubo can read every block of these pins, pinned or not. It fetches nothing. `unsure`: it has not found out in time. */
export const findContent = endpoint('copies/content', {
  request: z.array(tuple({ cid: binaryCid, mode })).max(contentMax),
  response: findings,
  timeoutMs: contentMs + 10_000
})

/** After {@link findContent}: the peer pins `kept`, which no holder has yet, and counts `gone`, which no Kubo has, as lost. */
export const settleContent = endpoint('copies/settle', {
  request: tuple({ kept: z.array(binaryCid).max(contentMax), gone: z.array(binaryCid).max(contentMax) }),
  response: empty,
  timeoutMs: contentMs + 10_000
})

const measurements = z.array(z.union([z.int().nonnegative(), z.literal('measuring')]).nullable())

/** The measured bytes of pins that the peer's Kubo has; see `Measurement`. */
export const measureCopies = endpoint('copies/sizes', { request: pinsToFind, response: measurements, timeoutMs: 5_000 })
/** The same, but for a large pin the size that it states is enough. */
export const estimateCopies = endpoint('copies/stated-sizes', { request: pinsToFind, response: measurements, timeoutMs: 5_000 })

/** The same, but any pin is read only if it states no size. */
export const statedSizes = endpoint('copies/root-sizes', { request: pinsToFind, response: measurements, timeoutMs: 5_000 })

/** Those of the pins of which the peer has an intact copy by its records, holder or not. */
export const listRecorded = endpoint('copies/recorded', {
  request: z.array(tuple({ cid: binaryCid, mode })).max(queryPinsMax),
  response: z.array(binaryCid).max(queryPinsMax),
  timeoutMs: 5_000
})

/** One page of the CIDs that the peer's Kubo has by its records, holder or not, in the order of their bytes. */
export const listCopies = endpoint('copies/all', {
  request: binaryCid.nullable(),
  response: tuple({ cids: z.array(binaryCid), next: binaryCid.nullable() }),
  timeoutMs: 10_000
})

/** Those of the CIDs that are manual pins in the peer's Kubo. */
export const listManual = endpoint('copies/manual', {
  request: z.array(binaryCid).max(queryPinsMax),
  response: z.array(binaryCid).max(queryPinsMax),
  timeoutMs: 5_000
})

/** Those of the pins for which the peer keeps an old version whose pin was removed. */
export const listKeptFor = endpoint('copies/old-versions', {
  request: z.array(binaryCid).max(queryPinsMax),
  response: z.array(binaryCid).max(queryPinsMax),
  timeoutMs: 30_000
})

/** Unlike {@link listManual}, it asks Kubo, because the records of manual pins are as old as the last sweep. */
export const confirmManual = endpoint('copies/confirm-manual', { request: binaryCid, response: z.boolean(), timeoutMs: 2_000 })

/**
 * The id of the peer's Kubo if the peer is a holder of the pin at `version` or later and that Kubo has it; otherwise `null`. With
 * `readsBlocks`, Kubo must also read every block: only that answer permits the removal of another copy.
 */
export const confirmCopy = endpoint('copies/confirm', {
  request: tuple({ cid: binaryCid, version: z.number(), readsBlocks: z.boolean() }),
  response: z.string().nullable(),
  timeoutMs: 10_000
})
