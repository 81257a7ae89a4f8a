/**
 * CORS. The headers are those of ipfs-cluster, which uses rs/cors: preflights always get 204. But headers only hide the response from a page,
 * and browsers send simple requests without a preflight. So requests that a page may not make are also refused.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { faultHeader, indexHeader, ownPageHeader, recordsAgeHeader, trailerLineHeader } from '../../src/api/json/fault.ts'

export interface CorsSettings {
  /**
   * `*` names nobody: it lets a page read only if that sends a token. Within an origin, one `*` stands for any text, as in rs/cors:
   * `https://*.example.com`, `http://localhost:*`.
   */
  readonly allowedOrigins: readonly string[]
  /** Methods for requests of other origins. */
  readonly allowedMethods: readonly string[]
  /** In addition to those that are always allowed. */
  readonly allowedHeaders: readonly string[]
  readonly exposedHeaders: readonly string[]
  readonly allowCredentials: boolean
  /** How long browsers may cache a preflight, in seconds; 0 leaves it to the browser. */
  readonly maxAgeSeconds: number
}

export const defaultCors: CorsSettings = {
  allowedOrigins: [],
  allowedMethods: ['GET'],
  allowedHeaders: [],
  exposedHeaders: ['Content-Type', 'X-Stream-Output', 'X-Chunked-Output', 'X-Content-Length'],
  allowCredentials: true,
  maxAgeSeconds: 0
}

/** Methods that change nothing in this API. */
const readingMethods: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS'])
/** Origin of pages without one, such as sandboxed frames. Any page can open such a frame. */
const noOrigin = 'null'
/** Maximum of characters of an origin in messages and in the log. */
const quotedLengthMax = 200

/** The last one is from our client. */
const alwaysAllowedHeaders = ['accept', 'content-type', 'x-requested-with', trailerLineHeader]
/** Response headers that our client reads. They reveal no more than the body. */
const alwaysExposedHeaders = [faultHeader, indexHeader, recordsAgeHeader, 'retry-after']

/** Sets the CORS headers of the response. @returns whether the request is a preflight, which gets status 204 */
export function allowOrigin(request: IncomingMessage, response: ServerResponse, settings: CorsSettings): boolean {
  const { origin } = request.headers
  const wantedMethod = request.headers['access-control-request-method']
  const isPreflight = request.method === 'OPTIONS' && wantedMethod !== undefined
  const method = isPreflight ? wantedMethod : (request.method ?? '')
  response.setHeader('Vary', isPreflight ? 'Origin, Access-Control-Request-Method, Access-Control-Request-Headers' : 'Origin')
  const allowed = origin === undefined ? undefined : allowedOrigin(origin, method, settings)
  if (allowed === undefined) return isPreflight
  if (isPreflight) {
    const wantedHeaders = request.headers['access-control-request-headers'] ?? ''
    if (!areAllowed(wantedHeaders, settings)) return true
    response.setHeader('Access-Control-Allow-Methods', method)
    if (wantedHeaders !== '') response.setHeader('Access-Control-Allow-Headers', wantedHeaders)
    if (settings.maxAgeSeconds > 0) response.setHeader('Access-Control-Max-Age', String(settings.maxAgeSeconds))
  } else {
    response.setHeader('Access-Control-Expose-Headers', [...settings.exposedHeaders, ...alwaysExposedHeaders].join(', '))
  }
  response.setHeader('Access-Control-Allow-Origin', allowed)
  if (settings.allowCredentials) response.setHeader('Access-Control-Allow-Credentials', 'true')
  return isPreflight
}

/**
 * Checks a request of a page, or the request that a preflight announces. Programs send no origin and always pass.
 *
 * @param options.section of the configuration that can allow the request; `null` if none can
 * @param options.hasToken whether the request has a valid token that the page itself has added
 * @returns one sentence that names the setting to change; `undefined` if the request may pass
 */
