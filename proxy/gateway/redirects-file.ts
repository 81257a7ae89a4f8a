/**
 * The `_redirects` file of a site. Kubo is never left to apply it, because it follows `/page /../<other CID> 200` out of the site, and
 * fetches that content.
 *
 * @see https://specs.ipfs.tech/http-gateways/web-redirects-file/
 */

import { encodeSegment, type Path, pathOf, withoutDots } from '../../src/sites/paths.ts'
import { type Redirect, Refusal } from './refusal.ts'

export interface Rule {
  /** Segments. One that begins with a colon is a placeholder, and a last `*` stands for the rest. */
  readonly from: readonly string[]
  readonly to: string
  readonly status: number
}

/** Another file of the site is shown in place of the missing one. */
export interface Rewrite {
  readonly kind: 'rewrite'
  readonly status: number
  readonly segments: readonly string[]
}

export const redirectsBytesMax = 64 << 10
const redirectStatuses = [301, 302, 303, 307, 308]
const statuses = [200, ...redirectStatuses, 404, 410, 451]
/** Placeholders may be repeated, and so multiply the length of a path. */
const destinationLengthMax = 16 << 10

/** @returns the rules, or what is wrong with the file */
export function parseRedirects(file: Buffer): readonly Rule[] | string {
  if (file.length > redirectsBytesMax) return `redirects file size cannot exceed ${redirectsBytesMax} bytes`
  const rules: Rule[] = []
  for (const [index, line] of file.toString().split('\n').entries()) {
    const [from = '', to, status = '301', ...rest] = line.trim().split(/\s+/)
    if (from === '' || from.startsWith('#')) continue
    const wrong = (problem: string) => `line ${index + 1}: ${problem}`
    if (to === undefined || rest.length > 0) return wrong('expected "from to [status]"')
    if (!/^\/[^*]*\*?$/.test(from)) return wrong('"from" must begin with a slash, and may have an asterisk only at its end')
    if (!/^(\/|(https?|ip[fn]s):)/i.test(to)) return wrong('"to" must begin with a slash, http:, https:, ipfs: or ipns:')
    if (status.endsWith('!')) return wrong('forced redirects (or "shadowing") are not supported')
    if (!statuses.includes(Number(status))) return wrong(`the status must be one of ${statuses.join(', ')}`)
    rules.push({ from: from.replace(/\/$/, '').split('/').slice(1), to, status: Number(status) })
  }
  return rules
}

/** Applies the first rule that matches a path which the site does not have. @throws Refusal if it leads out of the site */
export function applyRedirects(rules: readonly Rule[], { segments }: Path, query: string): Redirect | Rewrite | undefined {
  for (const { from, to, status } of rules) {
    const values = match(from, segments)
    if (values === undefined) continue
    if (redirectStatuses.includes(status)) {
      const destination = expand(to, values, encodeSegment).replace(/[^ -~]+/g, encodeURI)
      return { kind: 'redirect', status, location: withQuery(destination, query) }
    }
    const path = to.startsWith('/') ? withoutDots(pathOf(expand(to, values, segment => segment))) : undefined
    if (path === undefined) throw new Refusal(500, `a rule with status ${status} in _redirects leads out of the site`)
    return { kind: 'rewrite', status, segments: path.segments }
  }
  return undefined
}

type Values = ReadonlyMap<string, readonly string[]>

function match(from: readonly string[], segments: readonly string[]): Values | undefined {
  const hasSplat = from.at(-1) === '*'
  if (hasSplat ? segments.length < from.length : segments.length !== from.length) return undefined
  const fixed = hasSplat ? from.slice(0, -1) : from
  const values = new Map([[':splat', segments.slice(fixed.length)]])
  for (const [at, pattern] of fixed.entries()) {
    if (pattern.startsWith(':')) values.set(pattern, segments.slice(at, at + 1))
    else if (pattern !== segments[at]) return undefined
  }
  return values
}

/** Replaces in one pass, so that a value is never taken for a placeholder. Of `:page` and `:page2` the longer one counts. */
function expand(to: string, values: Values, write: (segment: string) => string): string {
  const names = [...values.keys()].sort((a, b) => b.length - a.length)
  const [first = '', ...parts] = to.split(/(?=:)/)
  let text = first
  for (const part of parts) {
    const name = names.find(name => part.startsWith(name))
    text += name === undefined ? part : `${values.get(name)?.map(write).join('/')}${part.slice(name.length)}`
    if (text.length > destinationLengthMax) throw new Refusal(414, 'a rule in _redirects makes this path too long')
  }
  return text
}

/** The client's parameters follow those of the rule. */
function withQuery(destination: string, query: string): string {
  if (query.length <= 1) return destination
  return destination.replace(/^[^#]*/, url => `${url}${url.includes('?') ? '&' : '?'}${query.slice(1)}`)
}
