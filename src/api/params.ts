/** Where an argument or an option of a declared call travels: in the path, the query or the body. The client writes it, and the server reads it. */
import { invalid } from '../errors.ts'
import { parseDuration } from '../text/codec.ts'
import { type Doc, doc, serverOnly } from './descriptions.ts'
import type { Codec } from './json/fields.ts'
import { commaList, durationText } from './json/options.ts'

export type Param<T> = PathParam<T> | QueryParam<T> | JsonBody<T> | BinaryBody<T>

export interface PathParam<T> {
  readonly in: 'path'
  readonly name: string
  read(text: string): T
}

export interface QueryParam<T> extends TextFormat<T> {
  readonly in: 'query'
  readonly name: string
  readonly doc: ParamDoc
  /** The value that the server uses if the parameter is missing. An argument without one is a required parameter. */
  readonly fallback?: T
}

/** Converts between a value and its text in a query. */
export interface TextFormat<T> {
  /** @throws ClusterError `invalid` with what was expected. The server adds the name of the parameter. */
  read(text: string): T | undefined
  /** Default: the value as it stands, see `queryOf`. */
  write?(value: T): string | undefined
  /** The type in JSON Schema. Default: a string. */
  readonly schema?: { readonly type: 'boolean' | 'integer'; readonly minimum?: number; readonly maximum?: number }
  /** The server refuses all other texts. */
  readonly choices?: readonly [string, ...string[]]
}

export interface ParamNotes {
  /** What happens without the parameter. */
  readonly absent?: string
  /** The call fails without the parameter. Default: whether it is an argument without a fallback. */
  readonly isRequired?: boolean
  /** Many routes have the parameter, and the reference explains it once for all. */
  readonly isGeneral?: boolean
  /** ipfs-cluster has the route, but not this parameter. */
  readonly isOurs?: boolean
}

export type ParamDoc = Doc<ParamNotes & { readonly examples?: readonly string[] }>

export interface JsonBody<T> extends Body {
  readonly in: 'json'
  readonly codec: Omit<Codec<T>, 'write'> & { write(value: T): unknown }
}

export interface BinaryBody<T> extends Body {
  readonly in: 'binary'
  read(bytes: Uint8Array): T
  write(value: T): Uint8Array
}

interface Body {
  readonly limit: BodyLimit
  readonly doc: Doc<never>
}

export interface BodyLimit {
  readonly bytesMax: number
  /** The message for a longer body. */
  readonly tooLong: string
  /** The body may contain keys, which an error of the parser must not quote. */
  readonly isSecret?: boolean
}

/** The segment `:name` of the route. */
export function path<T>(name: string, read: (text: string) => T): PathParam<T> {
  return { in: 'path', name, read }
}

/** A call has at most one body. Secrets belong there, because a query ends up in the logs of reverse proxies. */
export function jsonBody<T>(codec: Codec<T>, limit: BodyLimit, doc: Doc<never>): JsonBody<T> {
  return { in: 'json', codec, limit, doc }
}

/** A query parameter with a format of its own. The functions below make those with the usual formats. */
export function query<T>(name: string, format: TextFormat<T>, doc: ParamDoc): QueryParam<T> {
  return { ...format, in: 'query', name, doc }
}

export function parsed<T>(name: string, read: (text: string) => T, doc: ParamDoc): QueryParam<T> {
  return query(name, { read }, doc)
}

export function text(name: string, doc: ParamDoc): QueryParam<string> {
  return parsed(name, String, doc)
}

export function flag(name: string, doc: ParamDoc): QueryParam<boolean> {
  return query(name, flagFormat, doc)
}

export function count(name: string, doc: ParamDoc): QueryParam<number> {
  return query(name, countFormat(), doc)
}

/** The value is in milliseconds, and the text is like `48h30m`. */
export function duration(name: string, doc: ParamDoc): QueryParam<number> {
  return query(name, durationFormat, doc)
}

export function oneOf<const T extends string>(name: string, choices: readonly [T, ...T[]], doc: ParamDoc): QueryParam<T> {
  const format: TextFormat<T> = serverOnly({ choices, read: given => choices.find(choice => choice === given) })
  return query(name, format, doc)
}

export function list<T>(name: string, readItem: (text: string) => T, doc: ParamDoc): QueryParam<readonly T[]> {
  return query<readonly T[]>(name, listFormat(readItem), doc)
}

/** Only the exact text `true` is true, as in ipfs-cluster. */
export const flagFormat: TextFormat<boolean> = serverOnly({ read: given => given === 'true', schema: { type: 'boolean' } })

export const durationFormat: TextFormat<number> = { read: parseDuration, write: durationText }

/** An unsigned integer. */
export function countFormat({ digitsMax = 15, expected = 'a number' } = {}): TextFormat<number> {
  return serverOnly({
    schema: { type: 'integer', minimum: 0, maximum: 10 ** digitsMax - 1 },
    read(given) {
      if (!/^\d+$/.test(given) || given.length > digitsMax) throw invalid(`expected ${expected}`)
      return Number(given)
    }
  })
}

/** A comma-separated list. An empty one counts as missing. */
export function listFormat<T>(readItem: (text: string) => T): TextFormat<T[]> {
  return serverOnly({
    read(given) {
      const items = commaList(given).map(readItem)
      return items.length === 0 ? undefined : items
    }
  })
}

/** Extends a format by a word that stands for `null`. */
export function nullAs<T>(word: string, { read, write = String }: TextFormat<T>): TextFormat<T | null> {
  return {
    read: given => (given === word ? null : read(given)),
    write: value => (value === null ? word : write(value))
  }
}

export const unconfirmed = flag(
  'unconfirmed',
  doc('`true`: needs no majority, even after a restart, and may lack the latest changes', { absent: '`false`' })
)

/** The server also takes this parameter from the header `X-Flotilla-Consistency`. */
export const consistency = oneOf(
  'consistency',
  ['local', 'linearizable'],
  doc('`linearizable`: also what any other peer has acknowledged before, which needs a majority', {
    absent: '`local`',
    isGeneral: true,
    isOurs: true
  })
)

export const local = flag('local', doc('`true`: asks only the peer that answers'))
