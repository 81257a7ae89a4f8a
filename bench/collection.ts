/**
 * `npm run bench -- collection [fill]`: one of three members collects by itself in a flatfs repository with many blocks of 1 KiB, a quarter of
 * them garbage. It shows how long that takes, and what clients notice at that member and at another. New pins have two copies.
 *
 * Environment: KUBO_BIN; BLOCKS (default 1000000); FOLDER, where `fill` leaves the repository for one later run, which uses it up.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import Table from 'cli-table3'
import { base32upper } from 'multiformats/bases/base32'
import { CID } from 'multiformats/cid'
import { messageOf } from '../src/errors.ts'
import { inParallel } from '../src/runtime/pool.ts'
import type { Cid } from '../src/types.ts'
import { type Daemon, Daemons } from '../test/support/daemons.ts'
import { Dags } from '../test/support/dags.ts'
import { type KuboConfig, TestKubo } from '../test/support/kubo.ts'
import { settled } from '../test/support/settled.ts'
import { median, memoryMiB } from './processes.ts'

const blocks = Number(process.env.BLOCKS ?? 1_000_000)
const folder = process.env.FOLDER ?? join(tmpdir(), `flotilla-bench-collection-${process.pid}`)
const blockBytes = 1_024
const blocksPerPin = 1_000
/** The parts of a repository that hold its blocks and its pins. */
const stores = ['blocks', 'datastore']
/** Each client makes one call after another, with this pause. */
const pauseMs = 1_000
const quietMs = 8_000
const hourMs = 3_600_000

interface Filled {
  readonly roots: readonly Cid[]
  /** A leaf of the first root. */
  readonly leaf: Cid
}

interface Sample {
  readonly client: string
  readonly startMs: number
  readonly ms: number
  readonly error?: string
}

/** Writes the files of flatfs directly, which is several times as fast as an import. */
async function fill(): Promise<void> {
  mkdirSync(folder, { recursive: true })
  await using kubo = await TestKubo.prepare({ within: folder })
  const dags = new Dags()
  const roots: Cid[] = []
  const leaf = dags.leaf(blockBytes)
  for (let tree = 0; tree < blocks / blocksPerPin; tree++) {
    const root = dags.node([leaf, ...Array.from({ length: blocksPerPin - 1 }, () => dags.leaf(blockBytes))])
    if (tree % 4 !== 3) roots.push(root)
    for (const [cid, bytes] of dags.blocks) {
      const key = base32upper.baseEncode(CID.parse(cid).multihash.bytes)
      const shard = join(kubo.folder, 'blocks', key.slice(-3, -1))
      if (!existsSync(shard)) mkdirSync(shard)
      writeFileSync(join(shard, `${key}.data`), bytes)
    }
    dags.blocks.clear()
  }
  writeFileSync(join(kubo.folder, 'blocks/diskUsage.cache'), JSON.stringify({ diskUsage: blocks * blockBytes, accuracy: 'initial-exact' }))
  await kubo.run()
  await inParallel(roots, cid => post(`${kubo.url}/api/v0/pin/add?arg=${cid}`), { concurrency: 2 })
  await kubo.stop()
  for (const store of stores) renameSync(join(kubo.folder, store), join(folder, store))
  writeFileSync(join(folder, 'filled.json'), JSON.stringify({ roots, leaf }))
}

/** Its limit is such that a collection is due. */
async function filledKubo(): Promise<TestKubo> {
  const configure = (config: KuboConfig): void => {
    config.Datastore = { ...config.Datastore, StorageMax: `${Math.round((blocks * blockBytes) / 0.78)}B` }
  }
  const kubo = await TestKubo.prepare({ within: folder, configure })
  for (const store of stores) {
    rmSync(join(kubo.folder, store), { recursive: true })
    renameSync(join(folder, store), join(kubo.folder, store))
  }
  await kubo.run()
  return kubo
}

async function post(url: string, content?: Uint8Array<ArrayBuffer>): Promise<string> {
  const body = new FormData()
  if (content) body.append('file', new Blob([content]), 'file')
  const response = await fetch(url, { method: 'POST', ...(content && { body }) })
  const text = await response.text()
  if (!response.ok) throw new Error(text)
  return text
}

function restOf({ rest }: Daemon): string {
  return `http://127.0.0.1:${rest.split('/').at(-1)}`
}

/** @param content.removable pins that the collecting member holds */
function clientsAt(member: Daemon, content: { readonly leaf: Cid; readonly removable: Cid[]; readonly source: TestKubo }) {
  const api = `${member.proxy}/api/v0`
  return {
    'upload at 9095': () => post(`${api}/add`, randomBytes(blockBytes)),
    'upload at 9094': () => post(`${restOf(member)}/add?stream-channels=false`, randomBytes(blockBytes)),
    'pin/add': async () => {
      const { Hash } = JSON.parse(await post(`${content.source.url}/api/v0/add?pin=false`, randomBytes(blockBytes)))
      await post(`${api}/pin/add?arg=${Hash}`)
    },
    'pin/rm': () => post(`${api}/pin/rm?arg=${content.removable.pop() ?? assert.fail('no pin is left to remove')}`),
    cat: () => post(`${api}/cat?arg=${content.leaf}`),
    'health/ready': async () => assert.ok((await fetch(`${restOf(member)}/health/ready`)).ok, 'not ready'),
    health: async () => {
      const codes = (await member.client.overview()).problemDetails?.map(({ code }) => code) ?? []
      assert.ok(codes.length === 0, codes.join())
    }
  }
}

