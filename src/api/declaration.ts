/**
 * A call of `ClusterApi` as data. Its authorization follows from the declaration (`cluster/features/customers`). For a regular call, so do the
 * route with its OpenAPI operation (`proxy/rest/declared-routes.ts`) and the method of the client (`src/client/declared-client.ts`).
 */
import type { Doc } from './descriptions.ts'
import type { Codec } from './json/fields.ts'
import type { Param } from './params.ts'
import type { Right } from './rights.ts'

/** One declaration for each method of `Api`. The compiler checks it against the method, whose last parameter must be its options. */
export type Declarations<Api extends Record<keyof Api, (...args: never[]) => unknown>> = {
  readonly [Name in keyof Api]: Required<Parameters<Api[Name]>> extends [...infer Args, infer Options]
    ? AccessFor<NonNullable<Options>> & (RegularFor<Args, NonNullable<Options>, ReturnType<Api[Name]>> | Irregular<Args['length']>)
    : never
}

/** The declaration of any call. */
export type Declaration = CallAccess & (Regular | Irregular)

export interface CallAccess {
  readonly right: Right
  /**
   * What a customer gets, which is a token with a prefix.
   * - `refused`: the call is about the whole cluster.
   * - `scoped`: the options get the `scope` of the token, and the implementation must keep to it.
   * - `filtered`: the method of the same name in `OwnPins` answers.
   * - `unfiltered`: the call reveals nothing about other owners.
   */
  readonly customers: 'refused' | 'scoped' | 'filtered' | 'unfiltered'
  /** The options get the caller as `author`. */
  readonly isSigned?: true
  /** The options also get the caller's right as `may`, because some of them need a higher one. */
  readonly takesRight?: true
  /** The result is a stream that can last for hours, so the token is checked again for each item. */
  readonly isEndless?: true
  /** The first argument is such a stream. */
  readonly hasEndlessInput?: true
}

/** A call with one route, which reads the parameters, makes the call, and answers with JSON. */
export interface Regular extends Route {
  /** The arguments before the options. */
  readonly args?: readonly Param<unknown>[]
  /** The options that HTTP carries, by their names in the method. */
  readonly options?: Readonly<Record<string, Param<unknown>>>
  /** The codec of a promised result. A call without a result has the status 204. */
  readonly returns?: ResultCodec
  /** The codec of the items of a stream. */
  readonly yields?: ResultCodec
}

type ResultCodec = Omit<Codec<unknown>, 'write'> & { write(value: unknown): object }

type Method = 'GET' | 'POST' | 'DELETE'

interface Route {
  /** Parameters in the path begin with a colon: `DELETE /tokens/:name`. */
  readonly route: `${Method} /${string}`
  /** What the call does, in a few words. */
  readonly doc: Doc<RouteNotes>
  /** The server refuses unknown, empty and repeated parameters instead of ignoring them. */
  readonly isStrict?: true
  /** The answer may contain keys, so no cache may store it, and no browser gets it. */
  readonly isUncached?: true
  /** The options get the `reader`, so that the call counts towards the limit on concurrent lists. */
  readonly takesReader?: true
  readonly client?: ClientHints
}

interface RouteNotes {
  /** The name of the call in generated clients. Default: made from the method and the path. */
  readonly id?: string
  /** The errors that are special to this call, by status: `404: 'the CID is not pinned'`. */
  readonly errors?: Readonly<Record<number, string>>
}

interface ClientHints {
  /** The response may take hours to begin, so there is no timeout. */
  readonly isLong?: true
  /** The same for the time between two of its items. */
  readonly mayPause?: true
  /** The call is idempotent although its method is not `GET`, so it may be repeated on another peer. */
  readonly isRepeatable?: true
  /** A plain 404, as ipfs-cluster sends it, means that the first argument is not pinned. */
  readonly needsPin?: true
  /** A stream whose last item has `done` is complete, even if a proxy has dropped the trailers. */
  readonly endsWithDone?: true
}

/** A call whose routes in `proxy/rest/routes`, if it has any, and whose method in `ClientCalls` are written by hand. */
interface Irregular<OptionsAt = number> {
  readonly route: null
  /** The index of the options among the arguments. */
  readonly optionsAt: OptionsAt
}

/** A call with an `author` must be signed, and only one with a `scope` can be scoped. */
type AccessFor<Options> = CallAccess &
  ('author' extends keyof Options ? { readonly isSigned: true } : { readonly isSigned?: never }) &
  ('scope' extends keyof Options ? unknown : { readonly customers: Exclude<CallAccess['customers'], 'scoped'> })

type RegularFor<Args, Options, Result> = Route & ArgsFor<Args> & OptionsFor<Options> & ResultFor<Result>

type ArgsFor<Args> = Args extends [] ? { readonly args?: never } : { readonly args: { readonly [At in keyof Args]: Param<Args[At]> } }

/** The options that the server or the cluster sets must never come from a request. */
type OptionsFor<Options> = {
  readonly options?: {
    readonly [Key in keyof Options]?: Key extends 'author' | 'scope' | 'signal' | 'reader' ? never : Param<Exclude<Options[Key], undefined>>
  }
}

type ResultFor<Result> =
  Result extends AsyncIterable<infer Item>
    ? { readonly yields: Codec<Item, object> }
    : Result extends Promise<void>
      ? { readonly returns?: never }
      : { readonly returns: Codec<Awaited<Result>, object> }

export function optionsIndexOf(call: Declaration): number {
  return call.route === null ? call.optionsAt : (call.args?.length ?? 0)
}

export function methodAndPathOf({ route }: Regular): readonly [Method, string] {
  return route.split(' ') as [Method, string] // the type of `route` has this form
}
