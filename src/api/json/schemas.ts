/** Builds zod schemas from codecs, with their descriptions. The client must not import this file: zod would slow the start of every command. */
import { z } from 'zod'
import { type Meta, metas } from '../descriptions.ts'
import type { Described, Row, SchemaTools } from './fields.ts'

/** zod refuses two schemas with the same `id`, so each is built once. */
const built = new Map<readonly Row[], z.ZodType>()

const tools: SchemaTools = {
  z,
  object(rows) {
    const shape = Object.fromEntries(rows.map(row => [row.name, withMeta(row.schema(tools), metas.get(row))]))
    const schema = built.get(rows) ?? withMeta(z.object(shape), metas.get(rows))
    built.set(rows, schema)
    return schema
  }
}

export function schemaFor({ schema }: Described): z.ZodType {
  return schema(tools)
}

function withMeta(schema: z.ZodType, meta: Meta | undefined): z.ZodType {
  return meta === undefined ? schema : schema.meta(meta)
}
