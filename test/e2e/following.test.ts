/** A person without rights in a cluster holds copies of what it publishes, in a real Kubo. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { after, before, test } from 'node:test'
import type { Cid } from '../../src/types.ts'
import { inline, testCid } from '../support/cids.ts'
import { TestFollower } from '../support/follower.ts'
import type { KuboConfig } from '../support/kubo.ts'
import { documentedPaths } from '../support/kubo-paths.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { TestPublisher } from '../support/publisher.ts'
import { until } from '../support/until.ts'

// Covers: cli/follow, cluster/features/followers, cli/commands/follower-copies.ts

let world: KuboWorld
let cids: readonly Cid[]
let link: string
before(async () => {
  world = await KuboWorld.open({ peers: 1, hasGateways: true, variables: { CLUSTER_FLOTILLA_FOLLOWERINTERVAL: '2s' } })
  const { client } = world.peer(0)
  cids = await world.content(10, { bytes: 20_000 })
  for (const [number, cid] of cids.entries()) await client.pin(cid, { name: `book ${number}` })
  link = (await client.publish('books')).link
})
after(() => world?.[Symbol.asyncDispose]())

test('a follower holds published pins, and never touches manual ones', { timeout: 180_000 }, async () => {
  await using follower = await TestFollower.open()
  const { client } = world.peer(0)
  const [named, unnamed, later, ...others] = cids as unknown as [string, string, string, ...string[]]
  // Three manual pins: two before it follows, and one after.
  await follower.kubo.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${world.source.swarm}/p2p/${world.source.id}`)
  await follower.kubo.call(`pin/add?arg=${named}&name=mine`)
  await follower.kubo.call(`pin/add?arg=${unnamed}`)
  const running = follower.follow(link, '--space', '10MB', '--name', 'books')
  await running.logs('following')
  await until('the follower holds all pins', async () => (await follower.status())?.pins === cids.length, 90_000)
  const shown = await until('the cluster has seen its blocks', async () => {
    const [publication] = await client.publications()
    return publication?.copies.proven === 1 && publication.copies.alone === 0 ? publication : undefined
  })
  assert.deepEqual([shown.copies.followers, shown.copies.least, shown.copies.failed], [1, 1, 0])
  assert.equal((await client.outsideCopies(cids[5]!))?.copies, 1)
  assert.match((await follower.command('ls')).out, /you hold +10 pins/)

  await follower.kubo.call(`pin/add?arg=${later}`)
  const ended = await follower.command('rm', 'books', '--remove')
  assert.equal(ended.code, 0, ended.err)
  assert.equal(await until('the follower ends', async () => (running.isRunning ? undefined : 'ended')), 'ended')
  const left = await until('the pins are gone', async () => {
    const pins = await follower.pins()
    return others.some(cid => pins.has(cid)) ? undefined : pins
  })
  assert.deepEqual([left.get(named), left.get(unnamed), left.get(later)], ['mine', '', ''])
  assert.deepEqual(
    [...left.values()].filter(name => name !== ''),
    ['mine'],
    'the pin of the list itself is gone, too'
  )
  await until('the cluster counts on it no more', async () => {
    const [publication] = await client.publications()
    return publication?.copies.followers === 0 && publication.copies.alone === cids.length
  })
})

test('a follower that ends a list while its program does not run notifies the publisher at its next start', async () => {
  await using follower = await TestFollower.open()
  const { client } = world.peer(0)
  const copies = async () => (await client.publications())[0]?.copies
  await follower.follow(link, '--space', '10MB', '--name', 'books').logs('following')
  await until('its copy counts', async () => (await copies())?.least === 1, 90_000)
  await follower.stop()
  assert.equal((await follower.command('rm', 'books')).code, 0)
  follower.follow()
  await until('it counts no more', async () => (await copies())?.alone === cids.length)
})

test('a follower whose Kubo has too little free space gets a warning, and so does one that gives too little space', {
  timeout: 120_000
}, async () => {
  await using follower = await TestFollower.open()
  await using publisher = await TestPublisher.open(follower.kubo)
  await publisher.publish(new Map([[testCid('a film'), 2e15]]), 1)
  const running = follower.follow(publisher.link, '--space', '1000TB', '--name', 'films')
  await running.logs('list taken')
  const shows = (text: RegExp) => until(`${text}`, async () => text.test((await follower.command('ls')).out), 30_000)
  await shows(/not held +1 pin, .*larger than all your space.*problem +your Kubo has room for only [\d.]+ .B of it: "ipfs repo gc"/s)
  await follower.command('films', '--space', '1MB')
  await shows(/of the 1\.0 MB that you give(?!.*your Kubo has room).*problem +no pin fits into the space that you give/s)
})

test('options that a running follower cannot take on are refused', async () => {
  await using follower = await TestFollower.open()
  await using publisher = await TestPublisher.open(follower.kubo)
  await follower.follow(publisher.link, '--space', '1GB', '--name', 'films').logs('following')
  assert.match((await follower.command('films', '--kubo', 'http://127.0.0.1:1')).err, /follows with another Kubo: stop it first/)
  assert.match((await follower.command(publisher.link, '--name', 'other')).err, /under the name films, which cannot be changed/)
  assert.equal((await follower.command(publisher.link, '--name', 'films', '--kubo', follower.kubo.address)).code, 0)
})

test('a follower logs in to its Kubo, and shows the password nowhere', async () => {
  const configure = (config: KuboConfig) => {
    const Authorizations = {
      all: { AuthSecret: 'bearer:all', AllowedPaths: ['/api/v0'] },
      ann: { AuthSecret: 'basic:ann:hunter2', AllowedPaths: documentedPaths() }
    }
    config.API = { ...config.API, Authorizations }
  }
  await using follower = await TestFollower.open({ configure, authorization: 'Bearer all' })
  await using publisher = await TestPublisher.open(follower.kubo, 'Bearer all')
  await publisher.publish(new Map([[inline('a novel'), 100]]), 1)
  const address = (password: string) => follower.kubo.url.replace('//', `//ann:${password}@`)
  const shows = (text: RegExp) => until(`${text}`, async () => text.exec((await follower.command('ls')).out)?.input, 30_000)

  const refused = follower.follow(publisher.link, '--space', '1MB', '--kubo', address('hunter2-mistyped'))
  const shown = await shows(/it refuses the login: start the follower with FLOTILLA_KUBO_AUTH/)
  await follower.stop()
  const running = follower.follow('--kubo', address('hunter2'))
  await shows(/you hold +1 pin/)
  const processList = process.platform === 'linux' ? await readFile(`/proc/${running.pid}/cmdline`, 'utf8') : ''
  await follower.kubo.stop()
  const texts = [shown, refused.output, processList, await shows(/Your Kubo does not answer/), running.output]
  assert.doesNotMatch([...texts, (await follower.command('ls', '--json')).out].join('\n'), /hunter2/)
})
