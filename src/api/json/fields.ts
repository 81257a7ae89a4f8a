/**
 * JSON objects as tables of fields. One table gives the reader, the writer and the schema of a type, and the compiler checks that it covers
 * every property. The rows are in wire order. `values.ts` has the codecs of the values.
 */
import type { z } from 'zod'
import { type ClusterError, invalid } from '../../errors.ts'

export type Json = Readonly<Record<string, unknown>>

/** Passed in by `schemas.ts`, so that the client does not load zod. */
export interface SchemaTools {
  readonly z: typeof z
  readonly object: (rows: readonly Row[]) => z.ZodType
}

export interface Described {
  readonly schema: (tools: SchemaTools) => z.ZodType
  /** The fields of an object. */
  readonly rows?: readonly Row[]
}

export interface Row extends Described {
  /** The name of the field on the wire. */
  readonly name: string
}

/** Converts between a value and its JSON. */
export interface Codec<T, Wire = unknown> extends Described {
  /**
   * Validates untrusted JSON. Except for objects, a missing value and `null` read as the empty value, because Go programs write either.
   * @param name of the field, for error messages
   * @throws ClusterError `invalid`
   */
  readonly read: (json: unknown, name: string) => T
  readonly write: (value: T) => Wire
}

/** If `read` or `write` returns `undefined`, the property or the field is left out. */
export type Field<T> = Row & Codec<T>

/** A field that is written, but has no property and is not read. */
export interface Computed<Owner> extends Row {
  readonly compute: (owner: Owner) => unknown
}

export type Table<T, Extra extends string> = { readonly [Property in keyof T]-?: Field<T[Property]> } & Readonly<Record<Extra, Computed<T>>>

/**
 * The codec of an object. Unknown fields are ignored, because newer peers add some.
 * @param fields by property; the keys of {@link computed} fields are named in `Extra`
 */
export function object<T, Extra extends string = never>(fields: Table<T, Extra>): Codec<T, Json> & { fields: typeof fields } {
  // The type of `fields` has paired each row with its property.
  const rows = Object.entries(fields as Readonly<Record<string, Field<unknown> | Computed<T>>>)
  return {
    fields,
    ...describedObject(Object.values(fields)),
    read(json, name) {
      const from = objectOf(json, name)
      const value: Record<string, unknown> = {}
      for (const [property, row] of rows) {
        const read = 'read' in row ? row.read(from[row.name], row.name) : undefined
        if (read !== undefined) value[property] = read
      }
      return value as T
    },
    write(value) {
      const json: Record<string, unknown> = {}
      for (const [property, row] of rows) {
        const written = 'compute' in row ? row.compute(value) : row.write(value[property as keyof T])
        if (written !== undefined) json[row.name] = written
      }
      return json
    }
  }
}

/** Gives only the schema of an object that is read and written by hand. */
export function describedObject(rows: readonly Row[]): Described {
  return { rows, schema: tools => tools.object(rows) }
}

/** A field that is always written. */
export function field<T>(name: string, { read, write, schema }: Codec<T>): Field<T> {
  return { name, read, write, schema }
}

/** A field that is present only if its property is. */
export function optional<T>(name: string, codec: Codec<T>) {
  return {
    name,
    read: (json: unknown) => (json == null ? undefined : codec.read(json, name)),
    write: (value: T | null | undefined) => (value == null ? undefined : codec.write(value)),
    schema: (tools: SchemaTools) => codec.schema(tools).optional()
  }
}

/** A field that is left out if its property is `null` or empty text, like Go's `omitempty`. */
export function omitNull<T>(name: string, codec: Codec<T>): Field<T | null> {
  const { read, write, schema } = optional(name, codec)
  return { name, schema, read: json => (json === '' ? null : (read(json) ?? null)), write: value => write(value === '' ? null : value) }
}

/** A list that is left out if it is empty. */
export function omitEmpty<T>(name: string, codec: Codec<readonly T[]>): Field<readonly T[]> {
  return { ...optional(name, codec), read: codec.read, write: items => (items.length === 0 ? undefined : codec.write(items)) }
}

export function computed<Owner, T>({ name, write, schema }: Field<T>, compute: (owner: Owner) => NoInfer<T>): Computed<Owner> {
  return { name, schema, compute: owner => write(compute(owner)) }
}

/** A codec for `T` that uses the JSON of another type. */
export function converted<T, Inner, Wire>(
  { read, write, ...described }: Codec<Inner, Wire>,
  convert: { readonly read: (inner: Inner) => T; readonly write: (value: T) => NoInfer<Inner> }
): Codec<T, Wire> {
  return { ...described, read: (json, name) => convert.read(read(json, name)), write: value => write(convert.write(value)) }
}

/** The codec of a value that travels as the only field of an object. */
export function onlyField<T>(name: string, codec: Codec<T>): Codec<T, Json> {
  return converted(object<{ readonly value: T }>({ value: field(name, codec) }), {
    read: ({ value }) => value,
    write: value => ({ value })
  })
}

/** @throws ClusterError `invalid` if `json` is not an object */
export function objectOf(json: unknown, name: string): Json {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) throw wrongType(name, 'an object')
  return json as Json
}

export function wrongType(name: string, expected: string): ClusterError {
  return invalid(`the field "${name}" is not ${expected}`)
}
