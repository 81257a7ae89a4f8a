/** The state of one owner's pins, on the real view of scripted trackers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OwnShortages } from '../../../../cluster/features/customers/own-shortage.ts'
import { type PinRequest, requestsOf, withRequests } from '../../../../src/pin-requests.ts'
import { Tasks } from '../../../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../../../src/types.ts'
import { inline } from '../../../support/cids.ts'
import { CopiesWorld, copy, intact, noArrivals } from '../../../support/copies-world.ts'

const ids = ['peer-a', 'peer-b', 'peer-c'] as [PeerId, PeerId, PeerId]
const [a, b, c] = ids
const none = { short: 0, unreachable: 0, arriving: 0, failed: 0 }

class World extends CopiesWorld implements AsyncDisposable {
  readonly silent = new Set<PeerId>()
  /** The prefixes whose pins were listed. */
  readonly scanned: string[] = []
  readonly #byOwner = new Map<string, Cid[]>()
  readonly #failures: unknown[] = []
  readonly #tasks = new Tasks((_, error) => this.#failures.push(error))
  readonly shortages: OwnShortages
  areAllPlaced = true

  constructor() {
    super(ids)
    const world = this
    this.shortages = new OwnShortages({
      pinset: {
        get: this.pinset.get,
        index: 5,
        async *find({ namePrefix = '' } = {}) {
          world.scanned.push(namePrefix)
          for (const cid of world.#byOwner.get(namePrefix) ?? []) yield world.pins.get(cid) as Pin
        }
      },
      pinsUnder: async prefix => this.#byOwner.get(prefix)?.length ?? 0,
      view: this.peer(a).view,
      members: () => ids.map(id => ({ id, kubo: id, isSilent: this.silent.has(id), isBusy: false })),
      arrivals: noArrivals,
      wasWithout: () => false,
      areAllPlaced: () => this.areAllPlaced,
      tasks: this.#tasks,
      clock: this.clock
    })
  }

  /** @param copies by prefix */
  pin(text: string, allocations: readonly PeerId[], copies: Readonly<Record<string, number>>): Cid {
    const cid = inline(text)
    const requests = Object.entries(copies).map(([prefix, count], at): PinRequest => {
      this.#byOwner.set(prefix, [...(this.#byOwner.get(prefix) ?? []), cid])
      return { key: `${at}`, user: '', name: prefix, created: 1, meta: {}, origins: [], replicationMin: count, replicationMax: count }
    })
    const pin = withRequests(this.add(cid, { allocations, metadata: {} }), requests)
    assert.equal(requestsOf(pin).length, requests.length)
    this.pins.set(cid, pin)
    return cid
  }

  /** Lets time pass until `work` is done. */
  async during<T>(work: Promise<T>): Promise<T> {
    let isDone = false
    const ended = work.finally(() => (isDone = true))
    while (!isDone) await this.clock.advance(20)
    return ended
  }

  async ask(prefix: string) {
    const count = await this.during(this.shortages.of(prefix))
    if (count === null) return null
    const { ageMs: _, ...counts } = count.shortage
    return counts
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#tasks[Symbol.asyncDispose]()
    assert.deepEqual(this.#failures, [])
  }
}

test('each owner gets the state of its own pins, the same with and without a scan', async () => {
  await using world = new World()
  world.pin('complete', [a, b], { 'ann/': 2 })
  const [arriving, short, lost, failed] = [
    world.pin('arriving', [a], { 'ann/': 1 }),
    world.pin('short', [a, b], { 'ann/': 2 }),
    world.pin('lost', [c], { 'ann/': 1 }),
    world.pin('failed', [b], { 'ann/': 1 })
  ]
  // Only bob has asked for the third copy.
  const shared = world.pin('shared', ids, { 'ann/': 2, 'bob/': 3 })
  world.pin('other', [a], { 'eve/': 1 })
  world.peer(a).lack(arriving)
  world.peer(b).lack(short)
  world.peer(c).lack(lost, { ...intact, isDamaged: true })
  world.peer(b).lack(failed)
  for (const [peer, cid] of [[b, failed] as const, [c, shared] as const]) {
    world.peer(peer).lack(cid)
    world.peer(peer).operations.set(cid, copy('pin_error', 'no space'))
  }
  for (const scanned of [[], ['ann/', 'bob/', 'eve/']]) {
    assert.deepEqual(await world.ask('ann/'), { pins: 6, short: 4, unreachable: 1, arriving: 2, failed: 1 })
    assert.deepEqual(await world.ask('bob/'), { ...none, pins: 1, short: 1, failed: 1 })
    assert.deepEqual(await world.ask('eve/'), { ...none, pins: 1 })
    assert.deepEqual(world.scanned, scanned)
    const candidates = (await world.during(world.shortages.candidates('ann/', {}))) ?? []
    assert.deepEqual(new Set(candidates), new Set([arriving, short, lost, failed]))
    assert.deepEqual(await world.shortages.select('ann/', 'unreachable', [...candidates, shared], {}), new Set([lost]))
    world.areAllPlaced = false
    await world.clock.advance(2_000)
  }
})

test('a count ends with the loss of a peer or a Kubo, and a peer that lags proves nothing', async () => {
  await using world = new World()
  world.pin('one', [c], { 'ann/': 1 })
  world.pin('two', [b, c], { 'ann/': 2 })
  assert.deepEqual(await world.ask('ann/'), { ...none, pins: 2 })
  world.silent.add(c)
  assert.deepEqual(await world.ask('ann/'), { ...none, pins: 2, short: 2, unreachable: 1 })
  world.silent.clear()
  // Its report does not say so yet.
  world.peer(c).kuboError = 'connection refused'
  assert.deepEqual(await world.ask('ann/'), { ...none, pins: 2, short: 2, unreachable: 1 })
  world.peer(c).kuboError = ''
  world.peer(c).applied = 0
  await world.clock.advance(2_000)
  assert.deepEqual(await world.ask('ann/'), { ...none, pins: 2, short: 2, arriving: 1 })
})

test('a count that cannot be renewed becomes unknown', async () => {
  await using world = new World()
  world.pin('one', [c], { 'ann/': 1 })
  assert.deepEqual(await world.ask('ann/'), { ...none, pins: 1 })
  world.peer(c).isFrozen = true
  await world.clock.advance(60_000)
  assert.equal(await world.ask('ann/'), null)
})

test('a thousand owners who poll share one look at the peers, and nothing is asked when they stop', async () => {
  await using world = new World()
  const prefixes = Array.from({ length: 1_000 }, (_, number) => `${number}/`)
  for (const prefix of prefixes) world.pin(prefix, [a, b], { [prefix]: 2 })
  world.peer(b).lack(inline('7/'))
  const poll = () => world.during(Promise.all(prefixes.map(prefix => world.shortages.of(prefix))))
  const counts = await poll()
  assert.deepEqual(
    counts.flatMap((count, at) => (count?.shortage.short === 0 ? [] : [at])),
    [7]
  )
  await poll()
  await world.clock.advance(600_000)
  assert.ok(world.calls.length <= 2 * ids.length, `${world.calls.length} calls`)
  assert.deepEqual(world.scanned, [])
})

test('a small owner does not wait for the scan of a large one, whose short pins are too many to keep', async () => {
  await using world = new World()
  for (let number = 0; number < 5_200; number++) world.pin(`${number}`, [c], { 'big/': 1 })
  world.pin('small', [a], { 'ann/': 1 })
  world.silent.add(c)
  const order: string[] = []
  const asked = ['big/', 'ann/'].map(prefix => world.shortages.of(prefix).then(() => order.push(prefix)))
  await world.during(Promise.all(asked))
  assert.deepEqual(order, ['ann/', 'big/'])
  assert.deepEqual(await world.ask('big/'), { ...none, pins: 5_200, short: 5_200, unreachable: 5_200 })
  assert.equal(await world.during(world.shortages.candidates('big/', {})), undefined)
})
