/** Keepers of three peers on a manual clock, with Kubos that share a DHT in memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nameValidMs, ownRecord, signName } from '../../../../cluster/features/ipns/ipns-record.ts'
import { SigningKey } from '../../../../cluster/features/ipns/keys.ts'
import { type KeptRecord, RecordKeeper, type RecordKeeperParts } from '../../../../cluster/features/ipns/record-keeper.ts'
import { recordProblems } from '../../../../cluster/features/ipns/record-problems.ts'
import type { CallHandler } from '../../../../cluster/net/rpc.ts'
import { ClusterError } from '../../../../src/errors.ts'
import { KuboError } from '../../../../src/kubo/kubo-error.ts'
import { aborted, Tasks } from '../../../../src/runtime/lifetime.ts'
import { openLog } from '../../../../src/runtime/log.ts'
import type { PeerId } from '../../../../src/types.ts'
import { ManualClock } from '../../../support/manual-clock.ts'

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000]
const ids = ['a', 'b', 'c'] as PeerId[]
const keyOf = (label: string) => new SigningKey(Buffer.from(label.padEnd(32)))
const kuboError = (Message: string) => new KuboError(500, JSON.stringify({ Message }))

class World implements AsyncDisposable {
  readonly clock = new ManualClock()
  readonly records = new Map<string, KeptRecord>()
  readonly dht = new Map<string, Uint8Array>()
  readonly puts: { peer: PeerId; ipns: string; atMs: number }[] = []
  readonly keepers = new Map<PeerId, RecordKeeper>()
  readonly down = new Set<PeerId>()
  leader: PeerId | undefined = ids[0]
  /** `alone`: each Kubo keeps what it gets to itself. `slow`: no put ends. */
  network: 'dht' | 'alone' | 'none' | 'built-in' | 'refusing' | 'slow' = 'dht'
  readonly #tasks = new Tasks((_name, error) => assert.fail(error as Error))
  readonly #handlers = new Map<PeerId, CallHandler>()

  constructor() {
    for (const id of ids) {
      const keeper = new RecordKeeper(this.#partsOf(id), { putMs: 4 * hourMs })
      keeper.keep(() => this.records.values())
      keeper.lookup.start()
      this.keepers.set(id, keeper)
      // Weeks of polls would take long.
      const work = async (signal: AbortSignal) => Math.max(Number((await keeper.worker.work(signal)) ?? 0), 20_000)
      this.#tasks.spawn(this.clock, { ...keeper.worker, work })
    }
  }

  /** @returns the IPNS name */
  publish(label: string, { sequence = 1, lifetimeMs = nameValidMs } = {}): string {
    const key = keyOf(label)
    const record = signName(key, { value: `/ipfs/${label}`, sequence, nowMs: this.clock.wallMs(), lifetimeMs })
    const renew = async ({ above }: { above: number }) => this.publish(label, { sequence: Math.max(sequence, above) + 1 })
    this.records.set(key.ipnsName, { ...record, ipns: key.ipnsName, kind: 'name', label, renew })
    for (const keeper of this.keepers.values()) keeper.changed()
    return key.ipnsName
  }

  publishElsewhere(label: string, sequence: number): void {
    this.dht.set(keyOf(label).ipnsName, signName(keyOf(label), { value: '/ipfs/other', sequence, nowMs: this.clock.wallMs() }).bytes)
  }

  /** Skips most of a long time, as if nothing were due in it. */
  async skip(ms: number): Promise<void> {
    this.clock.jump(ms - 2 * minuteMs)
    await this.clock.advance(2 * minuteMs)
  }

  get problems() {
    const answering = ids.filter(id => !this.down.has(id))
    const reportOf = (id: PeerId) => ({ records: this.keepers.get(id)?.reportSection }) as never
    return recordProblems(
      answering.map(id => ({ id })),
      reportOf,
      answering[0] ?? assert.fail()
    )
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#tasks[Symbol.asyncDispose]()
  }

  #partsOf(self: PeerId): RecordKeeperParts {
    const own = new Map<string, Uint8Array>()
    const store = () => (this.network === 'dht' ? this.dht : this.network === 'alone' ? own : new Map<string, Uint8Array>())
    const requireUp = () => {
      if (this.down.has(self)) throw new ClusterError({ code: 'kubo_unreachable' }, 'down')
      if (this.network === 'built-in') throw new KuboError(501, JSON.stringify({ Message: 'this needs Kubo' }))
    }
    const rpc = {
      self,
      handle: (_name: string, handler: CallHandler) => void this.#handlers.set(self, handler),
      call: async (peer: PeerId, _name: string, payload: Uint8Array, options: { signal: AbortSignal }) =>
        this.#handlers.get(peer)?.(self, payload, options)
    }
    return {
      rpc: rpc as unknown as RecordKeeperParts['rpc'],
      blocks: {
        putName: async (ipns, bytes, { signal } = {}) => {
          this.puts.push({ peer: self, ipns, atMs: this.clock.monotonicMs() })
          requireUp()
          if (this.network === 'slow' && signal) await aborted(signal).then(() => signal.throwIfAborted())
          if (this.network === 'refusing') throw new KuboError(403, 'Kubo RPC Access Denied')
          const known = store().get(ipns)
          if (known === undefined || ownRecord(known).sequence < ownRecord(bytes).sequence) store().set(ipns, bytes)
        },
        getName: async ipns => {
          requireUp()
          return store().get(ipns) ?? Promise.reject(kuboError('routing: not found'))
        }
      },
      kubo: { hasRouting: async () => this.network !== 'none' },
      peers: () => ids.filter(id => !this.down.has(id)),
      isLeader: () => this.leader === self,
      isCurrent: () => this.leader !== undefined,
      nowMs: () => this.clock.wallMs(),
      tasks: this.#tasks,
      clock: this.clock,
      log: openLog({ level: 'silent', name: 'records' })
    }
  }
}

