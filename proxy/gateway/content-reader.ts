/** Asks a holder's Kubo for a path below a CID, and checks the answer against the deny rules. All requests for content pass here. */
import type { IncomingHttpHeaders } from 'node:http'
import type { ContentApi } from '../../src/api/gateway.ts'
import { encodePath, type Path } from '../../src/sites/paths.ts'
import type { Answer } from './answer.ts'
import { isListing } from './client-urls.ts'
import { Refusal } from './refusal.ts'
import type { Site } from './sites.ts'
import { gone, rootsOf } from './takedown.ts'
import type { GatewayUpstream } from './upstream.ts'

/** One request for a path in a site. */
export interface Question {
  readonly site: Site
  readonly method: string
  readonly path: Path
  readonly query: string
  readonly headers: IncomingHttpHeaders
  readonly signal: AbortSignal
}

interface ReaderParts {
  readonly upstream: Pick<GatewayUpstream, 'ask'>
  readonly content: Pick<ContentApi, 'isDenied' | 'hasDenyRules'>
}

export class ContentReader {
  readonly #parts: ReaderParts

  constructor(parts: ReaderParts) {
    this.#parts = parts
  }

  /** @throws Refusal if the answer is, or is below, denied content */
  async askChecked(question: Question): Promise<Answer> {
    const answer = await this.ask(question)
    if (!this.#parts.content.hasDenyRules()) return answer
    try {
      if (await this.#showsDenied(answer, question)) throw gone()
      return answer
    } catch (error) {
      answer.destroy()
      throw error
    }
  }

  async #showsDenied({ statusCode, headers }: Answer, question: Question): Promise<boolean> {
    const isDenied = (head: IncomingHttpHeaders) => rootsOf(head).some(cid => this.#parts.content.isDenied(cid))
    if (isDenied(headers)) return true
    if (statusCode >= 400) return false
    const isDeniedAt = async (path: Path) => {
      const probe = { ...question, method: 'HEAD', path, query: '?format=raw', headers: unconditional(question.headers) }
      const head = (await this.ask(probe)).destroy()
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

  /** Without the check, for an answer that no client gets. */
  async ask(question: Question): Promise<Answer> {
    const { site, method, path, query, headers, signal } = question
    const below = encodePath({ ...path, segments: [...site.base, ...path.segments] })
    const { cid, holders, isPinned } = site
    const answer = await this.#parts.upstream.ask({ method, path: `/ipfs/${cid}${below}${query}`, headers, holders, isPinned }, signal)
    if (answer.statusCode !== 200 || headers['if-range'] === undefined) return answer
    // If the file has changed, Kubo 0.43 announces all of it, but begins at the range. That is a download resumed after a deploy.
    answer.destroy()
    const { range: _, 'if-range': __, ...whole } = headers
    return this.ask({ ...question, headers: whole })
  }
}

/** For a request that the client has not made itself. */
export function unconditional(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !/^(if-.*|range|accept|cache-control|service-worker)$/.test(name)))
}
