/**
 * Brings pins into a cluster together with their content, for a restore or a rescue. Batch by batch, the blocks go into one Kubo, and only
 * then is the pin made, with that peer among its holders. So no Kubo searches the network for content that is still to come.
 *
 * Until it is pinned, a garbage collection may take the content. Kubo pins only complete content, so if its pin stalls, the blocks
 * are sent again.
 */

import { hash } from 'node:crypto'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { blockCid, inlineBytes, rawCid } from '../../src/blocks/cids.ts'
import { ClusterSink } from '../../src/blocks/cluster-ends.ts'
import type { BlockSink, BlockSource, MissingBlock } from '../../src/blocks/types.ts'
import { walk } from '../../src/blocks/walk.ts'
import { ClusterError, ignoreNotPinned, isFault, messageOf } from '../../src/errors.ts'
import { requestsOf } from '../../src/pin-requests.ts'
import { nextBackoff } from '../../src/runtime/backoff.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { inParallel } from '../../src/runtime/pool.ts'
import type { Cid, PeerHealth, PeerId, PeerStatus, Pin } from '../../src/types.ts'
import { copiesOf } from './copies.ts'
import { waitingClock } from './retries.ts'

type Cluster = Pick<ClusterApi, 'overview' | 'statuses' | 'allocation' | 'cancel' | 'recover' | 'findBlocks' | 'writeBlocks'>

export interface FillOptions extends Abortable {
  readonly sources: readonly BlockSource[]
  /** Imports the pins, with `isFilling`. It may refuse those that were taken down. */
  readonly pin: (batch: readonly Pin[]) => Promise<unknown>
  /** Before a block is sent to a Kubo. The walk waits for it. */
  readonly onBlock?: ((block: Parameters<BlockSink['put']>[0]) => Promise<void> | void) | undefined
  /** Pins whose content the sources lack are made too, so that the Kubos search the network for it. */
  readonly pinsIncomplete?: boolean | undefined
  /** Blocks that are not sent, although the cluster has no rule against them. */
  readonly denied?: readonly Cid[] | undefined
  readonly clock?: Pick<Clock, 'sleep' | 'monotonicMs' | 'wallMs'> | undefined
}

export interface Filled {
  readonly root: Pin
  /** `pinned`: whole and pinned in a Kubo; for a meta-pin, which has no content, only agreed. `incomplete`: see `missing`. */
  readonly outcome: 'pinned' | 'expired' | 'denied' | 'incomplete' | 'failed'
  readonly missing: readonly MissingBlock[]
  /** A clause for people. Empty if it is pinned. */
  readonly reason: string
}

/** A pin on its way. */
interface Job {
  readonly root: Pin
  readonly cid: Cid
  readonly mode: Pin['mode']
  /** These are the statuses of its holders, as last seen. There are none while the cluster does not have the pin. */
  copies: ReadonlyMap<PeerId, PeerStatus>
  /** The most blocks that each holder has counted. Kubo counts from 0 in each attempt, which is no progress. */
  readonly nodes: Map<PeerId, number>
  /** The cluster had the pin before. */
  readonly wasAgreed: boolean
  /** Whose Kubo gets the blocks. */
  peer?: PeerId | undefined
  result?: Filled
}

/** A batch should take about this long to write: until its end, its content has no pin. */
const batchMs = 10_000
const firstBatchPins = 16
const batchPinsMax = 1_000
/** Kubos that are written to at the same time. */
const kubosMax = 3
const pollMsMin = 20
const pollMsMax = 500
const polledPins = 80
/** After this time without progress the content is walked again. It doubles each time. */
const stallMs = 4_000
/** Stalls in a row after which a pin is given up: if all its holders report errors, and in any case (17 minutes). */
const failingStallsMax = 3
const stallsMax = 8

const holdersDown = 'start one and its Kubo, or give up a lost peer with "flotilla peers rm --force"'

/**
 * Yields one outcome for each pin, in constant memory. Blocks that a Kubo has are not sent, so a repeated call goes on where one has ended.
 * @throws what a required source throws, and if the cluster, or every Kubo, fails
 */
