/** Where a pin stands, in words and as marks. */

import { placeOf as servicePlace } from '../../../src/text/service-place.ts'
import type { Cid, PeerId, PeerStatus, Pin, Status } from '../../../src/types.ts'
import { live, type Member } from './live.ts'
import { h } from './nodes.ts'
import { isLocalPage } from './own-address.ts'
import { plain, share } from './words.ts'

/** `complete`: all copies are there, which may be one. `short`: a holder is away, or missing. `unreachable`: no copy can be reached. */
export type Kind = 'complete' | 'busy' | 'short' | 'failed' | 'unreachable'

export interface Standing {
  readonly kind: Kind
  readonly have: number
  readonly want: number
  readonly word: string
}

export type Copies = ReadonlyMap<PeerId, PeerStatus>

/** What the status of a copy means for people. */
type Mark = 'pinned' | 'pinning' | 'waiting' | 'failed' | 'away' | 'none'

const marks: Readonly<Record<Status, Mark>> = {
  undefined: 'waiting',
  cluster_error: 'away',
  pin_error: 'failed',
  unpin_error: 'none',
  pinned: 'pinned',
  pinning: 'pinning',
  unpinning: 'none',
  unpinned: 'none',
  remote: 'none',
  pin_queued: 'waiting',
  unpin_queued: 'none',
  sharded: 'pinned',
  unexpectedly_unpinned: 'waiting'
}

export const markWords: Readonly<Record<Mark, string>> = {
  pinned: 'has it',
  pinning: 'is fetching it',
  waiting: 'waits',
  failed: 'failed',
  away: 'is away',
  none: 'not chosen'
}

export function markOf(copy: PeerStatus | undefined): Mark {
  return copy === undefined ? 'none' : marks[copy.status]
}

/** How much of it a peer has, from 0 to 1. */
export function shareOf(copy: PeerStatus | undefined): number {
  if (markOf(copy) === 'pinned') return 1
  const { bytes, size } = copy?.progress ?? {}
  return bytes && size ? Math.min(0.99, share(bytes, size)) : 0
}

/** @param pin says how many copies there should be. Without it, as many as there are holders */
export function standing(reported: Copies, pin?: Pick<Pin, 'replicationMin' | 'allocations'>): Standing {
  const copies = withSilentKubos(reported)
  const wanted = [...copies.values()].filter(copy => markOf(copy) !== 'none')
  const of = (mark: Mark) => wanted.filter(copy => markOf(copy) === mark)
  const holders = [...copies].flatMap(([id, copy]) => (markOf(copy) === 'none' ? [] : [id]))
  const have = kubosAmong(holders.filter(id => markOf(copies.get(id)) === 'pinned'))
  const want = Math.max(kubosAmong([...holders, ...(pin?.allocations ?? [])]), pin?.replicationMin ?? 0)
  const said = (kind: Kind, word: string) => ({ kind, have, want, word })
  if (want === 0) return said('busy', 'Waiting')
  if (have === want) return said('complete', have === 1 ? 'One copy only' : `Safe, ${have} copies`)
  if (have === 0 && (of('away').length > 0 || wanted.length === 0)) return said('unreachable', 'Cannot be read')
  const failed = of('failed').length
  if (failed > 0) return said('failed', have === 0 ? 'Nobody has it' : `${have} of ${want}, ${failed === 1 ? 'one' : failed} failed`)
  const fetching = of('pinning')
  const least = Math.min(...fetching.map(shareOf))
  if (fetching.length > 0) return said('busy', least > 0 ? `Fetching ${Math.floor(100 * least)} %` : `${have} of ${want}, fetching`)
  return of('waiting').length > 0 ? said('busy', `${have} of ${want}, waiting`) : said('short', `${have} of ${want} there`)
}

/** A copy that waits for a Kubo which does not answer is not on its way. */
export function withSilentKubos(copies: Copies): Copies {
  const isSilent = (id: PeerId) => live.overview?.peers.some(peer => peer.id === id && peer.kuboError !== '')
  return new Map(
    [...copies].map(([id, copy]) => [id, markOf(copy) === 'waiting' && isSilent(id) ? { ...copy, status: 'cluster_error' } : copy])
  )
}

/** Members that share a Kubo have one copy. */
function kubosAmong(peers: readonly PeerId[]): number {
  const shared = live.overview?.problemDetails?.filter(({ code }) => code === 'kubo-shared') ?? []
  return new Set(peers.map(id => shared.find(problem => problem.peers.includes(id)) ?? id)).size
}

/** One mark for each peer, in the order of the columns. @param isLarge also with numbers */
export function cells(reported: Copies, isLarge = false): readonly HTMLElement[] {
  const copies = withSilentKubos(reported)
  return live.members.map(({ id, name }) => {
    const copy = copies.get(id)
    const mark = markOf(copy)
    const percent = mark === 'pinning' && shareOf(copy) > 0 ? `${Math.floor(100 * shareOf(copy))} %` : ''
    const words = `${plain(name, 60)}: ${markWords[mark]}${percent && `, ${percent}`}`
    const level = mark === 'pinning' ? `${Math.round(100 * shareOf(copy))}%` : undefined
    const text = percent || (mark === 'none' || mark === 'pinned' || mark === 'pinning' ? '' : markWords[mark])
    return h(
      'span',
      { role: isLarge ? null : 'gridcell', title: words },
      h(`i.cell.${mark}` as 'i', { '--level': level, 'aria-hidden': 'true' }),
      isLarge ? h('span.share', null, text) : null,
      h('span.unseen', null, words)
    )
  })
}

/** Bytes of pins that some list has told. */
export const knownSizes = new Map<Cid, number>()

/** Members that can hold pins now. */
export function present(): readonly Member[] {
  return live.members.filter(({ role }) => role !== 'unreachable')
}

/** Where the content can be opened: the gateway of the peer that answers, or of another one. */
export function linkTo(cid: Cid): string | undefined {
  const places = [live.source, ...present()].flatMap(member => (member && gatewayOf(member)) ?? [])
  return places[0] === undefined ? undefined : `${places[0]}/ipfs/${cid}`
}

function gatewayOf({ info, id }: Member): string | undefined {
  const place = info && servicePlace(info, 'gateway', id === live.overview?.answeredBy ? location.hostname : undefined)
  return place === undefined || (place.isLocal && !isLocalPage) ? undefined : place.url
}
