/** The calls between peers about copies. Those that only peers of the last release make or answer are in `legacy.ts`. */
import { z } from 'zod'
import { type PinMode, statuses } from '../../src/types.ts'
import { binaryCid, bytes, converted, endpoint, tuple, typed } from '../net/endpoint.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'

export const localStatus = typed<LocalStatus>(
  z.object({
    status: z.enum(statuses),
    error: z.string(),
    attemptCount: z.number(),
    priorityPin: z.boolean(),
    timestamp: z.number(),
    progress: z
      .object({
        nodes: z.number(),
        bytes: z.number().nullable(),
        size: z.number().optional(),
        lastBlock: z.number().optional(),
        providers: z.number().optional()
      })
      .nullable(),
    nextAttempt: z.number().optional()
  })
)

/** `unsure`: Kubo has the pin, but it is damaged, cannot be checked, or has an operation. Or Kubo does not answer, and had the pin before. */
export type Finding = (typeof findingCodes)[number]
const findingCodes = ['no', 'yes', 'unsure'] as const

/** One byte for each pin of the request. */
export const findings = converted(bytes, {
  decode: (codes): readonly Finding[] => Array.from(codes, code => findingCodes[code] ?? 'no'),
  encode: all => Uint8Array.from(all, finding => findingCodes.indexOf(finding))
})

/** Pins in one request of {@link findCopies}. Kubo looks up that many within a second. */
export const findMax = 200
const mode = converted(z.boolean(), { decode: (isDirect): PinMode => (isDirect ? 'direct' : 'recursive'), encode: is => is === 'direct' })
export const pinsToFind = z.array(tuple({ cid: binaryCid, mode })).max(findMax)

/** Whether the peer's Kubo has these pins now, holder or not. It first reads their blocks for up to `readMs`, to detect recent damage. */
export const findCopies = endpoint('copies/find', {
  request: tuple({ pins: pinsToFind, readMs: z.int().min(0).max(20_000) }),
  response: findings,
  timeoutMs: 30_000
})

/**
 * The id of the peer's Kubo if the peer is a holder of the pin at `version` or later and that Kubo has it; otherwise `null`. With
 * `readsBlocks`, Kubo must also read every block: only that answer permits the removal of another copy.
 */
export const confirmCopy = endpoint('copies/confirm', {
  request: tuple({ cid: binaryCid, version: z.number(), readsBlocks: z.boolean() }),
  response: z.string().nullable(),
  timeoutMs: 10_000
})
