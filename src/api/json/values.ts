/** Codecs of single JSON values, lists and maps. `fields.ts` combines them into objects. */
import { invalid, messageOf } from '../../errors.ts'
import { parseCid, parseMultiaddr, parsePeerId } from '../../text/codec.ts'
import { formatTime, parseTime } from '../../text/time.ts'
import { serverOnly } from '../descriptions.ts'
import { type Codec, converted, type Described, type Json, objectOf, wrongType } from './fields.ts'

export const text = primitive<string>('', 'text', ({ z }) => z.string())
export const flag = primitive<boolean>(false, 'true or false', ({ z }) => z.boolean())
export const number = primitive<number>(0, 'a number', ({ z }) => z.number())
export const count: Codec<number> = { ...number, schema: ({ z }) => z.int().min(0) }

/** Refuses fractions, and numbers above 2^53, which JSON cannot represent exactly. */
export const integer: Codec<number> = {
  ...number,
  schema: ({ z }) => z.int(),
  read(json, name) {
    const value = number.read(json, name)
    if (!Number.isSafeInteger(value)) throw wrongType(name, 'a whole number')
    return value
  }
}

/** Unlike {@link count}, this codec refuses fractions and negative numbers. */
export const whole: Codec<number> = {
  ...integer,
  read(json, name) {
    if (integer.read(json, name) < 0) throw wrongType(name, 'a number from 0 on')
    return integer.read(json, name)
  }
}

/** Text that will be stored. Refuses a lone surrogate, which JSON can contain and UTF-8 cannot. */
export const storedText: Codec<string> = {
  ...text,
  read(json, name) {
    const value = text.read(json, name)
    if (!value.isWellFormed()) throw wrongType(name, 'text that UTF-8 can write: it has half of a surrogate pair')
    return withoutBom(value)
  }
}

export const cid = parsed(
  parseCid,
  serverOnly(({ z }) => z.string().meta({ examples: ['bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'] }))
)
export const peerId = parsed(
  parsePeerId,
  serverOnly(({ z }) => z.string().meta({ examples: ['12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN'] }))
)
export const multiaddr = parsed(parseMultiaddr)

/** A mandatory time, in Unix milliseconds. */
export const time: Codec<number, string> = {
  ...parsed(
    text => instantOf(text) ?? 0,
    serverOnly(({ z }) => z.string().meta({ format: 'date-time' }))
  ),
  write: formatTime
}

/** A time that may be unknown: 0 is Go's zero time, in year 1. */
export const timeOrZero: Codec<number, string> = {
  schema: time.schema,
  read: (json, name) => (isAbsent(json) ? 0 : time.read(json, name)),
  write: ms => formatTime(ms === 0 ? null : ms)
}

/** A time that may never come: `null` is Go's zero time. */
export const timeOrNever: Codec<number | null> = { ...nullable(parsed(instantOf)), schema: time.schema, write: formatTime }

export const texts = textList(text)

/** A map of texts that will be stored, such as the metadata of a pin. */
export const textMap: Codec<Readonly<Record<string, string>>> = {
  ...record(text),
  read(json, name) {
    const entries = Object.entries(objectOf(json ?? {}, name))
    if (entries.some(([, value]) => typeof value !== 'string')) throw wrongType(name, 'a map of texts')
    return Object.fromEntries(entries.map(([key, value]) => [storedText.read(key, name), storedText.read(value, name)]))
  }
}

/** Mandatory text that `parse` converts. */
export function parsed<T>(parse: (text: string) => T, schema: Described['schema'] = ({ z }) => z.string()): Codec<T> {
  return {
    schema,
    write: String,
    read(json, name) {
      const given = text.read(json, name)
      if (given === '') throw invalid(`the field "${name}" is missing`)
      try {
        return parse(given)
      } catch (error) {
        throw invalid(`the field "${name}": ${messageOf(error)}`, error)
      }
    }
  }
}

/** One value of a closed set. A missing or unknown value reads as `otherwise`, because newer peers may have more values. */
export function choice<const T extends string>(choices: readonly T[], otherwise: NoInfer<T>): Codec<T> {
  const known = (value: string) => choices.find(choice => choice === value) ?? otherwise
  return { ...converted(text, { read: known, write: value => value }), schema: ({ z }) => z.enum(choices) }
}

