/** `POST /add`: pins the files, folders and CAR archives of a multipart form, with the requests and responses of ipfs-cluster. */

import type { IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import type { FastifyInstance } from 'fastify'
import { tokenIn } from '../../src/api/customers.ts'
import { requireRight } from '../../src/api/rights.ts'
import { ClusterError, invalid } from '../../src/errors.ts'
import { type DeltaPart, decodeDelta, deltaType } from '../../src/sites/delta.ts'
import type { Cid } from '../../src/types.ts'
import type { RequestCallers } from '../http/callers.ts'
import { addPath, withRawBodies } from '../http/paths.ts'
import { sendAdded } from './add-answer.ts'
import { type AddOptions, readAddOptions } from './add-options.ts'
import { BaseVersion } from './base-version.ts'
import { expandDelta, readBatch } from './delta-form.ts'
import type { Added, UploadCall } from './upload.ts'
import { UploadRelay, type UploadRelayParts } from './upload-relay.ts'

/** The Kubo that gets the uploads. */
export interface KuboSettings {
  /** A multiaddress; the setting `ipfs_connector.ipfshttp.node_multiaddress`. */
  readonly node: string
  /** Value of the header `Authorization`; `null` if Kubo needs none. */
  readonly authorization: string | null
  /** How long an archive may wait for a block that it lacks; the setting `ipfs_connector.ipfshttp.pin_timeout`. */
  readonly pinTimeoutMs: number
}

type Upload = (call: UploadCall) => AsyncIterable<Added>
type Expand = (delta: AsyncIterable<DeltaPart>) => AsyncIterable<Buffer>

export function addUploads(
  app: FastifyInstance,
  { callers, ...parts }: Omit<UploadRelayParts, 'closing' | 'pinTimeoutMs'> & { callers: RequestCallers },
  settings: KuboSettings
): void {
  const closing = new AbortController()
  const running = new Set<Promise<void>>()
  const { api, kubo } = parts
  const relay = new UploadRelay({ ...parts, closing: closing.signal, pinTimeoutMs: settings.pinTimeoutMs })
  app.addHook('onClose', async () => {
    closing.abort(new ClusterError({ code: 'not_ready' }, 'this peer is stopping'))
    // Uploads that were cut off may still have pins to remove.
    await Promise.allSettled([...running, relay[Symbol.asyncDispose]()])
    kubo[Symbol.dispose]()
  })
  withRawBodies(app, scope => {
    addPath(scope, '/add', {
      async POST({ query, signal }, reply) {
        const options = readAddOptions(query)
        const caller = await callers.of(reply.request.raw, api)
        requireRight(caller, 'pin')
        if (options.kubo.get('nocopy') === 'true') requireRight(caller, 'administer')
        const body = reply.request.raw
        const type = formTypeOf(body, options)
        const { base, pin } = options
        const version = base && (await BaseVersion.open({ api: caller.api, blocks: api }, base.label, base.number, { signal }))
        const limit = await caller.beginUpload?.({ isDeploy: pin?.staging !== undefined, signal })
        const token = callers.hasToken(body) ? tokenIn(body.headers.authorization) : undefined
        const upload: Upload = call => relay.run(call, { query, token })
        const call = { options, body, type, signal, limit, caller }
        // A leaf stands in for its own pin, so that a member which lacks it is not suspected of a damaged copy.
        const read = (cids: readonly Cid[]) =>
          readBatch(
            api,
            cids.map(cid => ({ cid, root: cid })),
            { first: options.holder, signal }
          )
        const expand: Expand = delta => (version ? version.expand(delta) : expandDelta(delta, read, { isLocal: !options.holder }))
        const lines = body.headers['content-type']?.startsWith(deltaType) ? uploadDelta(upload, call, expand) : upload(call)
        const answered = sendAdded(reply, lines, { ...options, ...settings })
        running.add(answered)
        await answered.finally(() => running.delete(answered))
      }
    })
  })
}

/** The content type for Kubo. @throws ClusterError `invalid` */
function formTypeOf({ headers }: IncomingMessage, { base }: AddOptions): string {
  const given = headers['content-type'] ?? ''
  if (base && !given.startsWith(deltaType)) throw invalid(`parameter staging-base needs a body of the type ${deltaType}`)
  const type = given.startsWith(deltaType) ? given.replace(deltaType, 'multipart/form-data') : given
  if (/^multipart\/form-data\s*;.*boundary=/i.test(type)) return type
  throw invalid("request Content-Type isn't multipart/form-data: expected a form with the files to add")
}

/** If the form cannot be restored, the upload ends as if its client had left, so Kubo never takes a part for the whole. */
async function* uploadDelta(upload: Upload, call: UploadCall, expand: Expand): AsyncIterable<Added> {
  const failed = new AbortController()
  // The connection has to outlive a failure, to carry the error.
  const delta = decodeDelta(call.body.iterator({ destroyOnReturn: false }))
  const body = Readable.from(expand(delta), { objectMode: false }).on('error', error => failed.abort(error))
  try {
    yield* upload({ ...call, body, signal: AbortSignal.any([call.signal, failed.signal]) })
  } catch (error) {
    call.signal.throwIfAborted()
    failed.signal.throwIfAborted()
    throw error
  } finally {
    body.destroy()
  }
}
