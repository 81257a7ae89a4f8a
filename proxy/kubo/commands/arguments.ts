/** Arguments of commands, in the path, the query and the body: `pipe-list | ipfs pin add` sends them as the lines of a file in a multipart form. */
import { invalid } from '../../../src/errors.ts'
import { GrowingBytes } from '../../../src/runtime/growing-bytes.ts'
import type { Exchange } from '../http/exchange.ts'
import { headerOf } from '../http/head.ts'

/** What a command takes. Only `paths` may also come as lines of a body. */
export type Arguments = 'none' | 'optional paths' | 'paths' | 'two paths' | 'files'

/** Whether a request has the arguments that its command needs. If one is missing, it passes to Kubo, which answers with its own error. */
export function hasRequiredArguments(kind: Arguments, args: readonly string[], headers: readonly string[]): boolean {
  const form = formOf(headers)
  switch (kind) {
    case 'none':
    case 'optional paths':
      return form !== 'broken'
    case 'paths':
      return form === 'none' ? args.length > 0 : form !== 'broken'
    case 'two paths':
      // Kubo ignores further ones.
      return form !== 'broken' && args.length >= 2
    case 'files':
      return typeof form !== 'string'
  }
}

/** The arguments of path and query, followed by those of the body. @throws as {@link argumentsOfBody} */
export async function allArguments(kind: Arguments, args: readonly string[], exchange: Exchange): Promise<readonly string[]> {
  const form = kind === 'paths' ? formOf(exchange.head.headers) : 'none'
  return typeof form === 'string' ? args : [...args, ...(await argumentsOfBody(exchange, form.boundary))]
}

/** Limit of a body with arguments. Enough for about 300,000 CIDs. */
export const bodyBytesMax = 16 << 20

/** Whether a request has a multipart form. `broken`: it names no boundary in the usual way. */
export function formOf(headers: readonly string[]): { readonly boundary: string } | 'none' | 'broken' {
  const contentType = headerOf(headers, 'content-type') ?? ''
  if (!/^\s*multipart\/form-data\s*(;|$)/i.test(contentType)) return 'none'
  const [, quoted, plain] = /;\s*boundary=(?:"([^"]+)"|([^\s;"]+))/i.exec(contentType) ?? []
  const boundary = quoted ?? plain
  return boundary === undefined ? 'broken' : { boundary }
}

/**
 * The lines of the first part of the form. An empty line is an empty argument.
 * @throws ClusterError `invalid` if the body is too long or incomplete
 */
export async function argumentsOfBody(exchange: Pick<Exchange, 'body'>, boundary: string): Promise<readonly string[]> {
  // Copies the bytes: a chunk of one byte would keep the 64 KiB of its read in memory.
  const body = new GrowingBytes()
  for await (const bytes of exchange.body()) {
    if (body.length + bytes.length > bodyBytesMax) throw invalid('too many arguments in one request: the limit is 16 MiB')
    body.add(bytes)
  }
  return linesOfPart(firstPart(body.take(), boundary))
}

/** `undefined` if the form has no complete part. */
function firstPart(body: Buffer, boundary: string): string | undefined {
  const delimiter = Buffer.from(`--${boundary}`, 'latin1')
  const opening = lineThatBegins(body, Buffer.concat([delimiter, Buffer.from('\r\n')]), 0)
  if (opening === -1) return undefined
  const headEnd = body.indexOf('\r\n\r\n', opening)
  const start = headEnd === -1 ? -1 : headEnd + 4
  // The search begins in the line end of the headers, because a part without content has no other.
  const end = start === -1 ? -1 : lineThatBegins(body, delimiter, start)
  return end === -1 ? undefined : body.toString('utf8', start, Math.max(start, end - 2))
}

/**
 * Index of the first line from `from` on that begins with `text`; -1 if there is none. Only beginnings of lines are compared. The client chooses both body
 * and boundary, and a search at every byte could take the product of their lengths.
 */
function lineThatBegins(body: Buffer, text: Buffer, from: number): number {
  for (let at = from; at !== -1; at = afterLine(body, at)) {
    if (body[at] === text[0] && body.subarray(at, at + text.length).equals(text)) return at
  }
  return -1
}

function afterLine(body: Buffer, from: number): number {
  const end = body.indexOf('\r\n--', from)
  return end === -1 ? -1 : end + 2
}

function linesOfPart(text: string | undefined): readonly string[] {
  if (text === undefined || text === '') return []
  const lines = text.split('\n').map(line => line.replace(/\r$/, ''))
  if (lines.at(-1) === '') lines.pop()
  return lines
}
