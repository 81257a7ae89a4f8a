/** One followed list: decides which of its pins this follower holds. If the publisher is down or sends invalid data, nothing changes. */
import { inflateRawSync } from 'node:zlib'
import { messageOf } from '../../../../src/errors.ts'
import type { Abortable } from '../../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../../src/types.ts'
import type { Kubo } from '../../../kubo/kubo.ts'
import type { KuboTracker } from '../../../tracker/tracker.ts'
import { keyOfCid } from '../format/list-format.ts'
import { type Reply, readCopies, reportPinsMax } from '../format/messages.ts'
import type { PinList, ReadBlock } from '../format/pin-list.ts'
import { budget, Round } from '../format/share.ts'
import type { ChosenPin } from './chosen-pins.ts'
import { Exceptions } from './exceptions.ts'
import { type FollowStatus, isWithin, type NotHeld, type NotHeldReason } from './follow.ts'
import type { Sources } from './sources.ts'
import { Subscription, type SubscriptionParts } from './subscription.ts'
import { Successors } from './successors.ts'
import { excessOf, expiryOf, notHeldOf, type Pins, usageOf } from './usage.ts'

export interface FollowedListParts extends Omit<SubscriptionParts, 'capacity' | 'onList'> {
  readonly kubo: Pick<Kubo, 'blocks' | 'links'>
  readonly sources: Pick<Sources, 'connect' | 'release'>
  readonly tracker: Pick<KuboTracker, 'want' | 'release' | 'status'>
  /** Bytes that Kubo can still store. `null` while unknown. */
  readonly freeBytes: () => number | null
  readonly random: () => number
}

/** The usual time between two polls of the publisher. */
const pollMs = 60_000
/** The time between polls while a decision is due but has no data: there is no list yet, or a restarted publisher still awaits reports. */
const eagerPollMs = 15_000
/** A pin that is incomplete after this time, and for which Kubo finds no more blocks, is left to other followers. */
const givenUpMs = 86_400_000
/** A pin is given up only if this many attempts have failed as well. An attempt also fails if Kubo is stopped. */
const givenUpAttempts = 3
/** The share of its space that a follower fills in one round, because others decide at the same time. */
const roundShare = 0.1
/**
 * A new list triggers an early decision, so that new pins get copies soon. The delay grows with the list, because every follower then
 * downloads the copy counts, which have up to a byte per pin.
 */
const earlyMsPerPin = 3
/** Complete pins are checked again after this time. */
const checkMs = 3_600_000
/** With more incomplete pins than this, their status is refreshed only by a poll. */
const refreshedMax = 1_000
/** How far a fetch may exceed the listed size: some kinds of content contain blocks twice. */
const excess = { factor: 1.05, bytes: 1 << 20 }

export class FollowedList {
  readonly #parts: FollowedListParts
  readonly #subscription: Subscription
  readonly #successors: Successors
  readonly #block: ReadBlock = (cid, options) => this.#parts.kubo.blocks.get(cid, options)
  /** Keys of the pins that were given up. */
  readonly #givenUp = new Map<number, 'wrongSize' | 'unavailable'>()
  #exceptions = new Exceptions([])
  #decideMs = 0
  #checkMs = 0
  /** Why the publisher's last copy counts were refused. Empty if they were accepted. */
  #countsProblem = ''
  /** The last pin that was much larger than the list with this root claims. */
  #oversized: { readonly cid: Cid; readonly root: Cid | undefined } | undefined
  #headroomBytes: number | undefined
  /** Copy counts by position, for the list with this root. */
  #counts: { readonly root: Cid; readonly copies: Uint8Array } | undefined
  /** These fields of the status date from the last poll. */
  #summary: Pick<FollowStatus, 'notHeld' | 'delisted' | 'exceptions'> = {}
  /** Counting the pins that are not held needs a pass over the whole list, so it is repeated only when an input has changed. */
  #notHeld: { readonly inputs: readonly unknown[]; readonly counts: NotHeld } | undefined
  /** Delisted pins that stay until the user agrees. */
  #unconfirmed = 0

