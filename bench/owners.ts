/**
 * `npm run bench -- owners [COMMIT]`: latency of a page of one owner among many, and the rates of pins and unpins beside an earlier commit in
 * the same run: three peers each. All tokens share one more pin, their newest. The Kubos are stopped, so pins are agreed, and wait.
 *
 * Neither side gains from the order: both clusters are started anew after the fill, they take turns, and each measurement begins when all
 * peers are idle. The processor time of a change is that of all three peers until they are idle again, so it includes deferred work.
 *
 * Environment: KUBO_BIN; PINS (default 1000000); TOKENS (default 1000); LARGE, how many of the pins belong to one further token (default 0);
 * ROUNDS (default 4); PIN_SECONDS of pinning in each measurement (default 1.5); CASES (default `rates,pages`);
 * KEEP, a folder that keeps the filled clusters for later runs.
 */
import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, mkdtempDisposable, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import Table from 'cli-table3'
import { ensureKubo } from '../cli/up/kubo-binary.ts'
import { FlotillaClient } from '../src/client/node-client.ts'
import { type PinRequest, withRequests } from '../src/pin-requests.ts'
import { batches } from '../src/runtime/batches.ts'
import { type Cid, type Pin, pinOrders, type WishedChange } from '../src/types.ts'
import { testCid } from '../test/support/cids.ts'
import { LocalCluster } from '../test/support/local-cluster.ts'
import { examplePin } from '../test/support/pins.ts'
import { streamOf } from '../test/support/stream.ts'
import { Caller } from './caller.ts'
import { cpuMs, median, memoryMiB, settled } from './processes.ts'
import { packageOf, pidIn } from './systems.ts'

const pins = Number(process.env.PINS ?? 1_000_000)
const tokens = Number(process.env.TOKENS ?? 1_000)
const large = Number(process.env.LARGE ?? 0)
const rounds = Number(process.env.ROUNDS ?? 4)
const pinningMs = 1_000 * Number(process.env.PIN_SECONDS ?? 1.5)
const cases = (process.env.CASES ?? 'rates,pages').split(',')
const clients = 64
const batchLines = 1_000
/** Owners that are asked for each order. With 400 tokens or more, no first page finds its owner in a cache. */
const samples = 50
/** Within this time after a mass removal, the peers begin to count it in the trash. */
const recountMs = 2_000
const idleLimitMs = 1_200_000
/** Of one core, for all peers together. With a million pins and no Kubos, the leader of each version keeps using about an eighth. */
const idleShare = 0.4
const everywhere = { replicationMin: -1, replicationMax: -1 }
const startMs = Date.now() - pins - 60_000

interface Filled {
  readonly basePort: number
  /** By the number of the token. */
  readonly secrets: readonly string[]
}

interface System extends AsyncDisposable, Pick<Filled, 'secrets'> {
  readonly name: string
  readonly cluster: LocalCluster
}

/** The first token has no limits, and the second has. The last one is the large owner, if there is one. */
const ownerOf = (number: number) => `owner-${number}`
const smallOwners = large > 0 ? tokens - 1 : tokens

function requestOf(owner: number, number: number): PinRequest {
  const user = ownerOf(owner)
  const name = `${user}/${(Math.imul(number, 2_654_435_761) >>> 0).toString(36)}.jpg`
  const key = (number * tokens + owner).toString(16).padStart(16, '0')
  return { key, user, name, created: startMs + number, meta: {}, origins: [], isPlain: true, ...everywhere }
}

async function* filling(): AsyncIterable<Pin> {
  const pinOf = (number: number, requests: readonly PinRequest[]) =>
    withRequests({ ...examplePin, cid: testCid(`owners ${number}`), allocations: [], version: 0 }, requests)
  for (let number = 0, small = 0; number < pins; number++) {
    const isLarge = Math.floor(((number + 1) * large) / pins) > Math.floor((number * large) / pins)
    yield pinOf(number, [requestOf(isLarge ? tokens - 1 : small++ % smallOwners, number)])
  }
  const ofAll = Array.from({ length: tokens }, (_, owner) => requestOf(owner, pins))
  yield pinOf(pins, ofAll)
}

/** Starts a cluster without its Kubos. Disposing of it keeps the folder. */
async function started(options: Parameters<typeof LocalCluster.start>[0]): Promise<AsyncDisposable & { readonly cluster: LocalCluster }> {
  const cluster = await LocalCluster.start(options)
  for (const { kuboDir } of cluster.peers) process.kill(pidIn(join(kuboDir, 'pid')), 'SIGKILL')
  return { cluster, [Symbol.asyncDispose]: async () => void (await cluster.stop()) }
}

const pidsOf = ({ peers }: LocalCluster) => peers.map(({ pid }) => pid)

async function idle(pids: readonly number[]): Promise<void> {
  if (!(await settled(pids, idleLimitMs, { share: idleShare }))) throw new Error(`the peers are still busy after ${idleLimitMs / 1_000} s`)
}

