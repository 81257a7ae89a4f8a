/** The call by which a peer reads which copies have changed on another one, as bytes. */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { bytes, localStatus } from '../copies/messages.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'

export const copiesMethod = 'feed/copies'

export interface CopiesQuestion {
  /** {@link CopiesPage.at} of the page before; 0 for everything that the peer remembers. */
  readonly after: number
  /** Wait for a change if there is none yet. */
  readonly isWaiting: boolean
}

/** Positions are microseconds on the clock of the peer, and never the same twice. */
export interface CopiesPage {
  /** No change after this position is missing. If it is above {@link CopiesQuestion.after}, the peer has forgotten some. */
  readonly from: number
  /** Everything up to this position is on this page, or was on one before. */
  readonly at: number
  /** There are more changes. */
  readonly hasMore: boolean
  /** The present status of each copy that has changed, with the position of its last change. */
  readonly copies: readonly ChangedCopy[]
}

export interface ChangedCopy {
  readonly cid: Cid
  readonly at: number
  readonly status: LocalStatus
}

const question = z.tuple([z.number(), z.boolean()])
const page = z.tuple([z.number(), z.number(), z.boolean(), z.array(z.tuple([bytes, z.number(), localStatus]))])

export function encodeCopiesQuestion({ after, isWaiting }: CopiesQuestion): Uint8Array {
  return encode([after, isWaiting])
}

export function decodeCopiesQuestion(payload: Uint8Array): CopiesQuestion {
  const [after, isWaiting] = question.parse(decode(payload))
  return { after, isWaiting }
}

export function encodeCopies({ from, at, hasMore, copies }: CopiesPage): Uint8Array {
  return encode([from, at, hasMore, copies.map(({ cid, at, status }) => [cidBytes(cid), at, status])])
}

export function decodeCopies(payload: Uint8Array): CopiesPage {
  const [from, at, hasMore, copies] = page.parse(decode(payload))
  return { from, at, hasMore, copies: copies.map(([cid, at, status]) => ({ cid: cidFromBytes(cid), at, status: status as LocalStatus })) }
}
