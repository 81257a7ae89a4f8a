/**
 * Typed calls between peers. One definition gives the call, its handler, and the shortcut that calls this peer without the network.
 *
 *     const size = endpoint('repo/size', { request: z.boolean(), response: tuple({ bytes: z.number() }), timeoutMs: 5_000 })
 *     size.serve(rpc, isSizeOnly => kubo.size(isSizeOnly))
 *     const { bytes } = await size.call(rpc, peer, true, { signal })
 *
 * Members trust each other, but a peer may have a bug, so everything that arrives is validated. The format of a released endpoint never
 * changes: a new format gets a new name, so that two versions work together during a rolling upgrade.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { invalid, messageOf } from '../../src/errors.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { CallHandler, Rpc } from './rpc.ts'

/** Converts a message to and from its bytes. `decode` throws if they are malformed. */
export interface Codec<T> {
  encode(value: T): Uint8Array
  decode(payload: Uint8Array): T
}

/** A schema means CBOR. It runs in both directions, so it converts with `z.codec`, never with `transform`. */
type Format = z.ZodType | Codec<unknown>

/** The value that a format describes, read-only at every depth. */
export type Decoded<F> = F extends z.ZodType ? Immutable<z.output<F>> : F extends Codec<infer T> ? T : never
type Immutable<T> = T extends string | number | bigint | Uint8Array | ((...args: never) => unknown)
  ? T
  : T extends ReadonlyMap<infer K, infer V>
    ? ReadonlyMap<K, Immutable<V>>
    : { readonly [K in keyof T]: Immutable<T[K]> }

export interface Definition<Request, RequestFormat, ResponseFormat> {
  readonly request: RequestFormat
  readonly response: ResponseFormat
  /** Time limit for the response of another peer. `null`: only the caller's signal ends the call. */
  readonly timeoutMs: number | null | ((request: Request) => number)
  /** Peers that know the secret may call it even if they are not members. */
  readonly isOpen?: boolean
}

/** `signal` aborts when the caller gives up, or its connection is lost. */
export type Handler<Request, Response> = (
  request: Request,
  context: { readonly from: PeerId; readonly signal: AbortSignal }
) => Response | Promise<Response>

export type Caller = Pick<Rpc, 'self' | 'call'>

/** A schema reports every malformed item, so its error can be much longer than the request. */
const reasonLengthMax = 500

/** Every endpoint of the loaded modules, so that a test can fuzz all decoders. */
export const endpoints: Pick<Endpoint<unknown, unknown>, 'name' | 'request' | 'response'>[] = []

export function endpoint<RequestFormat extends Format, ResponseFormat extends Format>(
  name: string,
  definition: Definition<Decoded<RequestFormat>, RequestFormat, ResponseFormat>
): Endpoint<Decoded<RequestFormat>, Decoded<ResponseFormat>> {
  const defined = new Endpoint<Decoded<RequestFormat>, Decoded<ResponseFormat>>(name, definition)
  endpoints.push(defined)
  return defined
}

export class Endpoint<Request, Response> {
  readonly name: string
  readonly request: Codec<Request>
  readonly response: Codec<Response>
  readonly #definition: Definition<Request, Format, Format>
  /** Keyed by the peer's `Rpc`, because tests run several peers in one process. */
  readonly #handlers = new WeakMap<object, Handler<Request, Response>>()

  constructor(name: string, definition: Definition<Request, Format, Format>) {
    this.name = name
    this.request = codecOf(definition.request)
    this.response = codecOf(definition.response)
    this.#definition = definition
  }

