/** The route with the description of all routes, for programs that make clients and tests from it. */
import { z } from 'zod'
import { made } from '../../../src/json/schemas/made.ts'
import { sendJson } from '../../http/reply.ts'
import { type RestRoute, type RouteDescription, route } from '../route.ts'

/** `POST /token`, which every port with users answers, see `../../http/api-server.ts`. */
export const tokenRoute: RouteDescription = {
  method: 'POST',
  path: '/token',
  right: 'read',
  id: 'token',
  summary: 'makes a token for the user of the call',
  answers: made(() => z.object({ token: z.string() }))
}

/** @param all gives the descriptions when they are first asked for, because this route is one of them */
export function descriptionRoute(all: () => readonly RouteDescription[]): RestRoute {
  return route({
    method: 'GET',
    path: '/openapi.json',
    right: 'read',
    id: 'openapi',
    summary: 'describes this API as OpenAPI 3.1',
    answers: made(() => z.looseObject({ openapi: z.string() })),
    answer: async ({ api, signal }, reply) => {
      const version = await api.version({ signal })
      // Most peers are never asked, so this is not loaded when they start.
      const { openApiOf } = await import('../openapi/document.ts')
      sendJson(reply, 200, openApiOf(all(), { version }))
    }
  })
}
