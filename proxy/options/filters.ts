/** Options that filter lists, and choose which peers a call asks. */
import { z } from 'zod'
import { pinTypeFilter, statusFilter } from '../../src/api/json/options.ts'
import { consistency, local, unconfirmed } from '../../src/api/params.ts'
import { invalid } from '../../src/errors.ts'
import { parseCid } from '../../src/text/codec.ts'
import { parseTime } from '../../src/text/time.ts'
import type { PinFilter } from '../../src/types.ts'
import { count, declaredOption, list, oneOf, option, ownerName, parsed, text } from './kinds.ts'
import { lazy, type OutputOf } from './lazy-schema.ts'

/** This schema only describes the option: `../../http/paths.ts` reads it for every `GET`. */
export const consistencyOptions = lazy(() => z.object({ consistency: declaredOption(consistency) }))

export const exportOptions = lazy(() => consistencyOptions().extend({ unconfirmed: declaredOption(unconfirmed) }))

export const pinFilter = lazy(() =>
  z.object({
    filter: option(pinTypeFilter).meta({
      description: 'types, comma-separated: `pin`, `meta-pin`, `clusterdag-pin`, `shard-pin`, `all`',
      examples: ['pin']
    }),
    owner: ownerName().meta({ isOurs: true }),
    name: text().meta({ description: 'only pins of this name', isOurs: true }),
    'name-prefix': text().meta({ description: 'only pins whose names begin with this', isOurs: true }),
    after: parsed(parseTimestamp).meta({
      description: 'only pins made since then, such as `2026-05-11T10:17:41Z`',
      format: 'date-time',
      otherNames: ['since'],
      isOurs: true
    }),
    before: parsed(parseTimestamp).meta({
      description: 'only pins made until then',
      format: 'date-time',
      otherNames: ['until'],
      isOurs: true
    }),
    order: oneOf(['oldest', 'newest']).meta({ description: '`oldest` or `newest` first', isOurs: true }),
    limit: count({ digitsMax: 9, expected: 'a number of pins' }).meta({ description: 'the largest number of pins', isOurs: true }),
    consistency: declaredOption(consistency)
  })
)

export function pinFilterOf(asked: OutputOf<typeof pinFilter>): PinFilter {
  const { filter: types, owner, name, after, before, order, limit } = asked
  return { types, owner, name, namePrefix: asked['name-prefix'], after, before, order, limit }
}

export const statusOptions = lazy(() =>
  z.object({
    filter: option(statusFilter).meta({
      description:
        'only peers with one of these statuses, comma-separated: `pinned`, `pinning`, `pin_queued`, `pin_error`, `unpinning`, `unpin_queued`, `unpin_error`, `cluster_error`, `unexpectedly_unpinned`, `remote`, `unpinned`, `sharded`; `error` and `queued` stand for all of their kind',
      unless: 'cids',
      examples: ['pinned,error']
    }),
    cids: list(parseCid).meta({ description: 'only these, comma-separated; `filter` has no effect then' }),
    local: declaredOption(local),
    consistency: declaredOption(consistency)
  })
)

export const localOptions = lazy(() => z.object({ local: declaredOption(local) }))

export function parseTimestamp(text: string): number {
  const ms = parseTime(text)
  if (ms === undefined) throw invalid('expected a time like 2026-05-11T10:17:41Z')
  return ms ?? 0
}
