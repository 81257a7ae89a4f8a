/** The irregular routes for members: `POST /peers` of ipfs-cluster, and duties, whose length has two spellings. */

import { z } from 'zod'
import { describedObject, field } from '../../../src/api/json/fields.ts'
import { peerInfoJson } from '../../../src/api/json/peers.ts'
import { peerId } from '../../../src/api/json/values.ts'
import { parseDuration, parsePeerId } from '../../../src/text/codec.ts'
import { machineDuties } from '../../../src/types.ts'
import { count, parsed } from '../../options/kinds.ts'
import { lazy } from '../../options/lazy-schema.ts'
import { memberNamedIn } from '../peer-adding.ts'
import { type RestRoute, route } from '../route.ts'

const dutyOptions = lazy(() =>
  z.object({
    duty: z.enum(machineDuties).meta({
      description:
        '`cordoned`: no new pins; `drained`: its pins also move to others; `maintenance`: its pins are not copied to others for a time; `full` ends all of these'
    }),
    for: parsed(parseDuration).meta({ description: 'length of the `maintenance`, such as `2h`', examples: ['2h'] }),
    'for-ms': count().meta({ description: 'the same in milliseconds' })
  })
)

export const peerRoutes: readonly RestRoute[] = [
  route({
    method: 'POST',
    path: '/peers',
    right: 'administer',
    summary: 'shows a member, or how to join',
    body: { type: 'application/json', description: 'the id of the peer', schema: describedObject([field('peer_id', peerId)]) },
    answers: peerInfoJson,
    errors: { 409: 'the peer is not a member' },
    answer: async ({ api, body, signal }) => peerInfoJson.write(await memberNamedIn(body, api, { signal }))
  }),
  route({
    method: 'POST',
    path: '/peers/:peer/duty',
    right: 'administer',
    summary: 'sets the duty of a member',
    query: dutyOptions,
    answer: ({ api, params, options, signal }) =>
      api.setDuty(parsePeerId(params.peer ?? ''), options.duty, { forMs: options.for ?? options['for-ms'], signal })
  })
]
