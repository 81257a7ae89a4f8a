/** One route as an operation of OpenAPI: its parameters, its body, and each status that it can answer. */
import { trailerLineHeader } from '../../../src/api/json/fault.ts'
import type { OptionNotes } from '../../options/kinds.ts'
import { notesOf } from '../../options/read-options.ts'
import { type RouteDescription, schemaOf } from '../route.ts'
import type { JsonSchema } from './json-schemas.ts'
import { errorStatuses, generalErrorsOf } from './statuses.ts'

interface OperationSchemas {
  /** An object with the options. */
  readonly query: JsonSchema | undefined
  readonly answer: JsonSchema | undefined
  readonly body: JsonSchema | undefined
}

/** Parameters in paths. */
const pathParameters: Readonly<Record<string, { readonly description: string; readonly example: string }>> = {
  cid: { description: 'a CID', example: 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy' },
  path: { description: 'the rest of the path', example: 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy' },
  peer: { description: 'the id of a peer', example: '12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN' },
  id: { description: 'the id of an invitation', example: '3f9a5c02' },
  request: { description: 'the id of a request', example: 'base' },
  owner: { description: 'the name of a token with a prefix', example: 'alice' },
  name: { description: 'a name', example: 'freespace' }
}

export function operationOf(route: RouteDescription, { query, answer, body }: OperationSchemas): object {
  const { method, path, summary, right, isStream = false } = route
  return {
    operationId: route.id ?? idOf(method, path),
    tags: [tagOf(path)],
    summary,
    ...(right === null && { security: [] }),
    parameters: [...pathParametersOf(path), ...optionsOf(route, query), ...(isStream && !route.isEndless ? [listForm] : [])],
    ...(route.body && {
      requestBody: { required: true, description: route.body.description, content: { [route.body.type]: { schema: body ?? {} } } }
    }),
    responses: { ...successOf(route, answer), ...errorResponsesOf(route) }
  }
}

/** As the reference writes paths: `/pins/{cid}`. */
export function shownPath(path: string): string {
  return path.replace(/:(\w+)/g, '{$1}').replace('*', '{path}')
}

/** The first segment of the path. */
export function tagOf(path: string): string {
  return /\w+/.exec(path)?.[0] ?? 'api'
}

/** Such as `get_pins_cid_progress`. */
function idOf(method: string, path: string): string {
  return [method.toLowerCase(), ...(path.replace('*', 'path').match(/\w+/g) ?? [])].join('_')
}

function pathParametersOf(path: string): readonly object[] {
  return [...shownPath(path).matchAll(/\{(\w+)\}/g)].map(([, name = '']) => ({
    name,
    in: 'path',
    required: true,
    schema: { type: 'string' },
    ...pathParameters[name]
  }))
}

function optionsOf({ query, required = [] }: RouteDescription, json: JsonSchema | undefined): readonly object[] {
  if (query === undefined || json === undefined) return []
  const { shape } = schemaOf(query)
  return Object.entries(json.properties ?? {}).map(([name, schema]) => {
    const notes = notesOf(shape[name])
    if (notes.prefix !== undefined) return entriesOf(name, { ...notes, prefix: notes.prefix })
    const { description: _, ...type } = schema as JsonSchema
    const isRequired = required.includes(name) || json.required?.includes(name)
    return { name, in: 'query', ...(isRequired && { required: true }), description: textOf(notes), schema: type }
  })
}

/** Options with a common prefix, as an exploded object: each field is a query parameter of its own. */
function entriesOf(name: string, { description, prefix }: OptionNotes & { readonly prefix: string }): object {
  // Generators ignore `patternProperties`, and would allow no field without `additionalProperties`.
  const schema = {
    type: 'object',
    patternProperties: { [`^${prefix}.+`]: { type: 'string' } },
    propertyNames: { pattern: `^${prefix}.+` },
    additionalProperties: { type: 'string' }
  }
  return { name, in: 'query', description: `\`${prefix}KEY\`: ${description}`, style: 'form', explode: true, schema }
}

function textOf({ description = 'has no effect: clients of ipfs-cluster may send it', absent, otherNames }: OptionNotes): string {
  return [
    description,
    ...(absent === undefined ? [] : [`Without it: ${absent}.`]),
    ...(otherNames === undefined ? [] : [`Also ${otherNames.map(name => `\`${name}\``).join(', ')}.`])
  ].join('\n\n')
}

/** Required only of generated clients. Others get JSON lines without it. */
const listForm = {
  name: 'form',
  in: 'query',
  required: true,
  description: 'one JSON list. Without this option the answer is a stream with a document on each line, and 204 if there is none.',
  schema: { type: 'string', enum: ['list'] }
}

function successOf(
  { answers, answerType = 'application/json', isStream = false, isEndless = false, headers = {} }: RouteDescription,
  answer: JsonSchema | undefined
): object {
  if (answers === undefined) return { 204: { description: 'done' } }
  const responseHeaders = Object.entries(headers).map(([name, description]) => [name, { description, schema: { type: 'string' } }])
  if (isEndless) {
    const content = { 'application/json': { schema: answer }, 'text/event-stream': { schema: { type: 'string' } } }
    return { 200: { description: 'a stream without an end, with a document on each line or in each event', content } }
  }
  const schema = isStream ? { type: 'array', items: answer } : answer
  return {
    200: {
      description: isStream
        ? `one list. As a stream of lines, it has the trailer \`X-Stream-Error\`; with the header \`${trailerLineHeader}\`, also as its last line`
        : 'the answer',
      ...(responseHeaders.length > 0 && { headers: Object.fromEntries(responseHeaders) }),
      content: { [answerType]: { schema } }
    },
    ...(isStream && { 204: { description: 'a stream without any line' } })
  }
}

const errorContent = { 'application/json': { schema: { $ref: '#/components/schemas/Error' } } }
const errorHeaders: Readonly<Record<string, object>> = {
  401: { 'WWW-Authenticate': { description: 'what the API accepts', schema: { type: 'string' } } },
  429: { 'Retry-After': { description: 'seconds after which to repeat the call', required: true, schema: { type: 'integer', minimum: 1 } } }
}

/** Errors that many routes have are components. */
export function commonErrors(): object {
  return Object.fromEntries(Object.entries(errorStatuses).map(([status, { meaning }]) => [`Error${status}`, errorOf(status, meaning)]))
}

function errorOf(status: string, description: string): object {
  return { description, ...(errorHeaders[status] && { headers: errorHeaders[status] }), content: errorContent }
}

function errorResponsesOf(route: RouteDescription): object {
  const general = generalErrorsOf(route).map(status => [status, { $ref: `#/components/responses/Error${status}` }])
  const special = Object.entries(route.errors ?? {}).map(([status, reason]) => [status, errorOf(status, reason)])
  return Object.fromEntries([...general, ...special])
}
