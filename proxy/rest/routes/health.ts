/** Routes for the health of the cluster and its Kubos: problems, events, metrics, disks. Some exist only for clients of ipfs-cluster. */

import { z } from 'zod'
import { alertJson, eventJson, graphJson, metricJson } from '../../../src/api/json/monitoring.ts'
import { overviewJson } from '../../../src/api/json/overview.ts'
import { activityJson } from '../../../src/api/json/problems.ts'
import { collectedJson, collectionJson, repositorySizeJson } from '../../../src/api/json/repositories.ts'
import { shortageJson } from '../../../src/api/json/shortage.ts'
import { list } from '../../../src/api/json/values.ts'
import { sendLines } from '../../http/reply.ts'
import { collectToDocument } from '../garbage.ts'
import { graphOf } from '../graph.ts'
import { lazy } from '../lazy-schema.ts'
import { alertsOf, metricNames, metricsOf } from '../monitoring.ts'
import { localOptions } from '../options/filters.ts'
import { count, flag, oneOf, text } from '../options/kinds.ts'
import { type RestRoute, route } from '../route.ts'

const eventOptions = lazy(() =>
  z.object({
    limit: count().meta({ description: 'only the newest ones', absent: 'about a thousand of each peer' }),
    before: text().meta({ description: 'only events before the one with this `id`, or before a time: for the next page' }),
    follow: flag().meta({ description: '`true`: new events follow' })
  })
)

const which = () =>
  oneOf(['all', 'local', 'others']).meta({
    description: 'the peers that are asked: `all`, `local` for the one that answers, or `others`',
    absent: '`all`'
  })
const whichOptions = lazy(() => z.object({ which: which() }))
const repositoryOptions = lazy(() =>
  z.object({
    which: which(),
    'size-only': flag().meta({ description: '`true`: does not count objects' }),
    'limit-ms': count().meta({ description: 'the longest time for one Kubo', absent: 'a minute' })
  })
)

export const healthRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/health',
    right: null,
    summary: 'shows whether the peer answers',
    answer: async () => {}
  }),
  route({
    method: 'GET',
    path: '/health/overview',
    right: 'read',
    summary: 'shows the state of the whole cluster',
    answers: overviewJson,
    answer: async ({ api, signal }) => overviewJson.write(await api.overview({ signal }))
  }),
  route({
    method: 'GET',
    path: '/health/alerts',
    right: 'read',
    summary: 'lists members that do not answer',
    answers: list(alertJson),
    answer: ({ api, signal }) => alertsOf(api, { signal })
  }),
  route({
    method: 'GET',
    path: '/health/graph',
    right: 'read',
    summary: 'shows which peers and Kubos are connected',
    answers: graphJson,
    answer: ({ api, signal }) => graphOf(api, { signal })
  }),
  route({
    method: 'GET',
    path: '/health/bandwidth',
    right: 'read',
    summary: 'is there for clients of ipfs-cluster, and always empty',
    // Bytes by libp2p protocol. They are not counted here.
    answers: () => z.object({}),
    answer: async () => ({})
  }),
  route({
    method: 'GET',
    path: '/monitor/metrics',
    right: 'read',
    summary: 'lists the names of the metrics of ipfs-cluster',
    answers: () => z.array(z.string()),
    answer: ({ api, signal }) => metricNames(api, { signal })
  }),
  route({
    method: 'GET',
    path: '/monitor/metrics/:name',
    right: 'read',
    summary: 'shows a metric of each member',
    answers: list(metricJson),
    answer: ({ api, params, signal }) => metricsOf(api, params.name ?? '', { signal })
  }),
  route({
    method: 'GET',
    path: '/events',
    right: 'read',
    summary: 'lists what the peers have decided or noticed',
    query: eventOptions,
    answers: eventJson,
    isStream: true,
    answer: ({ api, options, signal }, reply) => sendLines(reply, api.events({ ...options, signal }), eventJson.write)
  }),
  route({
    method: 'GET',
    path: '/ipfs/repositories',
    right: 'read',
    summary: 'shows the size of each Kubo repository',
    query: repositoryOptions,
    answers: repositorySizeJson,
    isStream: true,
    answer: ({ api, options, signal }, reply) => {
      const { which, 'size-only': sizeOnly, 'limit-ms': limitMs } = options
      return sendLines(reply, api.repositories({ which, sizeOnly, limitMs, signal }), repositorySizeJson.write)
    }
  }),
  route({
    method: 'POST',
    path: '/ipfs/garbage',
    right: 'administer',
    summary: 'removes unpinned content, and lists it meanwhile',
    query: whichOptions,
    answers: collectedJson,
    isStream: true,
    answer: ({ api, options, signal }, reply) => sendLines(reply, api.collectGarbage({ which: options.which, signal }), collectedJson.write)
  }),
  route({
    method: 'POST',
    path: '/ipfs/gc',
    right: 'administer',
    summary: 'removes unpinned content, and lists it at the end',
    query: localOptions,
    answers: collectionJson,
    answer: ({ api, options, signal }) => collectToDocument(api, { local: options.local ?? false, signal })
  }),
  route({
    method: 'GET',
    path: '/health/pins',
    right: 'read',
    summary: 'counts the pins that have too few copies now',
    answers: shortageJson,
    answer: async ({ api, signal }) => shortageJson.write(await api.shortage({ signal }))
  }),
  route({
    method: 'GET',
    path: '/health/activity',
    right: 'read',
    summary: 'counts new pins and copies of the last day',
    answers: activityJson,
    answer: async ({ api, signal }) => activityJson.write(await api.activity({ signal }))
  })
]
