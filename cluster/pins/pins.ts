/**
 * Changes pins and their requests, for all ports: reads the pin, has `request-edits.ts` decide, chooses the holders, and has the change
 * agreed in one step. It changes only the pinset; the trackers then change Kubo.
 */

import type { OfOwner, Scoped, Signed } from '../../src/api/call-options.ts'
import type { AgreedPin, PinCall, UnpinCall } from '../../src/api/core.ts'
import { ClusterError, invalid, isFault, notPinned, refused } from '../../src/errors.ts'
import {
  chosenPeersOf,
  combinedFactors,
  isStaged,
  ownRequests,
  type PeerChoice,
  type PinRequest,
  requestsOf,
  withChosenPeers,
  withRequests
} from '../../src/pin-requests.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Mutexes } from '../../src/runtime/mutexes.ts'
import { isPath } from '../../src/text/codec.ts'
import type { Author, Cid, IpfsPath, PeerId, Pin, WishedChange } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import { allocate, type Candidate, canTake, isLowered, moveTo } from '../placement/allocator.ts'
import { factorsOf, requirePeers } from '../placement/replication.ts'
import type { DeadlineTime } from '../reports/cluster-time.ts'
import { decodeResult, encodeOperation, type PinOperation, type SingleChange, tableOperation } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Table } from '../state/tables/table.ts'
import { authorOfRemoval, type Removal, type TrashRow } from '../state/tables/trash.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import { attemptsMax, tooManyConflicts } from './entries.ts'
import { placed, withHolders } from './holders.ts'
import { MergedUploads } from './merged-uploads.ts'
import { agreeInOrder, type Change, type Decision, type OrderedEntryParts, type Outcome } from './ordered-entry.ts'
import { inheritedChoice, keepingOperatorChoice, withChoice } from './peer-choice.ts'
import { type Addition, type DenialHook, hasQuota, type PinHooks, type RemovalCause } from './pin-hooks.ts'
import {
  asSeen,
  capped,
  type Edit,
  expired,
  hasExpired,
  type IsUnder,
  merged,
  type PinContext,
  type PinEdit,
  type PrefixOf,
  pinned,
  requireNoCustomer,
  requireRoom,
  rolledBack,
  shareOf,
  unpinned,
  unredactedShareOf,
  withDefaultName
} from './request-edits.ts'
import { PinSets } from './sets.ts'
import { SharedEntries } from './shared-entries.ts'
import { pinUpload, type UploadCall, type UploadParts, type Uploads } from './upload.ts'

export interface PinsParts {
  readonly self: PeerId
  readonly consensus: Pick<Consensus, 'propose' | 'readBarrier'>
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
  readonly pinset: Pick<Pinset, 'get' | 'expired'>
  readonly clock: Clock
  /** Resolves an IPFS path to its present CID, by this peer's Kubo. */
  readonly resolve: (path: IpfsPath, options: Abortable) => Promise<Cid>
  /** All members, as placement sees them. */
  readonly candidates: () => readonly Candidate[]
  /** See `CompleteHolders.of`. */
  readonly completeHolders: (pin: Pin) => Promise<readonly PeerId[]>
  readonly tracker: Pick<KuboTracker, 'reconcile' | 'skipProvide' | 'retain' | 'keep'>
  readonly uploads: Uploads
  /** See `sets.ts`. Without it, no set waits for another. */
  readonly areMembersNear?: () => boolean
  /** Cluster time: the wall-clock time that a majority of the voters has reached. `null` if it is unknown. */
  readonly agreedTimeMs: () => number | null
  readonly time: DeadlineTime
  readonly prefixOf: PrefixOf
  readonly isUnder: IsUnder
  /** This is a function because the features are built after `Pins`. */
  readonly hooks: () => PinHooks
  /** Rows that one log entry may write. */
  readonly rowsMax: number
}

/** A change that is ready to be proposed. */
export interface Prepared {
  readonly operation: SingleChange
  readonly before: Pin | undefined
  /** Set if an owner gets a CID that it did not have, which counts for its quotas. */
  readonly addition?: Addition | undefined
}