async function repeat(client: string, call: () => Promise<unknown>, signal: AbortSignal): Promise<readonly Sample[]> {
  const samples: Sample[] = []
  for (await sleep(Math.random() * pauseMs); !signal.aborted; await sleep(pauseMs)) {
    const startMs = performance.now()
    const failure = await call().then(
      () => ({}),
      error => ({ error: messageOf(error).slice(0, 60) })
    )
    samples.push({ client, startMs, ms: Math.round(performance.now() - startMs), ...failure })
  }
  return samples
}

function printTable(samples: readonly Sample[], { startMs, endMs }: { readonly startMs: number; readonly endMs: number }): void {
  const head = ['', 'median before', 'calls meanwhile', 'median', 'longest', 'failures']
  const table = new Table({ head, style: { head: [], border: [], compact: true } })
  for (const [client, all] of Map.groupBy(samples, sample => sample.client)) {
    const before = all.filter(sample => sample.startMs + sample.ms < startMs).map(({ ms }) => ms)
    const during = all.filter(sample => sample.startMs + sample.ms >= startMs && sample.startMs < endMs)
    const times = during.map(({ ms }) => ms)
    const errors = Map.groupBy(
      during.flatMap(({ error }) => error ?? []),
      String
    )
    const failures = Array.from(errors, ([error, { length }]) => `${length} × ${error}`).join('\n')
    table.push([client, `${median(before)} ms`, during.length, `${median(times)} ms`, `${Math.max(...times)} ms`, failures])
  }
  console.log(table.toString())
}

async function measure(): Promise<void> {
  await using opened = new AsyncDisposableStack()
  opened.defer(() => rmSync(folder, { recursive: true, force: true }))
  if (!existsSync(join(folder, 'filled.json'))) await fill()
  const { roots, leaf }: Filled = JSON.parse(readFileSync(join(folder, 'filled.json'), 'utf8'))
  const kubos = [opened.use(await TestKubo.start()), opened.use(await TestKubo.start()), opened.use(await filledKubo())] as const
  const source = opened.use(await TestKubo.start())
  for (const kubo of kubos) await kubo.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${source.swarm}/p2p/${source.id}`)
  const daemons = opened.use(await Daemons.open({ peers: kubos.length }))
  const start = async (number: 0 | 1 | 2): Promise<Daemon> => {
    const daemon = await daemons.start(number, {
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubos[number].address,
      CLUSTER_MDNSINTERVAL: '0s',
      CLUSTER_REPLICATIONFACTORMIN: '2',
      CLUSTER_REPLICATIONFACTORMAX: '2',
      CLUSTER_FLOTILLA_AUTOGC: 'true',
      // The client that removes pins would pause the collection.
      CLUSTER_FLOTILLA_MASSREMOVALTHRESHOLD: '-1'
    })
    await daemon.process.logs('ready')
    return daemon
  }
  const other = await start(0)
  await other.client.pauseAutoGc()
  const members = [other, await start(1), await start(2)] as const
  const [, , collecting] = members
  await settled(members)
  const userAllocations = [(await collecting.client.id()).id]
  await inParallel(roots, cid => other.client.pin(cid, { replicationMin: 1, replicationMax: 1, userAllocations }), { concurrency: 20 })
  const removable: Cid[] = []
  const addRemovable = async (content: Uint8Array<ArrayBuffer>) =>
    removable.push(JSON.parse(await post(`${collecting.proxy}/api/v0/add`, content)).Hash)
  const contents = Array.from({ length: 60 + blocks / 2_000 }, () => randomBytes(blockBytes))
  await inParallel(contents, addRemovable, { concurrency: 10 })
  await settled(members)

  const stop = new AbortController()
  const running = Object.entries({ collecting, other }).flatMap(([name, member]) =>
    Object.entries(clientsAt(member, { leaf, removable, source })).map(([call, run]) => repeat(`${name}: ${call}`, run, stop.signal))
  )
  await sleep(quietMs)
  await other.client.resumeAutoGc()
  const outcome = JSON.parse(await collecting.process.says('"msg":"garbage collected"', hourMs))
  const endMs = performance.now()
  stop.abort()
  console.log(`${blocks} blocks, ${roots.length} pins of ${blocksPerPin} each:`, outcome)
  console.log(`peak memory: Kubo ${memoryMiB(kubos[2].pid, 'VmHWM')} MiB, peer ${memoryMiB(collecting.process.pid, 'VmHWM')} MiB`)
  printTable((await Promise.all(running)).flat(), { startMs: endMs - outcome.tookMs, endMs })
}

await (process.argv[2] === 'fill' ? fill() : measure())
