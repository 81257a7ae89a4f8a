/**
 * `npm run bench:owners [-- COMMIT]`: latency of a page of one owner among many, and the rates of pins and unpins beside an earlier commit in
 * the same run: three peers each. All tokens share one more pin, their newest. The Kubos are stopped, so pins are agreed, and wait.
 *
 * Environment: KUBO_BIN; PINS (default 1000000); TOKENS (default 1000); LARGE, how many of the pins belong to one further token (default 0);
 * ROUNDS (default 3); PIN_SECONDS of pinning in each measurement (default 1.5).
 */
import { join } from 'node:path'
import Table from 'cli-table3'
import { ensureKubo } from '../cli/up/kubo-binary.ts'
import { FlotillaClient } from '../src/client.ts'
import { type PinRequest, withRequests } from '../src/pin-requests.ts'
import { batches } from '../src/runtime/batches.ts'
import { type Cid, type Pin, pinOrders, type WishedChange } from '../src/types.ts'
import { testCid } from '../test/support/cids.ts'
import { LocalCluster } from '../test/support/local-cluster.ts'
import { examplePin } from '../test/support/pins.ts'
import { streamOf } from '../test/support/stream.ts'
import { Caller } from './caller.ts'
import { median, memoryMiB, settled } from './processes.ts'
import { packageOf, pidIn } from './systems.ts'

const pins = Number(process.env.PINS ?? 1_000_000)
const tokens = Number(process.env.TOKENS ?? 1_000)
const large = Number(process.env.LARGE ?? 0)
const rounds = Number(process.env.ROUNDS ?? 3)
const pinningMs = 1_000 * Number(process.env.PIN_SECONDS ?? 1.5)
const clients = 64
const batchLines = 1_000
/** Owners that are asked for each order. With 400 tokens or more, no first page finds its owner in a cache. */
const samples = 50
const everywhere = { replicationMin: -1, replicationMax: -1 }
const startMs = Date.now() - pins - 60_000

