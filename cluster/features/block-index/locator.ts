/**
 * Finds the members that can serve a CID from their own Kubos: a root in the pinset, any other block by asking the members. What they answer
 * is remembered only as the name of a pin, which is looked up in the pinset for each request.
 */

import type { Location } from '../../../src/api/gateway.ts'
import { isRaw } from '../../../src/blocks/cids.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, unlessAborted } from '../../../src/runtime/lifetime.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import { cidBytes, otherVersionOf } from '../../../src/text/codec.ts'
import type { Cid, PeerId, Pin } from '../../../src/types.ts'
import type { KnownPeer } from '../../copies/enough-copies.ts'
import type { Pinset } from '../../state/pinset.ts'
import type { HolderOrder } from './holder-order.ts'
import { cidBytesMax } from './index-rows.ts'
import type { Answer, LookupQueues } from './lookup-queues.ts'
import { type Finding, isPartOf } from './lookups.ts'

export interface LocatorParts {
  readonly self: PeerId
  readonly pinset: Pick<Pinset, 'get' | 'index'>
  readonly members: () => readonly KnownPeer[]
  readonly holders: Pick<HolderOrder, 'of' | 'among'>
  readonly queues: Pick<LookupQueues, 'ask'>
  /** Whether every pin that this absent member may have is known to have a complete copy on a member that is present. */
  readonly isDispensable: (peer: PeerId) => boolean
  readonly clock: Clock
}

interface Query {
  readonly question: 'pinned' | 'stored'
  readonly cid: Cid
}

interface Hit extends Pick<Finding, 'root' | 'isDag'> {
  readonly kind: 'hit'
  /** The members that have answered with this root, and whose copies are whole. Late answers are added. */
  readonly peers: Set<PeerId>
}

type Miss = Exclude<Location, { kind: 'found' }>

/** What an answer without a usable finding means. `soon`: the member lacks only changes of the last seconds. */
type Verdict = 'no' | 'soon' | 'behind' | 'silent'

export const lookupsMax = 1_000
/** How long a lookup waits for members that are about to index a new pin. */
export const indexWaitMs = 1_500
const rememberedMax = 20_000
const hitMs = 10_000
const missMs = 1_000
/** A member that has been reading one pin for longer is not waited for. */
const lagMsMax = 10_000
const firstPauseMs = 20

const unknown = {
  busy: { kind: 'unknown', reason: 'too many lookups are under way' },
  behind: { kind: 'unknown', reason: 'some pins are not indexed yet' },
  silent: { kind: 'unknown', reason: 'a peer that may have it does not answer' }
} as const

export class Locator {
  readonly #parts: LocatorParts
  readonly #hits = new Recent<string, { readonly hit: Hit; readonly untilMs: number }>(rememberedMax)
  /** `#misses` and `#running` are keyed by the state of the pinset too: a miss says nothing about a later pin. */
  readonly #misses = new Recent<string, { readonly miss: Miss; readonly untilMs: number }>(rememberedMax)
  readonly #running = new Map<string, Promise<Hit | Miss>>()

  constructor(parts: LocatorParts) {
    this.#parts = parts
  }

  async locate(cid: Cid, { isPinnedOnly, signal }: { readonly isPinnedOnly: boolean } & Abortable): Promise<Location> {
    return unlessAborted(this.#locate({ question: isPinnedOnly ? 'pinned' : 'stored', cid }), signal)
  }

  async #locate(query: Query): Promise<Location> {
    const { holders } = this.#parts
    const pin = await this.#pinOf(query.cid)
    if (pin === undefined) return this.#below(query)
    if (pin.mode === 'recursive') return { kind: 'found', extent: 'dag', holders: await holders.of(pin) }
    // The block of a direct pin may also be part of a recursive one.
    const below = query.question === 'pinned' && !isRaw(query.cid) ? await this.#below(query) : undefined
    return below?.kind === 'found' && below.extent === 'dag' ? below : { kind: 'found', extent: 'block', holders: await holders.of(pin) }
  }

  /** A meta-pin of ipfs-cluster has no holders. Its blocks are found in its shards, which are ordinary copies. */
  async #pinOf(cid: Cid): Promise<Pin | undefined> {
    const get = async (version: Cid | undefined) => {
      const pin = version && (await this.#parts.pinset.get(version))
      return pin?.type === 'meta-pin' ? undefined : pin
    }
    const pin = await get(cid)
    if (pin?.mode === 'recursive') return pin
    const other = await get(otherVersionOf(cid))
    return other?.mode === 'recursive' ? other : (pin ?? other)
  }

