/** The methods of the client that follow from the declarations of regular calls. */
import { type ClusterApi, declarations } from '../api/cluster-api.ts'
import { methodAndPathOf, type Regular } from '../api/declaration.ts'
import { queryOf } from '../api/json/options.ts'
import type { Param } from '../api/params.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import { utf8Bytes } from '../text/bytes.ts'
import { parseCid } from '../text/codec.ts'
import type { Cid } from '../types.ts'
import type { Call, HttpCalls } from './calls.ts'
import { type CidInput, withCidText } from './inputs.ts'

type Rest<Name extends keyof ClusterApi> = Parameters<ClusterApi[Name]> extends [unknown, ...infer Others] ? Others : never
type Result<Name extends keyof ClusterApi> = ReturnType<ClusterApi[Name]>

/** The regular calls that take a CID take it in any form. */
interface DeclaredApi extends ClusterApi {
  allocation(cid: CidInput, ...rest: Rest<'allocation'>): Result<'allocation'>
  cancel(cid: CidInput, ...rest: Rest<'cancel'>): Result<'cancel'>
  deny(cid: CidInput, ...rest: Rest<'deny'>): Result<'deny'>
  explain(cid: CidInput, ...rest: Rest<'explain'>): Result<'explain'>
  follow(cid: CidInput, ...rest: Rest<'follow'>): Result<'follow'>
  outsideCopies(cid: CidInput, ...rest: Rest<'outsideCopies'>): Result<'outsideCopies'>
  previewDeny(cid: CidInput, ...rest: Rest<'previewDeny'>): Result<'previewDeny'>
  recover(cid: CidInput, ...rest: Rest<'recover'>): Result<'recover'>
  removeDenyRule(cid: CidInput, ...rest: Rest<'removeDenyRule'>): Result<'removeDenyRule'>
  status(cid: CidInput, ...rest: Rest<'status'>): Result<'status'>
  findBlocks(cids: readonly CidInput[], ...rest: Rest<'findBlocks'>): Result<'findBlocks'>
  pinSizes(cids: readonly CidInput[], ...rest: Rest<'pinSizes'>): Result<'pinSizes'>
  setName(name: string, target: CidInput, options?: Parameters<ClusterApi['setName']>[2]): Result<'setName'>
}

class GeneratedMethods {
  readonly #calls: HttpCalls

  constructor(calls: HttpCalls) {
    this.#calls = calls
  }

  static {
    for (const [name, declared] of Object.entries(declarations)) {
      if (declared.route === null) continue
      const value = function (this: GeneratedMethods, ...inputs: readonly unknown[]): unknown {
        const given = inputs.map(withCidText)
        if (declared.yields === undefined) return resultOf(this.#calls, declared, given)
        const { path, call } = requestOf(declared, given)
        return this.#calls.lines(path, call, declared.yields)
      }
      // These are the attributes of an ordinary method, so that programs can override and mock it.
      Object.defineProperty(GeneratedMethods.prototype, name, { value, writable: true, configurable: true })
    }
  }
}

/**
 * `ClientCalls` extends this class by the irregular calls, and a test checks that none is missing. The type is not a `Pick` of the regular
 * calls, because that would turn methods into properties, which a subclass cannot override by methods.
 */
export const DeclaredClient = GeneratedMethods as unknown as new (calls: HttpCalls) => DeclaredApi

async function resultOf(calls: HttpCalls, declared: Regular, given: readonly unknown[]): Promise<unknown> {
  const { path, call } = requestOf(declared, given)
  return declared.returns ? calls.document(path, call, declared.returns) : calls.perform(path, call)
}

/** The parts of a request that carry parameters. */
interface Draft {
  path: string
  readonly query: URLSearchParams
  body?: AsyncIterable<Uint8Array>
  type?: string
}

function requestOf(declared: Regular, given: readonly unknown[]): { readonly path: string; readonly call: Call } {
  const { args = [], options = {} } = declared
  const { needsPin, endsWithDone, ...hints } = declared.client ?? {}
  const [method, pattern] = methodAndPathOf(declared)
  // The compiler has checked the declaration against the parameters of the method.
  const values = (given[args.length] ?? {}) as Readonly<Record<string, unknown>> & Abortable
  const draft: Draft = { path: pattern, query: new URLSearchParams() }
  for (const [key, param] of Object.entries(options)) write(draft, param, values[key])
  for (const [at, param] of args.entries()) {
    // A required argument is sent even if it is empty, so that the peer refuses it as such.
    if (param.in === 'query' && param.fallback === undefined) draft.query.set(param.name, '')
    write(draft, param, given[at])
  }
  const { path, ...content } = draft
  const call: Call = {
    method,
    ...content,
    ...hints,
    ...(needsPin && { cid: given[0] as Cid }),
    ...(endsWithDone && { isLast: isDone }),
    signal: values.signal
  }
  return { path, call }
}

function write(draft: Draft, param: Param<unknown>, value: unknown): void {
  switch (param.in) {
    case 'path':
      // A text such as "recover" in place of a CID would reach another route.
      draft.path = draft.path.replace(`:${param.name}`, encodeURIComponent(param.name === 'cid' ? parseCid(`${value}`) : `${value}`))
      return
    case 'query': {
      const written = value !== undefined && param.write ? param.write(value) : value
      // A parameter without `write` has a value that `queryOf` takes.
      for (const [name, text] of queryOf({ [param.name]: written as string })) draft.query.set(name, text)
      return
    }
    case 'json':
      draft.body = bytesOfJson(param.codec.write(value))
      return
    case 'binary':
      draft.body = oneChunk(param.write(value))
      draft.type = 'application/octet-stream'
  }
}

export function bytesOfJson(json: unknown): AsyncIterable<Uint8Array> {
  return oneChunk(utf8Bytes(JSON.stringify(json)))
}

async function* oneChunk(bytes: Uint8Array): AsyncIterable<Uint8Array> {
  yield bytes
}

export function isDone({ done }: { readonly done: boolean }): boolean {
  return done
}
