/** The inputs of `compare.ts`. They depend only on the seed, the round and the case, so every system gets the same bytes. */
import { createCipheriv, hash } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { Cid } from '../src/types.ts'
import { Random } from '../test/sim/random.ts'
import { inline } from '../test/support/cids.ts'

export const seed = process.env.SEED ?? '1'
export const scale = Number(process.env.SCALE ?? 1)

export interface InputFile {
  /** The name in a form, which begins with that of the folder if there is one. */
  readonly name: string
  readonly bytes: Buffer<ArrayBuffer>
}

/** A file or a folder, both on the disk and in memory. */
export interface Upload {
  readonly path: string
  readonly files: readonly InputFile[]
}

export class Inputs implements Disposable {
  readonly #random: Random
  readonly #folder = mkdtempSync(join(tmpdir(), 'inputs-'))
  #count = 0

  constructor(label: string) {
    this.#random = new Random(hash('sha256', `${seed} ${label}`, 'buffer').readInt32BE())
  }

  /** Files of 4 to 12 KiB. */
  small(count: number): readonly Upload[] {
    return Array.from({ length: count }, () => this.#file(this.#smallBytes()))
  }

  /** Files of 64 KiB to 4 MiB. Each doubling of the size is equally likely. */
  medium(count: number): readonly Upload[] {
    return Array.from({ length: count }, () => this.#file(Math.round(2 ** (this.#random.between(16_000, 22_000) / 1_000))))
  }

  /** A file of 190 to 210 MiB, times the scale. */
  large(): Upload {
    return this.#file(scaled(this.#random.between(190 << 20, 210 << 20)))
  }

  /** A folder of small files, with a hundred in each of its subfolders. */
  folder(count: number): Upload {
    const name = `folder-${this.#count++}`
    const files = Array.from({ length: count }, (_, at) => this.#write(`${name}/${Math.floor(at / 100)}/${at}`, this.#smallBytes()))
    return { path: join(this.#folder, name), files }
  }

  /** CIDs that carry their content, so that every Kubo can pin them at once. */
  cids(count: number): readonly Cid[] {
    return Array.from({ length: count }, () => inline(this.#bytes(16).toString('hex')))
  }

  [Symbol.dispose](): void {
    rmSync(this.#folder, { recursive: true })
  }

  #smallBytes(): number {
    return this.#random.between(4 << 10, 12 << 10)
  }

  #file(size: number): Upload {
    const file = this.#write(`file-${this.#count++}`, size)
    return { path: join(this.#folder, file.name), files: [file] }
  }

  #write(name: string, size: number): InputFile {
    const [path, bytes] = [join(this.#folder, name), this.#bytes(size)]
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, bytes)
    return { name, bytes }
  }

  /** A cipher's key stream is as repeatable as the generator, and much faster. */
  #bytes(size: number): Buffer<ArrayBuffer> {
    const key = Uint32Array.from({ length: 4 }, () => this.#random.next())
    return createCipheriv('aes-128-ctr', key, Buffer.alloc(16)).update(Buffer.alloc(size))
  }
}

/** The result is at least 3, so that a short run still calls each member. */
export function scaled(count: number): number {
  return Math.max(3, Math.round(count * scale))
}
