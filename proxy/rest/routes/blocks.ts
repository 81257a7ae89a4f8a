/** Routes that move batches of blocks, for backups and restores. No call makes a Kubo fetch a block. */
import type { FastifyReply } from 'fastify'
import { z } from 'zod'
import { kuboPeer } from '../../../src/api/core-calls.ts'
import { blockListLimit, missingBlockJson, refusedBlocksJson, wantedBlocksJson } from '../../../src/api/json/blocks.ts'
import { aheadMax, type Block, wantedMax, writtenBytesMax } from '../../../src/blocks/types.ts'
import { blockStreamType, decodeBlocks, encodeBlocks } from '../../../src/client/block-stream.ts'
import { invalid } from '../../../src/errors.ts'
import { recycle } from '../../../src/runtime/chunks.ts'
import { AbortScope, unlessAborted } from '../../../src/runtime/lifetime.ts'
import { resetConnection } from '../../http/closing.ts'
import { waitForDrain } from '../../http/reader.ts'
import { begin } from '../../http/reply.ts'
import { count, declaredOption, flag } from '../../options/kinds.ts'
import { lazy } from '../../options/lazy-schema.ts'
import { refuseIgnoredFields } from '../ignored-fields.ts'
import { boundedChunks, readJsonBody } from '../json-body.ts'
import { type RestRoute, route } from '../route.ts'

const readOptions = lazy(() =>
  z.object({
    ahead: count().meta({ description: `also up to this many blocks below the wanted ones, at most ${aheadMax}`, absent: '0' }),
    unverified: flag().meta({
      description: 'the peer does not hash the blocks, because the client does; a damaged copy may then hide a good one'
    })
  })
)

const peerOptions = lazy(() => z.object({ peer: declaredOption(kuboPeer) }))

/** A client that takes nothing for this long is dropped, because only a few calls can run at a time. */
const stalledMs = 120_000
const binary = () => z.string().meta({ format: 'binary' })

export const blockRoutes: readonly RestRoute[] = [
  route({
    method: 'POST',
    path: '/blocks/read',
    id: 'read_blocks',
    right: 'read',
    summary: 'sends blocks from whichever member has them',
    query: readOptions,
    body: { type: 'application/json', description: `up to ${wantedMax} blocks`, schema: wantedBlocksJson },
    answers: binary,
    answerType: blockStreamType,
    async answer({ api, options: { ahead, unverified }, body, signal }, reply) {
      const json = await readJsonBody(body, blockListLimit)
      refuseIgnoredFields(json, wantedBlocksJson, { parameters: Object.keys(readOptions().shape) })
      const wanted = wantedBlocksJson.read(json, 'body')
      await sendChunks(reply, encodeBlocks(api.readBlocks(wanted, { ahead, isUnverified: unverified, signal }), missingBlockJson))
    }
  }),
  route({
    method: 'POST',
    path: '/blocks/write',
    id: 'write_blocks',
    right: 'administer',
    summary: 'stores blocks in the Kubo of a member, without a pin',
    query: peerOptions,
    isStrict: true,
    body: { type: blockStreamType, description: `a stream of blocks, at most ${writtenBytesMax >> 20} MiB`, schema: binary },
    answers: refusedBlocksJson,
    async answer({ api, options: { peer }, body, signal }) {
      return refusedBlocksJson.write(await api.writeBlocks(await blocksOf(body), { peer, signal }))
    }
  })
]

/** The whole body first: if an import is cut off within a block, Kubo also drops blocks before it. */
async function blocksOf(body: AsyncIterable<Uint8Array>): Promise<readonly Block[]> {
  const tooLong = `the body is too long: one call can store at most ${writtenBytesMax >> 20} MiB`
  const chunks = await boundedChunks(body, { bytesMax: writtenBytesMax, tooLong })
  const refuseNote = (): never => {
    throw invalid('the body has a note before its end')
  }
  return Array.fromAsync(decodeBlocks(chunks, { read: refuseNote }))
}

/** An error before the first chunk is thrown, so that it gets a status. */
async function sendChunks(reply: FastifyReply, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  const response = reply.raw
  try {
    for await (const chunk of chunks) {
      if (!response.headersSent) begin(reply, 200, { 'Content-Type': blockStreamType, 'X-Accel-Buffering': 'no' })
      if (response.destroyed) return
      if (response.write(chunk, error => error || recycle(chunk))) continue
      using limit = new AbortScope([], { ms: stalledMs })
      await unlessAborted(waitForDrain(response), limit.signal)
    }
    response.end()
  } catch (error) {
    if (!response.headersSent) throw error
    if (response.socket) resetConnection(response.socket)
  }
}
