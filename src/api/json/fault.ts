/**
 * Faults over HTTP. Body and status are those of ipfs-cluster. The header `X-Flotilla-Fault` contains the whole fault as JSON, so that the
 * typed client can throw it again; if a stream fails late, it is a trailer.
 */

import { type Fault, tryParse } from '../../errors.ts'
import { latin1Bytes, utf8Text } from '../../text/bytes.ts'
import { tryCid, tryPeerId } from '../../text/codec.ts'
import type { Json } from './fields.ts'

export const faultHeader = 'x-flotilla-fault'
/** Age in seconds of the records from which a list of pins is made; missing if a peer did not report it. */
export const recordsAgeHeader = 'x-flotilla-records-age'
/** The log index of an export. */
export const indexHeader = 'x-flotilla-index'
/** Trailer of a stream that failed after its first line. Empty if there was no error; several values are several errors. */
export const streamErrorTrailer = 'x-stream-error'

/**
 * Request header, with any value. It asks for the trailers of a stream to be repeated as its last line, because HTTP/1.0 has no trailers
 * and nginx drops them. Without them a truncated list looks complete.
 */
export const trailerLineHeader = 'x-flotilla-trailer-line'

/** The dashboard sends it with requests to its own origin. See `proxy/http/host-names.ts`. */
export const ownPageHeader = 'x-flotilla-own-page'

export type Trailers = Readonly<Record<string, string | readonly string[] | undefined>>

/** No item of a stream begins like this. */
const trailerLineStart = '{"trailers":'

/** The last line of a stream. */
export function trailerLine(trailers: Trailers): string {
  return `${trailerLineStart}${JSON.stringify(trailers)}}`
}

/** @returns `undefined` if the line is an item of the stream */
export function trailersOfLine(line: string): Trailers | undefined {
  // Heartbeats may come before it.
  if (!line.trimStart().startsWith(trailerLineStart)) return undefined
  // `trailerLine` wrote it. If it was truncated, the stream counts as having no trailers.
  return tryParse<{ readonly trailers: Trailers }>(() => JSON.parse(line))?.trailers ?? {}
}

/** Longest fault header. undici refuses answers with more than 16 KiB of headers. */
const headerMax = 2_048

/** The fault as a header value. The peers of a `pin_failed` are left out if there are too many. */
export function faultToHeader(fault: Fault): string {
  const text = JSON.stringify(fault)
  return text.length <= headerMax ? text : JSON.stringify({ code: fault.code })
}

/** The value of `Retry-After`. */
export function retryAfterSeconds({ retryAfterMs }: Extract<Fault, { code: 'overloaded' }>): string {
  return String(Math.max(1, Math.ceil(retryAfterMs / 1_000)))
}

/** @returns `undefined` if the header is missing, or if this version does not know the fault */
export function faultFromHeader(text: string): Fault | undefined {
  const from = tryParse((): Json => JSON.parse(text))
  if (typeof from !== 'object' || from === null) return undefined
  const count = (key: string) => (typeof from[key] === 'number' ? from[key] : 0)
  // The value comes from a peer that wrote a `Fault`. The branches below check it again.
  const code = from.code as Fault['code']
  switch (code) {
    case 'not_pinned': {
      const cid = tryCid(String(from.cid))
      return cid && { code, cid }
    }
    case 'not_enough_peers':
      return { code, wanted: count('wanted'), available: count('available') }
    case 'no_leader':
      return { code, voters: count('voters'), reached: count('reached') }
    case 'overloaded':
      return { code, retryAfterMs: count('retryAfterMs') }
    case 'kubo_error':
      return { code, status: count('status'), kuboCode: count('kuboCode') }
    case 'pin_failed': {
      const peers = Array.isArray(from.peers) ? from.peers.map(peer => tryPeerId(String(peer))) : []
      return { code, peers: peers.filter(peer => peer !== undefined) }
    }
    case 'peer_unreachable':
      return { code, peer: tryPeerId(String(from.peer)) ?? null }
    case 'unauthorized':
      return { code, ...(from.isKnown === true && { isKnown: true }) }
    case 'refused':
      return { code, ...(from.isDenied === true && { isDenied: true }) }
    case 'invalid':
    case 'older_peers':
    case 'outcome_unknown':
    case 'conflict':
    case 'not_ready':
    case 'kubo_unreachable':
    case 'wrong_cluster':
    case 'not_a_member':
    case 'timeout':
    case 'cannot_start':
    case 'storage_failed':
      return { code }
    default:
      code satisfies never
      return undefined
  }
}

/** Any text as a header value: UTF-8 bytes without line breaks and control characters, which headers cannot contain. */
export function toHeaderText(text: string): string {
  const oneLine = [...text].map(char => (char < ' ' || char === '\x7f' ? ' ' : char)).join('')
  return Buffer.from(oneLine.slice(0, headerMax), 'utf8').toString('latin1')
}

/** The inverse of {@link toHeaderText}, for clients that read headers as Latin-1. */
export function fromHeaderText(text: string): string {
  return utf8Text(latin1Bytes(text))
}

/** The body of every error of the REST API. @param status the HTTP status */
export function errorToJson(status: number, message: string): Json {
  return { code: status, message }
}

/** @returns `undefined` if the body is not an error of a cluster peer */
export function errorFromJson(value: unknown): { status: number; message: string } | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  const { code, message } = value as Json
  return typeof code === 'number' && typeof message === 'string' ? { status: code, message } : undefined
}
