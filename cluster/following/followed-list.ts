/**
 * One followed list: takes what the publisher has signed, never an older one than the last, decides which pins this follower keeps, and reports them. If the
 * publisher is away or sends nonsense, everything stays as it is.
 */
import { inflateRawSync } from 'node:zlib'
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Turns } from '../../src/runtime/turns.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { Kubo } from '../ipfs/kubo.ts'
import type { KuboTracker } from '../ipfs/tracker.ts'
import { type IpnsRecord, readRecord } from '../published/ipns-record.ts'
import { keyOf, placeOf } from '../published/list-format.ts'
import {
  type Answer,
  bytesOfKeys,
  type Challenge,
  encodeReport,
  type HeldPins,
  hashOfHeld,
  type Reply,
  readCopies,
  reportPinsMax
} from '../published/messages.ts'
import { PinList } from '../published/pin-list.ts'
import { proofOf } from '../published/proof.ts'
import { budget, Round } from '../published/share.ts'
import type { Chosen, ChosenPin, TakenList } from './chosen.ts'
import { exceptionsOf, type Follow, type FollowStatus, isWithin } from './follow.ts'
import type { PublisherCalls } from './publisher-call.ts'
import type { Sources } from './sources.ts'

export interface FollowedListParts {
  readonly follow: () => Follow
  readonly chosen: Chosen
  readonly taken: TakenList
  readonly kubo: Pick<Kubo, 'blocks'>
  readonly sources: Pick<Sources, 'connect' | 'release'>
  readonly tracker: Pick<KuboTracker, 'want' | 'release' | 'status'>
  readonly kuboId: () => string
  /** Bytes that Kubo may still take. `null` while it is unknown. */
  readonly freeBytes: () => number | null
  readonly calls: PublisherCalls
  readonly turns: Turns
  readonly clock: Clock
  readonly log: Log
  readonly random: () => number
}

/** Without an answer the publisher is asked again after this time. */
const pollMs = 60_000
/** A publisher that has just started gives no copies until its followers have reported. Whoever has to decide asks again after this time. */
const notYetMs = 15_000
/** Kubo searches the network for a name. That is asked only if no address answers, and seldom once there is a list. */
const networkMs = 600_000
/** Pins that are no longer in the list stay for this time: the publisher may have made a mistake, or lost his key. */
const goneMs = 86_400_000
/** If more of them are gone at once, a person has to confirm it. */
const goneShare = 0.1
const goneFew = 20
/** A pin that has not arrived after this time, and for which Kubo finds no more blocks, is left to others. */
const givenUpMs = 86_400_000
/** Attempts that have to fail before. One fails also if Kubo is stopped. */
const givenUpAttempts = 3
/** Of the space, in one round: others decide at the same time. */
const roundShare = 0.1
/**
 * New pins should soon have copies, so a follower decides early after a new list. The figures for that have up to a byte for each pin, and all followers
 * want them: this bounds what they fetch.
 */
const soonMsPerPin = 3
/** Whole pins are looked at again after this time. */
const checkMs = 3_600_000
/** If more pins are on their way, the next look notes them. */
const notedMax = 1_000
/** What a fetch may exceed the size in the list: some kinds of content have blocks twice. */
const excess = { factor: 1.05, bytes: 1 << 20 }

export class FollowedList {
  readonly #parts: FollowedListParts
  #taken: TakenList
  #record: IpnsRecord | undefined
  #list: PinList | undefined
  /** Pins that are not wanted, or did not arrive. */
  readonly #refused = new Set<number>()
  #address = 0
  #number = 0
  #roundMs = pollMs * 10
  #decideMs = 0
  #networkMs = 0
  #checkMs = 0
  #heardAt: number | null = null
  #contact = ''
  #trouble = ''
  /** The problem that people see for the last pin that was too large. Empty if there was none. */
  #large = ''
  #gone = 0
  #roomBytes: number | undefined
  #report: { readonly changes: number; readonly held: HeldPins } | undefined
  /** Copies by position, of the list with this root. */
  #counts: { readonly root: Cid; readonly copies: Uint8Array } | undefined
  /** The exceptions by which the pins were last looked through. */
  #exceptions = ''

