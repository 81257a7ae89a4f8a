/** Reads the pins of another cluster, of a Kubo or of a pinning service, as bytes for `pin-files.ts`. Changes nothing there. */

import { streamErrorTrailer, trailerLineHeader } from '../../src/api/json/fault.ts'
import { ClusterError, invalid, messageOf, peerUnreachable, refused, tryParse } from '../../src/errors.ts'
import { withoutTrailerLine } from '../../src/pin-files/lines.ts'
import { authorizationOf } from '../../src/secret.ts'
import { kuboAddress } from '../../src/text/address.ts'
import { counted } from '../../src/text/counted.ts'
import { environment } from '../config/environment.ts'
import { HttpClient, type HttpReply } from '../http-client.ts'
import { noteLine, Progress } from '../output.ts'
import { hostedPins, isHostedPage } from './hosted-pins.ts'
import { statusText, withRetries } from './retries.ts'

/** Idle timeout. A cluster with a million pins needs a while for the first line. */
const silenceMs = 120_000
const hostAndPort = /^([\w.-]+|\[[0-9a-f:.]+\]):\d{1,5}(\/.*)?$/i

/**
 * @param address a REST API of flotilla or ipfs-cluster, the RPC of Kubo, or a pinning service: URL, multiaddress, or host and port
 * @param secret `user:password`, or a token, also with `bearer:` in front
 * @throws ClusterError `invalid`, `peer_unreachable`; `refused` if a password is missing
 */
export async function* remotePins(address: string, secret: string | undefined): AsyncGenerator<Uint8Array, void, undefined> {
  const url = hostAndPort.test(address) ? `http://${address}` : address
  const { origin, socketPath } = kuboAddress(url)
  // Only a URL can be that of a hosted service. The other forms name a peer or a Kubo, which is called without a proxy.
  const variables = /^https?:\/\//i.test(address) ? environment() : {}
  await using http = new HttpClient({ silenceMs, socketPath, variables })
  const folder = folderOf(url)
  const server = socketPath ?? `${origin}${folder}`
  const authorization = secret === undefined ? loginOf(url) : authorizationOf(kindOf(secret))
  const headers = { ...(authorization && { authorization }), [trailerLineHeader]: '1' }
  let wasRefused = false
  using line = new Progress()
  let progress = ''
  const onWait = (status: number, waitMs: number): void =>
    noteLine(`${server} answers ${statusText(status)}${progress && ` after ${progress}`}: next attempt in ${Math.ceil(waitMs / 1_000)} s`)
  const ask: Ask = async (method, path, { isProbe = false } = {}) => {
    const reply = await withRetries(() => http.request({ origin, path: `${folder}${path}`, method, headers }), { server, isProbe, onWait })
    wasRefused ||= isRefusal(reply)
    return reply
  }
  try {
    const lists = await listsOf((method, path) => ask(method, path, { isProbe: true }), { hasPath: folder !== '' })
    for (const [method, path] of lists) yield* bytesOf(await ask(method, path), { server, isOfCluster: method === 'GET' })
    const pageAt = async (query: string) => {
      const reply = await ask('GET', `/pins?${query}`)
      const page = await documentOf(reply)
      if (isHostedPage(page)) return page
      const answer = `GET /pins answers ${statusText(reply.statusCode)}${reasonIn(page)}`
      if (progress !== '') throw peerUnreachable(`the list of ${server} broke off after ${progress}: ${answer}`)
      // A Kubo that refuses the login cannot be recognised as a Kubo.
      if (wasRefused) throw unauthorized(server)
      throw invalid(
        `${server} is neither the REST API of a cluster (port 9094), the RPC of a Kubo (port 5001) nor a pinning service: ${answer}`
      )
    }
    if (lists.length > 0) return
    yield* hostedPins(pageAt, (listed, all) => {
      progress = `${listed} of ${counted(all, 'pin')}`
      line.show(`${progress} listed`)
    })
  } catch (error) {
    if (error instanceof ClusterError) throw error
    throw peerUnreachable(`${server} cannot be read: ${messageOf(error)}`, error)
  }
}

type Ask = (method: 'GET' | 'POST', path: string, options?: { readonly isProbe?: boolean }) => Promise<HttpReply>