  /** Answers other peers, and this peer's own calls through the same `rpc`. A malformed request is refused as `invalid`. */
  serve(rpc: Pick<Rpc, 'handle'>, handler: Handler<Request, Response>): void {
    const serve: CallHandler = async (from, payload, options) => {
      // The signal is created on first use, and most handlers do not need it.
      const context = {
        from,
        get signal() {
          return options.signal
        }
      }
      return this.response.encode(await handler(this.#decodeRequest(payload), context))
    }
    rpc.handle(this.name, serve, { open: this.#definition.isOpen ?? false })
    this.#handlers.set(rpc, handler)
  }

  /**
   * Calls `peer`. If that is this peer, the handler runs directly: nothing is encoded, and there is no time limit.
   *
   * @throws the errors of `Rpc.call`; a `TimeoutError`; an error if the response is malformed
   */
  async call(rpc: Caller, peer: PeerId, request: Request, { signal }: Abortable = {}): Promise<Response> {
    if (peer === rpc.self) {
      const handler = this.#handlers.get(rpc)
      if (handler === undefined) throw new Error(`this peer does not serve ${this.name} yet`)
      return handler(request, { from: peer, signal: signal ?? new AbortController().signal })
    }
    const { timeoutMs } = this.#definition
    using limit = new AbortScope([signal], { ms: typeof timeoutMs === 'function' ? timeoutMs(request) : timeoutMs })
    return this.response.decode(await rpc.call(peer, this.name, this.request.encode(request), { signal: limit.signal }))
  }

  /** Like `call`, but any failure gives the result of `fallback`. @throws only the reason of `signal`, and the errors of `fallback` */
  async callOr<Fallback>(
    rpc: Caller,
    peer: PeerId,
    request: Request,
    { signal, fallback }: Abortable & { readonly fallback: (error: unknown) => Fallback | Promise<Fallback> }
  ): Promise<Response | Fallback> {
    try {
      return await this.call(rpc, peer, request, { signal })
    } catch (error) {
      signal?.throwIfAborted()
      return fallback(error)
    }
  }

  #decodeRequest(payload: Uint8Array): Request {
    try {
      return this.request.decode(payload)
    } catch (error) {
      throw invalid(`malformed request for ${this.name}: ${messageOf(error).slice(0, reasonLengthMax)}`, error)
    }
  }
}

/** An empty payload. Its content is ignored on arrival. */
export const empty: Codec<null> = { encode: () => new Uint8Array(), decode: () => null }

/** Calls `peer/id` and ignores the response. Its error tells whether the other peer belongs to another cluster, or refuses this one. */
export const clusterProbe = endpoint('peer/id', { request: empty, response: empty, timeoutMs: null })

export const bytes = z.custom<Uint8Array>(value => value instanceof Uint8Array)

export const uint = z.int().nonnegative()

/** A CID, sent in binary form. */
export const binaryCid = converted(bytes, { decode: cidFromBytes, encode: (cid: Cid) => cidBytes(cid) })

/** An object, sent as the array of its values in the order of `fields`. The names are not sent. */
export function tuple<Fields extends Record<string, z.ZodType>>(fields: Fields): z.ZodType<{ [K in keyof Fields]: z.output<Fields[K]> }> {
  const names = Object.keys(fields)
  // The casts only restate that `names` and the values have the order of `fields`.
  return converted(z.tuple(Object.values(fields) as [z.ZodType]), {
    decode: values => {
      const object: Record<string, unknown> = {}
      for (const [index, name] of names.entries()) object[name] = values[index]
      return object as { [K in keyof Fields]: z.output<Fields[K]> }
    },
    encode: object => names.map(name => object[name]) as never
  })
}

/** A `Map`, sent as an array of pairs. */
export function pairs<K, V>(key: z.ZodType<K>, value: z.ZodType<V>, sizeMax = Number.MAX_SAFE_INTEGER): z.ZodType<ReadonlyMap<K, V>> {
  return converted(z.array(z.tuple([key, value])).max(sizeMax), {
    decode: (entries): ReadonlyMap<K, V> => new Map(entries as [K, V][]),
    encode: map => [...map] as never
  })
}

/** A value that is sent as `wire`. */
export function converted<Wire extends z.ZodType, T>(
  wire: Wire,
  conversion: { readonly decode: (sent: z.output<Wire>) => T; readonly encode: (value: T) => Immutable<z.output<Wire>> }
): z.ZodType<T> {
  return z.codec(wire, z.any(), conversion as never) // zod does not change what `encode` returns, so that may be read-only
}

/** Gives a schema the type `T`, where they differ only in brands that the sender has checked, or in optional fields. */
export function typed<T>(schema: z.ZodType): z.ZodType<T> {
  return schema as z.ZodType<T>
}

function codecOf<T>(format: Format): Codec<T> {
  if (!(format instanceof z.ZodType)) return format as Codec<T>
  return { encode: value => encode(format.encode(value)), decode: payload => format.parse(decode(payload)) as T }
}
