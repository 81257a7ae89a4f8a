/** Registers a path with its handlers, and refuses all other methods. */
import type { ServerResponse } from 'node:http'
import type { FastifyInstance, FastifyReply } from 'fastify'
import type { Consistency, Reader } from '../../src/api/call-options.ts'
import { type Query, readConsistency } from '../../src/api/json/options.ts'
import { SocketReader } from './reader.ts'
import { type ErrorForm, refuse, restErrors } from './reply.ts'
import { logOf } from './request-log.ts'

type Route = { Params: Readonly<Record<string, string>>; Querystring: Query }
export interface RouteCall {
  readonly params: Readonly<Record<string, string>>
  readonly query: Query
  /** How recent the data of a read must be. */
  readonly consistency: Consistency
  /** Unread body of the request. Empty if the route ignores bodies. */
  readonly body: AsyncIterable<Uint8Array>
  /** Aborts when the client leaves before it has the whole response. */
  readonly signal: AbortSignal
  readonly reader: Reader
}
export type Handler = (call: RouteCall, reply: FastifyReply) => Promise<void> | void
export type Method = 'GET' | 'POST' | 'DELETE'

const methods = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS']

/** A `GET` handler also serves `HEAD`, for which Node drops the body. Methods without a handler get 405 and an `Allow` header. */
export function addPath(app: FastifyInstance, url: string, handlers: Partial<Record<Method, Handler>>, form: ErrorForm = restErrors): void {
  const all = Object.entries(handlers).flatMap(([method, handler]) =>
    (method === 'GET' ? ['GET', 'HEAD'] : [method]).map(name => [name, handler] as const)
  )
  const allowed = all.map(([method]) => method)
  for (const [method, handler] of all) {
    app.route<Route>({
      method,
      url,
      async handler({ params, query, headers, raw }, reply) {
        const consistency = method === 'GET' || method === 'HEAD' ? readConsistency(query, headers['x-flotilla-consistency']) : 'local'
        const reader = new SocketReader(raw.socket, run => reply.raw.once('close', run))
        try {
          await handler({ params, query, consistency, body: raw, signal: disconnectSignal(reply.raw), reader }, reply)
        } catch (error) {
          // Fastify sends the error unless the response has begun. Then it must be destroyed, or the client would wait forever.
          if (!reply.sent) throw error
          logOf(raw, reply.raw).error({ err: error }, 'response aborted')
          reply.raw.destroy()
        }
      }
    })
  }
  app.route({
    method: methods.filter(method => !allowed.includes(method)),
    url,
    handler(request, reply) {
      reply.raw.setHeader('Allow', allowed.join(', '))
      refuse(reply, form, 405, `${request.method} is not possible here: only ${allowed.join(', ')}`)
    }
  })
}

/** Registers routes that read their request bodies as streams. Fastify consumes and discards the bodies of all other routes. */
export function withRawBodies(app: FastifyInstance, addRoutes: (scope: FastifyInstance) => void): void {
  app.register(async scope => {
    scope.removeAllContentTypeParsers()
    scope.addContentTypeParser('*', (_request, _body, done) => done(null))
    addRoutes(scope)
  })
}

/** Aborts when the client disconnects early. Fastify's own signal listens to the request, which emits nothing once it has been read. */
export function disconnectSignal(response: ServerResponse): AbortSignal {
  const disconnected = new AbortController()
  response.on('close', () => {
    if (!response.writableFinished) disconnected.abort(new Error('the client is gone'))
  })
  return disconnected.signal
}
