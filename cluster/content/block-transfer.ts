/** `readBlocks`, `findBlocks` and `writeBlocks` of `ClusterApi`: which members are asked, and what deny rules forbid. */

import { blockCid, inlineBytes } from '../../src/blocks/cids.ts'
import {
  aheadMax,
  type Block,
  type FindBlocksOptions,
  type FoundBlock,
  type KuboOfPeer,
  type MissingBlock,
  missingKinds,
  type ReadBlocksOptions,
  type SizedBlock,
  type WantedBlock,
  wantedMax
} from '../../src/blocks/types.ts'
import { flawOf } from '../../src/blocks/verify.ts'
import { ClusterError, invalid, isFault, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { Watchdog } from '../../src/runtime/watchdog.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { KnownPeer } from '../copies/enough-copies.ts'
import type { GateOptions } from '../kubo/block-gate.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { BlockRequest, KuboBlocks, TransferOptions } from './kubo-blocks.ts'

export interface BlockTransferParts {
  readonly self: PeerId
  readonly kubos: Pick<KuboBlocks, 'ask'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly isDenied: (cid: Cid) => boolean
  /** Tells a member of blocks that it has not given intact. It knows best whether it should have them. */
  readonly reportDamage: (peer: PeerId, blocks: readonly WantedBlock[]) => void
  readonly isKuboUp: (peer: PeerId) => boolean
  readonly members: () => readonly KnownPeer[]
  /** @throws ClusterError `not_ready` while this peer cannot know the deny rules */
  readonly requireState: () => void
  /** Whether this member reaches no majority. Clients then read blocks under the stored deny rules, so that a backup is possible. */
  readonly isCutOff: () => boolean
  readonly clock: Pick<Clock, 'monotonicMs' | 'every'>
}

/** For blocks that are to go into this peer's Kubo. */
export interface ReadOrder extends Pick<ReadBlocksOptions, 'first'> {
  /** This peer's Kubo is not asked. */
  readonly onlyOthers?: boolean
}

/** A block that is still wanted. */
interface Search {
  readonly root: Cid
  /** The members that were not asked yet, in order. */
  readonly members: KnownPeer[]
  /** Why members that were asked did not give it, apart from not having it. */
  readonly obstacles: Omit<MissingBlock, 'cid'>[]
}

/** Calls at a time. Each holds a few blocks in memory, a write up to 16 MiB. */
export const transfersMax = 16
/** For this time a member that was silent is not asked for blocks, or it would cost its time limit in every call. */
export const silentMs = 60_000
/** A member that is reported as down gets only this long for its next block. It is still asked, because the report may be out of date. */
const downSilenceMs = 2_000
/**
 * A member is far if an empty call takes longer than this. That is four round trips. `Distances` is not asked, because it keeps the shortest
 * round trip of a connection, and a stream also helps on a link that has become slow since.
 */
const farMs = 100
const probedMax = 5

export class BlockTransfer {
  /** The bytes that were read for this peer's Kubo since the peer started: by the streams of prefetches, and as overdue blocks. */
  readonly fetchedBytes = { stream: 0, overdue: 0 }
  readonly #parts: BlockTransferParts
  readonly #silentSinceMs = new Map<PeerId, number>()
  /** Who has sent the latest unverified blocks. */
  readonly #senders = new Recent<Cid, PeerId>(20 * wantedMax)
  #running = 0
  #turn = 0

  constructor(parts: BlockTransferParts) {
    this.#parts = parts
  }

  async *read(
    wanted: readonly WantedBlock[],
    { ahead = 0, isUnverified = false, isForClient, signal, ...order }: ReadBlocksOptions & ReadOrder & TransferOptions = {}
  ): AsyncIterable<Block | MissingBlock> {
    if (ahead > aheadMax) throw invalid(`at most ${aheadMax} blocks can be read ahead`)
    using _permit = this.#admit(wanted.length, { isForClient })
    const orders = await this.#ordersOf(new Set(wanted.map(({ root }) => root)), order)
    const left = new Map<Cid, Search>()
    for (const [cid, root] of new Map(wanted.map(({ cid, root }) => [blockCid(cid), root]))) {
      const refusal = this.#refusalOf(cid)
      if (refusal) yield refusal
      else left.set(cid, { root, members: this.#senderFirst(cid, orders.get(root) ?? []), obstacles: [] })
    }
    /** Members that have failed in this call. */
    const failures = new Map<PeerId, string>()
    while (left.size > 0) {
      for (const [member, searches] of Map.groupBy(left, ([, { members }]) => members.shift())) {
        const cids = searches.map(([cid]) => cid).filter(cid => left.has(cid))
        if (member !== undefined) yield* this.#readFrom(member, cids, { left, failures, ahead, isUnverified, isForClient, signal })
        else for (const [cid, { obstacles }] of searches) if (left.delete(cid)) yield verdictOf(cid, obstacles)
      }
    }
  }

  async *find(
    given: readonly Cid[],
    { peer, areLeaves = false, signal }: FindBlocksOptions = {}
  ): AsyncIterable<FoundBlock | MissingBlock> {
    using _permit = this.#admit(given.length)
    const member = this.#member(peer)
    const cids: Cid[] = []
    const refusals: MissingBlock[] = []
    for (const cid of new Set(given.map(blockCid))) {
      const refusal = this.#refusalOf(cid)
      if (refusal) refusals.push(refusal)
      else cids.push(cid)
    }
    try {
      for await (const item of this.#parts.kubos.ask(
        member.id,
        { action: 'find', cids, ahead: 0, ...(areLeaves && { isSizeOnly: true }) },
        { signal }
      )) {
        if ('links' in item) yield item
        else if ('kind' in item) yield noteAt(member, item)
        else if (areLeaves) yield { cid: item.cid, links: [] }
      }
    } catch (error) {
      throw named(error, member)
    }
    yield* refusals
  }

  async write(given: readonly Block[], { peer, ...options }: KuboOfPeer & GateOptions): Promise<readonly MissingBlock[]> {
    using _permit = this.#admit(0)
    const member = this.#member(peer)
    const refusals = given.map(({ cid }) => this.#refusalOf(blockCid(cid)))
    const blocks = given.filter((_, at) => refusals[at] === undefined)
    try {
      for await (const item of this.#parts.kubos.ask(member.id, { action: 'write', cids: [], ahead: 0 }, { ...options, blocks }))
        if ('kind' in item) refusals.push(noteAt(member, item))
    } catch (error) {
      throw named(error, member)
    }
    return refusals.filter(refusal => refusal !== undefined)
  }

  /** The other members that are up. */
  others(): readonly PeerId[] {
    const { self, members } = this.#parts
    return members().flatMap(({ id, isAlive }) => (isAlive && id !== self ? id : []))
  }

  /** Those of the blocks that the Kubo of one member has. @param cids in version 1 */
  async *sizesAt(peer: PeerId, cids: readonly Cid[], { signal }: Abortable): AsyncIterable<SizedBlock> {
    yield* this.#parts.kubos.ask(peer, { action: 'find', cids, ahead: 0, isSizeOnly: true }, { signal })
  }

  /** Those of the blocks that one member has intact, and that are not denied. @param cids in version 1, each in one of `roots` */
  async *readAt(
    peer: PeerId,
    cids: readonly Cid[],
    { roots, signal }: { readonly roots: readonly Cid[] } & Abortable
  ): AsyncIterable<Block> {
    const { kubos, reportDamage } = this.#parts
    using _permit = this.#admit(cids.length)
    for await (const block of kubos.ask(peer, { action: 'read', cids, ahead: 0 }, { signal })) {
      const { cid } = block
      const flaw = 'bytes' in block ? (this.#refusalOf(cid) ?? flawOf(block)) : block
      if ('bytes' in block) this.fetchedBytes.overdue += block.bytes.length
      if ('bytes' in block && flaw === undefined) yield block
      else if (flaw && 'kind' in flaw && flaw.kind === 'damaged')
        reportDamage(
          peer,
          roots.map(root => ({ cid, root }))
        )
    }
  }

  /** The nearest of a few likely members that have the block, if that is distant. */
  async farHolder({ cid, root }: WantedBlock, { signal }: Abortable): Promise<PeerId | undefined> {
    const { self, kubos, clock } = this.#parts
    const probe = async (peer: PeerId, cids: readonly Cid[], { signal }: Abortable) => {
      const startedMs = clock.monotonicMs()
      const found = await Array.fromAsync(kubos.ask(peer, { action: 'find', cids, ahead: 0 }, { signal }))
      if (found.filter(item => 'links' in item).length < cids.length) throw new Error('it lacks the block')
      return { peer, ms: clock.monotonicMs() - startedMs }
    }
    const members = (await this.#ordersOf(new Set([root]))).get(root) ?? []
    const others = members.filter(member => member.id !== self && this.#absenceOf(member) === undefined).slice(0, probedMax)
    using race = new AbortScope([signal])
    const nearest = await Promise.any(others.map(({ id }) => probe(id, [cid], race))).catch(() => undefined)
    race.abort(new Error('another member has answered'))
    if (nearest === undefined || nearest.ms < farMs) return undefined
    // A busy Kubo or process can be a little late too.
    return nearest.ms >= 3 * farMs || (await probe(nearest.peer, [], { signal })).ms >= farMs ? nearest.peer : undefined
  }

  async *#readFrom(
    member: KnownPeer,
    cids: readonly Cid[],
    call: { left: Map<Cid, Search>; failures: Map<PeerId, string>; ahead: number; isUnverified: boolean } & TransferOptions
  ): AsyncIterable<Block | MissingBlock> {
    const { clock } = this.#parts
    const { left, failures, ahead, isUnverified, isForClient, signal } = call
    let failure = failures.get(member.id) ?? this.#absenceOf(member)
    // What follows a denied or damaged block may lie below it.
    let isAheadWelcome = true
    try {
      const isAsked = failure === undefined && cids.length > 0
      for await (const block of isAsked ? this.#askUnlessDown(member.id, { action: 'read', cids, ahead }, { isForClient, signal }) : []) {
        const search = left.get(block.cid)
        if ('kind' in block) {
          isAheadWelcome = false
          search?.obstacles.push(obstacleAt(member, block))
        }
        if (!('bytes' in block) || (search === undefined && !isAheadWelcome)) continue
        // Verified here, so that another copy is tried if this one has rotted.
        const flaw = this.#refusalOf(block.cid) ?? (isUnverified ? undefined : flawOf(block))
        if (isUnverified) this.#senders.set(block.cid, member.id)
        if (flaw !== undefined) isAheadWelcome = false
        if (flaw?.kind === 'damaged') search?.obstacles.push(obstacleAt(member, flaw))
        else if (left.delete(block.cid) || flaw === undefined) yield flaw ?? block
      }
    } catch (error) {
      if (signal?.aborted || !(error instanceof ClusterError)) throw error
      if (isFault(error, 'timeout')) this.#silentSinceMs.set(member.id, clock.monotonicMs())
      failure = messageOf(error)
      failures.set(member.id, failure)
    }
    if (failure === undefined) return this.#reportUnanswered(member, cids, left)
    const reason = `${nameOf(member)} may have it, but cannot be asked: ${failure}`
    for (const cid of cids) left.get(cid)?.obstacles.push({ kind: 'unreachable', reason })
  }

  /** A frozen Kubo or peer is reported within seconds, long before the time limit of a call. */
  async *#askUnlessDown(peer: PeerId, request: BlockRequest, { isForClient, signal }: TransferOptions): ReturnType<KuboBlocks['ask']> {
    const { kubos, isKuboUp, clock } = this.#parts
    using limit = new AbortScope([signal])
    using watchdog = new Watchdog(clock, downSilenceMs, () => {
      if (!isKuboUp(peer)) limit.abort(new ClusterError({ code: 'peer_unreachable', peer }, 'it or its Kubo does not answer'))
    })
    yield* watchdog.watch(kubos.ask(peer, request, { isForClient, signal: limit.signal }))
  }

  #reportUnanswered({ id }: KnownPeer, cids: readonly Cid[], left: ReadonlyMap<Cid, Search>): void {
    const blocks = cids.flatMap(cid => {
      const root = left.get(cid)?.root
      return root === undefined ? [] : { cid, root }
    })
    this.#parts.reportDamage(id, blocks)
  }

  /** A client asks again for a block that it has found damaged. If another member answered then, the damage would go unreported. */
  #senderFirst(cid: Cid, members: readonly KnownPeer[]): KnownPeer[] {
    const sender = this.#senders.get(cid)
    return members.toSorted((a, b) => Number(b.id === sender) - Number(a.id === sender))
  }

  /** For each root the members: its holders first, among equals this peer first, and the others in turn. Those that are down come last. */
  async #ordersOf(
    roots: ReadonlySet<Cid>,
    { onlyOthers = false, first: preferred }: ReadOrder = {}
  ): Promise<ReadonlyMap<Cid, readonly KnownPeer[]>> {
    const { self, pinset, members, isKuboUp } = this.#parts
    const others = members().filter(({ id }) => id !== self)
    const first = this.#turn++ % Math.max(1, others.length)
    const all = [...members().filter(({ id }) => id === self && !onlyOthers), ...others.slice(first), ...others.slice(0, first)]
    const up = new Set(all.filter(({ id }) => isKuboUp(id)))
    const orderOf = async (root: Cid) => {
      const pin = await pinset.get(root)
      const rankOf = ({ id }: KnownPeer) => (id === preferred ? 2 : Number(pin && holds(id, pin)) || 0)
      return [root, all.toSorted((a, b) => Number(up.has(b)) - Number(up.has(a)) || rankOf(b) - rankOf(a))] as const
    }
    return new Map(await Promise.all([...roots].map(orderOf)))
  }

  #absenceOf({ id, isAlive }: KnownPeer): string | undefined {
    const { self, clock } = this.#parts
    if (!isAlive && id !== self) return 'it is down'
    if (clock.monotonicMs() - (this.#silentSinceMs.get(id) ?? Number.NEGATIVE_INFINITY) < silentMs) return 'it has just been silent'
    this.#silentSinceMs.delete(id)
    return undefined
  }

  #refusalOf(cid: Cid): MissingBlock | undefined {
    if (inlineBytes(cid) !== undefined) return { cid, kind: 'unsupported', reason: 'its CID contains it, so no Kubo stores it' }
    return this.#parts.isDenied(cid) ? { cid, kind: 'denied', reason: 'it was taken down' } : undefined
  }

  #member(peer: PeerId = this.#parts.self): KnownPeer {
    const member = this.#parts.members().find(({ id }) => id === peer)
    if (member === undefined) throw invalid(`${peer} is not a member of this cluster: "flotilla peers ls" lists the members`)
    return member
  }

  #admit(blocks: number, { isForClient }: TransferOptions = {}): Disposable {
    if (blocks > wantedMax) throw invalid(`one call can ask for at most ${wantedMax} blocks`)
    if (!(isForClient && this.#parts.isCutOff())) this.#parts.requireState()
    if (this.#running >= transfersMax)
      throw new ClusterError({ code: 'overloaded', retryAfterMs: 1_000 }, `this peer is moving ${transfersMax} batches of blocks already`)
    this.#running++
    return { [Symbol.dispose]: () => void this.#running-- }
  }
}

/** What `find` or `write` has said about a block, with the name of the member if the cause lies there. */
function noteAt(member: KnownPeer, note: MissingBlock): MissingBlock {
  if (note.kind === 'damaged') return { ...note, reason: `the Kubo of ${nameOf(member)} has it damaged: ${note.reason}` }
  return note.kind === 'unreachable' ? { ...note, ...obstacleAt(member, note) } : note
}

function obstacleAt(member: KnownPeer, { cid, kind, reason }: MissingBlock): MissingBlock {
  return { cid, kind, reason: kind === 'damaged' ? `the copy of ${nameOf(member)} is damaged` : `at ${nameOf(member)}, ${reason}` }
}

function verdictOf(cid: Cid, obstacles: Search['obstacles']): MissingBlock {
  const kind = missingKinds.findLast(kind => obstacles.some(obstacle => obstacle.kind === kind))
  if (kind === undefined) return { cid, kind: 'absent', reason: 'no peer has it' }
  const first = obstacles.slice(0, 3).map(({ reason }) => reason)
  return { cid, kind, reason: first.join('; ') }
}

function named(error: unknown, member: KnownPeer): unknown {
  return error instanceof ClusterError ? new ClusterError(error.fault, `${nameOf(member)}: ${error.message}`, { cause: error }) : error
}

function nameOf({ id, name }: KnownPeer): string {
  return `peer ${name || id}`
}
