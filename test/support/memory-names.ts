/** The names of `MemoryCluster`: the real calls and the real table, over pins in memory. */

import { nameTable } from '../../cluster/features/names/name-table.ts'
import { Names, type NamesParts } from '../../cluster/features/names/names.ts'
import { isServed, sparing } from '../../cluster/features/names/version-requests.ts'
import type { Edit } from '../../cluster/pins/request-edits.ts'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { takenDown } from '../../src/api/takedown.ts'
import { requestsOf } from '../../src/pin-requests.ts'
import type { Author, Cid, Pin } from '../../src/types.ts'
import type { MemoryDenyRules } from './memory-deny.ts'
import type { MemoryTokens } from './memory-tokens.ts'
import { MemoryTables } from './tables.ts'

interface Host extends Pick<ClusterApi, 'pin' | 'unpin' | 'follow' | 'resolve'> {
  readonly pins: ReadonlyMap<Cid, Pin>
  readonly known: MemoryTokens
  readonly denied: MemoryDenyRules
}

interface Hooks {
  enter(signal: AbortSignal | undefined): void
  store(cid: Cid, edit: Edit, author: Author | undefined): void
}

export class MemoryNames {
  readonly #agreed = new MemoryTables()
  readonly table = this.#agreed.table(nameTable)
  readonly names: Names
  /** Labels of the keys in the Kubo of peer-0. */
  readonly kuboKeys = new Set<string>()
  /** Sequence numbers that the network knows, by IPNS name. */
  readonly sequences = new Map<string, number>()
  readonly clock = { monotonicMs: () => 0 }

  constructor(host: Host, { enter, store }: Hooks) {
    const changeWithTable: NamesParts['pins']['changeWithTable'] = async (table, write, edits, { author }) => {
      const presentOf = (pin: Pin | undefined) => (pin ? requestsOf(pin) : [])
      const edited = [...edits].map(([cid, editOf]) => [cid, editOf(presentOf(host.pins.get(cid)))] as const)
      if (!this.#agreed.apply(table, write)) return false
      for (const [cid, edit] of edited) store(cid, edit, author)
      return true
    }
    const parts: NamesParts = {
      pinset: {
        table: this.#agreed.table,
        get: async cid => host.pins.get(cid)
      },
      pins: { pin: (...call) => host.pin(...call), unpin: (...call) => host.unpin(...call), changeWithTable },
      denials: {
        takedownOf: async ({ cid }) =>
          host.denied.list().some(rule => host.denied.contains(cid, rule.cid)) ? takenDown(cid, cid) : undefined,
        requireAllowed: async ({ cid }) => host.denied.requireAllowed(cid)
      },
      owners: host.known.owners,
      requireWritable: async ({ signal }) => enter(signal),
      requirePeers: () => {},
      wait: (...call) => host.follow(...call),
      resolve: (...call) => host.resolve(...call),
      memberWithKey: async label => (this.kuboKeys.has(label) ? 'peer-0' : undefined),
      highestSequence: async id => this.sequences.get(id),
      nowMs: () => host.known.nowMs(),
      clock: this.clock,
      emit: () => {}
    }
    this.names = new Names(parts, { min: -1, max: -1 })
  }

  sparing(pin: Pin, edit: Edit, author: Author | undefined): Edit {
    return sparing(edit, request => isServed({ table: this.#agreed.table, index: pin.version }, pin, request), author)
  }
}