export async function* fillCluster(
  cluster: Cluster,
  pins: AsyncIterable<Pin> | Iterable<Pin>,
  options: FillOptions
): AsyncGenerator<Filled> {
  const { clock = waitingClock } = options
  using limit = new AbortScope([options.signal])
  const filler = new Filler(cluster, { ...options, clock, signal: limit.signal })
  let size = firstBatchPins
  // The Kubos pin one batch while the next is written.
  let pinning: Promise<readonly Filled[]> = Promise.resolve([])
  try {
    for await (const batch of batches(pins, () => size)) {
      const startMs = clock.monotonicMs()
      const jobs = await filler.write(batch)
      const fitting = Math.floor((size * batchMs) / (clock.monotonicMs() - startMs + 1))
      size = Math.max(1, Math.min(fitting, 4 * size, batchPinsMax))
      const done = await pinning
      pinning = filler.pin(jobs)
      pinning.catch(error => limit.abort(error))
      yield* done
    }
    yield* await pinning
  } finally {
    limit.abort(new Error('the caller has stopped'))
    await pinning.catch(() => {})
  }
}

/** Whether a Kubo has pinned `cid` for the cluster, and has all its blocks. */
export async function isWholeAndPinned(cluster: Cluster, cid: Cid, { signal }: Abortable = {}): Promise<boolean> {
  const [copies = []] = await copiesOf(cluster, [cid], { signal })
  for (const [peer, { status }] of copies) {
    if (status !== 'pinned') continue
    const sink = new ClusterSink(cluster, { peer, signal })
    for await (const { missing } of walk([{ cid }], { sources: [], sink, signal })) if (missing.length === 0) return true
  }
  return false
}

/** Whether no request of the pin lasts beyond `nowMs`. */
export function hasPinExpired(pin: Pin, nowMs: number): boolean {
  return requestsOf(pin).every(({ expireAt }) => expireAt !== undefined && expireAt <= nowMs)
}

/** Whether the peer and its Kubo answer. */
export function isPeerRunning({ role, kuboError }: PeerHealth): boolean {
  return role !== 'unreachable' && kuboError === ''
}

/** Whether the peer is meant to get new pins. */
export function hasFullDuty({ duty = 'full' }: PeerHealth): boolean {
  return duty === 'full'
}

type FillerOptions = FillOptions & { readonly clock: NonNullable<FillOptions['clock']>; readonly signal: AbortSignal }

class Filler {
  readonly #cluster: Cluster
  readonly #options: FillerOptions
  /** Peers whose Kubos have failed to take blocks, with the reason. They get no more. */
  readonly #failed = new Map<PeerId, string>()
  readonly #denied: ReadonlySet<Cid>

  constructor(cluster: Cluster, options: FillerOptions) {
    this.#cluster = cluster
    this.#options = options
    this.#denied = new Set(options.denied?.map(rawCid))
  }

