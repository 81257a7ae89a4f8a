/**
 * The texts of the OpenAPI document and the reference, which stand beside the codecs and calls that they describe. Only the server may read
 * them: in browsers, `no-descriptions.ts` takes the place of this file.
 */
import type { Described, Row } from './json/fields.ts'

/** With an `id`, a schema becomes a component of the OpenAPI document. `isOurs` marks a field that ipfs-cluster lacks. */
export type Meta = { readonly id?: string; readonly description?: string; readonly isOurs?: true }

/** The keys are the names of the fields on the wire. */
type FieldMetas = Readonly<Record<string, string | Meta>>

/** The key of a field is its row, so that a table which reuses the row inherits the description. The key of an object is all its rows. */
export const metas = new Map<Row | readonly Row[], Meta>()

/** Names and describes an object, and those of its fields that need an explanation. */
export function component({ rows = [] }: Described, id: string, description?: string, fields: FieldMetas = {}): void {
  metas.set(rows, { id, ...(description && { description }) })
  describeFields({ rows }, fields)
}

/** Describes fields of an object that needs no name. */
export function describeFields({ rows = [] }: Pick<Described, 'rows'>, fields: FieldMetas): void {
  for (const [name, meta] of Object.entries(fields)) {
    const row = rows.find(row => row.name === name)
    if (row === undefined) throw new Error(`no field "${name}" to describe`)
    metas.set(row, typeof meta === 'string' ? { description: meta } : meta)
  }
}

export interface Doc<Notes> {
  readonly text: string
  readonly notes: Notes | undefined
}

/** Describes a call or a parameter in Markdown. */
export function doc<Notes>(text: string, notes?: NoInfer<Notes>): Doc<Notes> {
  return { text, notes }
}

/** Marks a limit, a parser or a schema that only the server uses, so that it too stays out of browsers, where the result is `undefined`. */
export function serverOnly<T>(value: T): T {
  return value
}
