/** How much a restore brings, according to the index, and whether the cluster has space for it. No pack is read. */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import type { BlockSink } from '../../src/blocks/types.ts'
import { walk } from '../../src/blocks/walk.ts'
import { ClusterError, refused } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { sizeOrDash } from '../output.ts'
import { copiesOf } from '../state/copies.ts'
import { hasFullDuty, hasPinExpired, isPeerRunning } from '../state/fill.ts'
import { unpackLinks } from './repository/index-file.ts'
import type { Repository } from './repository/repository.ts'
import type { Copy, StoredBlocks } from './repository/stored-blocks.ts'
import { mark, type Usage } from './repository/survey.ts'

export interface RestoreSize {
  readonly pins: number
  /** One copy has this many blocks. Shared blocks count once, and expired pins do not count. The Kubos may have some of them. */
  readonly blocks: number
  readonly bytes: number
  /** In all Kubos that take content. `null` if one does not know yet. */
  readonly freeBytes: number | null
}

interface Parts extends Pick<Repository['options'], 'clock' | 'onProgress' | 'signal'> {
  readonly cluster: Pick<ClusterApi, 'overview' | 'statuses' | 'findBlocks'>
  readonly blocks: StoredBlocks
}

/** The marks of a block. The root of a direct pin is counted without its links being followed. */
const [counted, expanded] = [1, 2]

export async function measureRestore(pins: AsyncIterable<Pin>, parts: Parts): Promise<RestoreSize> {
  const { cluster, onProgress, signal } = parts
  const size = { blocks: 0, bytes: 0 }
  const count = await visitBlocks(pins, parts, copies => {
    size.blocks += copies.length
    size.bytes += bytesOf(copies)
    onProgress(`measuring the content: ${sizeOrDash(size.bytes)} so far`)
  })
  const takers = (await cluster.overview({ signal })).peers.filter(peer => isPeerRunning(peer) && hasFullDuty(peer))
  const isKnown = takers.length > 0 && takers.every(({ freeBytes }) => freeBytes !== null)
  return { pins: count, ...size, freeBytes: isKnown ? takers.reduce((sum, { freeBytes }) => sum + (freeBytes ?? 0), 0) : null }
}

/**
 * Only blocks that no Kubo has count, so that an interrupted restore can go on. Pins that the cluster has do not count either: their
 * holders may have set the space aside already.
 *
 * @throws ClusterError `refused` if not even one copy fits
 */
export async function requireSpace(pins: AsyncIterable<Pin>, { bytes, freeBytes }: RestoreSize, parts: Parts): Promise<void> {
  if (freeBytes === null || bytes <= freeBytes) return
  const { cluster, onProgress, signal } = parts
  const peers = new Set((await cluster.overview({ signal })).peers.filter(isPeerRunning).map(({ id }) => id))
  let lackedBytes = 0
  await visitBlocks(newPins(pins, parts), parts, async copies => {
    lackedBytes += bytesOf(await lackedByAll(copies, peers, parts))
    onProgress(`comparing with the Kubos: they lack ${sizeOrDash(lackedBytes)} so far`)
    if (lackedBytes <= freeBytes) return
    const advice = 'add a peer or disk space, raise Datastore.StorageMax, or restore a part with --prefix or --cid'
    throw refused(`the content does not fit into the ${sizeOrDash(freeBytes)} that the Kubos have free, so nothing was restored: ${advice}`)
  })
}

async function* newPins(pins: AsyncIterable<Pin>, { cluster, onProgress, signal }: Parts): AsyncIterable<Pin> {
  let count = 0
  for await (const batch of batches(pins, 1_000)) {
    const cids = batch.map(({ cid }) => cid)
    const holders = await copiesOf(cluster, cids, { signal })
    onProgress(`comparing with the cluster: ${(count += batch.length)} pins so far`)
    yield* batch.filter((_, at) => !holders[at]?.size)
  }
}

/** @param peers loses those whose Kubos fail */
async function lackedByAll(
  copies: readonly Copy[],
  peers: Set<PeerId>,
  { cluster, signal }: Pick<Parts, 'cluster'> & Abortable
): Promise<readonly Copy[]> {
  const lacked = new Map(copies.map(copy => [copy.cid, copy]))
  for (const peer of peers) {
    if (lacked.size === 0) break
    try {
      for await (const { cid } of cluster.findBlocks([...lacked.keys()], { peer, signal })) lacked.delete(cid)
    } catch (error) {
      if (signal?.aborted || !(error instanceof ClusterError)) throw error
      peers.delete(peer)
    }
  }
  return [...lacked.values()]
}

/** Passes each stored block of the unexpired pins to `visit` once, in one byte of memory for each. @returns the number of all pins */
async function visitBlocks(
  pins: AsyncIterable<Pin>,
  { blocks, clock, signal }: Parts,
  visit: (copies: readonly Copy[]) => Promise<void> | void
): Promise<number> {
  const packs = new Map<string, Pick<Usage, 'marks'>>()
  const directRoots = new Set<Cid>()
  let count = 0
  const roots = async function* () {
    for await (const pin of pins) {
      count++
      if (hasPinExpired(pin, clock.wallMs())) continue
      if (pin.mode === 'direct') directRoots.add(pin.cid)
      yield pin
    }
  }
  const look: BlockSink['look'] = async wanted => {
    const stored = await blocks.find(wanted.map(({ cid }) => cid))
    const unseen: Copy[] = []
    const found = wanted.map(({ cid, root }, at) => {
      const block = stored[at]
      if (block === undefined) return { cid, links: [] }
      const [{ pack, ordinal }] = block.copies
      const marks = packs.getOrInsertComputed(pack.name, () => ({ marks: new Uint8Array() }))
      const before = mark(marks, ordinal, directRoots.has(root) ? counted : expanded)
      if (before === 0) unseen.push(block.copies[0])
      return { cid, links: before & expanded ? [] : unpackLinks(block.links) }
    })
    await visit(unseen)
    return found
  }
  for await (const { root } of walk(roots(), { sources: [], sink: { look, put() {} }, signal })) directRoots.delete(root.cid)
  return count
}

function bytesOf(copies: readonly Copy[]): number {
  return copies.reduce((sum, { size }) => sum + size, 0)
}