  /** Afterwards the content of each job without a result is in the Kubo of its peer. */
  async write(batch: readonly Pin[]): Promise<readonly Job[]> {
    const { clock, signal } = this.#options
    const copies = await copiesOf(
      this.#cluster,
      batch.map(({ cid }) => cid),
      { signal }
    )
    const jobs = batch.map((root, at): Job => {
      const held = copies[at] ?? new Map()
      return { root, cid: root.cid, mode: root.mode, copies: held, nodes: new Map(), wasAgreed: held.size > 0 }
    })
    // A pin that was renewed since still needs its content.
    for (const job of jobs) if (!job.wasAgreed && hasPinExpired(job.root, clock.wallMs())) end(job, 'expired', 'it has expired')
    for (let open = jobs.filter(job => isOpen(job) && job.root.type !== 'meta-pin'); open.length > 0;) {
      await this.#place(open)
      await this.#send(open.filter(isOpen))
      open = open.filter(job => isOpen(job) && this.#failed.has(job.peer as PeerId)) // `#place` has ended those without a peer
    }
    return jobs
  }

  /** Makes the pins, and waits until each is pinned in a Kubo, or given up. */
  async pin(jobs: readonly Job[]): Promise<readonly Filled[]> {
    const { pin, pinsIncomplete } = this.#options
    const wanted = jobs.filter(job => isOpen(job) || (pinsIncomplete && job.result?.outcome === 'incomplete'))
    try {
      if (wanted.length > 0) await pin(wanted.map(withHolder))
    } catch (error) {
      // The others are agreed.
      if (!isFault(error, 'refused') || !error.fault.isDenied) throw error
    }
    for (const job of jobs) if (isOpen(job) && job.root.type === 'meta-pin') end(job, 'pinned')
    await this.#wake(jobs.filter(job => isOpen(job) && job.wasAgreed))
    await this.#wait(jobs.filter(isOpen))
    await this.#checkModes(jobs)
    return jobs.flatMap(({ result }) => result ?? [])
  }

  /** Chooses the peer of each job: a holder; for a new pin, a member that has the root already, or its former holder, or any by free space. */
  async #place(jobs: readonly Job[]): Promise<void> {
    const { peers } = await this.#cluster.overview({ signal: this.#options.signal })
    const running = peers.filter(peer => isPeerRunning(peer) && !this.#failed.has(peer.id))
    const inService = running.filter(hasFullDuty)
    const fresh = jobs.filter(({ wasAgreed }) => !wasAgreed)
    const begun = await this.#kubosWithRoots(fresh, inService)
    // Free space is unknown in the first seconds of a peer.
    const withSpace = inService.filter(({ id, freeBytes }) => (freeBytes ?? 1) > 0 && !this.#failed.has(id))
    const failures = [...this.#failed.values()].join('; ')
    for (const job of jobs) {
      const { cid, root, copies, wasAgreed } = job
      if (wasAgreed) {
        const holders = running.filter(({ id }) => copies.has(id))
        job.peer = (holders.find(({ id }) => copies.get(id)?.status === 'pinned') ?? holders[0])?.id
        if (job.peer === undefined) end(job, 'failed', `none of its holders can take the content: ${failures || holdersDown}`)
        continue
      }
      const former = withSpace.filter(({ id }) => root.allocations.includes(id))
      job.peer = begun.get(blockCid(cid)) ?? bySpace(cid, former.length > 0 ? former : withSpace)
      if (job.peer !== undefined) continue
      const reason = failures || 'all are full, cordoned or not reached, see "flotilla status"'
      throw new ClusterError({ code: 'not_enough_peers', wanted: 1, available: 0 }, `no Kubo can take the content: ${reason}`)
    }
  }

  /** A root is written first, so it shows where an interrupted run has been. */
  async #kubosWithRoots(jobs: readonly Job[], peers: readonly PeerHealth[]): Promise<ReadonlyMap<Cid, PeerId>> {
    const { signal } = this.#options
    const wanted = [...new Set(jobs.map(({ cid }) => blockCid(cid)))]
      .filter(cid => inlineBytes(cid) === undefined)
      .map(cid => ({ cid, root: cid }))
    const begun = new Map<Cid, PeerId>()
    for (const peer of wanted.length === 0 ? [] : peers) {
      await this.#withSink(peer, async sink => {
        for (const found of await sink.look(wanted, { signal }))
          if ('links' in found && !begun.has(found.cid)) begun.set(found.cid, peer.id)
      })
    }
    return begun
  }

