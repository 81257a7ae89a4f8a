/** Keeps one field of each member's last report on disk. Reports are only in memory, so a peer that restarts knows nothing of absent members. */
import { isDeepStrictEqual } from 'node:util'
import { tryParse } from '../../src/errors.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { PeerId } from '../../src/types.ts'
import { key } from '../state/store/keys.ts'
import { seal, unseal } from '../state/store/seal.ts'
import type { Store } from '../state/store/store.ts'

export interface StoredFieldParts<Value> {
  readonly store: Pick<Store, 'get' | 'write'>
  readonly members: () => readonly PeerId[]
  /** `undefined` if the member has not reported since this peer started. */
  readonly reported: (peer: PeerId) => Value | undefined
}

export class StoredField<Value> {
  readonly worker: Worker
  readonly #parts: StoredFieldParts<Value>
  readonly #row: Uint8Array
  #byMember: Readonly<Record<string, Value>> = {}

  /** @param name of the worker, and part of the key in the store */
  constructor(parts: StoredFieldParts<Value>, name: string) {
    this.#parts = parts
    this.#row = key(`p/${name}`)
    this.worker = { name, intervalMs: 5_000, setUp: () => this.#load(), work: () => this.#saveIfChanged() }
  }

  of(peer: PeerId): Value | undefined {
    return this.#byMember[peer]
  }

  async #load(): Promise<void> {
    const value = await this.#parts.store.get(this.#row)
    this.#byMember = (value && tryParse(() => unseal(value) as Record<string, Value>)) ?? {} // the checksum shows that `seal` has made it
  }

  async #saveIfChanged(): Promise<void> {
    const { store, reported, members } = this.#parts
    const entries = members().flatMap(peer => {
      const value = reported(peer) ?? this.of(peer)
      return value === undefined ? [] : [[peer, value] as const]
    })
    if (entries.every(([peer, value]) => isDeepStrictEqual(value, this.of(peer)))) return
    this.#byMember = Object.fromEntries(entries)
    await store.write([{ type: 'put', key: this.#row, value: seal(this.#byMember) }], { sync: false })
  }
}