export interface PinsSettings {
  /** Used if a pin asks for 0 copies, or does not say how many. */
  readonly replicationMin: number
  readonly replicationMax: number
}

/** Expired pins that a call under a quota looks at. */
const expiredMax = 200

export class Pins {
  readonly sets: PinSets
  readonly #parts: PinsParts
  readonly #settings: PinsSettings
  readonly #entryParts: OrderedEntryParts
  readonly #uploadParts: UploadParts
  /** After a conflict, changes of one pin through this peer wait for each other, because all but one would be conflicts again. */
  readonly #locks = new Mutexes<Cid>()
  readonly #merged: MergedUploads
  /** What an operation without a row in the trash removes, for the event that follows once it is agreed. */
  readonly #untrashed = new WeakMap<PinOperation, { readonly count: number; readonly author: Author | undefined }>()
  /** For each replaced pin that a customer was told of, the same with what the customer must not see. A rollback restores that. */
  readonly #unredacted = new WeakMap<Pin, Pin>()

  constructor(parts: PinsParts, settings: PinsSettings) {
    this.#parts = parts
    this.#settings = settings
    this.sets = new PinSets({ clock: parts.clock, areMembersNear: parts.areMembersNear ?? (() => false) })
    this.#uploadParts = { ...parts, sets: this.sets, pin: (cid, call) => this.#pin(cid, call) }
    this.#entryParts = {
      entries: new SharedEntries({ agree: (operation, options) => this.agree(operation, options), rowsMax: parts.rowsMax }),
      readBarrier: options => parts.consensus.readBarrier(options),
      hooks: parts.hooks,
      rowsMax: parts.rowsMax
    }
    this.#merged = new MergedUploads({ pinset: parts.pinset, entries: this.#entryParts.entries, locks: this.#locks })
  }

  async pin(target: Cid | IpfsPath, call: PinCall = {}): Promise<AgreedPin> {
    const options = withDefaultName(call, this.#parts.prefixOf)
    const cid = await this.#resolve(target, options)
    this.#parts.tracker.skipProvide(cid, options.isQuiet ?? false)
    return options.isUploaded ? pinUpload(this.#uploadParts, cid, options) : this.#pin(cid, options)
  }

  async #pin(cid: Cid, call: UploadCall): Promise<AgreedPin> {
    const { scope, signal, turn } = call
    this.#parts.requireState()
    if (call.expireInMs !== undefined || call.expireAt) await this.#parts.time.awaitClocks({ signal })
    // The size is looked up once for all attempts, because Kubo may take seconds.
    const size = scope === undefined ? null : await this.#sizeOf(cid, call)
    // A quota is a condition of a whole entry, and a version one of the stored pin.
    const isMergeable = call.isUploaded === true && call.version === undefined && !(scope && hasQuota(scope))
    const decide = async (before: Pin | undefined): Promise<Decision<AgreedPin>> => {
      const prepared = await this.#preparePin(cid, call, { before, size })
      const { operation } = prepared
      const answer = (version: number) => {
        const pin = operation.type === 'pin' ? { ...operation.pin, version } : (before as Pin) // only an existing pin is removed
        // A request may expire before its call is answered, and the whole pin would show the requests and versions of other owners.
        const seen = this.#seen(pin, call) ?? (scope && shareOf(pin, scope.prefix, 0, this.#parts.isUnder))
        return { ...(seen ?? pin), replaced: (before && this.#seenAsReplaced(before, call)) ?? null }
      }
      const onChecked = () => operation.type === 'pin' && call.onChecked?.(operation.pin, before)
      return { ...prepared, answer, onChecked }
    }
    using entered = isMergeable ? this.#merged.enter(cid) : undefined
    // A root behind others is agreed in their batch, because it may not overtake them.
    if (entered?.isContended && turn?.isFirst !== false) return await this.#merged.agree(cid, decide, { signal })
    return await this.#change(cid, { scope, signal, turn, isMergeable, isRemoval: false }, decide)
  }

  /**
   * The other members that would hold a new upload now. Its CID is not known yet, so a random key takes its place in the choice.
   * @throws ClusterError as {@link pin}
   */
  expectedReceivers({ replicationMin = 0, replicationMax = 0, userAllocations = [], scope }: PinCall): readonly PeerId[] {
    const { self, requireState } = this.#parts
    requireState()
    const { min, max } = factorsOf(
      { replicationMin, replicationMax },
      { min: this.#settings.replicationMin, max: this.#settings.replicationMax }
    )
    const replication = capped({ replicationMin: min, replicationMax: max }, scope)
    const candidates = this.#parts.candidates()
    const cid = String(Math.random()) as Cid // it is only hashed
    const placement = {
      cid,
      ...replication,
      current: [],
      isUnchanged: false,
      chosen: userAllocations,
      preferred: [...userAllocations, self],
      candidates
    }
    const holders = replication.replicationMax === -1 ? candidates.filter(canTake).map(({ id }) => id) : allocate(placement)
    return holders.filter(id => id !== self)
  }

  async unpin(target: Cid | IpfsPath, call: UnpinCall = {}): Promise<Pin> {
    const cid = await this.#resolve(target, call)
    using _set = await this.sets.join('unpins', cid)
    try {
      return await this.#unpin(cid, call)
    } catch (error) {
      if (!isFault(error, 'not_pinned')) throw error
      // This peer may lag behind the one that has acknowledged the pin, and clients take "not pinned" for success.
      await this.#parts.consensus.readBarrier({ signal: call.signal })
      return await this.#unpin(cid, call)
    }
  }

  #unpin(cid: Cid, call: UnpinCall): Promise<Pin> {
    const { scope, signal, turn } = call
    return this.#change(cid, { scope, signal, turn, isRemoval: true }, async present => {
      const edit = this.#unpinned(cid, present, call)
      await this.#parts.time.awaitClocks(call)
      const before = present as Pin // there is one, or `unpinned` throws
      const answer = () => {
        if (edit.requests.length === 0 && call.scope === undefined) return before
        const kept = new Set(edit.requests.map(({ key }) => key))
        const gone = requestsOf(before).filter(({ key }) => !kept.has(key))
        // A customer must not learn of the requests of others.
        const requestsLeft = ownRequests(edit.requests, call.owner === undefined ? call.scope?.prefix : undefined).length
        const left = requestsLeft > 0 && { requestsLeft }
        if (call.scope === undefined) return { ...withRequests(before, gone), ...left }
        return { ...withRequests(before, asSeen(gone, call.scope.prefix, this.#parts.isUnder)), pinUpdate: null, ...left }
      }
      return { operation: this.#removal(before, edit, { reason: 'removed', author: call.author }), before, answer }
    })
  }

  /** One change of a batch, as the pin is now. @throws ClusterError if the change is not possible */
  async prepare({ cid, options, request, error }: WishedChange, { author, scope, owner, signal }: OfOwner & Signed): Promise<Prepared> {
    if (cid === null) throw invalid(error ?? 'a change names a CID')
    await this.#parts.time.awaitClocks({ signal })
    const size = options === null || scope === undefined ? null : await this.#sizeOf(cid, { ...options, scope, signal })
    const before = await this.#parts.pinset.get(cid)
    if (options !== null) return this.#preparePin(cid, { ...options, request, author, scope, owner }, { before, size })
    const edit = this.#unpinned(cid, before, { request, scope, owner, author })
    return { operation: this.#removal(before as Pin, edit, { reason: 'removed', author }), before } // there is one, or `unpinned` throws
  }

  #unpinned(cid: Cid, before: Pin | undefined, call: UnpinCall): Edit {
    const edit = unpinned(cid, call, { before, prefixOf: this.#parts.prefixOf })
    if (before) this.#parts.hooks().versions.requireNotServed(before, edit.removed)
    return edit
  }

  /**
   * Has a change of a table agreed in one step with edits of pin requests. The table's operation must carry pins.
   * @returns `false` if the row or one of the pins was changed meanwhile, and nothing was done
   */
  async changeWithTable<Change>(
    table: Table<unknown, unknown, Change>,
    change: NoInfer<Change>,
    edits: ReadonlyMap<Cid, (present: readonly PinRequest[]) => Edit>,
    { author, signal }: Signed
  ): Promise<boolean> {
    await this.#parts.time.awaitClocks({ signal })
    const operations: SingleChange[] = []
    for (const [cid, editOf] of edits) {
      const before = await this.#parts.pinset.get(cid)
      const edit = editOf(before === undefined ? [] : requestsOf(before))
      if (before !== undefined) operations.push(this.#removal(before, edit, { reason: 'removed', author }))
      else if (edit.requests.length > 0) {
        const pin = withRequests({ ...newPin, cid, ...depthOf('recursive') }, edit.requests)
        operations.push({ type: 'pin', pin: placed(pin, { before, candidates: this.#parts.candidates() }), basedOn: 0 })
      }
    }
    return (await this.agree(tableOperation(table, change, operations), { signal })).result.status === 'done'
  }

  /** Removes a pin with all its requests, including those that names serve. */
  prepareRemoval(before: Pin, cause: RemovalCause): Prepared {
    return { operation: this.#removal(before, { requests: [], removed: requestsOf(before) }, cause), before }
  }

  /**
   * Brings requests of a row of the trash back, on the peers that held them if the pin has none. Passed expiries are dropped.
   * @returns no change if there is nothing to restore. `existing`: keys of the requests whose owners have pinned the CID again
   */
  async prepareRestore(
    { id, deniedCid, pin, requests }: Pick<TrashRow, 'id' | 'deniedCid'> & { readonly pin: Pin; readonly requests: readonly PinRequest[] },
    { scope, signal }: Scoped & Abortable
  ): Promise<{ readonly prepared?: Prepared; readonly existing: readonly string[] }> {
    const { pinset, candidates, prefixOf } = this.#parts
    const { cid } = pin
    await this.#parts.hooks().denials.requireAllowed(pin, deniedCid)
    const nowMs = this.#parts.time.latestMs()
    const before = await pinset.get(cid)
    const present = before === undefined ? [] : requestsOf(before)
    const size = await this.#sizeOf(cid, { mode: pin.mode, scope, signal }, requests[0]?.size)
    const wanted = requests.map(request => {
      const { expireAt: _, ...permanent } = request
      return { ...(hasExpired(request, nowMs) ? permanent : request), ...capped(request, scope), ...(size !== null && { size }) }
    })
    const existing: string[] = []
    const resolve = (kept: PinRequest, { key }: PinRequest) => {
      existing.push(key)
      return kept
    }
    const all = merged(present, wanted, { prefixOf, resolve })
    const change = wanted.map(({ key }) => key).filter(key => !existing.includes(key))
    if (change.length === 0) return { existing }
    const last = all.at(-1) as PinRequest // there is a change
    if (before !== undefined && last.key !== '')
      requireRoom(last, { old: undefined, others: all.slice(0, -1), prefix: prefixOf(last.name) })
    if (before !== undefined && before.type !== pin.type) throw refused('the CID is pinned with another tracking method')
    const basis =
      before === undefined ? { ...pin, pinUpdate: null } : pin.mode === 'recursive' ? { ...before, ...depthOf(pin.mode) } : before
    const next = placed({ ...withRequests(basis, all), allocations: pin.allocations, version: 0 }, { before, candidates: candidates() })
    const isNew = scope !== undefined && ownRequests(present, scope.prefix).length === 0
    const addition = scope && additionOf({ cid, size }, { isNew, before, mode: next.mode })
    const operation: SingleChange = { type: 'pin', pin: next, basedOn: before?.version ?? 0, restored: { id, change } }
    return { prepared: { operation, before, addition }, existing }
  }

  /**
   * Has an operation agreed. While etcd is full it takes only deletions, so removals then skip the trash, unless their content must be held.
   * @param bytes the encoded operation
   */
  async agree(
    operation: PinOperation,
    { signal, bytes = encodeOperation(operation) }: Abortable & { readonly bytes?: Uint8Array }
  ): Promise<{ readonly index: number; readonly result: ReturnType<typeof decodeResult> }> {
    try {
      const { index, result: encoded } = await this.#parts.consensus.propose(bytes, { signal })
      const result = decodeResult(encoded)
      for (const [at, change] of (operation.type === 'several' ? operation.operations : [operation]).entries()) {
        const removed = this.#untrashed.get(change)
        if (removed && (result.status === 'several' ? result.outcomes[at] : result.status) === 'done')
          this.#parts.hooks().trash.onUntrashed(removed.count, removed.author)
      }
      return { index, result }
    } catch (error) {
      if (!isFault(error, 'overloaded') || !error.fault.isFull) throw error
      const changes = operation.type === 'several' ? operation.operations : operation.type === 'unpin' ? [operation] : []
      if (!changes.some(({ removal }) => removal)) throw error
      if (changes.some(({ removal }) => removal?.heldUntil))
        throw refused('etcd is full, so it cannot record the removal that flotilla.unpin_delay needs. "flotilla health" has the steps')
      const operations = changes.map(({ removal, ...change }) => {
        if (removal?.reason === 'removed') this.#untrashed.set(change, { count: removal.count, author: authorOfRemoval(removal) })
        return change
      })
      return this.agree(operation.type === 'several' ? { ...operation, operations } : (operations[0] as SingleChange), { signal }) // not empty
    }
  }

  /** @param holdersOf is called again if the pin was changed meanwhile. `undefined` leaves it as it is @returns whether it was changed */
  setHolders(cid: Cid, holdersOf: (pin: Pin) => readonly PeerId[] | undefined, { signal }: Abortable): Promise<boolean> {
    return this.#change<boolean>(cid, { signal, turn: undefined, isRemoval: false }, async before => {
      const allocations = before && holdersOf(before)
      if (before === undefined || allocations === undefined) return { operation: null, before, answer: () => false }
      return { operation: { type: 'pin', pin: withHolders(before, allocations), basedOn: before.version }, before, answer: () => true }
    })
  }

  /**
   * Removes requests that have expired by the clocks of a majority. The leader does this for all. If a change cannot be agreed now, the next
   * call tries again.
   *
   * @param options.prefix only from pins with an expired request under it, for a call that waits
   * @returns how many requests were removed
   */
  async expire({ prefix, signal }: Abortable & { readonly prefix?: string } = {}): Promise<number> {
    let gone = 0
    let left = prefix === undefined ? Number.POSITIVE_INFINITY : expiredMax
    const nowMs = this.#parts.agreedTimeMs()
    if (nowMs === null) return gone
    for await (const cid of this.#parts.pinset.expired(nowMs)) {
      signal?.throwIfAborted()
      if (left-- === 0) break
      const pin = await this.#parts.pinset.get(cid)
      const edit = pin && expired(pin, nowMs)
      if (pin === undefined || edit === undefined || ownRequests(edit.removed, prefix).length === 0) continue
      try {
        const { result } = await this.agree(this.#removal(pin, edit, { reason: 'expired' }), { signal })
        // After a conflict the next call decides again: the request may have been renewed.
        if (result.status === 'done') gone += edit.removed.length
      } catch (error) {
        if (error instanceof ClusterError) return gone
        throw error
      }
    }
    return gone
  }

  /** Reads the pin, decides, and has the change agreed. If the pin was changed in between, starts again. */
  async #change<Answer>(
    cid: Cid,
    call: Omit<Change<Answer>, 'decide'> & { readonly isMergeable?: boolean },
    decide: (before: Pin | undefined) => Promise<Decision<Answer>>
  ): Promise<Answer> {
    const { pinset, requireState } = this.#parts
    const { turn, signal } = call
    requireState()
    using locks = new DisposableStack()
    let isLocked = false
    /** The answer of a removal that can no longer fail as "not pinned", because the removals behind it are agreed. */
    let overtaken: (() => Answer) | undefined
    for (let attempt = 1; ; attempt++) {
      const outcome = await this.#attempt({
        ...call,
        decide: async () => {
          const decision = await decide(await pinset.get(cid))
          return attempt === 1 ? decision : { ...decision, onChecked: undefined }
        }
      })
      if (outcome.status === 'failed') {
        if (overtaken && isFault(outcome.error, 'not_pinned')) return overtaken()
        throw outcome.error
      }
      const { status, decision, index } = outcome
      if (status === 'done') return decision.answer(index)
      if (status === 'overtaken' && call.isRemoval) overtaken = () => decision.answer(index)
      if (attempt >= attemptsMax) throw tooManyConflicts(cid)
      // A batch is tried again as a whole, once. Only the first root of a call takes a lock, or two calls could wait for each other.
      if (isLocked || (attempt === 1 && turn?.isFirst === false)) continue
      await turn?.whenFirst()
      if (call.isMergeable) return await this.#merged.agree(cid, decide, { signal })
      locks.use(await this.#locks.lock(cid, { signal }))
      isLocked = true
    }
  }

  /** A change without a turn is a batch of its own. */
  async #attempt<Answer>(change: Change<Answer>): Promise<Outcome<Answer>> {
    const agree = (changes: readonly Change<Answer>[]) => agreeInOrder(this.#entryParts, changes)
    return change.turn ? change.turn.join(change, agree) : ((await agree([change]))[0] as Outcome<Answer>) // the first has one
  }

  #resolve(target: Cid | IpfsPath, { signal }: Abortable): Promise<Cid> | Cid {
    return isPath(target) ? this.#parts.resolve(target, { signal }) : target
  }

  /** The pin as the caller sees it. */
  #seen(pin: Pin, { scope }: Scoped): Pin | undefined {
    return scope === undefined ? pin : shareOf(pin, scope.prefix, this.#parts.time.passedMs(), this.#parts.isUnder)
  }

  #seenAsReplaced(pin: Pin, call: Scoped): Pin | undefined {
    if (call.scope === undefined) return pin
    const nowMs = this.#parts.time.passedMs()
    const seen = shareOf(pin, call.scope.prefix, nowMs, this.#parts.isUnder)
    if (seen) this.#unredacted.set(seen, unredactedShareOf(pin, call.scope.prefix, nowMs))
    return seen
  }

  /** The size that counts for a quota. It is looked up only for content that the owner does not have yet. @param earlier the estimate of a removed request */
  async #sizeOf(cid: Cid, { scope, signal, turn, ...call }: PinCall, earlier?: number): Promise<number | null> {
    const { pinset, hooks } = this.#parts
    if (scope === undefined || scope.bytesMax === null) return null
    const pin = await pinset.get(cid)
    const isOwn = pin !== undefined && ownRequests(requestsOf(pin), scope.prefix).length > 0
    const asked = call.pinUpdate ? (await pinset.get(call.pinUpdate))?.mode : call.mode
    const mode = pin?.mode === 'recursive' ? pin.mode : (asked ?? (isOwn && call.existing === 'renew' ? pin.mode : 'recursive'))
    // Kubo would fetch the root to measure it.
    await requireAllowed(hooks().denials, { cid, mode }, call)
    if (isOwn && mode === pin.mode) return null
    const estimate = () => hooks().quotas.sizeOf(scope, { cid, mode }, { earlier, signal })
    const size = await estimate()
    if (size !== null || turn?.isFirst !== false) return size
    // A pin of unknown size counts only once it is fetched, so a whole batch of them would pass the quota.
    await turn.whenFirst()
    return estimate()
  }

  async #preparePin(
    cid: Cid,
    call: UploadCall & OfOwner,
    { before, size }: { before: Pin | undefined; size: number | null }
  ): Promise<Prepared> {
    const { pinUpdate, scope, service, rollBackTo } = call
    const { prefixOf, hooks, time } = this.#parts
    const { denials, versions } = hooks()
    if (rollBackTo !== undefined) {
      const edit = rolledBack(this.#unredacted.get(rollBackTo) ?? rollBackTo, call, { before, prefixOf })
      return { operation: this.#without({ ...(before as Pin), ...depthOf(edit.mode) }, edit), before } // there is one, or `rolledBack` throws
    }
    if (call.sparesCustomers && scope === undefined && service?.replaces) await this.#requireNoCustomer(service.replaces)
    const source = pinUpdate ? await this.#source(pinUpdate, call) : undefined
    const defaults = { min: this.#settings.replicationMin, max: this.#settings.replicationMax }
    const wallMs = this.#parts.clock.wallMs()
    const edit = pinned(call, { cid, before, source, time, wallMs, defaults, size, prefixOf, isListed: versions.isListed })
    if (denials.hasRules) await requireAllowed(denials, { cid, mode: edit.mode }, call)
    const inherited = await this.#inheritedChoice(edit.request, call)
    const hasFewerCopies = before !== undefined && isLowered(before.replicationMax, combinedFactors(edit.requests).replicationMax)
    const complete = hasFewerCopies ? await this.#parts.completeHolders(before) : undefined
    const operation = {
      type: 'pin',
      pin: this.#compose(cid, call, { edit, before, source, inherited, complete }),
      basedOn: before?.version ?? 0
    } as const
    const addition =
      scope && additionOf({ cid, size, replaces: pinUpdate ?? service?.replaces?.cid, drops: service?.drops }, { ...edit, before })
    return { operation, before, addition }
  }

  async #requireNoCustomer({ cid, key }: { readonly cid: Cid; readonly key: string }): Promise<void> {
    const pin = await this.#parts.pinset.get(cid)
    const request = pin && requestsOf(pin).find(one => one.key === key)
    if (request) requireNoCustomer(request, this.#parts.prefixOf)
  }

  /** The choice of peers that `request` takes over from the version before it. */
  async #inheritedChoice(
    request: PinRequest,
    { pinUpdate, service, previousVersion, chosenPeers }: PinCall
  ): Promise<PeerChoice | undefined> {
    if (chosenPeers?.length) return { peers: chosenPeers }
    const cid = pinUpdate ?? service?.replaces?.cid ?? previousVersion
    const previous = cid && (await this.#parts.pinset.get(cid))
    return previous && inheritedChoice(previous, request, this.#parts.prefixOf)
  }

  #compose(cid: Cid, call: UploadCall & OfOwner, { edit, before, source, inherited, complete }: Composition): Pin {
    // The link keeps the copies of the old version, so it is set whoever else has pinned the CID, and outlasts a repeated pin.
    const pinUpdate = call.replaces ?? call.pinUpdate ?? before?.pinUpdate ?? null
    const given = call.userAllocations ?? []
    // Each choice is a group in the index, so only members count, in one order.
    const named = given.length > 0 && call.isPlacedByHand !== false ? this.#membersAmong(given) : undefined
    const customer = call.owner === undefined ? call.scope?.prefix : undefined
    const { requests, isAccepted: isPlaced } = withChoice(edit, { named, customer, before, inherited, prefixOf: this.#parts.prefixOf })
    const userAllocations = isPlaced || (edit.mayPlace && named === undefined) ? given : []
    const chosenBefore = chosenPeersOf(before ?? newPin)
    const metadata = withChosenPeers(newPin.metadata, chosenBefore)
    const pin = withRequests({ ...newPin, cid, ...depthOf(edit.mode), pinUpdate, metadata }, requests)
    const chosen = chosenPeersOf(pin)
    const { replicationMin: min, replicationMax: max } = pin
    if (edit.replicationMax === -1 && edit.replicationMin > 0) requirePeers({ min: edit.replicationMin, max }, this.#parts.candidates())
    // A pin on every peer needs no allocation.
    if (min === -1) return pin
    const candidates = this.#parts.candidates()
    const holders = allocate({
      cid: call.placedBy ?? cid,
      // A call does not fail because another owner asks for more copies than are possible now. The leader adds holders later.
      replicationMin: edit.replicationMin,
      replicationMax: max,
      // The holders of the source have most of the blocks already.
      current: (before ?? source)?.allocations ?? [],
      // Holders that a new pin takes over from its source must be alive.
      isUnchanged: before !== undefined && before.replicationMin === min && before.replicationMax === max,
      previousMax: before?.replicationMax,
      complete,
      chosen,
      // An uploaded pin has its content on this peer already, so a copy here costs nothing.
      preferred: [
        ...(isPlaced ? [] : chosen),
        ...userAllocations,
        ...(call.isUploaded ? [this.#parts.self, ...this.#parts.uploads.receiversOf(cid)] : [])
      ],
      candidates
    })
    // A call that repeats the choice must not take off the holder that stands in for an absent one.
    const isRepeated = chosen.join() === chosenBefore.join() && userAllocations.every(id => holders.includes(id))
    const isMoved = before !== undefined && userAllocations.length > 0 && !isRepeated
    return { ...pin, allocations: isMoved ? moveTo(userAllocations, holders, { replicationMax: max, candidates }) : holders }
  }

  #membersAmong(peers: readonly PeerId[]): readonly PeerId[] {
    const members = this.#parts.candidates().map(({ id }) => id)
    return members.filter(id => peers.includes(id)).sort()
  }

  /** The operation that leaves a pin with the requests of `edit`. It never fails for lack of peers. */
  #removal(before: Pin, edit: Edit, cause: RemovalCause): SingleChange {
    const removal = this.#parts.hooks().trash.removalOf(before, edit, cause)
    const operation = this.#without(before, edit, removal)
    const count = removal === undefined && cause.reason === 'removed' ? edit.removed.filter(request => !isStaged(request)).length : 0
    if (count > 0) this.#untrashed.set(operation, { count, author: cause.author })
    return operation
  }

  #without(before: Pin, edit: Edit, removal?: Removal): SingleChange {
    const common = { basedOn: before.version, ...(removal && { removal }) }
    if (edit.requests.length === 0) return { type: 'unpin', cid: before.cid, ...common }
    const basis = { ...before, version: 0 }
    const requests = keepingOperatorChoice(edit)
    const pin = withRequests(basis, requests)
    if (pin.replicationMin === before.replicationMin && pin.replicationMax === before.replicationMax) return { type: 'pin', pin, ...common }
    try {
      return { type: 'pin', pin: placed(pin, { before, candidates: this.#parts.candidates() }), ...common }
    } catch (error) {
      if (!isFault(error, 'not_enough_peers')) throw error
      return { type: 'pin', pin: withRequests(basis, requests, before), ...common }
    }
  }

  /** The pin whose options an update copies (`pinUpdate`). */
  async #source(cid: Cid, view: Scoped): Promise<Pin> {
    const pin = await this.#parts.pinset.get(cid)
    const seen = pin && this.#seen(pin, view)
    if (seen === undefined) throw notPinned(cid)
    if (seen.type !== 'pin') throw refused('this pin type cannot be updated')
    return seen
  }
}

interface Composition extends Pick<PinContext, 'before' | 'source'> {
  readonly edit: PinEdit
  readonly inherited: PeerChoice | undefined
  readonly complete: readonly PeerId[] | undefined
}

const newPin: Omit<Pin, 'cid' | 'mode' | 'maxDepth'> = {
  type: 'pin',
  name: '',
  replicationMin: 0,
  replicationMax: 0,
  allocations: [],
  expireAt: null,
  metadata: {},
  pinUpdate: null,
  origins: [],
  reference: null,
  shardSize: 0,
  timestamp: 0,
  version: 0
}

/** @throws ClusterError `refused`, with the path of the denied file if the call knows it */
async function requireAllowed(denials: DenialHook, content: Pick<Pin, 'cid' | 'mode'>, { uploadedPaths }: PinCall): Promise<void> {
  const [denied, path] = (denials.hasRules && uploadedPaths?.entries().find(([cid]) => denials.isDenied(cid))) || []
  const refusal = denied && (await denials.refusalOf(content, denied))
  if (refusal) throw new ClusterError(refusal.fault, `${refusal.message}: remove ${JSON.stringify(path)} from the site`)
  await denials.requireAllowed(content)
}

function depthOf(mode: Pin['mode']): Pick<Pin, 'mode' | 'maxDepth'> {
  return { mode, maxDepth: mode === 'direct' ? 0 : -1 }
}

/** What counts for the quotas of an owner: a CID that it did not have, or the content below a direct pin that it had. */
function additionOf(
  addition: Addition,
  { isNew, before, mode }: Pick<PinEdit, 'isNew' | 'mode'> & Pick<Prepared, 'before'>
): Addition | undefined {
  return isNew
    ? addition
    : before?.mode === 'direct' && mode === 'recursive'
      ? { ...addition, replaces: addition.cid, drops: undefined }
      : undefined
}
