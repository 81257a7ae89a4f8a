/** A route of the REST API as data: its description, and the handler. `routes.ts` lists all of them. */
import type { FastifyReply } from 'fastify'
import type { z } from 'zod'
import type { ReadinessOptions } from '../../src/api/call-options.ts'
import type { Caller, ClusterApi } from '../../src/api/cluster-api.ts'
import type { CallerRights } from '../../src/api/customers.ts'
import type { Described } from '../../src/api/json/fields.ts'
import type { Right } from '../../src/api/rights.ts'
import type { Method, RouteCall } from '../http/paths.ts'
import type { Upstream } from '../kubo/http/upstream.ts'

export interface RestCall<Query extends z.ZodObject = z.ZodObject> extends RouteCall {
  /** The cluster, as this caller may see and change it. */
  readonly api: ClusterApi
  /** It is not restricted to the caller: it is for the deltas of uploads. */
  readonly blocks: Pick<ClusterApi, 'readBlocks' | 'findBlocks'>
  readonly kubo: Pick<Upstream, 'json'>
  readonly canTakePins: (options: ReadinessOptions) => Promise<boolean>
  readonly caller: CallerRights & Pick<Caller, 'allowance'>
  /** The query, parsed by the route's `query` schema. Empty without a schema. */
  readonly options: z.output<Query>
}

/**
 * A schema, or preferably a function that builds it on first use, which keeps schemas out of the peer's start time.
 * The same schemas validate requests, print the tables of the reference, and describe the API in `GET /openapi.json`.
 */
export type Schema<Type extends z.ZodType> = Type | (() => Type)

/** The contract of a route. Validation, the reference and the OpenAPI description are derived from it. */
export interface RouteDescription<Query extends z.ZodObject = z.ZodObject> {
  readonly method: Method
  /** Parameters begin with a colon: `/pins/:cid`. */
  readonly path: string
  /** Checked before the request is read; the cluster checks each call again. `null`: public, even without a password. */
  readonly right: Right | null
  /** What the route does, in a few words. */
  readonly summary: string
  /** Name of the call in generated clients. Default: made from the method and the path. */
  readonly id?: string
  /**
   * The query parameters: schemas from `proxy/options/kinds.ts`, or plain zod schemas that accept a string. Unknown parameters are ignored,
   * because clients of ipfs-cluster send some that have no effect. A near miss of a known one is refused.
   */
  readonly query?: Schema<Query>
  /** The parameters without which the handler fails, although their schemas are optional. OpenAPI marks them as required. */
  readonly required?: readonly string[]
  /** Refuses unknown, empty and repeated parameters, because a filter that is lost would select more. */
  readonly isStrict?: boolean
  /** The JSON document of the response, or of each line of a stream. Without it the response is 204. */
  readonly answers?: Schema<z.ZodType> | Described
  /** The content type of a response that is not JSON. The handler writes it. */
  readonly answerType?: string
  readonly isStream?: boolean
  /** The stream goes on until the client leaves, so it cannot be one list. A client can ask for it as server-sent events. */
  readonly isEndless?: boolean
  /** The request body. Routes without it ignore any body, unless that has options which belong in the query. */
  readonly body?: RequestBody
  /** Response headers that only this route has, with their meanings. */
  readonly headers?: Readonly<Record<string, string>>
  /** Statuses of errors that are special to this route, with their reasons: `404: 'the CID is not pinned'`. `openapi/statuses.ts` has those of all routes. */
  readonly errors?: Readonly<Record<number, string>>
}

export interface RestRoute<Query extends z.ZodObject = z.ZodObject> extends RouteDescription<Query> {
  /** Returns the JSON document, if the route has one. Only the handler of a stream writes to `reply` itself. */
  readonly answer: (call: RestCall<Query>, reply: FastifyReply) => Promise<object | undefined> | Promise<void>
}

export interface RequestBody {
  /** Such as `application/json`. */
  readonly type: string
  readonly description: string
  readonly schema: Schema<z.ZodType> | Described
}

/** Infers the type of `options` from the route's `query` schema. */
export function route<Query extends z.ZodObject>(typed: RestRoute<Query>): RestRoute {
  // The options that `answer` gets are those that the schema beside it has read.
  return typed as unknown as RestRoute
}

export function schemaOf<Type extends z.ZodType>(schema: Schema<Type>): Type {
  return typeof schema === 'function' ? schema() : schema
}
