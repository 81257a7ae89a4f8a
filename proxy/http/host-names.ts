/**
 * Protects the servers from DNS rebinding: the owner of a web page can point its host name at this machine after the page has loaded. The
 * browser then treats our server as the page's own origin. Only the `Host` header reveals the foreign name.
 *
 * Programs may use any name. So may browsers that come by HTTPS through a reverse proxy: it has a certificate for the name, which an
 * attacker cannot have.
 */
import type { IncomingHttpHeaders } from 'node:http'
import { isIP } from 'node:net'
import { ownPageHeader } from '../../src/api/json/fault.ts'
import { localNetworks } from '../../src/text/networks.ts'

/** Names that nobody can register: of this machine, of containers and of local networks. */
const localEndings = /(^|\.)(localhost|local|internal|home\.arpa)$/
/** Maximum of characters of a name in messages and in the log. */
const nameLengthMax = 200

export class HostNames {
  readonly #names: ReadonlySet<string>
  /** Cache for the last valid value, because most requests have the same. */
  #lastKnown = ''

  /** @param names allowed besides IP addresses, `localhost`, names without a dot, and names with a local ending */
  constructor(names: readonly string[]) {
    this.#names = new Set(names.map(normalize))
  }

  /** Whether browsers may use this value of `Host`, with or without a port. */
  isKnown(host: string): boolean {
    if (host === this.#lastKnown) return true
    const name = normalize(host.replace(/:\d*$/, ''))
    const isOwn = !name.includes('.') || localEndings.test(name) || isIP(name) !== 0 || this.#names.has(name)
    if (isOwn && host.length <= nameLengthMax) this.#lastKnown = host
    return isOwn
  }

  /** Whether this origin may be our dashboard behind a reverse proxy. An attacker can have a public IP address, so those must be listed. */
  isKnownOrigin(origin: string): boolean {
    const host = /^https?:\/\/([^/]+)$/.exec(origin)?.[1]
    if (host === undefined) return false
    const name = normalize(host.replace(/:\d*$/, ''))
    return isIP(name) === 0 ? this.isKnown(host) : this.#names.has(name) || localNetworks.has(name)
  }

  /** @returns one sentence that names the setting to change; `undefined` if the request may pass */
  refusal(headers: IncomingHttpHeaders): string | undefined {
    const { host } = headers
    if (host === undefined || this.isKnown(host) || !isOfBrowserWithoutTls(headers)) return undefined
    const name = quoted(host.replace(/:\d*$/, ''))
    return `a browser may not use this address under the name ${name}: if it is a name of this machine, add it to flotilla.host_names`
  }
}

/** Whether this is a browser navigation. Programs accept JSON, or everything. */
export function wantsPage({ accept = '' }: IncomingHttpHeaders): boolean {
  return accept.includes('text/html')
}

/** Whether a browser has sent the request, for whichever page. */
export function isOfBrowser(headers: IncomingHttpHeaders): boolean {
  return headers.origin !== undefined || headers['sec-fetch-site'] !== undefined || isOfBrowserWithoutTls(headers)
}

/**
 * Whether the request comes from a page that this server has served. Over HTTPS and on localhost, browsers say so in `Sec-Fetch-Site`.
 * Otherwise the origin must equal `Host`, with a name that an attacker cannot have.
 *
 * A reverse proxy may replace `Host`, or drop its port. Then our page is recognised by its custom header: another origin would need a
 * preflight for it, and none allows it (`cors.ts`). A page that uses DNS rebinding can send the header, but fails the check of its origin.
 */
export function isOwnPage(headers: IncomingHttpHeaders, names: HostNames): boolean {
  const { host = '', origin, 'sec-fetch-site': site } = headers
  if (site !== undefined) return site === 'same-origin'
  if (origin === `http://${host}` && names.isKnown(host)) return true
  return origin !== undefined && headers[ownPageHeader] !== undefined && names.isKnownOrigin(origin)
}

/** For a refused request: the settings to change if it comes from our page under an unknown name, else `undefined`. */
export function proxiedPageRefusal(headers: IncomingHttpHeaders): string | undefined {
  const name = /^https?:\/\/(.+?)(:\d+)?$/.exec(headers.origin ?? '')?.[1]
  if (name === undefined || headers[ownPageHeader] === undefined || headers['sec-fetch-site'] !== undefined) return undefined
  return `the dashboard may not change anything under the name ${quoted(name)}: if it is the name of your reverse proxy, add it to flotilla.host_names`
}

/** Escapes the name, which may reach a terminal. */
function quoted(name: string): string {
  return JSON.stringify(normalize(name).slice(0, nameLengthMax)).replace(/[^ -~]/g, '?')
}

/** The name in lower case, without the brackets of IPv6 and without a dot at the end. */
function normalize(name: string): string {
  return name
    .toLowerCase()
    .replace(/^\[(.*)\]$/, '$1')
    .replace(/\.$/, '')
}

/**
 * Recognises browsers on plain HTTP by headers that a page can neither remove nor add: they send `Accept-Language`, but no `Sec-Fetch-…` and no `br` in
 * `Accept-Encoding`. The `fetch` of Node.js also sends a language, but with `Sec-Fetch-Mode`.
 */
function isOfBrowserWithoutTls(headers: IncomingHttpHeaders): boolean {
  // CORS applies instead. An origin that it allows may use any host name.
  if (headers.origin !== undefined) return false
  if (headers['sec-fetch-site'] !== undefined || headers['sec-fetch-mode'] !== undefined) return false
  if (/\bbr\b/.test(String(headers['accept-encoding'] ?? ''))) return false
  const isMozilla = headers['user-agent']?.startsWith('Mozilla/') ?? false
  return isMozilla || headers['accept-language'] !== undefined || headers.referer !== undefined
}
