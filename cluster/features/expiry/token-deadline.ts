/**
 * Decides from its use whether the end of a secret matters. Many tokens are meant to end, such as that of a finished job, or one that
 * another has replaced. So a recent use is enough for advice, and a problem needs evidence that a client will be refused, or is.
 */
import { z } from 'zod'
import type { AgreedToken } from '../../state/tables/tokens.ts'
import { type Deadline, dayMs, problemLeadMs } from './deadlines.ts'

/** What one peer has seen of one secret, as it is stored. Times are Unix milliseconds of the cluster. */
export const tokenUse = z.object({
  name: z.string(),
  /** Tells the token from an earlier one with its name. */
  createdAt: z.number(),
  /** Whether it is the secret from before a rotation. */
  isPrevious: z.boolean(),
  from: z.number(),
  until: z.number(),
  /** The last call that was accepted, and the longest pause between two of them. */
  usedAt: z.number().optional(),
  pauseMs: z.number(),
  /** The first and the last call after its end. */
  refused: z.object({ since: z.number(), at: z.number() }).optional()
})

export type TokenUse = z.infer<typeof tokenUse>

/** A monthly job counts as in use. */
const silenceMsMax = 35 * dayMs
/** A token with at most this lifetime is that of a job or a session, which is often used until it ends. */
const sessionMs = dayMs
/** The client of such a token gets this long to notice a refusal, and to get a new one. */
const reactionMs = 300_000
/** A refusal is shown for long enough that cron and alerts see it. */
const refusalMsMin = 900_000

/** @returns `undefined` if the secret is not in use */
export function tokenDeadline(token: AgreedToken, use: TokenUse, nowMs: number): Deadline | undefined {
  const { from, until, usedAt = Number.NEGATIVE_INFINITY, pauseMs, refused } = use
  const leadMs = problemLeadMs(use)
  const isSession = until - from <= sessionMs
  const silenceMs = Math.min(nowMs, until) - usedAt
  const isUsed = silenceMs <= Math.min(silenceMsMax, (until - from) / 2)
  // A client that called every minute and has been silent for a week has moved to another token. A weekly one has not.
  const isExpected = isUsed && !isSession && silenceMs <= Math.max(leadMs, 2 * pauseMs) && nowMs < until + leadMs
  const isRefused = refused !== undefined && nowMs - refused.at < Math.max(leadMs, refusalMsMin)
  if (!(nowMs < until ? isUsed : isExpected || isRefused)) return undefined
  const isStuck = isRefused && (!isSession || refused.at - refused.since >= reactionMs)
  // A customer decides when its token is used, and must not be able to make the operator's health fail.
  return { kind: 'token', ...textsOf(token, use), from, until, canBeProblem: token.prefix === '' && (isExpected || isStuck) }
}

function textsOf({ name, prefix, createdBy }: AgreedToken, { isPrevious }: TokenUse): Pick<Deadline, 'subject' | 'remedy' | 'series'> {
  if (isPrevious)
    return {
      subject: `the previous secret of the token ${name}`,
      remedy: `Give its clients the new secret. Then "flotilla token edit ${name} --end-grace" ends this message`,
      series: `grace ${name}`
    }
  return {
    subject: `the token ${name}`,
    remedy: `Extend it with "flotilla token edit ${name} --for 90d". If it is meant to end, "flotilla token rm ${name}" ends this message`,
    // A program that hands out tokens gives each another name.
    series: `tokens ${JSON.stringify([createdBy, prefix])}`
  }
}
