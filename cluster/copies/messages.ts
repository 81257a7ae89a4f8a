/**
 * Calls between peers about copies of pins, as bytes. The peers of a cluster trust each other, but a peer may have a bug, so the shape of
 * each message is checked.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import { type Cid, type FetchProgress, type Status, statuses } from '../../src/types.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'

/**
 * Method names of the calls. If a message changes its shape, it gets a new name, so that peers of two versions can work together during an
 * upgrade.
 */
export const methods = {
  status: 'pins/copy',
  page: 'pins/page',
  unsettled: 'pins/unsettled',
  lacking: 'pins/lacking',
  recover: 'pins/recover',
  cancel: 'pins/cancel'
} as const

export const bytes = z.custom<Uint8Array>(value => value instanceof Uint8Array)
export const localStatus = z.object({
  status: z.enum(statuses),
  error: z.string(),
  attemptCount: z.number(),
  priorityPin: z.boolean(),
  timestamp: z.number(),
  progress: z
    .object({
      nodes: z.number(),
      bytes: z.number().nullable(),
      // Older versions do not send these fields, and ignore them.
      size: z.number().optional(),
      lastBlock: z.number().optional(),
      providers: z.number().optional()
    })
    .nullable(),
  // Older versions do not send this field, and ignore it.
  nextAttempt: z.number().optional()
})

/** The status of a pin on one peer, or `not_applied` if the peer has not applied that version of the pin yet. */
export type CopyStatus = LocalStatus | 'not_applied'

const copyStatus = z.union([z.literal('not_applied'), localStatus])

/**
 * Asks for the status of `cid` at `version` or later. The answer comes once the status differs from the fingerprint `known`, or after
 * `waitMs`, which is at most 10 s.
 */
export interface StatusQuestion {
  readonly cid: Cid
  readonly version: number
  readonly known: string
  readonly waitMs: number
  /** The caller does not need the progress in nodes and bytes. */
  readonly isBlind: boolean
}

const statusQuestion = z.tuple([bytes, z.number(), z.string(), z.number().min(0).max(10_000), z.boolean()])

export function encodeStatusQuestion({ cid, version, known, waitMs, isBlind }: StatusQuestion): Uint8Array {
  return encode([cidBytes(cid), version, known, waitMs, isBlind])
}

export function decodeStatusQuestion(payload: Uint8Array): StatusQuestion {
  const [cid, version, known, waitMs, isBlind] = statusQuestion.parse(decode(payload))
  return { cid: cidFromBytes(cid), version, known, waitMs, isBlind }
}

export function encodeCopyStatus(status: CopyStatus): Uint8Array {
  return encode(status)
}

export function decodeCopyStatus(payload: Uint8Array): CopyStatus {
  return copyStatus.parse(decode(payload)) as CopyStatus
}

/**
 * A text that changes whenever a caller that follows the pin should be told. All steps before the first progress have the same text: a pin
 * that is fetched at once would otherwise cause a message for each step.
 */
export function fingerprint(status: CopyStatus): string {
  if (status === 'not_applied' || status.status === 'pin_queued') return underWay
  if (status.status === 'pinning') return `${underWay}${progressText(status.progress)}`
  return `${status.status}|${status.error}|${status.attemptCount}|${progressText(status.progress)}`
}

/** The fingerprint of a copy that has no progress yet. */
export const underWay = 'under way|'

function progressText(progress: FetchProgress | null): string {
  return progress === null ? '' : `${progress.nodes}/${progress.bytes ?? ''}`
}

/** Asks for the status of these pins. The answer has the same order. At most {@link pageMax} CIDs. */
export function encodePageQuestion(cids: readonly Cid[]): Uint8Array {
  return encode(cids.map(cidBytes))
}

export function decodePageQuestion(payload: Uint8Array): Cid[] {
  return z.array(bytes).max(pageMax).parse(decode(payload)).map(cidFromBytes)
}

/** CIDs in one call. */
export const pageMax = 1_000

