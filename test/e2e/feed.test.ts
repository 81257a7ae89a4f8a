/** The feed of changes on real daemons: readers go on through another peer, and nothing is missed. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { FlotillaClient } from '../../src/client/node-client.ts'
import type { Pin } from '../../src/types.ts'
import { findChromium, TestPage } from '../support/chromium.ts'
import { inline } from '../support/cids.ts'
import { DaemonWorld } from '../support/daemon-world.ts'
import { FeedCopy } from '../support/feed-copy.ts'
import { settled } from '../support/settled.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/feed, proxy/rest, cluster/events

/** Pins, renames and unpins all the time, through peers that run. */
class Storm implements AsyncDisposable {
  /** Number of the peer that is down. */
  down = -1
  changes = 0
  /** Set while the test only waits for a timeout or a start, to save CPU time. */
  isThrottled = false
  #hasEnded = false
  readonly #running: Promise<unknown>

  constructor(world: DaemonWorld) {
    this.#running = Promise.all([0, 1, 2, 3].map(worker => this.#run(world, worker)))
  }

  async #run(world: DaemonWorld, worker: number): Promise<void> {
    for (let count = 0; !this.#hasEnded; count++) {
      const through = [0, 1, 2].filter(number => number !== this.down)[count % 2] ?? 0
      const { client } = world.peer(through)
      const cid = inline(`storm ${worker} ${count}`)
      // A peer that freezes in this moment would hold up the worker for as long.
      const signal = AbortSignal.timeout(5_000)
      try {
        await client.pin(cid, { name: `storm ${count}`, signal })
        if (count % 3 === 0) await client.pin(cid, { name: 'renamed', signal })
        if (count % 4 === 0) await client.unpin(cid, { signal })
        this.changes++
      } catch {
        // The peer was killed in this moment.
      }
      await sleep(this.isThrottled ? 500 : 10)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#hasEnded = true
    await this.#running
  }
}

let world: DaemonWorld
before(async () => {
  world = await DaemonWorld.open()
})
after(() => world?.[Symbol.asyncDispose]())

const chromium = findChromium()
const skip = chromium === undefined ? 'no Chromium is installed' : false

test('an EventSource in a page goes on by itself after its peer was killed and started again', { timeout: 120_000, skip }, async () => {
  const { rest, client } = world.peer(0)
  await using page = await TestPage.open(chromium ?? '')
  await page.goTo(`http://127.0.0.1:${/\/tcp\/(\d+)/.exec(rest)?.[1]}/version`)
  await page.evaluate(`(() => {
    window.received = []
    window.source = new EventSource('/changes?kinds=pin')
    source.onmessage = ({ data }) => received.push(JSON.parse(data))
  })()`)
  const names = () =>
    page.evaluate<readonly string[]>(`received.flatMap(({ kind, name, reason }) => kind === 'pin' ? name : kind === 'reset' ? reason : [])`)
  const begun = 'the feed begins here'
  await until('it has begun', async () => (await names()).length === 1)
  await client.pin(inline('first'), { name: 'first' })
  await until('the first pin', async () => (await names()).includes('first'))
  await world.kill(0)
  await world.peer(1).client.pin(inline('meanwhile'), { name: 'meanwhile' })
  await world.start(0)
  await until('the pin that was made meanwhile', async () => (await names()).includes('meanwhile'), 30_000)
  assert.deepEqual([...new Set(await names())], [begun, 'first', 'meanwhile'])
})

test('a list that is kept by the feed stays right while its peer is killed, and the next one freezes, under load', {
  timeout: 240_000
}, async () => {
  await settled(world.peers)
  await using client = new FlotillaClient({ address: world.peers.map(({ rest }) => rest) })
  await using copy = new FeedCopy(client)
  await until('the lists are read', () => copy.place !== '')
  {
    await using storm = new Storm(world)
    const goesOn = async (what: string) => {
      const marker = inline(what)
      storm.isThrottled = true
      await until(
        'a pin is accepted',
        () =>
          world
            .peer(2)
            .client.pin(marker)
            .catch(() => undefined),
        60_000
      )
      await until(`the reader gets ${what}`, () => copy.pins.has(marker), 60_000)
      storm.isThrottled = false
      const wanted = storm.changes + 25
      await until(what, () => storm.changes >= wanted, 60_000)
    }
    await goesOn('some changes')
    storm.down = 0
    await world.kill(0)
    await goesOn('changes without the first peer')
    storm.isThrottled = true
    await world.start(0)
    await world.reaches(0, 3)
    await goesOn('changes with all peers')
    const frozen = world.peer(1).process
    storm.down = 1
    frozen.signal('SIGSTOP')
    try {
      await goesOn('changes while the second peer is frozen')
    } finally {
      frozen.signal('SIGCONT')
    }
    storm.isThrottled = true
    await world.reaches(1, 3)
  }
  const listed = (pins: Iterable<Pin>) => [...pins].map(({ cid, name, version }) => `${cid} ${name} ${version}`).toSorted()
  // The leader may still be moving the newest pins of the peer that was frozen.
  let agreed: readonly string[] = []
  await until('the reader has the same pins', async () => {
    agreed = listed(await collect(world.peer(2).client.allocations({ consistency: 'linearizable' })))
    return listed(copy.pins.values()).join() === agreed.join()
  }).catch(() => {})
  assert.deepEqual(listed(copy.pins.values()), agreed)
  assert.equal(copy.failure, undefined)
  // It has not just read the list again.
  assert.equal(copy.resets.filter(reset => reset.startsWith('pins')).length, 1, copy.resets.join('\n'))
  const wrong = async () => {
    const found: string[] = []
    for await (const { cid, peers } of world.peer(2).client.statuses())
      for (const [peer, { status }] of peers) {
        const known = copy.copies.get(`${cid} ${peer}`) ?? 'remote'
        if (known !== status) found.push(`${cid} on ${peer}: ${known}, not ${status}`)
      }
    return found
  }
  await until('all copies are right', async () => (await wrong()).length === 0, 20_000).catch(async () =>
    assert.deepEqual(await wrong(), [])
  )
})
