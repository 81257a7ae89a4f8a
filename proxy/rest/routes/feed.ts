/** `GET /changes`: the change feed. */

import { z } from 'zod'
import { type ChangeKind, changeKinds, feedLineJson } from '../../../src/api/feed.ts'
import { first } from '../../../src/api/json/options.ts'
import { invalid } from '../../../src/errors.ts'
import { parseCid } from '../../../src/text/codec.ts'
import { stoppingName } from '../../http/reply.ts'
import { list, text } from '../../options/kinds.ts'
import { lazy } from '../../options/lazy-schema.ts'
import { sendFeed } from '../feed-response.ts'
import { type RestRoute, route } from '../route.ts'

/** Plural aliases of the kinds. */
const aliases: Readonly<Record<string, ChangeKind>> = { pins: 'pin', copies: 'copy', events: 'event' }

function kindOf(name: string): ChangeKind {
  const kind = aliases[name] ?? changeKinds.find(kind => kind === name)
  if (kind === undefined) throw invalid(`expected some of ${changeKinds.join(', ')}`)
  return kind
}

const feedOptions = lazy(() =>
  z.object({
    since: text().meta({
      description:
        'the last `place` that the reader got, from this or another peer: the feed goes on from there. The index of an export works, too',
      absent: 'from now on'
    }),
    kinds: list(kindOf).meta({ description: 'only these, comma-separated: `pin`, `copy`, `peers`, `problems`, `event`' }),
    cids: list(parseCid).meta({ description: 'only these pins and their copies, comma-separated' }),
    search: text().meta({ description: 'only pins with this text in their name, and their copies' })
  })
)

export const feedRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/changes',
    right: 'read',
    summary: 'streams changes, until the client leaves',
    query: feedOptions,
    answers: feedLineJson,
    id: 'changes',
    isStream: true,
    isEndless: true,
    answer: ({ api, options, signal, reader }, reply) => {
      const stopping = reply.server.getDecorator<AbortSignal>(stoppingName)
      // A reconnecting `EventSource` repeats the old query, and sends its cursor in this header.
      const since = first(reply.request.headers, 'last-event-id') || options.since
      return sendFeed(reply, api.feed({ ...options, since, signal: AbortSignal.any([signal, stopping]) }), { reader })
    }
  })
]
