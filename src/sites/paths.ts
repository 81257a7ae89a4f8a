/** Paths in a site, and how URLs write them. */

export interface Path {
  /** Decoded. None is empty or contains a slash. */
  readonly segments: readonly string[]
  readonly hasTrailingSlash: boolean
}

/** @param text decoded */
export function pathOf(text: string): Path {
  return { segments: text.split('/').filter(segment => segment !== ''), hasTrailingSlash: /\/\.{0,2}$/.test(text) }
}

/** Resolves `.` and `..`, which Kubo does after decoding, also beyond the root. @returns `undefined` if the path leads out of its root */
export function withoutDots({ segments, hasTrailingSlash }: Path): Path | undefined {
  const kept: string[] = []
  for (const segment of segments) {
    if (segment === '..' && kept.pop() === undefined) return undefined
    if (segment !== '..' && segment !== '.') kept.push(segment)
  }
  return { segments: kept, hasTrailingSlash }
}

/** The path in a URL: empty, or beginning with a slash. */
export function encodePath({ segments, hasTrailingSlash }: Path): string {
  return `${segments.map(segment => `/${encodeSegment(segment)}`).join('')}${hasTrailingSlash ? '/' : ''}`
}

/** Escapes the same characters as Kubo, so that its URLs and ours are equal. */
export function encodeSegment(segment: string): string {
  if (/^[\w.-]*$/.test(segment)) return segment
  if (segment.isWellFormed()) return encodeURI(segment).replace(/[?#!'()*]/g, escapeCharacter)
  return Array.from(segment, one => (/^[\udc80-\udcff]/.test(one) ? escapeCharacter(one) : encodeSegment(one.toWellFormed()))).join('')
}

/** File names need not be UTF-8. Other bytes become lone surrogates, which {@link encodeSegment} turns back. A stray percent sign stays. */
export function decodePath(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text.replace(escapedCharacter, (escaped, byte?: string) =>
      byte === undefined ? decodeURIComponent(escaped) : String.fromCharCode(0xdc00 + Number.parseInt(byte, 16))
    )
  }
}

const following = '%[89ab][0-9a-f]'
/** A valid sequence of UTF-8 (RFC 3629, section 4), or else one byte, which is captured. */
const escapedCharacter = new RegExp(
  [
    '%[0-7][0-9a-f]',
    `%(?!c[01])[cd][0-9a-f]${following}`,
    `%(?!e0%[89]|ed%[ab])e[0-9a-f](?:${following}){2}`,
    `%(?!f0%8|f4%[9ab])f[0-4](?:${following}){3}`,
    '%([0-9a-f]{2})'
  ].join('|'),
  'gi'
)

/** @param character stands for one byte, which is no control character */
export function escapeCharacter(character: string): string {
  return `%${(character.charCodeAt(0) & 0xff).toString(16).toUpperCase()}`
}