  constructor(parts: FollowedListParts) {
    this.#parts = parts
    this.#taken = parts.taken
    if (parts.taken.record.length > 0) this.#record = readRecord(parts.taken.ipns, parts.taken.record)
  }

  get place(): number {
    return this.#taken.place
  }

  /** Root of the present list, to keep it in Kubo. */
  get root(): Cid | undefined {
    return this.#list?.root
  }

  get status(): FollowStatus {
    const { follow, clock } = this.#parts
    const { name, ipns, space, isPaused } = follow()
    const status = { pins: 0, bytes: 0, missing: 0, missingBytes: 0 }
    for (const { isWhole, size } of this.#pins.values()) {
      status[isWhole ? 'pins' : 'missing']++
      status[isWhole ? 'bytes' : 'missingBytes'] += size
    }
    const [usable, listBytes] = [this.#space(status.bytes), this.#list?.bytes ?? 0]
    return {
      ...{ name, ipns, space, isPaused, listBytes, ...status },
      title: this.#list?.title ?? '',
      scarceSpace: usable < Math.min(space * budget, listBytes) ? usable : null,
      isOutsideHours: !isWithin(follow().hours, new Date(clock.wallMs())),
      listPins: this.#list?.count ?? 0,
      sequence: this.#record?.sequence ?? 0,
      listValidUntil: this.#record?.validUntil ?? null,
      heardAt: this.#heardAt,
      choosesAt: Math.round(clock.wallMs() + Math.max(0, this.#decideMs - clock.monotonicMs())),
      problems: [this.#contact, this.#trouble, this.#large, this.#goneText()].filter(text => text !== '')
    }
  }

  /** One look at the publisher, and one decision if it is time. @returns milliseconds until the next look */
  async look({ signal }: Abortable): Promise<number> {
    const { clock, chosen, follow, sources } = this.#parts
    const { ipns } = follow()
    const isActive = !follow().isPaused && isWithin(follow().hours, new Date(clock.wallMs()))
    await this.#activate(isActive)
    if (this.#list === undefined && this.#record !== undefined) await this.#read(this.#record, this.#taken.record, { signal })
    await this.#settle()
    const isDue = isActive && clock.monotonicMs() >= this.#decideMs
    const before = this.#list
    const reply = await this.#ask({ copiesOf: isDue ? this.#list?.root : undefined, signal })
    if (reply?.copies && isDue) {
      await this.#decide(reply.copies, { signal }).catch(error => {
        signal?.throwIfAborted()
        this.#trouble = `the publisher's figures were refused: ${messageOf(error)}`
      })
      this.#decideMs = clock.monotonicMs() + this.#roundMs * (0.75 + this.#parts.random() / 2)
      // Others should know at once what is on its way here.
      await this.#ask({ signal })
    }
    await this.#except({ signal })
    await this.drop(this.#excess())
    // Without an answer this machine may be offline, and then no pin is to blame.
    if (reply !== undefined && isActive) await this.#giveUp()
    await this.#letGo()
    const wishes = [...this.#pins.values()].flatMap(({ cid, isWhole }) => (isWhole ? [] : (chosen.wish(cid) ?? [])))
    // The connection may be lost since the list was taken, and only this side can dial.
    if (wishes.length === 0) await sources.release(ipns, { signal })
    else if (reply !== undefined) await sources.connect(ipns, reply.kubos, { signal })
    for (const wish of wishes) this.#parts.tracker.want(wish)
    const isNotYet = isDue && reply?.copies === null
    const waitMs = Math.min(isNotYet ? notYetMs : pollMs, this.#roundMs / 4) * (0.75 + this.#parts.random() / 2)
    return this.#list === before ? waitMs : Math.min(waitMs, Math.max(0, this.#decideMs - clock.monotonicMs()))
  }

  /** Notes what has arrived since the last look, so that people see it at once. */
  async note(): Promise<void> {
    let missing = 0
    for (const { isWhole } of this.#pins.values()) if (!isWhole) missing++
    if (missing > 0 && missing <= notedMax) await this.#settle()
  }

  /** Tells the publisher that this follower holds nothing any more. Otherwise its copies would count for an hour, and be replaced only after days. */
  async leave({ signal }: Abortable): Promise<void> {
    const { follow, calls, chosen, kuboId } = this.#parts
    // Whoever follows a domain has the addresses from the list only.
    if (this.#addresses().length === 0 && this.#record !== undefined) await this.#read(this.#record, this.#taken.record, { signal })
    const held = { whole: new Uint8Array(), coming: new Uint8Array() }
    const report = encodeReport(chosen.signer, {
      ...{ ipns: follow().ipns, number: this.#nextNumber(), kuboId: kuboId(), space: 0, room: 0 },
      ...{ heldHash: hashOfHeld(held), held, answer: null, copiesOf: null }
    })
    await Promise.allSettled(this.#addresses().map(address => calls.send(address, report, { signal })))
  }

  /** Gives up pins that are much larger than the list says. Those that are a little larger count with their real size, because many of them add up. */
  async checkSizes(fetched: ReadonlyMap<Cid, number>): Promise<void> {
    const { chosen } = this.#parts
    const refused: ChosenPin[] = []
    const corrected: ChosenPin[] = []
    for (const [cid, bytes] of fetched) {
      const pin = chosen.pinOf(this.place, cid)
      if (pin === undefined || bytes <= pin.size * excess.factor) continue
      const key = keyOf(placeOf(cidBytes(cid)))
      const listed = this.#list?.sizeAt(this.#list.positionOf(key)) ?? pin.size
      if (bytes <= listed * excess.factor + excess.bytes) corrected.push({ ...pin, size: bytes })
      else {
        refused.push(pin)
        this.#refused.add(key)
        this.#large = `${cid} is larger than the list says, and was not taken`
      }
    }
    await Promise.all([this.drop(refused), chosen.put(this.place, corrected)])
    if (corrected.length > 0) await this.drop(this.#excess())
  }

  /** Removes pins from the choice, and from Kubo unless another list needs them. */
  async drop(pins: readonly ChosenPin[]): Promise<void> {
    const { chosen, tracker, clock } = this.#parts
    await chosen.remove(this.place, pins)
    for (const { cid } of pins) if (chosen.wish(cid) === undefined) tracker.release(cid, clock.wallMs())
  }

  get #pins(): ReadonlyMap<number, ChosenPin> {
    return this.#parts.chosen.of(this.place)
  }

  /** Starts or stops fetching, by the hours and by the wish of the person. Whole pins stay. */
  async #activate(isActive: boolean): Promise<void> {
    const { chosen, tracker, clock } = this.#parts
    if (chosen.isActive.has(this.place) === isActive) return
    if (isActive) chosen.isActive.add(this.place)
    else chosen.isActive.delete(this.place)
    if (isActive) return
    for (const { cid, isWhole } of this.#pins.values()) if (!isWhole && chosen.wish(cid) === undefined) tracker.release(cid, clock.wallMs())
  }

  /** Asks the publisher, and takes his list if it is newer. @returns `undefined` if nobody answers */
  async #ask({ copiesOf, signal }: { readonly copiesOf?: Cid | undefined } & Abortable): Promise<Reply | undefined> {
    const { clock } = this.#parts
    const addresses = this.#addresses()
    const reasons: string[] = []
    let hasAnswered = false
    for (let tries = 0; tries < addresses.length; tries++) {
      const address = addresses[this.#address % addresses.length] ?? ''
      try {
        const reply = await this.#talk(address, { copiesOf, signal })
        hasAnswered = true
        const hasList = reply.record.length > 0 || this.#record !== undefined
        const refusal = hasList ? await this.#offer(reply.record, { kubos: reply.kubos, signal }) : ''
        if (refusal !== '') throw new Error(refusal)
        this.#heardAt = clock.wallMs()
        this.#contact = ''
        this.#roundMs = Math.max(1_000, Math.min(reply.roundMs, goneMs))
        return reply
      } catch (error) {
        signal?.throwIfAborted()
        reasons.push(`${address}: ${messageOf(error)}`)
        this.#address++
      }
    }
    const what = hasAnswered ? 'what answers is not the publisher, or not up to date' : 'no list comes from the publisher'
    this.#contact = addresses.length === 0 ? '' : `${what}, and what is here stays: ${reasons.join('; ')}`
    await this.#askNetwork({ signal })
    return undefined
  }

  /** Sends the report. The publisher may ask for the list of pins, or for samples, which are sent at once. */
  async #talk(address: string, { copiesOf, signal }: { readonly copiesOf?: Cid | undefined } & Abortable): Promise<Reply> {
    const { follow, calls, chosen, kuboId } = this.#parts
    let reply: Reply | undefined
    let answer: Answer | null = null
    let isAsked = false
    for (let call = 0; call < 4; call++) {
      const held = this.#held()
      const report = encodeReport(chosen.signer, {
        ...{ ipns: follow().ipns, number: this.#nextNumber(), kuboId: kuboId(), answer },
        space: this.#space(),
        room: this.#room(),
        heldHash: hashOfHeld(held),
        held: isAsked ? held : null,
        copiesOf: copiesOf ?? null
      })
      const next: Reply = await calls.send(address, report, { signal })
      // The copies may have come with the first answer already.
      reply = { ...next, copies: next.copies ?? reply?.copies ?? null }
      if (next.wantsHeld && !isAsked) isAsked = true
      else if (next.challenge !== null && answer === null) answer = await this.#prove(next.challenge, { signal })
      else break
    }
    if (reply === undefined) throw new Error('it says nothing')
    return reply
  }

  #addresses(): readonly string[] {
    return [...new Set([...this.#parts.follow().addresses, ...(this.#list?.addresses ?? [])])]
  }

  #nextNumber(): number {
    this.#number = Math.max(this.#number + 1, this.#parts.clock.wallMs())
    return this.#number
  }

  /** For a million pins it takes a second to put them in order, so that is done only after a change. */
  #held(): HeldPins {
    const { changes } = this.#parts.chosen
    if (this.#report?.changes !== changes) {
      const keys = (isWhole: boolean) =>
        bytesOfKeys(Float64Array.from([...this.#pins].flatMap(([key, pin]) => (pin.isWhole === isWhole ? [key] : []))).sort())
      this.#report = { changes, held: { whole: keys(true), coming: keys(false) } }
    }
    return this.#report.held
  }

  async #prove({ nonce, blocks }: Challenge, { signal }: Abortable): Promise<Answer> {
    const proofs: (Uint8Array | null)[] = []
    for (const cid of blocks) {
      const block = await this.#parts.kubo.blocks.get(cid, { bytesMax: 4 << 20, isOffline: true, signal }).catch(() => null)
      signal?.throwIfAborted()
      proofs.push(block && proofOf(nonce, block))
    }
    return { nonce, proofs }
  }

  async #askNetwork({ signal }: Abortable): Promise<void> {
    const { clock, kubo, follow } = this.#parts
    if (clock.monotonicMs() < this.#networkMs) return
    this.#networkMs = clock.monotonicMs() + (this.#record === undefined ? 0 : networkMs)
    try {
      // The network may still know an older one.
      await this.#offer(await kubo.blocks.getName(follow().ipns, { signal }), { kubos: [], signal })
    } catch (error) {
      signal?.throwIfAborted()
      if (this.#record === undefined) this.#trouble = `there is no list yet: the network does not know its name (${messageOf(error)})`
    }
  }

  /** Takes a signed list if it is newer than the present one. @returns why it was refused; empty: it was not */
  async #offer(bytes: Uint8Array, { kubos, signal }: { readonly kubos: readonly string[] } & Abortable): Promise<string> {
    const { clock, follow, sources } = this.#parts
    let record: IpnsRecord
    try {
      record = readRecord(follow().ipns, bytes)
    } catch (error) {
      return `its list was refused: ${messageOf(error)}`
    }
    const known = this.#record
    if (known !== undefined && record.sequence < known.sequence) return 'its list was refused, because it is older than the present one'
    if (known !== undefined && record.sequence === known.sequence && record.root !== known.root)
      return 'its list was refused: there are two with the same number'
    if (record.validUntil < clock.wallMs()) this.#trouble = 'the list has expired, and the publisher has not renewed it'
    else if (known?.sequence === record.sequence && this.#list !== undefined) this.#trouble = ''
    else {
      await sources.connect(follow().ipns, kubos, { signal })
      await this.#read(record, bytes, { signal })
    }
    return ''
  }

  async #read(record: IpnsRecord, bytes: Uint8Array, { signal }: Abortable): Promise<void> {
    const { kubo, chosen, turns, clock, log } = this.#parts
    const block = (cid: Cid, options: { bytesMax: number } & Abortable) => kubo.blocks.get(cid, options)
    try {
      const list = await PinList.read(record.root, { block, before: this.#list, turns, signal })
      if (record !== this.#record) this.#taken = await chosen.take({ ...this.#taken, record: bytes })
      this.#record = record
      if (list !== this.#list) this.#large = ''
      this.#list = list
      this.#trouble = ''
      const soonMs = Math.min(this.#roundMs, list.count * soonMsPerPin) * (0.75 + this.#parts.random() / 2)
      this.#decideMs = Math.min(this.#decideMs, clock.monotonicMs() + soonMs)
      log.info({ list: this.#taken.ipns, pins: list.count, blocks: list.fetched }, 'list taken')
    } catch (error) {
      signal?.throwIfAborted()
      this.#trouble = `the new list cannot be read, and the last one counts: ${messageOf(error)}`
    }
  }

  /** Notes which pins have arrived, and which are no longer whole. */
  async #settle(): Promise<void> {
    const { chosen, tracker, clock } = this.#parts
    const isCheck = clock.monotonicMs() >= this.#checkMs
    if (isCheck) this.#checkMs = clock.monotonicMs() + checkMs
    const changed = new Map<number, boolean>()
    for (const [key, pin] of [...this.#pins]) {
      if (pin.isWhole && !isCheck) continue
      const { status } = await tracker.status(pin.cid, { version: pin.chosenAt })
      // A Kubo that does not answer says nothing about its pins.
      if (status !== 'cluster_error' && (status === 'pinned') !== pin.isWhole) changed.set(key, !pin.isWhole)
    }
    // Some may have been changed or dropped meanwhile.
    const present = [...changed].flatMap(([key, isWhole]) => {
      const pin = this.#pins.get(key)
      // A pin that was lost has as much time to arrive as a new one.
      return pin === undefined ? [] : [{ ...pin, isWhole, chosenAt: isWhole ? pin.chosenAt : clock.wallMs() }]
    })
    if (present.length > 0) await chosen.put(this.place, present)
  }

  async #decide(message: Uint8Array, { signal }: Abortable): Promise<void> {
    const { follow, chosen, kubo, random, clock } = this.#parts
    const list = this.#list
    if (list === undefined) return
    const copies = readCopies(follow().ipns, message)
    // A new list has come with the copies of the last one: the next answer has both.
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
        ...{ space, pins: mine, used: this.#used() },
        has: at => mine.has(at),
        isRefused: at => this.#refused.has(keys[at] ?? -1),
        bytesMax: mine.size + 1 > reportPinsMax ? 0 : space * roundShare
      },
      random
    )
    const gone = dropped.flatMap(at => this.#pins.get(keys[at] ?? -1) ?? [])
    const come: ChosenPin[] = []
    const isExcepted = exceptionsOf(follow().except)
    for await (const { cid, name, size, place } of list.pinsAt(taken, { block: (cid, options) => kubo.blocks.get(cid, options), signal })) {
      if (isExcepted(cid, name)) this.#refused.add(keyOf(place))
      else come.push({ cid, size, isWhole: false, chosenAt: clock.wallMs(), goneAt: null })
    }
    await this.drop(gone)
    await chosen.put(this.place, come)
    const now = new Set([...this.#pins.keys()].map(key => list.positionOf(key)).filter(at => at >= 0))
    this.#roomBytes = round.roomOf({ space, used: this.#used(), pins: now })
  }

  /** Looks through the chosen pins if the person has changed his exceptions. */
  async #except({ signal }: Abortable): Promise<void> {
    const { follow, kubo } = this.#parts
    const { except } = follow()
    if (this.#list === undefined || this.#exceptions === except.join('\n')) return
    const isExcepted = exceptionsOf(except)
    const mine = [...this.#pins.keys()].map(key => this.#list?.positionOf(key) ?? -1).filter(at => at >= 0)
    const found: ChosenPin[] = []
    for await (const { cid, name, place } of this.#list.pinsAt(mine, { block: (cid, options) => kubo.blocks.get(cid, options), signal }))
      if (isExcepted(cid, name)) found.push(...[this.#pins.get(keyOf(place)) ?? []].flat())
    // What was refused by other words may be taken now.
    this.#refused.clear()
    for (const { cid } of found) this.#refused.add(keyOf(placeOf(cidBytes(cid))))
    await this.drop(found)
    this.#exceptions = except.join('\n')
  }

  /** Drops pins that do not arrive. Time alone does not show that: the pin may be large, or the machine was off. */
  async #giveUp(): Promise<void> {
    const { tracker, clock } = this.#parts
    const failed: ChosenPin[] = []
    for (const [key, pin] of [...this.#pins].filter(([, pin]) => !pin.isWhole && pin.chosenAt < clock.wallMs() - givenUpMs)) {
      const { attemptCount, progress } = await tracker.status(pin.cid, { version: pin.chosenAt })
      if (attemptCount < givenUpAttempts || progress?.lastBlock !== undefined) continue
      this.#refused.add(key)
      failed.push(pin)
    }
    await this.drop(failed)
  }

  /** Drops pins that are no longer in the list. */
  async #letGo(): Promise<void> {
    const { chosen, clock, follow } = this.#parts
    const list = this.#list
    if (list === undefined) return
    const nowMs = clock.wallMs()
    const changed = [...this.#pins].flatMap(([key, pin]) => {
      const isListed = list.positionOf(key) >= 0
      return isListed === (pin.goneAt === null) ? [] : [{ ...pin, goneAt: isListed ? null : nowMs }]
    })
    if (changed.length > 0) await chosen.put(this.place, changed)
    const gone = [...this.#pins.values()].filter(({ goneAt }) => goneAt !== null)
    const isMuch = gone.length > Math.max(goneFew, this.#pins.size * goneShare)
    const due = gone.filter(({ goneAt }) => (goneAt ?? nowMs) < follow().confirmedAt || (!isMuch && (goneAt ?? nowMs) < nowMs - goneMs))
    if (due.length > 0) await this.drop(due)
    this.#gone = isMuch ? gone.length - due.length : 0
  }

  /** Pins that no longer fit, because the person gives less than before. Those that most others have go first. */
  #excess(): readonly ChosenPin[] {
    let over = this.#used() - this.#parts.follow().space
    if (over <= 0) return []
    const list = this.#list
    const known = this.#counts?.root === list?.root ? this.#counts?.copies : undefined
    const copiesOf = (key: number) => known?.[list?.positionOf(key) ?? -1] ?? 0
    const ordered = [...this.#pins].map(([key, pin]) => ({ pin, copies: pin.isWhole ? copiesOf(key) : Number.POSITIVE_INFINITY }))
    ordered.sort((one, other) => (one.copies === other.copies ? 0 : other.copies - one.copies))
    const going: ChosenPin[] = []
    for (const { pin } of ordered) {
      if (over <= 0) break
      going.push(pin)
      over -= pin.size
    }
    return going
  }

  #goneText(): string {
    if (this.#gone === 0) return ''
    return `${this.#gone} pins that are here are no longer in the list. They stay until you agree: "flotilla follow tidy ${this.#parts.follow().name}" removes them`
  }

  #used(): number {
    let used = 0
    for (const { size } of this.#pins.values()) used += size
    return used
  }

  #wholeBytes(): number {
    let bytes = 0
    for (const { isWhole, size } of this.#pins.values()) if (isWhole) bytes += size
    return bytes
  }

  /** What he gives, or what Kubo can take, if that is less. */
  #space(wholeBytes = this.#wholeBytes()): number {
    const { follow, freeBytes } = this.#parts
    return Math.min(follow().space, wholeBytes + (freeBytes() ?? Number.POSITIVE_INFINITY))
  }

  /** What he would still take, as of the last decision. */
  #room(): number {
    if (this.#roomBytes !== undefined) return this.#roomBytes
    const listed = [...this.#pins.values()].reduce((sum, { size, goneAt }) => sum + (goneAt === null ? size : 0), 0)
    return Math.max(0, Math.min(this.#space() * budget - this.#used(), (this.#list?.bytes ?? 0) - listed))
  }
}
