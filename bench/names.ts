/**
 * `npm run bench -- names`: the processor time of a peer at rest with many names, beside that of a peer with the same pins and no names. Both
 * clusters have three peers, whose Kubos form a DHT, and they are measured at the same time. The routine puts of the records are spread evenly
 * over four hours, so each round has its share of them.
 *
 * Environment: KUBO_BIN; NAMES (default 1000); ROUNDS (default 3); ROUND_SECONDS (default 100); WARM_UP in seconds (default 120).
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { create } from 'kubo-rpc-client'
import { parseCid } from '../src/text/codec.ts'
import { Daemons } from '../test/support/daemons.ts'
import { type KuboConfig, TestKubo } from '../test/support/kubo.ts'
import { until } from '../test/support/until.ts'
import { cpuMs, median, memoryMiB, settled } from './processes.ts'

const names = Number(process.env.NAMES ?? 1_000)
const rounds = Number(process.env.ROUNDS ?? 3)
const seconds = Number(process.env.ROUND_SECONDS ?? 100)
/** No record is put twice within 72 seconds, so an earlier round would miss some puts. */
const warmUpMs = 1_000 * Number(process.env.WARM_UP ?? 120)
const clients = 8

await using owned = new AsyncDisposableStack()
const [without, withNames] = [await filled({ hasNames: false }), await filled({ hasNames: true })]
await settled([...without, ...withNames], 600_000)
await sleep(warmUpMs)
const ratios: number[] = []
for (let round = 1; round <= rounds; round++) {
  const before = [cpuMs(without), cpuMs(withNames)]
  await sleep(1_000 * seconds)
  const [plain = 0, named = 0] = [without, withNames].map((pids, at) => (cpuMs(pids) - (before[at] ?? 0)) / pids.length / seconds)
  ratios.push(named / plain)
  console.log(`round ${round}: ${plain.toFixed(2)} ms/s a peer without names, ${named.toFixed(2)} with ${names}`)
}
const memoryOf = (pids: readonly number[]) => median(pids.map(pid => memoryMiB(pid)))
console.log(`processor time at rest: ${median(ratios).toFixed(2)} times; memory: ${memoryOf(without)} and ${memoryOf(withNames)} MiB`)

/** @returns the process ids of the peers */
async function filled({ hasNames }: { readonly hasNames: boolean }): Promise<readonly number[]> {
  const configure = (config: KuboConfig) => (config.Routing = { ...config.Routing, Type: 'dhtserver' })
  const daemons = owned.use(await Daemons.open({ peers: 3 }))
  const start = async (number: number) => {
    const kubo = owned.use(await TestKubo.start({ configure }))
    return { kubo, ...(await daemons.start(number, { CLUSTER_MDNSINTERVAL: '0s', CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address })) }
  }
  const peers = await Promise.all([start(0), start(1), start(2)])
  const [{ client, kubo }] = peers
  for (const peer of peers)
    await until(
      'the peer is ready',
      () =>
        peer.client.checkName('a').then(
          () => true,
          () => false
        ),
      90_000
    )
  const ipfs = create({ url: kubo.url })
  let next = 0
  const fill = async () => {
    for (let number = next++; number < names; number = next++) {
      const cid = parseCid(String((await ipfs.add(`site ${number}`, { pin: false, cidVersion: 1 })).cid))
      if (hasNames) await Array.fromAsync(client.setName(`site-${number}`, cid))
      else await client.pin(cid, { name: `site-${number}` })
    }
  }
  await Promise.all(Array.from({ length: clients }, fill))
  if (hasNames) {
    const { id } = (await client.name(`site-${names - 1}`)) ?? {}
    await until('the last name is in the DHT', async () => (await kubo.call(`name/get?arg=${id}`)).status === 200, 600_000)
  }
  return peers.map(({ process }) => process.pid)
}
