/**
 * `npm run bench:feed`: commits a second while many clients read the feed of changes from the peer that leads, beside the same cluster without them, in turns. The
 * Kubos are stopped, so this is the path of a commit alone; the readers and the load run on the same machine.
 *
 * Environment: KUBO_BIN; READERS (default 1000); QUERY, options of the readers such as `?kinds=pin&search=x`; CLIENTS (default 16); SECONDS a turn (default 5);
 * ROUNDS (default 5).
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import Table from 'cli-table3'
import { ensureKubo } from '../cli/up/kubo-binary.ts'
import { killOnExit } from '../test/support/kill-on-exit.ts'
import { LocalCluster } from '../test/support/local-cluster.ts'
import { cpuMs, median, memoryMiB } from './processes.ts'
import { pidIn, pins } from './systems.ts'

const readers = Number(process.env.READERS ?? 1_000)
const query = process.env.QUERY ?? ''
const clients = Number(process.env.CLIENTS ?? 16)
const seconds = Number(process.env.SECONDS ?? 5)
const rounds = Number(process.env.ROUNDS ?? 5)
const warmSeconds = 10

process.env.KUBO_BIN = await ensureKubo({ say: line => console.log(line) })
await using cluster = await LocalCluster.start()
const kubos = cluster.peers.map(({ kuboDir }) => pidIn(join(kuboDir, 'pid')))

async function turn(isRead: boolean): Promise<{ readonly perSecond: number; readonly peerMs: number; readonly mib: number }> {
  const { rest, pid } = cluster.peer(await cluster.leader())
  const words = ['--url', rest, '--count', String(readers), '--query', query]
  const reading = isRead
    ? killOnExit(spawn(process.execPath, [join(import.meta.dirname, 'readers.ts'), ...words], { stdio: ['ignore', 'pipe', 'inherit'] }))
    : undefined
  if (reading?.stdout) await once(reading.stdout, 'data')
  const before = cpuMs([pid])
  const { perSecond, done } = await pins('feed', rest, { clients, seconds })
  const peerMs = (cpuMs([pid]) - before) / done
  let mib = 0
  if (reading?.stdout) {
    const said = once(reading.stdout, 'data')
    reading.kill()
    mib = Number(String((await said)[0])) / (1 << 20)
  }
  return { perSecond, peerMs, mib }
}

for (const pid of kubos) process.kill(pid, 'SIGSTOP')
try {
  await pins('warm', cluster.peer(await cluster.leader()).rest, { clients, seconds: warmSeconds })
  await turn(true)
  const ratios: number[] = []
  const table = new Table({
    head: ['commits a second', 'without', `${readers} readers`, 'ratio', 'CPU ms a commit, leader', 'MiB read'],
    style: { head: [], border: [] }
  })
  for (let round = 0; round < rounds; round++) {
    // Each kind of turn comes first in every second round.
    const turns = new Map<boolean, Awaited<ReturnType<typeof turn>>>()
    for (const isRead of [round % 2 === 0, round % 2 !== 0]) turns.set(isRead, await turn(isRead))
    const [alone, read] = [turns.get(false), turns.get(true)]
    if (!alone || !read) throw new Error('a turn is missing')
    ratios.push(read.perSecond / alone.perSecond)
    const figures = [alone.perSecond, read.perSecond, (read.perSecond / alone.perSecond).toFixed(2)]
    table.push([`round ${round + 1}`, ...figures, `${alone.peerMs.toFixed(2)} ${read.peerMs.toFixed(2)}`, read.mib.toFixed(0)])
  }
  const ratio = median(ratios)
  console.log(table.toString())
  console.log(`median ratio ${ratio.toFixed(2)} (bar: 0.90 or more): ${ratio >= 0.9 ? 'holds' : 'FAILS'}`)
  console.log(`memory of the peers: ${cluster.peers.map(({ pid }) => memoryMiB(pid)).join(' ')} MiB`)
} finally {
  for (const pid of kubos) process.kill(pid, 'SIGCONT')
}
