/**
 * The `_headers` file of a site. Its author may be a customer, so a rule can neither change how a response is framed, nor command a reverse
 * proxy, nor leave state in a browser for another origin.
 *
 * @see https://developers.cloudflare.com/pages/configuration/headers/
 */
import { password, passwordsIn } from './passwords.ts'
import { encodeSegment } from './paths.ts'
import { type Address, expand, matches, type Pattern, parsePattern } from './patterns.ts'
import { type RuleFile, ruleLinesOf } from './rule-files.ts'

export interface HeaderRule {
  readonly line: number
  readonly pattern: Pattern
  readonly edits: readonly HeaderEdit[]
}

interface HeaderEdit {
  /** In lower case. */
  readonly name: string
  /** `undefined` removes the header. */
  readonly value: string | undefined
}

/** Values by name, in lower case. They replace the gateway's own header, which an empty list removes. */
export type SiteHeaders = ReadonlyMap<string, readonly string[]>

const lineLengthMax = 8_000
/** For one response. Node's clients refuse more than 16 KiB of headers. */
const headerBytesMax = 12 << 10

const forbidden: readonly (readonly [names: RegExp, reason: string])[] = [
  [
    /^(connection|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade|http2-settings|content-(length|range)|accept-ranges)$/,
    'it describes the connection or the framing of a response'
  ],
  [
    /^(age|date|etag|last-modified|(content-)?location|status|www-authenticate|(x-)?ipfs-.*|x-flotilla-.*|x-stream-error)$/,
    'it belongs to the gateway'
  ],
  [/^(x-(accel|lighttpd|litespeed|reproxy)-.*|x-sendfile.*|(surrogate|edge)-control|fly-replay.*)$/, 'it would command a reverse proxy'],
  [
    /^(alt-svc|clear-site-data|service-worker-allowed|nel|public-key-pins.*|expect-ct|set-cookie2|sec(ure)?-session-.*)$/,
    'it can affect other sites'
  ]
]
/** A header is only checked as it is written, so these get no text from the URL. */
const forbiddenValues = new Map<string, readonly [values: RegExp, what: string]>([
  ['set-cookie', [/;\s*domain\s*=|flotilla-version/i, "a cookie with a Domain, or the gateway's own cookie,"]],
  ['report-to', [/include_subdomains|\\u/i, 'a report-to header for subdomains']],
  ['content-type', [/multipart\//i, 'a multipart content-type']]
])
/** A list of these is invalid, so the last rule wins. */
const singleValued =
  /^(content-(type|encoding|disposition)|access-control-allow-origin|strict-transport-security|x-frame-options|expires|cross-origin-(opener|embedder|resource)-policy)$/

export function parseHeaders(file: Uint8Array): RuleFile<HeaderRule> {
  const { lines, excess } = ruleLinesOf(file)
  const rules: HeaderRule[] = []
  const problems = [...passwordsIn(file), ...excess]
  let edits: HeaderEdit[] | undefined
  let source = ''
  for (const { line, text } of lines.filter(({ text }) => !password.test(text))) {
    const ignore = (message: string) => void problems.push({ line, kind: 'ignored', message })
    if (isWrappedValue(text)) ignore('this seems to continue the header above it, which must be on one line')
    else if (isPatternLine(text)) {
      // The headers below a wrong pattern must not join the rule above it.
      edits = []
      source = text.split(/\s#/, 1).join().trim()
      const pattern = parsePattern(source === '*' ? '/*' : source)
      if (typeof pattern === 'string') ignore(`the path ${pattern}, so the headers below it are not sent`)
      else rules.push({ line, pattern, edits })
    } else if (edits === undefined) ignore('a header needs a path such as /* on a line above it')
    else {
      const edit = editOf(text, ignore)
      if (edit?.name === 'content-encoding' && edit.value !== undefined && source.endsWith('*'))
        ignore('content-encoding is sent only with those of these files that are stored compressed')
      if (edit !== undefined) edits.push(edit)
    }
  }
  for (const { line, edits } of rules)
    if (edits.reduce((sum, { name, value = '' }) => sum + bytesOf(name, value), 0) > headerBytesMax)
      problems.push({ line, kind: 'ignored', message: `only the first ${headerBytesMax >> 10} KiB of these headers are sent` })
  return { rules, problems: problems.sort((a, b) => a.line - b.line) }
}

/** Applies all rules that match, in their order, until the limit for one response is reached. */
export function headersFor(rules: readonly HeaderRule[], address: Address): SiteHeaders {
  const headers = new Map<string, string[]>()
  let bytes = 0
  for (const { pattern, edits } of rules) {
    if (!matches(pattern, address)) continue
    // The lines of one rule are joined, but the lifetimes of two rules would contradict each other.
    for (const { name } of edits) if (name.endsWith('cache-control')) headers.delete(name)
    for (const { name, value: template } of edits) {
      const value =
        template === undefined || forbiddenValues.has(name) ? (template ?? '') : expand(template, pattern, address, encodeSegment)
      bytes += bytesOf(name, value ?? '')
      if (value === undefined || bytes > headerBytesMax) return headers
      const values = template === undefined || singleValued.test(name) ? [] : (headers.get(name) ?? [])
      if (template !== undefined && !values.includes(value)) values.push(value)
      headers.set(name, values)
    }
  }
  return headers
}

function bytesOf(name: string, value: string): number {
  return `${name}: ${value}\r\n`.length
}

/** The rest of a security policy, such as `https://cdn.example;`, looks like a pattern. */
function isWrappedValue(text: string): boolean {
  return /^(https?:\/\/|\*\.)(\S*;|[^\s/]*\s+[^\s#])/i.test(text)
}

/** Also a path that lacks its slash. Indentation does not count, as on Cloudflare Pages. */
function isPatternLine(text: string): boolean {
  return !text.startsWith('!') && /^(https?:\/\/|[^\s:]*(\/|\*|$))/i.test(text)
}

function editOf(text: string, ignore: (message: string) => undefined): HeaderEdit | undefined {
  if (text.length > lineLengthMax) return ignore(`a header may have at most ${lineLengthMax} characters`)
  const [, removed, added, value] = /^(?:!\s*([\w-]+)$|([\w-]+)\s*:\s*(.*))/s.exec(text) ?? []
  const name = (removed ?? added)?.toLowerCase()
  if (name === undefined) return ignore('expected a path, "Name: value" or "! Name"')
  // Some proxies read an underscore as a dash.
  const [, reason] = forbidden.find(([names]) => names.test(name.replaceAll('_', '-'))) ?? []
  if (reason !== undefined) return ignore(`a site cannot change ${name}, because ${reason}`)
  if (value === undefined) return { name, value }
  if (!/^[\t -~]+$/.test(value)) return ignore(`${name} needs a value in printable ASCII`)
  const [values, what] = forbiddenValues.get(name) ?? []
  if (values?.test(value)) return ignore(`${what} cannot be set by a site`)
  if (name !== 'strict-transport-security') return { name, value }
  const [, seconds] = /max-age="?(\d+)/i.exec(value) ?? []
  if (seconds === undefined) return ignore(`${name} needs a max-age`)
  if (/includesubdomains|preload/i.test(value)) ignore(`${name} is sent without includeSubDomains and preload, which affect other sites`)
  return { name, value: `max-age=${seconds}` }
}
