/** Request heads, and lists of headers in which names and values alternate, as in Node's `rawHeaders`. All their bytes are Latin-1. */

export interface RequestHead {
  readonly method: string
  /** The path and the query, as the client has sent them. */
  readonly target: string
  readonly headers: readonly string[]
}

export type Header = readonly [name: string, value: string]

/** The headers that each server writes for its own connection. */
const ofConnection = /^(connection|content-length|date|keep-alive|transfer-encoding)$/i

/** The first value of the header `name`, which is in lower case. */
export function headerOf(headers: readonly string[], name: string): string | undefined {
  for (let at = 0; at < headers.length; at += 2) {
    if (headers[at]?.length === name.length && headers[at]?.toLowerCase() === name) return headers[at + 1]
  }
  return undefined
}

/** All values of the header `name`, which is in lower case, in order. */
export function valuesOf(headers: readonly string[], name: string): readonly string[] {
  return headers.filter((_, at) => at % 2 === 1 && headers[at - 1]?.length === name.length && headers[at - 1]?.toLowerCase() === name)
}

export function headerPairs(headers: readonly string[]): Header[] {
  const pairs: Header[] = []
  for (let at = 0; at < headers.length; at += 2) pairs.push([headers[at] ?? '', headers[at + 1] ?? ''])
  return pairs
}

/** The headers or trailers of a response, without those that belong to its connection. */
export function endToEndHeaders(headers: readonly string[]): Header[] {
  return headerPairs(headers).filter(([name]) => !ofConnection.test(name))
}

export function hasBody({ headers }: RequestHead): boolean {
  return headerOf(headers, 'transfer-encoding') !== undefined || Number(headerOf(headers, 'content-length')) > 0
}
