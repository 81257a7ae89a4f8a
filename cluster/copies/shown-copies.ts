/** The copies of the pins on one page, with their sizes, by one question to each peer. */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, Limit } from '../../src/runtime/lifetime.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { Sizes } from '../kubo/sizes.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Tracker } from '../tracker/tracker-api.ts'
import type { Copies, Copy } from './copies.ts'
import type { KnownPeer } from './enough-copies.ts'
import { decodePage, encodePage, pageMax } from './messages.ts'

export interface ShownCopiesParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly tracker: Pick<Tracker, 'status'>
  readonly copies: Pick<Copies, 'ofMany' | 'queued' | 'silent'>
  readonly sizes: Pick<Sizes, 'of'>
  readonly clock: Clock
}

/** The copies on one peer, in the order of the question. */
export interface CopiesOnPeer {
  readonly copies: readonly Copy[]
  /** Bytes; `null` if the peer does not know. */
  readonly sizes: readonly (number | null)[]
  /** Whether the peer has answered. */
  readonly isKnown: boolean
}

type Asked = Pick<Pin, 'cid' | 'version'>

const method = 'pins/shown'
/** A page does not wait longer for a peer. */
const answerMs = 1_000

const question = z.array(z.tuple([z.custom<Uint8Array>(value => value instanceof Uint8Array), z.number()])).max(pageMax)
const answer = z.tuple([z.custom<Uint8Array>(value => value instanceof Uint8Array), z.array(z.number().nullable())])

export class ShownCopies {
  readonly #parts: ShownCopiesParts

  constructor(parts: ShownCopiesParts) {
    this.#parts = parts
  }

  /** Answers calls from other members. */
  start(): void {
    this.#parts.rpc.handle(method, async (_from, payload) => {
      const pins = question.parse(decode(payload)).map(([cid, version]) => ({ cid: cidFromBytes(cid), version }))
      const { copies, sizes } = await this.#own(pins)
      return encode([encodePage(copies), sizes])
    })
  }

  /** @param pins that `peer` should hold */
  async on({ id, isAlive, name }: KnownPeer, pins: readonly Asked[], { signal }: Abortable = {}): Promise<CopiesOnPeer> {
    const { rpc, copies } = this.#parts
    if (id === rpc.self) return { ...(await this.#own(pins)), isKnown: true }
    const silent = (reason: unknown) => ({ copies: pins.map(() => copies.silent(reason)), sizes: pins.map(() => null), isKnown: false })
    if (!isAlive) return silent(`${name || id} does not answer`)
    using limit = new Limit([signal], { ms: answerMs })
    try {
      return { ...(await this.#ask(id, pins, limit)), isKnown: true }
    } catch (error) {
      signal?.throwIfAborted()
      return silent(limit.signal.aborted ? `${name || id} did not answer within ${answerMs / 1_000} s` : error)
    }
  }

  async #ask(peer: PeerId, pins: readonly Asked[], limit: Abortable): Promise<Omit<CopiesOnPeer, 'isKnown'>> {
    const { rpc, copies } = this.#parts
    try {
      const payload = encode(pins.map(({ cid, version }) => [cidBytes(cid), version]))
      const [page, sizes] = answer.parse(decode(await rpc.call(peer, method, payload, limit)))
      return { copies: decodePage(page), sizes }
    } catch {
      limit.signal?.throwIfAborted()
      // A peer of an earlier version knows only the question without sizes. If the connection broke, this one fails, too.
      const cids: readonly Cid[] = pins.map(({ cid }) => cid)
      return { copies: await copies.ofMany(peer, cids, limit), sizes: cids.map(() => null) }
    }
  }

  async #own(pins: readonly Asked[]): Promise<{ readonly copies: LocalCopies; readonly sizes: readonly (number | null)[] }> {
    const { pinset, tracker } = this.#parts
    const known = await Promise.all(pins.map(({ cid }) => pinset.get(cid)))
    const copies = await Promise.all(
      pins.map(async ({ cid, version }, at) => {
        const applied = known[at]?.version ?? 0
        return applied < version ? this.#queued() : tracker.status(cid, { version: applied })
      })
    )
    const held = pins.filter((_, at) => copies[at]?.status === 'pinned' && known[at]?.mode === 'recursive').map(({ cid }) => cid)
    const sizes = held.length === 0 ? [] : await this.#parts.sizes.of(held)
    const byCid = new Map(held.map((cid, at) => [cid, sizes[at] ?? null]))
    return { copies, sizes: pins.map(({ cid }) => byCid.get(cid) ?? null) }
  }

  #queued(): LocalCopies[number] {
    const timestamp = this.#parts.clock.wallMs()
    return { status: 'pin_queued', error: '', attemptCount: 0, priorityPin: true, timestamp, progress: null }
  }
}

type LocalCopies = Parameters<typeof encodePage>[0]
