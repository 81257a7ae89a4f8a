/** Decides how many copies a pin gets: its own replication factors, or else those of the configuration. */
import { invalid } from '../../src/errors.ts'
import type { Cid } from '../../src/types.ts'
import { unavailabilityOf } from '../reports/availability.ts'
import { allocate, type Candidate } from './allocator.ts'

export interface Factors {
  readonly min: number
  readonly max: number
}

/**
 * The checks have the order and the messages of ipfs-cluster, because its clients show them. Unlike there, a minimum may go with a
 * maximum of -1: every peer, and at least that many.
 *
 * @throws ClusterError `invalid`
 */
export function factorsOf(
  { replicationMin, replicationMax }: { readonly replicationMin?: number; readonly replicationMax?: number },
  defaults: Factors
): Factors {
  const min = replicationMin || defaults.min
  const max = replicationMax || defaults.max
  if (!Number.isSafeInteger(min)) throw invalid(`cluster.replication_factor_min is ${min}, not a whole number`)
  if (!Number.isSafeInteger(max)) throw invalid(`cluster.replication_factor_max is ${max}, not a whole number`)
  if (max !== -1 && min > max) throw invalid('cluster.replication_factor_min is larger than max')
  if (min < -1) throw invalid('cluster.replication_factor_min is wrong')
  if (max < -1) throw invalid('cluster.replication_factor_max is wrong')
  if (min === -1 && max !== -1) {
    const isOneGiven = Boolean(replicationMin) !== Boolean(replicationMax)
    const advice = isOneGiven ? ': the one that is not given is that of the configuration, so give both' : ''
    throw invalid(`cluster.replication_factor_min and max must be -1 when one of them is${advice}`)
  }
  return { min, max }
}

/** @throws ClusterError `not_enough_peers` if fewer members can take a new pin now than the minimum of these factors */
export function requirePeers({ min, max }: Factors, candidates: readonly Candidate[]): void {
  // A pin on every peer also goes to the members that placement would pass over, such as cordoned ones.
  const current = max === -1 ? candidates.filter(candidate => !unavailabilityOf(candidate)?.isSick).map(({ id }) => id) : []
  // The CID only breaks ties between peers.
  const placement = { cid: '' as Cid, current, preferred: [], isUnchanged: false, candidates }
  allocate({ ...placement, replicationMin: min, replicationMax: Math.max(min, max) })
}
