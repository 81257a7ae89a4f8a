/** Answers under one of the cluster's names: chooses the version, looks the path up in it, and decides what caches may do. */
import type { IncomingHttpHeaders } from 'node:http'
import type { ContentApi } from '../../src/api/gateway.ts'
import type { OwnName, SiteVersion } from '../../src/api/gateway-hosts.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { headersFor } from '../../src/sites/headers-file.ts'
import { type AssetKind, assetKindOf } from './asset-names.ts'
import { hasCompressedName } from './content-encoding.ts'
import type { ContentReader, Question } from './content-reader.ts'
import { wantsFile } from './format.ts'
import { type Found, noSuchFile, PageLookup } from './page-lookup.ts'
import { ignoreFinalRefusal, type Redirect } from './refusal.ts'
import type { HeaderPolicy } from './response-headers.ts'
import { isHeadersFile, type SiteFiles, type SiteRules } from './site-files.ts'
import type { Site, Sites } from './sites.ts'
import { siteAddressOf, type Target } from './target.ts'
import { chooseVersion, cookieFor, type VersionChoice } from './versions.ts'

interface OwnSitesParts {
  readonly content: Pick<ContentApi, 'resolveName'>
  readonly sites: Pick<Sites, 'of'>
  readonly files: SiteFiles
  readonly reader: ContentReader
  readonly clock: Pick<Clock, 'sleep'>
}

export interface Visit {
  readonly target: Target
  /** As the client has sent them. */
  readonly headers: IncomingHttpHeaders
  readonly question: Omit<Question, 'site'>
  readonly isOnlyIfCached: boolean
}

export interface Outcome {
  readonly result: Found | Redirect
  readonly policy: HeaderPolicy
}

/** Versions in which a hashed file is looked for, the newest first. The one that a cookie names is tried in any case. */
const searchedVersionsMax = 16
const noRules: SiteRules = { redirects: [], leading: [], headers: [] }
/** CIDs of dag-pb or raw. Other codecs have no files, and Kubo renders them as `Accept` says. */
const unixfsCid = /^(Qm|bafy[a-p]|bafk)/

export class OwnSites {
  readonly #parts: OwnSitesParts

  constructor(parts: OwnSitesParts) {
    this.#parts = parts
  }

  /** @throws Refusal */
  async answer(name: OwnName, visit: Visit): Promise<Outcome> {
    const { target, headers, question } = visit
    const isForFile = target.format === 'web' || wantsFile(target.kuboQuery, headers)
    const asset = isForFile ? assetKindOf(target.path) : 'other'
    const hashed = asset === 'hashed' ? await this.#hashedFile(name, visit) : undefined
    if (hashed !== undefined) return this.#checkEncoding(hashed, visit)
    const choice = await chooseVersion(name, { target, headers, signal: question.signal }, this.#parts)
    const site = await this.#siteOf(choice.version, visit)
    const hasFiles = isForFile && unixfsCid.test(site.cid)
    const rules = hasFiles ? await this.#rulesOf(site, visit) : noRules
    const acceptsHtml = headers.accept?.includes('text/html') === true
    const result = await (hasFiles ? this.#lookup(site, rules, choice, visit).page({ acceptsHtml }) : this.#asIs(site, visit))
    const isCurrent = choice.version === name.current && (result.kind === 'redirect' || result.site === site)
    const cookie = result.kind === 'found' ? cookieFor(choice, headers, result.answer.headers['content-type']) : undefined
    return this.#checkEncoding({ result, policy: policyOf(result, { target, rules, asset, isCurrent, cookie }) }, visit)
  }

  /** Takes the site's `Content-Encoding` from a file that is not stored in it. */
  async #checkEncoding(outcome: Outcome, { target, question }: Visit): Promise<Outcome> {
    const { result, policy } = outcome
    const [encoding] = policy.site?.headers.get('content-encoding') ?? []
    if (encoding === undefined || result.kind !== 'found' || !policy.site?.describesBody || hasCompressedName(target.path)) return outcome
    try {
      if (await this.#parts.files.hasEncoding({ ...question, site: result.site, path: result.path }, encoding)) return outcome
    } catch (error) {
      result.answer.destroy()
      throw error
    }
    const headers = new Map(policy.site.headers).set('content-encoding', [])
    return { result, policy: { ...policy, site: { ...policy.site, headers } } }
  }

  /** Without regard to the cookie. If no version has the file, this peer may be behind, which only the cookie tells. */
  async #hashedFile({ current, versions }: OwnName, visit: Visit): Promise<Outcome | undefined> {
    const site = await this.#siteOf(current, visit).catch(ignoreFinalRefusal)
    if (site === undefined || !unixfsCid.test(site.cid)) return undefined
    const rules = await this.#rulesOf(site, visit)
    const others = versions.filter(({ number }) => number !== current.number)
    const earlier = others.sort((a, b) => b.number - a.number).slice(0, searchedVersionsMax)
    const result = await this.#lookup(site, rules, { version: current, earlier }, visit).file()
    return result && { result, policy: policyOf(result, { target: visit.target, rules, asset: 'hashed', isCurrent: true }) }
  }

  async #asIs(site: Site, { question }: Visit): Promise<Found> {
    if (isHeadersFile(question.path)) throw noSuchFile()
    const answer = await this.#parts.reader.askChecked({ ...question, site })
    if (answer.statusCode !== 404) return { kind: 'found', answer, site, path: question.path, role: 'page' }
    // Kubo's message would name the whole path.
    answer.destroy()
    throw noSuchFile()
  }

