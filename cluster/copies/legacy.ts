/**
 * COMPAT(0.2.0): the calls about copies that `endpoints.ts` has replaced. This file answers them for older peers, and translates the current
 * requests for those peers. After the next release, delete it and its marked call sites.
 */
import { z } from 'zod'
import { isFault } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import { binaryCid, type Caller, converted, endpoint, tuple } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'
import { confirmCopy, type Finding, findCopies, findings, localStatus, pinsToFind } from './endpoints.ts'

/** A pinned copy is sent as its timestamp alone. */
const compactStatus = converted(z.union([z.number(), localStatus]), {
  decode: (sent): LocalStatus =>
    typeof sent === 'number' ? { status: 'pinned', error: '', attemptCount: 0, priorityPin: false, timestamp: sent, progress: null } : sent,
  encode: status => (status.status === 'pinned' ? status.timestamp : status)
})

const page = endpoint('pins/page', { request: z.array(binaryCid).max(1_000), response: z.array(compactStatus), timeoutMs: 5_000 })
const found = endpoint('pins/found', { request: pinsToFind, response: findings, timeoutMs: 30_000 })
/** Answered, but never asked: a peer of 0.2.0 confirms a copy without reading its blocks. */
const held = endpoint('pins/held', {
  request: tuple({ cid: binaryCid, version: z.number() }),
  response: z.string().nullable(),
  timeoutMs: 10_000
})

export function serveOlderPeers(rpc: Caller & Pick<Rpc, 'handle'>): void {
  held.serve(rpc, (pin, options) => confirmCopy.call(rpc, rpc.self, { ...pin, readsBlocks: true }, options))
  found.serve(rpc, (pins, options) => findCopies.call(rpc, rpc.self, { pins, readMs: 0 }, options))
}

/** Whether a peer has refused a call because it does not know it. A peer that is still starting answers the same. */
export function isUnknownCall(error: unknown): boolean {
  return isFault(error, 'not_ready')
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
