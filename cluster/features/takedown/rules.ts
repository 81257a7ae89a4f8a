/** The calls for deny rules: add, remove, list with the state on each member, and the preview. */

import { z } from 'zod'
import type { Signed } from '../../../src/api/call-options.ts'
import {
  type ContainingPin,
  type DenyPreview,
  type DenyRule,
  denyRulesMax,
  denyStateOf,
  denyStates,
  keeperKinds,
  type ListedDenyRule,
  type PeerDenyState
} from '../../../src/api/takedown.ts'
import { requireDeniable, requireReason } from '../../../src/deny-refusals.ts'
import { refused } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { type Abortable, deadline } from '../../../src/runtime/lifetime.ts'
import { multihashOf } from '../../../src/text/codec.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import type { Consensus } from '../../consensus/consensus.ts'
import type { EmitEvent } from '../../events/events.ts'
import { bytes, endpoint, tuple } from '../../net/endpoint.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { Owners } from '../../pins/owners.ts'
import { decodeResult, encodeOperation, tableOperation } from '../../state/operations.ts'
import type { Pinset } from '../../state/pinset.ts'
import { keyText } from '../../state/store/keys.ts'
import { pinOfRow } from '../../state/tables/trash.ts'
import type { ClusterSearch } from '../block-index/block-search.ts'
import type { SearchedMember } from '../block-index/index-api.ts'
import { denyRuleOf, denyTable, reaches } from './deny-table.ts'
import type { ListSharing } from './list-sharing.ts'
import type { LocalDenyState, Purger } from './purger.ts'

export interface RulesParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly consensus: Pick<Consensus, 'propose' | 'readBarrier'>
  readonly pinset: Pick<Pinset, 'get' | 'table' | 'trash'>
  readonly members: () => readonly { readonly id: PeerId; readonly name: string; readonly isAlive: boolean }[]
  readonly search: Pick<ClusterSearch, 'search'>
  readonly owners: Pick<Owners, 'ownersOf'>
  readonly purger: Pick<Purger, 'stateOf'>
  readonly sharing: Pick<ListSharing, 'awaitedFor'>
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
  /** See `DenyPreview.holdMs`. */
  readonly holdMs: () => number
  /** Cluster time, in whole Unix milliseconds. */
  readonly nowMs: () => number
  readonly emit: EmitEvent
}

const pageMax = 200
/** For a list this short, each member asks its Kubo instead of answering from its last check. */
const freshMax = 20

const statesOf = endpoint('deny/states', {
  request: tuple({ multihashes: z.array(bytes).max(pageMax), isFresh: z.boolean() }),
  response: z.array(
    tuple({
      state: z.enum(denyStates),
      detail: z.string(),
      keptBy: z.array(tuple({ kind: z.enum(keeperKinds), name: z.string() })),
      checkedAt: z.number().nullable()
    })
  ),
  timeoutMs: 5_000
})

/** For each rule, the members that have yet to take the answering member's list of the blocks below it. */
const awaitedOf = endpoint('deny/awaited', {
  request: z.array(bytes).max(pageMax),
  response: z.array(z.array(z.string())),
  timeoutMs: 5_000
})

export class Rules {
  readonly #parts: RulesParts

  constructor(parts: RulesParts) {
    this.#parts = parts
  }

  start(): void {
    const { rpc, purger, sharing } = this.#parts
    awaitedOf.serve(rpc, multihashes => multihashes.map(multihash => sharing.awaitedFor(keyText(multihash))))
    statesOf.serve(rpc, ({ multihashes, isFresh }, context) => {
      const signal = deadline(3_000, context.signal)
      return Promise.all(multihashes.map(multihash => purger.stateOf(keyText(multihash), { isFresh, signal })))
    })
  }

  async add(cid: Cid, { reason, author, signal }: { readonly reason: string } & Signed): Promise<DenyRule> {
    const { pinset, nowMs, emit } = this.#parts
    requireDeniable(cid)
    requireReason(reason)
    await this.#enter({ signal })
    const before = denyRuleOf(pinset, cid)
    if (before === undefined && pinset.table(denyTable).size >= denyRulesMax)
      throw refused(`there are ${denyRulesMax} deny rules, and no more are possible: "flotilla deny rm" removes one`)
    const rule = { cid, createdAt: nowMs(), createdBy: (author?.name ?? '').slice(0, 200).toWellFormed(), ...before, reason }
    await this.#agree(cid, rule, { signal })
    emit('content denied', before === undefined ? `${cid} was denied` : `the reason for which ${rule.cid} is denied was replaced`, {
      author
    })
    return rule
  }

  async remove(cid: Cid, { author, signal }: Signed = {}): Promise<void> {
    const { pinset, emit } = this.#parts
    await this.#enter({ signal })
    const rule = denyRuleOf(pinset, cid)
    if (rule === undefined) throw refused(`there is no deny rule for ${cid}: "flotilla deny ls" lists them`)
    await this.#agree(cid, null, { signal })
    emit('deny rule removed', `${rule.cid} is no longer denied`, { author })
  }

