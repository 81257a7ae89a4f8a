/**
 * How long it takes until followers have a change: 50 pins of a published list are replaced by others, which makes a hundred changed rows. First with
 * followers that have just begun, then after a while in which nothing happened, and then after the publisher and its Kubo were restarted. Prints for each
 * follower the seconds until it knows the new list, and until it holds the new pins.
 *
 *     node bench/followers-change.ts --pins 1000 --idle 20
 *
 * All is real, on loopback, with the intervals that people have. `--idle` are minutes.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { TestFollower } from '../test/support/follower.ts'
import { KuboWorld } from '../test/support/kubo-world.ts'
import { until } from '../test/support/until.ts'

const { values } = parseArgs({ options: { pins: { type: 'string', default: '1000' }, idle: { type: 'string', default: '20' } } })
const replaced = 50
const say = (text: string) => console.log(`${(performance.now() / 1_000).toFixed(0).padStart(5)} s  ${text}`)

await using world = await KuboWorld.open({ peers: 1, hasGateways: true })
const cids = [...(await world.content(Number(values.pins), { bytes: 10_000 }))]
const pinAll = async (pins: typeof cids) => {
  const changes = pins.map(cid => ({ cid, options: {} }))
  for await (const _ of world.peer(0).client.changePins(
    (async function* () {
      yield* changes
    })()
  ));
}
await pinAll(cids)
const { link } = await world.peer(0).client.publish('books')
await until('the list has all pins', async () => (await world.peer(0).client.publications())[0]?.pins === cids.length, 300_000)
const followers = await Promise.all([0, 1, 2].map(() => TestFollower.open()))
for (const follower of followers) await follower.follow(link, '--space', '1GB', '--name', 'books').logs('following')
const holds = async (follower: TestFollower, wanted: readonly string[]) => {
  const pins = await follower.pins()
  return wanted.every(cid => pins.has(cid))
}
for (const follower of followers) await until('it holds all pins', () => holds(follower, cids), 900_000)
say(`three followers hold ${cids.length} pins`)

async function change(title: string): Promise<void> {
  const { client } = world.peer(0)
  const fresh = [...(await world.content(replaced, { bytes: 10_000 }))]
  const before = await Promise.all(followers.map(async follower => (await follower.status())?.sequence ?? 0))
  const beganMs = performance.now()
  const seconds = () => ((performance.now() - beganMs) / 1_000).toFixed(0)
  await pinAll(fresh)
  for (const cid of cids.splice(0, replaced)) await client.unpin(cid)
  cids.push(...fresh)
  const results = await Promise.all(
    followers.map(async (follower, number) => {
      const knows = async () => {
        const status = await follower.status()
        return status !== undefined && status.sequence > (before[number] ?? 0) && status.listPins === cids.length
      }
      await until('it knows the new list', knows, 1_200_000)
      const listed = seconds()
      await until('it holds the new pins', () => holds(follower, fresh), 1_200_000)
      return `${listed} s and ${seconds()} s`
    })
  )
  say(`${title}: the new list, and the new pins, after ${results.join('; ')}`)
}

await change('followers that have just begun')
await sleep(Number(values.idle) * 60_000)
await change(`after ${values.idle} idle minutes`)
await world.peer(0).process.stop()
await world.kubo(0).stop()
await world.kubo(0).run()
await world.kubo(0).call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${world.source.swarm}/p2p/${world.source.id}`)
await world.start(0)
say('the publisher and its Kubo were restarted')
await change('after a restart of the publisher')
for (const follower of followers) await follower[Symbol.asyncDispose]()