  /** Walks the content into the Kubos, and ends the jobs that lack blocks. @returns the peers that were sent a block */
  async #send(jobs: readonly Job[]): Promise<ReadonlySet<PeerId>> {
    const { sources, onBlock, signal } = this.#options
    const written = new Set<PeerId>()
    const groups = Map.groupBy(jobs, ({ peer }) => peer as PeerId) // `#place` has chosen it
    const send = ([id, group]: readonly [PeerId, readonly Job[]]) =>
      this.#withSink({ id, name: group[0]?.copies.get(id)?.peerName ?? id }, async ({ look, put }) => {
        const sink: BlockSink = {
          look: this.#denied.size === 0 ? look : denying(look, this.#denied),
          async put(block, options) {
            written.add(id)
            await onBlock?.(block)
            await put(block, options)
          }
        }
        for await (const { root: job, missing } of walk(group, { sources, sink, signal }))
          if (missing.length > 0) job.result = lacking(job.root, missing)
      })
    for await (const some of batches(groups, kubosMax)) {
      // All end before an error is thrown, because the caller then closes the sources.
      const ends = await Promise.allSettled(some.map(send))
      for (const ended of ends) if (ended.status === 'rejected') throw ended.reason
    }
    return written
  }

  /** Runs `work`, and flushes the sink. If that Kubo fails, its peer is noted in `#failed`. Other errors are thrown. */
  async #withSink({ id, name }: Pick<PeerHealth, 'id' | 'name'>, work: (sink: BlockSink) => Promise<void>): Promise<void> {
    const { signal, clock } = this.#options
    const sink = new ClusterSink(this.#cluster, { peer: id, signal, clock })
    let failure: unknown
    const noted = (error: unknown): never => {
      throw (failure = error)
    }
    const run = async () => {
      await work({ look: (wanted, options) => sink.look(wanted, options).catch(noted), put: block => sink.put(block).catch(noted) })
      await sink.flush({ signal }).catch(noted)
    }
    try {
      await run()
      // The walk has taken each block that it sent for stored.
      if (sink.hasUnreplaced) await run()
    } catch (error) {
      signal.throwIfAborted()
      if (error !== failure || !(error instanceof ClusterError) || error.code === 'unauthorized') throw error
      this.#failed.set(id, `${name}: ${messageOf(error)}`)
    }
  }

  /** Has holders begin again. Imported blocks do not wake a Kubo that waits for them, and a failed pin waits for its backoff. */
  async #wake(jobs: readonly Job[], { mayCancel = true } = {}): Promise<void> {
    await inParallel(jobs, async ({ cid, copies }) => {
      const statuses = [...copies.values()].map(({ status }) => status)
      const isWaiting = mayCancel && statuses.includes('pinning')
      this.#options.signal.throwIfAborted()
      if (!isWaiting && !statuses.some(status => status === 'pin_error' || status === 'unexpectedly_unpinned')) return
      // Without a signal, so that Ctrl-C leaves no pin cancelled.
      if (isWaiting) await this.#cluster.cancel(cid).catch(ignoreNotPinned)
      await this.#cluster.recover(cid).catch(ignoreNotPinned)
    })
  }

  async #wait(jobs: readonly Job[]): Promise<void> {
    const { clock, signal } = this.#options
    let [open, stalls, pollMs, sinceMs] = [jobs, 0, pollMsMin, clock.monotonicMs()]
    while (open.length > 0) {
      const isStalled = clock.monotonicMs() - sinceMs >= stallMs * 2 ** stalls
      // A status costs a call to Kubo, and pins complete about in order.
      const polled = isStalled ? open : open.slice(0, polledPins)
      if (await this.#poll(polled)) [stalls, sinceMs] = [0, clock.monotonicMs()]
      else if (isStalled) {
        await this.#resend(open, ++stalls)
        sinceMs = clock.monotonicMs()
      }
      open = open.filter(isOpen)
      if (!polled.some(isOpen)) continue
      pollMs = polled.every(isOpen) ? nextBackoff(pollMs, pollMsMax) : pollMs
      await clock.sleep(pollMs, { signal })
    }
  }

  /** @returns whether any of the pins has got on */
  async #poll(jobs: readonly Job[]): Promise<boolean> {
    const { clock, signal } = this.#options
    const all = await copiesOf(
      this.#cluster,
      jobs.map(({ cid }) => cid),
      { signal }
    )
    let hasProgress = false
    for (const [at, job] of jobs.entries()) {
      const copies = all[at] ?? new Map<PeerId, PeerStatus>()
      for (const [id, { progress }] of copies) {
        if (!progress) continue
        const most = job.nodes.get(id) ?? progress.nodes
        hasProgress ||= progress.nodes > most
        job.nodes.set(id, Math.max(most, progress.nodes))
      }
      job.copies = copies
      if ([...copies.values()].some(({ status }) => status === 'pinned')) end(job, 'pinned')
      else if (copies.size > 0) continue
      else if (hasPinExpired(job.root, clock.wallMs())) end(job, 'expired', 'it has expired')
      else end(job, 'failed', 'the cluster does not have the pin: it was removed or taken down meanwhile')
      hasProgress = true
    }
    return hasProgress
  }

  /** Sends what a garbage collection has taken, and gives up pins that do not get on. */
  async #resend(jobs: readonly Job[], stalls: number): Promise<void> {
    const written = await this.#send(jobs.filter(({ peer }) => !this.#failed.has(peer as PeerId))) // `#place` has chosen it
    for (const job of jobs.filter(isOpen)) {
      const copies = [...job.copies.values()]
      const isFailing = copies.every(({ status }) => status !== 'pinning' && status !== 'pin_queued')
      if (stalls < (isFailing ? failingStallsMax : stallsMax)) continue
      const states = copies.map(({ peerName, status, error }) => `${peerName}: ${error || status}`)
      end(job, 'failed', `no Kubo has pinned it (${states.join('; ')})`)
    }
    await this.#wake(jobs.filter(isOpen), { mayCancel: written.size > 0 })
  }

  /** An import may leave a direct pin of the cluster as it is. Its status is `pinned`, but it keeps only the root. */
  async #checkModes(jobs: readonly Job[]): Promise<void> {
    const doubtful = jobs.filter(
      ({ cid, mode, wasAgreed, result }) => wasAgreed && mode === 'recursive' && result?.outcome === 'pinned' && !cid.startsWith('bafk')
    )
    await inParallel(doubtful, async job => {
      const pin = await this.#cluster.allocation(job.cid, { signal: this.#options.signal }).catch(ignoreNotPinned)
      if (pin?.mode === 'direct') end(job, 'failed', `the cluster pins only its root block: "flotilla pin add ${job.cid}" keeps all of it`)
    })
  }
}