  async *list({ cid, signal }: { readonly cid?: Cid | undefined } & Abortable = {}): AsyncIterable<ListedDenyRule> {
    const { rpc, pinset, members, requireState } = this.#parts
    requireState()
    const rules = cid === undefined ? [...pinset.table(denyTable).values()] : [denyRuleOf(pinset, cid) ?? []].flat()
    rules.sort((one, other) => other.createdAt - one.createdAt || (one.cid < other.cid ? -1 : 1))
    const peers = members()
    // Members that do not answer are skipped, because each page would wait for them again.
    const silent = new Set(peers.filter(({ id, isAlive }) => !isAlive && id !== rpc.self).map(({ id }) => id))
    for await (const page of batches(rules, pageMax)) {
      const request = { multihashes: page.map(rule => multihashOf(rule.cid)), isFresh: rules.length <= freshMax }
      // This is asked first, so that a list which is handed over meanwhile shows in the state of the member that has taken it.
      const awaited = await Promise.all(peers.map(({ id }) => this.#awaitedBy(id, request.multihashes, { silent, signal })))
      const answers = await Promise.all(
        peers.map(({ id }) =>
          silent.has(id) ? undefined : statesOf.callOr(rpc, id, request, { signal, fallback: () => void silent.add(id) })
        )
      )
      for (const [at, rule] of page.entries()) {
        const states = peers.map(({ id: peer, name: peerName }, member): PeerDenyState => {
          const { state, detail, keptBy, checkedAt } = answers[member]?.[at] ?? unanswered
          if (state === 'removed' && awaited.some(answer => answer?.[at]?.includes(peer)))
            return { peer, peerName, state: 'pending', detail: lacksList, keptBy, checkedAt }
          return { peer, peerName, state, detail, keptBy, checkedAt }
        })
        yield { ...rule, state: denyStateOf(states), peers: states }
      }
    }
  }

  /** Adds the member to `silent` if it does not answer. */
  async #awaitedBy(
    peer: PeerId,
    multihashes: readonly Uint8Array[],
    { silent, signal }: { readonly silent: Set<PeerId> } & Abortable
  ): Promise<readonly (readonly string[])[] | undefined> {
    const fallback = (): undefined => void silent.add(peer)
    return silent.has(peer) ? undefined : awaitedOf.callOr(this.#parts.rpc, peer, multihashes, { signal, fallback })
  }

  async *preview(cid: Cid, { waitMs, signal }: { readonly waitMs?: number | undefined } & Abortable = {}): AsyncIterable<DenyPreview> {
    requireDeniable(cid)
    await this.#enter({ signal })
    let pins: ContainingPin[] = []
    let found = 0
    let members: readonly SearchedMember[] = []
    for await (const item of this.#parts.search.search(cid, { ...(waitMs !== undefined && { waitMs }), signal })) {
      const pin = item.kind === 'root' ? await this.#described(item.cid, cid) : undefined
      if (pin !== undefined) {
        pins.push(pin)
        found++
      }
      if (item.kind !== 'root') members = item.members
      else if (pins.length < pageMax) continue
      yield { pins, found, ...gapsOf(members), holdMs: this.#parts.holdMs(), done: item.kind === 'end' }
      pins = []
    }
  }

  /**
   * Describes the pin of a copy. Returns `undefined` if the copy only waits for its removal, or is that of a direct pin of another block.
   */
  async #described(cid: Cid, block: Cid): Promise<ContainingPin | undefined> {
    const { pinset, owners } = this.#parts
    const pin = await pinset.get(cid)
    const agreed = pin !== undefined && reaches(pin, block)
    const pins = agreed ? [pin] : (await pinset.trash.held(cid)).map(pinOfRow).filter(held => reaches(held, block))
    const name = pins.at(-1)?.name
    return name === undefined ? undefined : { cid, name, owners: [...new Set(pins.flatMap(pin => owners.ownersOf(pin)))], isHeld: !agreed }
  }

  async #agree(cid: Cid, rule: DenyRule | null, options: Abortable): Promise<void> {
    const operation = encodeOperation(tableOperation(denyTable, { multihash: multihashOf(cid), rule }))
    decodeResult((await this.#parts.consensus.propose(operation, options)).result)
  }

  /** The barrier makes visible what was just changed through another peer. */
  async #enter(options: Abortable): Promise<void> {
    this.#parts.requireState()
    await this.#parts.consensus.readBarrier(options)
  }
}

const lacksList = 'it may have blocks below the denied one, and has not taken their list yet'
const unanswered: LocalDenyState = { state: 'unknown', detail: 'it does not answer', keptBy: [], checkedAt: null }

function gapsOf(members: readonly SearchedMember[]): Pick<DenyPreview, 'unindexed' | 'unsearched'> {
  const gaps = { unindexed: 0, unsearched: [] as string[] }
  for (const member of members) {
    if (member.state !== 'answered' || member.index.error !== '') gaps.unsearched.push(member.name || member.peer)
    if (member.state !== 'answered') continue
    const { isCurrent, waiting, failed, damaged } = member.index
    gaps.unindexed += (isCurrent ? 0 : Math.max(1, waiting)) + failed + damaged
  }
  return gaps
}
