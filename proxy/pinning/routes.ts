/** The routes of the pinning service. Each one reads the request, makes one call and writes the response. */

import type { FastifyInstance, FastifyReply } from 'fastify'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { underPrefix } from '../../src/api/customers.ts'
import type { Json } from '../../src/api/json/fields.ts'
import type { Requested } from '../../src/pin-requests.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import { formatMoment } from '../../src/text/moment.ts'
import type { PinStatus } from '../../src/types.ts'
import type { RequestCallers } from '../http/callers.ts'
import { addPath, type Handler, type Method } from '../http/paths.ts'
import { begin, sendEmpty, sendJson } from '../http/reply.ts'
import { delegatesOf, likelyDelegatesOf } from './addresses.ts'
import { type ListFilter, readFilter, readPin, type WantedPin } from './client-input.ts'
import { createdOf } from './created.ts'
import { pinningErrors } from './errors.ts'
import { idOf, Ledger, type RequestOwner, RequestTimes } from './ledger.ts'
import { pageOf } from './listing.ts'
import { stateOf } from './state.ts'

/** Time to wait for the status of a new request. After it the response goes without. */
const statusTimeoutMs = 1_000

export function addPinningRoutes(app: FastifyInstance, callers: RequestCallers, { api: unrestricted }: { api: ClusterApi }): void {
  const times = new RequestTimes()
  const calledBy = async ({ request: { raw } }: FastifyReply): Promise<PinningCall> => {
    const { api, prefix, author } = await callers.of(raw, unrestricted)
    // The cluster shows a token only the pins under its prefix, so its owner shares them with no other user.
    const owner = { user: author.name, isAlone: callers.hasToken(raw) || callers.userCount < 2 }
    return { api, ledger: new Ledger(api, times), owner, prefix }
  }
  const at = (scope: FastifyInstance, url: string, handlers: Partial<Record<Method, Handler>>) =>
    addPath(scope, url, handlers, pinningErrors)
  /** The members and their Kubos, as the last new request has seen them. */
  let knownPeers: PinStatus['peers'] = new Map()
  const accept = async (api: ClusterApi, reply: FastifyReply, requested: Requested, signal: AbortSignal) => {
    // The request is agreed already, so a missing status is no error.
    const status = await recorded(api, requested, deadline(statusTimeoutMs, signal)).catch(() => undefined)
    knownPeers = status?.peers ?? knownPeers
    // A client behind NAT connects to the delegates of this response only.
    const late = status === undefined && { delegates: likelyDelegatesOf(requested.pin, knownPeers) }
    sendJson(reply, 202, { ...toJson(requested, status), ...late })
  }

  at(app, '/health', { GET: (_call, reply) => sendEmpty(reply) })
  // Routes in this Fastify scope read a body. All others ignore it.
  app.register(async scope => {
    scope.removeAllContentTypeParsers()
    scope.addContentTypeParser('*', { parseAs: 'string' }, (_request, body, done) => done(null, body))
    at(scope, '/pins', {
      GET: async ({ query, signal, reader }, reply) => {
        const { api, owner, prefix } = await calledBy(reply)
        const { count, results } = await pageOf(api, filterUnder(prefix, readFilter(query)), { owner, signal, reader })
        sendJson(reply, 200, { count, results: results.map(({ status, ...requested }) => toJson(requested, status)) })
      },
      POST: async ({ signal }, reply) => {
        const wantedPin = readPin(reply.request.body)
        const { api, ledger, owner, prefix } = await calledBy(reply)
        await accept(api, reply, await ledger.add(pinUnder(prefix, wantedPin), owner), signal)
      }
    })
    at(scope, '/pins/:id', {
      GET: async ({ params, signal }, reply) => {
        const { id = '' } = params
        const { api, ledger, owner } = await calledBy(reply)
        const requested = await ledger.find(id, owner, { signal })
        const document = toJson(requested, await api.status(requested.pin.cid, { signal }))
        // Clients of ipfs-cluster ask for a CID and expect it as the id. Of a pin that was not made by a request, one of several users sees only the CID.
        const isShown = owner.isAlone || requested.request.key !== ''
        sendJson(reply, 200, { ...document, requestid: id, ...(!isShown && { pin: { cid: requested.pin.cid } }) })
      },
      POST: async ({ params, signal }, reply) => {
        const wantedPin = readPin(reply.request.body)
        const { api, ledger, owner, prefix } = await calledBy(reply)
        await accept(api, reply, await ledger.replace(params.id ?? '', pinUnder(prefix, wantedPin), owner), signal)
      },
      DELETE: async ({ params }, reply) => {
        const { ledger, owner } = await calledBy(reply)
        await ledger.remove(params.id ?? '', owner)
        begin(reply, 202, { 'Content-Length': 0 }).end()
      }
    })
  })
}

/** The caller, and the cluster as it may see it. */
interface PinningCall {
  readonly api: ClusterApi
  readonly ledger: Ledger
  readonly owner: RequestOwner
  /** The names of the caller's pins begin with it. */
  readonly prefix: string
}

/** The pin with the name that the cluster will give it. */
function pinUnder(prefix: string, pin: WantedPin): WantedPin {
  return { ...pin, name: underPrefix(prefix, pin.name) }
}

/** A name in a filter may lack the prefix, as it may when the pin is made. */
function filterUnder(prefix: string, filter: ListFilter): ListFilter {
  const isWhole = filter.match === 'exact' || filter.match === 'iexact'
  return filter.name === undefined || !isWhole ? filter : { ...filter, name: underPrefix(prefix, filter.name) }
}

async function recorded(api: ClusterApi, { pin }: Requested, signal: AbortSignal): Promise<PinStatus | undefined> {
  for await (const status of api.statuses({ cids: [pin.cid], isRecorded: true, signal })) return status
  return undefined
}

/** @param status `undefined` if no peer has reported yet */
function toJson(requested: Requested, status: PinStatus | undefined): Json {
  const { pin, request } = requested
  const { name, origins, meta } = request
  const { state, details } = status === undefined ? { state: 'queued', details: '' } : stateOf(pin, status)
  return {
    requestid: idOf(requested),
    status: state,
    created: formatMoment(createdOf(requested)),
    pin: {
      cid: pin.cid,
      ...(name !== '' && { name }),
      ...(origins.length > 0 && { origins }),
      ...(Object.keys(meta).length > 0 && { meta })
    },
    delegates: status === undefined ? [] : delegatesOf(status),
    ...(details !== '' && { info: { status_details: details } })
  }
}
