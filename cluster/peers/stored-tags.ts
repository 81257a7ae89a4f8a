/**
 * Keeps the tags of the other members on disk. Reports are only in memory, so a peer that restarts during the outage of a region would
 * not know where the absent members are, and would take them off their pins.
 */
import { isDeepStrictEqual } from 'node:util'
import { tryParse } from '../../src/errors.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { PeerId } from '../../src/types.ts'
import type { Monitor } from '../reports/monitor.ts'
import { key } from '../state/store/keys.ts'
import { seal, unseal } from '../state/store/seal.ts'
import type { Store } from '../state/store/store.ts'

export interface StoredTagsParts {
  readonly store: Pick<Store, 'get' | 'write'>
  readonly monitor: Pick<Monitor, 'of'>
  readonly members: () => readonly PeerId[]
}

type Tags = Readonly<Record<string, string>>

const row = key('p/tags')

export class StoredTags {
  readonly #parts: StoredTagsParts
  #byMember: Readonly<Record<string, Tags>> = {}

  constructor(parts: StoredTagsParts) {
    this.#parts = parts
  }

  of(peer: PeerId): Tags | undefined {
    return this.#byMember[peer]
  }

  readonly worker: Worker = { name: 'tags', intervalMs: 5_000, setUp: () => this.#load(), work: () => this.#saveIfChanged() }

  async #load(): Promise<void> {
    const value = await this.#parts.store.get(row)
    this.#byMember = (value && tryParse(() => unseal(value) as Record<string, Tags>)) ?? {} // the checksum shows that `seal` has made it
  }

  async #saveIfChanged(): Promise<void> {
    const { store, monitor, members } = this.#parts
    const entries = members().flatMap(peer => {
      const tags = monitor.of(peer)?.report.tags ?? this.of(peer)
      return tags === undefined ? [] : [[peer, tags] as const]
    })
    if (entries.every(([peer, tags]) => isDeepStrictEqual(tags, this.of(peer)))) return
    this.#byMember = Object.fromEntries(entries)
    await store.write([{ type: 'put', key: row, value: seal(this.#byMember) }], { sync: false })
  }
}
