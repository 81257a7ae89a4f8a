/**
 * Remembers what clients have uploaded through this member. With one Kubo, such content is whole when the client links it into
 * MFS, which fetches only the root. Here the upload may have gone to another member, or the pin to other holders, so it is fetched first.
 */
import type { ReadPermit } from '../../src/api/read-permits.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope, type Tasks } from '../../src/runtime/lifetime.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import { multihashOf, parseCid } from '../../src/text/codec.ts'
import { rootCidOf } from '../../src/text/ipfs-path.ts'
import type { Cid, IpfsPath } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { Pinset } from '../state/pinset.ts'
import { key, prefixRange } from '../state/store/keys.ts'
import type { Store, WriteOp } from '../state/store/store.ts'

export interface UploadedContentParts {
  readonly store: Pick<Store, 'get' | 'rows' | 'write'>
  readonly pinset: Pick<Pinset, 'get'>
  /** The one behind the IPFS proxy. */
  readonly kubo: Pick<Kubo, 'hasPin' | 'resolve' | 'complete'>
  readonly reads: { admit(paths: readonly string[]): Promise<ReadPermit | undefined> }
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Pick<Clock, 'wallMs'>
}

const dayMs = 86_400_000
const prefix = 'j/w/'
/** A root is remembered while it is pinned. This is for the files and folders below it, and for a root whose pin was removed. */
const rememberedMs = 30 * dayMs
const prunedAtOnce = 1_000

export class UploadedContent {
  readonly worker: Worker = {
    name: 'uploaded content',
    // The first run comes sooner than the others, so that a peer which restarts every day has one too.
    intervalMs: 3_600_000,
    isDelayed: true,
    work: signal => this.#prune(signal)
  }
  readonly #parts: UploadedContentParts

  constructor(parts: UploadedContentParts) {
    this.#parts = parts
  }

  add(cid: Cid): void {
    const { store, tasks, clock } = this.#parts
    const value = Buffer.from(`${clock.wallMs()} ${cid}`)
    tasks.run('note an upload', () => store.write([{ type: 'put', key: rowOf(cid), value }], { sync: false, canWait: true }))
  }

  /** See `LeaseApi.isUploaded`. */
  async has(path: string): Promise<boolean> {
    const root = rootCidOf(path)
    return root !== undefined && (await this.#parts.store.get(rowOf(root))) !== undefined
  }

  /** See `LeaseApi.fetchWhole`. @param path in its canonical form */
  async fetchWhole(path: string, { signal }: Abortable): Promise<void> {
    const { kubo, reads } = this.#parts
    const root = rootCidOf(path)
    if (root === undefined || (await kubo.hasPin({ cid: root, mode: 'recursive' }, { signal }))) return
    using permit = await reads.admit([path])
    using limit = new AbortScope([signal, permit?.signal])
    const cid = await kubo.resolve(path as IpfsPath, limit) // Kubo checks the rest of the path
    await kubo.complete({ cid, mode: 'recursive' }, limit)
  }

  async #prune(signal: AbortSignal): Promise<number> {
    const { store, pinset, clock } = this.#parts
    for await (const rows of batches(store.rows(prefixRange(prefix)), prunedAtOnce)) {
      signal.throwIfAborted()
      const deletions: WriteOp[] = []
      for (const [row, value] of rows) {
        const [uploadedAt, cid = ''] = Buffer.from(value).toString().split(' ')
        const isOld = clock.wallMs() - Number(uploadedAt) > rememberedMs
        if (isOld && (await pinset.get(parseCid(cid))) === undefined) deletions.push({ type: 'delete', key: row })
      }
      if (deletions.length > 0) await store.write(deletions, { sync: false })
    }
    return dayMs
  }
}

/** A client may link the content by the other version of its CID. */
function rowOf(cid: Cid): Uint8Array {
  return key(prefix, multihashOf(cid))
}
