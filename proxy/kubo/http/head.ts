/**
 * Request heads, parsed by the rules of Go's HTTP server. The proxy must find the same requests as Kubo, or a call that pins could reach Kubo unseen. Heads
 * that Go refuses are refused here, with Go's message, and never reach Kubo.
 *
 * @see https://pkg.go.dev/net/http Server, and https://www.rfc-editor.org/rfc/rfc9112 section 6.3 (message body length)
 */
import { isIPv6 } from 'node:net'

/** Limit of Kubo, 1 MiB, and what Go adds to it. */
export const headBytesMax = (1 << 20) + 4_096

export type Framing = { readonly kind: 'length'; readonly bytes: number } | { readonly kind: 'chunked' }

export interface RequestHead {
  /** The head as it was sent, with its empty line; bytes as Latin-1. */
  readonly text: string
  readonly method: string
  /** From the request line; bytes as Latin-1. */
  readonly target: string
  /** HTTP/1.0: the response must not have chunks or trailers. */
  readonly isHttp10: boolean
  readonly framing: Framing
  /** The server closes the connection after this request, and reads nothing that follows. */
  readonly isLast: boolean
  /** The client waits for `100 Continue` before it sends the body. */
  readonly expectsContinue: boolean
  /** The `Expect` header has another value than `100-continue`. Go answers 417, whatever the command is. */
  readonly hasUnknownExpectation: boolean
  /** Names and values alternate. Values are unfolded and trimmed; bytes as Latin-1. */
  readonly headers: readonly string[]
}

/** The error response to a malformed head. The connection ends with it. */
export interface HeadRefusal {
  readonly status: string
  readonly body: string
}

const badRequest: HeadRefusal = refusal('400 Bad Request')
export const headTooLarge: HeadRefusal = refusal('431 Request Header Fields Too Large')
const unsupportedVersion = refusal('505 HTTP Version Not Supported: unsupported protocol version')
const unsupportedCoding: HeadRefusal = { status: '501 Not Implemented', body: 'Unsupported transfer encoding' }

function refusal(status: string): HeadRefusal {
  return { status, body: status }
}

export function isRefusal(read: RequestHead | HeadRefusal): read is HeadRefusal {
  return 'status' in read
}

