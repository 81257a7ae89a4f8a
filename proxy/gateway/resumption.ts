/** How another gateway can continue a response that was cut off, so that the client never gets parts of two different bodies. */
import type { KuboRequest, KuboResponse } from './kubo-proxy.ts'

export interface Resumption {
  /** Whether the request asks only for the rest. Otherwise the response repeats what the client has. */
  readonly seeks: boolean
  requestFrom(sentBytes: number): KuboRequest
  isContinuedBy(response: Head, sentBytes: number): boolean
}

type Head = Pick<KuboResponse, 'statusCode' | 'headers'>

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
    seeks: true,
    requestFrom: sentBytes => ({
      ...request,
      headers: { ...request.headers, range: `bytes=${first + sentBytes}-${last}`, 'if-range': etag }
    }),
    isContinuedBy(response, sentBytes) {
      const range = rangeOf(response)
      return response.headers.etag === etag && range?.first === first + sentBytes && range.last === last
    }
  }
}

/** A CAR has no ranges, and its ETag is weak. So only the checksum of the skipped bytes shows that both gateways send the same. */
function bySkipping(request: KuboRequest, first: Head): Resumption {
  const compared = ['etag', 'content-type', 'content-length'] as const
  return {
    seeks: false,
    requestFrom: () => request,
    isContinuedBy: ({ statusCode, headers }) => statusCode === 200 && compared.every(name => headers[name] === first.headers[name])
  }
}
