/** The endpoint by which a peer reads the events of another one. */

import { z } from 'zod'
import { type ClusterEvent, eventKinds, ports } from '../../src/types.ts'
import { converted, endpoint, typed } from '../net/endpoint.ts'

/** An event of one peer. Its number increases monotonically, also across restarts, and is roughly its time in Unix milliseconds. */
export interface OwnEvent extends Omit<ClusterEvent, 'id' | 'peer' | 'peerName'> {
  readonly number: number
}

/** Asks for the newest events: at most `limit`, from number `from` on and below `below`. */
export interface EventsQuery {
  readonly from?: number | undefined
  readonly below?: number | undefined
  readonly limit: number
  /** Wait for new events if there are none yet. */
  readonly isWaiting?: boolean | undefined
}

const query = z.object({
  from: z.int().nonnegative().optional(),
  below: z.int().nonnegative().optional(),
  limit: z.int().positive(),
  isWaiting: z.boolean().optional()
})

/** Unknown fields and kinds are tolerated, so that later versions can add some. */
const event = z.object({
  number: z.int().nonnegative(),
  timestamp: z.number(),
  kind: z.enum(eventKinds).catch('decision'),
  text: z.string(),
  author: z.object({ name: z.string(), address: z.string(), port: z.enum(ports).optional().catch(undefined) }).optional(),
  problem: z.object({ id: z.string(), code: z.string(), since: z.number() }).optional()
})

/** A long poll returns after this time, even without new events. */
export const waitMs = 10_000
export const answerMs = 5_000
const timeoutMs = ({ isWaiting }: Pick<EventsQuery, 'isWaiting'>): number => answerMs + (isWaiting ? waitMs : 0)

export const listEvents = endpoint('events/list', {
  request: converted(query, {
    decode: (sent): EventsQuery => sent,
    // CBOR would carry fields that are `undefined`.
    encode: ({ limit, ...rest }) => ({ limit, ...Object.fromEntries(Object.entries(rest).filter(([, value]) => value !== undefined)) })
  }),
  response: typed<OwnEvent[]>(z.array(event)), // a newer peer may know more problem codes
  timeoutMs
})

/** An event from a file, or `undefined` if it is damaged. */
export function eventOf(value: unknown): OwnEvent | undefined {
  return event.safeParse(value).data as OwnEvent | undefined
}
