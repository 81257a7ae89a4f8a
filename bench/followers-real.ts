/**
 * A cluster of three publishes pins of different sizes, and followers with Kubos of their own and space mixed 1 : 10 hold copies: all real, on loopback.
 * Prints the copies of the pins, how full each follower is, and what was fetched when one leaves and another one comes.
 *
 *     node bench/followers-real.ts --pins 5000 --followers 10 --copies 3.9
 *
 * It starts 3 + 11 Kubos, and takes some minutes.
 */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { levelOf } from '../cluster/features/followers/format/share.ts'
import { parseCid } from '../src/text/codec.ts'
import type { Cid } from '../src/types.ts'
import { TestFollower } from '../test/support/follower.ts'
import { KuboWorld } from '../test/support/kubo-world.ts'
import { until } from '../test/support/until.ts'

const { values } = parseArgs({
  options: {
    pins: { type: 'string', default: '5000' },
    followers: { type: 'string', default: '10' },
    copies: { type: 'string', default: '3.9' }
  }
})
const [pinCount, count, room] = [Number(values.pins), Number(values.followers), Number(values.copies)]
const roundMs = 10_000
const say = (text: string) => console.log(`${(performance.now() / 1_000).toFixed(0).padStart(5)} s  ${text}`)

await using world = await KuboWorld.open({
  peers: 3,
  hasGateways: true,
  variables: { CLUSTER_FLOTILLA_FOLLOWERINTERVAL: `${roundMs}ms`, CLUSTER_REPLICATIONFACTORMIN: '1', CLUSTER_REPLICATIONFACTORMAX: '1' }
})
const { client } = world.peer(0)
// From 1 kB to 100 kB, most of them small.
const cids: Cid[] = []
for (let at = 0; at < pinCount; at += 500) {
  const form = new FormData()
  for (let number = at; number < Math.min(at + 500, pinCount); number++)
    form.append('file', new Blob([randomBytes(Math.round(1_000 * 100 ** (((number * 7_919) % 1_000) / 1_000)))]), `${number}`)
  const { text } = await world.source.call('add?pin=false&cid-version=1&raw-leaves=false&progress=false', form)
  cids.push(
    ...text
      .trim()
      .split('\n')
      .map(line => parseCid((JSON.parse(line) as { Hash: string }).Hash))
  )
}
const changes = async function* () {
  for (const cid of cids) yield { cid, options: {} }
}
for await (const _ of client.changePins(changes()));
say(`${pinCount} pins are agreed`)
const { link } = await client.publish('books')
const listed = await until(
  'the list has all pins',
  async () => {
    const [publication] = await client.publications()
    return publication?.pins === pinCount ? publication : undefined
  },
  600_000
)
say(`the list is signed: ${(listed.bytes / 1e6).toFixed(0)} MB of content`)

const weights = Array.from({ length: count }, (_, number) => 10 ** (number / (count - 1)))
const unit = (listed.bytes * room) / weights.reduce((sum, weight) => sum + weight, 0)
const join = async (space: number) => {
  const follower = await TestFollower.open()
  await follower.follow(link, '--space', `${Math.round(space)}B`, '--name', 'books').logs('following')
  return { follower, space }
}
const followers: Awaited<ReturnType<typeof join>>[] = []
for (const weight of weights) followers.push(await join(weight * unit))
say(`${count} followers with ${(unit / 1e6).toFixed(1)} to ${((unit * 10) / 1e6).toFixed(1)} MB`)

const level = levelOf(
  followers.map(({ space }) => space),
  listed.bytes
)

/** Waits until each pin has its copies and nearly nothing changes for three rounds, or ten minutes. */
async function settled(): Promise<void> {
  const endMs = performance.now() + 600_000
  let [before, sinceMs] = [[] as readonly number[], performance.now()]
  while (performance.now() < endMs && performance.now() - sinceMs < 3 * roundMs) {
    await sleep(roundMs)
    const statuses = await Promise.all(followers.map(({ follower }) => follower.status()))
    const [publication] = await client.publications()
    const { least = 0, alone = 0, proven = 0 } = publication?.copies ?? {}
    const held = statuses.map(status => (status?.pins ?? 0) + (status?.missing ?? 0))
    say(
      `${statuses.map(status => `${status?.pins}+${status?.missing}`).join(' ')}; shown: at least ${least} copies, ${alone} pins without, ${proven} proven`
    )
    if (
      least < Math.floor(level) ||
      held.some((count, at) => Math.abs(count - (before[at] ?? 0)) > 0.01 * count) ||
      statuses.some(status => (status?.missing ?? 0) > 0.01 * pinCount)
    ) {
      before = held
      sinceMs = performance.now()
    }
  }
}

async function report(): Promise<void> {
  const copies = new Map(cids.map(cid => [String(cid), 0]))
  for (const { follower } of followers)
    for (const cid of (await follower.pins()).keys()) if (copies.has(cid)) copies.set(cid, (copies.get(cid) ?? 0) + 1)
  const counts = [...copies.values()]
  const few = counts.filter(n => n < Math.floor(level)).length
  const full = await Promise.all(
    followers.map(async ({ follower, space }) => ((await follower.status())?.bytes ?? 0) / Math.min(space, listed.bytes / 0.9))
  )
  say(
    `room for ${level.toFixed(2)} copies; the Kubos have ${Math.min(...counts)} to ${Math.max(...counts)} of each pin, ${few} pins fewer than ${Math.floor(level)}`
  )
  say(`full: ${full.map(part => `${Math.round(part * 100)} %`).join(', ')}`)
}

await settled()
await report()
const [gone] = followers.splice(Math.floor(count / 2), 1)
const lost = (await gone?.follower.status())?.bytes ?? 0
const fetched = async () => {
  const stats = await Promise.all(
    followers.map(async ({ follower }) => JSON.parse((await follower.kubo.call('bitswap/stat')).text) as { DataReceived: number })
  )
  return stats.reduce((sum, { DataReceived }) => sum + DataReceived, 0)
}
const before = await fetched()
const fresh = await join(gone?.space ?? 0)
followers.push(fresh)
await gone?.follower[Symbol.asyncDispose]()
say('one follower is gone for good, and another one comes')
await settled()
await report()
const must = ((await fresh.follower.status())?.bytes ?? 0) || lost
say(`fetched: ${((await fetched()) - before) / 1e6} MB, ${(((await fetched()) - before) / must).toFixed(2)} × what the new one holds`)
for (const { follower } of followers) await follower[Symbol.asyncDispose]()
