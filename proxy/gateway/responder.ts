/** Answers a request for a target: asks a holder's Kubo for it, and makes the client's response of the answer. */
import type { IncomingHttpHeaders } from 'node:http'
import type { FastifyReply } from 'fastify'
import type { ContentApi } from '../../src/api/gateway.ts'
import type { NameValue } from '../../src/api/gateway-hosts.ts'
import { emptyCid } from '../../src/kubo/gateway.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { encodePath, type Path } from '../../src/sites/paths.ts'
import type { Answer } from './answer.ts'
import { headersForKubo, type ResponseChanges, sendResponse } from './client-side.ts'
import { clientHeaders, isAskedAsIs, isListing, listingFilter, mutableHeaders } from './client-urls.ts'
import { acceptFor, type Format } from './format.ts'
import { ownRecordOf, sendRecord } from './ipns-records.ts'
import { applyRedirects, parseRedirects, type Rule, redirectsBytesMax } from './redirects-file.ts'
import { ignoreFinalRefusal, Refusal, sendRedirect } from './refusal.ts'
import type { Name } from './roots.ts'
import type { Site, Sites } from './sites.ts'
import { carFilter, gone, rootsOf } from './takedown.ts'
import type { Target } from './target.ts'
import type { Upstream } from './upstream.ts'
import { chooseVersion, revalidated, type VersionChoice, versionHeaders } from './versions.ts'

interface ResponderParts {
  readonly upstream: Pick<Upstream, 'ask'>
  readonly content: ContentApi
  readonly sites: Sites
  readonly clock: Clock
}

interface ResponderSettings {
  /** Whether the port has a login, which is not meant for Kubo. */
  readonly hasUsers: boolean
}

/** One request for a path in a site. */
interface Question {
  readonly site: Site
  /** Under a name of the cluster. */
  readonly choice?: VersionChoice | undefined
  readonly method: string
  readonly path: Path
  readonly query: string
  readonly headers: IncomingHttpHeaders
  readonly signal: AbortSignal
}

/** Under an address, Kubo takes the root from the path, and asks no DNS, whatever its settings are. */
const kuboHost = '127.0.0.1'
/** Sites whose `_redirects` are kept. The rules under a CID never change. */
const redirectFilesMax = 128

export class Responder {
  readonly #upstream: Pick<Upstream, 'ask'>
  readonly #content: ContentApi
  readonly #settings: ResponderSettings
  readonly #sites: Sites
  readonly #clock: Clock
  readonly #redirectFiles = new Recent<string, readonly Rule[] | string>(redirectFilesMax)

  constructor({ upstream, content, sites, clock }: ResponderParts, settings: ResponderSettings) {
    this.#upstream = upstream
    this.#content = content
    this.#settings = settings
    this.#sites = sites
    this.#clock = clock
  }

