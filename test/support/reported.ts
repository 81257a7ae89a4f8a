import type { FlotillaClient } from '../../src/client/node-client.ts'
import { until } from './until.ts'

/** Waits until these peers know that all members have their copies. A holder that is killed sooner loses its newest pins to others at once. */
export async function untilCopiesAreReported(peers: readonly { readonly client: FlotillaClient }[]): Promise<void> {
  await until('all copies are reported', async () => {
    const overviews = await Promise.all(peers.map(({ client }) => client.overview()))
    return overviews.flatMap(({ peers }) => peers).every(({ lagEntries, queued, pinning }) => lagEntries === 0 && queued + pinning === 0)
  })
}

/**
 * Waits until each of these peers sees a leader, and has the reports of `count` members whose Kubos work. A peer is ready sooner. Until then
 * it places no pin on the others, and refuses what needs a capability.
 *
 * @param options.mayBeStarting tolerates the errors of a peer that does not answer yet
 */
export async function untilAllHaveReported(
  clients: readonly FlotillaClient[],
  { count = clients.length, mayBeStarting = false, timeoutMs = 30_000 } = {}
): Promise<void> {
  for (const client of clients) {
    const hasAllReports = async () => {
      const { leader, peers } = await client.overview()
      const allWork = peers.every(({ role, kuboError, freeBytes }) => role !== 'unreachable' && kuboError === '' && freeBytes !== null)
      return leader !== null && peers.length === count && allWork
    }
    await until('every member has reported', mayBeStarting ? () => hasAllReports().catch(() => false) : hasAllReports, timeoutMs)
  }
}
