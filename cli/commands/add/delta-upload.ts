/**
 * Sends an upload as a delta, as a deploy does: the CID of a block takes the place of bytes that the cluster has. Kubo still gets the whole
 * form, so the CIDs, the copies and the limits are those of any upload.
 */

import { blockCidsJson } from '../../../src/api/json/blocks.ts'
import { queryOf } from '../../../src/api/json/options.ts'
import { LeafCutter, type LeafFormat } from '../../../src/blocks/leaves.ts'
import type { HttpCalls } from '../../../src/client/calls.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { partHead } from '../../../src/client/redeploy.ts'
import { ClusterError } from '../../../src/errors.ts'
import { type DeltaPart, deltaType, encodeDelta, leafFormatJson } from '../../../src/sites/delta.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import { readPiece } from './local-file.ts'
import type { UploadForm } from './upload-form.ts'

interface DeltaParts {
  readonly client: FlotillaClient
  readonly calls: HttpCalls
  readonly form: UploadForm
}

interface DeltaOptions {
  /** The names that the pins will get. */
  readonly names: readonly string[]
  readonly cidVersion: 0 | 1 | undefined
}

/** Bytes of the form. */
interface Piece {
  readonly bytes: Uint8Array
  readonly isContent?: boolean
  /** The block that has these bytes, if it is worth asking for. */
  readonly cid?: Cid | undefined
}

/** For a smaller block, the question and its answer take longer than the bytes. */
const askedBytesMin = 1_024
/** What waits in memory for one answer. */
const batchMax = { bytes: 16 << 20, pieces: 900 } as const
/** Each name costs a call. The samples still find the earlier versions of the other paths. */
const namesMax = 8

export class DeltaUpload {
  /** Bytes of content that the cluster had. */
  knownBytes = 0
  /** A member that has the earlier version, if the contacted one does not. */
  readonly #holder: PeerId | undefined
  /** The holders of the earlier version have most blocks. A pipeline would only make each of them read those once more. */
  #isMostlyHeld = false
  readonly #parts: DeltaParts
  readonly #format: LeafFormat
  /** One for all pieces, because each cutter has a buffer of a whole chunk. */
  readonly #cutter: LeafCutter
  #lastLeaf: Cid | undefined

  private constructor(parts: DeltaParts, format: LeafFormat, holder: PeerId | undefined) {
    this.#parts = parts
    this.#format = format
    this.#holder = holder
    this.#cutter = new LeafCutter({ chunkBytes: format.chunkBytes, kind: format.kind }, ({ cid }) => (this.#lastLeaf = cid))
  }

  /**
   * Asking for every block would slow down a first upload, so a delta needs an earlier version, or a sample that the cluster has.
   * @returns `undefined` if the whole form is to be sent
   */
  static async plan(parts: DeltaParts, { names, cidVersion }: DeltaOptions): Promise<DeltaUpload | undefined> {
    const { client, calls, form } = parts
    try {
      const newest = (name: string) => Array.fromAsync(client.allocations({ name, order: 'newest', limit: 1 }))
      const [format, ...versions] = await Promise.all([
        calls.document('/add/leaves', { query: queryOf({ 'cid-version': cidVersion }) }, leafFormatJson),
        ...names.slice(0, namesMax).map(newest)
      ])
      const [earlier] = versions.flat()
      const delta = new DeltaUpload(parts, format, earlier && (await otherHolderOf(client, earlier.cid)))
      const samples = form.samples.flatMap(({ file, offset }) => delta.#cidOf(readPiece(file, offset, format.chunkBytes)) ?? [])
      const known = await delta.#known(samples)
      delta.#isMostlyHeld = earlier !== undefined && known.size > samples.length / 2
      return earlier !== undefined || known.size > 0 ? delta : undefined
    } catch (error) {
      // The upload itself names any fault that matters.
      if (error instanceof ClusterError) return undefined
      throw error
    }
  }

  get type(): string {
    return `${deltaType}; boundary=${this.#parts.form.boundary}`
  }

  /** Further options of the upload. */
  get query(): URLSearchParams {
    return new URLSearchParams({ ...(this.#holder && { 'delta-peer': this.#holder }), ...(this.#isMostlyHeld && { pipeline: 'false' }) })
  }

  bytes(): AsyncIterable<Uint8Array> {
    return encodeDelta(this.#deltaParts())
  }

  /** Each batch is asked for while the one before it is sent. */
  async *#deltaParts(): AsyncIterable<DeltaPart> {
    let before: Iterable<DeltaPart> | Promise<Iterable<DeltaPart>> = []
    for await (const batch of this.#batches()) {
      const asked = this.#known(batch.flatMap(({ cid }) => cid ?? [])).then(known => this.#replaced(batch, known))
      // It is awaited in its turn.
      asked.catch(() => {})
      yield* await before
      before = asked
    }
    yield* await before
  }

  *#replaced(batch: readonly Piece[], known: ReadonlySet<Cid>): Iterable<DeltaPart> {
    for (const { bytes, isContent, cid } of batch) {
      const isKnown = cid !== undefined && known.has(cid)
      if (isKnown) this.knownBytes += bytes.length
      else if (isContent) this.#parts.form.sentBytes += bytes.length
      yield isKnown ? cid : bytes
    }
  }

  async *#batches(): AsyncIterable<readonly Piece[]> {
    const batch: Piece[] = []
    let bytes = 0
    for await (const piece of this.#pieces()) {
      bytes += piece.bytes.length
      if (batch.push(piece) < batchMax.pieces && bytes < batchMax.bytes) continue
      yield batch.splice(0)
      bytes = 0
    }
    yield batch
  }

  /** Each piece is read once, so a file that changes meanwhile cannot differ from its hash. */
  async *#pieces(): AsyncIterable<Piece> {
    const { form } = this.#parts
    for (const entry of form.entries()) {
      yield { bytes: partHead(form.boundary, entry) }
      for await (const bytes of entry.pieces(this.#format.chunkBytes))
        yield entry.kind === 'file' ? { bytes, isContent: true, cid: this.#cidOf(bytes) } : { bytes }
      yield { bytes: Buffer.from('\r\n') }
    }
    yield { bytes: Buffer.from(`--${form.boundary}--\r\n`) }
  }

  #cidOf({ buffer, byteOffset, length }: Uint8Array): Cid | undefined {
    if (length < askedBytesMin) return undefined
    this.#cutter.read(Buffer.from(buffer, byteOffset, length), 0)
    this.#cutter.endChunk()
    return this.#lastLeaf
  }

  async #known(cids: readonly Cid[]): Promise<ReadonlySet<Cid>> {
    if (cids.length === 0) return new Set()
    const body = (async function* () {
      yield Buffer.from(JSON.stringify(blockCidsJson.write(cids)))
    })()
    const call = { method: 'POST', query: queryOf({ peer: this.#holder }), body } as const
    try {
      return new Set(await this.#parts.calls.document('/add/leaves', call, blockCidsJson))
    } catch (error) {
      // Sending the bytes is always right.
      if (error instanceof ClusterError) return new Set()
      throw error
    }
  }
}

async function otherHolderOf(client: FlotillaClient, cid: Cid): Promise<PeerId | undefined> {
  const holderIn = async (local: boolean) =>
    [...(await client.status(cid, { local })).peers].find(([, copy]) => copy.status === 'pinned')?.[0]
  return (await holderIn(true)) === undefined ? holderIn(false) : undefined
}