const token = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/
/** Go has another error for a name with a space than for one with other invalid characters. */
const tokenOrSpace = /^[!#$%&'*+\-.^_`|~0-9A-Za-z ]+$/
// biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what must not be in a head
const forbidden = /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f]/
const hostBytes = /^[!$%&'()*+,\-./0-9:;=@A-Z[\]_a-z~]*$/

/** Index after the empty line of the head that begins at `start`; -1 if the head is incomplete. As in Go, a line may end with a bare line feed. */
export function endOfHead(bytes: Buffer, start: number, searchFrom = start): number {
  const crlf = bytes.indexOf('\n\r\n', searchFrom, 'latin1')
  const scanned = crlf === -1 ? bytes : bytes.subarray(0, crlf + 1)
  const bare = scanned.indexOf('\n\n', searchFrom, 'latin1')
  if (bare !== -1) return bare + 2
  if (crlf !== -1) return crlf + 3
  return -1
}

/** @param text the whole head with its empty line; bytes as Latin-1 */
export function readHead(text: string): RequestHead | HeadRefusal {
  if (forbidden.test(text)) return badRequest
  const lines = linesOf(text)
  if (lines === null) return badRequest
  const [first = '', ...fields] = lines
  const [method, target, protocol, ...more] = first.split(' ')
  if (method === undefined || target === undefined || protocol === undefined || more.length > 0) return badRequest
  if (!token.test(method)) return badRequest
  const [, major, minor] = /^HTTP\/(\d)\.(\d)$/.exec(protocol) ?? []
  if (major === undefined) return badRequest
  if (!isReadableTarget(target, method)) return badRequest
  const headers = fieldsOf(fields)
  if (!Array.isArray(headers)) return headers
  // HTTP/2 clients begin with this line. Go accepts it as a head and answers with an error of its own.
  const isPreface = major === '2' && minor === '0' && method === 'PRI' && target === '*'
  if (major !== '1' && !isPreface) return unsupportedVersion
  const isHttp10 = minor === '0'
  const bad = isPreface ? null : badHost(headers, { isHttp10, method })
  if (bad) return bad
  const framing = framingOf(headers, { isHttp10 })
  if ('status' in framing) return framing
  const connection = valuesOf(headers, 'connection')
  const expectation = headerOf(headers, 'expect') ?? ''
  const expectsContinue = hasWord(expectation, '100-continue')
  return {
    text,
    method,
    target,
    isHttp10,
    framing,
    isLast: isPreface || isClosing(connection, { isHttp10 }),
    expectsContinue: expectsContinue && !isHttp10,
    hasUnknownExpectation: !expectsContinue && expectation !== '',
    headers
  }
}

/** The first value of the header `name`, which is in lower case. */
export function headerOf(headers: readonly string[], name: string): string | undefined {
  for (let at = 0; at < headers.length; at += 2) {
    if (headers[at]?.length === name.length && headers[at]?.toLowerCase() === name) return headers[at + 1]
  }
  return undefined
}

/** Converts a list in which names and values alternate, as in Node's `rawHeaders`. */
export function headerPairs(headers: readonly string[]): [name: string, value: string][] {
  return Array.from({ length: headers.length / 2 }, (_, at) => [headers[2 * at] ?? '', headers[2 * at + 1] ?? ''])
}

/** All values of the header `name`, which is in lower case, in order. */
export function valuesOf(headers: readonly string[], name: string): readonly string[] {
  let values: string[] = none
  for (let at = 0; at < headers.length; at += 2) {
    if (headers[at]?.length !== name.length || headers[at]?.toLowerCase() !== name) continue
    if (values === none) values = []
    values.push(headers[at + 1] ?? '')
  }
  return values
}

const none: string[] = []

/** The request line and the header fields, without line ends and with folded lines joined. `null` if a carriage return is not part of a line end. */
function linesOf(text: string): string[] | null {
  const lines: string[] = []
  // A field with its folded lines, joined when it is complete: joining them one by one would take quadratic time.
  let parts: string[] = []
  let start = 0
  for (;;) {
    const end = text.indexOf('\n', start)
    const line = text.slice(start, end > start && text.charCodeAt(end - 1) === 13 ? end - 1 : end)
    start = end + 1
    const isContinued = isBlank(line.charCodeAt(0))
    if (!isContinued && parts.length > 1) lines[lines.length - 1] = parts.map(trimmed).filter(isNotEmpty).join(' ')
    // An empty line is valid only at the end of the head.
    if (line === '') return start === text.length && lines.length > 0 ? lines : null
    if (line.includes('\r')) return null
    if (isContinued) {
      if (lines.length < 2) return null
      parts.push(line)
    } else {
      lines.push(line)
      parts = [line]
    }
  }
}

function isNotEmpty(text: string): boolean {
  return text !== ''
}

function fieldsOf(lines: readonly string[]): string[] | HeadRefusal {
  const headers: string[] = []
  let hasSpacedName = false
  for (const line of lines) {
    const colon = line.indexOf(':')
    const name = colon === -1 ? '' : line.slice(0, colon)
    if (!token.test(name)) {
      if (!tokenOrSpace.test(name)) return badRequest
      hasSpacedName = true
    }
    headers.push(name, trimmed(line.slice(colon + 1)))
  }
  return hasSpacedName ? refusal('400 Bad Request: invalid header name') : headers
}

function badHost(headers: readonly string[], { isHttp10, method }: { isHttp10: boolean; method: string }): HeadRefusal | null {
  const hosts = valuesOf(headers, 'host')
  if (hosts.length > 1) return badRequest
  const [host] = hosts
  if (host === undefined) return isHttp10 || method === 'CONNECT' ? null : refusal('400 Bad Request: missing required Host header')
  return hostBytes.test(host) && !host.includes('/') ? null : refusal('400 Bad Request: malformed Host header')
}

/** If a request has both a chunked coding and a length, HTTP/1.1 uses the chunks, and HTTP/1.0 the length. */
function framingOf(headers: readonly string[], { isHttp10 }: { isHttp10: boolean }): Framing | HeadRefusal {
  const codings = valuesOf(headers, 'transfer-encoding')
  const lengths = valuesOf(headers, 'content-length')
  const isChunked = codings.length > 0 && !isHttp10
  if (isChunked && (codings.length > 1 || codings[0]?.toLowerCase() !== 'chunked')) return unsupportedCoding
  const [length = '0'] = lengths
  if (lengths.some(other => other !== length)) return badRequest
  // Larger numbers lose digits in JavaScript, and no body is that long.
  if (!/^\d+$/.test(length) || Number(length) > Number.MAX_SAFE_INTEGER) return badRequest
  return isChunked ? { kind: 'chunked' } : { kind: 'length', bytes: Number(length) }
}

/** Whether Go's `url.ParseRequestURI` accepts the target. */
function isReadableTarget(target: string, method: string): boolean {
  if (target === '' || /[\r\t]/.test(target)) return false
  if (target === '*') return true
  if (method === 'CONNECT' && !target.startsWith('/')) return /^[!$&'()*+,\-.0-9:;=A-Z[\]_a-z~]+$/.test(target)
  const [before = ''] = target.split('?', 1)
  if (before.startsWith('/')) return !/%(?![0-9a-f]{2})/i.test(before)
  const [, scheme, rest = ''] = /^([a-z][a-z0-9+\-.]*):(.*)$/is.exec(before) ?? []
  if (scheme === undefined) return false
  // After a scheme, a target without a slash is opaque. Go does not check it further.
  if (!rest.startsWith('/')) return true
  const [, authority = '', path = ''] = rest.startsWith('//') ? (/^\/\/([^/]*)(.*)$/s.exec(rest) ?? []) : ['', '', rest]
  // Go also accepts a user name in front of the host. The proxy does not.
  const [host, inBrackets] = /^(?:(?:[\w.\-~!$&'()*+,;=<>"\x80-\xff]|%[89a-f][0-9a-f])*|\[([0-9a-f:.]+)\])(?::\d*)?$/i.exec(authority) ?? []
  if (host === undefined || (inBrackets !== undefined && !isIPv6(inBrackets))) return false
  return !/%(?![0-9a-f]{2})/i.test(path)
}

/** For HTTP/1.0 Go looks only for `keep-alive`. If the response has no length, the connection closes even so, and the proxy notices that. */
function isClosing(connection: readonly string[], { isHttp10 }: { isHttp10: boolean }): boolean {
  const [first = ''] = connection
  if (isHttp10) return !hasWord(first, 'keep-alive')
  return hasToken(connection, 'close') || hasWord(first, 'close')
}

/** Go's simple search for a word in a header value: words end at spaces, tabs and commas. */
function hasWord(value: string, wanted: string): boolean {
  return value.split(/[ ,\t]/).some(word => word.toLowerCase() === wanted)
}

function hasToken(values: readonly string[], wanted: string): boolean {
  return values.some(value => value.split(',').some(part => trimmed(part).toLowerCase() === wanted))
}

/** Without spaces and tabs at both ends. Other white space stays, as in Go. */
export function trimmed(text: string): string {
  let start = 0
  let end = text.length
  while (start < end && isBlank(text.charCodeAt(start))) start++
  while (end > start && isBlank(text.charCodeAt(end - 1))) end--
  return start === 0 && end === text.length ? text : text.slice(start, end)
}

function isBlank(code: number): boolean {
  return code === 32 || code === 9
}

/**
 * Changes fields of a valid request head and keeps all other bytes. `change` gets the name in lower case and the unfolded value; `null` removes the field.
 * Takes linear time for any input: clients can send a megabyte of spaces.
 */
export function changedHead(head: string, change: (name: string, value: string) => string | null): string {
  let changed = ''
  let keptFrom = 0
  for (let start = head.indexOf('\n') + 1, end = 0; start < head.length; start = end) {
    end = endOfField(head, start)
    const colon = head.indexOf(':', start)
    if (colon === -1 || colon >= end) continue
    const value = unfolded(head.slice(colon + 1, end))
    const next = change(head.slice(start, colon).toLowerCase(), value)
    if (next === value) continue
    changed += head.slice(keptFrom, start)
    if (next !== null) changed += `${head.slice(start, colon + 1)}${blanksAt(head, colon + 1)}${next}\r\n`
    keptFrom = end
  }
  return changed + head.slice(keptFrom)
}

/** Index after the field and its folded lines. */
function endOfField(head: string, start: number): number {
  for (let at = start; ;) {
    const feed = head.indexOf('\n', at)
    if (feed === -1) return head.length
    at = feed + 1
    if (!isBlank(head.charCodeAt(at))) return at
  }
}

function unfolded(lines: string): string {
  const texts = lines.split('\n').map(line => trimmed(line.endsWith('\r') ? line.slice(0, -1) : line))
  return texts.filter(text => text !== '').join(' ')
}

function blanksAt(head: string, start: number): string {
  let end = start
  while (isBlank(head.charCodeAt(end))) end++
  return head.slice(start, end)
}

export function hasBody({ framing }: RequestHead): boolean {
  return framing.kind === 'chunked' || framing.bytes > 0
}

/** The request with another target. All other bytes stay. */
export function withTarget(head: RequestHead, target: string): RequestHead {
  return target === head.target ? head : { ...head, target, text: head.text.replace(head.target, () => target) }
}
