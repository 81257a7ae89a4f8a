/** The form of the response that a request asks for, by the rules of Kubo. */
import type { IncomingHttpHeaders } from 'node:http'

/** `web` is the default: the file, the page or the listing. */
export type Format = 'web' | 'raw' | 'car' | 'ipns-record' | 'other'

const byParameter = new Map<string | null, Format>([
  ['raw', 'raw'],
  ['car', 'car'],
  ['ipns-record', 'ipns-record'],
  ...['tar', 'json', 'cbor', 'dag-json', 'dag-cbor'].map(name => [name, 'other'] as const)
])
const byMediaType = new Map<string, Format>([
  ['application/vnd.ipld.raw', 'raw'],
  ['application/vnd.ipld.car', 'car'],
  ['application/vnd.ipfs.ipns-record', 'ipns-record']
])

/** A known `format` parameter decides, or else the first special type in `Accept`. */
export function formatOf(query: string, headers: IncomingHttpHeaders): Format {
  const named = query === '' ? undefined : byParameter.get(new URLSearchParams(query).get('format'))
  if (named !== undefined) return named
  const type = specialTypeOf(headers)
  return type === undefined ? 'web' : (byMediaType.get(type.toLowerCase()) ?? 'other')
}

/** Kubo answers a request for plain JSON or CBOR with the file as it is. Libraries such as axios ask so for everything. */
export function wantsFile(query: string, headers: IncomingHttpHeaders): boolean {
  const named = new URLSearchParams(query).get('format')
  return /^(application\/)?(json|cbor)$/.test((byParameter.has(named) ? named : specialTypeOf(headers)) ?? '')
}

/** Whether the URL alone would give another format. */
export function isChosenByAccept(format: Format, query: string): boolean {
  return format !== 'web' && formatOf(query, {}) === 'web'
}

/** The `Accept` header for Kubo. Before version 0.40 it overrides the parameter `format`, so one that contradicts `format` is dropped. */
export function acceptFor(format: Format, headers: IncomingHttpHeaders): string | undefined {
  return [format, 'web'].includes(formatOf('', headers)) ? acceptOf(headers) : undefined
}

function specialTypeOf(headers: IncomingHttpHeaders): string | undefined {
  const [, type] = /(?:^|,)[ \t]*(application\/(?:vnd\.ipld|vnd\.ipfs|x-tar|json|cbor)[^,; \t]*)/.exec(acceptOf(headers) ?? '') ?? []
  return type
}

/** One that is not ASCII is dropped, because Go knows more kinds of space. */
function acceptOf({ accept }: IncomingHttpHeaders): string | undefined {
  return accept !== undefined && /^[\t -~]*$/.test(accept) ? accept : undefined
}
