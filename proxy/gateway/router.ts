/**
 * The router: tells browsers and outside Kubos where the content of the cluster is. It answers from what the cluster knows, and does not
 * search the IPFS network for providers.
 *
 * @see https://specs.ipfs.tech/routing/http-routing-v1/
 */
import type { IncomingMessage } from 'node:http'
import type { FastifyReply } from 'fastify'
import type { ContentApi } from '../../src/api/gateway.ts'
import { tryCid, tryPeerId } from '../../src/text/codec.ts'
import type { PeerId } from '../../src/types.ts'
import { begin, refuse, textErrors } from '../http/reply.ts'
import type { Client } from './clients.ts'
import { type IpnsAnswer, ipnsRecordType, sendRecord } from './ipns-records.ts'
import { filterRecords, gatewayRecord, kuboRecords, type PeerRecord } from './provider-records.ts'
import { requestUrlOf } from './request-url.ts'

export interface RouterSettings {
  /** Origin at which the public reaches this gateway. Empty: the one that each request was sent to. */
  readonly publicUrl: string
  /** Whether the holders' Kubos are providers too. By Bitswap they give out all their blocks, pinned or not. */
  readonly listsKubos: boolean
  readonly pinnedOnly: boolean
  readonly hasUsers: boolean
}

export interface RouterParts {
  readonly content: Pick<ContentApi, 'locate' | 'isDenied' | 'members'>
  /** @returns `undefined` if the name has no record, or none that may be served */
  ipnsRecord(name: PeerId, signal: AbortSignal): Promise<IpnsAnswer | undefined>
}

interface RouterCall {
  readonly reply: FastifyReply
  readonly client: Pick<Client, 'isLocal'>
  readonly signal: AbortSignal
}

export const routerPath = '/routing/v1/'
const ndjsonType = 'application/x-ndjson'
/** As the specification suggests. A stale record only leads to a gateway that refuses. */
const foundSeconds = 300
const missSeconds = 15
const unknownRetrySeconds = 5

export class Router {
  readonly #parts: RouterParts
  readonly #settings: RouterSettings
  readonly #gateway: PeerRecord | undefined

  constructor(parts: RouterParts, settings: RouterSettings) {
    this.#parts = parts
    this.#settings = settings
    this.#gateway = settings.publicUrl === '' ? undefined : gatewayRecord(new URL(settings.publicUrl))
  }

  /** Answers a request below {@link routerPath}. */
  async serve(call: RouterCall): Promise<void> {
    const { reply } = call
    const { method, url = '' } = reply.request.raw
    reply.raw.setHeader('Access-Control-Allow-Origin', '*').setHeader('Access-Control-Allow-Methods', 'GET, OPTIONS')
    if (method === 'OPTIONS') return void begin(reply, 204, { 'Access-Control-Allow-Headers': '*', 'Access-Control-Max-Age': 86_400 }).end()
    // Holds for all errors.
    reply.raw.setHeader('Cache-Control', 'no-store').setHeader('X-Content-Type-Options', 'nosniff')
    const [, kind, key = '', search] =
      /^(providers|peers|ipns|dht\/closest\/peers)\/([^/?]*)(\?.*)?$/.exec(url.slice(routerPath.length)) ?? []
    if (method !== 'GET' && method !== 'HEAD')
      return refuse(reply, textErrors, 501, 'this router is for reading: nothing can be published here')
    switch (kind) {
      case 'providers':
        return this.#providers(call, key, new URLSearchParams(search))
      case 'peers':
        return this.#peers(call, key, new URLSearchParams(search))
      case 'ipns':
        return this.#ipns(call, key)
      case undefined:
        return refuse(reply, textErrors, 400, `this router has providers/<cid>, peers/<id> and ipns/<name> below ${routerPath}`)
      default:
        return refuse(reply, textErrors, 501, 'this router has no DHT')
    }
  }

