/**
 * COMPAT(0.2.0): the calls about copies that `endpoints.ts` has replaced. This file answers them for older peers, and translates the current
 * requests for those peers. After the next release, delete it and its marked call sites.
 */

import { z } from 'zod'
import { isFault } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import { statuses as allStatuses, type Cid, type PeerId, type Pin } from '../../src/types.ts'
import { binaryCid, bytes, type Caller, converted, endpoint, tuple } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Tracker } from '../tracker/tracker-api.ts'
import { sortedAfter } from './cid-pages.ts'
import { plainCopy } from './copy.ts'
import {
  compactStatus,
  confirmCopy,
  type Exception,
  type Exceptions,
  type ExceptionsQuery,
  type Finding,
  findCopies,
  findings,
  listExceptions,
  localStatus,
  pinsToFind,
  queryPinsMax,
  versionedPins
} from './endpoints.ts'

/** The recorded status of each CID. */
const page = endpoint('pins/page', { request: z.array(binaryCid).max(1_000), response: z.array(compactStatus), timeoutMs: 5_000 })
/** The same by version, with sizes. */
const shown = endpoint('pins/shown', {
  request: versionedPins,
  response: tuple({ statuses: converted(bytes, page.response), sizes: z.array(z.number().nullable()) }),
  timeoutMs: 5_000
})
/** The operations in memory that have one of the given statuses. */
const unsettled = endpoint('pins/unsettled', {
  request: z.array(z.string()),
  response: tuple({
    isComplete: z.boolean(),
    entries: z.array(tuple({ cid: binaryCid, status: localStatus })),
    applied: z.number(),
    kuboError: z.string()
  }),
  timeoutMs: 5_000
})
/** One page of the pins without an intact copy after the given CID, in the order of CID bytes. */
const lacking = endpoint('pins/lacking', {
  request: binaryCid.nullable(),
  response: tuple({ applied: z.number(), pins: z.array(tuple({ cid: binaryCid, isLost: z.boolean() })), next: binaryCid.nullable() }),
  timeoutMs: 20_000
})
const found = endpoint('pins/found', { request: pinsToFind, response: findings, timeoutMs: 30_000 })
/** Answered, but never asked: a peer of 0.2.0 confirms a copy without reading its blocks. */
const held = endpoint('pins/held', {
  request: tuple({ cid: binaryCid, version: z.number() }),
  response: z.string().nullable(),
  timeoutMs: 10_000
})

export function serveOlderPeers(
  rpc: Caller & Pick<Rpc, 'handle'>,
  { pinset, tracker }: { readonly pinset: Pick<Pinset, 'list'>; readonly tracker: Pick<Tracker, 'status'> }
): void {
  const own = (query: ExceptionsQuery) => listExceptions.call(rpc, rpc.self, query)
  page.serve(rpc, cids => Promise.all(cids.map(cid => tracker.status(cid, { version: 0 }))))
  shown.serve(rpc, async pins => {
    const { entries } = await own({ pins, detail: 'size' })
    return { statuses: entries.map(({ status }) => status), sizes: entries.map(({ size }) => size) }
  })
  unsettled.serve(rpc, statuses => own({ statuses }))
  const lackingPage = async (query: ExceptionsQuery, after: Cid | null, next: Cid | null = null) => {
    const { applied, isComplete, entries } = await own({ ...query, detail: 'lack' })
    const lacks = new Map(entries.flatMap(({ cid, lack }) => (lack ? [[cid, lack]] : [])))
    return { applied, isComplete, pins: sortedAfter(lacks.keys(), after).map(cid => ({ cid, isLost: lacks.get(cid) === 'lost' })), next }
  }
  lacking.serve(rpc, async after => {
    const all = await lackingPage({}, after)
    if (all.isComplete) return all
    for await (const batch of batches(pinset.list({ after: after ?? undefined }), queryPinsMax))
      return lackingPage({ pins: batch.filter(pin => holds(rpc.self, pin)) }, after, batch[queryPinsMax - 1]?.cid)
    return all
  })
  held.serve(rpc, (pin, options) => confirmCopy.call(rpc, rpc.self, { ...pin, readsBlocks: true }, options))
  found.serve(rpc, (pins, options) => findCopies.call(rpc, rpc.self, { pins, readMs: 0 }, options))
}

