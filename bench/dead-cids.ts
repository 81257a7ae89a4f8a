/**
 * `npm run bench -- dead-cids`: how long the good pins of an imported list take to get three copies if other CIDs of the list exist nowhere,
 * beside a list of only the same number of good pins. Each list gets a new cluster, whose first Kubo has the content without pins.
 *
 * Environment: KUBO_BIN; PINS of the mixed list (default 2000); DEAD, their share (default 0.1); NAMED=1 gives the pins names, so that Kubo
 * cannot pin several in one call; ROUNDS (default 1); PROGRAM, the `flotilla` of another checkout.
 */

import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { openGate } from '../cluster/kubo/block-gate.ts'
import { Kubo } from '../cluster/kubo/kubo.ts'
import { bin } from '../test/support/command.ts'
import { blockOf } from '../test/support/dags.ts'
import { LocalCluster } from '../test/support/local-cluster.ts'
import { examplePin } from '../test/support/pins.ts'
import { median, settled } from './processes.ts'

const pins = Number(process.env.PINS ?? 2_000)
const deadPins = Math.round(pins * Number(process.env.DEAD ?? 0.1))
const goodPins = pins - deadPins
const rounds = Number(process.env.ROUNDS ?? 1)
const limitMs = 600_000

const ratios: number[] = []
for (let round = 1; round <= rounds; round++) {
  const [clean, mixed] = [await secondsWith(0), await secondsWith(deadPins)]
  ratios.push(mixed / clean)
  console.log(
    `round ${round}: ${goodPins} good pins take ${clean.toFixed(1)} s alone, and ${mixed.toFixed(1)} s among ${deadPins} dead CIDs`
  )
}
console.log(`ratio ${median(ratios).toFixed(2)} (goal: at most 1.5)`)

async function secondsWith(dead: number): Promise<number> {
  await using cluster = await LocalCluster.start({ program: process.env.PROGRAM ?? bin })
  await using opened = new AsyncDisposableStack()
  const limits = { requestTimeoutMs: limitMs, pinTimeoutMs: limitMs, unpinTimeoutMs: limitMs }
  const kubos = cluster.peers.map(({ kubo: api }) =>
    opened.use(new Kubo({ api, authorization: null, checksDisk: true, ...limits }, openGate))
  )
  const blocks = Array.from({ length: goodPins + dead }, () => blockOf(randomBytes(1_024)))
  const good = blocks.slice(dead)
  await kubos[0]?.batches.write(good, { purpose: 'restore' })
  // The order of random CIDs mixes the dead ones in.
  const cids = blocks.map(({ cid }) => cid).sort()
  const list = cids.map((cid, at) => ({ ...examplePin, cid, name: process.env.NAMED ? `pin ${at}` : '' }))
  await settled(
    cluster.peers.map(({ pid }) => pid),
    10_000
  )

  const startedMs = performance.now()
  await Array.fromAsync(opened.use(cluster.client(0)).importPins(Readable.from(list)))
  for (const kubo of kubos) {
    for (let left = good; left.length > 0; ) {
      if (performance.now() - startedMs > limitMs) throw new Error(`${left.length} good pins lack a copy after ten minutes`)
      // A list of all pins would keep Kubo busy, so it is read only when one of the missing pins has come.
      const [sample] = left
      if (sample && (await kubo.hasPin({ cid: sample.cid, mode: 'recursive' }))) {
        const pinned = new Set(await Array.fromAsync(kubo.pins('recursive')))
        left = left.filter(({ cid }) => !pinned.has(cid))
      } else await sleep(100)
    }
  }
  return (performance.now() - startedMs) / 1_000
}
