/** Routes for what is wrong, as data. ipfs-cluster has none of them. */
import { z } from 'zod'
import { activityToJson } from '../../../src/json/problems.ts'
import { made } from '../../../src/json/schemas/made.ts'
import { shortageToJson } from '../../../src/json/shortage.ts'
import { sendJson } from '../../http/reply.ts'
import type { RestRoute } from '../route.ts'

const shortageJson = made(() => {
  const count = z.int().nonnegative().nullable()
  return z.object({
    age_ms: count.meta({ description: 'milliseconds since these pins were counted; all fields are `null` while they are being counted' }),
    pins: count.meta({ description: 'all pins' }),
    short: count.meta({ description: 'pins with fewer copies than asked for' }),
    unreachable: count.meta({ description: 'of these: pins that had a copy, or may have one, and none can be reached' }),
    arriving: count.meta({ description: 'of these: new pins that no peer has had yet' })
  })
})

const activityJson = made(() =>
  z.array(
    z.object({
      time: z.string().meta({ description: 'when the ten minutes begin' }),
      pins: z.int().meta({ description: 'pins that were added' }),
      copies: z.int().meta({ description: 'copies that have become complete' })
    })
  )
)

export const problemRoutes: readonly RestRoute[] = [
  {
    method: 'GET',
    path: '/health/pins',
    right: 'read',
    summary: 'counts the pins that have too few copies now',
    answers: shortageJson,
    answer: async ({ api, signal }, reply) => sendJson(reply, 200, shortageToJson(await api.shortage({ signal })))
  },
  {
    method: 'GET',
    path: '/health/activity',
    right: 'read',
    summary: 'counts new pins and copies of the last day',
    answers: activityJson,
    answer: async ({ api, signal }, reply) => sendJson(reply, 200, activityToJson(await api.activity({ signal })))
  }
]
