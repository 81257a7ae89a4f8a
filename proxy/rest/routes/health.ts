/** The routes of ipfs-cluster for health, metrics and garbage collection, which are computed from other calls. */

import { z } from 'zod'
import { alertJson, graphJson, metricJson } from '../../../src/api/json/monitoring.ts'
import { collectionJson } from '../../../src/api/json/repositories.ts'
import { list } from '../../../src/api/json/values.ts'
import { ClusterError } from '../../../src/errors.ts'
import { localOptions } from '../../options/filters.ts'
import { flag } from '../../options/kinds.ts'
import { lazy } from '../../options/lazy-schema.ts'
import { collectToDocument } from '../garbage.ts'
import { graphOf } from '../graph.ts'
import { alertsOf, metricNames, metricsOf } from '../monitoring.ts'
import { type RestRoute, route } from '../route.ts'

export const readinessPath = '/health/ready'

const readinessOptions = lazy(() =>
  z.object({ 'ignore-refill': flag().describe('a peer that is getting its copies back counts as ready') })
)

/** Anybody may ask, so the answer has no reason. */
export function cannotTakePins(): ClusterError {
  return new ClusterError({ code: 'not_ready' }, 'this peer cannot take pins now')
}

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
    path: readinessPath,
    right: null,
    summary: 'shows whether the peer can take pins, for load balancers',
    errors: { 503: 'the peer cannot take pins now' },
    query: readinessOptions,
    async answer({ canTakePins, options }) {
      if (!(await canTakePins({ ignoresRefill: options['ignore-refill'] }))) throw cannotTakePins()
    }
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
    method: 'POST',
    path: '/ipfs/gc',
    right: 'administer',
    summary: 'removes unpinned content, and lists it at the end',
    query: localOptions,
    answers: collectionJson,
    answer: ({ api, options, signal }) => collectToDocument(api, { local: options.local ?? false, signal })
  })
]