  async #below(query: Query): Promise<Location> {
    const { pinset, clock } = this.#parts
    if (cidBytes(query.cid).length > cidBytesMax) return { kind: 'absent' }
    const name = `${query.question} ${query.cid}`
    const known = this.#hits.get(name)
    const location = known && clock.monotonicMs() < known.untilMs ? await this.#locationOf(known.hit, query.cid) : undefined
    if (location) return location
    const key = `${pinset.index} ${name}`
    const missed = this.#misses.get(key)
    if (missed && clock.monotonicMs() < missed.untilMs) return missed.miss
    let running = this.#running.get(key)
    if (running === undefined) {
      if (this.#running.size >= lookupsMax) return unknown.busy
      running = this.#search(query)
        .then(result => {
          if (result.kind === 'hit') this.#hits.set(name, { hit: result, untilMs: clock.monotonicMs() + hitMs })
          else this.#misses.set(key, { miss: result, untilMs: clock.monotonicMs() + missMs })
          return result
        })
        .finally(() => this.#running.delete(key))
      this.#running.set(key, running)
    }
    const result = await running
    return result.kind === 'hit' ? ((await this.#locationOf(result, query.cid)) ?? unknown.behind) : result
  }

  /** `undefined` if the hit no longer holds. */
  async #locationOf({ root, isDag, peers }: Hit, cid: Cid): Promise<Location | undefined> {
    const { pinset, holders } = this.#parts
    const pin = root === null ? null : await pinset.get(root)
    if (pin === undefined || (pin !== null && !isPartOf(pin, cid))) return undefined
    const listed = pin === null ? holders.among(peers) : await holders.of(pin, peers)
    if (pin === null && listed.length === 0) return undefined
    return { kind: 'found', extent: isDag && pin?.mode === 'recursive' ? 'dag' : 'block', holders: listed }
  }

  /** Asks this peer, then all others at once, then again those that are about to know. */
  async #search(query: Query): Promise<Hit | Miss> {
    const { self, pinset, members, queues, isDispensable, clock } = this.#parts
    const start = { atMs: clock.monotonicMs(), index: pinset.index }
    const verdicts = new Map<PeerId, Verdict>()
    const decided = Promise.withResolvers<void>()
    let best: Hit | undefined
    // Another member may have the block with all that it links to, or whole. That is worth waiting for only if it cannot be fetched.
    const isDecided = () => best !== undefined && best.peers.size > 0 && (best.isDag || query.question === 'stored' || isRaw(query.cid))
    const ask = async (peer: PeerId) => {
      const elapsedMs = clock.monotonicMs() - start.atMs
      const answer = await queues.ask(peer, query, () => !isDecided())
      const finding = answer?.finding === 'unsure' ? null : answer?.finding
      const pin = finding?.root ? await pinset.get(finding.root) : null
      if (!finding || pin === undefined || (pin !== null && !isPartOf(pin, query.cid))) {
        verdicts.set(peer, verdictOf(answer, { ...query, index: start.index, elapsedMs }))
        return
      }
      if (best === undefined || (!isDecided() && qualityOf(finding) > qualityOf({ ...best, isWhole: best.peers.size > 0 })))
        best = { kind: 'hit', root: finding.root, isDag: finding.isDag, peers: new Set() }
      if (finding.isWhole && finding.root === best.root) best.peers.add(peer)
      if (isDecided()) decided.resolve()
    }
    await ask(self)
    let open: PeerId[] = []
    for (const { id, isAlive } of members()) {
      if (!isAlive) verdicts.set(id, isDispensable(id) ? 'no' : 'silent')
      else if (id !== self) open.push(id)
    }
    for (let pauseMs = firstPauseMs; !isDecided(); pauseMs *= 2) {
      await Promise.race([decided.promise, Promise.all(open.map(ask))])
      open = [...verdicts].flatMap(([peer, verdict]) => (verdict === 'soon' ? peer : []))
      if (best !== undefined || open.length === 0 || clock.monotonicMs() + pauseMs - start.atMs > indexWaitMs) break
      await clock.sleep(pauseMs)
    }
    const all = new Set(verdicts.values())
    return best ?? (all.has('silent') ? unknown.silent : all.has('behind') || all.has('soon') ? unknown.behind : { kind: 'absent' })
  }
}

function qualityOf({ isDag, isWhole }: Pick<Finding, 'isDag' | 'isWhole'>): number {
  return 2 * Number(isDag) + Number(isWhole)
}

/**
 * A member need not know of pins that came after the lookup began. So a steady stream of new pins delays a miss by a moment, and does
 * not make it unknown.
 *
 * @param lookup.index that of the pinset when the lookup began
 * @param lookup.elapsedMs its age when the member was asked
 */
function verdictOf(answer: Answer | null, lookup: Query & { readonly index: number; readonly elapsedMs: number }): Verdict {
  if (answer === null) return 'silent'
  const { finding, applied, lagMs } = answer
  if (lookup.question === 'stored' && finding === 'unsure') return 'silent'
  // The member has named a pin that this peer does not have: one of the two is about to apply a change.
  if (finding !== null) return finding === 'unsure' ? 'behind' : 'soon'
  if (lookup.question === 'stored') return 'no'
  if (lagMs === null || lagMs > lagMsMax) return 'behind'
  return applied < lookup.index || lagMs > lookup.elapsedMs ? 'soon' : 'no'
}
