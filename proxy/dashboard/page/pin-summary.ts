/** Summarizes the copies of a pin: one label for the pin, and one cell for each peer. */

import { fraction, sanitize } from '../../../src/status/format.ts'
import type { PeerId, PeerStatus, Pin, Status } from '../../../src/types.ts'
import { h } from './dom.ts'
import { live } from './live.ts'
import { isDown } from './member-state.ts'

/** `complete`: all copies exist, even if that is one. `short`: a holder is unreachable or missing. `unreachable`: no copy can be reached. */
type Kind = 'complete' | 'busy' | 'short' | 'failed' | 'unreachable'

export interface PinSummary {
  readonly kind: Kind
  readonly have: number
  readonly want: number
  readonly label: string
}

export type Copies = ReadonlyMap<PeerId, PeerStatus>

/** The statuses of a copy, reduced to those that the dashboard distinguishes. */
export type CopyState = 'pinned' | 'pinning' | 'queued' | 'failed' | 'unreachable' | 'none'

const copyStates: Readonly<Record<Status, CopyState>> = {
  undefined: 'queued',
  cluster_error: 'unreachable',
  pin_error: 'failed',
  unpin_error: 'none',
  pinned: 'pinned',
  pinning: 'pinning',
  unpinning: 'none',
  unpinned: 'none',
  remote: 'none',
  pin_queued: 'queued',
  unpin_queued: 'none',
  sharded: 'pinned',
  unexpectedly_unpinned: 'queued'
}

export function copyStateOf(copy: PeerStatus | undefined): CopyState {
  return copy === undefined ? 'none' : copyStates[copy.status]
}

/** The fetched fraction of a copy, from 0 to 1. */
export function fetchedFraction(copy: PeerStatus | undefined): number {
  if (copyStateOf(copy) === 'pinned') return 1
  const { bytes, size } = copy?.progress ?? {}
  return bytes && size ? Math.min(0.99, fraction(bytes, size)) : 0
}

/** @param pin gives the wanted number of copies. Without it, that is the number of holders */
export function summarizePin(reported: Copies, pin?: Pick<Pin, 'replicationMin' | 'replicationMax' | 'allocations'>): PinSummary {
  const copies = withOutages(reported)
  const wanted = [...copies.values()].filter(copy => copyStateOf(copy) !== 'none')
  const of = (state: CopyState) => wanted.filter(copy => copyStateOf(copy) === state)
  const holders = [...copies].flatMap(([id, copy]) => (copyStateOf(copy) === 'none' ? [] : [id]))
  const have = kubosAmong(holders.filter(id => copyStateOf(copies.get(id)) === 'pinned'))
  // A holder beyond the maximum is part of a move, and nobody has asked for its copy.
  const most = pin && pin.replicationMax > 0 ? Math.max(have, pin.replicationMax) : Number.POSITIVE_INFINITY
  const want = Math.max(Math.min(most, kubosAmong([...holders, ...(pin?.allocations ?? [])])), pin?.replicationMin ?? 0)
  const summary = (kind: Kind, label: string) => ({ kind, have, want, label })
  if (want === 0) return summary('busy', 'Queued')
  if (have === want) return summary('complete', have === 1 ? 'One copy only' : `Safe, ${have} copies`)
  if (have === 0 && (of('unreachable').length > 0 || wanted.length === 0)) return summary('unreachable', 'Cannot be read')
  const failed = of('failed').length
  if (failed > 0) return summary('failed', have === 0 ? 'Failed, no copy' : `${have} of ${want}, ${failed === 1 ? 'one' : failed} failed`)
  const fetching = of('pinning')
  const slowest = Math.min(...fetching.map(fetchedFraction))
  if (fetching.length > 0) return summary('busy', slowest > 0 ? `Fetching ${Math.floor(100 * slowest)} %` : `${have} of ${want}, fetching`)
  return of('queued').length > 0 ? summary('busy', `${have} of ${want}, queued`) : summary('short', `${have} of ${want} copies`)
}

/** Counts a copy as unreachable if its peer or its Kubo is down. The overview may know that sooner than the answer with the copies. */
export function withOutages(copies: Copies): Copies {
  const down = live.overview?.peers.filter(isDown).map(({ id }) => id) ?? []
  const isLost = (id: PeerId, copy: PeerStatus) => down.includes(id) && copyStateOf(copy) !== 'none'
  return new Map([...copies].map(([id, copy]) => [id, isLost(id, copy) ? { ...copy, status: 'cluster_error' } : copy]))
}

/** Members that share a Kubo have one copy. */
function kubosAmong(peers: readonly PeerId[]): number {
  const shared = live.overview?.problemDetails?.filter(({ code }) => code === 'kubo-shared') ?? []
  return new Set(peers.map(id => shared.find(problem => problem.peers.includes(id)) ?? id)).size
}

/** One cell for each peer, in the order of the columns. */
export function copyCells(reported: Copies): readonly HTMLElement[] {
  const copies = withOutages(reported)
  return live.members.map(({ id, name }) => {
    const copy = copies.get(id)
    const state = copyStateOf(copy)
    const percent = state === 'pinning' && fetchedFraction(copy) > 0 ? `${Math.floor(100 * fetchedFraction(copy))} %` : ''
    const description = `${sanitize(name, 60)}: ${state === 'none' ? 'not a holder' : state}${percent && `, ${percent}`}`
    const level = state === 'pinning' ? `${Math.round(100 * fetchedFraction(copy))}%` : undefined
    return h(
      'span',
      { role: 'gridcell', title: description },
      h(`i.cell.${state}` as 'i', { '--level': level, 'aria-hidden': 'true' }),
      h('span.visually-hidden', description)
    )
  })
}