test('two peers put each record at once, and then every four hours, spread over that time', async () => {
  await using world = new World()
  for (let number = 0; number < 60; number++) world.publish(`site${number}`)
  await world.clock.advance(100)
  assert.equal(world.dht.size, 60)
  assert.equal(world.puts.length, 120)
  for (const id of ids) assert.ok(world.puts.filter(({ peer }) => peer === id).length > 20)
  await world.clock.advance(hourMs)
  world.puts.length = 0
  await world.clock.advance(4 * hourMs)
  assert.ok(Math.abs(world.puts.length - 120) <= 2, `${world.puts.length} puts`)
  const byHour = Map.groupBy(world.puts, ({ atMs }) => Math.floor(atMs / hourMs))
  for (const puts of byHour.values()) assert.ok(puts.length < 50)
  assert.deepEqual(world.problems, [])
})

test('the last peer keeps all records in the network without a leader, and warns a week before they expire', async () => {
  await using world = new World()
  for (let number = 0; number < 10; number++) world.publish(`site${number}`)
  await world.clock.advance(100)
  world.leader = undefined
  for (const id of ids.slice(0, 2)) world.down.add(id)
  await world.skip(22 * dayMs)
  world.dht.clear()
  await world.skip(5 * hourMs)
  assert.equal(world.dht.size, 10)
  assert.deepEqual([...world.problems], [])
  await world.skip(dayMs)
  assert.match(world.problems[0]?.sentences ?? '', /^The IPNS records of 10 names \(site0, site1, site2, \.\.\.\) were not renewed in time/)
  world.down.clear()
  world.leader = ids[1]
  await world.clock.advance(minuteMs)
  assert.deepEqual(world.problems, [])
  for (const bytes of world.dht.values()) assert.equal(ownRecord(bytes).sequence, 2)
})

test('a peer that is alone repeats its first put once, because its Kubo may not have found the DHT yet', async () => {
  await using world = new World()
  for (const id of ids.slice(1)) world.down.add(id)
  world.network = 'alone'
  world.publish('books')
  await world.clock.advance(minuteMs)
  world.network = 'dht'
  await world.clock.advance(5 * minuteMs)
  assert.deepEqual([world.dht.size, world.puts.length], [1, 2])
})

test('a record with a short lifetime is renewed before it expires, and a long one not within four days', async () => {
  await using world = new World()
  const [short, long] = [world.publish('short', { lifetimeMs: 5 * minuteMs }), world.publish('long')]
  const sequences = () => [short, long].map(ipns => ownRecord(world.dht.get(ipns) ?? assert.fail()).sequence)
  await world.clock.advance(2 * minuteMs)
  assert.deepEqual(sequences(), [2, 1])
  await world.skip(4 * dayMs)
  assert.deepEqual(sequences(), [2, 1])
  await world.skip(dayMs)
  assert.deepEqual(sequences(), [3, 2])
})

