/** Reads the body of a request as one JSON document, or as bytes. */
import { invalid, messageOf } from '../../src/errors.ts'

/**
 * An empty body is `{}`.
 *
 * @param limit.tooLong the message for a body of more than `bytesMax`
 * @param limit.isSecret the body may contain keys, which the parser's error would quote
 * @throws ClusterError `invalid`
 */
export async function jsonBody(
  body: AsyncIterable<Uint8Array>,
  { bytesMax, tooLong, isSecret }: { readonly bytesMax: number; readonly tooLong: string; readonly isSecret?: boolean }
): Promise<unknown> {
  const bytes = await boundedBody(body, { bytesMax, tooLong })
  try {
    return JSON.parse(new TextDecoder().decode(bytes) || '{}')
  } catch (error) {
    throw isSecret ? invalid('the body is not JSON') : invalid(`the body is not JSON: ${messageOf(error)}`, error)
  }
}

/** @throws ClusterError `invalid` */
export async function boundedBody(
  body: AsyncIterable<Uint8Array>,
  { bytesMax, tooLong }: { readonly bytesMax: number; readonly tooLong: string }
): Promise<Buffer> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  // The rest of a long body is read too: leaving the loop would close the connection before the error is sent.
  for await (const chunk of body) {
    bytes += chunk.length
    if (bytes <= bytesMax) chunks.push(chunk)
  }
  if (bytes > bytesMax) throw invalid(tooLong)
  return Buffer.concat(chunks)
}