/** The requests that list all pins: of a cluster, or the recursive and direct ones of a Kubo. None if it is neither. */
async function listsOf(ask: Ask, { hasPath }: { readonly hasPath: boolean }): Promise<readonly (readonly ['GET' | 'POST', string])[]> {
  const cluster = await ask('GET', '/version')
  if (typeof (await documentOf(cluster))?.version === 'string') {
    // Only flotilla has this route. Its export is one consistent snapshot.
    const reply = await ask('GET', '/health/overview')
    await reply.body.dump()
    return [['GET', reply.statusCode === 200 ? '/state/export' : '/allocations']]
  }
  // Probed only now, because a cluster would answer this with the status of all its pins.
  if (hasPath && isHostedPage(await documentOf(await ask('GET', '/pins?limit=1')))) return []
  const kubo = await ask('POST', '/api/v0/version')
  if (typeof (await documentOf(kubo))?.Version === 'string')
    return ['recursive', 'direct'].map(type => ['POST', `/api/v0/pin/ls?type=${type}&names=true&stream=true`])
  return []
}

async function documentOf(reply: HttpReply): Promise<Readonly<Record<string, unknown>> | undefined> {
  const text = await reply.body.text()
  return tryParse(() => JSON.parse(text)) ?? undefined
}

/** @see https://ipfs.github.io/pinning-services-api-spec/#section/Schemas/Failure */
function reasonIn(document: Readonly<Record<string, unknown>> | undefined): string {
  const { reason, details } = (document?.error ?? {}) as { readonly reason?: unknown; readonly details?: unknown }
  const text = [reason, details].filter(part => typeof part === 'string').join(': ')
  return text && `, ${text.slice(0, 300)}`
}

function isRefusal({ statusCode }: HttpReply): boolean {
  return statusCode === 401 || statusCode === 403
}

async function* bytesOf(
  reply: HttpReply,
  { server, isOfCluster }: { server: string; isOfCluster: boolean }
): AsyncGenerator<Uint8Array, void, undefined> {
  if (isRefusal(reply)) throw unauthorized(server)
  // An empty list.
  if (reply.statusCode === 204) return
  if (reply.statusCode !== 200) {
    const text = await reply.body.text()
    throw peerUnreachable(`${server} answers ${reply.statusCode}: ${text.trim().slice(0, 300)}`)
  }
  let beginning: string | undefined
  const chunks = async function* (): AsyncIterable<Uint8Array> {
    for await (const chunk of reply.body) {
      beginning ??= chunk.toString('latin1', 0, 100)
      yield chunk
    }
  }
  const trailers = (yield* withoutTrailerLine(chunks())) ?? reply.trailers
  // Without trailers, a content length or the end of a JSON array shows that the list is complete. ipfs-cluster before 1.0 relies on that.
  const showsItsEnd = reply.headers['content-length'] !== undefined || /^\s*\[/.test(beginning ?? '')
  // Kubo sends this trailer only if the list has failed, a cluster always.
  if (isOfCluster && trailers[streamErrorTrailer] === undefined && !showsItsEnd) {
    const message = `the list of ${server} may be incomplete: it came without the trailers that mark its end. Connect without a proxy, or upgrade the server`
    throw peerUnreachable(message)
  }
  const failure = [trailers[streamErrorTrailer] ?? []].flat().filter(Boolean).join('; ')
  if (failure !== '') throw peerUnreachable(`the list of ${server} broke off: ${failure}`)
}

function unauthorized(server: string): ClusterError {
  // The code `unauthorized` is for the peer that the command talks to, and would suggest the wrong password.
  return refused(`${server} wants a password: set FLOTILLA_FROM_AUTH=user:password, or to the token`)
}

function kindOf(secret: string): string {
  if (/^(bearer|basic)[: ]/i.test(secret)) return secret.replace(/^(bearer|basic):/i, kind => kind.toLowerCase())
  return `${secret.includes(':') ? 'basic' : 'bearer'}:${secret}`
}

/** The path under which the API is served. A URL may also name the list itself, or `/api/v0` of a Kubo. */
function folderOf(url: string): string {
  return url.startsWith('/') ? '' : new URL(url).pathname.replace(/\/+$/, '').replace(/\/(pins|allocations|state\/export|api\/v0)$/, '')
}

function loginOf(url: string): string | undefined {
  const { username = '', password = '' } = URL.canParse(url) ? new URL(url) : {}
  return username === '' ? undefined : authorizationOf(`basic:${decodeURIComponent(username)}:${decodeURIComponent(password)}`)
}
