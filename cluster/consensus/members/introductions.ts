/**
 * Peers exchange their committed member lists when a connection comes up and when the members change. A peer that was offline may know
 * only old members. It would ignore a leader that it has never heard of, so it needs this to rejoin.
 *
 * Any peer that knows the secret can send a list. So a list counts only if previously known members have sent or signed it
 * (`signed-member-lists.ts`).
 */

import { messageOf } from '../../../src/errors.ts'
import { everyCoalesced } from '../../../src/runtime/clock.ts'
import type { Tasks } from '../../../src/runtime/lifetime.ts'
import type { PeerId } from '../../../src/types.ts'
import { endpoint, tuple, uint } from '../../net/endpoint.ts'
import type { IndexedConfiguration } from '../../raft/types.ts'
import { configurationBytes } from '../codec.ts'
import type { Driver } from '../driver.ts'
import type { DriverParts } from '../settings.ts'
import { signaturesEndpoint } from './signed-member-lists.ts'

export interface IntroductionParts extends Pick<DriverParts, 'rpc' | 'clock' | 'log'> {
  readonly driver: Pick<Driver, 'members' | 'status'>
  /** Runs the calls. */
  readonly tasks: Tasks
}

const committedList = tuple({ index: uint, configuration: configurationBytes })
/** Open, because the caller may be a member that this peer does not know yet, or one that was removed and has to learn of it. */
const introduce = endpoint('consensus/introduce', { request: committedList, response: committedList, timeoutMs: 3_000, isOpen: true })

/** Responses fetched from one peer in a row. Each has up to a megabyte. */
const answersMax = 16
/** Peers asked for signatures at a time. Limited, because a peer that is not a member may connect under many ids. */
const fetchingMax = 64
const retryMs = 1_000
/** Interval at which a peer without a leader asks the others. */
const pollMs = 2_000

export class Introductions {
  readonly #parts: IntroductionParts
  /** Index of the configuration that was sent to each peer since its connection came up. */
  readonly #sentIndex = new Map<PeerId, number>()
  readonly #sending = new Set<PeerId>()
  /** Peers that are being asked for signatures, with the last list that each has sent. */
  readonly #fetching = new Map<PeerId, IndexedConfiguration>()

  constructor(parts: IntroductionParts) {
    this.#parts = parts
  }

  start(): Disposable {
    const { rpc, driver, clock } = this.#parts
    introduce.serve(rpc, (list, { from }) => {
      this.#receive(from, list)
      return driver.members.committed
    })
    signaturesEndpoint.serve(rpc, request => driver.members.answer(request))
    this.broadcast()
    const subscriptions = new DisposableStack()
    subscriptions.use(
      rpc.onConnection((peer, isUp) => {
        if (isUp) this.#send(peer)
        else this.#sentIndex.delete(peer)
      })
    )
    subscriptions.use(everyCoalesced(clock, pollMs, () => this.#pollIfLeaderless()))
    return subscriptions
  }

  /** Sends the member list to every connected peer that does not have it yet. */
  broadcast(): void {
    const { driver, rpc } = this.#parts
    for (const { id } of driver.members.trusted) if (rpc.isConnected(id)) this.#send(id)
  }

  /** Without a leader, repeats the exchange: another peer may know a leader that this one ignores, or that this one was removed. */
  #pollIfLeaderless(): void {
    const { leader, removedAt } = this.#parts.driver.status()
    if (leader !== null || removedAt !== null) return
    this.#sentIndex.clear()
    this.broadcast()
  }

  #send(peer: PeerId): void {
    if (this.#sending.has(peer) || this.#sentIndex.get(peer) === this.#parts.driver.members.committed.index) return
    this.#sending.add(peer)
    this.#parts.tasks.run('introduction', async stop => {
      try {
        await this.#sendUntilCurrent(peer, stop)
      } finally {
        this.#sending.delete(peer)
      }
    })
  }

  async #sendUntilCurrent(peer: PeerId, stop: AbortSignal): Promise<void> {
    const { driver, rpc, clock, log } = this.#parts
    while (!stop.aborted && rpc.isConnected(peer) && this.#sentIndex.get(peer) !== driver.members.committed.index) {
      const { committed } = driver.members
      try {
        const answer = await introduce.call(rpc, peer, committed, { signal: stop })
        this.#sentIndex.set(peer, committed.index)
        this.#receive(peer, answer)
      } catch (error) {
        if (stop.aborted) return
        log.debug({ peer, reason: messageOf(error) }, 'member list not sent yet')
        await clock.sleep(retryMs, { signal: stop })
      }
    }
  }

  #receive(peer: PeerId, indexed: IndexedConfiguration): void {
    const { driver, tasks } = this.#parts
    driver.members.introduced(peer, indexed)
    const isFetching = this.#fetching.has(peer)
    if (!driver.members.needsSignaturesOf(peer, indexed) || (!isFetching && this.#fetching.size >= fetchingMax)) return
    this.#fetching.set(peer, indexed)
    if (isFetching) return
    tasks.run('signatures of members', async stop => {
      try {
        // Again if the peer sent another list meanwhile: it may have signed more, and may be gone soon.
        for (let asked: IndexedConfiguration | undefined; asked !== this.#fetching.get(peer) && !stop.aborted;) {
          asked = this.#fetching.get(peer)
          await this.#fetchSignatures(peer, stop)
        }
      } finally {
        this.#fetching.delete(peer)
      }
    })
  }

  async #fetchSignatures(peer: PeerId, stop: AbortSignal): Promise<void> {
    const { driver, rpc, log } = this.#parts
    try {
      for (let answers = 0; answers < answersMax; answers++) {
        const answer = await signaturesEndpoint.call(rpc, peer, driver.members.signatureRequestFor(peer), { signal: stop })
        if (!driver.members.addSignedLists(peer, answer)) return
      }
    } catch (error) {
      // The peer may be stopping. It is asked again if signatures are still missing.
      if (!stop.aborted) log.debug({ peer, reason: messageOf(error) }, 'no signatures of members')
    }
  }
}
