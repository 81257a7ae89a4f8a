/**
 * What the code prints into the reference of the REST API, `docs/reference/rest-api.md`: tables of options, of fields and of errors. Headings, examples and
 * explanations are written by hand, and stay.
 */
import type { z } from 'zod'
import { bodySchemaOf, type JsonSchema, jsonSchemasOf } from '../../proxy/rest/openapi/json-schemas.ts'
import { shownPath } from '../../proxy/rest/openapi/operation.ts'
import { errorStatuses } from '../../proxy/rest/openapi/statuses.ts'
import type { OptionNotes } from '../../proxy/rest/options/kinds.ts'
import { notesOf } from '../../proxy/rest/options/read-options.ts'
import { type RouteDescription, schemaOf } from '../../proxy/rest/route.ts'
import { described } from '../../proxy/rest/routes.ts'
import { rowsOf } from './table.ts'

const routes = new Map(described.map(route => [`${route.method} ${shownPath(route.path)}`, route]))

/** @param page as it is now. The printed parts stay where they are, and new ones come where they belong */
export function restApiPage(page: string): string {
  const [head = '', ...sections] = page.split(/^(?=### )/m)
  const printedTables = new PrintedTables()
  return [withPart(head, 'status', errorTable(), 'end'), ...sections.map(section => printed(section, printedTables))].join('')
}

/** What earlier sections have explained. */
class PrintedTables {
  readonly #seen = new Set<unknown>()

  /** @returns whether `what` is new */
  add(what: unknown): boolean {
    const isNew = !this.#seen.has(what)
    this.#seen.add(what)
    return isNew
  }
}

function printed(section: string, printedTables: PrintedTables): string {
  const [, name = ''] = /^### `([^`]+)`/.exec(section) ?? []
  const route = routes.get(name)
  if (route === undefined) return section
  // "The same for a path" needs no second table.
  const isSame = /^The same for /m.test(section)
  const options = isSame ? '' : optionTable(route, printedTables)
  // Fields are explained beside an example.
  const fields = route.answers && section.includes('```json') ? fieldTable(bodySchemaOf(route.answers), printedTables) : ''
  const withTables = withPart(withPart(section, 'option', options, 'before example'), 'field', fields, 'end')
  return withErrors(withTables, isSame ? {} : (route.errors ?? {}))
}

/** Replaces the table whose first column is `kind`. */
function withPart(text: string, kind: string, table: string, position: 'before example' | 'end'): string {
  const old = new RegExp(`^\\| ${kind} \\|.*\\n(\\|.*\\n)*\\n?`, 'm')
  if (old.test(text)) return text.replace(old, () => (table === '' ? '' : `${table}\n\n`))
  if (table === '') return text
  const example = position === 'before example' ? text.indexOf('```json') : -1
  // A heading may follow, of the next part of the page.
  const at = example >= 0 ? example : (/^## /m.exec(text)?.index ?? text.length)
  return `${text.slice(0, at).trimEnd()}\n\n${table}\n\n${text.slice(at)}`
}

function withErrors(text: string, errors: Readonly<Record<string, string>>): string {
  const reasons = Object.entries(errors).map(([status, reason]) => `${status} if ${reason}`)
  const line = reasons.length === 0 ? '' : `Errors: ${reasons.join('; ')}.`
  const old = /^Errors: .*\n\n?/m
  if (old.test(text)) return text.replace(old, () => (line === '' ? '' : `${line}\n\n`))
  if (line === '') return text
  const at = /^## /m.exec(text)?.index ?? text.length
  return `${text.slice(0, at).trimEnd()}\n\n${line}\n\n${text.slice(at)}`
}

function errorTable(): string {
  const rows = Object.entries(errorStatuses).map(([status, { meaning, advice }]) => [status, meaning, advice])
  return rowsOf(['status', 'meaning', 'what to do'], rows)
}

/** Of many options, those that an earlier section has are left out: the text names that section. */
function optionTable({ query }: RouteDescription, printedTables: PrintedTables): string {
  const shape: Readonly<Record<string, z.ZodType>> = query ? schemaOf(query).shape : {}
  const explained = Object.entries(shape).filter(([, option]) => notesOf(option).description !== undefined && !notesOf(option).isGeneral)
  const options = explained
    .filter(([, option]) => printedTables.add(option) || explained.length === 1)
    .map(([name, option]) => [name, notesOf(option)] as const)
  if (options.length === 0) return ''
  const hasDefaults = options.some(([, { absent }]) => absent !== undefined)
  const rows = options.map(([name, notes]) => {
    const known = notes.prefix === undefined ? name : `${notes.prefix}KEY`
    return [`\`${known}\``, meaningOf(notes), ...(hasDefaults ? [notes.absent ?? ''] : [])]
  })
  return rowsOf(['option', 'value', ...(hasDefaults ? ['without it'] : [])], rows)
}

function meaningOf({ description = '', isOurs }: OptionNotes): string {
  return isOurs ? `${description}. *flotilla*` : description
}

/** Without the fields that mean the same in an earlier table. */
function fieldTable(schema: z.ZodType, printedTables: PrintedTables): string {
  const { byKey, components } = jsonSchemasOf({ schema })
  const fields = fieldsOf(byKey.schema ?? {}, components, '').filter(([name, meaning]) =>
    printedTables.add(`${name.split('.').at(-1)}: ${meaning}`)
  )
  return fields.length === 0
    ? ''
    : rowsOf(
        ['field', 'meaning'],
        fields.map(([name, meaning]) => [`\`${name}\``, meaning])
      )
}

/** Fields that need an explanation. Those of a map are below `ID`. */
function fieldsOf(
  schema: JsonSchema,
  components: Readonly<Record<string, JsonSchema>>,
  path: string
): readonly (readonly [string, string])[] {
  const { $ref, properties = {}, items, additionalProperties } = schema
  if ($ref !== undefined) return fieldsOf(components[$ref.split('/').at(-1) ?? ''] ?? {}, components, path)
  const inner = Object.entries(properties).flatMap(([name, field]) => {
    const { description } = field as JsonSchema
    const own = `${path}${name}`
    return [...(description === undefined ? [] : [[own, description] as const]), ...fieldsOf(field as JsonSchema, components, `${own}.`)]
  })
  const below = (child: unknown, name: string) =>
    typeof child === 'object' && child !== null ? fieldsOf(child as JsonSchema, components, `${path}${name}`) : []
  return [...inner, ...below(items, ''), ...below(additionalProperties, 'ID.')]
}
