/**
 * Finds what a path shows in one version of one of the cluster's names. Pages are found as on Cloudflare Pages. A file takes precedence over
 * a rule that is not forced, as on Netlify and in the IPFS specification.
 */
import { encodePath, type Path } from '../../src/sites/paths.ts'
import { type Address, matches, matchesFolder } from '../../src/sites/patterns.ts'
import { type Destination, destinationOf, type RedirectRule } from '../../src/sites/redirects-file.ts'
import type { Answer } from './answer.ts'
import { prefixOf } from './client-urls.ts'
import { type Question, unconditional } from './content-reader.ts'
import { type Redirect, Refusal } from './refusal.ts'
import type { NoFile, SiteFiles, SiteRules } from './site-files.ts'
import type { Site } from './sites.ts'
import { siteAddressOf, type Target } from './target.ts'

export interface Found {
  readonly kind: 'found'
  readonly answer: Answer
  readonly site: Site
  /** Where the file is, after rewrites. */
  readonly path: Path
  /** Of an error page, which Kubo has sent as a plain file. */
  readonly statusCode?: number | undefined
  /** `file`: it has the requested name. `page`: it is meant for this path. `fallback`: it only stands in for something missing. */
  readonly role: 'file' | 'page' | 'fallback'
}

interface LookupParts {
  readonly files: Pick<SiteFiles, 'get'>
  readonly target: Target
  readonly question: Question
  readonly rules: SiteRules
  /** Other versions in which a missing file is looked for. */
  readonly otherVersions: () => AsyncIterable<Site>
}

type Rewrite = Destination & { readonly kind: 'rewrite' }

/** These bound the requests to Kubo that one missing path can cause. */
const rulesTriedMax = 4
const errorPageDepthMax = 4

export class PageLookup {
  readonly #parts: LookupParts
  readonly #address: Address

  constructor(parts: LookupParts) {
    this.#parts = parts
    this.#address = siteAddressOf(parts.target)
  }

