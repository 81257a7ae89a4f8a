/**
 * The blocks that one pass of the scrub has found intact, with all below them. The marks are on disk, so that shared blocks are read once
 * in constant memory, and a restart continues within a pin.
 */
import { hash } from 'node:crypto'
import type { Cid } from '../../../src/types.ts'
import type { IntactBlocks } from '../../kubo/copy-checker.ts'
import { numberKey } from '../../state/store/keys.ts'
import type { Store, WriteOp } from '../../state/store/store.ts'

const prefix = 'j/i/'
/** The whole CID is hashed, because the same bytes have other links in another codec. */
const digestBytes = 12
/** Beyond this many marks, which take about 500 MB, only blocks with links get one. They stand for nearly all bytes of an archive. */
export const leafMarksMax = 20_000_000
const deletionsMax = 2_000
const noValue = new Uint8Array()

export class ScrubMarks implements IntactBlocks {
  readonly #store: Store
  readonly #pass: number
  #count: number

  /** @param options.count the marks that this pass has made before */
  constructor(store: Store, { pass, count }: { readonly pass: number; readonly count: number }) {
    this.#store = store
    this.#pass = pass
    this.#count = count
  }

  get count(): number {
    return this.#count
  }

  async has(cids: readonly Cid[]): Promise<readonly boolean[]> {
    if (this.#count === 0) return cids.map(() => false)
    return (await this.#store.getMany(cids.map(cid => this.#keyOf(cid)))).map(value => value !== undefined)
  }

  async add({ leaves, parents }: Parameters<IntactBlocks['add']>[0]): Promise<void> {
    const cids = this.#count < leafMarksMax ? [...leaves, ...parents] : parents
    const puts = cids.map((cid): WriteOp => ({ type: 'put', key: this.#keyOf(cid), value: noValue }))
    if (puts.length > 0) await this.#store.write(puts, { sync: false })
    this.#count += puts.length
  }

  #keyOf(cid: Cid): Uint8Array {
    return numberKey(prefix, this.#pass, hash('sha256', cid, 'buffer').subarray(0, digestBytes))
  }
}

/** Deletes the marks of all passes before `pass`, and waits for `rest` after each batch. */
export async function deleteMarksBefore(store: Store, pass: number, rest: () => Promise<void>): Promise<void> {
  // Each batch begins where the last has ended. `Store.clear` would step over all deleted rows again.
  for (let gte = numberKey(prefix, 0); ; await rest()) {
    const rows = await Array.fromAsync(store.rows({ gte, lt: numberKey(prefix, pass) }, { limit: deletionsMax }))
    const deletions = rows.map(([key]): WriteOp => ({ type: 'delete', key }))
    const last = rows.at(-1)
    if (last === undefined) return
    await store.write(deletions, { sync: false })
    gte = last[0]
  }
}
