/** Answers a request for a target: asks a holder's Kubo for it, and makes the client's response of the answer. */
import type { IncomingHttpHeaders } from 'node:http'
import type { FastifyReply } from 'fastify'
import type { ContentApi } from '../../src/content/api.ts'
import { emptyCid } from '../../src/kubo/gateway.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Answer } from './answer.ts'
import { headersForKubo, type ResponseChanges, sendResponse } from './client-side.ts'
import { clientHeaders, isAskedAsIs, isListing, listingFilter, mutableCacheControl } from './client-urls.ts'
import { acceptFor, type Format } from './format.ts'
import { applyRedirects, parseRedirects, type Rule, redirectsBytesMax } from './redirects-file.ts'
import { Refusal, sendRedirect } from './refusal.ts'
import { encodePath, type Path } from './request-url.ts'
import type { Site, Sites } from './sites.ts'
import { carFilter, gone, rootsOf } from './takedown.ts'
import type { Target } from './target.ts'
import type { Upstream } from './upstream.ts'

interface ResponderParts {
  readonly upstream: Pick<Upstream, 'ask'>
  readonly content: ContentApi
  readonly sites: Sites
}

interface ResponderSettings {
  /** Whether the port has a login, which is not meant for Kubo. */
  readonly hasUsers: boolean
}

/** One request for a path in a site. */
interface Question {
  readonly site: Site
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
  readonly #redirectFiles = new Recent<string, readonly Rule[] | string>(redirectFilesMax)

  constructor({ upstream, content, sites }: ResponderParts, settings: ResponderSettings) {
    this.#upstream = upstream
    this.#content = content
    this.#settings = settings
    this.#sites = sites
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
    if (target.format === 'ipns-record' && root.kind !== 'cid') {
      const holders = await this.#sites.holdersOfRecord(root, { signal })
      const path = `/ipns/${root.name}${common.query}`
      // The Kubo that has resolved the name has its record.
      const { self } = this.#content
      const request = { method, path, headers: withoutOnlyIfCached(common.headers), holders: [...new Set([self, ...holders])] }
      return send(await this.#upstream.ask(request, signal), reply)
    }
    const question = { ...common, site: await this.#sites.of(target, options), path: target.path }
    const answer = await this.#askChecked(question)
    const isMissingPage = answer.statusCode === 404 && target.hostKind !== 'path' && target.format === 'web'
    return isMissingPage ? this.#respondToMissing(answer, target, question, reply) : this.#send(answer, target, question.site, reply)
  }

  /** Kubo's answer to a preflight is the same for all content. It needs no login, so it must cost no lookup. */
  async respondToOptions(reply: FastifyReply, signal: AbortSignal): Promise<void> {
    const request = { method: 'OPTIONS', path: `/ipfs/${emptyCid}`, headers: this.#headersOf(reply, 'web', false), holders: [] }
    return send(await this.#upstream.ask(request, signal), reply)
  }

  /** Applies the `_redirects` of the site. */
  async #respondToMissing(missing: Answer, target: Target, question: Question, reply: FastifyReply): Promise<void> {
    let isSent = false
    try {
      const rule = applyRedirects(await this.#rulesOf(question), target.path, target.query)
      if (rule === undefined) {
        isSent = true
        return this.#send(missing, target, question.site, reply)
      }
      if (rule.kind === 'redirect')
        return sendRedirect(reply, rule, target.root.kind === 'cid' ? {} : { 'Cache-Control': mutableCacheControl })
      const isErrorPage = rule.status !== 200
      const path = { ...target.path, segments: rule.segments }
      const asked = isErrorPage
        ? { ...question, path: { ...path, hasTrailingSlash: true }, query: '', headers: unconditional(question.headers) }
        : { ...question, path }
      const answer = await this.#askChecked(asked)
      return this.#send(answer, target, question.site, reply, isErrorPage && answer.statusCode === 200 ? rule.status : undefined)
    } finally {
      if (!isSent) missing.destroy()
    }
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

  #ask({ site: { cid, base, holders }, method, path, query, headers, signal }: Question): Promise<Answer> {
    const below = encodePath({ ...path, segments: [...base, ...path.segments] })
    return this.#upstream.ask({ method, path: `/ipfs/${cid}${below}${query}`, headers, holders }, signal)
  }

  #headersOf({ request }: FastifyReply, format: Format, isMutable: boolean): IncomingHttpHeaders {
    const { 'x-forwarded-host': _, accept: __, ...headers } = headersForKubo(request.raw, this.#settings)
    const accept = acceptFor(format, request.raw.headers)
    // The date of a file says nothing about when its name changed.
    if (isMutable) delete headers['if-modified-since']
    return { ...headers, ...(accept !== undefined && { accept }), host: kuboHost }
  }

  /** @param statusCode of an error page, which Kubo has sent as a plain file */
  #send(answer: Answer, target: Target, site: Site, reply: FastifyReply, statusCode?: number): void {
    const isAsIs = isAskedAsIs(target)
    const rawHeaders = isAsIs ? answer.rawHeaders : clientHeaders(answer.rawHeaders, target)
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
