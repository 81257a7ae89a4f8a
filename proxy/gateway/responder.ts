/** Answers a request for a target: asks a holder's Kubo for it, and makes the client's response of the answer. */
import type { IncomingHttpHeaders } from 'node:http'
import type { FastifyReply } from 'fastify'
import type { ContentApi } from '../../src/api/gateway.ts'
import { emptyCid } from '../../src/kubo/gateway.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { matches } from '../../src/sites/patterns.ts'
import { destinationOf } from '../../src/sites/redirects-file.ts'
import { begin } from '../http/reply.ts'
import type { Answer } from './answer.ts'
import { headersForKubo, type ResponseChanges, sendResponse } from './client-side.ts'
import { clientHeaders, isAskedAsIs, isListing, listingFilter } from './client-urls.ts'
import { ContentReader, type Question } from './content-reader.ts'
import { acceptFor, type Format, isChosenByAccept } from './format.ts'
import { ownRecordOf, sendRecord } from './ipns-records.ts'
import { type Outcome, OwnSites } from './own-sites.ts'
import { type Found, forWholeFile, withStatus } from './page-lookup.ts'
import { type Redirect, Refusal } from './refusal.ts'
import { type HeaderPolicy, responseHeaders } from './response-headers.ts'
import type { Name } from './roots.ts'
import { SiteFiles } from './site-files.ts'
import type { Sites } from './sites.ts'
import { carFilter } from './takedown.ts'
import { siteAddressOf, type Target } from './target.ts'
import type { GatewayUpstream } from './upstream.ts'

interface ResponderParts {
  readonly upstream: Pick<GatewayUpstream, 'ask'>
  readonly content: ContentApi
  readonly sites: Sites
  readonly clock: Clock
}

interface ResponderSettings {
  /** Whether the port has a login, which is not meant for Kubo. */
  readonly hasUsers: boolean
}

/** Under an address, Kubo takes the root from the path, and asks no DNS, whatever its settings are. */
const kuboHost = '127.0.0.1'
/**
 * Kubo marks all content under a CID as immutable, also a 404 page. Under a name a browser must ask again each time, or it would keep the
 * files of an old version. The ETag keeps that cheap.
 */
const mutable: HeaderPolicy = { cacheControl: 'public, max-age=0' }

export class Responder {
  readonly #parts: ResponderParts
  readonly #settings: ResponderSettings
  readonly #reader: ContentReader
  readonly #files: SiteFiles
  readonly #ownSites: OwnSites

  constructor(parts: ResponderParts, settings: ResponderSettings) {
    this.#parts = parts
    this.#settings = settings
    this.#reader = new ContentReader(parts)
    this.#files = new SiteFiles({ ...parts, reader: this.#reader })
    this.#ownSites = new OwnSites({ ...parts, files: this.#files, reader: this.#reader })
  }

  /** @throws Refusal; ClusterError */
  async respond(target: Target, reply: FastifyReply, signal: AbortSignal): Promise<void> {
    const { root, redirect } = target
    const { method = 'GET', headers } = reply.request.raw
    const options = { isOnlyIfCached: /(^|[\s,])only-if-cached\b/i.test(headers['cache-control'] ?? ''), signal }
    if (redirect !== undefined) {
      if (root.kind === 'cid') await this.#parts.sites.of(target, options)
      return this.redirect(redirect, reply)
    }
    const question = {
      method,
      path: target.path,
      query: target.kuboQuery,
      headers: this.#headersOf(reply, target.format, root.kind !== 'cid'),
      signal
    }
    if (target.format === 'ipns-record' && root.kind !== 'cid') return this.#respondWithRecord(root, question, reply)
    const resolution = root.kind === 'cid' ? undefined : await this.#parts.sites.resolve(root, target, options)
    const visit = { target, headers, question, isOnlyIfCached: options.isOnlyIfCached }
    if (resolution?.own) return this.#send(await this.#ownSites.answer(resolution.own, visit), target, reply)
    const site = await this.#parts.sites.of(resolution ? { ...target, resolution } : target, options)
    const result = await this.#bySpecification(target, { ...question, site })
    return this.#send({ result, policy: root.kind === 'cid' ? {} : mutable }, target, reply)
  }

