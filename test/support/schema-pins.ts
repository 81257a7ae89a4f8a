/** Pins as JSON with a value in every field of the schema, so that a test of a round trip also covers fields that are added later. */

import { z } from 'zod'
import type { Json } from '../../src/api/json/fields.ts'
import { pinJson } from '../../src/api/json/pins.ts'
import { schemaFor } from '../../src/api/json/schemas.ts'
import { tryCid, tryPeerId } from '../../src/text/codec.ts'
import type { PeerId } from '../../src/types.ts'
import { testCid } from './cids.ts'

type Schema = z.core.JSONSchema.JSONSchema

/** Fields that no import restores. The version counts changes in one cluster, and the others belong to one call and are not stored. */
export const transientFields = ['version', 'user_allocations', 'matched', 'requests_left']

/** @param holder the only member of the cluster that gets the pins */
export function schemaPins(holder: PeerId): readonly Json[] {
  const { properties = {} } = z.toJSONSchema(z.object((schemaFor(pinJson) as z.ZodObject).shape))
  // Enough for each value of each enum.
  return Array.from({ length: 8 }, (_, number) => {
    const fields = Object.entries(properties).map(([name, schema], at) => [name, sampleOf(schema as Schema, { number, at, holder })])
    const pin = Object.fromEntries(fields)
    // What the schema cannot say: these fields depend on others, or have a syntax of their own.
    return {
      ...pin,
      replication_factor_min: 1,
      replication_factor_max: 2 + number,
      max_depth: pin.mode === 'direct' ? 0 : -1,
      origins: [`/dns4/origin-${number}.example/tcp/4001/p2p/${holder}`]
    }
  })
}

function sampleOf(schema: Schema, place: { readonly number: number; readonly at: number; readonly holder: PeerId }): unknown {
  const { number, at, holder } = place
  const example = String(schema.examples?.[0])
  if (schema.anyOf) return sampleOf(schema.anyOf[0] as Schema, place)
  if (schema.enum) return schema.enum[Math.floor((number * schema.enum.length) / 8)]
  if (schema.format === 'date-time') return new Date(Date.UTC(2900, at, 1 + number, 0, 0, 0, 123)).toISOString()
  if (tryCid(example)) return testCid(100 * number + at)
  if (tryPeerId(example)) return holder
  switch (schema.type) {
    case 'string':
      return `Zürich "${number}" {${at}},\n\\ 🚢`
    case 'integer':
    case 'number':
      return 1 + number + at
    case 'boolean':
      return true
    case 'array':
      return [sampleOf(schema.items as Schema, place)]
    case 'object': {
      const fields = Object.entries(schema.properties ?? { 'a key': schema.additionalProperties })
      return Object.fromEntries(fields.map(([name, inner]) => [name, sampleOf(inner as Schema, place)]))
    }
    default:
      throw new Error(`no sample for ${JSON.stringify(schema)}: add one here`)
  }
}