/** Most copies are pinned, without an error or progress. For those only the timestamp is sent. */
export function encodePage(page: readonly LocalStatus[]): Uint8Array {
  return encode(page.map(status => (status.status === 'pinned' ? status.timestamp : status)))
}

export function decodePage(payload: Uint8Array): LocalStatus[] {
  return z
    .array(z.union([z.number(), localStatus]))
    .parse(decode(payload))
    .map(item =>
      typeof item === 'number'
        ? { status: 'pinned', error: '', attemptCount: 0, priorityPin: false, timestamp: item, progress: null }
        : (item as LocalStatus)
    )
}

/** The pins on one peer that wait, run or have failed, as far as they have one of the given statuses. */
export interface UnsettledPage {
  /** There are no other such pins on the peer. */
  readonly isWhole: boolean
  readonly operations: readonly (readonly [Cid, LocalStatus])[]
  /** Log index up to which the peer has applied. It cannot know newer pins. */
  readonly applied: number
  /** Why the Kubo of the peer does not answer; empty if it does. */
  readonly kuboError: string
}

const unsettledQuestion = z.array(z.string())
const unsettledPage = z.tuple([z.boolean(), z.array(z.tuple([bytes, localStatus])), z.number(), z.string()])

export function encodeUnsettledQuestion(wanted: readonly Status[]): Uint8Array {
  return encode(wanted)
}

/** Ignores statuses that only a newer version knows. */
export function decodeUnsettledQuestion(payload: Uint8Array): readonly Status[] {
  const wanted = unsettledQuestion.parse(decode(payload))
  return statuses.filter(status => wanted.includes(status))
}

export function encodeUnsettled({ isWhole, operations, applied, kuboError }: UnsettledPage): Uint8Array {
  return encode([isWhole, operations.map(([cid, status]) => [cidBytes(cid), status]), applied, kuboError])
}

export function decodeUnsettled(payload: Uint8Array): UnsettledPage {
  const [isWhole, operations, applied, kuboError] = unsettledPage.parse(decode(payload))
  return { isWhole, operations: operations.map(([cid, status]) => [cidFromBytes(cid), status as LocalStatus]), applied, kuboError }
}

/** A pin that the peer should hold, and that its Kubo does not have whole. */
export interface LackingPin {
  readonly cid: Cid
  /** Its Kubo once had the pin. */
  readonly wasHeld: boolean
}

/** Some of the pins that the peer lacks, in the order of CID bytes. */
export interface LackingPage {
  /** Log index up to which the peer has applied. It cannot know newer pins. */
  readonly applied: number
  readonly pins: readonly LackingPin[]
  /** The next page begins behind this CID. `null`: there are no more. */
  readonly next: Cid | null
}

const lackingPage = z.tuple([z.number(), z.array(z.tuple([bytes, z.boolean()])), bytes.nullable()])

/** Asks which pins the peer lacks, behind this CID; `null`: from the beginning. */
export function encodeLackingQuestion(after: Cid | null): Uint8Array {
  return encode(after && cidBytes(after))
}

export function decodeLackingQuestion(payload: Uint8Array): Cid | null {
  const after = bytes.nullable().parse(decode(payload))
  return after && cidFromBytes(after)
}

export function encodeLacking({ applied, pins, next }: LackingPage): Uint8Array {
  return encode([applied, pins.map(({ cid, wasHeld }) => [cidBytes(cid), wasHeld]), next && cidBytes(next)])
}

export function decodeLacking(payload: Uint8Array): LackingPage {
  const [applied, pins, next] = lackingPage.parse(decode(payload))
  return { applied, pins: pins.map(([cid, wasHeld]) => ({ cid: cidFromBytes(cid), wasHeld })), next: next && cidFromBytes(next) }
}

/** Asks the peer to recover one pin, or all if `cid` is `null`. */
export function encodeRecovery(cid: Cid | null): Uint8Array {
  return encode(cid === null ? null : cidBytes(cid))
}

export function decodeRecovery(payload: Uint8Array): Cid | null {
  const name = bytes.nullable().parse(decode(payload))
  return name === null ? null : cidFromBytes(name)
}
