/**
 * An importer pins, renames and removes many CIDs in batches, while the faults go on. That also fills the bounded logs and caches of the peers,
 * which the customers alone would take hours to do: until then they grow like a leak.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Cid, PinOptions } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { streamOf } from '../support/stream.ts'
import type { Cluster } from './cluster.ts'
import { type Run, waitFor } from './run.ts'

/** More than the largest of these bounds (`cluster/features/feed/pin-log.ts`). */
export const bulkPinsMax = 21_000
const batchMax = 500
/** For the Kubos to work through all of them, with the faults. */
const limitMs = 1_200_000

/** As long as CIDs with SHA-256: otherwise the logs grow for hours, while the customers' CIDs replace these. */
export function bulkCids(count: number): readonly Cid[] {
  return Array.from({ length: count }, (_, number) => inline(`bulk ${number}`.padEnd(32)))
}

export async function changeInBulk(run: Run, { client, proxies, machines }: Cluster, cids: readonly Cid[]): Promise<void> {
  let made = 0
  const token = (await run.insist('a token for imports', () => client.addToken(`importer-${made++}`, { may: 'administer' }))).token.reveal()
  run.secrets.add(token)
  const importer = new FlotillaClient({ address: proxies.url('rest'), token })
  const change = async (what: string, options: PinOptions | null) => {
    run.say(`${cids.length} CIDs are ${what}`)
    for await (const batch of batches(streamOf(cids), batchMax))
      await run.insist(`a batch of CIDs that are ${what}`, async signal => {
        const outcomes = await Array.fromAsync(importer.changePins(streamOf(batch.map(cid => ({ cid, options }))), { signal }))
        // An attempt that a fault has interrupted may have removed some.
        const failed = outcomes.find(({ isDone, fault }) => !isDone && fault !== 'not_pinned')
        if (failed || outcomes.length < batch.length) throw new Error(failed?.error ?? 'the answer is incomplete')
      })
  }
  const backlog = async () => {
    const { copies } = await client.overview()
    return Object.entries(copies).some(([status, count]) => status !== 'pinned' && count > 100) && JSON.stringify(copies)
  }
  const isReported = async () => (await client.overview()).problemDetails?.some(({ code }) => code === 'mass-removal')
  await change('pinned', { name: 'imported' })
  await waitFor('the Kubos have the imported pins', backlog, limitMs)
  await change('renamed', { name: 'sorted' })
  await change('removed', null)
  await waitFor('health reports the mass removal', async () => !(await isReported()) && 'it does not')
  await waitFor('emptying the trash ends that problem', async () => (await isReported()) && 'it is still there', limitMs)
  const imported = new Set<string>(cids)
  for (const { kubo } of machines)
    await waitFor(
      `${kubo.service.name} has removed the imported pins`,
      async () => {
        // Long lists slow Kubo down.
        await sleep(5_000)
        const { size } = imported.intersection(await kubo.pins())
        return size > 0 && `it has ${size}`
      },
      limitMs
    )
  run.count('bulk changes')
}
