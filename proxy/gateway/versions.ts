/**
 * Keeps a page and its files in one version of a name. Revalidation cannot: the name may switch between a page and its script, and the next
 * request may reach a peer that has not applied the switch. So a page comes with a cookie that names its version, and its files are served
 * from that. The cookie only selects among the versions that the name keeps.
 */
import { hash } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import type { ContentApi } from '../../src/api/gateway.ts'
import type { OwnName, SiteVersion } from '../../src/api/gateway-hosts.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { assetKindOf } from './asset-names.ts'
import { prefixOf } from './client-urls.ts'
import { Refusal } from './refusal.ts'
import type { Target } from './target.ts'

export interface VersionChoice {
  readonly version: SiteVersion
  /** Versions that this browser has opened before, the latest first. A tab that is still open may ask for their files. */
  readonly earlier: readonly SiteVersion[]
  /** The value of `Set-Cookie`, if the browser's cookie names another version than that of this page. */
  readonly cookie?: string
}

interface VersionParts {
  readonly content: Pick<ContentApi, 'resolveName'>
  readonly clock: Pick<Clock, 'sleep'>
}

/** Versions in one cookie. */
const rememberedVersionsMax = 3
/** How long a peer waits to learn of a version that another peer has served. That may take an election. */
export const catchUpMs = 10_000
const catchUpPollMs = 100
/** The version's number, and a hash of its content. Without the hash, anybody could page through the versions that were rolled back. */
const tagPattern = /^\d{1,15}\.[\w-]{16}$/
/** A version is the same object until its name changes, so it is hashed once and not for each request. */
const digests = new WeakMap<SiteVersion, string>()

/** @throws Refusal if the request belongs to a page whose version cannot be served */
export async function chooseVersion(
  name: OwnName,
  { target, headers, signal }: { readonly target: Target; readonly headers: IncomingHttpHeaders; readonly signal: AbortSignal },
  parts: VersionParts
): Promise<VersionChoice> {
  const tags = tagsIn(headers.cookie ?? '', cookieNameOf(target))
  const [held, ...before] = tags
  const { current } = name
  const isOwnOrigin = (headers['sec-fetch-site'] ?? 'same-origin') === 'same-origin'
  const isPartOfPage = held !== undefined && isOwnOrigin && (!isNavigation(headers) || leavesPageOpen(headers))
  if (isPartOfPage) {
    const known = versionOf(name, held) ? name : await catchUp(name, held, { root: target.root, signal }, parts)
    const version = versionOf(known, held) ?? (assetKindOf(target.path) === 'versioned' ? known.current : undefined)
    // Unless the name of a file tells its content, the current version in its place would be the very mix.
    if (version === undefined) throw new Refusal(409, 'this page belongs to a version of the site that is no longer kept: reload it')
    return { version, earlier: before.flatMap(tag => versionOf(known, tag) ?? []) }
  }
  const tag = tagOf(current)
  if (!isNavigation(headers) || held === tag) return { version: current, earlier: [] }
  const kept = [tag, ...tags.filter(other => digestIn(other) !== digestIn(tag))].slice(0, rememberedVersionsMax)
  return { version: current, earlier: [], cookie: cookieOf(kept, target) }
}

/**
 * The cookie that a response sets. Only a page gets one: a download leaves the previous page open.
 *
 * @param contentType of the response; browsers take one without a type for a page if it looks like one
 */
export function cookieFor({ cookie }: VersionChoice, headers: IncomingHttpHeaders, contentType = 'text/html'): string | undefined {
  return /^(text\/html|application\/xhtml)/.test(contentType) || isWorkerUpdate(headers) ? cookie : undefined
}

/** Browsers send `Sec-Fetch-*` only by HTTPS and to localhost, but the other header with every navigation. */
function isNavigation(headers: IncomingHttpHeaders): boolean {
  return headers['sec-fetch-mode'] === 'navigate' || headers['upgrade-insecure-requests'] !== undefined || isWorkerUpdate(headers)
}

/** A service worker may answer all navigations by itself. Its script must not be held, or it would never see a new version. */
function isWorkerUpdate(headers: IncomingHttpHeaders): boolean {
  return headers['service-worker'] === 'script'
}

/** A frame, or a page that is loaded ahead of a click. */
function leavesPageOpen(headers: IncomingHttpHeaders): boolean {
  return /^(i?frame|object|embed)$/.test(String(headers['sec-fetch-dest'])) || headers['sec-purpose'] !== undefined
}

/** Numbers only grow, so one above all known ones comes from a peer that is ahead of this one. @throws Refusal */
async function catchUp(
  name: OwnName,
  tag: string,
  { root, signal }: { readonly root: Target['root']; readonly signal: AbortSignal },
  { content, clock }: VersionParts
): Promise<OwnName> {
  const wanted = Number.parseInt(tag, 10)
  let known = name
  for (let waitedMs = 0; root.kind !== 'cid' && known.lastNumber < wanted; waitedMs += catchUpPollMs) {
    if (waitedMs >= catchUpMs) throw new Refusal(503, 'this peer does not know the version of this page yet: reload it')
    await clock.sleep(catchUpPollMs, { signal })
    const resolution = await content.resolveName(root.name, { signal })
    if (resolution.kind === 'found' && resolution.own !== undefined) known = resolution.own
  }
  return known
}

/** Any version with the same content will do. */
function versionOf({ current, versions }: OwnName, tag: string): SiteVersion | undefined {
  const digest = digestIn(tag)
  return digestOf(current) === digest ? current : versions.find(version => digestOf(version) === digest)
}

function tagOf(version: SiteVersion): string {
  return `${version.number}.${digestOf(version)}`
}

function digestOf(version: SiteVersion): string {
  return digests.getOrInsertComputed(version, ({ root, path }) => hash('sha256', [root, ...path].join('/'), 'base64url').slice(0, 16))
}

function digestIn(tag: string): string {
  return tag.slice(tag.indexOf('.') + 1)
}

function tagsIn(cookies: string, name: string): readonly string[] {
  if (!cookies.includes(name)) return []
  const cookie = cookies.split(/;\s*/).find(pair => pair.startsWith(`${name}=`)) ?? ''
  const tags = cookie.slice(name.length + 1).split('~', rememberedVersionsMax)
  return tags.every(tag => tagPattern.test(tag)) ? tags : []
}

/** Lasts until the browser is closed, as a tab may. */
function cookieOf(tags: readonly string[], target: Target): string {
  const secure = target.scheme === 'https' ? '; Secure' : ''
  return `${cookieNameOf(target)}=${tags.join('~')}; Path=${prefixOf(target) || '/'}; HttpOnly; SameSite=Lax${secure}`
}

/** With the prefix, a site on another subdomain cannot set it. Browsers accept that only by HTTPS and for a whole host. */
function cookieNameOf({ scheme, hostKind }: Target): string {
  return scheme === 'https' && hostKind !== 'path' ? '__Host-flotilla-version' : 'flotilla-version'
}