export function foreignRefusal(
  { method = '', headers }: IncomingMessage,
  settings: CorsSettings,
  { section, hasToken }: { readonly section: string | null; readonly hasToken: boolean }
): string | undefined {
  const { origin } = headers
  const asked = method === 'OPTIONS' ? (headers['access-control-request-method'] ?? method) : method
  // `HEAD` costs the peer as much as `GET`.
  const wanted = asked === 'HEAD' ? 'GET' : asked
  const isReading = wanted === 'GET'
  if (wanted === 'OPTIONS') return undefined
  const what = isReading ? 'read' : 'change'
  if (origin === undefined) {
    // A proxy may have removed the origin. Browsers also send `Sec-Fetch-Site`, and programs do not.
    const isForeign = headers['sec-fetch-site'] === 'cross-site' || headers['sec-fetch-site'] === 'same-site'
    // Links to this address may be followed, because the page with the link does not see the response. Images and scripts are refused: any page could make
    // the peer compute lists by them.
    if (!isForeign || (isReading && headers['sec-fetch-mode'] !== 'no-cors')) return undefined
    return `a page of an unknown origin may not ${what} anything here${originAdvice(section)}`
  }
  // A preflight never has the token of the request that it announces.
  const isKnown = isNamed(origin, settings) || hasToken || method === 'OPTIONS'
  if (isKnown && allowedOrigin(origin, wanted, settings) !== undefined) return undefined
  if (origin === noOrigin)
    return `a page without an origin, such as a file or a sandboxed frame, may not ${what} anything here${originAdvice(section)}`
  const shown = quoted(origin)
  if (section === null) return `a page of ${shown} may not ${what} anything here`
  const missing = [
    ...(isNamed(origin, settings) ? [] : [`${shown} to ${section}.cors_allowed_origins`]),
    ...(isAllowedMethod(wanted, settings) ? [] : [`${quoted(wanted)} to ${section}.cors_allowed_methods`])
  ]
  return `a page of ${shown} may not ${what} anything here: to allow it, add ${missing.join(' and ')}`
}

function originAdvice(section: string | null): string {
  return section === null ? '' : `: have its origin sent with the request, and add that to ${section}.cors_allowed_origins`
}

/** Value of `Access-Control-Allow-Origin`; `undefined` if the request is not allowed. */
function allowedOrigin(origin: string, method: string, settings: CorsSettings): string | undefined {
  if (!isAllowedMethod(method, settings)) return undefined
  if (isNamed(origin, settings)) return origin
  if (!readingMethods.has(method)) return undefined
  if (settings.allowedOrigins.includes('*')) return '*'
  return settings.allowedOrigins.some(pattern => matches(origin, pattern)) ? origin : undefined
}

function isAllowedMethod(method: string, { allowedMethods }: CorsSettings): boolean {
  return allowedMethods.some(allowed => allowed.toUpperCase() === method)
}

/** Whether the operator has listed this origin's site. A wildcard that any site can match does not count, and neither does `null`. */
export function isNamed(origin: string, { allowedOrigins }: CorsSettings): boolean {
  if (origin === '*' || origin === noOrigin) return false
  return allowedOrigins.some(pattern => (!pattern.includes('*') || hasDomain.test(pattern)) && matches(origin, pattern))
}

/** The `*` stands for a part before the domain, or for the port. */
const hasDomain = /^[^*]*(\*\.[^.*]+\.[^*]+|[^/*]:\*)$/

function matches(origin: string, pattern: string): boolean {
  const [text, wanted] = [origin.toLowerCase(), pattern.toLowerCase()]
  const star = wanted.indexOf('*')
  if (star === -1) return text === wanted
  return text.length >= wanted.length - 1 && text.startsWith(wanted.slice(0, star)) && text.endsWith(wanted.slice(star + 1))
}

/** In the form of the configuration. Other characters than printable ASCII are escaped, because the text may reach a terminal. */
function quoted(text: string): string {
  const shown = text.length > quotedLengthMax ? `${text.slice(0, quotedLengthMax)}...` : text
  return JSON.stringify(shown).replace(/[^ -~]/g, character => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

function areAllowed(list: string, { allowedHeaders }: CorsSettings): boolean {
  // This header identifies our dashboard only as long as no other page may send it.
  if (list.toLowerCase().includes(ownPageHeader)) return false
  if (allowedHeaders.includes('*')) return true
  const allowed = new Set([...alwaysAllowedHeaders, ...allowedHeaders.map(name => name.toLowerCase())])
  return list
    .split(',')
    .map(name => name.trim().toLowerCase())
    .every(name => name === '' || allowed.has(name))
}
