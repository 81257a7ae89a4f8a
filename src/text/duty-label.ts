/** The duty of a peer, as `flotilla status` and the dashboard show it. */
import type { PeerHealth } from '../types.ts'

type Peer = Pick<PeerHealth, 'duty' | 'role' | 'kuboError' | 'recordsAgeMs' | 'queued' | 'pinning' | 'pinned' | 'failed'>

/**
 * Empty for a peer in full service. The agreed duty is `drained` from the start of a drain, but a person takes that word for its end, so it is
 * shown only once the peer has counted its pins and found none.
 */
export function dutyLabel({ duty = 'full', role, kuboError, recordsAgeMs, queued, pinning, pinned, failed }: Peer): string {
  if (duty !== 'drained') return duty === 'full' ? '' : duty
  const isCounted = role !== 'unreachable' && kuboError === '' && recordsAgeMs !== null
  return isCounted && queued + pinning + pinned + failed === 0 ? duty : 'draining'
}