  /** @throws Refusal; ClusterError */
  async respond(target: Target, reply: FastifyReply, signal: AbortSignal): Promise<void> {
    const { root, redirect } = target
    const { method = 'GET', headers } = reply.request.raw
    const options = { isOnlyIfCached: /(^|[\s,])only-if-cached\b/i.test(headers['cache-control'] ?? ''), signal }
    if (redirect !== undefined) {
      if (root.kind === 'cid') await this.#sites.of(target, options)
      return sendRedirect(reply, redirect)
    }
    const common = { method, query: target.kuboQuery, headers: this.#headersOf(reply, target.format, root.kind !== 'cid'), signal }
    if (target.format === 'ipns-record' && root.kind !== 'cid') return this.#respondWithRecord(root, common, reply)
    const resolution = root.kind === 'cid' ? undefined : await this.#sites.resolve(root, target, options)
    const choice =
      resolution?.own && (await chooseVersion(resolution.own, { target, headers, signal }, { content: this.#content, clock: this.#clock }))
    // Status 304 has no type, which tells whether the response is a page that gets the cookie.
    if (choice?.cookie !== undefined) delete common.headers['if-none-match']
    const value = choice?.version ?? resolution
    // A version that was unpinned or taken down is not fetched again.
    const site = await this.#sites.of(value ? withValue(target, value) : target, { ...options, mustBePinned: choice !== undefined })
    const question = { ...common, site, path: target.path, choice }
    const answer = await this.#askChecked(question)
    const isMissingPage = answer.statusCode === 404 && target.format === 'web'
    return isMissingPage ? this.#respondToMissing(answer, target, question, reply) : this.#send(answer, target, question, reply)
  }

  /** Kubo's answer to a preflight is the same for all content. It needs no login, so it must cost no lookup. */
  async respondToOptions(reply: FastifyReply, signal: AbortSignal): Promise<void> {
    const request = { method: 'OPTIONS', path: `/ipfs/${emptyCid}`, headers: this.#headersOf(reply, 'web', false), holders: [] }
    return send(await this.#upstream.ask(request, signal), reply)
  }

  async #respondWithRecord(
    key: Name,
    { method, query, headers, signal }: Omit<Question, 'site' | 'path'>,
    reply: FastifyReply
  ): Promise<void> {
    const holders = await this.#sites.holdersOfRecord(key, { signal })
    const own = ownRecordOf(this.#content, key)
    if (own !== undefined) {
      reply.raw.setHeader('Access-Control-Allow-Origin', '*').setHeader('X-Content-Type-Options', 'nosniff')
      reply.raw.setHeader('Content-Disposition', `attachment; filename="${key.name}.ipns-record"`)
      return sendRecord(reply, own, this.#settings)
    }
    // The Kubo that has resolved the name has its record.
    const { self } = this.#content
    const request = {
      method,
      path: `/ipns/${key.name}${query}`,
      headers: withoutOnlyIfCached(headers),
      holders: [...new Set([self, ...holders])]
    }
    return send(await this.#upstream.ask(request, signal), reply)
  }

  /** Applies the `_redirects` of the site, if it has a host of its own. */
  async #respondToMissing(missing: Answer, target: Target, question: Question, reply: FastifyReply): Promise<void> {
    let isSent = false
    try {
      const rule = target.hostKind === 'path' ? undefined : applyRedirects(await this.#rulesOf(question), target.path, target.query)
      if (rule?.kind === 'redirect')
        return sendRedirect(reply, rule, target.root.kind === 'cid' ? {} : question.choice ? revalidated : mutableHeaders)
      // A page for all missing paths is of no use to a tab that asks for a script of its version.
      const isCatchAll = rule === undefined || rule.status !== 200 || /^$|\.html?$/.test(rule.segments.at(-1) ?? '')
      if (isCatchAll && (await this.#sendEarlier(target, question, reply))) return
      if (rule === undefined) {
        isSent = true
        return this.#send(missing, target, question, reply)
      }
      const isErrorPage = rule.status !== 200
      const path = { ...target.path, segments: rule.segments }
      const asked = isErrorPage
        ? { ...question, path: { ...path, hasTrailingSlash: true }, query: '', headers: unconditional(question.headers) }
        : { ...question, path }
      const answer = await this.#askChecked(asked)
      return this.#send(answer, target, question, reply, isErrorPage && answer.statusCode === 200 ? rule.status : undefined)
    } finally {
      if (!isSent) missing.destroy()
    }
  }

  /** Sends the file from a version that this browser has opened before. @returns whether one has it */
  async #sendEarlier(target: Target, question: Question, reply: FastifyReply): Promise<boolean> {
    for (const version of question.choice?.earlier ?? []) {
      const site = await this.#sites
        .of(withValue(target, version), { mustBePinned: true, signal: question.signal })
        .catch(ignoreFinalRefusal)
      if (site === undefined) continue
      const answer = await this.#askChecked({ ...question, site })
      if (answer.statusCode === 404) answer.destroy()
      else {
        this.#send(answer, target, { ...question, site }, reply)
        return true
      }
    }
    return false
  }

  async #rulesOf(question: Question): Promise<readonly Rule[]> {
    const key = [question.site.cid, ...question.site.base].join('/')
    const rules = this.#redirectFiles.get(key) ?? (await this.#readRules(question))
    this.#redirectFiles.set(key, rules)
    if (typeof rules === 'string') throw new Refusal(500, `could not parse _redirects: ${rules}`)
    return rules
  }

  async #readRules(question: Question): Promise<readonly Rule[] | string> {
    const path = { segments: ['_redirects'], hasTrailingSlash: false }
    const answer = await this.#ask({ ...question, method: 'GET', path, query: '', headers: unconditional(question.headers) })
    const { statusCode } = answer
    const unreadable = new Refusal(502, 'the _redirects file of this site cannot be read at the moment')
    if (statusCode !== 200) {
      answer.destroy()
      if (statusCode >= 500 || statusCode === 429) throw unreadable
      return statusCode === 301 || statusCode === 302 ? 'it is a folder' : []
    }
    const chunks: Buffer[] = []
    try {
      for await (const chunk of answer) {
        chunks.push(chunk)
        if (answer.bytes > redirectsBytesMax && Buffer.concat(chunks).length > redirectsBytesMax) break
      }
    } catch {
      throw unreadable
    }
    return parseRedirects(Buffer.concat(chunks))
  }

  /** @throws Refusal if the answer is, or is below, denied content */
  async #askChecked(question: Question): Promise<Answer> {
    const answer = await this.#ask(question)
    if (!this.#content.hasDenyRules()) return answer
    try {
      if (await this.#showsDenied(answer, question)) throw gone()
      return answer
    } catch (error) {
      answer.destroy()
      throw error
    }
  }

  async #showsDenied({ statusCode, headers }: Answer, question: Question): Promise<boolean> {
    const isDenied = (head: IncomingHttpHeaders) => rootsOf(head).some(cid => this.#content.isDenied(cid))
    if (isDenied(headers)) return true
    if (statusCode >= 400) return false
    const isDeniedAt = async (path: Path) => {
      const probe = { ...question, method: 'HEAD', path, query: '?format=raw', headers: unconditional(question.headers) }
      const head = (await this.#ask(probe)).destroy()
      if (head.statusCode >= 500 || head.statusCode === 429) throw new Refusal(503, 'this content cannot be checked now: ask again shortly')
      return isDenied(head.headers)
    }
    const { path, site } = question
    // Status 304, and HEAD with only-if-cached, come without roots.
    const hasRoots = headers['x-ipfs-roots'] !== undefined
    if (!hasRoots && path.segments.length + site.base.length > 0 && (await isDeniedAt(path))) return true
    // For a folder, Kubo sends its index.html, but names only the folder.
    const parameters = new URLSearchParams(question.query)
    // The parameter `filename` changes the type.
    const mayBeIndex = parameters.has('filename') || /^(text\/html|multipart\/)/.test(headers['content-type'] ?? 'text/html')
    const mayBeFolder = path.hasTrailingSlash || parameters.has('go-get')
    if (!mayBeIndex || !mayBeFolder || isListing(headers.etag)) return false
    return isDeniedAt({ segments: [...path.segments, 'index.html'], hasTrailingSlash: false })
  }

  async #ask(question: Question): Promise<Answer> {
    const { site, method, path, query, headers, signal } = question
    const below = encodePath({ ...path, segments: [...site.base, ...path.segments] })
    const answer = await this.#upstream.ask({ method, path: `/ipfs/${site.cid}${below}${query}`, headers, holders: site.holders }, signal)
    if (answer.statusCode !== 200 || headers['if-range'] === undefined) return answer
    // If the file has changed, Kubo 0.43 announces all of it, but begins at the range. That is a download resumed after a deploy.
    answer.destroy()
    const { range: _, 'if-range': __, ...whole } = headers
    return this.#ask({ ...question, headers: whole })
  }

  #headersOf({ request }: FastifyReply, format: Format, isMutable: boolean): IncomingHttpHeaders {
    const { 'x-forwarded-host': _, accept: __, ...headers } = headersForKubo(request.raw, this.#settings)
    const accept = acceptFor(format, request.raw.headers)
    // The date of a file says nothing about when its name changed.
    if (isMutable) delete headers['if-modified-since']
    return { ...headers, ...(accept !== undefined && { accept }), host: kuboHost }
  }

  /** @param statusCode of an error page, which Kubo has sent as a plain file */
  #send(answer: Answer, target: Target, { site, choice }: Question, reply: FastifyReply, statusCode?: number): void {
    const isAsIs = isAskedAsIs(target)
    // A redirect leads to a request of its own.
    const contentType = answer.headers.location === undefined ? answer.headers['content-type'] : ''
    const caching = choice ? versionHeaders(choice, { target, headers: reply.request.headers, contentType }) : mutableHeaders
    const rawHeaders = isAsIs ? answer.rawHeaders : clientHeaders(answer.rawHeaders, target, caching)
    const hasBody = answer.statusCode === 200 && reply.request.method === 'GET'
    const isCar = answer.headers['content-type']?.startsWith('application/vnd.ipld.car') && target.format !== 'web'
    if (hasBody && isCar && this.#content.hasDenyRules())
      return send(answer, reply, { rawHeaders, filter: carFilter(cid => this.#content.isDenied(cid)) })
    if (hasBody && !isAsIs && isListing(answer.headers.etag))
      return send(answer, reply, { statusCode, rawHeaders: without(rawHeaders, /^content-length$/i), filter: listingFilter(target, site) })
    return send(answer, reply, { statusCode, rawHeaders: statusCode === undefined ? rawHeaders : without(rawHeaders, /^accept-ranges$/i) })
  }
}

function send(answer: Answer, reply: FastifyReply, changes?: ResponseChanges): void {
  reply.hijack()
  sendResponse(answer, reply.request.raw, reply.raw, changes)
}

/** The target, with its name leading to this value. */
function withValue(target: Target, { root, path }: NameValue): Target {
  return { ...target, resolution: { kind: 'found', root, path } }
}

/** For a request that the client has not made itself. */
function unconditional(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !/^(if-.*|range|accept|cache-control|service-worker)$/.test(name)))
}

/** For that header Kubo would resolve the name, and fetch the content along its path. */
function withoutOnlyIfCached({ 'cache-control': _, ...headers }: IncomingHttpHeaders): IncomingHttpHeaders {
  return headers
}

function without(rawHeaders: readonly string[], name: RegExp): readonly string[] {
  return rawHeaders.filter((_, at) => !name.test(rawHeaders[at - (at % 2)] ?? ''))
}