  #lookup(site: Site, rules: SiteRules, { earlier, cookie }: VersionChoice, visit: Visit): PageLookup {
    // For a missing path, these would make Kubo send an error page of 250 kB, or status 412.
    const { accept: _, 'cache-control': __, ...headers } = visit.question.headers
    // Status 304 has no type, which tells whether the response is a page that gets the cookie.
    if (cookie !== undefined) delete headers['if-none-match']
    const question = { site, ...visit.question, headers }
    const otherVersions = () => this.#servedOf(earlier, visit)
    return new PageLookup({ files: this.#parts.files, target: visit.target, question, rules, otherVersions })
  }

  #rulesOf(site: Site, { target, question }: Visit): SiteRules | Promise<SiteRules> {
    return target.hostKind === 'path' ? noRules : this.#parts.files.rulesOf({ site, ...question })
  }

  async *#servedOf(versions: readonly SiteVersion[], visit: Visit): AsyncIterable<Site> {
    for (const version of versions) {
      const site = await this.#siteOf(version, visit).catch(ignoreFinalRefusal)
      if (site !== undefined) yield site
    }
  }

  /** A version that was unpinned or taken down is not fetched again. */
  async #siteOf({ root, path }: SiteVersion, { target, question, isOnlyIfCached }: Visit): Promise<Site> {
    const options = { mustBePinned: true, isOnlyIfCached, signal: question.signal }
    const site = await this.#parts.sites.of({ ...target, resolution: { kind: 'found', root, path } }, options)
    // With other codecs, a path may end inside a block.
    if (site.base.length === 0 || !unixfsCid.test(site.cid)) return site
    return this.#parts.files.withoutBase({ ...question, site }, { needsType: target.format !== 'raw' && target.format !== 'car' })
  }
}

interface Circumstances {
  readonly target: Target
  readonly rules: SiteRules
  readonly asset: AssetKind
  /** Whether a client without the cookie gets the same. */
  readonly isCurrent: boolean
  readonly cookie?: string | undefined
}

function policyOf(result: Found | Redirect, { target, rules, asset, isCurrent, cookie }: Circumstances): HeaderPolicy {
  const isMeant = result.kind === 'found' && result.role !== 'fallback' && result.answer.statusCode < 400
  const isImmutable = isMeant && result.role === 'file' && asset === 'hashed'
  const headers = rules.headers.length === 0 || target.sharesOrigin ? undefined : headersFor(rules.headers, siteAddressOf(target))
  // The type of a response with several ranges names their boundary.
  const describesBody = isMeant && !result.answer.headers['content-type']?.startsWith('multipart/')
  // A CDN that ignores `Vary` must not give everybody the file of an old version.
  const site = headers && { headers, describesBody, decidesCaching: isImmutable || (isMeant && isCurrent) }
  if (isImmutable) return { site, cacheControl: 'public, max-age=31536000, immutable' }
  // For Back, and for a restored tab, Chromium takes stored pages, scripts and styles without asking, so the versions would mix.
  const isStored = cookie === undefined && (asset !== 'script' || result.kind === 'redirect')
  const hidesRoots = result.kind === 'found' && result.site.base.length > 0
  return { site, cookie, hidesRoots, cacheControl: isStored ? 'no-cache' : 'no-store', dependsOnCookie: true }
}
