/**
 * Remembers when this peer's Kubo last got blocks without a pin from a client, which may pin them later. It does so also while automatic
 * collections are off, because they may be on after the next restart.
 */
import type { Tasks } from '../../../src/runtime/lifetime.ts'
import { key } from '../../state/store/keys.ts'
import type { Store } from '../../state/store/store.ts'

export interface UnpinnedUploadsParts {
  readonly store: Pick<Store, 'get' | 'write'>
  readonly tasks: Pick<Tasks, 'run'>
  /** Unix milliseconds. */
  readonly nowMs: () => number
}

const row = key('p/unpinned')
/** The stored time is this far ahead, so that most uploads need no write. */
const aheadMs = 60_000

export class UnpinnedUploads {
  readonly #parts: UnpinnedUploadsParts
  #running = 0
  #lastMs: number | undefined
  #storedMs = 0

  constructor(parts: UnpinnedUploadsParts) {
    this.#parts = parts
  }

  /** When the last one ended, in Unix milliseconds, or the present time while one runs. */
  get lastMs(): number | undefined {
    return this.#running > 0 ? this.#parts.nowMs() : this.#lastMs
  }

  /** Call it before any other method. */
  async load(): Promise<void> {
    const value = await this.#parts.store.get(row)
    if (value === undefined) return
    this.#storedMs = Math.min(Number(Buffer.from(value).toString()), this.#parts.nowMs())
    this.#lastMs = this.#storedMs
  }

  /** Dispose of the result when the upload has ended. */
  begin(): Disposable {
    const upload = new DisposableStack()
    this.#running++
    upload.defer(() => {
      this.#running--
      this.#note()
    })
    this.#note()
    return upload
  }

  #note(): void {
    const { store, tasks, nowMs } = this.#parts
    this.#lastMs = nowMs()
    if (this.#lastMs < this.#storedMs) return
    this.#storedMs = this.#lastMs + aheadMs
    const value = Buffer.from(String(this.#storedMs))
    tasks.run('note an unpinned upload', () => store.write([{ type: 'put', key: row, value }], { sync: true }))
  }
}
