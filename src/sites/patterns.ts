/**
 * The URL patterns of `_redirects` and `_headers`. Customers write them, so none becomes a regular expression. A pattern has at most one
 * asterisk, and is compared from both ends, in time that is linear in its length.
 */
import { decodePath, type Path } from './paths.ts'

export interface Pattern {
  /** Labels. Without them, any host matches. */
  readonly host: readonly Part[] | undefined
  /** The segments before the one with the asterisk, or all. */
  readonly head: readonly Part[]
  /** The text on both sides of the asterisk in its segment, and the segments that follow. */
  readonly splat: { readonly prefix: string; readonly suffix: string; readonly tail: readonly Part[] } | undefined
}

/** Literal text, or a placeholder such as `:slug` or `:slug.html`. */
type Part = string | { readonly name: string; readonly suffix: string }

export interface Address {
  /** The labels of the host, in lower case and without a port. */
  readonly host: readonly string[]
  readonly path: Path
}

/** Bounds the work for each value that is expanded. */
const partsMax = 32
/** Placeholders may be repeated, and so multiply the length of a path. */
const expandedLengthMax = 16 << 10

/** @param text a path, or a URL whose scheme and port are ignored @returns the pattern, or what is wrong with it, without a subject */
export function parsePattern(text: string): Pattern | string {
  const [origin = '', authority] = /^https?:\/\/([^/]+)/i.exec(text) ?? []
  const path = text.slice(origin.length) || '/'
  if (!path.startsWith('/')) return 'must begin with a slash or with https://'
  if (path.indexOf('*') !== path.lastIndexOf('*')) return 'may have only one asterisk'
  if ([path.slice(1).split('/'), origin.split('.')].some(parts => parts.length > partsMax)) return `may have at most ${partsMax} segments`
  const host = authority?.replace(/:\d+$/, '').split('.').map(labelOf)
  const segments = path.split('/').filter(segment => segment !== '')
  const at = segments.findIndex(segment => segment.includes('*'))
  if (at < 0) return { host, head: segments.map(partOf), splat: undefined }
  const [prefix = '', suffix = ''] = segments[at]?.split('*').map(decodePath) ?? []
  const tail = [...segments.slice(at + 1), ...(path.endsWith('/') ? [''] : [])].map(partOf)
  return { host, head: segments.slice(0, at).map(partOf), splat: { prefix, suffix, tail } }
}

/** A trailing slash counts only for a pattern with an asterisk, where it is an empty segment: `/old/*` matches `/old/`, but not `/old`. */
export function matches({ host, head, splat }: Pattern, address: Address): boolean {
  const { segments } = address.path
  if (host !== undefined && !(host.length === address.host.length && partsMatch(host, address.host, 0))) return false
  if (splat === undefined) return segments.length === head.length && partsMatch(head, segments, 0)
  const { prefix, suffix, tail } = splat
  const tailAt = tailStart(tail, address.path)
  const [first = '', last = ''] = [segments[head.length], segments[tailAt - 1]]
  if (tailAt <= head.length || (tailAt === head.length + 1 && first.length < prefix.length + suffix.length)) return false
  return first.startsWith(prefix) && last.endsWith(suffix) && partsMatch(head, segments, 0) && partsMatch(tail, segments, tailAt)
}

/** Whether the pattern is like `/old/*`, and the address is `/old`. */
export function matchesFolder({ host, head, splat }: Pattern, address: Address): boolean {
  return splat?.prefix === '' && splat.suffix === '' && splat.tail.length === 0 && matches({ host, head, splat: undefined }, address)
}

/**
 * Replaces the placeholders in one pass, so that a value is never taken for one. Of `:page` and `:page2` the longer one counts.
 *
 * @param address matches the pattern
 * @param write escapes a value, given the text before it. That of `:splat` may contain slashes, but lacks the trailing slash of the path
 * @returns `undefined` if the result is too long
 */
export function expand(
  template: string,
  pattern: Pattern,
  address: Address,
  write: (value: string, before: string) => string
): string | undefined {
  if (!template.includes(':')) return template
  const values = valuesOf(pattern, address)
  if (template.includes(':splat') && !values.has(':splat')) values.set(':splat', splatOf(pattern, address.path))
  const names = [...values.keys()].sort((a, b) => b.length - a.length)
  let text = ''
  for (const piece of template.split(/(?=:)/)) {
    const name = names.find(name => piece.startsWith(name))
    text += name === undefined ? piece : `${write(values.get(name) ?? '', text)}${piece.slice(name.length)}`
    if (text.length > expandedLengthMax) return undefined
  }
  return text
}

function partOf(text: string): Part {
  const [name] = /^:[^.]+/.exec(text) ?? []
  return name === undefined ? decodePath(text) : { name, suffix: decodePath(text.slice(name.length)) }
}

function labelOf(text: string): Part {
  if (text === '*') return { name: ':*', suffix: '' }
  return text.startsWith(':') ? partOf(text) : text.toLowerCase()
}

function partsMatch(parts: readonly Part[], texts: readonly string[], start: number): boolean {
  return parts.every((part, at) => {
    const text = texts[start + at] ?? ''
    return typeof part === 'string' ? part === text : text.length > part.suffix.length && text.endsWith(part.suffix)
  })
}

function tailStart(tail: readonly Part[], { segments, hasTrailingSlash }: Path): number {
  return segments.length + Number(hasTrailingSlash) - tail.length
}

function valuesOf({ host = [], head, splat }: Pattern, address: Address): Map<string, string> {
  const values = new Map<string, string>()
  const collect = (parts: readonly Part[], texts: readonly string[], start: number) => {
    for (const [at, part] of parts.entries())
      if (typeof part !== 'string') values.set(part.name, withoutEnd(texts[start + at] ?? '', part.suffix))
  }
  collect(host, address.host, 0)
  collect(head, address.path.segments, 0)
  if (splat) collect(splat.tail, address.path.segments, tailStart(splat.tail, address.path))
  return values
}

function splatOf({ head, splat }: Pattern, path: Path): string {
  if (splat === undefined) return ''
  return withoutEnd(path.segments.slice(head.length, tailStart(splat.tail, path)).join('/'), splat.suffix).slice(splat.prefix.length)
}

function withoutEnd(text: string, end: string): string {
  return text.slice(0, text.length - end.length)
}
