/** `pin/add` through the proxy of a peer among three, beside `pin/add` of one Kubo that nobody else uses, in turns. */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { TestKubo } from '../test/support/kubo.ts'
import { LocalCluster } from '../test/support/local-cluster.ts'
import { installPackage } from '../test/support/package.ts'
import { cpuMs, settled } from './processes.ts'
import type { Figure } from './proxy-cases.ts'
import { type Load, pidIn, pins } from './systems.ts'

/** For each replication: the part of the rate of Kubo that so many clients should reach. */
const bars = new Map([
  [1, { 1: 0.35, 64: 0.75 }],
  [-1, { 1: 0.25, 64: 0.85 }]
])
const path = '/api/v0/pin/add?arg={cid}'
/** As long as it takes until the engine of a daemon has compiled what is hot, some 12,000 pins: it then runs for weeks. */
const warmSeconds = 40

/** Waiting level `min`, the default. */
export async function pinFigures({ rounds, seconds }: { rounds: number; seconds: number }): Promise<readonly Figure[]> {
  await using opened = new AsyncDisposableStack()
  const { program } = opened.use(await installPackage())
  const kubo = opened.use(await TestKubo.start())
  const figures: Figure[] = []
  for (const [replication, least] of bars) {
    await using cluster = await clusterOf(program, replication)
    const { door } = cluster.peer(await cluster.leader())
    const port = /\/tcp\/(\d+)/.exec(door)?.[1]
    const peers = cluster.peers.map(({ pid }) => pid)
    const kubos = [kubo.pid, ...cluster.peers.map(({ kuboDir }) => pidIn(join(kuboDir, 'pid')))]
    /** With several addresses, a pin counts when each has made one. */
    const turn = async (urls: readonly string[], clients: number) => {
      await settled([...peers, ...kubos], 20_000)
      const before = { peers: cpuMs(peers), kubos: cpuMs(kubos) }
      const loads = await Promise.all(urls.map(url => pins('proxy', url, { clients: Math.ceil(clients / urls.length), path, seconds })))
      const mean = (of: keyof Load) => loads.reduce((sum, load) => sum + load[of], 0) / loads.length
      const [peersMs, kubosMs] = [(cpuMs(peers) - before.peers) / mean('done'), (cpuMs(kubos) - before.kubos) / mean('done')]
      return { perSecond: mean('perSecond'), peersMs, kubosMs }
    }
    const url = `http://127.0.0.1:${port}`
    await pins('proxy', url, { clients: 64, path, seconds: warmSeconds })
    await turn([kubo.url], 64)
    for (const clients of [1, 64] as const) {
      // Many clients keep all cores busy, which three Kubos have to share in any case.
      const direct = clients > 1 && replication === -1 ? cluster.peers.map(({ kubo }) => kubo) : [kubo.url]
      const turns: Record<'own' | 'alone', Awaited<ReturnType<typeof turn>>>[] = []
      for (let round = 0; round < rounds; round++) turns.push({ own: await turn([url], clients), alone: await turn(direct, clients) })
      const values = (of: 'perSecond' | 'peersMs' | 'kubosMs') => ({
        flotilla: turns.map(({ own }) => own[of]),
        direct: turns.map(({ alone }) => alone[of])
      })
      const what = `pin/add a second, ${clients} ${clients === 1 ? 'client' : 'clients'}, replication ${replication}`
      console.log(`${what}: ${turns.map(({ own, alone }) => `${own.perSecond} to ${Math.round(alone.perSecond)}`).join(', ')}`)
      figures.push(
        { what, values: values('perSecond'), digits: 0, bars: [{ of: 'direct', least: least[clients] }] },
        { what: '  processor time of the peers, ms a pin', values: { flotilla: values('peersMs').flotilla }, digits: 1, bars: [] },
        { what: '  processor time of the Kubos, ms a pin', values: values('kubosMs'), digits: 1, bars: [] }
      )
    }
  }
  return figures
}

/** The replication of pins that do not say any is a setting, so the peers are started once to get their folders. */
async function clusterOf(program: string, replication: number): Promise<LocalCluster> {
  const first = await LocalCluster.start({ program })
  if (replication === -1) return first
  await first.stop()
  for (const { dir } of first.peers) {
    const file = join(dir, 'service.json')
    const settings = JSON.parse(await readFile(file, 'utf8'))
    Object.assign(settings.cluster, { replication_factor_min: replication, replication_factor_max: replication })
    await writeFile(file, JSON.stringify(settings, null, 2))
  }
  return LocalCluster.start({ program, dir: first.dir, basePort: first.basePort })
}
