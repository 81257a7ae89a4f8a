/** The deny rules of the cluster in memory. A test says which pins contain a CID, and what each peer reports. */
import { requireDeniable, requireReason } from '../../cluster/features/takedown/refusals.ts'
import { keyText } from '../../cluster/state/keys.ts'
import { type DenyRule, denyStateOf, type ListedDenyRule, type PeerDenyState, takenDown } from '../../src/api/takedown.ts'
import { refused } from '../../src/errors.ts'
import { multihashOf } from '../../src/text/codec.ts'
import type { Author, Cid, PeerId } from '../../src/types.ts'

export class MemoryDenyRules {
  /** The roots below which a CID is. */
  readonly contents = new Map<Cid, readonly Cid[]>()
  /** What a peer reports for every rule. Default: `removed`. */
  readonly states = new Map<PeerId, Partial<PeerDenyState>>()
  readonly #rules = new Map<string, DenyRule>()
  readonly #peers: readonly PeerId[]

  constructor(peers: readonly PeerId[]) {
    this.#peers = peers
  }

  add(cid: Cid, reason: string, author?: Author): DenyRule {
    requireDeniable(cid)
    requireReason(reason)
    const rule = { cid, createdAt: Date.now(), createdBy: author?.name ?? '', ...this.#rules.get(keyOf(cid)), reason }
    this.#rules.set(keyOf(cid), rule)
    return rule
  }

  remove(cid: Cid): void {
    if (!this.#rules.delete(keyOf(cid))) throw refused(`there is no deny rule for ${cid}: "flotilla deny ls" lists them`)
  }

  list(cid?: Cid): readonly ListedDenyRule[] {
    const rules = [...this.#rules.values()].filter(rule => cid === undefined || keyOf(rule.cid) === keyOf(cid))
    return rules.reverse().map(rule => {
      const removed = { state: 'removed', detail: '', keptBy: [], checkedAt: rule.createdAt } as const
      const peers = this.#peers.map((peer, at) => ({ peer, peerName: `peer-${at}`, ...removed, ...this.states.get(peer) }))
      return { ...rule, state: denyStateOf(peers), peers }
    })
  }

  contains(root: Cid, cid: Cid): boolean {
    return keyOf(root) === keyOf(cid) || (this.contents.get(cid)?.includes(root) ?? false)
  }

  /** @throws ClusterError `refused` */
  requireAllowed(root: Cid): void {
    for (const { cid } of this.#rules.values()) if (this.contains(root, cid)) throw takenDown(root, cid)
  }
}

function keyOf(cid: Cid): string {
  return keyText(multihashOf(cid))
}
