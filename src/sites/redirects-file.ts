/**
 * The `_redirects` file of a site. Kubo is never left to apply it, because it follows `/page /../<other CID> 200` out of the site, and
 * fetches that content.
 *
 * @see https://specs.ipfs.tech/http-gateways/web-redirects-file/
 */

import { encodingOf } from '../text/encoding.ts'
import { decodePath, encodeSegment, type Path, pathOf, withoutDots } from './paths.ts'
import { type Address, expand, type Pattern, parsePattern } from './patterns.ts'
import { type RuleFile, type RuleProblem, ruleLinesOf } from './rule-files.ts'

export interface RedirectRule {
  readonly line: number
  readonly from: Pattern
  readonly to: string
  readonly status: number
  /** It also applies where the site has a file. */
  readonly isForced: boolean
}

export type Destination =
  | { readonly kind: 'redirect'; readonly status: number; readonly location: string }
  /** Another file of the site is shown. */
  | { readonly kind: 'rewrite'; readonly status: number; readonly path: Path }
  | { readonly kind: 'refusal'; readonly status: number; readonly message: string }

const strictBytesMax = 64 << 10
const redirectStatuses = [301, 302, 303, 307, 308]
const statuses = [200, ...redirectStatuses, 404, 410, 451]

/** As the cluster's names read the file: with forced rules and hosts as on Netlify, and without the lines that cannot be served. */
export function parseRedirects(file: Uint8Array): RuleFile<RedirectRule> {
  const { lines, excess } = ruleLinesOf(file)
  const rules: RedirectRule[] = []
  const problems: RuleProblem[] = []
  let unportable = strictFileProblem(file)
  let unportableLine = 1
  for (const { line, text } of lines) {
    const words = text.split(/\s#/, 1).join().trim().split(/\s+/)
    const rule = ruleOf(words, line)
    const message = typeof rule === 'string' ? rule : servingProblem(rule, words[0] ?? '')
    if (message !== undefined) problems.push({ line, kind: 'ignored', message })
    else if (typeof rule !== 'string') {
      rules.push(rule)
      if (unportable === undefined) [unportable, unportableLine] = [strictProblem(text.split(/\s+/)), line]
    }
  }
  if (unportable !== undefined) {
    const message = `this works under the cluster's names, but by CID and at other gateways missing paths get status 500: ${unportable}`
    problems.push({ line: unportableLine, kind: 'unportable', message })
  }
  return { rules, problems: [...problems, ...excess].sort((a, b) => a.line - b.line) }
}

/** As the specification reads the file, where one wrong line spoils all. @returns the rules, or what is wrong */
export function parseRedirectsStrictly(file: Uint8Array): readonly RedirectRule[] | string {
  const problem = strictFileProblem(file)
  if (problem !== undefined) return problem
  const rules: RedirectRule[] = []
  for (const { line, text } of ruleLinesOf(file).lines) {
    const words = text.split(/\s+/)
    const rule = strictProblem(words) ?? ruleOf(words, line)
    if (typeof rule === 'string') return `line ${line}: ${rule}`
    rules.push(rule)
  }
  return rules
}

/** @param address matches the rule @param query empty, or beginning with `?` */
export function destinationOf({ from, to, status }: RedirectRule, address: Address, query: string): Destination {
  const expanded = expand(to, from, address, encodeValue)
  if (expanded === undefined) return { kind: 'refusal', status: 414, message: 'a rule in _redirects makes this path too long' }
  if (!redirectStatuses.includes(status)) {
    const path = pathInSite(expanded)
    if (path !== undefined) return { kind: 'rewrite', status, path }
    return { kind: 'refusal', status: 500, message: `a rule with status ${status} in _redirects leads out of the site` }
  }
  const keepsSlash = address.path.hasTrailingSlash && from.splat?.tail.length === 0 && to.endsWith(':splat') && !expanded.endsWith('/')
  // A value that is empty, or begins with a slash, must not turn a path into `//host`.
  const url = to.startsWith('//') ? expanded : expanded.replace(/^\/+/, '/')
  return { kind: 'redirect', status, location: withQuery(`${url.replace(/[^ -~]+/g, encodeURI)}${keepsSlash ? '/' : ''}`, query) }
}

function encodeValue(value: string, before: string): string {
  return before.includes('?') ? encodeSegment(value).replace(/[&+=;]/g, encodeURIComponent) : encodeSegment(value)
}

function ruleOf(words: readonly string[], line: number): RedirectRule | string {
  const [source = '', to, code = '301', ...rest] = words
  if (words.some(word => /^role=/i.test(word))) return 'roles are not supported, so these paths are public'
  if (words.some(word => /^[\w-]+=/.test(word))) return 'conditions on the query, country, language or cookies are not supported'
  if (to === undefined || rest.length > 0) return 'expected "from to [status]"'
  const from = parsePattern(source)
  if (typeof from === 'string') return `"from" ${from}`
  if (!/^(\/|(https?|ip[fn]s):)/i.test(to)) return '"to" must begin with a slash, http:, https:, ipfs: or ipns:'
  const status = Number(code.replace(/!$/, ''))
  if (!statuses.includes(status)) return `the status must be one of ${statuses.join(', ')}`
  return { line, from, to, status, isForced: code.endsWith('!') }
}

/** Why a well-formed rule cannot be served. */
function servingProblem({ to, status }: RedirectRule, source: string): string | undefined {
  if (/[?#]/.test(source)) return '"from" cannot match a query or a fragment'
  if (!redirectStatuses.includes(status) && pathInSite(to) === undefined)
    return `status ${status} can only show a file of this site: redirect with 302, or forward these paths in your reverse proxy`
  // Behind a proxy that does not name the scheme, such a rule would redirect without end.
  if (source.startsWith('http:') && source.replace('http:', 'https:').replace('*', ':splat') === to)
    return 'the scheme is not compared: redirect to HTTPS in your reverse proxy'
  return undefined
}

function strictFileProblem(file: Uint8Array): string | undefined {
  if (file.length > strictBytesMax) return `redirects file size cannot exceed ${strictBytesMax} bytes`
  return encodingOf(file) === 'utf-8' ? undefined : 'the file must be UTF-8'
}

function strictProblem([from = '', , status = '', ...rest]: readonly string[]): string | undefined {
  if (rest.length > 0 || status.startsWith('#')) return 'expected "from to [status]"'
  if (!/^\/[^*]*\*?$/.test(from)) return '"from" must begin with a slash, and may have an asterisk only at its end'
  return status.endsWith('!') ? 'forced redirects (or "shadowing") are not supported' : undefined
}

function pathInSite(url: string): Path | undefined {
  return url.startsWith('/') ? withoutDots(pathOf(decodePath(url.replace(/[?#].*/s, '')))) : undefined
}

/** The client's parameters follow those of the rule. */
function withQuery(destination: string, query: string): string {
  if (query.length <= 1) return destination
  return destination.replace(/^[^#]*/, url => `${url}${url.includes('?') ? '&' : '?'}${query.slice(1)}`)
}
