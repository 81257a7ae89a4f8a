/**
 * `npm run bench:versions -- COMMIT`: pins a second of this checkout beside those of an earlier commit, through REST and through the IPFS proxy. Both clusters
 * are up at the same time, three peers each, and take turns, round after round; the ratio is the median of the rounds' ratios.
 *
 * Environment: KUBO_BIN; WAYS (default rest,proxy); CLIENTS (default 1,16,64); SECONDS a turn (default 5); ROUNDS (default 5);
 * KUBOS=stopped, with WAYS=rest, measures commits alone: otherwise many clients leave a backlog that disturbs the next turn.
 */
import { join } from 'node:path'
import Table from 'cli-table3'
import { ensureKubo } from '../cli/up/kubo-binary.ts'
import { LocalCluster } from '../test/support/local-cluster.ts'
import { median, settled } from './processes.ts'
import { packageOf, pidIn, pins } from './systems.ts'

const seconds = Number(process.env.SECONDS ?? 5)
const rounds = Number(process.env.ROUNDS ?? 5)
const columns = (process.env.CLIENTS ?? '1,16,64').split(',').map(Number)
const warmSeconds = 4 * seconds
const settleMs = 30_000
const paths = { rest: '/pins/{cid}?replication-min=-1&replication-max=-1', proxy: '/api/v0/pin/add?arg={cid}' }
type Way = keyof typeof paths
const ways = (process.env.WAYS ?? 'rest,proxy').split(',') as Way[]

const [commit] = process.argv.slice(2)
if (commit === undefined) {
  console.error('Name the commit to compare with: npm run bench:versions -- COMMIT')
  process.exit(2)
}

process.env.KUBO_BIN = await ensureKubo({ say: line => console.log(line) })
await using opened = new AsyncDisposableStack()
const clusters: LocalCluster[] = []
for (const version of [undefined, commit]) {
  const { program } = opened.use(await packageOf(version))
  clusters.push(opened.use(await LocalCluster.start({ program })))
}
const peers = clusters.flatMap(cluster => cluster.peers)
const kubos = peers.map(({ kuboDir }) => pidIn(join(kuboDir, 'pid')))
if (process.env.KUBOS === 'stopped') for (const pid of kubos.splice(0)) process.kill(pid)
const everybody = [...peers.map(({ pid }) => pid), ...kubos]

/** At the peer that leads, as elsewhere a call takes one step more. */
async function load(cluster: LocalCluster, way: Way, clients: number, forSeconds: number): Promise<number> {
  const { rest, door } = cluster.peer(await cluster.leader())
  const url = way === 'rest' ? rest : `http://127.0.0.1:${/\/tcp\/(\d+)/.exec(door)?.[1]}`
  await settled(everybody, settleMs)
  return (
    await pins(cluster === clusters[0] ? 'this checkout' : 'the earlier one', url, { clients, path: paths[way], seconds: forSeconds })
  ).perSecond
}

console.log('warming up …')
for (const cluster of clusters) for (const way of ways) await load(cluster, way, 64, warmSeconds)
const table = new Table({
  head: ['pins a second', 'clients', 'this checkout', commit, 'ratio', 'ratios of the rounds'],
  style: { head: [], border: [] }
})
for (const way of ways) {
  for (const clients of columns) {
    const pairs: [number, number][] = []
    for (let round = 0; round < rounds; round++) {
      const turns = new Map<LocalCluster, number>()
      // Who begins changes, as what the first leaves behind may disturb the second.
      for (const cluster of round % 2 === 0 ? clusters : clusters.toReversed())
        turns.set(cluster, await load(cluster, way, clients, seconds))
      const [own = 0, other = 0] = clusters.map(cluster => turns.get(cluster) ?? 0)
      pairs.push([own, other])
    }
    const ratios = pairs.map(([own, other]) => own / other)
    const figures = [median(pairs.map(([own]) => own)), median(pairs.map(([, other]) => other)), median(ratios).toFixed(2)]
    console.log(`${way}, ${clients} clients: ${figures.join(' ')}`)
    table.push([way, clients, ...figures, ratios.map(ratio => ratio.toFixed(2)).join(' ')])
  }
}
console.log(table.toString())
