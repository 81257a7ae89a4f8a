/**
 * Parses the query of a route by its schema. As in ipfs-cluster, an empty option counts as missing, the first of a repeated option wins,
 * and unknown options are ignored, unless they are plainly meant as known ones.
 */
import type { z } from 'zod'
import { first, type Query } from '../../src/api/json/options.ts'
import { withoutBom } from '../../src/api/json/values.ts'
import { invalid } from '../../src/errors.ts'
import { firstNearMiss, nearMiss } from '../../src/text/near-miss.ts'
import type { OptionNotes } from './kinds.ts'

/** @throws ClusterError `invalid` with one sentence that names the option, and what was expected */
export function readOptions<Schema extends z.ZodObject>(schema: Schema, query: Query): z.output<Schema> {
  const options: Readonly<Record<string, z.ZodType>> = schema.shape
  const given: Record<string, unknown> = {}
  for (const [name, option] of Object.entries(options)) {
    const { prefix, otherNames = [], mayBeEmpty } = notesOf(option)
    const value = prefix === undefined ? textOf(query, [name, ...otherNames]) : prefixedEntries(query, { name, prefix })
    if (value !== undefined) given[name] = value
    else if (mayBeEmpty && query[name] !== undefined) given[name] = ''
  }
  for (const name of Object.keys(given)) {
    const { unless } = notesOf(options[name])
    if (unless !== undefined && options[unless]?.safeParse(given[unless]).data !== undefined) delete given[name]
  }
  const { data, error } = schema.safeParse(given)
  if (error === undefined) return data
  throw invalid(issueMessage(error.issues[0]))
}

/** For a strict route. @throws ClusterError `invalid` for a parameter that {@link readOptions} would ignore */
export function refuseIgnored(schema: z.ZodObject | undefined, query: Query): void {
  const options: Readonly<Record<string, z.ZodType>> = schema?.shape ?? {}
  for (const [name, value] of Object.entries(query)) {
    if (name === 'form') continue
    if (!Object.hasOwn(options, name)) {
      const known = schema ? `expected ${alternatives(Object.keys(options))}` : 'this route takes its options as JSON in the body'
      throw invalid(`parameter ${name.slice(0, 100)} is unknown: ${known}`)
    }
    if (typeof value !== 'string') throw invalid(`parameter ${name} is given twice`)
    if (/^,*$/.test(value) && !notesOf(options[name]).mayBeEmpty)
      throw invalid(`parameter ${name} is empty: give it a value, or leave it out`)
    if (/^(1|t|y|yes|on|true)$/i.test(value) && value !== 'true' && options[name]?.meta()?.type === 'boolean')
      throw invalid(`parameter ${name} invalid: expected true or false`)
  }
}

/** For the other routes. @throws ClusterError `invalid` for a parameter that is plainly meant as one that the route has */
export function refuseNearMisses(schema: z.ZodObject | undefined, query: Query): void {
  const keys = Object.keys(query).filter(key => key !== 'form' && first(query, key) !== '')
  if (keys.every(key => hasOption(schema, key))) return
  const options = Object.entries<z.ZodType>(schema?.shape ?? {}).map(([name, option]) => ({ name, ...notesOf(option) }))
  const isOf = (key: string, { name, prefix, otherNames = [] }: NamedOption): boolean =>
    key === name || otherNames.includes(key) || (prefix !== undefined && key.startsWith(prefix))
  const unknown = keys.filter(key => !options.some(option => isOf(key, option)))
  if (unknown.length === 0) return
  const entries = options.find(({ prefix }) => prefix !== undefined)
  const entry = entries && unknown.find(key => /^meta(data)?([-_.[]|$)/i.test(key))
  if (entry) throw invalid(`parameter ${entry.slice(0, 100)} is unknown: did you mean ${entries.prefix}KEY=VALUE?`)
  // An option without a description changes nothing, and neither does `false` for one that is off anyway.
  const known = options.filter(({ description }) => description !== undefined)
  const isOff = (key: string): boolean => first(query, key) === 'false' && !known.some(option => isOnByDefault(option, key))
  const given = known.filter(option => keys.some(key => isOf(key, option))).map(({ name }) => name)
  const miss = firstNearMiss(
    [...given, ...unknown.filter(key => !isOff(key))],
    known.map(({ name }) => name)
  )
  if (miss !== undefined) throw invalid(`parameter ${miss.name} is unknown: did you mean ${miss.meant}?`)
}

function hasOption(schema: z.ZodObject | undefined, name: string): boolean {
  return schema !== undefined && Object.hasOwn(schema.shape, name)
}

type NamedOption = OptionNotes & { readonly name: string }

function isOnByDefault({ name, description = '', absent = '' }: NamedOption, key: string): boolean {
  return (description.startsWith('`false`') || absent.includes('`true`')) && nearMiss(key, [name]) !== undefined
}

/** For a call that changes something and has no dry run. @throws ClusterError `invalid` if one is asked for */
export function refuseDryRun(schema: z.ZodObject | undefined, query: Query): void {
  const unknown = Object.keys(query).filter(key => !hasOption(schema, key))
  const asked = unknown.find(key => first(query, key) !== 'false' && nearMiss(key, ['dry-run']) !== undefined)
  if (asked !== undefined) throw invalid(`this route has no parameter ${asked}, and would make the change: leave it out to make it`)
}

/** Refuses options on a route that would ignore them, and change the requests of all owners. @throws ClusterError `invalid` */
export function refuseOwnerOptions({ owner, request }: Query, instead: string): void {
  if (owner !== undefined || request !== undefined) throw invalid(`this route has no parameters owner and request: use ${instead}`)
}

/** Cached, because zod rebuilds `meta()` at each call, which took 5 % of the time of a pin. */
const notesCache = new WeakMap<z.ZodType, OptionNotes>()

export function notesOf(option: z.ZodType | undefined): OptionNotes {
  if (option === undefined) return {}
  // `meta` has what the options were given, see `kinds.ts`.
  return notesCache.getOrInsertComputed(option, () => (option.meta() ?? {}) as OptionNotes)
}

function textOf(query: Query, names: readonly string[]): string | undefined {
  const name = names.find(name => first(query, name) !== '')
  return name === undefined ? undefined : first(query, name)
}

function prefixedEntries(query: Query, { name, prefix }: { readonly name: string; readonly prefix: string }): unknown {
  if (first(query, name) !== '') throw invalid(`parameter ${name} invalid: each entry is an option of its own, ${prefix}KEY=VALUE`)
  const keys = Object.keys(query).filter(key => key.startsWith(prefix) && key.length > prefix.length)
  // `fromEntries` defines fields; an assignment would lose a field with the name "__proto__".
  return keys.length === 0
    ? undefined
    : Object.fromEntries(keys.map(key => [withoutBom(key.slice(prefix.length)), withoutBom(first(query, key))]))
}

function issueMessage(issue: z.core.$ZodIssue | undefined): string {
  const expected = issue?.code === 'invalid_value' ? `expected ${alternatives(issue.values)}` : (issue?.message ?? 'unknown value')
  const name = issue?.path.join('.') ?? ''
  return name === '' ? expected : `parameter ${name} invalid: ${expected}`
}

function alternatives(values: readonly unknown[]): string {
  return values.length < 2 ? values.join('') : `${values.slice(0, -1).join(', ')} or ${values.at(-1)}`
}