async function fill(name: string, program: string, dir: string): Promise<Filled> {
  await rm(dir, { recursive: true, force: true })
  await mkdir(dir, { recursive: true })
  await using running = await started({ program, dir })
  const { cluster } = running
  await using client = cluster.client(await cluster.leader())
  const began = performance.now()
  let printed = 0
  for await (const { pins: done } of client.importPins(filling())) {
    if (done - printed < pins / 5) continue
    console.log(`${name}: ${done} pins after ${Math.round((performance.now() - began) / 1_000)} s`)
    printed = done
  }
  const secrets: string[] = []
  for (let number = 0; number < tokens; number++) {
    const limits = number === 1 ? { pinsMax: 1e9 } : {}
    const { token } = await client.addToken(ownerOf(number), { prefix: `${ownerOf(number)}/`, ...limits })
    secrets.push(token.reveal())
  }
  await idle(pidsOf(cluster))
  return { basePort: cluster.basePort, secrets }
}

/** Fills a cluster, unless `folder` has it from an earlier run. */
async function prepared(folder: string, commit?: string): Promise<AsyncDisposable & { start(): Promise<System> }> {
  await using opened = new AsyncDisposableStack()
  const name = commit ?? 'flotilla'
  const { program } = opened.use(await packageOf(commit))
  const dir = join(folder, `${encodeURIComponent(name)}-${pins}-${tokens}-${large}`)
  const note = `${dir}.json`
  if (!existsSync(note)) await writeFile(note, JSON.stringify(await fill(name, program, dir)), { mode: 0o600 })
  const { basePort, secrets }: Filled = JSON.parse(await readFile(note, 'utf8'))
  const owned = opened.move()
  return {
    start: async () => ({ name, secrets, ...(await started({ program, dir, basePort })) }),
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}

/** Milliseconds of the first three pages of these owners in every order, as the owner asks for them or as an operator does. */
async function pageTimes({ cluster, secrets }: System, ownersFor: (turn: number) => readonly number[], isOperator: boolean) {
  const [first, later]: [number[], number[]] = [[], []]
  for (const [turn, order] of pinOrders.entries()) {
    for (const owner of ownersFor(turn)) {
      const headers: Record<string, string> = isOperator ? {} : { authorization: `Bearer ${secrets[owner]}` }
      const url = `${cluster.peer(0).rest}/pins/page?order=${order}${isOperator ? `&owner=${ownerOf(owner)}` : ''}`
      for (let page = 0, cursor: string | null = ''; page < 3 && cursor !== null; page++) {
        const began = performance.now()
        const answer: Response = await fetch(`${url}&cursor=${cursor}`, { headers })
        const text = await answer.text()
        ;(page === 0 ? first : later).push(performance.now() - began)
        if (!answer.ok) throw new Error(`${url}: ${answer.status} ${text}`)
        const found: { pins: { name: string }[]; next: string | null } = JSON.parse(text)
        if (found.pins.length === 0 || found.pins.some(({ name }) => !name.startsWith(`${ownerOf(owner)}/`)))
          throw new Error(`${url}: not a page of ${ownerOf(owner)}`)
        cursor = found.next
      }
    }
  }
  return { first, later }
}

/** Each returns the number of its changes. `unpin` removes what `pin` has made. */
type Load = Readonly<Record<'pin' | 'unpin', () => Promise<number>>>

const run = randomUUID()
let made = 0
const newCid = () => testCid(`${run} ${made++}`)

function singleLoad(rest: string, secret: string | undefined): Load {
  const { host, port } = new URL(rest)
  const head = `HTTP/1.1\r\nHost: ${host}\r\n${secret ? `Authorization: Bearer ${secret}\r\n` : ''}Content-Length: 0\r\n\r\n`
  const send = async (next: () => string | undefined) => {
    let calls = 0
    const client = async () => {
      using caller = await Caller.open(Number(port))
      for (let line = next(); line !== undefined; line = next(), calls++) await caller.call(`${line} ${head}`)
    }
    await Promise.all(Array.from({ length: clients }, client))
    return calls
  }
  const cids: Cid[] = []
  return {
    pin() {
      const endMs = performance.now() + pinningMs
      return send(() => {
        if (performance.now() > endMs) return undefined
        cids.push(newCid())
        return `POST /pins/${cids.at(-1)}?name=new-${made}&replication=-1`
      })
    },
    unpin: () => send(() => (cids.length > 0 ? `DELETE /pins/${cids.pop()}` : undefined))
  }
}

function batchLoad(rest: string, secret: string | undefined): Load {
  const change = async (changes: readonly WishedChange[]) => {
    await using client = new FlotillaClient({ address: rest, ...(secret && { token: secret }) })
    for await (const { isDone, error } of client.changePins(streamOf(changes))) if (!isDone) throw new Error(error)
  }
  const cids: Cid[] = []
  return {
    async pin() {
      for (const endMs = performance.now() + pinningMs; performance.now() < endMs; ) {
        const some = Array.from({ length: batchLines }, newCid)
        await change(some.map((cid, at) => ({ cid, options: { name: `new-${made}-${at}`, ...everywhere } })))
        cids.push(...some)
      }
      return cids.length
    },
    async unpin() {
      for await (const some of batches(cids, batchLines)) await change(some.map(cid => ({ cid, options: null })))
      return cids.length
    }
  }
}

interface Measured {
  readonly perSecond: number
  /** Microseconds of processor time for each change. */
  readonly cpuUs: number
}

/** Ends when all peers are idle again. */
async function measured({ cluster }: System, load: Load, change: keyof Load): Promise<Measured> {
  const [cpuBefore, began] = [cpuMs(pidsOf(cluster)), performance.now()]
  const count = await load[change]()
  const perSecond = (1_000 * count) / (performance.now() - began)
  if (change === 'unpin') await sleep(recountMs)
  await idle(allPids)
  return { perSecond, cpuUs: (1_000 * (cpuMs(pidsOf(cluster)) - cpuBefore)) / count }
}

function percentile(times: readonly number[], share: number): string {
  return times.toSorted((one, other) => one - other)[Math.ceil(share * times.length) - 1]?.toFixed(1) ?? '-'
}

process.env.KUBO_BIN = await ensureKubo({ say: line => console.log(line) })
const [commit] = process.argv.slice(2)
await using scratch = await mkdtempDisposable(join(tmpdir(), 'flotilla-owners-'))
const folder = resolve(process.env.KEEP ?? scratch.path)
await using ownFolder = await prepared(folder)
await using earlierFolder = commit === undefined ? undefined : await prepared(folder, commit)
await using own = await ownFolder.start()
await using earlier = await earlierFolder?.start()
const systems = [own, earlier].filter(system => system !== undefined)
const allPids = systems.flatMap(({ cluster }) => pidsOf(cluster))
console.log('waiting until the peers have compared their pins with Kubo, and counted the copies')
await idle(allPids)
const style = { head: [], border: [] }

async function printRates(): Promise<void> {
  const names = systems.map(({ name }) => name)
  const rates = new Table({ head: ['a second', ...names, ...(earlier ? ['ratio'] : []), ...names.map(name => `µs, ${name}`)], style })
  const callers = { operator: undefined, token: 0, 'token with a limit': 1 }
  const changes = ['pin', 'unpin'] as const
  for (const [way, loadOf] of Object.entries({ [`${clients} clients`]: singleLoad, batches: batchLoad })) {
    for (const [caller, token] of Object.entries(callers)) {
      console.log(`measuring: ${caller}, ${way}`)
      const found = new Map(systems.map(system => [system, { pin: [] as Measured[], unpin: [] as Measured[] }]))
      // In turns, so that a slow moment of the machine affects both. The first round warms up.
      for (let round = 0; round <= rounds; round++) {
        for (const system of round % 2 === 0 ? systems : systems.toReversed()) {
          const { rest } = system.cluster.peer(await system.cluster.leader())
          const load = loadOf(rest, token === undefined ? undefined : system.secrets[token])
          for (const change of changes) {
            const one = await measured(system, load, change)
            if (round > 0) found.get(system)?.[change].push(one)
          }
        }
      }
      for (const change of changes) {
        const medians = (figure: keyof Measured) => [...found.values()].map(all => Math.round(median(all[change].map(one => one[figure]))))
        const [now = 0, before] = medians('perSecond')
        rates.push([
          `${change}, ${caller}, ${way}`,
          ...medians('perSecond'),
          ...(before ? [(now / before).toFixed(2)] : []),
          ...medians('cpuUs')
        ])
      }
    }
  }
  console.log(rates.toString())
}

async function printPages(): Promise<void> {
  const pages = new Table({ head: [`page of one owner, ${pins} pins, ${tokens} tokens`, 'p50, ms', 'p99, ms'], style })
  const sampled = (turn: number) => Array.from({ length: samples }, (_, at) => (turn * samples + at) % smallOwners)
  const readers = [
    { label: 'by the owner', system: own, owners: sampled, isOperator: false },
    { label: 'by owner=', system: own, owners: (turn: number) => sampled(turn + pinOrders.length), isOperator: true },
    ...(large > 0
      ? [{ label: `by an owner of ${large} pins`, system: own, owners: () => Array(5).fill(tokens - 1), isOperator: false }]
      : []),
    ...(earlier
      ? [
          {
            label: `by the owner, ${earlier.name}`,
            system: earlier,
            owners: (turn: number) => sampled(turn).slice(0, 5),
            isOperator: false
          }
        ]
      : [])
  ]
  for (const { label, system, owners, isOperator } of readers) {
    await idle(allPids)
    for (const [which, times] of Object.entries(await pageTimes(system, owners, isOperator)))
      pages.push([`${label}, ${which}`, percentile(times, 0.5), percentile(times, 0.99)])
  }
  console.log(pages.toString())
  console.log(`most memory of the peer that was asked: ${Math.round(memoryMiB(own.cluster.peer(0).pid, 'VmHWM'))} MiB`)
}

// The rates come first, because a page may make a peer build its search index, which every later change updates.
if (cases.includes('rates')) await printRates()
if (cases.includes('pages')) await printPages()