  constructor(parts: FollowedListParts) {
    this.#parts = parts
    this.#subscription = new Subscription({
      ...parts,
      capacity: () => ({ space: this.#space(), headroom: this.#headroom() }),
      onList: list => {
        const earlyMs = Math.min(this.#subscription.roundMs, list.count * earlyMsPerPin) * (0.75 + parts.random() / 2)
        this.#decideMs = Math.min(this.#decideMs, parts.clock.monotonicMs() + earlyMs)
      }
    })
    this.#successors = new Successors({ ...parts, block: this.#block, pins: () => this.#pins })
  }

  get slot(): number {
    return this.#parts.accepted.slot
  }

  /** Root of the current list, which has to stay pinned in Kubo. */
  get root(): Cid | undefined {
    return this.#list?.root
  }

  /** Root of the list that was accepted before a restart, until it has been read again. */
  get unreadRoot(): Cid | undefined {
    return this.#list === undefined ? this.#subscription.record?.root : undefined
  }

  get status(): FollowStatus {
    const { follow, clock } = this.#parts
    const { name, ipns, space, isPaused } = follow()
    const { record, heardAt, problems } = this.#subscription
    const { complete, missing } = usageOf(this.#pins)
    const [usable, listBytes] = [this.#space(complete.bytes), this.#list?.bytes ?? 0]
    return {
      name,
      ipns,
      space,
      isPaused,
      listBytes,
      heardAt,
      ...complete,
      ...this.#summary,
      missing: missing.pins,
      missingBytes: missing.bytes,
      title: this.#list?.title ?? '',
      scarceSpace: usable < Math.min(space * budget, listBytes) ? usable : null,
      isOutsideHours: !isWithin(follow().hours, new Date(clock.wallMs())),
      listPins: this.#list?.count ?? 0,
      sequence: record?.sequence ?? 0,
      listValidUntil: record?.validUntil ?? null,
      choosesAt: Math.round(clock.wallMs() + Math.max(0, this.#decideMs - clock.monotonicMs())),
      problems: [...problems, this.#countsProblem, this.#oversizedText(), this.#unconfirmedText()].filter(text => text !== '')
    }
  }

  /** Polls the publisher, and makes a decision if one is due. @returns milliseconds until the next poll */
  async poll({ signal }: Abortable): Promise<number> {
    const { clock, follow, random } = this.#parts
    const subscription = this.#subscription
    const isActive = !follow().isPaused && isWithin(follow().hours, new Date(clock.wallMs()))
    await this.#activate(isActive)
    await subscription.restore({ signal })
    // Exceptions are applied before the call, because they must not wait for an unreachable publisher.
    await this.#applyExceptions({ signal })
    await this.#refreshComplete()
    const isDue = isActive && clock.monotonicMs() >= this.#decideMs
    const before = this.#list
    const reply = await this.#ask({ copiesOf: isDue ? this.#list?.root : undefined, signal })
    if (reply?.copies && isDue) {
      this.#countsProblem = ''
      await this.#decide(reply.copies, { signal }).catch(error => {
        signal?.throwIfAborted()
        this.#countsProblem = `the publisher's figures were refused: ${messageOf(error)}`
      })
      this.#decideMs = clock.monotonicMs() + subscription.roundMs * (0.75 + random() / 2)
      // Report the new choice at once, so that other followers do not fetch the same pins.
      await this.#ask({ signal })
    }
    // Without an answer this machine may be offline, and then no pin is to blame.
    if (reply !== undefined && isActive) await this.#giveUp()
    const isComparing = isActive && (await this.#findSuccessor(reply, { signal }))
    await this.#shrink()
    this.#summarize()
    await this.#fetch(reply, { signal })
    if (isComparing) return 0
    const isNotYet = isDue && (reply?.copies === null || this.#list === undefined)
    const waitMs = Math.min(isNotYet ? eagerPollMs : pollMs, subscription.roundMs / 4) * (0.75 + random() / 2)
    return this.#list === before ? waitMs : Math.min(waitMs, Math.max(0, this.#decideMs - clock.monotonicMs()))
  }

  /** Picks up the pins that have completed since the last poll, so that the status shows them at once. */
  async refresh(): Promise<void> {
    let missing = 0
    for (const { isComplete } of this.#pins.values()) if (!isComplete) missing++
    if (missing > 0 && missing <= refreshedMax) await this.#refreshComplete()
  }

  /** See `Subscription.leave`. */
  leave(options: Abortable): Promise<void> {
    return this.#subscription.leave(options)
  }

  /** Gives up pins that are much larger than listed. Slightly larger ones count with their real size, because many of them add up. */
  async checkSizes(fetched: ReadonlyMap<Cid, number>): Promise<void> {
    const { chosen } = this.#parts
    const refused: ChosenPin[] = []
    const corrected: ChosenPin[] = []
    for (const [cid, bytes] of fetched) {
      const pin = chosen.pinOf(this.slot, cid)
      if (pin === undefined || bytes <= pin.size * excess.factor) continue
      const key = keyOfCid(cid)
      const listed = this.#list?.sizeAt(this.#list.positionOf(key)) ?? pin.size
      if (bytes <= listed * excess.factor + excess.bytes) corrected.push({ ...pin, size: bytes })
      else {
        refused.push(pin)
        this.#givenUp.set(key, 'wrongSize')
        this.#oversized = { cid, root: this.root }
      }
    }
    await Promise.all([this.drop(refused), chosen.put(this.slot, corrected)])
    if (corrected.length > 0) await this.#shrink()
  }

  /** Removes pins from the choice, and from Kubo unless another list needs them. */
  async drop(pins: readonly ChosenPin[]): Promise<void> {
    const { chosen, tracker, clock } = this.#parts
    await chosen.remove(this.slot, pins)
    for (const { cid } of pins) if (chosen.desired(cid) === undefined) tracker.release(cid, clock.wallMs())
  }

  get #pins(): Pins {
    return this.#parts.chosen.of(this.slot)
  }

  get #list(): PinList | undefined {
    return this.#subscription.list
  }

  /** Starts or stops fetching, as the hours and the pause setting require. Complete pins stay. */
  async #activate(isActive: boolean): Promise<void> {
    const { chosen, tracker, clock } = this.#parts
    if (chosen.isActive.has(this.slot) === isActive) return
    if (isActive) chosen.isActive.add(this.slot)
    else chosen.isActive.delete(this.slot)
    if (isActive) return
    for (const { cid, isComplete } of this.#pins.values())
      if (!isComplete && chosen.desired(cid) === undefined) tracker.release(cid, clock.wallMs())
  }

  /** Any reply may bring a new list, which can except or delist pins. */
  async #ask(options: { readonly copiesOf?: Cid | undefined } & Abortable): Promise<Reply | undefined> {
    const before = this.#list
    const reply = await this.#subscription.ask(options)
    await this.#applyExceptions(options)
    await this.#expire()
    // The rest of the poll may take a while, and the old list's summary would be shown for the new one.
    if (this.#list !== before) this.#summarize()
    return reply
  }

  /** Hands the incomplete pins to the tracker. */
  async #fetch(reply: Reply | undefined, { signal }: Abortable): Promise<void> {
    const { chosen, follow, sources, tracker } = this.#parts
    const desiredPins = [...this.#pins.values()].flatMap(({ cid, isComplete }) => (isComplete ? [] : (chosen.desired(cid) ?? [])))
    // The connection may have been lost since the list was accepted, and only this side can dial.
    if (desiredPins.length === 0) await sources.release(follow().ipns, { signal })
    else if (reply !== undefined) await sources.connect(follow().ipns, reply.kubos, { signal })
    for (const pin of desiredPins) tracker.want(pin)
  }

  /** Updates from the tracker which pins are complete. */
  async #refreshComplete(): Promise<void> {
    const { chosen, tracker, clock } = this.#parts
    const isCheck = clock.monotonicMs() >= this.#checkMs
    if (isCheck) this.#checkMs = clock.monotonicMs() + checkMs
    const changed = new Map<number, boolean>()
    for (const [key, pin] of [...this.#pins]) {
      if (pin.isComplete && !isCheck) continue
      const { status } = await tracker.status(pin.cid, { version: pin.chosenAt })
      // An unreachable Kubo says nothing about its pins.
      if (status !== 'cluster_error' && (status === 'pinned') !== pin.isComplete) changed.set(key, !pin.isComplete)
    }
    // Some pins may have been changed or dropped while their status was read.
    const present = [...changed].flatMap(([key, isComplete]) => {
      const pin = this.#pins.get(key)
      // A pin that was lost has as much time to arrive as a new one.
      return pin === undefined ? [] : [{ ...pin, isComplete, chosenAt: isComplete ? pin.chosenAt : clock.wallMs() }]
    })
    if (present.length > 0) await chosen.put(this.slot, present)
  }

  async #decide(message: Uint8Array, { signal }: Abortable): Promise<void> {
    const { follow, chosen, random, clock } = this.#parts
    const list = this.#list
    if (list === undefined) return
    const copies = readCopies(follow().ipns, message)
    // The counts belong to another version of the list. The next reply will match.
    if (copies.root !== list.root) return
    const counts = inflateRawSync(copies.counts, { maxOutputLength: Math.max(1, list.count) })
    if (counts.length !== list.count) throw new Error('the announced copies do not fit the list')
    this.#counts = { root: list.root, copies: counts }
    const keys = list.keys()
    const mine = new Set([...this.#pins.keys()].map(key => list.positionOf(key)).filter(at => at >= 0))
    const round = new Round({ sizes: list.sizes(), hashes: keys, total: list.bytes }, { ...copies, copies: counts })
    const space = this.#space()
    const { taken, dropped } = round.choose(
      {
        space,
        pins: mine,
        used: usageOf(this.#pins).bytes,
        has: at => mine.has(at),
        isRefused: at => this.#exceptions.has(at) || this.#givenUp.has(keys[at] ?? -1),
        bytesMax: mine.size + 1 > reportPinsMax ? 0 : space * roundShare
      },
      random
    )
    const evicted = dropped.flatMap(at => this.#pins.get(keys[at] ?? -1) ?? [])
    const added: ChosenPin[] = []
    for await (const { cid, size } of list.pinsAt(taken, { block: this.#block, signal }))
      added.push({ cid, size, isComplete: false, chosenAt: clock.wallMs(), goneAt: null })
    await this.drop(evicted)
    await chosen.put(this.slot, added)
    const now = new Set([...this.#pins.keys()].map(key => list.positionOf(key)).filter(at => at >= 0))
    this.#headroomBytes = round.headroomOf({ space, used: usageOf(this.#pins).bytes, pins: now })
  }

  /** Chooses the new version of a delisted pin. @returns whether the search continues in the next poll */
  async #findSuccessor(reply: Reply | undefined, { signal }: Abortable): Promise<boolean> {
    const { chosen, follow, sources } = this.#parts
    const list = this.#list
    if (list === undefined) return false
    const refusalOf = this.#refusals(list)
    const freeBytes = this.#space() - usageOf(this.#pins).bytes
    const search = { list, freeBytes, isRefused: (at: number) => refusalOf(at) !== undefined, signal }
    await this.#successors.begin(search)
    if (this.#successors.candidate === undefined) return false
    if (reply !== undefined) await sources.connect(follow().ipns, reply.kubos, { signal })
    await chosen.put(this.slot, await this.#successors.advance(search))
    return this.#successors.candidate !== undefined
  }

  /** Drops excepted pins, after the exceptions or the list have changed. */
  async #applyExceptions({ signal }: Abortable): Promise<void> {
    const { follow, chosen } = this.#parts
    if (!this.#exceptions.isOf(follow().except)) this.#exceptions = new Exceptions(follow().except)
    const [exceptions, list] = [this.#exceptions, this.#list]
    // Pins that are excepted by CID can be dropped without the list, and may have left it.
    await this.drop(exceptions.cids.flatMap(cid => chosen.pinOf(this.slot, cid) ?? []))
    if (list === undefined || !(await exceptions.match(list, { block: this.#block, signal }))) return
    await this.drop([...this.#pins].flatMap(([key, pin]) => (exceptions.has(list.positionOf(key)) ? [pin] : [])))
  }

  /** Drops pins that do not arrive. Time alone does not show that: the pin may be large, or the machine was off. */
  async #giveUp(): Promise<void> {
    const { tracker, clock } = this.#parts
    const failed: ChosenPin[] = []
    for (const [key, pin] of [...this.#pins].filter(([, pin]) => !pin.isComplete && pin.chosenAt < clock.wallMs() - givenUpMs)) {
      const { attemptCount, progress } = await tracker.status(pin.cid, { version: pin.chosenAt })
      if (attemptCount < givenUpAttempts || progress?.lastBlock !== undefined) continue
      this.#givenUp.set(key, 'unavailable')
      failed.push(pin)
    }
    await this.drop(failed)
  }

  /** Marks the pins that have left the list, and drops those whose grace period is over. */
  async #expire(): Promise<void> {
    const { chosen, clock, follow } = this.#parts
    const list = this.#list
    if (list === undefined) return
    const nowMs = clock.wallMs()
    const changed = [...this.#pins].flatMap(([key, pin]) => {
      const isListed = list.positionOf(key) >= 0
      return isListed === (pin.goneAt === null) ? [] : [{ ...pin, goneAt: isListed ? null : nowMs }]
    })
    if (changed.length > 0) await chosen.put(this.slot, changed)
    await this.drop(expiryOf(this.#pins, { nowMs, confirmedAt: follow().confirmedAt }).due)
  }

  /** Drops pins until the rest fits into the space. */
  async #shrink(): Promise<void> {
    const list = this.#list
    const known = this.#counts?.root === list?.root ? this.#counts?.copies : undefined
    const copiesOf = (key: number) => known?.[list?.positionOf(key) ?? -1] ?? 0
    for (;;) {
      const excessPins = excessOf(this.#pins, this.#parts.follow().space, copiesOf)
      if (excessPins.length === 0) return
      await this.drop(excessPins)
    }
  }

  #summarize(): void {
    const { chosen, clock, follow } = this.#parts
    const list = this.#list
    if (list === undefined) return
    const { delisted, unconfirmed } = expiryOf(this.#pins, { nowMs: clock.wallMs(), confirmedAt: follow().confirmedAt })
    const exceptions = this.#exceptions.status(cid => chosen.desired(cid) !== undefined)
    this.#summary = { notHeld: this.#countNotHeld(list, delisted.bytes), delisted, exceptions }
    this.#unconfirmed = unconfirmed
  }

  #countNotHeld(list: PinList, delistedBytes: number): NotHeld {
    const [space, compared] = [this.#space(), list.positionOf(this.#successors.candidate ?? -1)]
    const inputs = [list.root, this.#parts.chosen.changes, this.#exceptions, this.#givenUp.size, space, delistedBytes, compared]
    if (this.#notHeld?.inputs.every((value, at) => value === inputs[at])) return this.#notHeld.counts
    const refusalOf = this.#refusals(list)
    const knownReason = (at: number) => refusalOf(at) ?? (at === compared ? 'comparing' : undefined)
    this.#notHeld = { inputs, counts: notHeldOf(list, this.#pins, { space, delistedBytes, knownReason }) }
    return this.#notHeld.counts
  }

  /** Why the pin at a position of the list is never chosen, if that is so. */
  #refusals(list: PinList): (position: number) => NotHeldReason | undefined {
    const givenUp = new Map([...this.#givenUp].map(([key, reason]) => [list.positionOf(key), reason]))
    const exceptions = this.#exceptions
    return at => (exceptions.has(at) ? 'excepted' : givenUp.get(at))
  }

  #oversizedText(): string {
    const oversized = this.#oversized
    return oversized && oversized.root === this.root ? `${oversized.cid} is larger than the list says, and was not taken` : ''
  }

  #unconfirmedText(): string {
    if (this.#unconfirmed === 0) return ''
    return `${this.#unconfirmed} pins that are here are no longer in the list. They stay until you agree: "flotilla follow tidy ${this.#parts.follow().name}" removes them`
  }

  /** The space that the user offers, or what Kubo can store if that is less. */
  #space(completeBytes = usageOf(this.#pins).complete.bytes): number {
    const { follow, freeBytes } = this.#parts
    return Math.min(follow().space, completeBytes + (freeBytes() ?? Number.POSITIVE_INFINITY))
  }

  /** The bytes that this follower would still accept, as of the last decision. */
  #headroom(): number {
    if (this.#headroomBytes !== undefined) return this.#headroomBytes
    const listed = [...this.#pins.values()].reduce((sum, { size, goneAt }) => sum + (goneAt === null ? size : 0), 0)
    return Math.max(0, Math.min(this.#space() * budget - usageOf(this.#pins).bytes, (this.#list?.bytes ?? 0) - listed))
  }
}
