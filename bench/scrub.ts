/**
 * `npm run bench -- scrub [versions] [blocks] [pins]`: a daemon scrubs a real Kubo with default settings, at full speed. It shows the bytes
 * read, the daemon's memory, and the time beside `ipfs repo verify`. The blocks are in the page cache.
 *
 * Environment: KUBO_BIN; MIB (default 1024) and VERSIONS (100) of a tree; BLOCKS of one pin (1000000); PINS of one block (5000).
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import Table from 'cli-table3'
import { inParallel } from '../src/runtime/pool.ts'
import type { Cid } from '../src/types.ts'
import { Daemons } from '../test/support/daemons.ts'
import { Dags } from '../test/support/dags.ts'
import { kuboProgram, TestKubo, useDefaultSettings } from '../test/support/kubo.ts'
import { kuboClient } from '../test/support/kubo-client.ts'
import { until } from '../test/support/until.ts'
import { cpuMs, memoryMiB, settled } from './processes.ts'

const setting = (name: string, usual: number) => Number(process.env[name] ?? usual)
const hourMs = 3_600_000
const chunkBytes = 256 << 10

/** Makes content, and calls `flush` to move it from memory into Kubo. @returns the roots to pin */
type Fill = (dags: Dags, flush: () => Promise<void>) => Promise<readonly Cid[]>

const contents: Readonly<Record<string, { readonly profile: string; readonly fill: Fill }>> = {
  /** Files of 4 MiB. Each version replaces one chunk of a file. */
  versions: {
    profile: 'test',
    async fill(dags, flush) {
      const files: Cid[][] = []
      for (; files.length < setting('MIB', 1_024) / 4; await flush()) files.push(Array.from({ length: 16 }, () => dags.leaf(chunkBytes)))
      const entries = files.map(chunks => dags.node(chunks))
      return Array.from({ length: setting('VERSIONS', 100) }, (_, version) => {
        const at = version % files.length
        if (version > 0) entries[at] = dags.node(files[at]?.with(0, dags.leaf(chunkBytes)) ?? [])
        return dags.node(entries)
      })
    }
  },
  /** In Pebble, because a million files take too long to write. */
  blocks: {
    profile: 'test,pebbleds',
    async fill(dags, flush) {
      const folders: Cid[] = []
      for (; folders.length < setting('BLOCKS', 1_000_000) / 1_000; await flush()) folders.push(dags.tree(1_000, 1))
      return [dags.node(folders)]
    }
  },
  pins: { profile: 'test', fill: async dags => Array.from({ length: setting('PINS', 5_000) }, () => dags.leaf(100)) }
}

/** What a process has read from files and sockets. */
function readBytes(pid: number): number {
  return Number(/rchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1])
}

async function timed(work: () => Promise<unknown>): Promise<string> {
  const startMs = performance.now()
  await work()
  return `${((performance.now() - startMs) / 1_000).toFixed(1)} s`
}

async function filledKubo(name: string, opened: AsyncDisposableStack) {
  const { profile, fill } = contents[name] ?? assert.fail(`choose among ${Object.keys(contents).join(', ')}`)
  const folder = opened.adopt(await mkdtemp(join(tmpdir(), 'flotilla-bench-')), path => rm(path, { recursive: true }))
  execFileSync(await kuboProgram(), ['init', '--profile', profile], { env: { ...process.env, IPFS_PATH: folder } })
  const kubo = opened.use(await TestKubo.start({ like: { folder }, configure: useDefaultSettings }))
  const rpc = opened.use(kuboClient(kubo.address, { timeoutMs: hourMs }))
  const dags = new Dags()
  const stored = { blocks: 0, bytes: 0 }
  const flush = async () => {
    const blocks = [...dags.blocks].map(([cid, bytes]) => ({ cid, bytes }))
    dags.blocks.clear()
    stored.blocks += blocks.length
    for (const { bytes } of blocks) stored.bytes += bytes.length
    await rpc.batches.write(blocks, { purpose: 'restore' })
  }
  const roots = await fill(dags, flush)
  await flush()
  await inParallel(roots, async cid => assert.equal((await kubo.call(`pin/add?arg=${cid}`)).status, 200), { concurrency: 4 })
  return { kubo, rpc, roots, stored }
}

async function measure(name: string): Promise<void> {
  await using opened = new AsyncDisposableStack()
  const { kubo, rpc, roots, stored } = await filledKubo(name, opened)
  const verifyTime = await timed(async () => assert.match((await kubo.call('repo/verify')).text.slice(-200), /all blocks validated/))
  const daemons = opened.use(await Daemons.open({ peers: 1 }))
  const variables = { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address, CLUSTER_MDNSINTERVAL: '0s' }
  // The first lines of the program are a shell script that sets the sizes of the heap, as for an installed peer.
  const { client, process: peer } = await daemons.start(0, variables, {
    command: ['sh', join(import.meta.dirname, '../cli/bin.js'), 'daemon']
  })
  await peer.logs('ready')
  const health = async () => (await client.overview()).peers[0] ?? assert.fail()
  await inParallel(roots, async cid => void (await client.pin(cid)), { concurrency: 50 })
  await until('all pins are there', async () => (await health()).pinned === roots.length, hourMs)
  await settled([peer.pid, kubo.pid], 20_000)

  const before = { ms: Date.now(), read: readBytes(kubo.pid), peer: cpuMs([peer.pid]), kubo: cpuMs([kubo.pid]), mib: memoryMiB(peer.pid) }
  let peakMiB = before.mib
  const hasEnded = async () => {
    peakMiB = Math.max(peakMiB, memoryMiB(peer.pid))
    return ((await health()).inspectionAgeMs ?? hourMs) <= Date.now() - before.ms
  }
  const scrubTime = await timed(async () => {
    await Array.fromAsync(client.recoverAll({ scrub: 'full' }))
    while (!(await hasEnded())) await sleep(100)
  })
  assert.equal((await health()).pinned, roots.length)

  const content = `${roots.length} pins, ${stored.blocks} blocks, ${(stored.bytes / 2 ** 20).toFixed(1)} MiB`
  const table = new Table({ head: [name, content], style: { head: [], border: [], compact: true } })
  table.push(
    ['a pass', `${scrubTime}; CPU: peer ${cpuMs([peer.pid]) - before.peer} ms, Kubo ${cpuMs([kubo.pid]) - before.kubo} ms`],
    ['ipfs repo verify', verifyTime],
    ['memory of the peer', `${before.mib} MiB before, at most ${peakMiB} MiB`]
  )
  if (name === 'versions') table.push(['read by Kubo / stored', ((readBytes(kubo.pid) - before.read) / stored.bytes).toFixed(2)])
  const stat = async (cid: Cid) => void (await rpc.measure({ cid, mode: 'recursive' }))
  if (name === 'pins') table.push(['one dag/stat for each pin', await timed(() => inParallel(roots, stat, { concurrency: 1 }))])
  console.log(table.toString())
}

for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(contents)) await measure(name)
