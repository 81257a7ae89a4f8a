/**
 * What must hold, judged by what is really in the Kubos and in the log, and never by the records of a peer.
 *
 * A peer can only act on what it has seen a moment ago. So a decision is right if it was right at some time within {@link Invariants.#evidenceMs}
 * before it took effect. What other peers have removed in that time is no excuse: two peers must not both rely on each other's copy.
 */
import type { PinChange } from '../../cluster/state/draft.ts'
import type { RestoreOutcome } from '../../src/api/trash.ts'
import type { Cid, PeerId, Pin, PinMode, PinStatus } from '../../src/types.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import type { Call, KuboPin, ModelKubo } from '../support/kubo-model/model-kubo.ts'
import { blocksByCid, contents } from './content.ts'
import { epochMs, type Member, requestTimeoutMs } from './member.ts'
import type { Fault } from './plan.ts'
import type { World } from './world.ts'

export type Invariant =
  | 'the last good copy is never removed'
  | 'no copy is removed below the minimum'
  | 'a move never takes a pin below its minimum'
  | 'automatic balances even out the disks, and end'
  | 'a balance ends, and leaves no move half done'
  | 'garbage collection takes nothing that a pin waits for'
  | 'a removed peer takes no last copy along'
  | 'a removed peer leaves its Kubo alone'
  | 'an old version stays until the new one has its copies'
  | 'an old version does not stay for ever'
  | 'manual pins survive'
  | 'a pin ends only if it is unpinned or has expired'
  | 'pinned is true'
  | 'a bad block is replaced'
  | 'only wanted blocks are fetched'
  | 'held content is never removed'
  | 'after the hold ends, the copies go'
  | 'a restore tells the truth about content'
  | 'a removed pin can be restored for a day'
  | 'every pin reaches its copies'
  | 'the kubos are connected again'
  | 'a pin completes if enough members are healthy'
  | 'copies leave a broken member'
  | 'copies move a bounded number of times'
  | 'a broken member is named, and gets no new pins'
  | 'copies are in the places that were asked for'
  | 'a region that returns keeps its copies'
  | 'the status says what can fail'
  | 'a tool that waits for readiness loses no content'
  | 'every peer becomes ready'
  | 'a replacement can be undone'
  | 'small disks keep taking pins'
  | 'small uploads keep working'
  | 'work is not repeated'
  | 'garbage is collected'
  | 'an automatic collection takes nothing that a program counts on'
  | 'the list of a collection does not stay pinned'
  | 'no unexpected error'

/** A read barrier, and some calls. */
const promptEvidenceMs = 2_000
/** The same while calls may run into their time limits. */
const slowEvidenceMs = 3 * requestTimeoutMs
/** Until the peer has looked up an upload, if nothing is slow. */
const uploadMs = 6_000
/** docs/reference/pins.md: lists notice a pin that was removed in Kubo within a minute. */
const recordsMs = 60_000
/** Until an unpin that has interrupted a fetch is repeated. */
const interruptedMs = 10_000
const delaying: readonly Fault[] = ['freeze kubo', 'slow kubo', 'slow link']
const modes = ['recursive', 'direct'] as const

/** Something that is true for a while, such as "this Kubo has a good copy". Times are those of the simulation. */
class Fact {
  isTrue = false
  /** When it last became true. */
  sinceMs = 0
  #endedMs = Number.NEGATIVE_INFINITY
  /** When a fault or a person last ended it. */
  brokenMs = Number.NEGATIVE_INFINITY

  set(isTrue: boolean, nowMs: number, { isByPeer = false } = {}): void {
    if (!this.isTrue && isTrue) this.sinceMs = nowMs
    if (this.isTrue && !isTrue) this.#endedMs = nowMs
    if (this.isTrue && !isTrue && !isByPeer) this.brokenMs = nowMs
    this.isTrue = isTrue
  }

  wasTrueSince(ms: number): boolean {
    return this.isTrue || this.#endedMs >= ms
  }

