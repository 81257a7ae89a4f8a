/**
 * `npm run bench -- block-index`: a daemon builds the block index of one large pin in a real Kubo. It shows the time, the bytes on disk, the
 * daemon's memory on the way, commits beside the build, lookups through the gateway, and how soon the blocks are refused after an unpin.
 *
 * Environment: KUBO_BIN; BLOCKS (default 1000000); FOLDER, which keeps the filled repositories for the next run.
 */
import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { createWriteStream, existsSync, readFileSync } from 'node:fs'
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { encode as encodeNode } from '@ipld/dag-pb'
import { encode, Tagged } from 'cborg'
import Table from 'cli-table3'
import { varint } from 'multiformats'
import { CID } from 'multiformats/cid'
import { cidFromBytes, parseCid } from '../src/text/codec.ts'
import type { Cid } from '../src/types.ts'
import { inline } from '../test/support/cids.ts'
import { Daemons } from '../test/support/daemons.ts'
import { kuboProgram, TestKubo } from '../test/support/kubo.ts'
import { until } from '../test/support/until.ts'
import { cpuMs, median, memoryMiB, settled } from './processes.ts'

const blocks = Number(process.env.BLOCKS ?? 1_000_000)
const linksMax = 1_000
const lookups = 500
const [raw, dagPb] = [0x55, 0x70]
const hourMs = 3_600_000

const leafOf = (number: number) => Buffer.from(`block ${number}`)
const cidOf = (codec: number, block: Uint8Array) => Buffer.concat([Uint8Array.of(1, codec, 0x12, 0x20), hash('sha256', block, 'buffer')])
const nodeOf = (cids: readonly Uint8Array[]) => encodeNode({ Links: cids.map(cid => ({ Hash: CID.decode(cid) })) })

function section(...parts: readonly Uint8Array[]): Buffer {
  const length = parts.reduce((sum, part) => sum + part.length, 0)
  return Buffer.concat([varint.encodeTo(length, new Uint8Array(varint.encodingLength(length))), ...parts])
}

/** Each node of the middle level, with the CAR sections of its leaves. */
function* nodes(): Iterable<{ readonly node: Uint8Array; readonly leaves: Buffer }> {
  for (let first = 0; first < blocks; first += linksMax) {
    const leaves = Array.from({ length: Math.min(linksMax, blocks - first) }, (_, at) => leafOf(first + at))
    const cids = leaves.map(leaf => cidOf(raw, leaf))
    yield { node: nodeOf(cids), leaves: Buffer.concat(leaves.map((leaf, at) => section(cids[at] ?? leaf, leaf))) }
  }
}

/** Makes a repository with one pinned tree, unless it is there. @returns its root */
async function fill(folder: string): Promise<Cid> {
  const [marker, car] = [join(folder, 'root'), `${folder}.car`]
  if (existsSync(marker)) return parseCid(await readFile(marker, 'utf8'))
  console.log(`importing ${blocks} blocks …`)
  const program = await kuboProgram()
  const ipfs = (...words: string[]) => execFileSync(program, words, { env: { ...process.env, IPFS_PATH: folder } })
  await rm(folder, { recursive: true, force: true })
  ipfs('init', '--profile', 'test,pebbleds')
  const top = nodeOf(Array.from(nodes(), ({ node }) => cidOf(dagPb, node)))
  const root = cidOf(dagPb, top)
  const header = encode({ roots: [new Tagged(42, Buffer.concat([Uint8Array.of(0), root]))], version: 1 })
  await pipeline(function* () {
    yield Buffer.concat([section(header), section(root, top)])
    for (const { node, leaves } of nodes()) yield Buffer.concat([section(cidOf(dagPb, node), node), leaves])
  }, createWriteStream(car))
  ipfs('dag', 'import', car)
  await rm(car)
  await writeFile(marker, cidFromBytes(root))
  return cidFromBytes(root)
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return performance.now() - startMs
}

async function statusOf(gateway: string, number: number): Promise<number> {
  const response = await fetch(`http://${gateway}/ipfs/${cidFromBytes(cidOf(raw, leafOf(number)))}?format=raw`)
  await response.arrayBuffer()
  return response.status
}

/** The median time of a request for a block that nobody has asked for. */
async function lookupMs(gateway: string, { first, status }: { readonly first: number; readonly status: number }): Promise<string> {
  const times: number[] = []
  for (let at = 0; at < lookups; at++) {
    const number = first + Math.floor((at * blocks) / lookups)
    const ask = async () => {
      const found = await statusOf(gateway, number)
      if (found !== status) throw new Error(`block ${number} has the status ${found}, not ${status}`)
    }
    times.push(await timed(ask))
  }
  return `${median(times).toFixed(2)} ms`
}

