/** The responses that the gateway gives by itself. */
import type { FastifyReply } from 'fastify'
import { refuse, sendError, textErrors } from '../http/reply.ts'

/** A request that is not served, with a status that only the gateway has. */
export class Refusal extends Error {
  override readonly name = 'Refusal'
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

export interface Redirect {
  readonly kind: 'redirect'
  readonly status: number
  readonly location: string
}

const retryAfterSeconds = 5

/** No cache keeps a refusal, because a pin or a deny rule may change it at any time. Every page may read it, as it may read content. */
export function sendRefusal(reply: FastifyReply, error: unknown): void {
  reply.raw.setHeader('Access-Control-Allow-Origin', '*').setHeader('Cache-Control', 'no-store')
  // The message may repeat a part of the URL.
  reply.raw.setHeader('X-Content-Type-Options', 'nosniff')
  if (!(error instanceof Refusal)) return sendError(reply, error, textErrors)
  if (error.status === 503) reply.raw.setHeader('Retry-After', retryAfterSeconds)
  refuse(reply, textErrors, error.status, error.message)
}

/** For a caller that treats what is not served as absent. A refusal that may pass in a moment is thrown again. */
export function ignoreFinalRefusal(error: unknown): undefined {
  if (!(error instanceof Refusal) || error.status === 503) throw error
}
