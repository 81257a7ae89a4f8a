/**
 * Changes the number of copies of many existing pins. All selected requests of a pin change in one compare-and-set, so a pin that is removed
 * meanwhile stays removed. A pin that has the factors already is not written, which makes it cheap to repeat an interrupted call.
 */
import type { OfOwner, Signed } from '../../src/api/call-options.ts'
import { type ReplicationChange, type ReplicationOutcome, replicationPinsMax, type SelectedPin } from '../../src/api/replication.ts'
import { ClusterError, invalid, notPinned, refused } from '../../src/errors.ts'
import { chosenPeersOf, isStaged, ownRequests, type PinRequest, requestId, requestsOf, withRequests } from '../../src/pin-requests.ts'
import { areValidFactors, expectedFactors } from '../../src/policy.ts'
import { batches } from '../../src/runtime/batches.ts'
import { counted } from '../../src/text/counted.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import type { EmitEvent } from '../events/events.ts'
import { allocate, isLowered } from '../placement/allocator.ts'
import type { BulkChanges, BulkItem } from './bulk-changes.ts'
import type { Owners } from './owners.ts'
import type { PinsParts, Prepared } from './pins.ts'
import { asSeen, capped, hasExpired } from './request-edits.ts'

export interface ReplicationChangesParts
  extends Pick<PinsParts, 'consensus' | 'pinset' | 'candidates' | 'completeHolders' | 'requireState' | 'time'> {
  readonly changes: Pick<BulkChanges, 'run'>
  readonly owners: Pick<Owners, 'scoped' | 'prefixOf' | 'copiesMaxOf'>
  readonly emit: EmitEvent
}

type Call = Omit<ReplicationChange, 'pins'> & OfOwner

interface Selection extends Pick<ReplicationOutcome, 'leftOfCustomers' | 'leftOverLimit'> {
  /** The requests that get the new factors. */
  readonly changing: readonly PinRequest[]
}

interface Item extends BulkItem {
  /** The outcome if the change is agreed. */
  readonly expected: ReplicationOutcome
}

/** Pins that are read at a time. */
const readsMax = 100

export class ReplicationChanges {
  readonly #parts: ReplicationChangesParts

  constructor(parts: ReplicationChangesParts) {
    this.#parts = parts
  }

