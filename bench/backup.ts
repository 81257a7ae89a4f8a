/**
 * `npm run bench -- backup`: `flotilla backup create` beside `ipfs dag export` to a file, from one real Kubo behind one peer, by turns. Large and
 * small blocks go to a folder and to S3. Then a pin with ten times the small blocks shows that time is linear and memory bounded.
 * Times include the start of each program.
 *
 * Environment: KUBO_BIN; WEED_BIN, without which S3 is left out; BLOCKS of the largest pin (default 1000000); LARGE_MIB (default 1024);
 * ROUNDS (default 1); SHAPES (default large,small,many); RESTORE, those of them that are restored (default large,small); FOLDER, which
 * keeps the filled repository for the next run.
 */
import { execFile, execFileSync, spawn } from 'node:child_process'
import { hash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createWriteStream, existsSync } from 'node:fs'
import { mkdir, mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { promisify } from 'node:util'
import { encode as encodeNode } from '@ipld/dag-pb'
import Table from 'cli-table3'
import { CID } from 'multiformats/cid'
import { carHeader } from '../src/blocks/car.ts'
import { sectionHead } from '../src/blocks/sections.ts'
import { cidFromBytes } from '../src/text/codec.ts'
import type { Cid } from '../src/types.ts'
import { bin } from '../test/support/command.ts'
import { Daemons } from '../test/support/daemons.ts'
import { killOnExit } from '../test/support/kill-on-exit.ts'
import { kuboProgram, prepareTestKubo } from '../test/support/kubo.ts'
import { freePorts } from '../test/support/ports.ts'
import { Seaweed, withoutSeaweed } from '../test/support/seaweed.ts'
import { until } from '../test/support/until.ts'
import { cpuMs, median, settled } from './processes.ts'

const mostBlocks = Number(process.env.BLOCKS ?? 1_000_000)
const largeBlocks = Number(process.env.LARGE_MIB ?? 1_024) * 4
const rounds = Number(process.env.ROUNDS ?? 1)
const [smallBytes, largeBytes, linksMax] = [512, 256 << 10, 200]
const shapes = { large: largeBlocks, small: mostBlocks / 10, many: mostBlocks }
type Shape = keyof typeof shapes
const shapesIn = (list: string) => (Object.keys(shapes) as Shape[]).filter(shape => list.split(',').includes(shape))
const chosen = shapesIn(process.env.SHAPES ?? 'large,small,many')
const program = await kuboProgram()

interface Link {
  readonly Hash: CID
  readonly Tsize: number
}

/** The CAR sections of the three trees. The small one is the first tenth of the largest. */
function* sections(roots: Partial<Record<Shape, Cid>>): Iterable<Uint8Array> {
  const ready: Uint8Array[] = [carHeader()]
  const add = (codec: number, bytes: Uint8Array, below: readonly Link[] = []): Link => {
    const cid = Buffer.concat([Uint8Array.of(1, codec, 0x12, 0x20), hash('sha256', bytes, 'buffer')])
    ready.push(sectionHead({ cid: cidFromBytes(cid), bytes }), bytes)
    return { Hash: CID.decode(cid), Tsize: below.reduce((sum, { Tsize }) => sum + Tsize, bytes.length) }
  }
  const node = (Links: Link[]) => add(0x70, encodeNode({ Links }), Links)
  for (const [shape, bytes] of [['large', largeBytes] as const, ['many', smallBytes] as const]) {
    const nodes: Link[] = []
    for (let left = shapes[shape]; left > 0; left -= linksMax) {
      nodes.push(node(Array.from({ length: Math.min(left, linksMax) }, () => add(0x55, randomBytes(bytes)))))
      yield Buffer.concat(ready.splice(0))
    }
    roots[shape] = cidFromBytes(node(nodes).Hash.bytes)
    if (shape === 'many') roots.small = cidFromBytes(node(nodes.slice(0, Math.ceil(nodes.length / 10))).Hash.bytes)
  }
  yield* ready
}

function ipfs(repository: string, ...words: string[]): void {
  execFileSync(program, words, { env: { ...process.env, IPFS_PATH: repository } })
}

/** Pebble takes a million blocks in a minute; flatfs syncs a file for each. */
async function filled(repository: string): Promise<Record<Shape, Cid>> {
  const [marker, car] = [join(repository, 'roots.json'), `${repository}.car`]
  if (!existsSync(marker)) {
    console.log(`importing ${mostBlocks + largeBlocks} blocks …`)
    await rm(repository, { recursive: true, force: true })
    ipfs(repository, 'init', '--profile', 'test,pebbleds')
    const roots = {}
    await pipeline(sections(roots), createWriteStream(car))
    ipfs(repository, 'dag', 'import', '--pin-roots=false', car)
    await rm(car)
    ipfs(repository, 'pin', 'add', ...Object.values<Cid>(roots))
    await writeFile(marker, JSON.stringify(roots))
  }
  return JSON.parse(await readFile(marker, 'utf8'))
}

/** A Kubo on this repository, and one peer. */
async function startPeer(repository: string) {
  const [rpc, gateway, swarm] = await freePorts()
  await prepareTestKubo(program, repository, { rpc, gateway, swarm })
  const kubo = killOnExit(spawn(program, ['daemon'], { env: { ...process.env, IPFS_PATH: repository }, stdio: 'ignore' }))
  owned.defer(async () => void (kubo.kill() && (await once(kubo, 'exit'))))
  const daemons = owned.use(await Daemons.open({ peers: 1 }))
  const peer = await daemons.start(0, { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: `/ip4/127.0.0.1/tcp/${rpc}` })
  await peer.process.logs('ready')
  await until('the peer has its Kubo', async () => (await peer.client.overview()).peers[0]?.freeBytes != null)
  return { ...peer, pids: { kubo: kubo.pid ?? 0, peer: peer.process.pid ?? 0 } }
}

async function seconds(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return (performance.now() - startMs) / 1_000
}

/** With a sync at the end, as a backup has. */
async function exported(shape: Shape): Promise<number> {
  const path = join(scratch, 'export.car')
  await using file = await open(path, 'w')
  await rm(path)
  await settled(Object.values(source.pids), 60_000)
  return await seconds(async () => {
    const env = { ...process.env, IPFS_PATH: repository }
    const [code] = await once(
      spawn(program, ['dag', 'export', '--progress=false', roots[shape]], { env, stdio: ['ignore', file.fd, 'inherit'] }),
      'exit'
    )
    if (code !== 0) throw new Error(`ipfs dag export ended with ${code}`)
    await file.sync()
  })
}

/** The command, which gets the sizes of the heap as from `bin.js`, prints its own peak of memory and its CPU time when it ends. */
const probe = `import { readFileSync } from 'node:fs'
process.on('exit', () => console.error(readFileSync('/proc/self/status', 'utf8').match(/VmHWM:\\s+(\\d+)/)[1], process.cpuUsage().user + process.cpuUsage().system))`

async function backup({ rest, pids }: typeof source, ...words: string[]) {
  const env = { ...process.env, ...s3?.variables, XDG_CACHE_HOME: join(scratch, 'cache') }
  await settled(Object.values(pids), 60_000)
  const before = [cpuMs([pids.peer]), cpuMs([pids.kubo])] as const
  const running = promisify(execFile)(
    process.execPath,
    [
      '--min-semi-space-size=8',
      '--max-semi-space-size=8',
      '--import',
      `data:text/javascript,${encodeURIComponent(probe)}`,
      bin,
      'backup',
      ...words,
      '--json',
      '--host',
      rest
    ],
    { env }
  )
  const time = await seconds(() => running)
  const { stdout, stderr } = await running
  const [kiB = 0, cpuUs = 0] = (stderr.trim().split('\n').at(-1) ?? '').split(' ').map(Number)
  const { added_blocks, sent_blocks } = JSON.parse(stdout)
  const cpu = [cpuUs / 1_000, cpuMs([pids.peer]) - before[0], cpuMs([pids.kubo]) - before[1]].map(ms => (ms / 1_000).toFixed(1)).join(' + ')
  return { time, blocks: Number(added_blocks ?? sent_blocks), peakMiB: Math.round(kiB / 1_024), cpu }
}

await using owned = new AsyncDisposableStack()
const scratch = await mkdtemp(join(tmpdir(), 'bench-backup-'))
owned.defer(() => rm(scratch, { recursive: true, force: true }))
await mkdir(process.env.FOLDER ?? scratch, { recursive: true })
const repository = join(process.env.FOLDER ?? scratch, `kubo-${mostBlocks}-${largeBlocks}`)
const roots = await filled(repository)
if (withoutSeaweed) console.log(`S3 is left out. ${withoutSeaweed}`)
const s3 = withoutSeaweed ? undefined : owned.use(await Seaweed.start())
const source = await startPeer(repository)
for (const [name, cid] of Object.entries(roots)) {
  await source.client.pin(cid, { name })
  await Array.fromAsync(source.client.follow(cid))
}

const table = new Table({
  head: ['', 'blocks', 'seconds', 'dag export, s', 'ratio', 'peak MiB', 'CPU s: command + peer + Kubo'],
  style: { head: [], border: [] }
})
function show(label: string, runs: readonly (Awaited<ReturnType<typeof backup>> & { readonly anchor?: number })[]): number {
  const time = median(runs.map(({ time }) => time))
  const anchor = median(runs.flatMap(({ anchor }) => anchor ?? []))
  const ratio = median(runs.flatMap(({ anchor, time }) => (anchor === undefined ? [] : anchor / time)))
  const [shownAnchor, shownRatio] = [anchor, ratio].map(value => (Number.isNaN(value) ? '-' : value.toFixed(2)))
  const row = [
    label,
    runs[0]?.blocks,
    time.toFixed(2),
    shownAnchor,
    shownRatio,
    Math.max(...runs.map(({ peakMiB }) => peakMiB)),
    runs[0]?.cpu
  ]
  table.push(row)
  console.log(row.join('  '))
  return time
}

const times: Partial<Record<string, number>> = {}
for (const shape of chosen) {
  // Unmeasured, so that neither side reads a cold disk. The largest pin lies in the same files as the small one.
  await exported(shape === 'large' ? shape : 'small')
  const runs = []
  for (let round = 0; round < (shape === 'many' ? 1 : rounds); round++) {
    const anchor = await exported(shape)
    const onS3 = s3 && shape !== 'many' && { S3: `s3://${s3.bucket}/${shape}-${round}` }
    for (const [kind, target] of Object.entries({ folder: join(scratch, `${shape}-${round}`), ...onS3 }))
      runs.push({ kind, anchor, ...(await backup(source, 'create', target, '--prefix', shape)) })
  }
  for (const [kind, some] of Map.groupBy(runs, ({ kind }) => kind)) times[`${shape} ${kind}`] = show(`${shape} blocks, to ${kind}`, some)
  if (shape === 'many') show('the same, unchanged', [await backup(source, 'create', join(scratch, 'many-0'), '--prefix', shape)])
}

ipfs(join(scratch, 'empty'), 'init', '--profile', 'test,pebbleds')
const empty = await startPeer(join(scratch, 'empty'))
for (const shape of shapesIn(process.env.RESTORE ?? 'large,small').filter(shape => chosen.includes(shape)))
  show(`restore of ${shape}, pinned`, [await backup(empty, 'restore', join(scratch, `${shape}-0`))])
console.log(table.toString())
const { 'many folder': many, 'small folder': small } = times
if (many && small) console.log(`ten times the blocks take ${(many / small).toFixed(1)} times as long`)
