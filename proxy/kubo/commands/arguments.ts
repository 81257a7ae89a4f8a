/** Arguments of commands, in the path, the query and the body: `pipe-list | ipfs pin add` sends them as the lines of a file in a multipart form. */
import { invalid } from '../../../src/errors.ts'
import { GrowingBytes } from '../../../src/runtime/growing-bytes.ts'
import { FormParts } from '../../http/form-parts.ts'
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
  // The bytes are copied, because a chunk of one byte would keep the 64 KiB of its read in memory.
  const content = new GrowingBytes()
  let parts = 0
  let firstPart: string | undefined
  const form = new FormParts(boundary, {
    onPart: () => parts++,
    onContent: bytes => parts === 1 && content.add(bytes),
    onPartEnd() {
      if (parts === 1) firstPart ??= content.take().toString()
    }
  })
  let bodyBytes = 0
  for await (const bytes of exchange.body()) {
    bodyBytes += bytes.length
    if (bodyBytes > bodyBytesMax) throw invalid('too many arguments in one request: the limit is 16 MiB')
    form.read(bytes)
  }
  return linesOf(firstPart ?? '')
}

function linesOf(text: string): readonly string[] {
  const lines = text.split('\n').map(line => line.replace(/\r$/, ''))
  if (lines.at(-1) === '') lines.pop()
  return lines
}
