/**
 * `npm run bench -- status [COMMIT]`: latency of statuses, beside Go ipfs-cluster and an earlier commit on the same machine: three peers each, with many pins in
 * all three Kubos and some that fail. Then one peer of flotilla is frozen, and the list is asked for again.
 *
 * Environment: KUBO_BIN; ANCHORS, a folder with ipfs-cluster-service; SCRIPTS, one with kubos and gocluster, without which Go is left out; PINS (default
 * 100000); ROUNDS (default 5).
 */
import { homedir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import Table from 'cli-table3'
import { CID } from 'multiformats/cid'
import { create } from 'multiformats/hashes/digest'
import { ensureKubo } from '../cli/up/kubo-binary.ts'
import { median, memoryMiB, settled } from './processes.ts'
import { flotilla, goCluster, type System } from './systems.ts'

const pins = Number(process.env.PINS ?? 100_000)
const rounds = Number(process.env.ROUNDS ?? 5)
const failing = 50
const singles = 300
const fillMs = 1_800_000

/** Kubo says at once that it cannot read it: the CID says dag-pb, and its content is none. */
const unreadable = (index: number) => CID.create(1, 0x70, create(0, new TextEncoder().encode(`no dag-pb ${index}`))).toString()

interface Answer {
  readonly ms: number
  readonly lines: number
  /** Of those that were listed, at most as many as are asked for one by one. */
  readonly cids: readonly string[]
}

async function ask(url: string): Promise<Answer> {
  const began = performance.now()
  const answer = await fetch(url)
  if (!answer.ok) throw new Error(`${url}: ${answer.status} ${await answer.text()}`)
  const text = await answer.text()
  const ms = performance.now() - began
  const lines = text.split('\n').filter(line => line !== '')
  const step = Math.max(1, Math.floor(lines.length / singles))
  const cids = lines.filter((_, index) => index % step === 0).map(line => JSON.parse(line).cid)
  return { ms, lines: lines.length, cids }
}

async function medianOf(times: number, work: () => Promise<number>): Promise<number> {
  const values: number[] = []
  for (let time = 0; time < times; time++) values.push(await work())
  return median(values)
}

/** Until all Kubos have all pins, and those that cannot be pinned have failed. */
async function fill(system: System): Promise<void> {
  const began = performance.now()
  await system.load({ clients: 64, count: pins })
  for (let index = 0; index < failing; index++) await fetch(`${system.rest}/pins/${unreadable(index)}`, { method: 'POST' })
  for (let printed = 0; ; ) {
    await settled([...system.pids, ...system.kubos], 60_000)
    const { lines } = await ask(`${system.rest}/pins?filter=queued,pinning`)
    if (lines === 0) break
    if (performance.now() - began > fillMs) throw new Error(`${system.name}: ${lines} pins still wait`)
    if (lines !== printed) console.log(`${system.name}: ${lines} pins wait for their Kubos`)
    printed = lines
  }
  console.log(`${system.name}: full after ${Math.round((performance.now() - began) / 1_000)} s`)
}

async function measured(system: System): Promise<Readonly<Record<string, number>>> {
  const memory = () => Math.max(...system.pids.map(pid => memoryMiB(pid, 'VmHWM')))
  const before = memory()
  const list = await medianOf(rounds, async () => {
    const { ms, lines } = await ask(`${system.rest}/pins`)
    if (lines !== pins + failing) console.log(`${system.name}: ${lines} pins listed`)
    return ms
  })
  const growth = memory() - before
  const { cids } = await ask(`${system.rest}/pins?filter=pinned`)
  const one: number[] = []
  for (const cid of cids) one.push((await ask(`${system.rest}/pins/${cid}`)).ms)
  const failed = await medianOf(rounds, async () => {
    const { ms, lines } = await ask(`${system.rest}/pins?filter=error`)
    if (lines !== failing) console.log(`${system.name}: ${lines} failed pins listed, not ${failing}`)
    return ms
  })
  return {
    'GET /pins/{cid}, ms': median(one),
    'GET /pins?filter=error, ms': failed,
    'GET /pins, ms': list,
    'most memory grew by, MiB': growth
  }
}

const kubo = await ensureKubo({ say: line => console.log(line) })
process.env.KUBO_BIN = kubo
const anchors = { binaries: process.env.ANCHORS ?? join(homedir(), '.cache/flotilla-anchors'), scripts: process.env.SCRIPTS ?? '', kubo }
await using opened = new AsyncDisposableStack()
const own = opened.use(await flotilla())
const go = opened.use(goCluster(anchors))
if (go === undefined) console.log('Go ipfs-cluster is left out: its binary (ANCHORS) or the scripts that start it (SCRIPTS) are not there')
const [commit] = process.argv.slice(2)
const earlier = commit === undefined ? undefined : opened.use(await flotilla(commit))
const systems = [own, earlier, go].filter(system => system !== undefined)
const results = new Map<string, Readonly<Record<string, number>>>()
for (const system of systems) await fill(system)
for (const system of systems) results.set(system.name, await measured(system))

const table = new Table({ head: [`${pins} pins`, ...results.keys()], style: { head: [], border: [] } })
const figures = [...results.values()]
for (const row of Object.keys(figures[0] ?? {}))
  table.push([row, ...figures.map(one => (one[row] ?? Number.NaN).toFixed(row.includes('{cid}') ? 1 : 0))])
console.log(table.toString())

const frozen = own.pids.at(-1) ?? 0
process.kill(frozen, 'SIGSTOP')
try {
  const first = await ask(`${own.rest}/pins`)
  await sleep(5_000)
  const later = await ask(`${own.rest}/pins`)
  console.log(`with a frozen peer: ${Math.round(first.ms)} ms at once, ${Math.round(later.ms)} ms after 5 s`)
} finally {
  process.kill(frozen, 'SIGCONT')
}