  /** Whether it is true, or a peer that looked at `ms` may believe so. */
  seemsTrueSince(ms: number): boolean {
    return this.isTrue || (this.brokenMs >= ms && this.brokenMs > Number.NEGATIVE_INFINITY)
  }
}

/** One content in one Kubo. Facts are by the mode of the agreed pin: a recursive pin also serves for a direct one. */
class Copy {
  readonly listed = { recursive: new Fact(), direct: new Fact() }
  /** Listed, and all blocks can be read. */
  readonly good = { recursive: new Fact(), direct: new Fact() }
  /** All blocks can be read, with or without a pin. */
  readonly present = { recursive: new Fact(), direct: new Fact() }
  manual: (KuboPin & { readonly sinceMs: number; readonly isAfterUpload: boolean }) | null = null
  /** When peers have asked Kubo for this pin. */
  readonly lookupsMs: number[] = []
  uploadedMs: number | null = null
}

export class Invariants {
  /** Set while only a balance and repairs change the holders of pins. */
  balancingSinceMs: number | null = null
  /** A member that is down without a fault of `faults.ts`. A repair may take it off a pin. */
  absent: PeerId | null = null
  /** Set once the new versions have made no progress for so long that their old ones may go. */
  areUpdatesAbandoned = false
  readonly #world: World
  readonly #copies = new Map<string, Copy>()
  /** All versions of each pin, the oldest first. `undefined` stands for none. */
  readonly #history = new Map<Cid, { readonly atMs: number; readonly pin: Pin | undefined }[]>()
  /** The same with the holds, after each entry. */
  readonly #holds = new Map<Cid, { readonly atMs: number; readonly pin: Pin | undefined; readonly isHeld: boolean }[]>()
  readonly #unpinning: Cid[] = []
  /** When the garbage collections that run were asked for. */
  readonly #collectionsMs: number[] = []
  readonly #faults: { readonly fault: Fault; readonly beganMs: number; endMs: number }[] = []
  readonly #removedMs = new Map<string, number>()

  constructor(world: World) {
    this.#world = world
  }

  // ---- what happens ----

