/**
 * Routes for the trash. Those that change it read their filter from a JSON body, which has room for long lists. A filter that is misspelled
 * or empty is refused, because without it the call would select more.
 */

import { type Codec, objectOf } from '../../../src/api/json/fields.ts'
import {
  hasFilter,
  purgedJson,
  purgeJson,
  restoreJson,
  restoreOutcomeJson,
  type TrashFilter,
  trashedJson,
  trashFilterJson,
  trashQueryJson,
  type WholeTrash
} from '../../../src/api/trash.ts'
import { invalid } from '../../../src/errors.ts'
import { parseCid } from '../../../src/text/codec.ts'
import { sendLines } from '../../http/reply.ts'
import { consistencyOptions, parseTimestamp } from '../../options/filters.ts'
import { count, list, parsed, text } from '../../options/kinds.ts'
import { lazy } from '../../options/lazy-schema.ts'
import { readJsonBody } from '../json-body.ts'
import { type RestRoute, route } from '../route.ts'

/** Room for 200,000 CIDs or entries. */
export const trashFilterBytesMax = 16 << 20
const filterLimit = {
  bytesMax: trashFilterBytesMax,
  tooLong: `the filter is longer than ${trashFilterBytesMax >> 20} MiB: make several calls`
}

const trashOptions = lazy(() =>
  consistencyOptions().extend({
    cids: list(parseCid).meta({ description: 'only requests for these CIDs, comma-separated' }),
    entries: list(entry => entry).meta({ description: 'only these entries, comma-separated' }),
    'name-prefix': text().meta({ description: 'only requests whose names begin with this' }),
    owner: text().meta({ description: 'only requests under the prefix of this token' }),
    'removed-by': text().meta({
      description: 'only requests that this user or token has removed; empty: callers that needed neither, and expiry',
      mayBeEmpty: true
    }),
    since: parsed(parseTimestamp).meta({ description: 'only removals since then, such as `2026-05-11T10:17:41Z`', format: 'date-time' }),
    until: parsed(parseTimestamp).meta({ description: 'only removals until then', format: 'date-time' }),
    cursor: text().meta({ description: 'the last `entry` of the page before', absent: 'from the latest removal' }),
    limit: count({ digitsMax: 9, expected: 'a number of requests' }).meta({ description: 'most requests to list', absent: 'all' })
  })
)

const common = { isStream: true, isStrict: true, errors: { 409: '`owner` is no token with a prefix' } } as const

export const trashRoutes: readonly RestRoute[] = [
  route({
    ...common,
    method: 'GET',
    path: '/trash',
    id: 'trash',
    right: 'read',
    summary: 'lists removed and expired requests, the latest first',
    query: trashOptions,
    answers: trashedJson,
    answer: ({ api, options, consistency, signal, reader }, reply) => {
      const { 'name-prefix': namePrefix, 'removed-by': removedBy, ...filter } = options
      return sendLines(reply, api.trash({ ...filter, namePrefix, removedBy, consistency, signal, reader }), trashedJson.write)
    }
  }),
  route({
    ...common,
    method: 'POST',
    path: '/trash/search',
    id: 'search_trash',
    right: 'read',
    summary: 'lists the trash, with a filter that is too long for a query',
    query: consistencyOptions,
    body: { type: 'application/json', description: 'which requests to list', schema: trashQueryJson },
    answers: trashedJson,
    answer: async ({ api, body, options: { consistency }, signal, reader }, reply) =>
      sendLines(reply, api.trash({ ...(await filterIn(body, trashQueryJson)), consistency, signal, reader }), trashedJson.write)
  }),
  route({
    ...common,
    method: 'POST',
    path: '/trash/restore',
    id: 'restore_trash',
    right: 'pin',
    summary: 'brings requests back from the trash',
    body: { type: 'application/json', description: 'which requests to restore', schema: restoreJson },
    answers: restoreOutcomeJson,
    answer: async ({ api, body, signal }, reply) =>
      sendLines(reply, api.restoreTrash({ ...explicit(await filterIn(body, restoreJson)), signal }), restoreOutcomeJson.write)
  }),
  route({
    ...common,
    method: 'POST',
    path: '/trash/empty',
    id: 'empty_trash',
    right: 'administer',
    summary: 'purges requests from the trash for good',
    body: { type: 'application/json', description: 'which requests to purge', schema: purgeJson },
    answers: purgedJson,
    answer: async ({ api, body, signal }, reply) =>
      sendLines(reply, api.emptyTrash({ ...explicit(await filterIn(body, purgeJson)), signal }), purgedJson.write)
  })
]

/** @throws ClusterError `invalid` */
async function filterIn<Filter>(body: AsyncIterable<Uint8Array>, { read, rows = [] }: Codec<Filter>): Promise<Filter> {
  const given = objectOf(await readJsonBody(body, filterLimit), 'body')
  const names = rows.map(({ name }) => name)
  for (const [name, value] of Object.entries(given)) {
    if (!names.includes(name)) throw invalid(`the field "${name.slice(0, 100)}" is not one of ${names.join(', ')}`)
    if (value === null || (value === '' && name !== trashFilterJson.fields.removedBy.name))
      throw invalid(`the field "${name}" is empty: give it a value, or leave it out`)
  }
  return read(given, 'body')
}

function explicit<Filter extends TrashFilter & WholeTrash>(filter: Filter): Filter {
  const { isAll = false } = filter
  if (isAll === hasFilter(filter))
    throw invalid(isAll ? 'give either a filter or "all", not both' : 'the body needs a filter such as {"cids": [...]}, or {"all": true}')
  return filter
}
