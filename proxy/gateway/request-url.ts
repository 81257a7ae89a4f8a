/** Reads the URL of a request, once. Everything that Kubo gets is written from the result, so Kubo cannot read it differently. */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { invalid } from '../../src/errors.ts'
import { decodePath, escapeCharacter, type Path, pathOf } from '../../src/sites/paths.ts'

export interface RequestUrl {
  readonly scheme: 'http' | 'https'
  /** With its port, and in the client's case, because CIDs may have capitals. Empty if it is no valid host. */
  readonly host: string
  readonly path: Path
  /** Empty, or beginning with `?`. */
  readonly query: string
}

/** Go ignores a whole query with more than 10,000 parameters, so Kubo would answer in another format than was checked. */
const parametersMax = 1_000

/** @throws ClusterError `invalid` */
export function requestUrlOf({ url = '', headers, socket }: Pick<IncomingMessage, 'url' | 'headers' | 'socket'>): RequestUrl {
  // A client that uses the gateway as its HTTP proxy sends a whole URL. Its host is only a name: nothing is ever dialled.
  const [, scheme = '', authority, path = '', query = ''] = /^(?:(https?):\/\/([^/?]*))?([^?]*)(\?.*)?$/is.exec(url) ?? []
  if (query.split('&', parametersMax + 1).length > parametersMax) throw invalid(`a query may have at most ${parametersMax} parameters`)
  if (/%(?![\da-f]{2})/i.test(path)) throw invalid('the path cannot be read: it may have a percent sign only in escapes such as %20')
  const host = firstOf(headers['x-forwarded-host']) || (authority ?? headers.host ?? '')
  const forwarded = firstOf(headers['x-forwarded-proto']) || scheme || ('encrypted' in socket ? 'https' : 'http')
  return {
    scheme: forwarded.toLowerCase() === 'https' ? 'https' : 'http',
    host: /^([\w.-]+|\[[\da-f:.]+\])(:\d+)?$/i.test(host) ? host : '',
    path: pathOf(decodePath(escapeBytes(path))),
    // Go drops a parameter that has a semicolon or a broken escape, and JavaScript keeps it.
    query: escapeBytes(query).replace(/[;#]|%(?![\da-f]{2})/gi, escapeCharacter)
  }
}

/** A reverse proxy may pass a client's `X-Forwarded-Host` on. A cache must not give the response for that host to other clients. */
export function varyOf({ host, 'x-forwarded-host': forwarded }: IncomingHttpHeaders): { readonly Vary?: string } {
  return forwarded === undefined || forwarded === host ? {} : { Vary: 'X-Forwarded-Host' }
}

/** Node gives each byte of a URL as one character. */
function escapeBytes(text: string): string {
  return text.replace(/[\x80-\xff]/g, escapeCharacter)
}

/** Each proxy of a chain may append a value. */
function firstOf(header: string | string[] | undefined): string {
  return header === undefined ? '' : (String(header).split(',', 1)[0]?.trim() ?? '')
}
