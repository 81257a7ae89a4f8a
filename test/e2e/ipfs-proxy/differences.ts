/** Where the proxy may answer other than Kubo, each with its reason; an entry that no case needs any more fails the suite. */
import type { Difference } from './compare.ts'

export interface Allowed {
  readonly cases: RegExp
  readonly field: RegExp
  readonly reason: string
}

/** The titles of requests that no real client sends. Node's parser reads them by its own rules, and Kubo gets only what it has read. */
const malformed = [
  'bare line feeds',
  'an empty line before the request',
  'no Host',
  'two Hosts',
  'HTTP/2.0 in the request line',
  'HTTP/1.2 in the request line',
  'no version in the request line',
  'a space before the colon',
  'a folded header',
  'two equal lengths',
  'length and chunked together',
  'length and chunked together, a body that is read, and a request behind it',
  'an unknown transfer coding',
  'a broken chunk size',
  'chunked twice',
  'chunked in a list',
  'BREW of a command',
  'get of a command',
  'OPTIONS *',
  'CONNECT',
  'HTTP/1.0 with "keep-alive x", and a request behind it',
  'HTTP/1.0 with "x\\r\\nConnection: keep-alive", and a request behind it'
]

export const allowed: readonly Allowed[] = [
  ...malformed.map(title => ({ cases: new RegExp(`^${RegExp.escape(title)}$`), field: /./, reason: 'it is no request of a real client' })),
  {
    cases: /^(5,000 headers|POST \/api\/v0\/(%zz|pin\/%))$/,
    field: /^(end|header (Connection|Date|Transfer-Encoding))$/,
    reason: "Go's server refuses it and closes; the proxy passes that refusal on as it does any response"
  },
  {
    cases: /HTTP\/1\.0/,
    field: /^(version|header (Trailer|Connection))$/,
    reason: 'Node names its own version of HTTP, says that it closes, and announces no trailers that it cannot send'
  },
  {
    cases: /^(raw UTF-8 in|pin\/ls\?name=é)/,
    field: /^(end|header Connection)$/,
    reason: 'only the first request line of a connection is escaped for the parser of Node, so the connection ends with that request'
  },
  {
    cases: /^(404|405|redirect) with Expect$/,
    field: /^interim$/,
    reason: 'undici cannot pass `Expect` on, so the proxy asks for the body after its own checks'
  },
  {
    cases: /^GET \/(version|debug\/stack)$/,
    field: /^header order$/,
    reason: 'Go adds a type that it has guessed after the date'
  },
  {
    cases: /./,
    field: /^chunks$/,
    reason: 'how an answer is cut into chunks means nothing in HTTP; what waits for the cluster leaves in other pieces'
  },
  {
    cases:
      /^(a failure in the middle of (a pinned upload|dag put)|add of a body whose end is missing|dag\/put\?pin=true of 2|block\/put\?pin=true)/,
    field: /^(body|trailers)$/,
    reason: 'the line that names a root is sent only when the cluster has it; Kubo names roots that it then does not pin'
  },
  {
    cases: /^(a failure in the middle of dag put|dag\/put\?pin=true of 2 +\(2\))/,
    field: /^status$/,
    reason: 'a pinned upload that fails before its first line gets an error status, because many clients read no trailers'
  },
  {
    cases: /^(a failure in the middle of a pinned upload|add of a body whose end is missing)/,
    field: /^complete$/,
    reason: 'a pinned upload that fails after its first line breaks its connection, because many clients read no trailers'
  },
  {
    cases: /^option progress=T? of pin\/add$/,
    field: /^body$/,
    reason: 'to pin again what is pinned, Kubo takes the pin away and walks all blocks, which it counts; the cluster leaves the pin alone'
  }
]

/** What the proxy still does wrong. It is to be empty. */
export const pending: readonly Allowed[] = []

export function isAllowed(title: string, { field }: Difference, table: readonly Allowed[]): Allowed | undefined {
  return table.find(entry => entry.cases.test(title) && entry.field.test(field))
}