  faultBegins(fault: Fault): Disposable {
    const lasting = { fault, beganMs: this.#nowMs, endMs: Number.POSITIVE_INFINITY }
    this.#faults.push(lasting)
    return { [Symbol.dispose]: () => (lasting.endMs = this.#nowMs) }
  }

  pinnedByHand(kubo: ModelKubo, { cid }: Block): void {
    const pin = kubo.pins.get(cid)
    const copy = this.#copy(kubo, cid)
    const isAfterUpload = copy.uploadedMs !== null && copy.uploadedMs >= this.#nowMs - Math.max(uploadMs, this.#evidenceMs)
    if (pin) copy.manual = { ...pin, sinceMs: this.#nowMs, isAfterUpload }
  }

  isManual(kubo: ModelKubo, { cid }: Block): boolean {
    return this.#copy(kubo, cid).manual !== null
  }

  hasJustLostUnnamedPin({ cid }: Block): boolean {
    const [before, last] = this.#history.get(cid)?.slice(-2) ?? []
    return before?.pin?.name === '' && last !== undefined && last.atMs >= this.#nowMs - interruptedMs
  }

  /** Until its next sweep, the peer takes a held copy that was removed by hand for present. */
  hasJustLostHeldCopy(kubo: ModelKubo, { cid }: Block): boolean {
    return this.#world.log.isHeld(cid) && this.#copy(kubo, cid).listed.direct.seemsTrueSince(this.#nowMs - recordsMs)
  }

  uploaded(kubo: ModelKubo, { cid }: Block): void {
    this.#copy(kubo, cid).uploadedMs = this.#nowMs
  }

  kuboAnswered(kubo: ModelKubo, path: string): void {
    const [, cid] = /^pin\/ls\?arg=(\w+)/.exec(path) ?? []
    if (cid !== undefined) this.#copy(kubo, cid as Cid).lookupsMs.push(this.#nowMs)
  }

  async whileUnpinning(cid: Cid, call: Promise<unknown>): Promise<void> {
    this.#unpinning.push(cid)
    await call.finally(() => this.#unpinning.splice(this.#unpinning.indexOf(cid), 1))
  }

  async whileCollecting(call: Promise<unknown>): Promise<void> {
    this.#collectionsMs.push(this.#nowMs)
    await call
  }

  committed(changes: readonly PinChange[]): void {
    for (const { cid, before, after, index } of changes) {
      const text = after ? `${after.mode} '${after.name}' min ${after.replicationMin} on ${after.allocations.join() || 'all'}` : 'unpinned'
      this.#world.note(`agreed ${index}: ${cid} ${text}${after?.expireAt ? ` until ${(after.expireAt - epochMs) / 1_000}` : ''}`)
      this.#history.set(cid, [...(this.#history.get(cid) ?? []), { atMs: this.#nowMs, pin: after }])
      if (this.balancingSinceMs !== null && before && after) this.#checkMove(before, after)
      if (after || this.#unpinning.includes(cid)) continue
      this.#world.count('expiries')
      if ((before?.expireAt ?? Number.POSITIVE_INFINITY) > epochMs + this.#nowMs)
        this.#world.fail('a pin ends only if it is unpinned or has expired', `${cid} has ended`)
    }
  }

  /** How often a pin has changed since `sinceMs`. */
  changesOf(cid: Cid, sinceMs: number): number {
    return this.#history.get(cid)?.filter(({ atMs }) => atMs > sinceMs).length ?? 0
  }

  applied(cids: ReadonlySet<Cid>): void {
    const { log } = this.#world
    for (const cid of cids) {
      const [history = [], isHeld] = [this.#holds.get(cid), log.isHeld(cid)]
      if (isHeld !== (history.at(-1)?.isHeld ?? false)) {
        this.#world.note(`agreed: ${cid} is ${isHeld ? 'held' : 'released'}`)
        this.#world.count(isHeld ? 'holds' : 'ended holds')
      }
      this.#holds.set(cid, [...history, { atMs: this.#nowMs, pin: log.pins.get(cid), isHeld }])
    }
  }

  kuboChanged(kubo: ModelKubo, call: Call | null): void {
    const byPeer = call?.peer ? call : null
    // An interrupted `pin/add` drops an existing pin. A second peer on that Kubo cannot know, as with a removal by hand.
    const isShared = this.#world.plan.isKuboShared && kubo === this.#world.members[0]?.kubo
    const cause = { isByPeer: byPeer !== null && !(isShared && byPeer.command === 'pin/add') }
    for (const content of contents) {
      const { cid } = content
      const copy = this.#copy(kubo, cid)
      const pin = kubo.pins.get(cid) ?? kubo.suspendedPins.get(cid)
      if (pin === undefined && !copy.listed.direct.isTrue && !copy.present.direct.isTrue && !kubo.blocks.has(cid)) continue
      this.#checkManualPin(kubo, cid, pin, byPeer)
      for (const mode of modes) {
        const [wasListed, wasGood, wasPresent] = [copy.listed[mode].isTrue, copy.good[mode].isTrue, copy.present[mode].isTrue]
        const isListed = pin !== undefined && (mode === 'direct' || pin.mode === 'recursive')
        const isPresent = (mode === 'direct' ? [content] : blocksOf(content)).every(block => kubo.canRead(block))
        copy.listed[mode].set(isListed, this.#nowMs, cause)
        copy.present[mode].set(isPresent, this.#nowMs, cause)
        copy.good[mode].set(isListed && isPresent, this.#nowMs, cause)
        if (byPeer === null) continue
        if (wasListed !== isListed) this.#checkMember(byPeer, cid)
        if (wasGood && !isListed) this.#checkHold(kubo, cid, byPeer)
        if (wasGood && !isListed) this.#checkRemoval(kubo, cid, mode, byPeer)
        if (wasGood && !isListed && mode === 'recursive') this.#checkOldVersion(kubo, cid, byPeer)
        if (wasPresent && !isPresent) this.#checkCollection(kubo, cid, mode, byPeer)
      }
    }
  }

  // ---- removals ----

  #checkRemoval(kubo: ModelKubo, cid: Cid, mode: PinMode, { peer, command, receivedMs }: Call): void {
    const sinceMs = receivedMs - this.#evidenceMs
    const versions = this.#versionsSince(cid, sinceMs, mode)
    if (versions === null) return
    this.#world.count('removals of copies of agreed pins')
    const others = this.#world.kubos.filter(other => other !== kubo && this.#copy(other, cid).good[mode].seemsTrueSince(sinceMs)).length
    const minimum = Math.min(...versions.map(({ replicationMin }) => replicationMin))
    const what = `${command} of ${peer} has removed ${cid} from ${kubo.id}`
    if (others === 0) this.#world.fail('the last good copy is never removed', what)
    else if (others < minimum) this.#world.fail('no copy is removed below the minimum', `${what}, which leaves ${others} of ${minimum}`)
  }

  /** Each later version that is agreed must have its minimum of copies, unless this Kubo has that version or one on the way to it. */
  #checkOldVersion(kubo: ModelKubo, old: Cid, { peer, command, receivedMs }: Call): void {
    const { log, kubos } = this.#world
    const sinceMs = receivedMs - this.#evidenceMs
    if (this.areUpdatesAbandoned || log.pins.has(old)) return
    const has = (one: ModelKubo, cid: Cid): boolean => this.#copy(one, cid).good.recursive.seemsTrueSince(sinceMs)
    const chain = new Set([old])
    for (const from of chain)
      for (const [cid, history] of this.#history) {
        if (!history.some(({ pin }) => pin?.pinUpdate === from) || has(kubo, cid)) continue
        const pin = log.pins.get(cid)
        const copies = kubos.filter(one => has(one, cid)).length
        if (pin === undefined) chain.add(cid)
        else if (copies < Math.max(1, pin.replicationMin))
          this.#world.fail(
            'an old version stays until the new one has its copies',
            `${command} of ${peer} has removed ${old} from ${kubo.id}, while ${cid} has ${copies} copies`
          )
      }
  }

  /** The holders that remain have the minimum of copies, or as many as there were. The old holder may remove its copy much later. */
  #checkMove(before: Pin, after: Pin): void {
    if (before.allocations.every(id => id === this.absent || after.allocations.includes(id))) return
    // A repair replaces a lost holder at once. Its absence is noticed a little earlier than the delay says.
    const { repinDelayMs } = this.#world.plan
    const recent = this.#faults.filter(({ endMs }) => endMs >= (this.balancingSinceMs ?? 0))
    if (recent.reduce((sum, { beganMs, endMs }) => sum + Math.min(endMs, this.#nowMs) - beganMs, 0) >= repinDelayMs - 5_000) return
    this.#world.count('holders removed by a balance')
    const { cid, mode, replicationMin } = after
    const has = (kubo: ModelKubo) => this.#copy(kubo, cid).listed[mode].seemsTrueSince(this.#nowMs - this.#evidenceMs)
    const copiesOf = (pin: Pin) => new Set(this.#holdersOf(pin).flatMap(({ kubo }) => (has(kubo) ? kubo : []))).size
    if (copiesOf(after) < Math.min(replicationMin, copiesOf(before)))
      this.#world.fail(
        'a move never takes a pin below its minimum',
        `the holders of ${cid} have ${copiesOf(after)} of ${replicationMin} copies`
      )
  }

  /** The only excuse is a recent moment at which the CID was neither held nor allocated to this Kubo. */
  #checkHold(kubo: ModelKubo, cid: Cid, { peer, command, receivedMs }: Call): void {
    const isHolder = (pin: Pin) => pin.allocations.length === 0 || pin.allocations.some(id => id === peer)
    const states = this.#holdsSince(cid, receivedMs - this.#evidenceMs)
    if (states?.at(-1)?.isHeld && states.every(({ pin, isHeld }) => isHeld || (pin && isHolder(pin))))
      this.#world.fail('held content is never removed', `${command} of ${peer} has removed ${cid} from ${kubo.id}`)
    // Without other copies, the time before the hold is no excuse either.
    else if (
      states?.at(-1)?.isHeld &&
      states.every(({ pin, isHeld }) => isHeld || pin) &&
      !this.#hasOtherCopy(kubo, cid, 'direct', receivedMs - this.#evidenceMs)
    )
      this.#world.fail('held content is never removed', `${command} of ${peer} has removed the last copy of ${cid} from ${kubo.id}`)
  }

  #hasOtherCopy(kubo: ModelKubo, cid: Cid, mode: PinMode, sinceMs: number): boolean {
    return this.#world.kubos.some(other => other !== kubo && this.#copy(other, cid).listed[mode].seemsTrueSince(sinceMs))
  }

  /** Blocks without a pin are garbage once a holder has had its copy, and also if another Kubo still has them. */
  #checkCollection(kubo: ModelKubo, cid: Cid, mode: PinMode, { peer, receivedMs }: Call): void {
    const askedMs = this.#collectionsMs.find(ms => ms >= receivedMs - slowEvidenceMs) ?? 0
    const copies = this.#world.kubos.map(one => this.#copy(one, cid))
    if (this.#versionsSince(cid, askedMs, mode) === null || this.#copy(kubo, cid).present[mode].sinceMs > askedMs) return
    const agreedMs = this.#history.get(cid)?.findLast(({ pin }) => pin === undefined)?.atMs ?? 0
    if (copies.some(({ listed, present }) => present[mode].isTrue || listed[mode].seemsTrueSince(agreedMs - recordsMs))) return
    this.#world.fail('garbage collection takes nothing that a pin waits for', `repo/gc of ${peer} has removed ${cid} from ${kubo.id}`)
  }

  #checkManualPin(kubo: ModelKubo, cid: Cid, pin: KuboPin | undefined, call: Call | null): void {
    const copy = this.#copy(kubo, cid)
    const { manual } = copy
    // The cluster may make a direct pin recursive.
    if (manual === null || (pin?.name === manual.name && (pin.mode === manual.mode || pin.mode === 'recursive'))) return
    copy.manual = null
    if (call === null) return
    // docs/reference/pins.md admits this: it was made between an upload and the peer's lookup, or between that and the peer's call.
    const sinceMs = call.receivedMs - this.#evidenceMs
    const isRace = manual.isAfterUpload || copy.lookupsMs.some(ms => ms >= sinceMs && ms <= manual.sinceMs)
    if (isRace) this.#world.count('manual pins lost in the admitted race')
    else this.#world.fail('manual pins survive', `${call.command} of ${call.peer} has ${pin ? 'renamed' : 'removed'} ${cid} in ${kubo.id}`)
  }

  #checkMember({ peer, command, receivedMs }: Call, cid: Cid): void {
    const removedMs = this.#removedMs.get(peer ?? '')
    if (removedMs !== undefined && receivedMs > removedMs + this.#evidenceMs && command === 'pin/rm')
      this.#world.fail('a removed peer leaves its Kubo alone', `${command} of ${peer} has changed ${cid}`)
  }

  /**
   * docs/reference/guarantees.md does not promise that the other copies are read before a peer is removed, so a listed one is enough.
   * @returns the check for the moment at which the removal has succeeded
   */
  removalBegins({ id, kubo }: Member, { force }: { readonly force: boolean }): () => void {
    const beganMs = this.#nowMs
    return () => {
      this.#removedMs.set(id, this.#nowMs)
      if (force) return
      const { pins, held } = this.#world.log
      const sinceMs = beganMs - this.#evidenceMs
      const needed = [
        ...pins.values().filter(({ cid, mode }) => this.#versionsSince(cid, sinceMs, mode) !== null),
        ...held.values().filter(({ cid }) => this.#holdsSince(cid, sinceMs)?.every(({ pin, isHeld }) => isHeld && pin === undefined))
      ]
      for (const { cid, mode } of needed) {
        const own = this.#copy(kubo, cid).good[mode]
        if (own.isTrue && own.sinceMs <= beganMs && !this.#hasOtherCopy(kubo, cid, mode, beganMs))
          this.#world.fail('a removed peer takes no last copy along', `only ${kubo.id} of ${id} has ${cid}`)
      }
    }
  }

  // ---- status ----

  /**
   * @param basis what the answer rests on: the `records` of the peers, a question to each `kubo`, or a read of all `blocks`
   * @returns the check for the answer
   */
  statusAsked(basis: 'records' | 'kubo' | 'blocks'): (status: PinStatus) => void {
    const askedMs = this.#nowMs
    return ({ cid, peers }) => {
      // A peer that is behind answers for an earlier version, and a list mixes moments.
      const isStable = this.#history.get(cid)?.every(({ atMs }) => atMs < askedMs)
      if (basis === 'records' && !isStable) return
      const mode = this.#history.get(cid)?.some(({ pin }) => pin?.mode === 'direct') ? 'direct' : 'recursive'
      for (const [id, { status }] of peers) {
        if (status !== 'pinned') continue
        this.#world.count(`pinned by ${basis}`)
        const member = this.#member(id)
        const { listed, good } = this.#copy(member.kubo, cid)
        const isListed = listed[mode].wasTrueSince(askedMs) || (basis === 'records' && this.#mayBeRecorded(member, listed[mode], askedMs))
        if (!isListed)
          this.#world.fail('pinned is true', `${cid} is shown as pinned on ${id} by its ${basis}, but ${member.kubo.id} has no pin`)
        // If Kubo or the peer does not answer the check, the status stays as it was.
        if (basis === 'blocks' && !good[mode].wasTrueSince(askedMs) && !this.#hadFault(askedMs, fault => fault !== 'move file'))
          this.#world.fail(
            'pinned is true',
            `${cid} is shown as pinned on ${id} after a check, but ${member.kubo.id} cannot read all blocks`
          )
      }
    }
  }

  /** @returns the check for the moment at which the wait says that the pin has its minimum of copies */
  waitBegins({ cid }: Block): () => void {
    const askedMs = this.#nowMs
    return () => {
      const versions = (this.#history.get(cid) ?? []).flatMap(({ atMs, pin }) => (pin && atMs >= askedMs ? pin : []))
      const minimum = Math.max(1, Math.min(...versions.map(({ replicationMin }) => replicationMin)))
      const has = (member: Member) => {
        const { direct } = this.#copy(member.kubo, cid).listed
        return direct.wasTrueSince(askedMs) || this.#mayBeRecorded(member, direct, askedMs)
      }
      const copies = new Set(this.#world.members.filter(has).map(({ kubo }) => kubo)).size
      if (copies < minimum) this.#world.fail('pinned is true', `the wait for ${cid} has ended with ${copies} of ${minimum} copies`)
    }
  }

  /** @returns the check for each outcome */
  restoreBegins(): (outcome: RestoreOutcome) => void {
    const askedMs = this.#nowMs
    return ({ request: { cid }, content }) => {
      const { members, log } = this.#world
      const mode = this.#history.get(cid)?.some(({ pin }) => pin?.mode === 'direct') ? 'direct' : 'recursive'
      const wasThere = members.some(({ kubo }) => this.#copy(kubo, cid).present[mode].wasTrueSince(askedMs))
      const facts = members.filter(({ id }) => log.isMember(id)).map(({ kubo }) => this.#copy(kubo, cid).present.recursive)
      const hasStayed = facts.some(({ isTrue, sinceMs }) => isTrue && sinceMs < askedMs)
      if (content !== null) this.#world.count(`restored as ${content}`)
      if (content === 'present' ? !wasThere : content === 'gone' && hasStayed)
        this.#world.fail('a restore tells the truth about content', `${cid} is said to be ${content}`)
    }
  }

  /** Whether a pin was removed by hand, and the peer has not had a minute without faults to notice it. */
  #mayBeRecorded({ startedMs }: Member, listed: Fact, askedMs: number): boolean {
    const sinceMs = askedMs - recordsMs
    return listed.seemsTrueSince(startedMs > sinceMs || this.#hadFault(sinceMs, fault => fault !== 'move file') ? 0 : sinceMs)
  }

  // ---- the end ----

  /** A copy that is missing or surplus. `null` if there is none. */
  difference(): string | null {
    const { log } = this.#world
    for (const pin of log.pins.values()) {
      const { cid, mode, replicationMin, allocations } = pin
      const kubos = new Set(this.#holdersOf(pin).map(({ kubo }) => kubo))
      if (kubos.size < replicationMin || allocations.some(id => !log.isMember(id))) return `${cid} has the holders ${allocations.join()}`
      for (const kubo of kubos) if (!this.#copy(kubo, cid).good[mode].isTrue) return `${kubo.id} lacks ${cid}`
    }
    return this.surplus()
  }

  /** A copy that is neither allocated nor held. @param options.isUnpinned only of CIDs that were held, and have no pin */
  surplus({ isUnpinned = false } = {}): string | null {
    const { log, members, plan } = this.#world
    for (const { kubo } of members.filter(({ id }) => log.isMember(id))) {
      // Each of two peers on one Kubo takes the pins of the other for manual ones.
      if (plan.isKuboShared && kubo === members[0]?.kubo) continue
      for (const cid of kubo.pins.keys()) {
        if (log.isHeld(cid) || (isUnpinned && (log.pins.has(cid) || !this.#holds.get(cid)?.at(-2)?.isHeld))) continue
        const { manual } = this.#copy(kubo, cid)
        if (manual !== null || this.#holdersOf(log.pins.get(cid)).some(holder => holder.kubo === kubo)) continue
        return `${kubo.id} still has ${cid}`
      }
    }
    return null
  }

  #holdersOf(pin: Pin | undefined): readonly Member[] {
    const { log, members } = this.#world
    return members.filter(({ id }) => pin && log.isMember(id) && (pin.allocations.length === 0 || pin.allocations.includes(id)))
  }

  // ---- history ----

  get #nowMs(): number {
    return this.#world.agenda.now
  }

  /** How old the answers may be on which a peer acts. */
  get #evidenceMs(): number {
    const isSlow = this.#hadFault(this.#nowMs - slowEvidenceMs, fault => delaying.includes(fault))
    return isSlow ? slowEvidenceMs : promptEvidenceMs
  }

  #hadFault(sinceMs: number, isMeant: (fault: Fault) => boolean): boolean {
    return this.#faults.some(({ fault, endMs }) => endMs >= sinceMs && isMeant(fault))
  }

  /** The versions of a pin from `sinceMs` on. `null` unless it has existed all that time, with this mode. */
  #versionsSince(cid: Cid, sinceMs: number, mode: PinMode): readonly Pin[] | null {
    const history = this.#history.get(cid) ?? []
    const first = history.findLastIndex(({ atMs }) => atMs <= sinceMs)
    const versions = history.slice(first).map(({ pin }) => pin)
    return first >= 0 && versions.every((pin): pin is Pin => pin?.mode === mode) ? versions : null
  }

  /** The states of a CID from `sinceMs` on. `undefined` if it was not known then. */
  #holdsSince(cid: Cid, sinceMs: number) {
    const history = this.#holds.get(cid) ?? []
    const first = history.findLastIndex(({ atMs }) => atMs <= sinceMs)
    return first < 0 ? undefined : history.slice(first)
  }

  #member(id: PeerId): Member {
    return this.#world.members.find(member => member.id === id) as Member // statuses name only peers of this world
  }

  #copy({ id }: ModelKubo, cid: Cid): Copy {
    const name = `${id} ${blocksByCid.get(cid)?.name}`
    const copy = this.#copies.get(name) ?? new Copy()
    this.#copies.set(name, copy)
    return copy
  }
}
