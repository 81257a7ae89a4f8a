/** `GET /openapi.json`, from which programs generate clients and tests. */
import { z } from 'zod'
import { lazy } from '../../options/lazy-schema.ts'
import { type RestRoute, type RouteDescription, route } from '../route.ts'

/** Describes `POST /token`, which `../../http/api-server.ts` serves on every port with users. */
export const tokenRoute: RouteDescription = {
  method: 'POST',
  path: '/token',
  right: 'read',
  id: 'token',
  summary: 'makes a token for the user of the call',
  answers: lazy(() => z.object({ token: z.string() }))
}

/** @param all a function, because this route is itself one of the described routes */
export function descriptionRoute(all: () => readonly RouteDescription[]): RestRoute {
  return route({
    method: 'GET',
    path: '/openapi.json',
    right: 'read',
    id: 'openapi',
    summary: 'describes this API as OpenAPI 3.1',
    answers: lazy(() => z.looseObject({ openapi: z.string() })),
    answer: async ({ api, signal }) => {
      const version = await api.version({ signal })
      // Loaded on demand: most peers never get this request.
      const { openApiOf } = await import('../openapi/document.ts')
      return openApiOf(all(), { version })
    }
  })
}
