/**
 * `npm run bench:finding`: how long a page of pins takes, and a search for a part of a name, among so many pins in one store. Each figure is also
 * shown as a share of the time in which the same store lists all pins once, measured in the same run.
 *
 * Environment: PINS (default 1000000); FOLDER, which keeps the store for the next run; ROUNDS (default 21).
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import Table from 'cli-table3'
import { PinFinder } from '../cluster/features/search/pin-finder.ts'
import { SearchIndex } from '../cluster/features/search/search-index.ts'
import { openStore } from '../cluster/state/open-store.ts'
import { writesFor } from '../cluster/state/pin-rows.ts'
import { recordOf } from '../cluster/state/record.ts'
import { emptySummary, writeSummary } from '../cluster/state/summary.ts'
import type { PeerId, Pin } from '../src/types.ts'
import { testCid } from '../test/support/cids.ts'
import { examplePin } from '../test/support/pins.ts'
import { PinsetWorld } from '../test/support/pinset-world.ts'
import { median, memoryMiB } from './processes.ts'

const pins = Number(process.env.PINS ?? 1_000_000)
const rounds = Number(process.env.ROUNDS ?? 21)
const folder = process.env.FOLDER
const limit = 50
const batchPins = 2_000
const kinds = ['seed-catalogue', 'field-recordings', 'Letters', 'harbour', 'minutes', 'herbarium']
const holders = ['12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN', '12D3KooWHdNTvK5F1XCBBGm3Xt6vZ6aPHZ4XFzXqgYsKZ5pd6aJq']

/** A number from a number, always the same. */
function mixed(seed: number): number {
  let n = Math.imul(seed ^ 0x9e3779b9, 0x45d9f3b)
  n = Math.imul(n ^ (n >>> 16), 0x45d9f3b)
  return (n ^ (n >>> 16)) >>> 0
}

function pinOf(index: number): Pin {
  const n = mixed(index)
  return {
    ...examplePin,
    cid: testCid(index),
    name: `${kinds[n % kinds.length]}/${1900 + ((n >>> 4) % 120)}/${String(mixed(n) % 1_000_000).padStart(6, '0')}.jpg`,
    timestamp: 1_700_000_000_000 + index * 37_411,
    metadata: n % 10 === 0 ? { owner: n % 1_000 === 0 ? 'ines' : 'jonas' } : {},
    allocations: [holders[n % 2] as PeerId],
    replicationMin: 1,
    replicationMax: 1
  }
}

/** Writes the rows as applied entries would, without a log. */
async function fill(): Promise<void> {
  const { current } = world.state
  for (let at = 0; at < pins; at += batchPins) {
    const writes = Array.from({ length: Math.min(batchPins, pins - at) }, (_, offset) => {
      const { pin, cid, bytes } = recordOf(pinOf(at + offset))
      return writesFor({ cid: pin.cid, cidBytes: cid, before: undefined, after: pin, record: bytes, index: 1 })
    })
    await world.store.write(current.writes(writes.flat()), { sync: false })
  }
  await world.store.write(current.writes(writeSummary({ ...emptySummary, count: pins, index: 1 })), { sync: true })
  await world.pinset.start()
}

const place = folder ?? (await mkdtemp(join(tmpdir(), 'flotilla-finding-')))
const world = new PinsetWorld(place)
await world.start(await openStore(join(place, 'data'), { engine: 'auto' }))
if (world.pinset.count < pins) await fill()
const rss = () => {
  globalThis.gc?.()
  return memoryMiB(process.pid)
}

async function timed(work: (round: number) => Promise<unknown>, times = rounds): Promise<number> {
  const all: number[] = []
  for (let round = 0; round < times; round++) {
    const began = performance.now()
    await work(round)
    all.push(performance.now() - began)
  }
  return median(all)
}

const listMs = await timed(async () => {
  for await (const _ of world.pinset.list());
}, 1)
const before = rss()
const index = new SearchIndex({ pinset: world.pinset })
const subscription = index.start()
const finder = new PinFinder({ state: world.state, pinset: world.pinset, index })
const order = { isByName: false, isReverse: true, limit, indexKey: null }
const prepareMs = await timed(() => index.prepare(), 1)
const memory = rss() - before

let far: Uint8Array | null = null
for (let page = 1; page < 1_000; page++) far = (await finder.page({}, { ...order, indexKey: far })).next
const figures: [string, number][] = [
  ['page 1, newest first', await timed(() => finder.page({}, order))],
  ['page 1,000', await timed(() => finder.page({}, { ...order, indexKey: far }))],
  ['page 1 by name', await timed(() => finder.page({}, { ...order, isByName: true, isReverse: false }))]
]
const searches: readonly [string, (round: number) => object][] = [
  ['part of few names', round => ({ part: `${String(mixed(round) % 100_000).padStart(5, '0')}.J` })],
  ['part of some thousand names', round => ({ part: `/${String(mixed(round) % 1_000).padStart(3, '0')}` })],
  ['part of each sixth name', round => ({ part: 'letters'.slice(0, 3 + (round % 5)), after: round })],
  ['part of every name', round => ({ part: '.jpg', after: round })],
  ['one of a thousand by metadata', round => ({ metadata: { owner: 'ines' }, after: round })],
  ['half of them by holder', round => ({ peer: holders[0] as PeerId, after: round })]
]
for (const [what, criteria] of searches) {
  let total = 0
  const ms = await timed(async round => {
    const page = await finder.page(criteria(round), { ...order, isByName: round % 2 === 0 })
    total = page.total ?? Number.NaN
    if (page.pins.length < Math.min(limit, total)) console.log(`${what}: only ${page.pins.length} of ${total} on the page`)
  })
  figures.push([`${what} (${total})`, ms])
}
const growth = rss() - before
const table = new Table({ head: [`${pins} pins`, 'ms', 'share of a full list'], style: { head: [], border: [] } })
for (const [what, ms] of figures) table.push([what, ms.toFixed(1), `${((100 * ms) / listMs).toFixed(2)} %`])
table.push(
  ['full list', listMs.toFixed(0), '100 %'],
  ['making the index', prepareMs.toFixed(0), `${((100 * prepareMs) / listMs).toFixed(0)} %`]
)
console.log(table.toString())
console.log(
  `the index has ${(index.bytes / 2 ** 20).toFixed(1)} MiB; the process grew by ${memory} MiB, and by ${growth} MiB after the searches`
)
subscription[Symbol.dispose]()
await world.store[Symbol.asyncDispose]()
if (folder === undefined) await rm(place, { recursive: true, force: true })
