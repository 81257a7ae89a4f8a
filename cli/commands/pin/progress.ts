/** Describes the progress of copies as text. */
import type { CopyProgress, FetchProgress } from '../../../src/types.ts'
import { counted, roughly, sizeOf } from '../../output.ts'

const barWidth = 20
/** Shortest pause between blocks that is mentioned, because blocks arrive in bursts. */
const pauseMs = 5_000

/** `1.2 GiB of 4.0 GiB (30 %), 4711 blocks, last one 12s ago` */
export function fetchedText({ nodes, bytes, size, lastBlock, providers }: FetchProgress, nowMs = Date.now()): string {
  const share = shareOf({ nodes, bytes, size })
  const amount = bytes === null ? [] : [size === undefined ? sizeOf(bytes) : `${sizeOf(bytes)} of ${sizeOf(size)}`]
  const percent = share === null ? '' : ` (${Math.floor(100 * share)} %)`
  const pause = lastBlock !== undefined && nowMs - lastBlock >= pauseMs ? [`last one ${roughly(nowMs - lastBlock)} ago`] : []
  const found = providers === undefined ? [] : [`${counted(providers, 'provider')} found`]
  return [`${amount.join('')}${percent}`, counted(nodes, 'block'), ...pause, ...found].filter(text => text !== '').join(', ')
}

/** A line for each copy, with a bar if the size is known. */
export function copyLines(copies: readonly CopyProgress[]): readonly string[] {
  const width = Math.max(0, ...copies.map(copy => nameOf(copy).length))
  return copies.map(copy => `${nameOf(copy).padEnd(width)}  ${barOf(copy)}  ${stateOf(copy)}`)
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

function nameOf({ peer, peerName }: CopyProgress): string {
  return (peerName || peer).slice(-24)
}

function stateOf({ status, error, progress }: CopyProgress): string {
  const fetched = status === 'pinning' && progress !== null ? ` ${fetchedText(progress)}` : ''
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
