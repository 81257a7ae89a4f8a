import type { Overview } from '../types.ts'

/**
 * The age of the records from which status lists are built.
 * @returns time since the oldest record was reconciled with Kubo; `null` if a peer did not report it
 */
export function recordsAgeMs(
  { peers, answeredBy }: Overview,
  { local = false }: { readonly local?: boolean | undefined } = {}
): number | null {
  const ages = peers.filter(({ id, role }) => (local ? id === answeredBy : role !== 'unreachable')).map(peer => peer.recordsAgeMs)
  return ages.reduce((oldest, age) => (oldest === null || age === null ? null : Math.max(oldest, age)), ages[0] ?? null)
}
