/** Cells that the short and the long table of peers share. */
import { formatBytes } from '../../../src/status/format.ts'
import type { PeerHealth } from '../../../src/types.ts'

/** `Kubo down` or `Kubo failing`; empty while it works, and if its peer cannot tell. */
export function kuboLabel({ role, kuboError, isKuboUp }: PeerHealth): string {
  return role === 'unreachable' || kuboError === '' ? '' : `Kubo ${isKuboUp ? 'failing' : 'down'}`
}

/** `42 % of 50 GB`, or `42 % of inodes` */
export function usedOf({ usedBytes, totalBytes, scarceResource }: PeerHealth): string {
  if (usedBytes === undefined || !totalBytes) return '-'
  return `${Math.round((100 * usedBytes) / totalBytes)} % of ${scarceResource === 'inodes' ? 'inodes' : formatBytes(totalBytes)}`
}

export function shortened(text: string, length: number): string {
  return text.length <= length ? text : `${text.slice(0, length - 8)}…${text.slice(-7)}`
}
