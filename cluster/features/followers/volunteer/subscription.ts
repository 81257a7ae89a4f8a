/**
 * The protocol with the publisher of one list: sends the follower's reports, and accepts signed lists, never one older than the last. If the
 * publisher is down or sends invalid data, the last list stays.
 */
import { messageOf } from '../../../../src/errors.ts'
import type { Clock } from '../../../../src/runtime/clock.ts'
import type { Abortable } from '../../../../src/runtime/lifetime.ts'
import type { Log } from '../../../../src/runtime/log.ts'
import type { TimeSlicer } from '../../../../src/runtime/time-slicer.ts'
import type { Cid } from '../../../../src/types.ts'
import type { Kubo } from '../../../kubo/kubo.ts'
import { type IpnsRecord, readRecord } from '../../ipns/ipns-record.ts'
import {
  type Answer,
  bytesOfKeys,
  type Challenge,
  encodeFollowerReport,
  type HeldPins,
  hashOfHeld,
  proofOf,
  type Reply,
  type Report
} from '../format/messages.ts'
import { PinList } from '../format/pin-list.ts'
import type { AcceptedList, ChosenPins } from './chosen-pins.ts'
import type { Follow } from './follow.ts'
import type { PublisherCalls } from './publisher-call.ts'
import type { Sources } from './sources.ts'

export interface SubscriptionParts {
  readonly follow: () => Follow
  readonly chosen: ChosenPins
  readonly accepted: AcceptedList
  readonly kubo: Pick<Kubo, 'blocks'>
  readonly sources: Pick<Sources, 'connect'>
  readonly kuboId: () => string
  /** The figures for the next report. */
  readonly capacity: () => Pick<Report, 'space' | 'headroom'>
  /** Called when a signed list was read. */
  readonly onList: (list: PinList) => void
  readonly calls: PublisherCalls
  readonly slicer: TimeSlicer
  readonly clock: Clock
  readonly log: Log
}

/** Time between two IPNS lookups once there is a list. They are the fallback if no address of the publisher answers. */
const ipnsLookupMs = 600_000
/** Time between two decisions: the default until the publisher sets it, and the bounds for that. */
const roundMs = { first: 600_000, least: 1_000, most: 86_400_000 }

export class Subscription {
  readonly #parts: SubscriptionParts
  #accepted: AcceptedList
  #record: IpnsRecord | undefined
  #list: PinList | undefined
  #address = 0
  #number = 0
  #roundMs = roundMs.first
  #ipnsLookupMs = 0
  #heardAt: number | null = null
  #contactProblem = ''
  #listProblem = ''
  #report: { readonly changes: number; readonly held: HeldPins } | undefined

  constructor(parts: SubscriptionParts) {
    this.#parts = parts
    this.#accepted = parts.accepted
    if (parts.accepted.record.length > 0) this.#record = readRecord(parts.accepted.ipns, parts.accepted.record)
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
    if (this.#list === undefined && this.#record !== undefined) await this.#read(this.#record, this.#accepted.record, { signal })
  }

  /** Reports that this follower holds nothing any more. Otherwise its copies would count for an hour, and be replaced only after days. */
  async leave({ signal }: Abortable): Promise<void> {
    const { calls } = this.#parts
    // A list that is followed by its domain may have addresses only in the list itself.
    if (this.#addresses().length === 0) await this.restore({ signal })
    const held = { complete: new Uint8Array(), fetching: new Uint8Array() }
    const report = this.#signed({ space: 0, headroom: 0, heldHash: hashOfHeld(held), held, answer: null, copiesOf: null })
    await Promise.allSettled(this.#addresses().map(address => calls.send(address, report, { signal })))
  }

  /** Calls the publisher, and accepts its list if that is newer. @returns `undefined` if no address answers */
  async ask({ copiesOf, signal }: { readonly copiesOf?: Cid | undefined } & Abortable): Promise<Reply | undefined> {
    const { clock } = this.#parts
    const addresses = this.#addresses()
    const reasons: string[] = []
    let hasAnswered = false
    for (let tries = 0; tries < addresses.length; tries++) {
      const address = addresses[this.#address % addresses.length] ?? ''
      try {
        const reply = await this.#exchange(address, { copiesOf, signal })
        hasAnswered = true
        const hasList = reply.record.length > 0 || this.#record !== undefined
        const refusal = hasList ? await this.#accept(reply.record, { kubos: reply.kubos, signal }) : ''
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
    this.#contactProblem = addresses.length === 0 ? '' : `${what}, and existing pins are kept: ${reasons.join('; ')}`
    await this.#lookUpIpns({ signal })
    return undefined
  }

  /** Sends the report. If the publisher asks for the held pins, or sends a challenge, further calls answer that at once. */
  async #exchange(address: string, { copiesOf, signal }: { readonly copiesOf?: Cid | undefined } & Abortable): Promise<Reply> {
    const { calls } = this.#parts
    let reply: Reply | undefined
    let answer: Answer | null = null
    let isAsked = false
    for (let call = 0; call < 4; call++) {
      const held = this.#held()
      const report = this.#signed({
        answer,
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

  /** Completes a report with what identifies it, and signs it. */
  #signed(report: Omit<Report, 'ipns' | 'number' | 'kuboId'>): Uint8Array {
    const { follow, chosen, kuboId } = this.#parts
    this.#number = Math.max(this.#number + 1, this.#parts.clock.wallMs())
    return encodeFollowerReport(chosen.signer, { ...report, ipns: follow().ipns, number: this.#number, kuboId: kuboId() })
  }

  /** The held pins are cached, because sorting a million keys takes a second. */
  #held(): HeldPins {
    const { changes } = this.#parts.chosen
    const pins = this.#parts.chosen.of(this.#accepted.slot)
    if (this.#report?.changes !== changes) {
      const keys = (isComplete: boolean) =>
        bytesOfKeys(Float64Array.from([...pins].flatMap(([key, pin]) => (pin.isComplete === isComplete ? [key] : []))).sort())
      this.#report = { changes, held: { complete: keys(true), fetching: keys(false) } }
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

  async #lookUpIpns({ signal }: Abortable): Promise<void> {
    const { clock, kubo, follow } = this.#parts
    if (clock.monotonicMs() < this.#ipnsLookupMs) return
    this.#ipnsLookupMs = clock.monotonicMs() + (this.#record === undefined ? 0 : ipnsLookupMs)
    try {
      // IPNS may return an older record, which is refused like any other.
      await this.#accept(await kubo.blocks.getName(follow().ipns, { signal }), { kubos: [], signal })
    } catch (error) {
      signal?.throwIfAborted()
      if (this.#record === undefined) this.#listProblem = `there is no list yet: the network does not know its name (${messageOf(error)})`
    }
  }

  /** Accepts a signed list if it is newer than the current one. @returns why it was refused; empty if it was not */
  async #accept(bytes: Uint8Array, { kubos, signal }: { readonly kubos: readonly string[] } & Abortable): Promise<string> {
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
      if (record !== this.#record) this.#accepted = await chosen.accept({ ...this.#accepted, record: bytes })
      this.#record = record
      this.#list = list
      this.#listProblem = ''
      onList(list)
      log.info({ list: this.#accepted.ipns, pins: list.count, blocks: list.fetched }, 'list taken')
    } catch (error) {
      signal?.throwIfAborted()
      this.#listProblem = `the new list cannot be read, and the last one counts: ${messageOf(error)}`
    }
  }
}
