/**
 * Types of query parameters. Each is a zod schema that parses a string, and carries its JSON Schema type. The notes in `meta` are printed
 * in the reference and the OpenAPI description.
 */

import { z } from 'zod'
import { countFormat, flagFormat, listFormat, type ParamNotes, type QueryParam, type TextFormat } from '../../src/api/params.ts'
import { invalid, messageOf } from '../../src/errors.ts'

/** Fields of an option's `meta`, besides those of JSON Schema. */
export interface OptionNotes extends ParamNotes {
  /** The value, in Markdown: a cell of the reference. Without it, the option is only there for clients of ipfs-cluster, and changes nothing. */
  readonly description?: string
  /** Aliases, in order of precedence. They count only if the usual name is missing. */
  readonly otherNames?: readonly string[]
  /** An option that overrides this one, which is then not even validated. */
  readonly unless?: string
  /** The option collects all parameters with this prefix, such as `meta-KEY=VALUE`. */
  readonly prefix?: string
  /** An empty value has a meaning, and does not count as missing. */
  readonly mayBeEmpty?: boolean
}

/** @param read throws ClusterError `invalid` with a complete message, which names the option */
export function option<Value>(
  read: (text: string, context: z.core.$RefinementCtx) => Value,
  json: z.core.JSONSchema.BaseSchema = { type: 'string' }
) {
  return z
    .string()
    .transform(read)
    .optional()
    .meta({ ...json })
}

/** As {@link option}, for parsers that do not know the option's name: it is prefixed to their errors. */
export function parsed<Value>(parse: (text: string) => Value, json: z.core.JSONSchema.BaseSchema = { type: 'string' }) {
  const read = (text: string, context: z.core.$RefinementCtx) => {
    try {
      return parse(text)
    } catch (error) {
      context.addIssue({ code: 'custom', message: messageOf(error) })
      return z.NEVER
    }
  }
  return option(read, json)
}

export function text() {
  return option(text => text)
}

/** The name of a token. An empty one mostly comes from an unset variable, and must not select the pins of all owners. */
export function ownerName() {
  const read = (name: string) => {
    if (name === '') throw invalid('parameter owner is empty: give it a value, or leave it out')
    return name
  }
  return option(read).meta({ description: 'only the requests under the prefix of this token', mayBeEmpty: true })
}

/** An enumeration. */
export function oneOf<const Values extends readonly [string, ...string[]]>(values: Values) {
  return z.enum(values).optional()
}

export function flag() {
  return formatted(flagFormat)
}

export function count(limits?: Parameters<typeof countFormat>[0]) {
  return formatted(countFormat(limits))
}

export function list<Value>(parse: (text: string) => Value) {
  return formatted(listFormat(parse))
}

/** Calls that share a parameter share its schema, so that the reference explains it only once. */
const declaredOptions = new Map<QueryParam<unknown>, z.ZodType>()

/** The schema of a parameter from `src/api`. */
export function declaredOption<Value>(param: QueryParam<Value>): z.ZodOptional<z.ZodType<Value | undefined>> {
  const build = (): z.ZodType =>
    (param.choices ? oneOf(param.choices) : formatted(param)).meta({ description: param.doc.text, ...param.doc.notes })
  return declaredOptions.getOrInsertComputed(param, build) as z.ZodOptional<z.ZodType<Value>> // it was made from this parameter
}

function formatted<Value>({ read, schema }: TextFormat<Value>) {
  return parsed(read, schema)
}
