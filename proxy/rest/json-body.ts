/** Reads the body of a request as one JSON document, or as bytes. */

import type { BodyLimit } from '../../src/api/params.ts'
import { invalid, messageOf } from '../../src/errors.ts'

/** An empty body is `{}`. @throws ClusterError `invalid` */
export async function readJsonBody(body: AsyncIterable<Uint8Array>, { bytesMax, tooLong, isSecret }: BodyLimit): Promise<unknown> {
  const bytes = Buffer.concat(await boundedChunks(body, { bytesMax, tooLong }))
  try {
    return JSON.parse(new TextDecoder().decode(bytes) || '{}')
  } catch (error) {
    throw isSecret ? invalid('the body is not JSON') : invalid(`the body is not JSON: ${messageOf(error)}`, error)
  }
}

/** @throws ClusterError `invalid` */
export async function boundedChunks(body: AsyncIterable<Uint8Array>, { bytesMax, tooLong }: BodyLimit): Promise<readonly Uint8Array[]> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  // The rest of a long body is read too: leaving the loop would close the connection before the error is sent.
  for await (const chunk of body) {
    bytes += chunk.length
    if (bytes <= bytesMax) chunks.push(chunk)
  }
  if (bytes > bytesMax) throw invalid(tooLong)
  return chunks
}
