/** Converts zod schemas to JSON Schema. Named schemas become components, to which the others refer. */
import { z } from 'zod'
import type { Described } from '../../../src/api/json/fields.ts'
import { schemaFor } from '../../../src/api/json/schemas.ts'
import type { OptionNotes } from '../../options/kinds.ts'
import { type Schema, schemaOf } from '../route.ts'

export type JsonSchema = z.core.JSONSchema.BaseSchema

export interface JsonSchemas {
  readonly byKey: Readonly<Record<string, JsonSchema>>
  readonly components: Readonly<Record<string, JsonSchema>>
}

const notes: Readonly<Record<keyof Omit<OptionNotes, 'description'>, true>> = {
  absent: true,
  otherNames: true,
  unless: true,
  prefix: true,
  mayBeEmpty: true,
  isRequired: true,
  isGeneral: true,
  isOurs: true
}

/** The schema of a request or response body, which a route gives as a codec or as a zod schema. */
export function bodySchemaOf(body: Schema<z.ZodType> | Described): z.ZodType {
  return 'schema' in body ? schemaFor(body) : schemaOf(body)
}

/** Converts all schemas together, so that each component appears once. @param schemas the result has the same keys */
export function jsonSchemasOf(schemas: Readonly<Record<string, z.ZodType>>): JsonSchemas {
  const { properties = {}, $defs = {} } = z.toJSONSchema(z.object(schemas), {
    // What clients may send and must expect: a newer peer may answer with more fields.
    io: 'input',
    unrepresentable: 'any',
    override({ jsonSchema }) {
      for (const note of ['id', ...Object.keys(notes)]) delete jsonSchema[note]
      // Limits of JavaScript, not of the API.
      if (jsonSchema.maximum === Number.MAX_SAFE_INTEGER) delete jsonSchema.maximum
      if (jsonSchema.minimum === Number.MIN_SAFE_INTEGER) delete jsonSchema.minimum
      // Redundant: property names are always strings.
      delete jsonSchema.propertyNames
    }
  })
  const referring = (value: unknown) => JSON.parse(JSON.stringify(value).replaceAll('"#/$defs/', '"#/components/schemas/'))
  return { byKey: referring(properties), components: referring($defs) }
}
