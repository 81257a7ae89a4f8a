import type { FlotillaClient } from '../../src/client/node-client.ts'
import { until } from './until.ts'

/** Waits until these peers know that all members have their copies. A holder that is killed sooner loses its newest pins to others at once. */
export async function untilCopiesAreReported(peers: readonly { readonly client: FlotillaClient }[]): Promise<void> {
  await until('all copies are reported', async () => {
    const overviews = await Promise.all(peers.map(({ client }) => client.overview()))
    return overviews.flatMap(({ peers }) => peers).every(({ lagEntries, queued, pinning }) => lagEntries === 0 && queued + pinning === 0)
  })
}