  redirect({ status, location }: Redirect, reply: FastifyReply, policy: HeaderPolicy = {}): void {
    const headers = ['Location', location, 'Access-Control-Allow-Origin', '*', 'Content-Length', '0']
    begin(reply, status, responseHeaders(headers, policy, { request: reply.request.headers, isPrivate: this.#settings.hasUsers })).end()
  }

  /** Kubo's answer to a preflight is the same for all content. It needs no login, so it must cost no lookup. */
  async respondToOptions(reply: FastifyReply, signal: AbortSignal): Promise<void> {
    const request = { method: 'OPTIONS', path: `/ipfs/${emptyCid}`, headers: this.#headersOf(reply, 'web', false), holders: [] }
    return send(await this.#parts.upstream.ask(request, signal), reply)
  }

  async #respondWithRecord(
    key: Name,
    { method, query, headers, signal }: Omit<Question, 'site' | 'path'>,
    reply: FastifyReply
  ): Promise<void> {
    const holders = await this.#parts.sites.holdersOfRecord(key, { signal })
    const own = ownRecordOf(this.#parts.content, key)
    if (own !== undefined) {
      reply.raw.setHeader('Access-Control-Allow-Origin', '*').setHeader('X-Content-Type-Options', 'nosniff')
      reply.raw.setHeader('Content-Disposition', `attachment; filename="${key.name}.ipns-record"`)
      return sendRecord(reply, own, this.#settings)
    }
    // The Kubo that has resolved the name has its record.
    const { self } = this.#parts.content
    const request = {
      method,
      path: `/ipns/${key.name}${query}`,
      headers: withoutOnlyIfCached(headers),
      holders: [...new Set([self, ...holders])]
    }
    const answer = await this.#parts.upstream.ask(request, signal)
    const isPrivate = this.#settings.hasUsers
    return send(answer, reply, { rawHeaders: responseHeaders(answer.rawHeaders, {}, { request: reply.request.headers, isPrivate }) })
  }

  /** For CIDs and for the names of others: the path itself, or else what `_redirects` says, if the site has a host of its own. */
  async #bySpecification(target: Target, question: Question): Promise<Found | Redirect> {
    const find = async (asked: Question): Promise<Found> => {
      return { kind: 'found', answer: await this.#reader.askChecked(asked), site: asked.site, path: asked.path, role: 'page' }
    }
    const found = await find(question)
    if (found.answer.statusCode !== 404 || target.format !== 'web' || target.hostKind === 'path') return found
    const rules = await this.#files.strictRulesOf(question).catch(error => {
      found.answer.destroy()
      throw error
    })
    // Kubo ignores a trailing slash here.
    const address = { ...siteAddressOf(target), path: { ...target.path, hasTrailingSlash: false } }
    const rule = rules.find(({ from }) => matches(from, address))
    if (rule === undefined) return found
    found.answer.destroy()
    const destination = destinationOf(rule, address, target.query)
    if (destination.kind === 'refusal') throw new Refusal(destination.status, destination.message)
    if (destination.kind === 'redirect') return destination
    const { segments } = destination.path
    if (rule.status === 200) return find({ ...question, path: { ...target.path, segments } })
    return withStatus(await find({ ...forWholeFile(question), path: { segments, hasTrailingSlash: true } }), rule.status)
  }

  #headersOf({ request }: FastifyReply, format: Format, isMutable: boolean): IncomingHttpHeaders {
    const headers = headersForKubo(request.raw, this.#settings)
    const accept = acceptFor(format, request.raw.headers)
    // The date of a file says nothing about when its name changed.
    if (isMutable) delete headers['if-modified-since']
    if (accept !== undefined) headers.accept = accept
    headers.host = kuboHost
    return headers
  }

  #send({ result, policy }: Outcome, target: Target, reply: FastifyReply): void {
    if (result.kind === 'redirect') return this.redirect(result, reply, policy)
    const { answer, site, statusCode } = result
    const isAsIs = isAskedAsIs(target)
    const audience = { request: reply.request.headers, isPrivate: this.#settings.hasUsers || mayReplacePage(target) }
    const rawHeaders = responseHeaders(isAsIs ? answer.rawHeaders : clientHeaders(answer, target), policy, audience)
    const hasBody = answer.statusCode === 200 && reply.request.method === 'GET'
    const isCar = answer.headers['content-type']?.startsWith('application/vnd.ipld.car') && target.format !== 'web'
    if (hasBody && isCar && this.#parts.content.hasDenyRules())
      return send(answer, reply, { rawHeaders, filter: carFilter(cid => this.#parts.content.isDenied(cid)) })
    if (hasBody && !isAsIs && isListing(answer.headers.etag))
      return send(answer, reply, { statusCode, rawHeaders: without(rawHeaders, /^content-length$/i), filter: listingFilter(target, site) })
    return send(answer, reply, { statusCode, rawHeaders: statusCode === undefined ? rawHeaders : without(rawHeaders, /^accept-ranges$/i) })
  }
}

function send(answer: Answer, reply: FastifyReply, changes?: ResponseChanges): void {
  reply.hijack()
  sendResponse(answer, reply.request.raw, reply.raw, changes)
}

/**
 * Whether a cache that ignores `Vary`, as Cloudflare does, could give this response to a browser that asks for the page. The specification
 * demands that a block at `/ipfs/<cid>/…` is public.
 */
function mayReplacePage({ format, kuboQuery, hostKind, root }: Target): boolean {
  const isIpfsPath = hostKind === 'path' && root.kind === 'cid'
  return !isIpfsPath && isChosenByAccept(format, kuboQuery)
}

/** For that header Kubo would resolve the name, and fetch the content along its path. */
function withoutOnlyIfCached({ 'cache-control': _, ...headers }: IncomingHttpHeaders): IncomingHttpHeaders {
  return headers
}

function without(rawHeaders: readonly string[], name: RegExp): readonly string[] {
  return rawHeaders.filter((_, at) => !name.test(rawHeaders[at - (at % 2)] ?? ''))
}