  /** @param options.acceptsHtml whether the client names that type, as a browser does for a page @throws Refusal */
  async page({ acceptsHtml }: { readonly acceptsHtml: boolean }): Promise<Found | Redirect> {
    const found =
      (await this.#byForcedRule()) ??
      (await this.#byPath(this.#parts.question)) ??
      (await this.#byRules()) ??
      (await this.#listing()) ??
      (await this.#errorPage()) ??
      (acceptsHtml ? await this.#singlePageApp() : undefined)
    if (found === undefined) throw noSuchFile()
    return found
  }

  /** Only the file of that very name, from the first version that has it. @throws Refusal */
  async file(): Promise<Found | Redirect | undefined> {
    const exact = (question: Question) => this.#get(question, question.path, 'file').then(ifFound)
    return (await this.#byForcedRule()) ?? (await exact(this.#parts.question)) ?? this.#inOtherVersions(exact)
  }

  /** The first rule that matches decides, so an earlier one can exempt paths from a forced one. */
  async #byForcedRule(): Promise<Found | Redirect | undefined> {
    const [first] = this.#destinations(this.#parts.rules.leading.filter(({ from }) => matches(from, this.#address)))
    if (!first?.rule.isForced) return undefined
    const found = await this.#follow(first.destination)
    // A forced error hides the file also if its page is missing.
    if (found === undefined && first.rule.status !== 200) throw noSuchFile(first.rule.status)
    return found
  }

  async #byPath(question: Question): Promise<Found | Redirect | undefined> {
    const { path } = question
    if (path.hasTrailingSlash) {
      const index = ifFound(await this.#get(question, indexOf(path), 'page'))
      // With the slash, the relative links of `guide.html` would lead into a folder.
      return index ?? (path.segments.length > 0 ? this.#redirectIfExists(question, htmlOf(path)) : undefined)
    }
    const found = await this.#fileOrHtml(question, path, 'file')
    return found === 'folder' ? this.#redirectIfExists(question, indexOf(path)) : ifFound(found)
  }

  async #byRules(): Promise<Found | Redirect | undefined> {
    const destinations = this.#destinations(this.#matchingRules()).map(({ destination }) => destination)
    const [first] = destinations
    // A page for all missing paths is of no use to a tab that asks for a script of its version.
    const isCatchAll = first === undefined || (first.kind === 'rewrite' && (first.status !== 200 || isPage(first.path)))
    let found = isCatchAll ? await this.#inOtherVersions(question => this.#byPath(question)) : undefined
    for (const destination of destinations) {
      if (destination.status >= 400) found ??= await this.#listing()
      found ??= await this.#follow(destination)
    }
    return found
  }

  /** Also the file of a name that leads to a single one. */
  async #listing(): Promise<Found | Redirect | undefined> {
    const { question } = this.#parts
    const found = await this.#get(question, question.path, 'page')
    return found === 'folder' ? this.#toggleSlash() : ifFound(found)
  }

  /** The nearest `404.html`, from the folder of the path upwards. */
  async #errorPage(): Promise<Found | undefined> {
    const { segments, hasTrailingSlash } = this.#address.path
    const question = forWholeFile(this.#parts.question)
    for (let depth = Math.min(segments.length - (hasTrailingSlash ? 0 : 1), errorPageDepthMax); depth >= 0; depth--) {
      const found = ifFound(await this.#get(question, fileAt([...segments.slice(0, depth), '404.html']), 'fallback'))
      if (found !== undefined) return withStatus(found, 404)
    }
    return undefined
  }

  /** A site without an error page may route in the browser. Below a path of the gateway, its links would not work. */
  async #singlePageApp(): Promise<Found | undefined> {
    const { target, question } = this.#parts
    if (target.hostKind === 'path' || hasExtension(target.path)) return undefined
    return ifFound(await this.#get(question, fileAt(['index.html']), 'page'))
  }

  /** As on Netlify, `/old/*` also covers `/old`, unless a rule names that very path. */
  #matchingRules(): readonly RedirectRule[] {
    const rules = this.#parts.rules.redirects.filter(({ from }) => matches(from, this.#address) || matchesFolder(from, this.#address))
    return rules.some(({ from }) => from.splat === undefined) ? rules.filter(({ from }) => matches(from, this.#address)) : rules
  }

  #destinations(rules: readonly RedirectRule[]): readonly { readonly rule: RedirectRule; readonly destination: Destination }[] {
    return rules
      .slice(0, rulesTriedMax)
      .map(rule => ({ rule, destination: destinationOf(rule, this.#address, this.#parts.target.query) }))
      .filter(({ destination }) => destination.kind !== 'redirect' || !this.#isOwnUrl(destination.location))
  }

  /** `/docs /docs/` also matches its own destination. */
  #isOwnUrl(location: string): boolean {
    const own = `${encodePath(this.#address.path)}${this.#parts.target.query}`
    return location === own || location.replace(/^https?:/, '') === `//${this.#address.host.join('.')}${own}`
  }

  async #follow(destination: Destination): Promise<Found | Redirect | undefined> {
    if (destination.kind === 'refusal') throw new Refusal(destination.status, destination.message)
    return destination.kind === 'redirect' ? destination : this.#rewrite(destination)
  }

  async #rewrite({ path, status }: Rewrite): Promise<Found | Redirect | undefined> {
    const asked = this.#address.path
    const isError = status !== 200
    const question = isError ? forWholeFile(this.#parts.question) : this.#parts.question
    const role = isError || (isPage(path) && !isPage(asked)) ? 'fallback' : 'page'
    let found = await this.#fileOrHtml(question, fileAt(path.segments), role)
    if (found === 'folder' && !(isError || path.hasTrailingSlash || asked.hasTrailingSlash)) return this.#toggleSlash()
    if (found === 'folder') found = await this.#get(question, { ...path, hasTrailingSlash: true }, role)
    if (typeof found === 'string') return undefined
    return isError ? withStatus(found, status) : found
  }

  async #inOtherVersions<T>(find: (question: Question) => Promise<T | undefined>): Promise<T | undefined> {
    for await (const site of this.#parts.otherVersions()) {
      const found = await find({ ...this.#parts.question, site })
      if (found !== undefined) return found
    }
    return undefined
  }

  async #fileOrHtml(question: Question, path: Path, role: Found['role']): Promise<Found | NoFile> {
    const found = await this.#get(question, path, role)
    if (typeof found !== 'string' || path.segments.length === 0) return found
    return ifFound(await this.#get(question, htmlOf(path), role === 'file' ? 'page' : role)) ?? found
  }

  async #redirectIfExists(question: Question, page: Path): Promise<Redirect | undefined> {
    const answer = await this.#parts.files.get({ ...forWholeFile(question), method: 'HEAD' }, page)
    if (typeof answer === 'string') return undefined
    const { statusCode } = answer.destroy()
    if (statusCode >= 500 || statusCode === 429) throw new Refusal(503, 'this page cannot be read now: ask again shortly')
    return this.#toggleSlash()
  }

  #toggleSlash(): Redirect {
    const { target } = this.#parts
    const path = encodePath({ ...target.path, hasTrailingSlash: !target.path.hasTrailingSlash })
    return { kind: 'redirect', status: 301, location: `${prefixOf(target)}${path}${target.query}` }
  }

  async #get(question: Question, path: Path, role: Found['role']): Promise<Found | NoFile> {
    const answer = await this.#parts.files.get(question, path)
    return typeof answer === 'string' ? answer : { kind: 'found', answer, site: question.site, path, role }
  }
}

export function noSuchFile(status = 404): Refusal {
  return new Refusal(status, 'this site has no such file')
}

/** The client's range, conditions and parameters were meant for another file. */
export function forWholeFile(question: Question): Question {
  return { ...question, query: '', headers: unconditional(question.headers) }
}

export function withStatus(found: Found, statusCode: number): Found {
  return found.answer.statusCode === 200 ? { ...found, statusCode } : found
}

function ifFound(found: Found | NoFile): Found | undefined {
  return typeof found === 'string' ? undefined : found
}

function fileAt(segments: readonly string[]): Path {
  return { segments, hasTrailingSlash: false }
}

function indexOf({ segments }: Path): Path {
  return fileAt([...segments, 'index.html'])
}

function htmlOf({ segments }: Path): Path {
  return fileAt(segments.with(-1, `${segments.at(-1)}.html`))
}

function hasExtension({ segments, hasTrailingSlash }: Path): boolean {
  return !hasTrailingSlash && /\.[a-z][a-z\d]{0,4}$/i.test(segments.at(-1) ?? '')
}

function isPage(path: Path): boolean {
  return !hasExtension(path) || /\.html?$/.test(path.segments.at(-1) ?? '')
}