interface System extends AsyncDisposable {
  readonly name: string
  readonly cluster: LocalCluster
  /** By the number of the token. */
  readonly secrets: readonly string[]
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

async function filled(commit?: string): Promise<System> {
  await using opened = new AsyncDisposableStack()
  const name = commit ?? 'flotilla'
  const { program } = opened.use(await packageOf(commit))
  const cluster = opened.use(await LocalCluster.start({ program }))
  await using client = cluster.client(await cluster.leader())
  for (const { kuboDir } of cluster.peers) process.kill(pidIn(join(kuboDir, 'pid')), 'SIGKILL')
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
  await settled(
    cluster.peers.map(({ pid }) => pid),
    30_000
  )
  const owned = opened.move()
  return { name, cluster, secrets, [Symbol.asyncDispose]: () => owned.disposeAsync() }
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

interface Rates {
  readonly pin: number
  readonly unpin: number
}

let made = 0
const newCid = () => testCid(`new ${made++}`)
const perSecond = (count: number, beganMs: number) => (1_000 * count) / (performance.now() - beganMs)

async function singleRates(rest: string, secret: string | undefined): Promise<Rates> {
  const { host, port } = new URL(rest)
  const head = `HTTP/1.1\r\nHost: ${host}\r\n${secret ? `Authorization: Bearer ${secret}\r\n` : ''}Content-Length: 0\r\n\r\n`
  const rate = async (next: () => string | undefined) => {
    let calls = 0
    const began = performance.now()
    const client = async () => {
      using caller = await Caller.open(Number(port))
      for (let line = next(); line !== undefined; line = next(), calls++) await caller.call(`${line} ${head}`)
    }
    await Promise.all(Array.from({ length: clients }, client))
    return perSecond(calls, began)
  }
  const cids: Cid[] = []
  const endMs = performance.now() + pinningMs
  const pin = await rate(() => {
    if (performance.now() > endMs) return undefined
    cids.push(newCid())
    return `POST /pins/${cids.at(-1)}?name=new-${made}&replication=-1`
  })
  return { pin, unpin: await rate(() => (cids.length > 0 ? `DELETE /pins/${cids.pop()}` : undefined)) }
}

async function batchRates(rest: string, secret: string | undefined): Promise<Rates> {
  await using client = new FlotillaClient({ address: rest, ...(secret && { token: secret }) })
  const change = async (changes: readonly WishedChange[]) => {
    for await (const { isDone, error } of client.changePins(streamOf(changes))) if (!isDone) throw new Error(error)
  }
  const cids: Cid[] = []
  const began = performance.now()
  while (performance.now() - began < pinningMs) {
    const some = Array.from({ length: batchLines }, newCid)
    await change(some.map((cid, at) => ({ cid, options: { name: `new-${made}-${at}`, ...everywhere } })))
    cids.push(...some)
  }
  const pin = perSecond(cids.length, began)
  const unpinning = performance.now()
  for await (const some of batches(cids, batchLines)) await change(some.map(cid => ({ cid, options: null })))
  return { pin, unpin: perSecond(cids.length, unpinning) }
}

function percentile(times: readonly number[], share: number): string {
  return times.toSorted((one, other) => one - other)[Math.ceil(share * times.length) - 1]?.toFixed(1) ?? '-'
}

process.env.KUBO_BIN = await ensureKubo({ say: line => console.log(line) })
const [commit] = process.argv.slice(2)
await using own = await filled()
await using earlier = commit === undefined ? undefined : await filled(commit)
const systems = [own, earlier].filter(system => system !== undefined)
const style = { head: [], border: [] }

const pages = new Table({ head: [`page of one owner, ${pins} pins, ${tokens} tokens`, 'p50, ms', 'p99, ms'], style })
const sampled = (turn: number) => Array.from({ length: samples }, (_, at) => (turn * samples + at) % smallOwners)
const readers = [
  { label: 'by the owner', system: own, owners: sampled, isOperator: false },
  { label: 'by owner=', system: own, owners: (turn: number) => sampled(turn + pinOrders.length), isOperator: true },
  ...(large > 0
    ? [{ label: `by an owner of ${large} pins`, system: own, owners: () => Array(5).fill(tokens - 1), isOperator: false }]
    : []),
  ...(earlier
    ? [{ label: `by the owner, ${earlier.name}`, system: earlier, owners: (turn: number) => sampled(turn).slice(0, 5), isOperator: false }]
    : [])
]
for (const { label, system, owners, isOperator } of readers)
  for (const [which, times] of Object.entries(await pageTimes(system, owners, isOperator)))
    pages.push([`${label}, ${which}`, percentile(times, 0.5), percentile(times, 0.99)])
console.log(pages.toString())
console.log(`most memory of the peer that was asked: ${Math.round(memoryMiB(own.cluster.peer(0).pid, 'VmHWM'))} MiB`)

const rates = new Table({ head: ['a second', ...systems.map(({ name }) => name), ...(earlier ? ['ratio'] : [])], style })
const callers = { operator: undefined, token: 0, 'token with a limit': 1 }
for (const [way, measure] of Object.entries({ [`${clients} clients`]: singleRates, batches: batchRates })) {
  for (const [caller, token] of Object.entries(callers)) {
    console.log(`measuring: ${caller}, ${way}`)
    const found = new Map(systems.map(system => [system, [] as Rates[]]))
    // In turns, so that a slow moment of the machine affects both. The first round warms up.
    for (let round = 0; round <= rounds; round++) {
      for (const system of round % 2 === 0 ? systems : systems.toReversed()) {
        const { rest } = system.cluster.peer(await system.cluster.leader())
        const measured = await measure(rest, token === undefined ? undefined : system.secrets[token])
        if (round > 0) found.get(system)?.push(measured)
      }
    }
    for (const change of ['pin', 'unpin'] as const) {
      const medians = [...found.values()].map(all => median(all.map(one => one[change])))
      const [now = 0, before] = medians
      rates.push([`${change}, ${caller}, ${way}`, ...medians.map(Math.round), ...(before ? [(now / before).toFixed(2)] : [])])
    }
  }
}
console.log(rates.toString())
