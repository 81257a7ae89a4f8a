/**
 * Asks each peer which pins and unpins wait, run or have failed, as far as its tracker has them in memory. This finds a few pins among many
 * without asking for every one of them.
 */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Status } from '../../src/types.ts'
import { ask } from '../net/ask.ts'
import type { Rpc } from '../net/rpc.ts'
import type { LocalStatus, Tracker } from '../tracker/tracker-api.ts'
import {
  decodeUnsettled,
  decodeUnsettledQuestion,
  encodeUnsettled,
  encodeUnsettledQuestion,
  methods,
  type UnsettledPage
} from './messages.ts'

export interface UnsettledParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly tracker: Pick<Tracker, 'operations' | 'isPartial' | 'kuboError'>
  /** Log index up to which this peer has applied. */
  readonly applied: () => number
}

export interface Found {
  /** No other pin has one of the statuses on any of the peers. */
  readonly isWhole: boolean
  readonly byCid: ReadonlyMap<Cid, ReadonlyMap<PeerId, LocalStatus>>
}

const answerMs = 5_000
/** The most operations in one answer. If there are more, all pins have to be listed instead. */
const toldMax = 1_000

export class Unsettled {
  readonly #parts: UnsettledParts

  constructor(parts: UnsettledParts) {
    this.#parts = parts
  }

  start(): void {
    this.#parts.rpc.handle(methods.unsettled, async (_from, payload) =>
      encodeUnsettled(this.#own(new Set(decodeUnsettledQuestion(payload))))
    )
  }

  /** @param wanted only statuses that a pin cannot have if it has no operation and its Kubo answers */
  async on(peers: readonly PeerId[], wanted: ReadonlySet<Status>, { signal }: Abortable = {}): Promise<Found> {
    const pages = await Promise.all(peers.map(peer => this.of(peer, wanted, { signal })))
    const byCid = new Map<Cid, Map<PeerId, LocalStatus>>()
    for (const [at, peer] of peers.entries()) {
      for (const [cid, status] of pages[at]?.operations ?? []) {
        const found = byCid.get(cid) ?? new Map<PeerId, LocalStatus>()
        byCid.set(cid, found.set(peer, status))
      }
    }
    // If a Kubo does not answer, every copy on it is a `cluster_error`.
    const isWhole = pages.every(page => page.isWhole && !(wanted.has('cluster_error') && page.kuboError !== ''))
    return { isWhole, byCid }
  }

  /** The answer of one peer. If it does not answer, the result is empty and `isWhole` is false. */
  of(peer: PeerId, wanted: ReadonlySet<Status>, options: Abortable = {}): Promise<UnsettledPage> {
    const question = {
      own: () => this.#own(wanted),
      method: methods.unsettled,
      payload: () => encodeUnsettledQuestion([...wanted]),
      read: decodeUnsettled,
      answerMs,
      // The peer is away, or has a version that does not know this call.
      silent: () => ({ isWhole: false, operations: [], applied: 0, kuboError: '' })
    }
    return ask(this.#parts.rpc, peer, question, options)
  }

  #own(wanted: ReadonlySet<Status>): UnsettledPage {
    const { tracker } = this.#parts
    const operations: (readonly [Cid, LocalStatus])[] = []
    const rest = { applied: this.#parts.applied(), kuboError: tracker.kuboError }
    for (const operation of tracker.operations()) {
      if (!wanted.has(operation[1].status)) continue
      if (operations.length === toldMax) return { isWhole: false, operations, ...rest }
      operations.push(operation)
    }
    return { isWhole: !tracker.isPartial, operations, ...rest }
  }
}
