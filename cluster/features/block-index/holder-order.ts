/**
 * Orders the members that can serve a pin: complete copies first. Usually no member is asked, because this peer's own record, or a holder's
 * report, already proves a copy.
 */
import type { Holder } from '../../../src/api/gateway.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import type { Cid, PeerId, Pin } from '../../../src/types.ts'
import type { KnownPeer } from '../../copies/enough-copies.ts'
import { type CopyEvidence, confirmsCopy } from '../../copies/reported-copies.ts'
import { holds } from '../../placement/allocator.ts'
import { hasMode, type Records } from '../../tracker/records.ts'
import type { LookupQueues } from './lookup-queues.ts'

export interface HolderOrderParts {
  readonly self: PeerId
  readonly members: () => readonly KnownPeer[]
  readonly reportOf: (peer: PeerId) => CopyEvidence | undefined
  readonly isKuboUp: (peer: PeerId) => boolean
  readonly hashesOnRead: (peer: PeerId) => boolean
  readonly records: Pick<Records, 'get'>
  readonly queues: Pick<LookupQueues, 'ask'>
  readonly clock: Clock
}

/** The members that have confirmed a complete copy of one version of a pin. */
interface Survey {
  readonly version: number
  readonly atMs: number
  readonly complete: Set<PeerId>
  /** Resolves at the first complete copy, or when all have answered. */
  readonly settled: Promise<void>
}

/** Members that are equally good to ask. */
interface Rank {
  readonly own: readonly Holder[]
  readonly others: readonly Holder[]
}

const surveysMax = 10_000
/** How long a survey is used, if it has found a copy and if it has not. */
const foundMs = 10_000
const notFoundMs = 1_000

export class HolderOrder {
  readonly #parts: HolderOrderParts
  readonly #surveys = new Recent<Cid, Survey>(surveysMax)
  /** Ranking reads the store and every member's report, so concurrent requests for a pin share it. */
  readonly #rankings = new Map<Pin, Promise<readonly Rank[]>>()
  #turn = 0

  constructor(parts: HolderOrderParts) {
    this.#parts = parts
  }

  /**
   * The holders that are alive, and former ones that are known to have a copy still.
   * @param confirmed members that have just said that their copies are complete
   */
  async of(pin: Pin, confirmed?: ReadonlySet<PeerId>): Promise<readonly Holder[]> {
    if (confirmed !== undefined) return this.#inTurn(await this.#ranksOf(pin, confirmed))
    const ranking = this.#rankings.get(pin) ?? this.#ranksOf(pin, new Set()).finally(() => this.#rankings.delete(pin))
    this.#rankings.set(pin, ranking)
    return this.#inTurn(await ranking)
  }

  async #ranksOf(pin: Pin, confirmed: ReadonlySet<PeerId>): Promise<readonly Rank[]> {
    const { self, members, records, isKuboUp, hashesOnRead } = this.#parts
    const record = await records.get(pin.cid)
    const isOwnComplete = record !== undefined && hasMode(record, pin.mode) && !record.isDamaged
    const isProven = (id: PeerId) => (id === self ? isOwnComplete : confirmed.has(id) || this.#isReported(id, pin))
    const alive = members().filter(({ isAlive }) => isAlive)
    const working = alive.map(({ id }) => id).filter(isKuboUp)
    const hasCopy = working.some(isProven)
    const unproven = working.filter(id => id !== self && !isProven(id))
    const holders = unproven.filter(id => holds(id, pin))
    let survey: Survey | undefined
    if (!hasCopy) survey = this.#survey(pin, [holders, unproven.filter(id => !holders.includes(id))])
    // Busy holders may have it too, and should get their share of later requests. A block is too small to be worth that.
    else if (holders.length > 0 && confirmed.size === 0 && !(isOwnComplete && isKuboUp(self) && hashesOnRead(self)))
      survey = this.#survey(pin, [holders])
    if (!hasCopy) await survey?.settled
    const isComplete = (id: PeerId) => isProven(id) || (survey?.complete.has(id) ?? false)
    const listed = alive.filter(({ id }) => isComplete(id) || holds(id, pin))
    return this.#ranked(listed, id => (!isKuboUp(id) ? 2 : isComplete(id) ? 0 : 1))
  }

  /** Orders those of `peers` that are alive, for a block of no known pin. */
  among(peers: ReadonlySet<PeerId>): readonly Holder[] {
    const { members, isKuboUp } = this.#parts
    const listed = members().filter(({ id, isAlive }) => isAlive && peers.has(id))
    return this.#inTurn(this.#ranked(listed, id => (isKuboUp(id) ? 0 : 2)))
  }

  /** The members that are alive. */
  all(): readonly Holder[] {
    return this.among(new Set(this.#parts.members().map(({ id }) => id)))
  }

  #isReported(peer: PeerId, pin: Pin): boolean {
    return holds(peer, pin) && confirmsCopy(this.#parts.reportOf(peer), pin)
  }

  /** @param rounds the members to ask. Those of a round are asked only if none before them has a copy */
  #survey(pin: Pin, rounds: readonly (readonly PeerId[])[]): Survey {
    const { queues, clock } = this.#parts
    const atMs = clock.monotonicMs()
    const last = this.#surveys.get(pin.cid)
    if (last?.version === pin.version && atMs - last.atMs < (last.complete.size > 0 ? foundMs : notFoundMs)) return last
    const complete = new Set<PeerId>()
    const first = Promise.withResolvers<void>()
    const ask = async (peer: PeerId) => {
      const finding = (await queues.ask(peer, { question: 'copy', cid: pin.cid }))?.finding
      if (!finding || finding === 'unsure' || !finding.isWhole || (pin.mode === 'recursive' && !finding.isDag)) return
      complete.add(peer)
      first.resolve()
    }
    const askAll = async () => {
      for (const peers of rounds) if (complete.size === 0) await Promise.all(peers.map(ask))
    }
    const survey = { version: pin.version, atMs, complete, settled: Promise.race([first.promise, askAll()]) }
    this.#surveys.set(pin.cid, survey)
    return survey
  }

  /** @returns the ranks that have members, the best first. A Kubo that may send corrupt bytes comes after its equals */
  #ranked(members: readonly KnownPeer[], rankOf: (peer: PeerId) => 0 | 1 | 2): readonly Rank[] {
    const { self, hashesOnRead } = this.#parts
    return [0, 1, 2]
      .map(rank => members.filter(({ id }) => rankOf(id) === rank).map(member => holderOf(member, rank === 0)))
      .flatMap(equals => [equals.filter(({ peer }) => hashesOnRead(peer)), equals.filter(({ peer }) => !hashesOnRead(peer))])
      .filter(equals => equals.length > 0)
      .map(equals => ({ own: equals.filter(({ peer }) => peer === self), others: equals.filter(({ peer }) => peer !== self) }))
  }

  /** Within a rank this peer is first, and the others take turns. */
  #inTurn(ranks: readonly Rank[]): readonly Holder[] {
    // The counter is hashed: otherwise a client that alternates between two pins would always get the same holder of each.
    const turn = Math.imul(++this.#turn, 0x9e3779b1) >>> 16
    const holders: Holder[] = []
    for (const { own, others } of ranks) {
      const first = Math.floor((turn / 2 ** 16) * others.length)
      holders.push(...own, ...others.slice(first), ...others.slice(0, first))
    }
    return holders
  }
}

function holderOf({ id, ipfsId, ipfsAddresses }: KnownPeer, isComplete: boolean): Holder {
  return { peer: id, isComplete, kubo: ipfsId === null ? undefined : { id: ipfsId, addresses: ipfsAddresses } }
}