/** @param denied raw CIDs, because a rule is about the bytes, whatever their codec */
function denying(look: BlockSink['look'], denied: ReadonlySet<Cid>): BlockSink['look'] {
  const reason = 'it was taken down, and its deny rule could not be restored'
  return async (wanted, options) => {
    const { yes = [], no = [] } = Object.groupBy(wanted, ({ cid }) => (denied.has(rawCid(cid)) ? 'yes' : 'no'))
    return [...yes.map(({ cid }): MissingBlock => ({ cid, kind: 'denied', reason })), ...(no.length > 0 ? await look(no, options) : [])]
  }
}

function isOpen({ result }: Job): boolean {
  return result === undefined
}

function end(job: Job, outcome: Filled['outcome'], reason = ''): void {
  job.result = { root: job.root, outcome, missing: [], reason }
}

/** The outcome of a pin without these blocks. */
export function lacking(root: Pin, missing: readonly MissingBlock[]): Filled {
  const denied = missing.find(({ kind }) => kind === 'denied')
  return { root, missing, outcome: denied ? 'denied' : 'incomplete', reason: describeMissing(denied ? [denied] : missing) }
}

/** Names the first block, with its reason. */
export function describeMissing([first, ...others]: readonly MissingBlock[]): string {
  return `block ${first?.cid}${others.length > 0 ? ' and others' : ''}: ${first?.reason}`
}

function withHolder({ root, peer }: Job): Pin {
  const isEverywhere = root.type !== 'pin' && root.allocations.length === 0
  return peer === undefined || isEverywhere || root.allocations.includes(peer) ? root : { ...root, allocations: [peer] }
}

/** Chooses in proportion to free space. */
function bySpace(cid: Cid, peers: readonly PeerHealth[]): PeerId | undefined {
  const total = peers.reduce((sum, { freeBytes }) => sum + (freeBytes ?? 1), 0)
  let point = (hash('sha256', cid, 'buffer').readUInt32BE() / 2 ** 32) * total
  return (peers.find(({ freeBytes }) => (point -= freeBytes ?? 1) < 0) ?? peers.at(-1))?.id
}
