/** Lists of blocks in the store. The key of a list is a multihash as text, see `blockKey`, so none begins with another. */
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { key, keyText, prefixRange } from '../../state/store/keys.ts'
import type { Range, Store } from '../../state/store/store.ts'

export type ListStore = Pick<Store, 'rows' | 'write' | 'clear'>

export interface ListedBlock {
  readonly list: string
  readonly cid: Cid
}

export class BlockLists {
  readonly #store: ListStore
  readonly #prefix: string

  constructor(store: ListStore, prefix: string) {
    this.#store = store
    this.#prefix = prefix
  }

  add(list: string, cids: readonly Cid[]): Promise<void> {
    const writes = cids.map(cidBytes).map(value => ({ type: 'put', key: this.#keyOf(list, value), value }) as const)
    return this.#store.write(writes, { sync: true })
  }

  delete(blocks: readonly ListedBlock[]): Promise<void> {
    const writes = blocks.map(({ list, cid }) => ({ type: 'delete', key: this.#keyOf(list, cidBytes(cid)) }) as const)
    return this.#store.write(writes, { sync: false })
  }

  clear(list: string): Promise<void> {
    return this.#store.clear(this.#rangeOf(list))
  }

  async isEmpty(list: string): Promise<boolean> {
    for await (const _ of this.read({ list, limit: 1 })) return false
    return true
  }

  /** The blocks of one list, or of all in the order of their keys. */
  async *read({ list, ...options }: { readonly list?: string; readonly limit?: number } = {}): AsyncIterable<ListedBlock> {
    for await (const [row, value] of this.#store.rows(list === undefined ? prefixRange(this.#prefix) : this.#rangeOf(list), options))
      yield { list: keyText(row.subarray(this.#prefix.length, row.length - value.length)), cid: cidFromBytes(value) }
  }

  #rangeOf(list: string): Range {
    return { gte: this.#keyOf(list, new Uint8Array()), lt: this.#keyOf(list, Uint8Array.of(0xff)) }
  }

  #keyOf(list: string, rest: Uint8Array): Uint8Array {
    return key(this.#prefix, Buffer.concat([Buffer.from(list, 'latin1'), rest]))
  }
}
