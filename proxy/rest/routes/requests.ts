/** Routes for the requests of a pin. */
import { z } from 'zod'
import type { ReadOptions } from '../../../src/api/call-options.ts'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import { pinJson, pinToJson } from '../../../src/api/json/pins.ts'
import { requestJson } from '../../../src/api/json/requests.ts'
import { invalid, isFault } from '../../../src/errors.ts'
import { parseCid } from '../../../src/text/codec.ts'
import type { Cid, OwnedRequest } from '../../../src/types.ts'
import { sendLines } from '../../http/reply.ts'
import { consistencyOptions } from '../../options/filters.ts'
import { list as commaList, count, text } from '../../options/kinds.ts'
import { lazy } from '../../options/lazy-schema.ts'
import { pinOptions, pinOptionsOf } from '../../options/pin-options.ts'
import { type RestRoute, route } from '../route.ts'

const version = () => count().meta({ description: 'only if the pin has not changed since this version' })
const removalOptions = lazy(() =>
  z.object({ owner: text().meta({ description: 'only requests under the prefix of this token' }), version: version() })
)
const editOptions = lazy(() => {
  const name = text().meta({ description: 'text; empty removes the name', absent: 'unchanged', mayBeEmpty: true })
  return pinOptions().omit({ 'pin-update': true, 'shard-size': true }).extend({ name, version: version() })
})

const cidsOptions = lazy(() =>
  consistencyOptions().extend({ cids: commaList(parseCid).meta({ description: 'the CIDs, comma-separated' }) })
)

const errors = { 404: 'the pin has no such request', 409: 'the pin has changed since `version`' } as const
const removalErrors = { ...errors, 409: `${errors[409]}, or \`owner\` is no token with a prefix` } as const

export const requestRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/requests',
    id: 'requests_for',
    right: 'read',
    summary: 'lists who wants each of several CIDs',
    query: cidsOptions,
    required: ['cids'],
    answers: requestJson,
    isStream: true,
    answer: ({ api, options: { cids }, consistency, signal }, reply) => {
      if (cids === undefined) throw invalid('parameter cids is missing: expected comma-separated CIDs')
      return sendLines(reply, requestsFor(api, cids, { consistency, signal }), requestJson.write)
    }
  }),
  route({
    method: 'DELETE',
    path: '/pins/:cid/requests',
    id: 'unpin_owner',
    right: 'pin',
    summary: 'removes the requests of one `owner` for a CID',
    query: removalOptions,
    required: ['owner'],
    isStrict: true,
    answers: pinJson,
    errors: removalErrors,
    answer: async ({ api, params, options: { owner, version }, signal }) => {
      if (owner === undefined) throw invalid('parameter owner is missing: name a token, or put the id of a request into the path')
      return pinToJson(await api.unpin(parseCid(params.cid ?? ''), { owner, version, signal }))
    }
  }),
  route({
    method: 'POST',
    path: '/pins/:cid/requests/:request',
    id: 'edit_request',
    right: 'pin',
    summary: 'changes one request; it keeps the options that are not given, and `expire-at=0001-01-01T00:00:00Z` makes it permanent',
    query: editOptions,
    answers: pinJson,
    errors: { ...errors, 409: `${errors[409]}, or fewer peers than \`replication-min\` can take it` },
    answer: async ({ api, params: { cid = '', request = '' }, options, signal }) =>
      pinToJson(
        await api.pin(parseCid(cid), {
          ...(options['expire-at'] === null && { expireAt: null }),
          ...(options.name === '' && { name: '' }),
          ...pinOptionsOf(options),
          request,
          version: options.version,
          signal
        })
      )
  }),
  route({
    method: 'DELETE',
    path: '/pins/:cid/requests/:request',
    id: 'unpin_request',
    right: 'pin',
    summary: 'removes one request',
    query: removalOptions,
    isStrict: true,
    answers: pinJson,
    errors: removalErrors,
    answer: async ({ api, params: { cid = '', request = '' }, options, signal }) =>
      pinToJson(await api.unpin(parseCid(cid), { ...options, request, signal }))
  })
]

async function* requestsFor(api: ClusterApi, cids: readonly Cid[], options: ReadOptions): AsyncIterable<OwnedRequest> {
  const lists = cids.map(cid => api.requests(cid, options).catch(error => (isFault(error, 'not_pinned') ? [] : Promise.reject(error))))
  for (const requests of await Promise.all(lists)) yield* requests
}