for (const sequence of [1, 5_000]) {
  test(`a record of somebody else with sequence number ${sequence} is a problem, until the renewal signs above it`, async () => {
    await using world = new World()
    const ipns = world.publish('books')
    await world.clock.advance(100)
    world.publishElsewhere('books', sequence)
    await world.skip(5 * hourMs)
    assert.deepEqual(
      world.problems.map(({ code }) => code),
      ['name-taken-over']
    )
    assert.match(world.problems[0]?.text ?? '', new RegExp(`key of books: .* sequence number ${sequence} `))
    // Every peer knows the number, also if its own Kubo finds nothing in time.
    world.network = 'slow'
    for (const keeper of world.keepers.values()) assert.equal(await keeper.lookup.knownSequence(ipns), sequence)
    world.network = 'dht'
    await world.skip(5 * dayMs)
    const { value, sequence: renewed } = ownRecord(world.dht.get(ipns) ?? assert.fail())
    assert.deepEqual([value, renewed, world.problems], ['/ipfs/books', sequence + 1, []])
  })
}

test('a peer without a leader does not take a later record for that of somebody else', async () => {
  await using world = new World()
  world.publish('books')
  await world.clock.advance(100)
  world.leader = undefined
  world.publishElsewhere('books', 2)
  await world.skip(5 * hourMs)
  assert.deepEqual(world.problems, [])
})

for (const [network, cause] of [
  ['alone', /does not find the record that others have put/],
  ['refusing', /Kubo refuses the record \(Kubo RPC Access Denied\)/]
] as const) {
  test(`a name is reported as unresolved with Kubos that are ${network}, but not at the first try`, async () => {
    await using world = new World()
    world.network = network
    world.publish('books')
    await world.clock.advance(1_000)
    assert.deepEqual([...world.problems], [])
    await world.clock.advance(minuteMs)
    assert.match(world.problems[0]?.text ?? '', cause)
    world.publish('books', { sequence: 2 })
    await world.clock.advance(1_000)
    assert.equal(world.problems[0]?.code, 'name-unresolved')
    world.network = 'dht'
    await world.clock.advance(5 * minuteMs)
    assert.deepEqual([world.problems, world.dht.size], [[], 1])
  })
}

for (const network of ['none', 'built-in'] as const) {
  test(`nodes without routing (${network}) cause no problem, and no retries`, async () => {
    await using world = new World()
    world.network = network
    world.publish('books')
    await world.clock.advance(10 * minuteMs)
    assert.deepEqual([world.problems, world.puts.length], [[], 2])
  })
}

test('a slow network has few puts at a time, and a change waits neither for them nor for the put of its own last record', async () => {
  await using world = new World()
  world.network = 'slow'
  for (const id of ids) world.down.add(id)
  for (let number = 0; number < 60; number++) world.publish(`site${number}`, { sequence: 1 })
  await world.clock.advance(2 * minuteMs)
  world.down.clear()
  await world.clock.advance(minuteMs)
  assert.equal(world.puts.length, 3 * 8)
  for (const sequence of [1, 2]) {
    const ipns = world.publish('books', { sequence })
    await world.clock.advance(100)
    assert.equal(world.puts.filter(put => put.ipns === ipns).length, 2 * sequence)
  }
})

test('a name that moves in gets the sequence number of the network, and an error if no Kubo answers', async () => {
  await using world = new World()
  const { lookup } = world.keepers.get(ids[0] ?? assert.fail()) ?? assert.fail()
  const { ipnsName } = keyOf('books')
  assert.equal(await lookup.search(ipnsName), undefined)
  // A record with the signature of another key counts for nothing.
  world.dht.set(ipnsName, signName(keyOf('other'), { value: '/ipfs/other', sequence: 9_000, nowMs: 0 }).bytes)
  assert.equal(await lookup.search(ipnsName), undefined)
  world.publishElsewhere('books', 5_000)
  world.down.add(ids[0] ?? assert.fail())
  assert.equal((await lookup.search(ipnsName))?.sequence, 5_000)
  for (const id of ids) world.down.add(id)
  await assert.rejects(lookup.search(ipnsName), /no Kubo could look up/)
})

test('records whose renewal always fails hold up no other, although they expire first', async () => {
  await using world = new World()
  const renew: KeptRecord['renew'] = async ({ signal }) => {
    await world.clock.sleep(2_000, { signal })
    throw new Error('the sequence number is too high')
  }
  for (let number = 0; number < 12; number++) {
    const ipns = world.publish(`stuck${number}`, { lifetimeMs: 1_000 })
    world.records.set(ipns, { ...(world.records.get(ipns) as KeptRecord), renew })
  }
  const ipns = world.publish('books', { lifetimeMs: 7 * minuteMs })
  await world.clock.advance(2 * minuteMs)
  assert.equal(world.records.get(ipns)?.sequence, 2)
})
