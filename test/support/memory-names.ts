/** The names of `MemoryCluster`: the real calls and the real table, over pins in memory. */

import { NameDraft, NameTable } from '../../cluster/features/names/name-table.ts'
import { Names, type NamesParts } from '../../cluster/features/names/names.ts'
import { isServed, sparing } from '../../cluster/features/names/version-requests.ts'
import type { Edit } from '../../cluster/pins/request-edits.ts'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { requestsOf } from '../../src/pin-requests.ts'
import type { Author, Cid, Pin } from '../../src/types.ts'
import type { MemoryDenyRules } from './memory-deny.ts'
import type { MemoryTokens } from './memory-tokens.ts'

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
  readonly table = new NameTable()
  readonly names: Names
  /** Labels of the keys in the Kubo of peer-0. */
  readonly kuboKeys = new Set<string>()
  /** Sequence numbers that the network knows, by IPNS name. */
  readonly sequences = new Map<string, number>()
  readonly clock = { monotonicMs: () => 0 }
  #revision = 0

  constructor(host: Host, { enter, store }: Hooks) {
    const changeWithName: NamesParts['pins']['changeWithName'] = async (write, edits, { author }) => {
      const draft = new NameDraft(this.table)
      if (!draft.allows(write)) return false
      const presentOf = (pin: Pin | undefined) => (pin ? requestsOf(pin) : [])
      for (const [cid, edit] of [...edits].map(([cid, editOf]) => [cid, editOf(presentOf(host.pins.get(cid)))] as const))
        store(cid, edit, author)
      draft.write(write, ++this.#revision)
      for (const row of draft.written) this.table.apply(row)
      return true
    }
    const parts: NamesParts = {
      pinset: {
        names: this.table,
        get: async cid => host.pins.get(cid),
        denyRuleAgainst: async ({ cid }) => host.denied.list().find(rule => host.denied.contains(cid, rule.cid))
      },
      pins: { pin: (...call) => host.pin(...call), unpin: (...call) => host.unpin(...call), changeWithName },
      denials: { requireAllowed: async ({ cid }) => host.denied.requireAllowed(cid) },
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
    return sparing(edit, request => isServed({ names: this.table, index: pin.version }, pin, request), author)
  }
}