  async *set({ pins, ...change }: ReplicationChange, { author, signal, ...view }: OfOwner & Signed): AsyncIterable<ReplicationOutcome> {
    const { consensus, changes, owners, requireState, emit } = this.#parts
    requireState()
    const call = { ...change, ...owners.scoped(view) }
    if (pins.length > replicationPinsMax) throw invalid(`one call takes at most ${replicationPinsMax} pins`)
    this.#requirePossible(call)
    // This peer may lag, and nothing else would correct the outcomes `unchanged` and `not_pinned`.
    await consensus.readBarrier({ signal })
    const items: Item[] = []
    for await (const batch of batches(pins, readsMax)) {
      for (const item of await Promise.all(batch.map(selected => this.#itemOf(selected, call)))) {
        if (item.expected.result === 'changed') items.push(item)
        else yield item.expected
      }
    }
    let changed = 0
    try {
      for await (const { item, outcome } of changes.run(items, { signal })) {
        const { isDone, fault, error } = outcome
        if (isDone) changed++
        if (isDone) yield item.expected
        else yield fault === 'not_pinned' ? { ...item.expected, result: fault } : { ...item.expected, result: 'failed', fault, error }
      }
    } finally {
      const factors = `the minimum ${call.replicationMin} and the maximum ${call.replicationMax}`
      // Only operators cause events, so that a customer cannot push the others out of the history.
      if (changed > 0 && view.scope === undefined) emit('copies changed', `${counted(changed, 'pin')} got ${factors}`, { author })
    }
  }

  #requirePossible(call: Call): void {
    const { replicationMin: min, replicationMax: max, scope } = call
    if (!areValidFactors(min, max)) throw invalid(`the replication factors are ${min} and ${max}: expected ${expectedFactors}`)
    if (capped(call, scope).replicationMax !== max)
      throw refused(`the token ${scope?.name} allows ${scope?.copiesMax} copies of a pin: ask for fewer`)
    const members = this.#parts.candidates().length
    if (min > members)
      throw new ClusterError(
        { code: 'not_enough_peers', wanted: min, available: members },
        `a minimum of ${min} copies needs as many members, and the cluster has ${members}: add peers, or ask for fewer copies`
      )
  }

  async #itemOf(selected: SelectedPin, call: Call): Promise<Item> {
    const { cid } = selected
    const pin = await this.#parts.pinset.get(cid)
    const selection = pin && this.#select(pin, selected, call)
    const { changing = [], leftOfCustomers = 0, leftOverLimit = 0 } = selection ?? {}
    const result = selection === undefined ? 'not_pinned' : changing.length === 0 ? 'unchanged' : 'changed'
    const expected = { cid, result, leftOfCustomers, leftOverLimit, fault: null, error: '' } as const
    return { cid, isRemoval: false, expected, prepare: () => this.#prepare(selected, call) }
  }

  /** `undefined` if the caller sees no request of the pin. */
  #select(pin: Pin, { matched }: SelectedPin, call: Call): Selection | undefined {
    const { owners, time } = this.#parts
    const { replicationMin: min, replicationMax: max, scope, owner, withCustomers } = call
    const own = ownRequests(requestsOf(pin), scope?.prefix).filter(request => !hasExpired(request, time.passedMs()))
    if (own.length === 0) return undefined
    // An operator who names an owner uses the ids that operators see.
    const seen = scope === undefined || owner !== undefined ? own : asSeen(own, scope.prefix)
    const ids = matched && new Set(matched)
    const named = own.filter((request, at) => ids?.has(requestId(seen[at] ?? request)) ?? true)
    // A running deploy waits for the copies that its staged request has asked for.
    const differing = named.filter(request => !isStaged(request) && (request.replicationMin !== min || request.replicationMax !== max))
    const fateOf = ({ name }: PinRequest): keyof Selection => {
      const prefix = owners.prefixOf(name)
      if (prefix === undefined) return 'changing'
      if (scope === undefined && !withCustomers) return 'leftOfCustomers'
      return (max === -1 ? Number.POSITIVE_INFINITY : max) > owners.copiesMaxOf(prefix) ? 'leftOverLimit' : 'changing'
    }
    const { changing = [], leftOfCustomers = [], leftOverLimit = [] } = Object.groupBy(differing, fateOf)
    return { changing, leftOfCustomers: leftOfCustomers.length, leftOverLimit: leftOverLimit.length }
  }

  /** Reads the pin again, because it is also called after a conflict. */
  async #prepare(selected: SelectedPin, call: Call): Promise<Prepared> {
    const { replicationMin, replicationMax } = call
    const before = await this.#parts.pinset.get(selected.cid)
    const selection = before && this.#select(before, selected, call)
    if (before === undefined || selection === undefined) throw notPinned(selected.cid)
    if (before.type !== 'pin') throw refused('it belongs to a sharded pin of ipfs-cluster, whose copies cannot be changed')
    // Requests are told apart by their keys, because each reading of a pin may parse them anew.
    const keys = new Set(selection.changing.map(({ key }) => key))
    const requests = requestsOf(before).map(request => (keys.has(request.key) ? { ...request, replicationMin, replicationMax } : request))
    const pin = withRequests({ ...before, version: 0 }, requests)
    const allocations = await this.#holdersOf(pin, { before, replicationMin })
    return { operation: { type: 'pin', pin: { ...pin, allocations }, basedOn: before.version }, before }
  }

  /** @param options.replicationMin that of the call, which does not fail because another owner asks for more copies than are possible */
  async #holdersOf(
    pin: Pin,
    { before, replicationMin }: { readonly before: Pin; readonly replicationMin: number }
  ): Promise<readonly PeerId[]> {
    const { candidates, completeHolders } = this.#parts
    const { cid, replicationMax } = pin
    if (replicationMax === -1) return []
    if (pin.replicationMin === before.replicationMin && replicationMax === before.replicationMax) return before.allocations
    const { allocations: current, replicationMax: previousMax } = before
    const complete = isLowered(previousMax, replicationMax) ? await completeHolders(before) : undefined
    const chosen = chosenPeersOf(pin)
    const factors = { replicationMin, replicationMax, previousMax, isUnchanged: false }
    return allocate({ cid, ...factors, current, complete, chosen, preferred: chosen, candidates: candidates() })
  }
}
