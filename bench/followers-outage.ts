/**
 * The whole publisher, a cluster of one peer with its Kubo, is away for an hour and comes back; three followers have Kubos of their own. Meanwhile somebody
 * else answers at its address: once with a list that another key has signed, and once with an older list. Prints what both sides show to people.
 *
 *     node bench/followers-outage.ts --minutes 60
 *
 * All is real, on loopback. It is idle nearly all the time.
 */
import { createServer, type IncomingMessage, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { encodeReply, readReply } from '../cluster/features/followers/format/messages.ts'
import { readRecord, signedRecord } from '../cluster/features/ipns/ipns-record.ts'
import { SigningKey } from '../cluster/features/ipns/keys.ts'
import { linkIn } from '../src/api/followers.ts'
import { runner } from '../test/support/command.ts'
import { TestFollower } from '../test/support/follower.ts'
import { KuboWorld } from '../test/support/kubo-world.ts'
import { until } from '../test/support/until.ts'

const { values } = parseArgs({ options: { minutes: { type: 'string', default: '60' } } })
const minuteMs = (Number(values.minutes) * 60_000) / 60
const pinCount = 100
const say = (text: string) => console.log(`${new Date().toISOString().slice(11, 19)}  ${text}`)

/** What stands at the publisher's address: it passes calls on, or answers in its place. */
class Front {
  #server: Server | undefined
  port = 0
  target = ''
  /** Answers with this in place of the publisher. */
  forged: Uint8Array | undefined
  readonly replies: Uint8Array[] = []

  async open(): Promise<void> {
    this.#server = createServer((request, response) => {
      this.#answer(request).then(
        ({ status, body }) => response.writeHead(status).end(body),
        () => response.destroy()
      )
    })
    await new Promise<void>(resolve => this.#server?.listen(this.port, '127.0.0.1', resolve))
    this.port = (this.#server.address() as AddressInfo).port
  }

  /** Nothing listens any more. */
  async close(): Promise<void> {
    this.#server?.closeAllConnections()
    await new Promise(resolve => this.#server?.close(resolve))
  }

  async #answer(request: IncomingMessage): Promise<{ readonly status: number; readonly body: Uint8Array }> {
    const body = Buffer.concat(await request.toArray())
    if (this.forged !== undefined) return { status: 200, body: this.forged }
    const { 'content-type': type = '' } = request.headers
    const answer = await fetch(`${this.target}${request.url}`, { method: 'POST', headers: { 'content-type': type }, body })
    const reply = new Uint8Array(await answer.arrayBuffer())
    if (answer.status === 200) this.replies.push(reply)
    return { status: answer.status, body: reply }
  }
}

await using world = await KuboWorld.open({ peers: 1, hasGateways: true, variables: { CLUSTER_FLOTILLA_FOLLOWERINTERVAL: '10m' } })
const { client, rest, gateway } = world.peer(0)
const front = new Front()
front.target = `http://${gateway}`
await front.open()
const cids = await world.content(pinCount + 1, { bytes: 100_000 })
for (const cid of cids.slice(0, pinCount)) await client.pin(cid)
const { link } = await client.publish('books', { addresses: [`http://127.0.0.1:${front.port}`] })
const { ipns = '' } = linkIn(link) ?? {}
const listed = (pins: number) => until(`a list of ${pins} pins`, async () => (await client.publications())[0]?.pins === pins, 120_000)
await listed(pinCount)

const followers = await Promise.all([0, 1, 2].map(() => TestFollower.open()))
for (const follower of followers) await follower.follow(link, '--space', '1GB', '--name', 'books').logs('following')
const held = async (follower: TestFollower) => {
  const pins = await follower.pins()
  return cids.filter(cid => pins.has(cid)).length
}
await until('they hold all pins', async () => (await Promise.all(followers.map(held))).every(count => count === pinCount), 300_000)
say('all three hold all pins')
const older = front.replies.findLast(reply => readReply(reply).record.length > 0)
if (older === undefined) throw new Error('no reply has a list')
for (const cid of cids.slice(pinCount)) await client.pin(cid)
await listed(pinCount + 1)
await until(
  'they know the new list, and have shown blocks',
  async () =>
    (await Promise.all(followers.map(follower => follower.status()))).every(status => status?.listPins === pinCount + 1) &&
    (await client.publications())[0]?.copies.proven === 3,
  300_000
)

const publisher = runner(rest)
async function shown(title: string): Promise<void> {
  say(`--- ${title}`)
  for (const [number, follower] of followers.entries())
    console.log(`follower ${number}, ${await held(follower)} pins in its Kubo:\n${(await follower.command('ls')).out}`)
}
async function shownByPublisher(title: string): Promise<void> {
  say(`--- the publisher: ${title}`)
  for (const words of [['publish', 'ls'], ['status'], ['health']] as const) {
    const { out, err } = await publisher(...words)
    console.log(`$ flotilla ${words.join(' ')}\n${out}${err}`)
  }
}
await shown('before')
await shownByPublisher('before')

await front.close()
await world.peer(0).process.stop()
await world.kubo(0).stop()
await world.source.stop()
say('the publisher and its Kubo are stopped')
const startMs = performance.now()
const minute = (number: number) => sleep(Math.max(0, startMs + number * minuteMs - performance.now()))
const stranger = signedRecord(
  new SigningKey(SigningKey.newSeed()),
  { root: readRecord(ipns, readReply(older).record).root, sequence: 2 ** 40, validUntil: Date.now() + 86_400_000 },
  { ttlMs: 60_000 }
)
for (let number = 2; number < 60; number++) {
  await minute(number)
  if (number === 12 || number === 22) {
    front.forged = number === 12 ? encodeReply({ ...readReply(older), record: stranger }) : older
    await front.open()
    say(number === 12 ? 'somebody answers with a list that another key has signed' : 'somebody answers with an older list')
  }
  if (number === 16 || number === 26) {
    await shown('while somebody else answers')
    await front.close()
    say('nobody answers any more')
  }
  if (number === 34) {
    await followers[2]?.stop()
    await followers[2]?.follow().logs('following')
    say('the program of follower 2 has been started anew')
  }
  if (number === 2 || number % 10 === 0) await shown(`${number} minutes`)
}
await minute(60)
await shown('60 minutes')
front.forged = undefined
await world.kubo(0).run()
await world.start(0)
await front.open()
say('the publisher is back')
const backMs = performance.now()
let last = ''
while (performance.now() - backMs < 10 * minuteMs + 60_000) {
  const now = [
    ...(await Promise.all(followers.map(async follower => `${(await follower.command('ls')).out}`))),
    (await publisher('publish', 'ls')).out,
    (await publisher('status')).out
  ].join('\n')
  // Ages change all the time.
  const facts = now.replace(/\d+ ?[smh] ago/g, 'a while ago')
  if (facts !== last) say(`--- ${((performance.now() - backMs) / 1_000).toFixed(0)} s after the return:\n${now}`)
  last = facts
  await sleep(5_000)
}
await shown('at the end')
await shownByPublisher('at the end')
for (const follower of followers) await follower[Symbol.asyncDispose]()
await front.close()
