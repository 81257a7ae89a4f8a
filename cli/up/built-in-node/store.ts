/**
 * Blocks and pins on disk, each in a file of its own. Files are synced and then renamed into place, so a crash leaves no partial ones, and a
 * pin is written only after its blocks.
 *
 * Garbage collection does not wait for running calls: what they read or write while it runs is kept.
 */
import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { mkdir, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { CID } from 'multiformats/cid'
import { readBytesIfExists, syncFolder } from '../../../src/runtime/files.ts'
import { Semaphore } from '../../../src/runtime/semaphore.ts'
import { isBlockOf, rawCode } from './hashes.ts'

export interface NodePin {
  readonly mode: 'recursive' | 'direct'
  readonly name: string
}

export class Store {
  readonly #folder: string
  /** Bytes of each block. Two CIDs with the same hash name the same block, so the key is the CID with the codec `raw`. */
  readonly #sizes = new Map<string, number>()
  readonly #pins = new Map<string, NodePin>()
  #bytes = 0
  /** The number of active `hold()`s, and the blocks that were read or written since the first of them began. */
  #holds = 0
  readonly #held = new Set<string>()
  /** Blocks whose files are being removed. */
  readonly #leaving = new Map<string, Promise<void>>()
  /** Changes of pins happen one after the other, so that the disk and `#pins` agree. */
  readonly #pinChanges = new Semaphore(1)

  private constructor(folder: string) {
    this.#folder = folder
  }

  /** Makes the store if there is none. @param folder the data folder of the node */
  static async open(folder: string): Promise<Store> {
    const store = new Store(join(folder, 'store'))
    await rm(store.#at('new'), { recursive: true, force: true })
    for (const name of ['new', 'blocks', 'pins']) await mkdir(store.#at(name), { recursive: true, mode: 0o700 })
    for (const name of readdirSync(store.#at('blocks'))) store.#count(name, statSync(store.#at('blocks', name)).size)
    for (const cid of readdirSync(store.#at('pins'))) store.#pins.set(cid, JSON.parse(readFileSync(store.#at('pins', cid), 'utf8')))
    return store
  }

  /** The key is the text of the CID. */
  get pins(): ReadonlyMap<string, NodePin> {
    return this.#pins
  }

  get size(): { readonly bytes: number; readonly blocks: number } {
    return { bytes: this.#bytes, blocks: this.#sizes.size }
  }

  /** All blocks, with the codec `raw`, because the store does not know the right one. */
  get blocks(): readonly CID[] {
    return [...this.#sizes.keys()].map(name => CID.parse(name))
  }

  has({ multihash }: CID): boolean {
    return this.#sizes.has(String(CID.createV1(rawCode, multihash)))
  }

  /**
   * Until the result is disposed, garbage collection leaves all blocks that are read or written. A call that makes a pin holds them from its
   * beginning until the pin is there.
   */
  hold(): Disposable {
    this.#holds++
    return {
      [Symbol.dispose]: () => {
        if (--this.#holds === 0) this.#held.clear()
      }
    }
  }

  /** @returns `undefined` if the block is not here, or damaged */
  async read(cid: CID): Promise<Uint8Array | undefined> {
    const name = this.#touch(cid)
    if (!this.#sizes.has(name)) return undefined
    const bytes = await readBytesIfExists(this.#at('blocks', name))
    return bytes && isBlockOf(cid, bytes) ? bytes : undefined
  }

  /** The caller has checked that the bytes match the CID. */
  async put(cid: CID, bytes: Uint8Array): Promise<void> {
    const name = this.#touch(cid)
    await this.#leaving.get(name)
    await this.#write(['blocks', name], bytes)
    this.#count(name, bytes.length)
  }

  /** All blocks of the pin must be here. */
  async pin(cid: CID, pin: NodePin): Promise<void> {
    using _turn = await this.#pinChanges.acquire()
    await syncFolder(this.#at('blocks'))
    await this.#write(['pins', String(cid)], JSON.stringify(pin))
    await syncFolder(this.#at('pins'))
    this.#pins.set(String(cid), pin)
  }

  async unpin(cid: CID): Promise<void> {
    using _turn = await this.#pinChanges.acquire()
    await rm(this.#at('pins', String(cid)), { force: true })
    this.#pins.delete(String(cid))
  }

  /** Removes all blocks that are not held. The caller must have called `hold()`, and then read every block that a pin needs. */
  async *removeOthers(among: readonly CID[] = this.blocks): AsyncGenerator<CID> {
    for (const { multihash } of among) {
      const name = String(CID.createV1(rawCode, multihash))
      const size = this.#sizes.get(name)
      if (size === undefined || this.#held.has(name)) continue
      this.#sizes.delete(name)
      this.#bytes -= size
      const removal = rm(this.#at('blocks', name), { force: true })
      this.#leaving.set(name, removal)
      await removal.finally(() => this.#leaving.delete(name))
      yield CID.parse(name)
    }
  }

  #at(...names: string[]): string {
    return join(this.#folder, ...names)
  }

  /** Protects the block from a running garbage collection. @returns its file name */
  #touch({ multihash }: CID): string {
    const name = String(CID.createV1(rawCode, multihash))
    if (this.#holds > 0) this.#held.add(name)
    return name
  }

  #count(name: string, bytes: number): void {
    this.#bytes += bytes - (this.#sizes.get(name) ?? 0)
    this.#sizes.set(name, bytes)
  }

  async #write(path: string[], content: string | Uint8Array): Promise<void> {
    const fresh = this.#at('new', randomBytes(8).toString('hex'))
    await writeFile(fresh, content, { flush: true })
    await rename(fresh, this.#at(...path))
  }
}