  async #providers(call: RouterCall, key: string, query: URLSearchParams): Promise<void> {
    const { reply, client, signal } = call
    const { content } = this.#parts
    const cid = tryCid(key)
    if (cid === undefined) return refuse(reply, textErrors, 422, 'the path has no CID: expected text like bafybei… or Qm…')
    const location = content.isDenied(cid) ? undefined : await content.locate(cid, { isPinnedOnly: this.#settings.pinnedOnly, signal })
    if (location?.kind === 'unknown') {
      // Not an empty list: some clients remember every answer with status 200, whatever its headers say.
      reply.raw.setHeader('Retry-After', unknownRetrySeconds).setHeader('Access-Control-Expose-Headers', 'Retry-After')
      return refuse(reply, textErrors, 503, location.reason)
    }
    if (location?.kind !== 'found') return this.#sendRecords(call, 'Providers', [])
    const kubos = this.#settings.listsKubos ? kuboRecords(location.holders, { isForLocalClient: client.isLocal }) : []
    this.#sendRecords(call, 'Providers', filterRecords([...this.#gatewayFor(reply.request.raw), ...kubos], query))
  }

  /** Knows the providers that it names. */
  #peers(call: RouterCall, key: string, query: URLSearchParams): void {
    const { reply, client } = call
    const id = tryPeerId(key)
    if (id === undefined) return refuse(reply, textErrors, 422, 'the path has no peer id: expected text like 12D3Koo… or bafz…')
    const members = this.#settings.listsKubos ? this.#parts.content.members() : []
    const known = [...this.#gatewayFor(reply.request.raw), ...kuboRecords(members, { isForLocalClient: client.isLocal })]
    const records = known.filter(({ ID }) => ID === id)
    this.#sendRecords(call, 'Peers', filterRecords(records, query))
  }

  async #ipns({ reply, signal }: RouterCall, key: string): Promise<void> {
    const { accept = '*/*' } = reply.request.raw.headers
    const name = tryPeerId(key)
    if (name === undefined) return refuse(reply, textErrors, 400, 'the path has no IPNS name: expected text like k51…')
    if (!accept.includes(ipnsRecordType) && !accept.includes('*/*'))
      return refuse(reply, textErrors, 406, `ask again with the header Accept: ${ipnsRecordType}`)
    const found = await this.#parts.ipnsRecord(name, signal)
    if (found !== undefined) return sendRecord(reply, found, this.#settings)
    const scope = this.#settings.hasUsers ? 'private' : 'public'
    reply.raw.setHeader('Vary', 'Accept').setHeader('Cache-Control', `${scope}, max-age=${missSeconds}`)
    // The specification wants status 200 and another type for this.
    refuse(reply, textErrors, 200, 'this router has no record of that name')
  }

  /** Empty if the request has no usable host. */
  #gatewayFor(request: IncomingMessage): readonly PeerRecord[] {
    if (this.#gateway !== undefined) return [this.#gateway]
    const origin = originOf(request)
    return origin === undefined ? [] : [gatewayRecord(origin)]
  }

  #sendRecords({ reply, client }: RouterCall, field: 'Providers' | 'Peers', records: readonly PeerRecord[]): void {
    const { hasUsers, listsKubos } = this.#settings
    // What depends on the client or on its headers must not be given to others by a shared cache.
    const isShared = this.#gateway !== undefined && !hasUsers && !(listsKubos && client.isLocal)
    const isStream = reply.request.raw.headers.accept?.includes(ndjsonType) === true
    const body = (isStream ? records : [{ [field]: records }]).map(item => `${JSON.stringify(item)}\n`).join('')
    const lifetime = records.length === 0 ? `max-age=${missSeconds}` : `max-age=${foundSeconds}, stale-if-error=86400`
    begin(reply, 200, {
      'Content-Type': isStream ? ndjsonType : 'application/json',
      'Content-Length': Buffer.byteLength(body),
      'Cache-Control': `${isShared ? 'public' : 'private'}, ${lifetime}`,
      'Last-Modified': new Date().toUTCString(),
      Vary: this.#gateway === undefined ? 'Accept, X-Forwarded-Host, X-Forwarded-Proto' : 'Accept'
    }).end(body)
  }
}

/**
 * Where the client has sent its request. The headers are believed from anybody, so that a reverse proxy needs no setting: whoever forges them
 * gets the only answer that has the forgery.
 */
function originOf(request: IncomingMessage): URL | undefined {
  const { scheme, host } = requestUrlOf(request)
  return URL.parse(`${scheme}://${host}`) ?? undefined
}
