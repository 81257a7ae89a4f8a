/** `POST /add`: pins the files, folders and CAR archives of a multipart form, with the requests and responses of ipfs-cluster. */
import type { IncomingMessage } from 'node:http'
import type { FastifyInstance, FastifyReply } from 'fastify'
import type { Json } from '../../src/api/json/fields.ts'
import { ClusterError, invalid } from '../../src/errors.ts'
import type { Callers } from '../http/callers.ts'
import { addPath, withRawBodies } from '../http/paths.ts'
import { asksForList, sendJson, sendLines } from '../http/reply.ts'
import { Upstream } from '../kubo/http/upstream.ts'
import { type AddOptions, readAddOptions } from './add-options.ts'
import { requireRight } from './routes.ts'
import { type Added, type UploadParts, upload } from './upload.ts'

/** The Kubo that gets the uploads. */
export interface KuboSettings {
  /** A multiaddress; the setting `ipfs_connector.ipfshttp.node_multiaddress`. */
  readonly node: string
  /** Value of the header `Authorization`; `null` if Kubo needs none. */
  readonly authorization: string | null
  /** How long an archive may wait for a block that it lacks; the setting `ipfs_connector.ipfshttp.pin_timeout`. */
  readonly pinTimeoutMs: number
}

/** Some 20 MB. */
const heldLinesMax = 100_000

export function addUploads(
  app: FastifyInstance,
  { api, log, callers }: Pick<UploadParts, 'api' | 'log'> & { callers: Callers },
  settings: KuboSettings
): void {
  const kubo = new Upstream(settings.node, settings.authorization)
  const closing = new AbortController()
  const running = new Set<Promise<void>>()
  app.addHook('onClose', async () => {
    closing.abort(new ClusterError({ code: 'not_ready' }, 'this peer is stopping'))
    // Uploads that were cut off may still have pins to remove.
    await Promise.allSettled(running)
    kubo[Symbol.dispose]()
  })
  const { pinTimeoutMs } = settings
  const parts: UploadParts = { api, log, kubo, closing: closing.signal, pinTimeoutMs }
  withRawBodies(app, scope => {
    addPath(scope, '/add', {
      async POST({ query, signal }, reply) {
        const options = readAddOptions(query)
        const caller = await callers.of(reply.request.raw, api)
        requireRight(caller, 'pin')
        if (options.kubo.get('nocopy') === 'true') requireRight(caller, 'administer')
        const body = reply.request.raw
        const type = body.headers['content-type'] ?? ''
        if (!/^multipart\/form-data\s*;.*boundary=/i.test(type))
          throw invalid("request Content-Type isn't multipart/form-data: expected a form with the files to add")
        const limit = await caller.beginUpload?.({ signal })
        const answered = answer(reply, upload({ ...parts, api: caller.api }, { options, body, type, signal, limit }), options)
        running.add(answered)
        await answered.finally(() => running.delete(answered))
      }
    })
  })
}

async function answer(reply: FastifyReply, lines: AsyncIterable<Added>, { isStream }: AddOptions): Promise<void> {
  reply.raw.setHeader('Cache-Control', 'no-cache')
  // A list is sent at the end, so every failure can still get its own status.
  if (isStream && !asksForList(reply)) {
    reply.raw.setHeader('X-Chunked-Output', '1')
    const { raw: request } = reply.request
    return sendLines(reply, request.httpVersion === '1.0' ? afterBody(lines, request) : lines, addedToJson)
  }
  const all: Json[] = []
  for await (const line of lines) all.push(addedToJson(line))
  sendJson(reply, 200, all)
}

/** By default nginx speaks HTTP/1.0, and stops sending the body once the response has begun. The upload would then hang. */
async function* afterBody(lines: AsyncIterable<Added>, request: Pick<IncomingMessage, 'complete'>): AsyncIterable<Added> {
  const held: Added[] = []
  for await (const line of lines) if (held.push(line) >= heldLinesMax || request.complete) yield* held.splice(0)
  yield* held
}

function addedToJson({ name, cid, bytes, size, allocations }: Added): Json {
  return { name, cid, ...(bytes && { bytes }), ...(size && { size }), ...(allocations && { allocations }) }
}
