/** Refuses a body with a field that the call would ignore, although it is plain what the caller meant by it. Other unknown fields pass. */
import { z } from 'zod'
import type { Described } from '../../src/api/json/fields.ts'
import type { Query } from '../../src/api/json/options.ts'
import { schemaFor } from '../../src/api/json/schemas.ts'
import { invalid, tryParse } from '../../src/errors.ts'
import { firstNearMiss } from '../../src/text/near-miss.ts'
import { notesOf } from '../options/read-options.ts'

/** A longer body is no list of options. */
const optionBytesMax = 8 << 10
/** The objects of a list mostly have the same fields, which are compared once. This bounds the work for a list in which they all differ. */
const shapesMax = 100

/** @param options.parameters the names of the route's query @throws ClusterError `invalid` */
export function refuseIgnoredFields(json: unknown, codec: Described, { parameters }: { readonly parameters: readonly string[] }): void {
  const fields = codec.rows?.map(({ name }) => name) ?? []
  const misplaced = fieldsOf(json).find(name => parameters.includes(name) && !fields.includes(name))
  if (misplaced !== undefined) throw notInQuery(misplaced)
  refuseNearMisses(json, schemaFor(codec), new Set())
}

/**
 * For a route without a body, to which `curl -d` sends its options as JSON or as a form.
 * @param body is a buffer if the route has no use for it
 * @throws ClusterError `invalid`
 */
export function refuseOptionsInBody(body: unknown, schema: z.ZodObject, query: Query): void {
  if (!Buffer.isBuffer(body) || body.length === 0 || body.length > optionBytesMax) return
  const text = body.toString()
  const json = tryParse((): unknown => JSON.parse(text))
  const entries = json === undefined ? [...new URLSearchParams(text)] : fieldsOf(json).map(name => [name, Reflect.get(Object(json), name)])
  const given = entries.filter(([, value]) => !isEmpty(value)).map(([name]) => name)
  for (const [name, option] of Object.entries<z.ZodType>(schema.shape)) {
    const { otherNames = [], prefix, description } = notesOf(option)
    const names = [name, ...otherNames]
    const isInQuery = Object.keys(query).some(key => names.includes(key) || (prefix !== undefined && key.startsWith(prefix)))
    if (description !== undefined && !isInQuery && names.some(one => given.includes(one))) throw notInQuery(prefix ? `${prefix}KEY` : name)
  }
}

function notInQuery(name: string): Error {
  return invalid(`${name} is not read from the body: give it in the query, as in ?${name}=…`)
}

/** @param compared the lists of fields that have passed */
function refuseNearMisses(json: unknown, schema: z.core.$ZodType, compared: Set<string>): void {
  if (schema instanceof z.ZodOptional || schema instanceof z.ZodNullable) refuseNearMisses(json, schema.unwrap(), compared)
  else if (schema instanceof z.ZodArray && Array.isArray(json)) for (const item of json) refuseNearMisses(item, schema.element, compared)
  else if (schema instanceof z.ZodObject && compared.size < shapesMax) {
    const [given, known] = [fieldsOf(json), Object.keys(schema.shape)]
    const shape = `${known} ${given}`
    const miss = compared.has(shape) ? undefined : firstNearMiss(given, known)
    if (miss !== undefined) throw invalid(`the field "${miss.name}" is not known: did you mean "${miss.meant}"?`)
    compared.add(shape)
    for (const name of given) if (known.includes(name)) refuseNearMisses(Reflect.get(Object(json), name), schema.shape[name], compared)
  }
}

function fieldsOf(json: unknown): readonly string[] {
  return typeof json === 'object' && json !== null && !Array.isArray(json) ? Object.keys(json) : []
}

/** A program that sends all fields of its own type asks for nothing by those that it has not set. */
function isEmpty(value: unknown): boolean {
  return !value || (typeof value === 'object' && Object.keys(value).length === 0)
}
