/** The target of a request line, path and query, read as Go reads it. */

/** The decoded path, without the query, so it may be logged. `undefined` if Kubo redirects or refuses the request. */
export function requestPathOf(target: string): string | undefined {
  const path = decode(splitTarget(target).path)
  return path === undefined || !path.startsWith('/') || /\/\/|\/\.{1,2}(\/|$)/.test(path) ? undefined : path
}

/** Kubo ignores a scheme and a host in front of the path. The other functions here take a target without them. */
export function withoutAuthority(target: string): string {
  return target.replace(/^[a-z][a-z0-9+\-.]*:(\/\/[^/?]*)?/i, '')
}

/**
 * Whether Go's router hands the request to the RPC API. The router splits the path before it decodes the parts, so `/api%2Fv0/` is another path. Only
 * Kubo's own routing behind it also splits at encoded slashes.
 */
export function isOfApi(target: string): boolean {
  const [, api, version, ...rest] = splitTarget(target).path.split('/', 4)
  return rest.length > 0 && decode(api ?? '') === 'api' && decode(version ?? '') === 'v0'
}

/** The path as it was sent, and the query without its question mark. */
export function splitTarget(target: string): { readonly path: string; readonly query: string } {
  const questionMark = target.indexOf('?')
  return questionMark === -1 ? { path: target, query: '' } : { path: target.slice(0, questionMark), query: target.slice(questionMark + 1) }
}

/** All values of each name, in order. */
export function readQuery(query: string): ReadonlyMap<string, readonly string[]> {
  const values = new Map<string, string[]>()
  for (const pair of query.split('&')) {
    const read = readPair(pair)
    if (read === undefined) continue
    const known = values.get(read.name)
    if (known) known.push(read.value)
    else values.set(read.name, [read.value])
  }
  return values
}

/** `undefined` if the pair cannot be read: Go drops it, and keeps the others. */
export function readPair(pair: string): { readonly name: string; readonly value: string } | undefined {
  if (pair === '' || pair.includes(';')) return undefined
  const equals = pair.indexOf('=')
  const name = decode(spaced(equals === -1 ? pair : pair.slice(0, equals)))
  const value = equals === -1 ? '' : decode(spaced(pair.slice(equals + 1)))
  return name === undefined || value === undefined ? undefined : { name, value }
}

/** Removes the options in `without`, and appends those in `added`. All other bytes of the query stay. */
export function changedQuery(query: string, without: readonly string[], added: readonly (readonly [string, string])[]): string {
  const kept = query.split('&').filter(pair => !without.includes(readPair(pair)?.name ?? '') && pair !== '')
  return [...kept, ...added.map(([name, value]) => `${name}=${encodeURIComponent(value)}`)].join('&')
}

function spaced(text: string): string {
  return text.replaceAll('+', ' ')
}

/** Decodes percent escapes. The bytes of a request line are Latin-1 here. `undefined` if an escape is broken. */
function decode(text: string): string | undefined {
  if (/%(?![0-9a-f]{2})/i.test(text)) return undefined
  if (!/[%\u0080-\u00ff]/.test(text)) return text
  const bytes = text.replace(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  return Buffer.from(bytes, 'latin1').toString('utf8')
}
