/**
 * Decides for which pins a refill waits:
 *
 * - those that this peer should hold and lacks, while another member has a copy;
 * - those that at most one holder has, while another is fetching them. They may have moved there while this machine was away.
 */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { type Candidate, holds } from '../placement/allocator.ts'
import { unavailabilityOf } from '../reports/availability.ts'
import type { Copy } from './copy.ts'
import { queryPinsMax } from './endpoints.ts'
import type { CopyVerifier } from './verify.ts'
import type { CopiesView, PeerCopies } from './view.ts'

export interface AwaitedPinsParts {
  readonly self: PeerId
  readonly view: Pick<CopiesView, 'read' | 'recorded'>
  readonly verifier: Pick<CopyVerifier, 'find'>
}

export interface Verdict {
  readonly awaited: readonly Cid[]
  /** Whether this peer lacks a pin that none of the sources has. */
  readonly hasUnsourced: boolean
}

interface Answer {
  readonly member: Candidate
  readonly copies: PeerCopies
  /** `undefined` if the member is connected, but has not answered. It may then have any pin. */
  readonly recorded: ReadonlySet<Cid> | undefined
}

/** Copies that a source is asked to read at a time, and how long the call waits for that. A longer read goes on by itself. */
const verification = { pinsMax: 8, readMs: 1_000 } as const

export class AwaitedPins {
  readonly #parts: AwaitedPinsParts
  readonly #verified = new Recent<Cid, true>(queryPinsMax)

  constructor(parts: AwaitedPinsParts) {
    this.#parts = parts
  }

  /** @param pins at most `queryPinsMax` @param sources the members to ask, including this one */
  async among(pins: readonly Pin[], sources: readonly Candidate[], options: Abortable): Promise<Verdict> {
    const { self } = this.#parts
    const answers = pins.length === 0 ? [] : await Promise.all(sources.map(member => this.#ask(member, pins, options)))
    const own = answers.find(({ member }) => member.id === self)
    if (own?.recorded === undefined) return { awaited: pins.map(({ cid }) => cid), hasUnsourced: false }
    const copiesOf = (pin: Pin): number => answers.filter(answer => answer !== own && mayGive(answer, pin)).length
    const isAwaited = (pin: Pin): boolean => {
      if (lacks(own, pin)) return isObtainable(own.copies.statusOf(pin), copiesOf(pin))
      // No scrub reads the copy of a former holder, so its blocks may be gone.
      const givers = answers.filter(answer => mayGive(answer, pin))
      const atHolders = givers.filter(({ member }) => holds(member.id, pin))
      return givers.length > 0 && atHolders.length <= 1 && answers.some(answer => isFetching(answer, pin))
    }
    const awaited = pins.filter(isAwaited)
    const failing = awaited.filter(pin => lacks(own, pin) && own.copies.statusOf(pin).status === 'pin_error')
    await this.#verifySources(failing, answers, options)
    return { awaited: awaited.map(({ cid }) => cid), hasUnsourced: pins.some(pin => lacks(own, pin) && copiesOf(pin) === 0) }
  }

  async #ask(member: Candidate, pins: readonly Pin[], options: Abortable): Promise<Answer> {
    const { view } = this.#parts
    const held = pins.filter(pin => holds(member.id, pin))
    const [copies, recorded] = await Promise.all([view.read(member.id, { pins: held }, options), view.recorded(member.id, pins, options)])
    return { member, copies, recorded }
  }

  /** A fetch also fails if the copy of its source is damaged. A read makes the source record that, or the refill would wait for its next scrub. */
  async #verifySources(failing: readonly Pin[], answers: readonly Answer[], { signal }: Abortable): Promise<void> {
    const pins = failing.filter(({ cid }) => !this.#verified.get(cid)).slice(0, verification.pinsMax)
    for (const { cid } of pins) this.#verified.set(cid, true)
    const reads = answers.map(async ({ member, recorded }) => {
      const copies = pins.filter(({ cid }) => recorded?.has(cid))
      if (copies.length > 0) await this.#parts.verifier.find(member.id, copies, { readMs: verification.readMs, signal })
    })
    await Promise.all(reads)
  }
}

/** A record is not corrected while its CID has an operation, so the status must agree with it. */
function lacks({ member, copies, recorded }: Answer, pin: Pin): boolean {
  return holds(member.id, pin) && recorded !== undefined && (!recorded.has(pin.cid) || copies.statusOf(pin).status !== 'pinned')
}

function mayGive({ member, copies, recorded }: Answer, pin: Pin): boolean {
  if (recorded === undefined) return true
  return recorded.has(pin.cid) && !(holds(member.id, pin) && copies.statusOf(pin).status === 'pin_error')
}

function isFetching(answer: Answer, pin: Pin): boolean {
  return lacks(answer, pin) && unavailabilityOf(answer.member) === undefined && answer.copies.statusOf(pin).status !== 'pin_error'
}

function isObtainable({ errorCode }: Copy, otherCopies: number): boolean {
  if (errorCode === 'cancelled' || errorCode === 'oversized_block') return false
  // If every new disk is too small, the replacements must stop before the last copy goes.
  if (errorCode === 'disk_full') return otherCopies === 1
  return otherCopies > 0
}
