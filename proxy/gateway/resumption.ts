/** How another gateway can continue a response that was cut off, so that the client never gets parts of two different bodies. */
import type { IncomingMessage } from 'node:http'
import { crc32 } from 'node:zlib'
import type { KuboRequest } from './kubo-proxy.ts'

export interface Resumption {
  /** Sees each chunk that the client gets. */
  onSent?(chunk: Buffer): void
  requestFrom(sentBytes: number): KuboRequest
  /** @returns `undefined` if this response does not continue the first one */
  restOf(response: Head, sentBytes: number): Rest | undefined
}

interface Rest {
  /** The part of the next chunk that the client does not have yet. @throws if the skipped bytes differ from those that were sent */
  unsent(chunk: Buffer): Buffer
  /** Whether all bytes that the client has were skipped. */
  isCaughtUp(): boolean
}

type Head = Pick<IncomingMessage, 'statusCode' | 'headers'>

/** @returns `undefined` if the response cannot be continued */
export function resumptionOf(request: KuboRequest, first: Head): Resumption | undefined {
  const { statusCode, headers } = first
  if (request.method !== 'GET' || headers.etag === undefined) return undefined
  // The first request has passed its conditions.
  const unconditional = Object.entries(request.headers).filter(([name]) => !name.startsWith('if-'))
  const again = { ...request, headers: Object.fromEntries(unconditional) }
  const range = rangeOf(first)
  if (range !== undefined && !headers.etag.startsWith('W/')) return byRange(again, headers.etag, range)
  // Kubo dates the entries of a TAR archive with the current second, so no two are equal.
  if (statusCode !== 200 || headers['content-type'] === 'application/x-tar') return undefined
  return bySkipping(again, first)
}

interface Range {
  readonly first: number
  readonly last: number
}

/** The bytes of the file that a response has, if its gateway serves ranges of it. */
function rangeOf({ statusCode, headers }: Head): Range | undefined {
  if (statusCode === 200 && headers['accept-ranges'] === 'bytes' && headers['content-length'] !== undefined)
    return { first: 0, last: Number(headers['content-length']) - 1 }
  const [, first, last] = /^bytes (\d+)-(\d+)\//.exec(headers['content-range'] ?? '') ?? []
  return statusCode === 206 && first !== undefined ? { first: Number(first), last: Number(last) } : undefined
}

function byRange(request: KuboRequest, etag: string, { first, last }: Range): Resumption {
  return {
    requestFrom: sentBytes => ({
      ...request,
      headers: { ...request.headers, range: `bytes=${first + sentBytes}-${last}`, 'if-range': etag }
    }),
    restOf(response, sentBytes) {
      const range = rangeOf(response)
      const isRest = response.headers.etag === etag && range?.first === first + sentBytes && range.last === last
      return isRest ? { unsent: chunk => chunk, isCaughtUp: () => true } : undefined
    }
  }
}

/** For a CAR, which has no ranges. Its ETag is weak, so a checksum shows that both gateways began with the same bytes. */
function bySkipping(request: KuboRequest, first: Head): Resumption {
  let sentChecksum = 0
  return {
    onSent(chunk) {
      sentChecksum = crc32(chunk, sentChecksum)
    },
    requestFrom: () => request,
    restOf({ statusCode, headers }, sentBytes) {
      const isSame = (['etag', 'content-type', 'content-length'] as const).every(name => headers[name] === first.headers[name])
      if (statusCode !== 200 || !isSame) return undefined
      let leftBytes = sentBytes
      let checksum = 0
      return {
        isCaughtUp: () => leftBytes === 0,
        unsent(chunk) {
          if (leftBytes === 0) return chunk
          const skipped = chunk.subarray(0, leftBytes)
          checksum = crc32(skipped, checksum)
          leftBytes -= skipped.length
          if (leftBytes === 0 && checksum !== sentChecksum) throw new Error('its response differs from the first one')
          return chunk.subarray(skipped.length)
        }
      }
    }
  }
}
