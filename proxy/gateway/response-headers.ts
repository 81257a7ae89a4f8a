/** The last step for the headers of a response: adds those of the site, and tells caches what they may keep, and for whom. */
import type { IncomingHttpHeaders } from 'node:http'
import type { SiteHeaders } from '../../src/sites/headers-file.ts'
import { varyOf } from './request-url.ts'

export interface HeaderPolicy {
  /** In place of Kubo's. */
  readonly cacheControl?: string
  /** The value of `Set-Cookie`. */
  readonly cookie?: string | undefined
  readonly dependsOnCookie?: boolean
  /** `X-Ipfs-Roots` would name the folders above the content of a name. */
  readonly hidesRoots?: boolean
  /** What `_headers` has for the path. A rule for scripts must neither label nor preserve the page that stands in for a missing one. */
  readonly site?: { readonly headers: SiteHeaders; readonly describesBody: boolean; readonly decidesCaching: boolean } | undefined
}

interface Audience {
  readonly request: IncomingHttpHeaders
  /** No shared cache may keep the response, whatever Kubo or the site says. */
  readonly isPrivate: boolean
}

/** @param rawHeaders names and values in turn, as is the result */
export function responseHeaders(rawHeaders: readonly string[], policy: HeaderPolicy, audience: Audience): string[] {
  const isPrivate = audience.isPrivate || policy.cookie !== undefined
  const ofSite = allowedOf(policy, isPrivate)
  const headers = policy.cookie === undefined ? [] : ['Set-Cookie', policy.cookie]
  // One line, because nginx before 1.23 reads only the last.
  const vary = ['Accept', ...(policy.dependsOnCookie ? ['Cookie'] : []), ...Object.values(varyOf(audience.request))]
  let { cacheControl } = policy
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at] ?? ''
    const value = rawHeaders[at + 1] ?? ''
    const key = name.toLowerCase()
    if (key === 'vary') vary.push(value)
    else if (key === 'cache-control') cacheControl ??= value
    else if (!ofSite?.has(key) && !(policy.hidesRoots && key === 'x-ipfs-roots')) headers.push(name, value)
  }
  for (const [name, values] of ofSite ?? []) {
    if (name === 'vary') vary.push(...values)
    else if (name === 'cache-control') cacheControl = values.join(', ') || cacheControl
    else if (name === 'set-cookie') headers.push(...values.flatMap(value => [name, value]))
    else if (values.length > 0) headers.push(name, values.join(', '))
  }
  if (isPrivate) cacheControl = asPrivate(cacheControl)
  if (cacheControl !== undefined) headers.push('Cache-Control', cacheControl)
  headers.push('Vary', vary.join(', '))
  return headers
}

function allowedOf({ site }: HeaderPolicy, isPrivate: boolean): SiteHeaders | undefined {
  if (site === undefined) return undefined
  const isAllowed = (name: string) => {
    if (name === 'cache-control') return site.decidesCaching
    // A CDN prefers `CDN-Cache-Control` and its like to `private`.
    if (name === 'expires' || name.endsWith('-cache-control')) return site.decidesCaching && !isPrivate
    return site.describesBody || !/^content-(type|encoding|disposition)$/.test(name)
  }
  return new Map(site.headers.entries().filter(([name]) => isAllowed(name)))
}

function asPrivate(cacheControl = ''): string {
  const directives = cacheControl.split(',').map(directive => directive.trim())
  return ['private', ...directives.filter(directive => !/^($|public|private|s-maxage)/i.test(directive))].join(', ')
}
