/**
 * Which pins a peer should hold, although its Kubo does not have them whole. The records are used, which say what Kubo had when it was last
 * compared, so Kubo is not asked for each pin. An operation alone says nothing: Kubo may have the pin already, under its old name.
 */
import { isFault } from '../../src/errors.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import { type CopyRecord, isLost, type Records } from '../tracker/records.ts'
import type { Tracker, Wanted } from '../tracker/tracker-api.ts'
import type { Copies } from './copies.ts'
import {
  decodeLacking,
  decodeLackingQuestion,
  encodeLacking,
  encodeLackingQuestion,
  type LackingPage,
  type LackingPin,
  methods,
  pageMax
} from './messages.ts'

export interface LackingParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly tracker: Pick<Tracker, 'operations' | 'isPartial'>
  /** The pins that this peer should hold, in the order of CID bytes, after `after`. */
  readonly wanted: (options: { after?: Cid | undefined }) => AsyncIterable<Wanted>
  readonly wish: (cid: Cid) => Promise<Wanted | undefined>
  readonly holdings: Pick<Records, 'get'>
  readonly pinset: Pick<Pinset, 'list'>
  readonly copies: Pick<Copies, 'ofMany'>
  /** Log index up to which this peer has applied. */
  readonly applied: () => number
}

/** Time limit for one page. */
const answerMs = 20_000
/** Pins that are looked at for one page, if not all operations are in memory. */
const lookedMax = 5_000
/** Pins in one page. */
const toldMax = 2_000

export class Lacking {
  readonly #parts: LackingParts

  constructor(parts: LackingParts) {
    this.#parts = parts
  }

  /** Answers calls from other members. */
  start(): void {
    this.#parts.rpc.handle(methods.lacking, async (_from, payload) => encodeLacking(await this.#own(decodeLackingQuestion(payload))))
  }

  /**
   * A part of the pins that `peer` lacks, in the order of CID bytes, from behind `after`. `next` is where the following part begins.
   *
   * @throws Error if the peer does not answer
   */
  async of(peer: PeerId, after: Cid | null, { signal }: Abortable = {}): Promise<LackingPage> {
    const { rpc } = this.#parts
    if (peer === rpc.self) return this.#own(after)
    try {
      return decodeLacking(await rpc.call(peer, methods.lacking, encodeLackingQuestion(after), { signal: deadline(answerMs, signal) }))
    } catch (error) {
      // A peer of an older version does not know the call.
      if (!isFault(error, 'not_ready')) throw error
      return this.#ofOlder(peer, after, { signal })
    }
  }

  async #own(after: Cid | null): Promise<LackingPage> {
    const { tracker, holdings, wish, applied } = this.#parts
    const index = applied()
    if (tracker.isPartial) return { ...(await this.#walk(after)), applied: index }
    const first = after && cidBytes(after)
    const begun = [...tracker.operations()]
      .map(([cid]) => ({ cid, bytes: cidBytes(cid) }))
      .filter(({ bytes }) => first === null || Buffer.compare(bytes, first) > 0)
      .sort((a, b) => Buffer.compare(a.bytes, b.bytes))
    const looked = begun.slice(0, toldMax)
    const found = await Promise.all(
      looked.map(async ({ cid }) => {
        const [pin, row] = await Promise.all([wish(cid), holdings.get(cid)])
        return pin === undefined ? [] : lackingOf(pin, row)
      })
    )
    return { applied: index, pins: found.flat(), next: begun.length > looked.length ? (looked.at(-1)?.cid ?? null) : null }
  }

  /** Compares the wanted pins with the rows, because there are more operations than fit into memory. */
  async #walk(after: Cid | null): Promise<Omit<LackingPage, 'applied'>> {
    const { wanted, holdings } = this.#parts
    const pins: LackingPin[] = []
    let looked = 0
    let page: Wanted[] = []
    const look = async () => {
      const rows = await Promise.all(page.map(({ cid }) => holdings.get(cid)))
      pins.push(...page.flatMap((pin, at) => lackingOf(pin, rows[at])))
      page = []
    }
    for await (const pin of wanted({ after: after ?? undefined })) {
      page.push(pin)
      if (page.length < pageMax) continue
      await look()
      if ((looked += pageMax) >= lookedMax || pins.length >= toldMax) return { pins, next: pin.cid }
    }
    await look()
    return { pins, next: null }
  }

  /** Asks for the status of each pin. Such a peer does not say whether it once had a pin. */
  async #ofOlder(peer: PeerId, after: Cid | null, options: Abortable): Promise<LackingPage> {
    const { pinset, copies } = this.#parts
    const held: Cid[] = []
    let next: Cid | null = null
    for await (const pin of pinset.list({ after: after ?? undefined })) {
      if (holds(peer, pin)) held.push(pin.cid)
      if (held.length < pageMax) continue
      next = pin.cid
      break
    }
    const found = held.length === 0 ? [] : await copies.ofMany(peer, held, options)
    const pins = held.flatMap((cid, at) => (found[at]?.status === 'pinned' ? [] : [{ cid, wasHeld: false }]))
    return { pins, next, applied: Number.MAX_SAFE_INTEGER }
  }
}

function lackingOf({ cid, mode }: Wanted, row: CopyRecord | undefined): readonly LackingPin[] {
  const isWhole = row?.isPinned && !row.isDamaged && (row.mode === 'recursive' || mode === 'direct')
  return isWhole ? [] : [{ cid, wasHeld: row !== undefined && isLost(row) }]
}