async function folderBytes(folder: string): Promise<number> {
  const sizes = (await readdir(folder)).map(async file => (await stat(join(folder, file)).catch(() => undefined))?.size ?? 0)
  return (await Promise.all(sizes)).reduce((sum, size) => sum + size, 0)
}

/** Without the files that LevelDB maps, which the system can take back. */
function anonymousMiB(pid: number): number {
  return Math.round(Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1_024)
}

function spread(times: readonly number[]): string {
  const sorted = times.toSorted((a, b) => a - b)
  const at = (share: number) => sorted[Math.ceil(share * sorted.length) - 1]?.toFixed(1)
  return `median ${at(0.5)}, p99 ${at(0.99)}, longest ${at(1)} ms`
}

await using opened = new AsyncDisposableStack()
const base = process.env.FOLDER ?? opened.adopt(await mkdtemp(join(tmpdir(), 'flotilla-bench-')), path => rm(path, { recursive: true }))
const repository = join(base, `kubo-${blocks}`)
const root = await fill(repository)
const kubo = opened.use(await TestKubo.start({ like: { folder: repository } }))
const daemons = opened.use(await Daemons.open({ peers: 1 }))
const variables = { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address, CLUSTER_MDNSINTERVAL: '0s', CLUSTER_GATEWAY_PINNEDONLY: 'true' }
const daemon = await daemons.start(0, variables, { gateway: `/ip4/127.0.0.1/tcp/${kubo.gateway}` })
await daemon.process.logs('ready')
const { client, gateway } = daemon
const { pid } = daemon.process
const progress = async () => (await client.overview()).peers[0]?.blockIndex

/** Renames a small pin twenty times a second, for as long as `goesOn` says. @returns the time of each commit */
async function commits(goesOn: (count: number) => boolean | Promise<boolean>): Promise<number[]> {
  const times: number[] = []
  for (; await goesOn(times.length); await sleep(50))
    times.push(await timed(() => client.pin(inline('probe'), { name: `${times.length}` })))
  return times
}

await commits(count => count < 50)
const quiet = await commits(count => count < 200)
const before = { cpuMs: cpuMs([pid]), kuboMs: cpuMs([kubo.pid]), anonymous: anonymousMiB(pid), all: memoryMiB(pid) }
const memory: string[] = []
let beside: number[] = []
console.log('indexing …')
const buildMs = await timed(async () => {
  await client.pin(root)
  beside = await commits(async count => {
    const indexed = count % 4 === 0 ? ((await progress())?.blocks ?? 0) : 0
    while (indexed >= ((memory.length + 1) * blocks) / 5 && memory.length < 5) memory.push(`${anonymousMiB(pid)} (${memoryMiB(pid)})`)
    return indexed < blocks
  })
})
await until('the index is current', async () => (await progress())?.indexed === 2, hourMs)
const used = { cpuMs: cpuMs([pid]) - before.cpuMs, kuboMs: cpuMs([kubo.pid]) - before.kuboMs, peak: memoryMiB(pid, 'VmHWM') }
await settled([pid], 60_000)
const bytes = await folderBytes(join(daemons.folderOf(0), 'data', 'block-index'))
const seconds = (ms: number) => `${(ms / 1_000).toFixed(1)} s`
const table = new Table({ head: [`${blocks} blocks`, ''], style: { head: [], border: [], compact: true } })
table.push(
  ['build', `${seconds(buildMs)}; CPU: peer ${seconds(used.cpuMs)}, Kubo ${seconds(used.kuboMs)}`],
  ['on disk', `${(bytes / 2 ** 20).toFixed(1)} MiB, ${Math.round(bytes / blocks)} bytes a block`],
  ['MiB before, and after each fifth (with mapped files)', `${before.anonymous} (${before.all}); ${memory.join(', ')}`],
  ['peak with mapped files', `${used.peak} MiB`],
  ['commits before', spread(quiet)],
  ['commits during the build', spread(beside)]
)
try {
  await lookupMs(gateway, { first: 0, status: 200 })
  table.push(["a block from Kubo's gateway", await lookupMs(`127.0.0.1:${kubo.gateway}`, { first: 1, status: 200 })])
  table.push(['a block through the peer, with its lookup', await lookupMs(gateway, { first: 2, status: 200 })])
  table.push(['a foreign CID', await lookupMs(gateway, { first: blocks, status: 403 })])
  await statusOf(gateway, 0)
  const refusedMs = await timed(async () => {
    await client.unpin(root)
    await until('the block is refused', async () => (await statusOf(gateway, 0)) !== 200)
  })
  table.push(['from the unpin until a block is refused', `${refusedMs.toFixed(0)} ms`])
  const cleanMs = await timed(() => until('the rows are removed', async () => (await progress())?.blocks === 1, hourMs))
  table.push(['until its rows are removed', seconds(cleanMs)])
} finally {
  console.log(table.toString())
}
