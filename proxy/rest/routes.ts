/** All routes of the REST API except `POST /add`. Each parses its options and makes one call. Decisions belong behind `ClusterApi`. */

import type { FastifyInstance } from 'fastify'
import { errorToJson } from '../../src/api/json/fault.ts'
import type { Json } from '../../src/api/json/fields.ts'
import { requireRight } from '../../src/api/rights.ts'
import type { RequestCallers } from '../http/callers.ts'
import { addPath, type Handler, type Method, withRawBodies } from '../http/paths.ts'
import { type ErrorForm, restErrors, sendEmpty, sendJson } from '../http/reply.ts'
import { readOptions, refuseDryRun, refuseIgnored, refuseNearMisses } from '../options/read-options.ts'
import { uploadRoute } from './add-options.ts'
import { declaredRoutes } from './declared-routes.ts'
import { refuseOptionsInBody } from './ignored-fields.ts'
import { type RestCall, type RestRoute, type RouteDescription, schemaOf } from './route.ts'
import { blockRoutes } from './routes/blocks.ts'
import { bulkChangeRoutes } from './routes/bulk-changes.ts'
import { descriptionRoute, tokenRoute } from './routes/description.ts'
import { feedRoutes } from './routes/feed.ts'
import { filesRoute } from './routes/files.ts'
import { healthRoutes } from './routes/health.ts'
import { leafRoutes } from './routes/leaves.ts'
import { nameRoutes } from './routes/names.ts'
import { peerRoutes } from './routes/peers.ts'
import { pinRoutes } from './routes/pins.ts'
import { requestRoutes } from './routes/requests.ts'
import { stateRoutes } from './routes/state.ts'
import { tokenRoutes } from './routes/tokens.ts'
import { trashRoutes } from './routes/trash.ts'

export const routes: readonly RestRoute[] = [
  ...pinRoutes,
  ...requestRoutes,
  ...bulkChangeRoutes,
  ...trashRoutes,
  ...nameRoutes,
  ...healthRoutes,
  ...feedRoutes,
  ...peerRoutes,
  ...stateRoutes,
  ...blockRoutes,
  ...leafRoutes,
  filesRoute,
  ...tokenRoutes,
  ...declaredRoutes,
  descriptionRoute(() => described)
]

/** Including the routes that are registered elsewhere. */
export const described: readonly RouteDescription[] = [...routes, uploadRoute, tokenRoute]

/** Applications have always sent bodies to these calls of ipfs-cluster, which ignores them. None removes anything. */
const ignoringBodies = [':cid', 'ipfs/*', 'ipns/*', 'ipld/*', ':cid/recover', 'recover'].map(path => `POST /pins/${path}`)

/** The header `Allow` has this order, also if some routes of a path are declared and others are written by hand. */
const methodOrder: readonly Method[] = ['GET', 'POST', 'DELETE']

export function addRoutes(
  app: FastifyInstance,
  { api, kubo, callers, canTakePins }: Pick<RestCall, 'api' | 'kubo' | 'canTakePins'> & { callers: RequestCallers }
): void {
  const handlerOf =
    ({ method, path, right, query, answers, answerType, isStream, isStrict, answer }: RestRoute): Handler =>
    async (call, reply) => {
      const caller = right === null ? undefined : await callers.of(reply.request.raw, api)
      // The cluster's own check comes only with the call, after the body has been read.
      if (caller !== undefined && right !== null) requireRight(caller, right)
      const { author: { name } = { name: '' }, may = 'administer', prefix = '', allowance } = caller ?? {}
      const schema = query && schemaOf(query)
      if (isStrict) refuseIgnored(schema, call.query)
      // The answer of a health check must not depend on what a balancer appends to it.
      else if (right !== null) refuseNearMisses(schema, call.query)
      if (!isStrict && method !== 'GET' && !path.endsWith('/trial')) refuseDryRun(schema, call.query)
      if (schema !== undefined && !ignoringBodies.includes(`${method} ${path}`)) refuseOptionsInBody(reply.request.body, schema, call.query)
      const options = schema ? readOptions(schema, call.query) : {}
      const document = await answer(
        {
          ...call,
          api: caller?.api ?? api,
          blocks: api,
          kubo,
          canTakePins,
          caller: { name, may, prefix, ...(allowance && { allowance }) },
          options
        },
        reply
      )
      if (answers === undefined) sendEmpty(reply)
      else if (!isStream && answerType === undefined) sendJson(reply, 200, document as Json) // such a route returns its document
    }
  for (const [path, ofPath] of Map.groupBy(routes, ({ path }) => path)) {
    const sorted = ofPath.toSorted((one, other) => methodOrder.indexOf(one.method) - methodOrder.indexOf(other.method))
    const handlers = Object.fromEntries(sorted.map(route => [route.method, handlerOf(route)]))
    if (ofPath.some(({ body }) => body !== undefined)) withRawBodies(app, scope => addPath(scope, path, handlers))
    else addPath(app, path, handlers, path === '/pins' ? wrongPortErrors : restErrors)
  }
}

/** `POST /pins` belongs to the pinning service. Its clients, such as `ipfs pin remote`, show only the field `error`. */
const wrongPortErrors: ErrorForm = {
  type: restErrors.type,
  body(status, message) {
    const details = 'This is the REST API: the pinning service has another port, by default 9097'
    return `${JSON.stringify({ ...errorToJson(status, `${message}. ${details}`), error: { reason: 'WRONG_PORT', details } })}\n`
  }
}
