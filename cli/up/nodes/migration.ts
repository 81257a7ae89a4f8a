/**
 * Moves the content of the built-in IPFS nodes into Kubos: all blocks and pins of each node into the Kubo of the same peer, before the peers
 * start. The old folders are removed only when everything has arrived, so an interrupted migration starts over.
 */
import { rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { CID } from 'multiformats/cid'
import { cannotStart, messageOf } from '../../../src/errors.ts'
import { requestOnce } from '../../../src/request-once.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { inParallel } from '../../../src/runtime/pool.ts'
import { counted } from '../../../src/text/counted.ts'
import { exists } from '../../folder/peer-folder.ts'
import { sizeOrDash } from '../../output.ts'
import { NodeBlocks } from '../built-in-node/blocks.ts'
import { type NodePin, Store } from '../built-in-node/store.ts'
import { kuboClient } from '../local-kubo.ts'
import type { PeerLayout } from './layout.ts'

interface MigrationOptions extends Abortable {
  readonly say: (line: string) => void
}

/** Blocks that are sent to Kubo at the same time. The client makes one request for each. */
const parallelPuts = 16

const storeOf = ({ builtInFolder }: PeerLayout) => join(builtInFolder, 'store')

/** Whether the content of a peer is in a Kubo and nowhere else. */
export async function needsKubo(layouts: readonly PeerLayout[]): Promise<boolean> {
  for (const layout of layouts) if ((await exists(join(layout.kuboFolder, 'config'))) && !(await exists(storeOf(layout)))) return true
  return false
}

/** The Kubos run, the peers do not. @throws ClusterError `cannot_start` if something could not be moved */
export async function moveIntoKubos(layouts: readonly PeerLayout[], moving: MigrationOptions): Promise<void> {
  const waiting: PeerLayout[] = []
  for (const layout of layouts) if (await exists(storeOf(layout))) waiting.push(layout)
  if (waiting.length === 0) return
  moving.say('There is a Kubo now. The content of the built-in IPFS nodes moves into it:')
  const incomplete = new Set<PeerLayout>()
  for (const layout of waiting) {
    try {
      if (!(await moveOne(layout, moving))) incomplete.add(layout)
    } catch (error) {
      moving.signal?.throwIfAborted()
      const advice = 'Nothing is lost: start again to resume, or use the old node with --ipfs built-in'
      throw cannotStart(`the content of ${layout.name} could not be moved into Kubo: ${messageOf(error)}. ${advice}`, error)
    }
  }
  // Only now, because until then all peers can go back to the built-in nodes.
  for (const layout of waiting) {
    // A store that is removed only in part would look like one that still has to be moved.
    await rename(storeOf(layout), join(layout.builtInFolder, 'moved'))
    if (incomplete.has(layout)) moving.say(`  ${layout.builtInFolder} stays: remove it when "flotilla status" says that nothing is wrong`)
    else await rm(layout.builtInFolder, { recursive: true, force: true })
  }
}

/** @returns whether all pins were complete */
async function moveOne(layout: PeerLayout, { say, signal }: MigrationOptions): Promise<boolean> {
  const store = await Store.open(layout.builtInFolder)
  const blocks = new NodeBlocks(store, null)
  const kubo = await kuboClient(layout.kubo.rpc)
  say(`  ${layout.name}: ${counted(store.pins.size, 'pin')}, ${sizeOrDash(store.size.bytes)}`)
  const put = async (cid: CID) => {
    const bytes = await store.read(cid)
    // A damaged block. Pins that need it are reported later.
    if (bytes === undefined) return
    // An error after the beginning of the answer is in a trailer, which the client ignores: only the CID confirms the block.
    const stored = await kubo.block.put(bytes, signal && { signal }).catch(error => {
      throw new Error(`Kubo has not taken block ${cid}: ${messageOf(error)}`, { cause: error })
    })
    if (!cid.equals(stored)) throw new Error(`Kubo has stored block ${cid} as ${stored}`)
  }
  await inParallel(store.blocks, put, { concurrency: parallelPuts })
  let isComplete = true
  for (const [cid, { mode, name }] of store.pins) {
    try {
      // Kubo would wait without end for a block that is missing.
      for await (const _ of blocks.pinned(CID.parse(cid), mode, { signal }));
    } catch (error) {
      signal?.throwIfAborted()
      isComplete = false
      say(`  ${cid} is not complete here, and comes from the other peers later: ${messageOf(error)}`)
      continue
    }
    await addPin(layout.kubo.rpc, { cid, mode, name }, { signal })
  }
  return isComplete
}

/** This does not use kubo-rpc-client, which drops the names "null" and "undefined". A peer recognises its own pins by their names. */
async function addPin(rpc: number, { cid, mode, name }: NodePin & { readonly cid: string }, { signal }: Abortable): Promise<void> {
  const query = new URLSearchParams({ arg: cid, recursive: String(mode === 'recursive'), ...(name && { name }) })
  const request = { method: 'POST', path: `/api/v0/pin/add?${query}`, signal: signal ?? null } as const
  const { status, body, trailers } = await requestOnce({ host: '127.0.0.1', port: rpc, tls: false }, request)
  const text = trailers['x-stream-error'] ?? body.toString()
  if (status !== 200 || !body.includes(`"${cid}"`)) throw new Error(`Kubo has not pinned ${cid}: ${text.trim() || 'its answer is empty'}`)
}
