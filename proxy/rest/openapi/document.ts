/** The whole REST API as OpenAPI 3.1, made from its routes. */
import { z } from 'zod'
import { type RouteDescription, schemaOf } from '../route.ts'
import { bodySchemaOf, jsonSchemasOf } from './json-schemas.ts'
import { commonErrors, operationOf, shownPath, tagOf } from './operation.ts'

const introduction = `Pins that are kept in several IPFS nodes. The reference with examples is \`docs/reference/rest-api.md\`.

An answer of several documents is by default a stream with a JSON document on each line, as clients of ipfs-cluster expect it: it begins at once, and can be longer than any memory. The trailer \`X-Stream-Error\` is empty if the stream is complete. Generated clients read whole documents, so this description asks for the other form, \`form=list\`: one JSON list. It is complete if it has an end.`

const errorSchema = z
  .object({ code: z.int().meta({ description: 'the status' }), message: z.string() })
  .meta({ id: 'Error', description: 'What was wrong, and what was expected.' })

/** @param version of the program */
export function openApiOf(
  routes: readonly RouteDescription[],
  { version }: { readonly version: string }
): Readonly<Record<string, unknown>> {
  const schemas: Record<string, z.ZodType> = { error: errorSchema }
  for (const [at, { query, answers, body }] of routes.entries()) {
    if (query) schemas[`${at} query`] = schemaOf(query)
    if (answers) schemas[`${at} answer`] = bodySchemaOf(answers)
    if (body) schemas[`${at} body`] = bodySchemaOf(body.schema)
  }
  const { byKey, components } = jsonSchemasOf(schemas)
  const paths: Record<string, Record<string, object>> = {}
  for (const [at, route] of routes.entries()) {
    const [query, answer, body] = ['query', 'answer', 'body'].map(what => byKey[`${at} ${what}`])
    const operation = operationOf(route, { query, answer, body })
    const path = (paths[shownPath(route.path)] ??= {})
    path[route.method.toLowerCase()] = operation
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'flotilla',
      version,
      description: introduction,
      license: { name: 'Apache-2.0 OR MIT', identifier: 'Apache-2.0 OR MIT' }
    },
    servers: [{ url: '/', description: 'the peer that has sent this description' }],
    // Without users in the configuration the API needs neither.
    security: [{ basic: [] }, { bearer: [] }, {}],
    tags: [...new Set(routes.map(({ path }) => tagOf(path)))].map(name => ({ name })),
    paths,
    components: {
      schemas: components,
      responses: commonErrors(),
      securitySchemes: {
        basic: { type: 'http', scheme: 'basic' },
        bearer: { type: 'http', scheme: 'bearer', description: 'a token from `POST /token`' }
      }
    }
  }
}
