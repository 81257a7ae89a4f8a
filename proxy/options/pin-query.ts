/** The options of `GET /pins/page`. */
import { z } from 'zod'
import { statusFilter } from '../../src/api/json/options.ts'
import { parsePeerId } from '../../src/text/codec.ts'
import { pageLimitMax, pinOrders, shortageFilters } from '../../src/types.ts'
import { parseTimestamp } from './filters.ts'
import { count, flag, oneOf, option, ownerName, parsed, text } from './kinds.ts'
import { lazy } from './lazy-schema.ts'

export const pinQuery = lazy(() =>
  z.object({
    owner: ownerName(),
    search: text().meta({ description: 'a part of the name; case is ignored', examples: ['holiday'] }),
    metadata: z
      .custom<Readonly<Record<string, string>>>()
      .optional()
      .meta({ description: 'only pins with this text in their metadata', prefix: 'meta-' }),
    status: option(statusFilter).meta({
      description: 'only pins with a copy in one of these states, comma-separated; the statuses are those of `GET /pins`',
      examples: ['error']
    }),
    shortage: oneOf(shortageFilters).meta({
      description:
        'only the pins that `GET /health/pins` counts under this name, or those of the problems `pins-cannot-move` (`stuck`) and `too-few-peers-for-pins` (`unplaced`). Sorted by CID. A token with a prefix gets its own pins, unsorted, and cannot use the last two values'
    }),
    weakest: flag().meta({
      description:
        '`true`: only the pins that `tolerance` of the overview counts as the weakest. Sorted by CID. Not for a token with a prefix'
    }),
    cid: text().meta({
      description: 'a prefix of the CID, optionally followed by `...` and a suffix; sorted by CID',
      examples: ['bafybeig']
    }),
    peer: parsed(parsePeerId).meta({ description: 'only pins that this peer should hold; with `status`, its copies alone count' }),
    after: parsed(parseTimestamp).meta({
      description: 'only pins made since then, such as `2026-05-11T10:17:41Z`',
      format: 'date-time',
      otherNames: ['since']
    }),
    before: parsed(parseTimestamp).meta({ description: 'only pins made until then', format: 'date-time', otherNames: ['until'] }),
    order: oneOf(pinOrders).meta({
      description: '`newest` or `oldest` first; `name` or `name-descending`, with upper case before lower case, and unnamed pins last',
      absent: '`newest`'
    }),
    limit: count({ digitsMax: 9, expected: 'a number of pins' }).meta({
      description: `pins on a page, at most ${pageLimitMax}`,
      absent: '50'
    }),
    cursor: text().meta({ description: '`next` of the page before, with the other options as they were', absent: 'the first page' })
  })
)
