/** The route by which programs and the dashboard find pins among many. */
import { pinsPageToJson } from '../../../src/json/pin-query.ts'
import { pinsPageJson } from '../../../src/json/schemas/pin-query.ts'
import { sendJson } from '../../http/reply.ts'
import { pinQuery, pinQueryOf } from '../options/pin-query.ts'
import { type RestRoute, route } from '../route.ts'

export const findingRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/pins/page',
    right: 'read',
    summary: 'shows a page of the pins, with search, total, sizes and the status of each copy',
    query: pinQuery,
    answers: pinsPageJson,
    answer: async ({ api, options, signal, reader }, reply) =>
      sendJson(reply, 200, pinsPageToJson(await api.findPins({ ...pinQueryOf(options), signal, reader }), pinQueryOf(options)))
  })
]
