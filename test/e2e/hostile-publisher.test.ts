/** A publisher that is away, lies, or was robbed does no harm to a follower. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { signedRecord } from '../../cluster/features/ipns/ipns-record.ts'
import { SigningKey } from '../../cluster/features/ipns/keys.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { TestFollower } from '../support/follower.ts'
import type { TestKubo } from '../support/kubo.ts'
import { TestPublisher } from '../support/publisher.ts'
import { until } from '../support/until.ts'

// Covers: cli/follow

const none = '' as Cid

test('two lists share one Kubo, and single pins can be excluded', { timeout: 180_000 }, async () => {
  await using follower = await TestFollower.open()
  await using one = await TestPublisher.open(follower.kubo)
  await using other = await TestPublisher.open(follower.kubo)
  const [a = none, b = none, c = none, unwanted = none] = await Promise.all([1, 2, 3, 4].map(() => added(follower.kubo, 1_000)))
  await one.publish(new Map([a, b, unwanted].map(cid => [cid, 1_100])), 1)
  await other.publish(new Map([b, c].map(cid => [cid, 1_100])), 1)
  const running = follower.follow(one.link, '--space', '1GB', '--name', 'one', '--except', unwanted)
  await running.logs('following')
  const added2 = await follower.command(other.link, '--space', '1GB', '--name', 'other')
  assert.match(added2.out, /takes it on/)
  const holds = (name: string, count: number) =>
    until(`${name} has ${count}`, async () => (await follower.status(name))?.pins === count, 60_000)
  await holds('one', 2)
  await holds('other', 2)
  assert.ok(!(await follower.pins()).has(unwanted))
  const shows = (text: RegExp) => until(`${text}`, async () => text.test((await follower.command('ls')).out), 30_000)
  await follower.command('one', '--except', `https://gateway.example/ipfs/${a}`, '--except', b)
  await shows(
    new RegExp(`3 pins, .*left out by your exceptions.*${unwanted}: 1 pin.*${a}: 1 pin.*${b}: has no effect, .*another list`, 's')
  )
  await until('the excepted pin has left Kubo', async () => !(await follower.pins()).has(a))
  await follower.command('one', '--allow', a, '--allow', b)
  await holds('one', 2)
  // Paused, it fetches nothing, and keeps what it has.
  assert.equal((await follower.command('pause', 'other')).code, 0)
  await until('the follower pauses', async () => (await follower.status('other'))?.isPaused)
  const d = await added(follower.kubo, 1_000)
  await other.publish(new Map([b, c, d].map(cid => [cid, 1_100])), 2)
  await until('the new list is there', async () => (await follower.status('other'))?.listPins === 3)
  assert.equal((await follower.command('rm', 'one', '--remove')).code, 0)
  await until('only the pins of the other list are left', async () => {
    const pins = await follower.pins()
    return !pins.has(a) && pins.has(b) && pins.has(c) && !pins.has(d)
  })
  assert.equal((await follower.command('resume', 'other')).code, 0)
  await holds('other', 3)
  // The follower gives less.
  assert.equal((await follower.command('other', '--space', '2400B')).code, 0)
  await holds('other', 2)
  // The status counts the chosen pins. The tracker unpins the others afterwards.
  const kept = await until('one pin has left Kubo', async () => {
    const pins = await follower.pins()
    const held = [b, c, d].filter(cid => pins.has(cid))
    return held.length < 3 ? held : undefined
  })
  // Ended without --remove, the pins become manual ones, and the program ends.
  assert.equal((await follower.command('rm', 'other')).code, 0)
  await until('the program ends', () => !running.isRunning)
  const left = await follower.pins()
  assert.deepEqual([kept.length, kept.every(cid => left.has(cid))], [2, true])
})

async function added(kubo: TestKubo, bytes: number): Promise<Cid> {
  const form = new FormData()
  form.append('file', new Blob([randomBytes(bytes)]), 'x')
  const { text } = await kubo.call('add?pin=false&cid-version=1&progress=false', form)
  return parseCid((JSON.parse(text) as { Hash: string }).Hash)
}

test('a follower keeps its pins, whatever the publisher says', { timeout: 180_000 }, async () => {
  await using follower = await TestFollower.open()
  await using publisher = await TestPublisher.open(follower.kubo)
  const small = await Promise.all(Array.from({ length: 40 }, () => added(follower.kubo, 1_000)))
  const pins = new Map(small.map(cid => [cid, 1_100]))
  await publisher.publish(pins, 5)
  follower.follow(publisher.link, '--space', '1GB', '--name', 'books')
  const has = (count: number) => until(`${count} pins`, async () => (await follower.status())?.pins === count, 60_000)
  const says = (problem: RegExp) =>
    until(`the follower says ${problem}`, async () => (await follower.status())?.problems.find(text => problem.test(text)), 30_000)
  await has(40)

  await publisher.publish(new Map([...pins].slice(1)), 4)
  await says(/older than the present one/)
  await publisher.publish(new Map([...pins].slice(1)), 5)
  await says(/two with the same number/)
  await publisher.publish(new Map([...pins].slice(1)), 6, { signer: new SigningKey(SigningKey.newSeed()) })
  await says(/signature of the record is wrong/)
  publisher.nonsense = 'no'
  await says(/no list comes from the publisher, and existing pins are kept/)
  publisher.nonsense = null
  assert.equal((await follower.status())?.pins, 40)

  // A petabyte is only a number, and a pin that is larger than it seems is given up.
  const large = await added(follower.kubo, 6_000_000)
  await publisher.publish(
    new Map([...pins, [parseCid('bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'), 1e15], [large, 10]]),
    7
  )
  await says(new RegExp(`${large} is larger than the list says`))
  await until('it has left Kubo', async () => !(await follower.pins()).has(large))
  await publisher.publish(new Map(), 8)
  await says(/40 pins that are here are no longer in the list/)
  assert.equal((await follower.status())?.pins, 40)
  // After a restart it still knows the number of the last list.
  await follower.kill()
  await publisher.publish(pins, 7)
  follower.follow()
  await says(/older than the present one/)
  assert.equal((await follower.command('tidy', 'books')).code, 0)
  await until('they are removed', async () => (await follower.status())?.pins === 0, 60_000)
  // The status counts the chosen pins. The tracker unpins the others afterwards.
  await until('they have left Kubo', async () => (await follower.pins()).keys().every(cid => !pins.has(cid as Cid)))
})

test('many pins that are each a little larger than the list says take no more than the space that was given', async () => {
  await using follower = await TestFollower.open()
  await using publisher = await TestPublisher.open(follower.kubo)
  const cids = await Promise.all(Array.from({ length: 20 }, () => added(follower.kubo, 200_000)))
  await publisher.publish(new Map(cids.map(cid => [cid, 10])), 1)
  follower.follow(publisher.link, '--space', '1MB', '--name', 'books')
  await until('the follower has counted what Kubo holds, and that fits', async () => {
    const [status, pins] = [await follower.status(), await follower.pins()]
    const held = cids.filter(cid => pins.has(cid)).length
    return held > 0 && held <= 5 && status?.missing === 0 && status.bytes === held * 200_000
  })
})

test('a list whose blocks do not come holds up no other list, and can be ended', async () => {
  await using follower = await TestFollower.open()
  await using slow = await TestPublisher.open(follower.kubo)
  await using other = await TestPublisher.open(follower.kubo)
  const root = parseCid('bafyreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy')
  slow.record = signedRecord(slow.key, { root, sequence: 1, validUntil: Date.now() + 3_600_000 }, { ttlMs: 60_000 })
  await other.publish(new Map([[await added(follower.kubo, 1_000), 1_100]]), 1)
  await follower.follow(slow.link, '--space', '1GB', '--name', 'slow').logs('following')
  await until('Kubo looks for the list', async () => (await follower.kubo.call('bitswap/wantlist')).text.includes(root))
  await follower.command(other.link, '--space', '1GB', '--name', 'other')
  // Kubo waits a minute for the block.
  await until('the pin of the other list is there', async () => (await follower.status('other'))?.pins === 1, 25_000)
  assert.equal((await follower.command('rm', 'slow')).code, 0)
  await until('the list is ended', async () => (await follower.status('slow')) === undefined)
})
