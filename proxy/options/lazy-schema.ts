/** Schemas that are built on first use: building them all would slow the start of a peer. */
import type { z } from 'zod'

/** @returns a function that builds the schema at its first call, and then always returns the same one */
export function lazy<Schema extends z.ZodType>(build: () => Schema): () => Schema {
  let schema: Schema | undefined
  return () => (schema ??= build())
}

/** The type that a {@link lazy} schema parses to. */
export type OutputOf<Lazy extends () => z.ZodType> = Readonly<z.output<ReturnType<Lazy>>>
