/** Treats all calls of `ClusterApi` alike, by their declarations. */
import { type ClusterApi, declarations } from '../../../src/api/cluster-api.ts'
import { type Declaration, optionsIndexOf } from '../../../src/api/declaration.ts'

type Args = readonly unknown[]

/** An API whose calls all go to `handle`. It has no member without a declaration. A proxy is cheap enough to make one for each request. */
export function intercepted(handle: (name: keyof ClusterApi, declared: Declaration, args: Args) => unknown): ClusterApi {
  return new Proxy({} as ClusterApi, {
    get: (_, name) => (isCall(name) ? (...args: Args) => handle(name, declarations[name], args) : undefined)
  })
}

export function invoke(api: Partial<ClusterApi>, name: keyof ClusterApi, args: Args): unknown {
  const method = api[name]
  if (method === undefined) throw new Error(`the call ${name} is declared, but not implemented`)
  return Reflect.apply(method, api, args)
}

/** The arguments of a call with changed options, also if the caller has passed none. */
export function withOptions(declared: Declaration, args: Args, change: (options: object) => object): Args {
  const at = optionsIndexOf(declared)
  const changed = [...args]
  changed[at] = change(args[at] ?? {})
  return changed
}

function isCall(name: string | symbol): name is keyof ClusterApi {
  return Object.hasOwn(declarations, name)
}
