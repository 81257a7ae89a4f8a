/**
 * What the code prints into the reference of the REST API, `docs/reference/rest-api.md`: tables of options, of fields and of errors. Headings, examples and
 * explanations are written by hand, and stay.
 */
import type { z } from 'zod'
import type { OptionNotes } from '../../proxy/options/kinds.ts'
import { notesOf } from '../../proxy/options/read-options.ts'
import { bodySchemaOf, type JsonSchema, jsonSchemasOf } from '../../proxy/rest/openapi/json-schemas.ts'
import { shownPath } from '../../proxy/rest/openapi/operation.ts'
import { errorStatuses } from '../../proxy/rest/openapi/statuses.ts'
import { type RouteDescription, schemaOf } from '../../proxy/rest/route.ts'
import { described } from '../../proxy/rest/routes.ts'
import { rowsOf } from './table.ts'

type Row = readonly [name: string, meaning: string]

const routes = new Map(described.map(route => [`${route.method} ${shownPath(route.path)}`, route]))

/** @param page as it is now. The printed parts stay where they are, and new ones come where they belong */
export function restApiPage(page: string): string {
  const [head = '', ...sections] = page.split(/^(?=### )/m)
  const explained: Explained = new Map()
  const parts = [
    withPart(head, /^\| status \|.*\n(\|.*\n)*\n?/m, errorTable(), 'end'),
    ...sections.map(section => printed(section, explained))
  ]
  return `${parts.join('').trimEnd()}\n`
}

/** For each option and field that is explained already, the route under which it is. */
type Explained = Map<string, string>

/** Many routes have these causes of errors, so the head of the page names them once. */
const commonCause = /(^|,? or )(a member (has|runs) a version [^;]*|`owner` is no token with a prefix)/

function printed(section: string, explained: Explained): string {
  const [, name = ''] = /^### `([^`]+)`/.exec(section) ?? []
  const route = routes.get(name)
  if (route === undefined) return section
  // "The same for a path" needs no second table.
  const isSame = /^The same for /m.test(section)
  const options = isSame ? '' : optionsOf(name, route, explained)
  // Fields are explained beside an example.
  const fields = route.answers && section.includes('```json') ? fieldTable(name, bodySchemaOf(route.answers), explained) : ''
  const withOptions = withPart(section, /^((\| option \||Option `|Shared options: ).*\n(\|.*\n)*\n?)+/m, options, 'before example')
  const withFields = withPart(withOptions, /^(\| field \||Field `).*\n(\|.*\n)*\n?/m, fields, 'end')
  return withPart(withFields, /^Errors: .*\n\n?/m, isSame ? '' : errorLine(route), 'end')
}

/** Replaces what `old` matches, or inserts the part if the text has none yet. */
function withPart(text: string, old: RegExp, part: string, position: 'before example' | 'end'): string {
  if (old.test(text)) return text.replace(old, () => (part === '' ? '' : `${part}\n\n`))
  if (part === '') return text
  const example = position === 'before example' ? text.indexOf('```json') : -1
  // A heading may follow, of the next part of the page.
  const at = example >= 0 ? example : (/^## /m.exec(text)?.index ?? text.length)
  return `${text.slice(0, at).trimEnd()}\n\n${part}\n\n${text.slice(at)}`
}

function errorLine({ errors = {} }: RouteDescription): string {
  const reasons = Object.entries(errors).flatMap(([status, causes]) => {
    // A list that loses its last cause needs "or" before the one that is now last.
    const own = commonCause.test(causes) ? causes.replace(commonCause, '').replace(/, (?=[^,]*$)/, ', or ') : causes
    return own === '' ? [] : [`${status} if ${own}`]
  })
  return reasons.length === 0 ? '' : `Errors: ${reasons.join('; ')}.`
}

function errorTable(): string {
  const rows = Object.entries(errorStatuses).map(([status, { meaning, advice }]) => [status, meaning, advice])
  return rowsOf(['status', 'meaning', 'what to do'], rows)
}

/** An option that an earlier route has too is only a link to that route. */
function optionsOf(routeName: string, { query }: RouteDescription, explained: Explained): string {
  const shape: Readonly<Record<string, z.ZodType>> = query ? schemaOf(query).shape : {}
  const rows: Row[] = []
  const links: string[] = []
  for (const [name, option] of Object.entries(shape)) {
    const notes = notesOf(option)
    if (notes.description === undefined || notes.isGeneral) continue
    const row: Row = [notes.prefix === undefined ? name : `${notes.prefix}KEY`, meaningOf(notes)]
    const earlier = explainedUnder(`option ${row}`, routeName, explained)
    if (earlier === undefined) rows.push(row)
    else links.push(`[\`${row[0]}\`](#${anchorOf(earlier)})`)
  }
  return [tableOrLine('Option', rows), links.length > 0 && `Shared options: ${links.join(', ')}.`].filter(Boolean).join('\n\n')
}

function meaningOf({ description = '', absent, isOurs }: OptionNotes): string {
  return [description, absent && `Default: ${absent}`, isOurs && '*flotilla*'].filter(Boolean).join('. ')
}

/** Leaves out the fields that mean the same in an earlier table. */
function fieldTable(routeName: string, schema: z.ZodType, explained: Explained): string {
  const { byKey, components } = jsonSchemasOf({ schema })
  const isNew = ([name, meaning]: Row) => !explainedUnder(`field ${name.split('.').at(-1)}: ${meaning}`, routeName, explained)
  return tableOrLine('Field', fieldsOf(byKey.schema ?? {}, components, '').filter(isNew))
}

/** @returns the route that has explained `what`. If there is none, `routeName` is recorded as that route. */
function explainedUnder(what: string, routeName: string, explained: Explained): string | undefined {
  const earlier = explained.get(what)
  if (earlier === undefined) explained.set(what, routeName)
  return earlier
}

function tableOrLine(kind: 'Option' | 'Field', rows: readonly Row[]): string {
  if (rows.length > 1)
    return rowsOf(
      [kind.toLowerCase(), 'meaning'],
      rows.map(([name, meaning]) => [`\`${name}\``, meaning])
    )
  return rows.map(([name, meaning]) => `${kind} \`${name}\`: ${meaning}.`.replace('`: `true`:', '=true`:').replace(/\*\.$/, '*')).join('')
}

function anchorOf(routeName: string): string {
  return routeName
    .toLowerCase()
    .replace(' ', '-')
    .replace(/[^\w-]/g, '')
}

/** Fields that need an explanation. Those of a map are below `ID`. */
function fieldsOf(schema: JsonSchema, components: Readonly<Record<string, JsonSchema>>, path: string): readonly Row[] {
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
