/** `pin/add` through the proxy of a peer among three, beside an earlier commit and one Kubo that nobody else uses, in turns. */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setSetting } from '../cli/up/local-kubo.ts'
import { syncChoiceKey } from '../src/kubo/datastore.ts'
import { TestKubo } from '../test/support/kubo.ts'
import { LocalCluster } from '../test/support/local-cluster.ts'
import { cpuMs, settled } from './processes.ts'
import { type Figure, orderIn } from './proxy-cases.ts'
import { type Load, packageOf, pidIn, pins } from './systems.ts'

/** For each replication: the part of the rate of Kubo that so many clients should reach. */
const bars = new Map([
  [1, { 1: 0.35, 64: 0.75 }],
  [-1, { 1: 0.25, 64: 0.85 }]
])
const path = '/api/v0/pin/add?arg={cid}'
/** As long as it takes until the engine of a daemon has compiled what is hot, some 12,000 pins: it then runs for weeks. */
const warmSeconds = 40

export interface PinOptions {
  readonly rounds: number
  /** The length of a turn. */
  readonly seconds: number
  /** An earlier commit to compare with. */
  readonly commit: string | undefined
}

/** What receives the pins of a turn, and the processes that work for it. */
interface Target {
  readonly name: string
  /** With several addresses, a pin counts when each has made one. */
  readonly urls: readonly string[]
  readonly peers: readonly number[]
  readonly kubos: readonly number[]
}

type Turn = Readonly<Record<'perSecond' | 'peersMs' | 'kubosMs', number>>

/** Waiting level `min`, the default. */
export async function pinFigures({ rounds, seconds, commit }: PinOptions): Promise<readonly Figure[]> {
  await using own = await packageOf()
  await using earlier = commit === undefined ? undefined : await packageOf(commit)
  const figures: Figure[] = []
  for (const [replication, least] of bars) {
    await using kubo = await TestKubo.start()
    await using cluster = await clusterOf(own.program, replication)
    await using earlierCluster = earlier && (await clusterOf(earlier.program, replication))
    const oneKubo: Target = { name: 'direct', urls: [kubo.url], peers: [], kubos: [kubo.pid] }
    const proxies = [await proxyOf('flotilla', cluster), ...(earlierCluster ? [await proxyOf('earlier', earlierCluster)] : [])]
    const pids = [oneKubo, ...proxies].flatMap(({ peers, kubos }) => [...peers, ...kubos])
    console.log(`replication ${replication}: warming up for ${proxies.length * warmSeconds} s …`)
    for (const proxy of proxies) await turnOf(proxy, { clients: 64, seconds: warmSeconds })
    await turnOf(oneKubo, { clients: 64, seconds })
    for (const clients of [1, 64] as const) {
      // Many clients keep all cores busy, which three Kubos have to share in any case.
      await using others = new AsyncDisposableStack()
      const direct = clients > 1 && replication === -1 ? await withTwoMore(oneKubo, others) : oneKubo
      const turns = new Map([...proxies, direct].map(target => [target, [] as Turn[]]))
      for (let round = 0; round < rounds; round++) {
        for (const [target, done] of orderIn(round, [...turns])) {
          await settled(pids, 20_000)
          done.push(await turnOf(target, { clients, seconds }))
        }
      }
      const values = (of: keyof Turn, targets: readonly Target[] = [...turns.keys()]): Figure['values'] =>
        Object.fromEntries(targets.map(target => [target.name, turns.get(target)?.map(turn => turn[of]) ?? []]))
      const what = `pin/add a second, ${clients} ${clients === 1 ? 'client' : 'clients'}, replication ${replication}`
      const rates = Object.entries(values('perSecond')).map(([name, all]) => `${name} ${all.map(Math.round).join(' ')}`)
      console.log(`${what}: ${rates.join(', ')}`)
      figures.push(
        { what, values: values('perSecond'), digits: 0, bars: [{ of: 'direct', least: least[clients] }] },
        { what: '  processor time of the peers, ms a pin', values: values('peersMs', proxies), digits: 1, bars: [] },
        { what: '  processor time of the Kubos, ms a pin', values: values('kubosMs'), digits: 1, bars: [] }
      )
    }
  }
  return figures
}

async function turnOf({ name, urls, peers, kubos }: Target, { clients, seconds }: { clients: number; seconds: number }): Promise<Turn> {
  const before = { peers: cpuMs(peers), kubos: cpuMs(kubos) }
  const loads = await Promise.all(urls.map(url => pins(name, url, { clients: Math.ceil(clients / urls.length), path, seconds })))
  const mean = (of: keyof Load): number => loads.reduce((sum, load) => sum + load[of], 0) / loads.length
  return {
    perSecond: mean('perSecond'),
    peersMs: (cpuMs(peers) - before.peers) / mean('done'),
    kubosMs: (cpuMs(kubos) - before.kubos) / mean('done')
  }
}

async function withTwoMore(target: Target, owner: AsyncDisposableStack): Promise<Target> {
  const more = [owner.use(await TestKubo.start()), owner.use(await TestKubo.start())]
  return { ...target, urls: [...target.urls, ...more.map(({ url }) => url)], kubos: [...target.kubos, ...more.map(({ pid }) => pid)] }
}

/** The IPFS proxy of the leader. */
async function proxyOf(name: string, cluster: LocalCluster): Promise<Target> {
  const { door } = cluster.peer(await cluster.leader())
  return {
    name,
    urls: [`http://127.0.0.1:${/\/tcp\/(\d+)/.exec(door)?.[1]}`],
    peers: cluster.peers.map(({ pid }) => pid),
    kubos: cluster.peers.map(({ kuboDir }) => pidIn(join(kuboDir, 'pid')))
  }
}

/** The replication of pins that do not say any is a setting, so the peers are started once to get their folders. */
async function clusterOf(program: string, replication: number): Promise<LocalCluster> {
  const first = await LocalCluster.start({ program })
  await first.stop()
  for (const { dir, kuboDir } of first.peers) {
    await changeSettings(join(dir, 'service.json'), {
      'cluster.replication_factor_min': replication,
      'cluster.replication_factor_max': replication
    })
    // The Kubos of 0.4.0 and of the direct turns do not sync their blocks either.
    await changeSettings(join(kuboDir, 'config'), { [syncChoiceKey]: false })
  }
  return LocalCluster.start({ program, dir: first.dir, basePort: first.basePort })
}

async function changeSettings(file: string, changes: Readonly<Record<string, unknown>>): Promise<void> {
  const settings = JSON.parse(await readFile(file, 'utf8'))
  for (const [key, value] of Object.entries(changes)) setSetting(settings, key, value)
  await writeFile(file, JSON.stringify(settings, null, 2))
}
