/**
 * The HTTP status of each fault. If ipfs-cluster has a specific status (400, 401, 404), it is the same. If ipfs-cluster has only 500, the status tells
 * clients what to do: change the request (409), retry (429, 503, 504), or check Kubo (502).
 */
import type { Fault } from '../../src/errors.ts'

const statuses: Readonly<Record<Fault['code'], number>> = {
  invalid: 400,
  unauthorized: 401,
  not_pinned: 404,
  refused: 409,
  older_peers: 409,
  conflict: 409,
  not_enough_peers: 409,
  wrong_cluster: 409,
  not_a_member: 409,
  overloaded: 429,
  cannot_start: 500,
  storage_failed: 500,
  kubo_unreachable: 502,
  kubo_error: 502,
  pin_failed: 502,
  peer_unreachable: 502,
  no_leader: 503,
  not_ready: 503,
  outcome_unknown: 504,
  timeout: 504
}

export function httpStatusOf(fault: Fault): number {
  if (fault.code === 'refused' && fault.isDenied) return 410
  return fault.code === 'unauthorized' && fault.isKnown ? 403 : statuses[fault.code]
}