/** Whether a peer has refused a call because it does not know it. A peer that is still starting answers the same. */
export function isUnknownCall(error: unknown): boolean {
  return isFault(error, 'not_ready')
}

/** @throws if the peer does not answer */
export async function exceptionsOfOlderPeer(rpc: Caller, peer: PeerId, query: ExceptionsQuery, { signal }: Abortable): Promise<Exceptions> {
  const { pins, statuses = allStatuses, detail } = query
  // 0.1.0 lacks some of these calls, but `pins/page` can stand in for each.
  const fallback = (error: unknown) => (isUnknownCall(error) ? undefined : Promise.reject(error))
  const options = { signal, fallback }
  const none = { applied: Number.MAX_SAFE_INTEGER, kuboError: '', isComplete: false, entries: [] }
  if (pins === undefined && detail !== 'lack') {
    const answer = await unsettled.callOr(rpc, peer, statuses, options)
    return answer ? { ...answer, entries: answer.entries.map(entry => ({ ...entry, lack: null, size: null })) } : none
  }
  const cids = pins?.map(({ cid }) => cid) ?? []
  const lacked = detail === 'lack' ? await lacking.callOr(rpc, peer, cidBefore(cids), options) : undefined
  const lacks = new Map(lacked?.pins.map(({ cid, isLost }) => [cid, isLost ? ('lost' as const) : ('missing' as const)]))
  if (pins === undefined) {
    const entries = Array.from(lacks, ([cid, lack]) => ({ cid, status: plainCopy('pin_queued', 0), lack, size: null }))
    return lacked ? { ...none, applied: lacked.applied, isComplete: lacked.next === null, entries } : none
  }
  const sized = detail === 'size' ? await shown.callOr(rpc, peer, pins, options) : undefined
  const recorded = sized?.statuses ?? (await page.call(rpc, peer, cids, { signal }))
  // One page of `pins/lacking` covers a run of consecutive pins. Beyond it, only the status is known.
  const uncovered = new Set(lacked === undefined ? cids : lacked.next === null ? [] : sortedAfter(cids, lacked.next))
  const entries = cids.map((cid, at): Exception => {
    const status = recorded[at] ?? plainCopy('cluster_error', 0, 'its answer was too short')
    const lack = lacks.get(cid) ?? (uncovered.has(cid) && status.status !== 'pinned' ? 'missing' : null)
    return { cid, status, lack, size: sized?.sizes[at] ?? null }
  })
  return { ...none, applied: lacked?.applied ?? none.applied, isComplete: true, entries }
}

/** A CID that sorts just before all of `cids`, because the cursor of `pins/lacking` is exclusive. `null` if there is none. */
function cidBefore(cids: readonly Cid[]): Cid | null {
  const [first] = sortedAfter(cids, null)
  if (first === undefined) return null
  const bytes = cidBytes(first)
  const last = bytes.findLastIndex(byte => byte > 0)
  try {
    return cidFromBytes(bytes.map((byte, at) => (at < last ? byte : at === last ? byte - 1 : 0xff)))
  } catch {
    return null
  }
}

export function findOnOlderPeer(
  rpc: Caller,
  peer: PeerId,
  pins: readonly Pick<Pin, 'cid' | 'mode'>[],
  { signal }: Abortable
): Promise<readonly Finding[] | undefined> {
  // 0.1.0 does not query its Kubo for other peers, so its records have to do.
  const byRecords = async () => {
    const cids = pins.map(({ cid }) => cid)
    const statuses = await page.callOr(rpc, peer, cids, { signal, fallback: () => undefined })
    return statuses?.map(({ status }): Finding => (status === 'pinned' ? 'yes' : 'no'))
  }
  return found.callOr(rpc, peer, pins, { signal, fallback: error => (isUnknownCall(error) ? byRecords() : undefined) })
}
