/**
 * Peers tell each other who the members are, when a connection comes up and when the members change. A peer that was away may know only
 * old members. It would ignore a leader that it never heard of, so it needs this to come back.
 *
 * Any peer that knows the secret can send such a message. So a list counts only if members known before have sent or signed it
 * (`vouchers.ts`). Earlier versions do not sign, so of them only their messages count.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { ClusterError, messageOf } from '../../../src/errors.ts'
import { type Clock, everyCoalesced } from '../../../src/runtime/clock.ts'
import { deadline, type Tasks } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { Placed } from '../../raft/membership.ts'
import { decodeConfiguration, encodeConfiguration } from '../codec.ts'
import type { Driver } from '../driver.ts'
import { decodeQuestion, decodeVouchers, encodeQuestion, encodeVouchers } from './signed-member-lists.ts'

export interface IntroductionParts {
  readonly driver: Pick<Driver, 'members' | 'status'>
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  /** Runs the calls. */
  readonly tasks: Tasks
}

const method = 'consensus/introduce'
const vouchersMethod = 'consensus/vouchers'
/** Answers asked of one peer in a row. Each has up to a megabyte. */
const answersMax = 16
/** Peers asked at a time. A limit, because a peer that is no member may connect under many ids. */
const askingMax = 64
const callMs = 3_000
const againMs = 1_000
/** Interval at which a peer without a leader asks the others. */
const askMs = 2_000
const shape = z.tuple([z.int().nonnegative(), z.custom<Uint8Array>(value => value instanceof Uint8Array)])

export class Introductions {
  readonly #parts: IntroductionParts
  /** Index of the configuration that each peer was told since its connection came up. */
  readonly #told = new Map<PeerId, number>()
  readonly #telling = new Set<PeerId>()
  /** Peers that are being asked for signatures, with the last list that each has sent. */
  readonly #asking = new Map<PeerId, Placed>()

  constructor(parts: IntroductionParts) {
    this.#parts = parts
  }

  start(): Disposable {
    const { rpc, driver, clock } = this.#parts
    rpc.handle(
      method,
      async (from, payload) => {
        this.#hear(from, parsed(payload))
        return written(driver.members.settled)
      },
      // Open, because the caller may be a member that this peer does not know yet, or one that was removed and has to learn of it.
      { open: true }
    )
    const answer = async (_from: PeerId, payload: Uint8Array) => encodeVouchers(driver.members.answer(decodeQuestion(payload)))
    rpc.handle(vouchersMethod, answer, { open: true })
    this.spread()
    const subscriptions = new DisposableStack()
    subscriptions.use(
      rpc.onConnection((peer, isUp) => {
        if (isUp) this.#tell(peer)
        else this.#told.delete(peer)
      })
    )
    subscriptions.use(everyCoalesced(clock, askMs, () => this.#ask()))
    return subscriptions
  }

  /** Tells the members to every connected peer that does not have them yet. */
  spread(): void {
    const { driver, rpc } = this.#parts
    for (const { id } of driver.members.believed) if (rpc.isConnected(id)) this.#tell(id)
  }

  /** Asks the others if there is no leader: one may know a leader that this peer ignores, or that this peer was removed. */
  #ask(): void {
    const { leader, removedAt } = this.#parts.driver.status()
    if (leader !== null || removedAt !== null) return
    this.#told.clear()
    this.spread()
  }

  #tell(peer: PeerId): void {
    if (this.#telling.has(peer) || this.#told.get(peer) === this.#parts.driver.members.settled.index) return
    this.#telling.add(peer)
    this.#parts.tasks.run('introduction', async stop => {
      try {
        await this.#untilTold(peer, stop)
      } finally {
        this.#telling.delete(peer)
      }
    })
  }

  async #untilTold(peer: PeerId, stop: AbortSignal): Promise<void> {
    const { driver, rpc, clock, log } = this.#parts
    while (!stop.aborted && rpc.isConnected(peer) && this.#told.get(peer) !== driver.members.settled.index) {
      const { settled } = driver.members
      try {
        const answer = await rpc.call(peer, method, written(settled), { signal: deadline(callMs, stop) })
        this.#told.set(peer, settled.index)
        this.#hear(peer, parsed(answer))
      } catch (error) {
        if (stop.aborted) return
        log.debug({ peer, reason: messageOf(error) }, 'members not told yet')
        await clock.sleep(againMs, { signal: stop })
      }
    }
  }

  #hear(peer: PeerId, placed: Placed): void {
    const { driver, tasks } = this.#parts
    driver.members.introduced(peer, placed)
    const isAsking = this.#asking.has(peer)
    if (!driver.members.needsSignaturesOf(peer, placed) || (!isAsking && this.#asking.size >= askingMax)) return
    this.#asking.set(peer, placed)
    if (isAsking) return
    tasks.run('signatures of members', async stop => {
      try {
        // Again if the peer sent another list meanwhile: it may have signed more, and may be gone soon.
        for (let asked: Placed | undefined; asked !== this.#asking.get(peer) && !stop.aborted; ) {
          asked = this.#asking.get(peer)
          await this.#askForSignatures(peer, stop)
        }
      } finally {
        this.#asking.delete(peer)
      }
    })
  }

  async #askForSignatures(peer: PeerId, stop: AbortSignal): Promise<void> {
    const { driver, rpc, log } = this.#parts
    try {
      for (let answers = 0; answers < answersMax; answers++) {
        const answer = await rpc.call(peer, vouchersMethod, encodeQuestion(driver.members.questionFor(peer)), {
          signal: deadline(callMs, stop)
        })
        if (!driver.members.vouched(peer, decodeVouchers(answer))) return
      }
    } catch (error) {
      // The peer may be of an earlier version, or stopping. It is asked again if signatures are still missing.
      if (!stop.aborted) log.debug({ peer, reason: messageOf(error) }, 'no signatures of members')
    }
  }
}

function written({ index, configuration }: Placed): Uint8Array {
  return encode([index, encodeConfiguration(configuration)])
}

/** @throws ClusterError `invalid` */
function parsed(payload: Uint8Array): Placed {
  try {
    const [index, configuration] = shape.parse(decode(payload))
    return { index, configuration: decodeConfiguration(configuration) }
  } catch (error) {
    throw new ClusterError({ code: 'invalid' }, `not an introduction: ${messageOf(error)}`, { cause: error })
  }
}
