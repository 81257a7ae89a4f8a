/**
 * What a change of a long list costs a follower, and when it has it. A cluster publishes many pins; then 50 go and 50 others come, three times. Peers, follower
 * and Kubos are real, on loopback, with the intervals that people have. The content is in the CIDs, and the Kubo that should hold it is stopped, because to
 * pin a million would take longer than all the rest.
 *
 *     npm run bench -- published-list 1000000
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { inline } from '../test/support/cids.ts'
import { runner } from '../test/support/command.ts'
import { TestFollower } from '../test/support/follower.ts'
import { KuboWorld } from '../test/support/kubo-world.ts'
import { examplePin } from '../test/support/pins.ts'
import { memoryMiB } from './processes.ts'

const count = Number(process.argv[2] ?? 1_000_000)
const replaced = 50
const patienceMs = 3_600_000
const say = (text: string) => console.log(`${(performance.now() / 1_000).toFixed(0).padStart(5)} s  ${text}`)

/** @returns the seconds that it took */
async function waitFor(what: string, isTrue: () => Promise<boolean>): Promise<number> {
  const beganMs = performance.now()
  for (let looks = 1; !(await isTrue()); looks++) {
    if (performance.now() - beganMs > patienceMs) throw new Error(`${what} did not come`)
    if (looks % 60 === 0) say(`waiting for ${what} ${JSON.stringify((await client.publications())[0]?.progress) ?? ''}`)
    await sleep(1_000)
  }
  return Math.round((performance.now() - beganMs) / 1_000)
}

await using world = await KuboWorld.open({ peers: 2, hasGateways: true, variables: { CLUSTER_DISABLEREPINNING: 'true' } })
const { client, rest, gateway } = world.peer(0)
async function add(from: number, to: number): Promise<void> {
  const pins = async function* () {
    for (let number = from; number < to; number++)
      yield { ...examplePin, cid: inline(`volume ${number}`), name: `books/volume-${number}.pdf` }
  }
  for await (const _ of client.importPins(pins(), { replicationMin: 1, replicationMax: 1 }));
}
await runner(rest)('peers', 'cordon', 'peer-0')
await add(0, count)
await world.kubo(1).stop()
await runner(rest)('peers', 'uncordon', 'peer-0')
if ((await client.overview()).leader !== (await world.idOf(0))) throw new Error('the peer without a Kubo leads: run it again')
say(`${count} pins are agreed`)
const { link } = await client.publish('books', { hasNames: true, addresses: [`http://${gateway}`] })
const madeSeconds = await waitFor('the first list', async () => (await client.publications())[0]?.pins === count)
say(`the first list is signed after ${madeSeconds} s; the peer had ${memoryMiB(world.peer(0).process.pid, 'VmHWM')} MiB at most`)

await using follower = await TestFollower.open()
const received = async () => JSON.parse((await follower.kubo.call('bitswap/stat')).text) as { BlocksReceived: number; DataReceived: number }
let had = await received()
async function taken(title: string, pins: number): Promise<void> {
  const seconds = await waitFor(title, async () => (await follower.status())?.listPins === pins)
  const has = await received()
  const megabytes = ((has.DataReceived - had.DataReceived) / 1e6).toFixed(1)
  say(`the follower has ${title} after ${seconds} s: ${has.BlocksReceived - had.BlocksReceived} blocks, ${megabytes} MB`)
  had = has
}
follower.follow(link, '--space', '10kB', '--name', 'books')
await taken('the first list', count)
for (let round = 0; round < 3; round++) {
  await Promise.all(Array.from({ length: replaced }, (_, number) => client.unpin(inline(`volume ${round * replaced + number}`))))
  // One more than have gone, so that the number of pins shows the list with all changes.
  await add(count + round * (replaced + 1), count + (round + 1) * (replaced + 1))
  await taken(`change ${round + 1}`, count + round + 1)
}
