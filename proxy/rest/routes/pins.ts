/** The irregular routes for pins and their copies. Most have the quirks of ipfs-cluster. */

import { z } from 'zod'
import { recordsAgeHeader } from '../../../src/api/json/fault.ts'
import { pinJson, pinStatusJson, pinToJson, resolvedJson } from '../../../src/api/json/pins.ts'
import { pinStatusLine } from '../../../src/api/json/status-line.ts'
import { sentPinsPageJson } from '../../../src/api/search.ts'
import { invalid, isFault } from '../../../src/errors.ts'
import { isPath, parseCid } from '../../../src/text/codec.ts'
import { parseTarget } from '../../../src/text/ipfs-path.ts'
import { recordsAgeMs } from '../../../src/text/records-age.ts'
import { sendLines, sendTexts } from '../../http/reply.ts'
import { pinFilter, pinFilterOf, statusOptions } from '../../options/filters.ts'
import { count, flag, parsed } from '../../options/kinds.ts'
import { lazy } from '../../options/lazy-schema.ts'
import { pinOptionsOf, repeatedPinOptions } from '../../options/pin-options.ts'
import { pinQuery } from '../../options/pin-query.ts'
import { refuseOwnerOptions } from '../../options/read-options.ts'
import { type RestCall, type RestRoute, route } from '../route.ts'

const unpinOptions = lazy(() =>
  z.object({
    version: count().meta({ description: 'removes the pin only if it has not changed since this version', isOurs: true }),
    all: flag().meta({ description: '`true`: also removes the requests of customers, names and the pinning service', isOurs: true })
  })
)

/** If Kubo is up and cannot resolve a path, that is the client's error. */
function rethrowUnresolved(target: string, error: unknown): never {
  throw target.startsWith('/') && isFault(error, 'kubo_error') ? invalid(`${target} leads to no content: ${error.message}`, error) : error
}

const resolveOptions = lazy(() =>
  z.object({ path: parsed(parseTarget).meta({ description: 'such as `/ipfs/<cid>/a/b.html` or `/ipns/<name>`' }) })
)

function cidOf(params: RestCall['params']) {
  return parseCid(params.cid ?? '')
}

const unknownOwner = { 409: '`owner` is no token with a prefix' } as const

/** `POST` and `DELETE` of one path. @param targetOf reads the CID or the IPFS path from the parameters */
function pinAndUnpinRoutes(
  path: string,
  targetOf: (params: RestCall['params']) => string,
  names: Readonly<Record<'pin' | 'unpin', { readonly id: string; readonly summary: string }>>
): readonly RestRoute[] {
  const common = { path, right: 'pin', answers: pinJson } as const
  return [
    route({
      ...common,
      ...names.pin,
      method: 'POST',
      query: repeatedPinOptions,
      errors: { 404: 'the pin in `pin-update` does not exist', 409: 'fewer peers than `replication-min` can take the pin' },
      answer: async ({ api, params, query, options: asked, signal }) => {
        refuseOwnerOptions(query, 'POST /pins/{cid}/requests/{request}')
        const target = targetOf(params)
        const options = { ...pinOptionsOf(asked), ...(asked.existing && { existing: asked.existing }) }
        const pin = pinToJson(await api.pin(parseTarget(target), { ...options, signal }).catch(error => rethrowUnresolved(target, error)))
        // Preferred peers are not stored in the pin, so they are added to this response.
        return options.userAllocations ? { ...pin, user_allocations: options.userAllocations } : pin
      }
    }),
    route({
      ...common,
      ...names.unpin,
      method: 'DELETE',
      query: unpinOptions,
      errors: { 404: 'the caller has no request for the CID', 409: 'the pin has changed since `version`' },
      answer: async ({ api, params, query, options: { version, all: isAll }, signal }) => {
        refuseOwnerOptions(query, 'DELETE /pins/{cid}/requests?owner=TOKEN or DELETE /pins/{cid}/requests/{request}')
        const target = targetOf(params)
        return pinToJson(await api.unpin(parseTarget(target), { version, isAll, signal }).catch(error => rethrowUnresolved(target, error)))
      }
    })
  ]
}

export const pinRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/allocations',
    id: 'allocations',
    right: 'read',
    summary: 'lists the pinset',
    query: pinFilter,
    errors: unknownOwner,
    answers: pinJson,
    isStream: true,
    answer: ({ api, options, consistency, signal, reader }, reply) =>
      sendLines(reply, api.allocations({ ...pinFilterOf(options), consistency, signal, reader }), pinToJson)
  }),
  route({
    method: 'GET',
    path: '/pins',
    id: 'statuses',
    right: 'read',
    summary: 'lists the status of each pin on each peer',
    query: statusOptions,
    answers: pinStatusJson,
    isStream: true,
    headers: { [recordsAgeHeader]: 'age of the records in seconds: the time since they were compared with Kubo' },
    answer: async ({ api, options, consistency, signal, reader }, reply) => {
      const { cids, filter, local = false } = options
      const ageMs = cids === undefined ? recordsAgeMs(await api.overview({ signal }), { local }) : null
      if (ageMs !== null) reply.raw.setHeader(recordsAgeHeader, Math.ceil(ageMs / 1_000))
      await sendTexts(reply, api.statuses({ cids, filter, local, consistency, signal, reader }), pinStatusLine)
    }
  }),
  ...pinAndUnpinRoutes('/pins/:cid', cidOf, {
    pin: { id: 'pin', summary: 'pins a CID, or changes the options of its pin' },
    unpin: { id: 'unpin', summary: "removes the caller's request for a CID, and the pin with its last request" }
  }),
  ...['ipfs', 'ipns', 'ipld'].flatMap(namespace =>
    pinAndUnpinRoutes(`/pins/${namespace}/*`, params => `/${namespace}/${params['*']}`, {
      pin: { id: `pin_${namespace}_path`, summary: `pins what a path in /${namespace} leads to` },
      unpin: { id: `unpin_${namespace}_path`, summary: `removes the pin to which a path in /${namespace} leads` }
    })
  ),
  route({
    method: 'GET',
    path: '/pins/page',
    right: 'read',
    summary: 'shows a page of the pins, with search, total, sizes and the status of each copy',
    query: pinQuery,
    errors: unknownOwner,
    answers: sentPinsPageJson,
    async answer({ api, options, signal, reader }) {
      const { weakest, ...filters } = options
      const query = { ...filters, ...(weakest && { isWeakest: true }) }
      const { shortage, isWeakest, cid, owner } = query
      return sentPinsPageJson.write({ ...(await api.findPins({ ...query, signal, reader })), shortage, isWeakest, cid, owner })
    }
  }),
  route({
    method: 'GET',
    path: '/resolve',
    id: 'resolve',
    right: 'administer',
    summary: 'tells the CID to which a path leads',
    query: resolveOptions,
    required: ['path'],
    isStrict: true,
    answers: resolvedJson,
    errors: { 409: 'the path leads to no content' },
    async answer({ api, options: { path }, signal }) {
      if (path === undefined) throw invalid('the option "path" is missing')
      return resolvedJson.write(isPath(path) ? await api.resolve(path, { signal }) : path)
    }
  })
]
