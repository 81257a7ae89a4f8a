/**
 * The endpoint that followers of published pinsets call. It is on the gateway port because followers are unauthenticated: that port serves
 * only public data, and a report changes no pin.
 */
import type { FastifyInstance } from 'fastify'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { followersPath } from '../../src/api/followers.ts'
import { ClusterError, invalid } from '../../src/errors.ts'
import { addPath, type Handler, withRawBodies } from '../http/paths.ts'
import { begin, textErrors } from '../http/reply.ts'

/** Concurrent calls. Each may have a long report in memory. */
const callsMax = 64
/** Total of all reports that are being read. */
const bytesMax = 128 << 20
/** A report lists what a follower has, at a few bytes a pin. */
const reportBytesMax = 16 << 20

export function addFollowers(app: FastifyInstance, { api }: { readonly api: Pick<ClusterApi, 'answerFollower'> }): void {
  let calls = 0
  let bytes = 0
  const POST: Handler = async ({ body, signal }, reply) => {
    if (calls >= callsMax) throw busy()
    calls++
    const chunks: Uint8Array[] = []
    let length = 0
    try {
      for await (const chunk of body) {
        length += chunk.length
        bytes += chunk.length
        if (length > reportBytesMax) throw invalid(`a report has at most ${reportBytesMax} bytes`)
        if (bytes > bytesMax) throw busy()
        chunks.push(chunk)
      }
      const message = await api.answerFollower(Buffer.concat(chunks), { signal })
      begin(reply, 200, { 'Content-Type': 'application/cbor', 'Content-Length': message.length }).end(message)
    } finally {
      bytes -= length
      calls--
    }
  }
  withRawBodies(app, scope => addPath(scope, followersPath, { POST }, textErrors))
}

function busy(): ClusterError {
  return new ClusterError({ code: 'overloaded', retryAfterMs: 5_000 }, 'many followers call at the moment: ask again shortly')
}
