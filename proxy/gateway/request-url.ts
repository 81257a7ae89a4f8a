/** Reads the URL of a request, once. Everything that Kubo gets is written from the result, so Kubo cannot read it differently. */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { invalid } from '../../src/errors.ts'

export interface RequestUrl {
  readonly scheme: 'http' | 'https'
  /** With its port, and in the client's case, because CIDs may have capitals. Empty if it is no valid host. */
  readonly host: string
  readonly path: Path
  /** Empty, or beginning with `?`. */
  readonly query: string
}

export interface Path {
  /** Decoded. None is empty or contains a slash. */
  readonly segments: readonly string[]
  readonly hasTrailingSlash: boolean
}

/** Go ignores a whole query with more than 10,000 parameters, so Kubo would answer in another format than was checked. */
const parametersMax = 1_000

/** @throws ClusterError `invalid` */
export function requestUrlOf({ url = '', headers, socket }: Pick<IncomingMessage, 'url' | 'headers' | 'socket'>): RequestUrl {
  // A client that uses the gateway as its HTTP proxy sends a whole URL. Its host is only a name: nothing is ever dialled.
  const [, scheme = '', authority, path = '', query = ''] = /^(?:(https?):\/\/([^/?]*))?([^?]*)(\?.*)?$/is.exec(url) ?? []
  if (query.split('&', parametersMax + 1).length > parametersMax) throw invalid(`a query may have at most ${parametersMax} parameters`)
  const host = firstOf(headers['x-forwarded-host']) || (authority ?? headers.host ?? '')
  const forwarded = firstOf(headers['x-forwarded-proto']) || scheme || ('encrypted' in socket ? 'https' : 'http')
  return {
    scheme: forwarded.toLowerCase() === 'https' ? 'https' : 'http',
    host: /^([\w.-]+|\[[\da-f:.]+\])(:\d+)?$/i.test(host) ? host : '',
    path: pathOf(decode(escapeBytes(path))),
    // Go drops a parameter that has a semicolon or a broken escape, and JavaScript keeps it.
    query: escapeBytes(query).replace(/[;#]|%(?![\da-f]{2})/gi, escapeCharacter)
  }
}

/** A reverse proxy may pass a client's `X-Forwarded-Host` on. A cache must not give the response for that host to other clients. */
export function varyOf({ host, 'x-forwarded-host': forwarded }: IncomingHttpHeaders): { readonly Vary?: string } {
  return forwarded === undefined || forwarded === host ? {} : { Vary: 'X-Forwarded-Host' }
}

/** @param text decoded */
export function pathOf(text: string): Path {
  return { segments: text.split('/').filter(segment => segment !== ''), hasTrailingSlash: /\/\.{0,2}$/.test(text) }
}

/** Resolves `.` and `..`, which Kubo does after decoding, also beyond the root. @returns `undefined` if the path leads out of its root */
export function withoutDots({ segments, hasTrailingSlash }: Path): Path | undefined {
  const kept: string[] = []
  for (const segment of segments) {
    if (segment === '..' && kept.pop() === undefined) return undefined
    if (segment !== '..' && segment !== '.') kept.push(segment)
  }
  return { segments: kept, hasTrailingSlash }
}

/** The path in a URL: empty, or beginning with a slash. */
export function encodePath({ segments, hasTrailingSlash }: Path): string {
  return `${segments.map(segment => `/${encodeSegment(segment)}`).join('')}${hasTrailingSlash ? '/' : ''}`
}

/** Escapes the same characters as Kubo, so that its URLs and ours are equal. */
export function encodeSegment(segment: string): string {
  return encodeURI(segment).replace(/[?#!'()*]/g, escapeCharacter)
}

function decode(path: string): string {
  try {
    return decodeURIComponent(path)
  } catch {
    throw invalid('the path cannot be read: it must be UTF-8, with a percent sign only in escapes such as %20')
  }
}

/** Node gives each byte of a URL as one character. */
function escapeBytes(text: string): string {
  return text.replace(/[\x80-\xff]/g, escapeCharacter)
}

function escapeCharacter(character: string): string {
  return `%${character.charCodeAt(0).toString(16).toUpperCase()}`
}

/** Each proxy of a chain may append a value. */
function firstOf(header: string | string[] | undefined): string {
  return header === undefined ? '' : (String(header).split(',', 1)[0]?.trim() ?? '')
}
