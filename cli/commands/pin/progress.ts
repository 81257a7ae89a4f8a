/** Describes the progress of copies as text. */

import { counted } from '../../../src/text/counted.ts'
import type { CopyProgress, FetchProgress } from '../../../src/types.ts'
import { estimateTexts, roughly, sizeOrDash } from '../../output.ts'

const barWidth = 20
/** Shortest pause between blocks that is mentioned, because blocks arrive in bursts. */
const pauseMs = 5_000

/** `1.2 GiB of 4.0 GiB (30 %), 48.0 MiB/s, about 59s left, 4711 blocks` */
export function fetchedText(progress: FetchProgress, nowMs = Date.now()): string {
  const { nodes, bytes, size, lastBlock, providers } = progress
  const share = shareOf({ nodes, bytes, size })
  const amount = bytes === null ? [] : [size === undefined ? sizeOrDash(bytes) : `${sizeOrDash(bytes)} of ${sizeOrDash(size)}`]
  const percent = share === null ? '' : ` (${Math.floor(100 * share)} %)`
  const pause = lastBlock !== undefined && nowMs - lastBlock >= pauseMs ? [`last one ${roughly(nowMs - lastBlock)} ago`] : []
  const found = providers === undefined ? [] : [`${counted(providers, 'provider')} found`]
  return [`${amount.join('')}${percent}`, ...estimateTexts(progress), counted(nodes, 'block'), ...pause, ...found]
    .filter(text => text !== '')
    .join(', ')
}

/** A copy that is tried again keeps the status `pin_error` until it is complete. */
export function isFetching({ status, progress }: Pick<CopyProgress, 'status' | 'progress'>): boolean {
  return status === 'pinning' || progress?.bytesPerSecond !== undefined
}

/** A line for each copy, with a bar if it fits. */
export function copyLines(copies: readonly CopyProgress[], columns = Number.POSITIVE_INFINITY): readonly string[] {
  const width = Math.max(0, ...copies.map(copy => nameOf(copy).length))
  const lines = (hasBars: boolean) =>
    copies.map(copy => `${nameOf(copy).padEnd(width)}  ${hasBars ? `${barOf(copy)}  ` : ''}${stateOf(copy)}`)
  // A line that is too long is cut, and the time left says more than the bar.
  return lines(lines(true).every(line => line.lastIndexOf(' left,') + ' left'.length < columns))
}

/** A line for each copy whose status has changed since the last call. Progress within a status is left out. */
export function* changedCopies(copies: readonly CopyProgress[], printed: Map<string, string>): Iterable<string> {
  for (const copy of copies) {
    const state = copy.status === 'pinning' ? 'pinning' : stateOf(copy)
    if (printed.get(copy.peer) === state) continue
    printed.set(copy.peer, state)
    yield `${nameOf(copy)}: ${state}`
  }
}

/** A line for each copy that has a rate, for a log. */
export function fetchingCopies(copies: readonly CopyProgress[]): readonly string[] {
  return copies.filter(({ progress }) => progress?.bytesPerSecond !== undefined).map(copy => `${nameOf(copy)}: ${stateOf(copy)}`)
}

function nameOf({ peer, peerName }: CopyProgress): string {
  return (peerName || peer).slice(-24)
}

function stateOf({ status, error, progress }: CopyProgress): string {
  const fetched = progress !== null && isFetching({ status, progress }) ? ` ${fetchedText(progress)}` : ''
  return `${status.replace('_', ' ')}${fetched}${error && `: ${error}`}`
}

function barOf({ status, progress }: CopyProgress): string {
  const share = status === 'pinned' ? 1 : progress === null ? 0 : (shareOf(progress) ?? 0)
  const filled = Math.round(barWidth * share)
  return `[${'#'.repeat(filled)}${'-'.repeat(barWidth - filled)}]`
}

/** The fetched part, from 0 to 1; `null` if the size is unknown. Kubo counts blocks twice that occur twice in a folder. */
function shareOf({ bytes, size }: FetchProgress): number | null {
  return bytes === null || !size ? null : Math.min(1, bytes / size)
}