/** Empty text also reads as `null`. */
export function nullable<T>({ read, write, schema }: Codec<T>): Codec<T | null> {
  return {
    read: (json, name) => (isAbsent(json) ? null : read(json, name)),
    write: value => (value === null ? null : write(value)),
    schema: serverOnly(tools => schema(tools).nullable())
  }
}

/** As {@link nullable}, but `null` is written as empty text. */
export function orEmpty<T>(codec: Codec<T>): Codec<T | null> {
  return { read: nullable(codec).read, write: value => (value === null ? '' : codec.write(value)), schema: text.schema }
}

export function list<T>(item: Codec<T>): Codec<readonly T[], readonly unknown[]> {
  return {
    read(json, name) {
      const items = json ?? []
      if (!Array.isArray(items)) throw wrongType(name, 'a list')
      return items.map(each => item.read(each, name))
    },
    write: items => items.map(each => item.write(each)),
    schema: serverOnly(tools => tools.z.array(item.schema(tools)))
  }
}

/** The list that a request is about. Without it the call would succeed and do nothing. `null` is how Go writes an empty one. */
export function requiredList<T>(item: Codec<T>): Codec<readonly T[], readonly unknown[]> {
  const items = list(item)
  return {
    ...items,
    read(json, name) {
      if (json === undefined) throw invalid(`the field "${name}" is missing: expected a list`)
      return items.read(json, name)
    }
  }
}

/** A list whose items are texts on the wire. */
export function textList<T>(item: Codec<T>): Codec<readonly T[]> {
  const items = list(item)
  return {
    ...items,
    read(json, name) {
      if (Array.isArray(json) && json.some(each => typeof each !== 'string')) throw wrongType(name, 'a list of texts')
      return items.read(json, name)
    }
  }
}

/** A map with any keys. */
export function record<T>(value: Codec<T>): Codec<Readonly<Record<string, T>>> {
  // `fromEntries` defines properties; an assignment would lose one named "__proto__".
  return {
    read: (json, name) => Object.fromEntries(Object.entries(objectOf(json ?? {}, name)).map(([key, each]) => [key, value.read(each, key)])),
    write: values => Object.fromEntries(Object.entries(values).map(([key, each]) => [key, value.write(each)])),
    schema: serverOnly(tools => tools.z.record(tools.z.string(), value.schema(tools)))
  }
}

/** A map with some of `keys`, whose values are written as they are. Other keys are dropped, because newer peers may have more. */
export function partialRecord<Key extends string, T>(keys: readonly Key[], value: Codec<T>): Codec<Readonly<Partial<Record<Key, T>>>> {
  return {
    read(json, name) {
      const from = objectOf(json ?? {}, name)
      const entries = keys.filter(key => from[key] != null).map(key => [key, value.read(from[key], key)])
      return Object.fromEntries(entries)
    },
    write: values => values,
    schema: serverOnly(tools => tools.z.partialRecord(tools.z.enum(keys), value.schema(tools)))
  }
}

export function textField(from: Json, name: string): string {
  return text.read(from[name], name)
}

/** Removes a leading byte-order mark, which comes from the file that the text was copied from. */
export function withoutBom(text: string): string {
  return text.charCodeAt(0) === 0xfeff ? text.replace(/^\ufeff+/, '') : text
}

/** RFC 3339, also with a space before the hour and without a colon in the offset, as Python, databases and `date` write times. */
function instantOf(text: string): number | null {
  const exact = parseTime(text)
  if (exact !== undefined) return exact
  const ms = parseTime(text.replace(' ', 'T').replace(/([+-]\d\d)(\d\d)$/, '$1:$2'))
  if (ms === undefined) throw invalid(`"${text}" is not a time like 2026-05-11T10:17:41Z`)
  return ms
}

function primitive<T>(empty: T, expected: string, schema: Described['schema']): Codec<T> {
  return {
    schema,
    write: value => value,
    read(json, name) {
      const value = json ?? empty
      if (typeof value !== typeof empty) throw wrongType(name, expected)
      return value as T
    }
  }
}

function isAbsent(json: unknown): boolean {
  return json == null || json === ''
}

/** Has `JSON.stringify` write `form(value)`, for a value that it would lose or refuse. Comparisons and copies do not see the method. */
export function withJsonForm<T extends object>(value: T, form: (value: T) => unknown): T {
  return Object.defineProperty(value, 'toJSON', { value: () => form(value) })
}
