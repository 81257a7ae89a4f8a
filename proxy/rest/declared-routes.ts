/** The routes that follow from the declarations of regular calls in `src/api`. */
import type { FastifyReply } from 'fastify'
import { z } from 'zod'
import { declarations } from '../../src/api/cluster-api.ts'
import { type CallAccess, methodAndPathOf, type Regular } from '../../src/api/declaration.ts'
import type { Json } from '../../src/api/json/fields.ts'
import { type BinaryBody, consistency, type JsonBody, type Param, type QueryParam } from '../../src/api/params.ts'
import { ClusterError, invalid } from '../../src/errors.ts'
import { isOfBrowser } from '../http/host-names.ts'
import { asksForList, sendFollowed, sendLines } from '../http/reply.ts'
import { declaredOption } from '../options/kinds.ts'
import { lazy } from '../options/lazy-schema.ts'
import { refuseIgnoredFields } from './ignored-fields.ts'
import { boundedChunks, readJsonBody } from './json-body.ts'
import type { RequestBody, RestCall, RestRoute } from './route.ts'

type Body = JsonBody<unknown> | BinaryBody<unknown>

export const declaredRoutes: readonly RestRoute[] = Object.entries(declarations).flatMap(([name, declared]) =>
  declared.route === null ? [] : [routeOf(name, declared)]
)

function routeOf(name: string, declared: CallAccess & Regular): RestRoute {
  const { right, doc, args = [], options = {}, returns, yields, isStrict, isUncached } = declared
  const [method, path] = methodAndPathOf(declared)
  const params = [...args, ...Object.values(options)]
  const inQuery = params.filter(param => param.in === 'query')
  const body = params.find(param => param.in === 'json' || param.in === 'binary')
  return {
    method,
    path,
    right,
    summary: doc.text,
    ...doc.notes,
    ...(inQuery.length > 0 && { query: lazy(() => querySchemaOf(inQuery)) }),
    required: inQuery.filter(param => isRequired(param, args)).map(param => param.name),
    ...(isStrict && { isStrict }),
    ...(body && { body: describeBody(body) }),
    ...(returns && { answers: returns }),
    ...(yields && { answers: yields, isStream: true }),
    async answer(call, reply) {
      const content = body && (await readBody(body, call.body, inQuery))
      if (isUncached) protectKeys(reply)
      // The compiler has checked the arguments and the result of the declaration against the method.
      const result = Reflect.get(call.api, name).apply(call.api, argumentsOf(declared, call, content))
      const isFollowed = call.options.follow === true && reply.request.method !== 'HEAD' && !asksForList(reply)
      const value = await (yields ? (isFollowed ? sendFollowed : sendLines)(reply, result, item => yields.write(item) as Json) : result)
      return returns?.write(value)
    }
  }
}

/** The dashboard needs no keys, so even a page that looks like it gets none. @throws ClusterError `unauthorized` */
function protectKeys(reply: FastifyReply): void {
  if (isOfBrowser(reply.request.raw.headers))
    throw new ClusterError(
      { code: 'unauthorized', isKnown: true },
      'this answer can contain private keys, so no browser gets it: run "flotilla backup create"'
    )
  reply.header('cache-control', 'no-store')
}

function querySchemaOf(params: readonly QueryParam<unknown>[]): z.ZodObject {
  return z.object(Object.fromEntries(params.map(param => [param.name, declaredOption(param)])))
}

function isRequired(param: QueryParam<unknown>, args: readonly Param<unknown>[]): boolean {
  return param.doc.notes?.isRequired ?? (args.includes(param) && param.fallback === undefined)
}

function describeBody(body: Body): RequestBody {
  const description = body.doc.text
  if (body.in === 'json') return { type: 'application/json', description, schema: body.codec }
  const type = 'application/octet-stream'
  return { type, description, schema: () => z.string().meta({ contentMediaType: type }) }
}

async function readBody(body: Body, bytes: AsyncIterable<Uint8Array>, inQuery: readonly QueryParam<unknown>[]): Promise<unknown> {
  if (body.in === 'binary') return body.read(Buffer.concat(await boundedChunks(bytes, body.limit)))
  const json = await readJsonBody(bytes, body.limit)
  refuseIgnoredFields(json, body.codec, { parameters: inQuery.map(({ name }) => name) })
  return body.codec.read(json, 'body')
}

/** @param content the value of the body @throws ClusterError `invalid` */
function argumentsOf({ args = [], options = {}, takesReader }: Regular, call: RestCall, content: unknown): readonly unknown[] {
  const read = (param: Param<unknown>): unknown => {
    if (param.in === 'path') return param.read(call.params[param.name] ?? '')
    if (param.in !== 'query') return content
    const given = param === consistency ? call.consistency : call.options[param.name]
    const value = given === undefined ? param.fallback : given
    if (value === undefined && isRequired(param, args)) throw invalid(`parameter ${param.name} is missing`)
    return value
  }
  const positional = args.map(read)
  const named = Object.fromEntries(Object.entries(options).map(([key, param]) => [key, read(param)]))
  return [...positional, { ...named, signal: call.signal, ...(takesReader && { reader: call.reader }) }]
}
