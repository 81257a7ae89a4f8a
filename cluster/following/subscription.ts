/**
 * The calls to the publisher of one list: sends the follower's reports, and takes what the publisher has signed, never an older list than the last. If the
 * publisher is away or sends nonsense, the last list stays.
 */
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { TimeSlicer } from '../../src/runtime/time-slicer.ts'
import type { Cid } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { type IpnsRecord, readRecord } from '../published/ipns-record.ts'
import {
  type Answer,
  bytesOfKeys,
  type Challenge,
  encodeReport,
  type HeldPins,
  hashOfHeld,
  type Reply,
  type Report
} from '../published/messages.ts'
import { PinList } from '../published/pin-list.ts'
import { proofOf } from '../published/proof.ts'
import type { Chosen, TakenList } from './chosen.ts'
import type { Follow } from './follow.ts'
import type { PublisherCalls } from './publisher-call.ts'
import type { Sources } from './sources.ts'

export interface SubscriptionParts {
  readonly follow: () => Follow
  readonly chosen: Chosen
  readonly taken: TakenList
  readonly kubo: Pick<Kubo, 'blocks'>
  readonly sources: Pick<Sources, 'connect'>
  readonly kuboId: () => string
  /** The figures for the next report. */
  readonly capacity: () => Pick<Report, 'space' | 'room'>
  /** Called when a signed list was read. */
  readonly onList: (list: PinList) => void
  readonly calls: PublisherCalls
  readonly slicer: TimeSlicer
  readonly clock: Clock
  readonly log: Log
}

/** Kubo searches the network for a name. That is asked only if no address answers, and seldom once there is a list. */
const networkMs = 600_000
/** Time between two decisions, until the publisher names it. */
const roundMs = { first: 600_000, least: 1_000, most: 86_400_000 }

export class Subscription {
  readonly #parts: SubscriptionParts
  #taken: TakenList
  #record: IpnsRecord | undefined
  #list: PinList | undefined
  #address = 0
  #number = 0
  #roundMs = roundMs.first
  #networkMs = 0
  #heardAt: number | null = null
  #contactProblem = ''
  #listProblem = ''
  #report: { readonly changes: number; readonly held: HeldPins } | undefined

  constructor(parts: SubscriptionParts) {
    this.#parts = parts
    this.#taken = parts.taken
    if (parts.taken.record.length > 0) this.#record = readRecord(parts.taken.ipns, parts.taken.record)
  }

  get record(): IpnsRecord | undefined {
    return this.#record
  }

  get list(): PinList | undefined {
    return this.#list
  }

  /** The least time between two decisions of this follower. */
  get roundMs(): number {
    return this.#roundMs
  }

  /** When the publisher last answered, in Unix milliseconds. */
  get heardAt(): number | null {
    return this.#heardAt
  }

  get problems(): readonly string[] {
    return [this.#contactProblem, this.#listProblem].filter(text => text !== '')
  }

  /** After a start, reads the last list from Kubo. */
  async restore({ signal }: Abortable): Promise<void> {
    if (this.#list === undefined && this.#record !== undefined) await this.#read(this.#record, this.#taken.record, { signal })
  }

  /** Tells the publisher that this follower holds nothing any more. Otherwise its copies would count for an hour, and be replaced only after days. */
  async leave({ signal }: Abortable): Promise<void> {
    const { follow, calls, chosen, kuboId } = this.#parts
    // The follower of a domain may have the addresses from the list only.
    if (this.#addresses().length === 0) await this.restore({ signal })
    const held = { whole: new Uint8Array(), coming: new Uint8Array() }
    const report = encodeReport(chosen.signer, {
      ...{ ipns: follow().ipns, number: this.#nextNumber(), kuboId: kuboId(), space: 0, room: 0 },
      ...{ heldHash: hashOfHeld(held), held, answer: null, copiesOf: null }
    })
    await Promise.allSettled(this.#addresses().map(address => calls.send(address, report, { signal })))
  }

  /** Asks the publisher, and takes its list if it is newer. @returns `undefined` if nobody answers */
  async ask({ copiesOf, signal }: { readonly copiesOf?: Cid | undefined } & Abortable): Promise<Reply | undefined> {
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
        this.#contactProblem = ''
        this.#roundMs = Math.max(roundMs.least, Math.min(reply.roundMs, roundMs.most))
        return reply
      } catch (error) {
        signal?.throwIfAborted()
        reasons.push(`${address}: ${messageOf(error)}`)
        this.#address++
      }
    }
    const what = hasAnswered ? 'what answers is not the publisher, or not up to date' : 'no list comes from the publisher'
    this.#contactProblem = addresses.length === 0 ? '' : `${what}, and what is here stays: ${reasons.join('; ')}`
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
        ...this.#parts.capacity(),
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
    const pins = this.#parts.chosen.of(this.#taken.place)
    if (this.#report?.changes !== changes) {
      const keys = (isWhole: boolean) =>
        bytesOfKeys(Float64Array.from([...pins].flatMap(([key, pin]) => (pin.isWhole === isWhole ? [key] : []))).sort())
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
      if (this.#record === undefined) this.#listProblem = `there is no list yet: the network does not know its name (${messageOf(error)})`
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
    if (record.validUntil < clock.wallMs()) this.#listProblem = 'the list has expired, and the publisher has not renewed it'
    else if (known?.sequence === record.sequence && this.#list !== undefined) this.#listProblem = ''
    else {
      await sources.connect(follow().ipns, kubos, { signal })
      await this.#read(record, bytes, { signal })
    }
    return ''
  }

  async #read(record: IpnsRecord, bytes: Uint8Array, { signal }: Abortable): Promise<void> {
    const { kubo, chosen, slicer, onList, log } = this.#parts
    const block = (cid: Cid, options: { bytesMax: number } & Abortable) => kubo.blocks.get(cid, options)
    try {
      const list = await PinList.read(record.root, { block, before: this.#list, slicer, signal })
      if (record !== this.#record) this.#taken = await chosen.take({ ...this.#taken, record: bytes })
      this.#record = record
      this.#list = list
      this.#listProblem = ''
      onList(list)
      log.info({ list: this.#taken.ipns, pins: list.count, blocks: list.fetched }, 'list taken')
    } catch (error) {
      signal?.throwIfAborted()
      this.#listProblem = `the new list cannot be read, and the last one counts: ${messageOf(error)}`
    }
  }
}
