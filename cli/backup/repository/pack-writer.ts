/** Collects blocks in packs, and uploads each with its index while the next one fills. */
import { carHeader } from '../../../src/blocks/car.ts'
import { sectionHead } from '../../../src/blocks/sections.ts'
import type { Block } from '../../../src/blocks/types.ts'
import type { Cid } from '../../../src/types.ts'
import { packFile } from './catalog.ts'
import { type Entry, indexBytes } from './index-file.ts'
import type { Target } from './target.ts'

/** Twice the largest section, so every block fits. */
const packBytesMax = 16 << 20
/** Bounds the memory for the entries of tiny blocks. */
const packBlocksMax = 16_384
const uploadsMax = 2

interface Parts {
  readonly target: Target
  /** A pack and its index are durable. */
  readonly onStored?: (pack: { readonly name: string; readonly bytes: number }, entries: readonly Entry[]) => Promise<void>
}

interface Settings {
  /** The names of the packs begin with it. */
  readonly runId: string
  /** A pack ends before the block that would make it larger. */
  readonly packBytes?: number | undefined
  readonly signal?: AbortSignal | undefined
}

export class PackWriter {
  /** The names of the packs that are durable. */
  readonly stored: string[] = []
  readonly written = { blocks: 0, bytes: 0 }
  readonly #parts: Parts
  readonly #settings: Settings
  readonly #header = carHeader()
  /** Each with the entries of its pack. They never reject. */
  readonly #uploads = new Map<Promise<void>, ReadonlyMap<Cid, Entry>>()
  /** Used again, because the garbage collector frees large buffers late. */
  readonly #spare: Buffer[] = []
  #buffer: Buffer | undefined
  #entries = new Map<Cid, Entry>()
  #length = 0
  #packs = 0
  #failure: { readonly error: unknown } | undefined

  constructor(parts: Parts, settings: Settings) {
    this.#parts = parts
    this.#settings = settings
  }

  /** A block that was put, until `onStored` has ended for it. */
  pending(cid: Cid): Entry | undefined {
    let entry = this.#entries.get(cid)
    for (const entries of this.#uploads.values()) entry ??= entries.get(cid)
    return entry
  }

  /** One call at a time. Waits while too many packs are under way. @throws the error of any earlier upload */
  async put(block: Block, links: Uint8Array): Promise<void> {
    if (this.#failure) throw this.#failure.error
    const { cid, bytes } = block
    if (this.pending(cid) !== undefined) return
    const head = sectionHead(block)
    if (this.#length + head.length + bytes.length > (this.#settings.packBytes ?? packBytesMax) || this.#entries.size === packBlocksMax)
      await this.#seal()
    if (this.#buffer === undefined) {
      this.#buffer = this.#spare.pop() ?? Buffer.allocUnsafeSlow(packBytesMax)
      this.#buffer.set(this.#header)
      this.#length = this.#header.length
    }
    const offset = this.#length + head.length
    this.#buffer.set(head, this.#length)
    this.#buffer.set(bytes, offset)
    this.#length = offset + bytes.length
    this.#entries.set(cid, { cid, offset, size: bytes.length, links })
    this.written.blocks++
    this.written.bytes += bytes.length
  }

  /** Makes all blocks durable. No upload runs afterwards, also if it fails. */
  async flush(): Promise<void> {
    await this.#seal()
    await this.settled()
    if (this.#failure) throw this.#failure.error
  }

  async settled(): Promise<void> {
    await Promise.all(this.#uploads.keys())
  }

  async #seal(): Promise<void> {
    while (this.#uploads.size >= uploadsMax) await Promise.race(this.#uploads.keys())
    const [buffer, entries] = [this.#buffer, this.#entries]
    if (buffer === undefined) return
    const pack = buffer.subarray(0, this.#length)
    this.#buffer = undefined
    this.#entries = new Map()
    if (this.#failure) return
    const upload = this.#upload(pack, [...entries.values()])
      .then(
        () => void this.#spare.push(buffer),
        error => void (this.#failure ??= { error })
      )
      .then(() => void this.#uploads.delete(upload))
    this.#uploads.set(upload, entries)
  }

  async #upload(pack: Buffer, entries: readonly Entry[]): Promise<void> {
    const { target, onStored } = this.#parts
    const { runId, signal } = this.#settings
    // Not named by its hash: a pack that replaces a damaged or a retired one may have the same bytes, and must have another name.
    const name = `${runId}-${String(this.#packs++).padStart(6, '0')}-${pack.length}`
    await target.put(packFile(name), pack, { signal })
    await target.put(`index/${name}.idx`, indexBytes(name, entries), { signal })
    await onStored?.({ name, bytes: pack.length }, entries)
    this.stored.push(name)
  }
}
