import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CopyVerifier } from '../../../cluster/copies/verify.ts'
import { holds } from '../../../cluster/placement/allocator.ts'
import type { PinChange } from '../../../cluster/state/draft.ts'
import { DesiredPins } from '../../../cluster/tracker/desired.ts'
import { repairOwner, type Wanted } from '../../../cluster/tracker/tracker-api.ts'
import type { Cid, PeerId, Pin } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { MemoryNetwork } from '../../support/memory-rpc.ts'
import { noOldVersions } from '../../support/old-versions.ts'
import { examplePin } from '../../support/pins.ts'

const [a, b, c] = ['peer-a', 'peer-b', 'peer-c'] as [PeerId, PeerId, PeerId]
const { cid } = examplePin

/** A member: what it knows of the pin, and what its Kubo has. */
class Member {
  pin: Pin | undefined
  hasPin = false
  isReadable = true
  /** Called while its Kubo reads the blocks. */
  onRead = () => {}
  kuboId: string | null
  barrier: () => Promise<void> = async () => {}
  fence: () => Promise<void> = async () => {}
  readonly reportedKubos = new Map<PeerId, string | null>()
  readonly lost = new Set<PeerId>()
  readonly trackerCalls: string[] = []
  readonly owners: (string | undefined)[] = []
  hasArrived = true
  readonly clock = new ManualClock()
  readonly storeCheck = { hasPassed: true, passedRecently: async () => {} }
  readonly desired: DesiredPins
  #listeners = new Set<(changes: readonly PinChange[]) => void>()

  constructor(id: PeerId, network: MemoryNetwork) {
    this.kuboId = `kubo of ${id}`
    const rpc = network.open(id)
    rpc.setMembers([a, b, c].map(member => ({ id: member })))
    const pinset = {
      get: async (asked: Cid) => (asked === cid ? this.pin : undefined),
      groups: { select: async function* () {} },
      onChange: (listener: (changes: readonly PinChange[]) => void) => {
        this.#listeners.add(listener)
        return { [Symbol.dispose]: () => this.#listeners.delete(listener) }
      },
      onTrashChange: () => ({ [Symbol.dispose]: () => {} }),
      watch: () => ({ [Symbol.dispose]: () => {} }),
      trashCounts: { rows: 0, held: 0 },
      trash: { held: async () => [], heldCids: async function* () {} },
      onExpected: () => ({ [Symbol.dispose]: () => {} }),
      onReplaced: () => ({ [Symbol.dispose]: () => {} })
    }
    this.desired = new DesiredPins({
      ...noOldVersions,
      ownerOf: ({ name }) => name,
      hasArrived: () => this.hasArrived,
      storeCheck: this.storeCheck,
      clock: this.clock,
      isHolder: pin => holds(id, pin),
      confirm: (...args) => verifier.confirm(...args),
      pinset,
      fenceAbandoned: () => this.fence(),
      readBarrier: () => this.barrier(),
      kuboId: () => this.kuboId,
      kuboOf: peer => this.reportedKubos.get(peer),
      isLost: peer => this.lost.has(peer)
    })
    const tracker = {
      isUnchecked: (): boolean => false,
      start: () => void this.trackerCalls.push('start'),
      [Symbol.asyncDispose]: async () => void this.trackerCalls.push('stop'),
      startSuspended: () => void this.trackerCalls.push('start suspended'),
      lookUpEarly: () => {},
      review: () => void this.trackerCalls.push('review'),
      want: ({ version, owner }: Wanted) => {
        this.trackerCalls.push(`want ${version}`)
        this.owners.push(owner)
      },
      release: (_cid: Cid, index: number, owner?: string) => {
        this.trackerCalls.push(`release ${index}`)
        this.owners.push(owner)
      },
      recover: async () => 0,
      hasPin: async () => this.hasPin,
      verify: async () => {
        this.onRead()
        return this.hasPin && this.isReadable
      }
    }
    this.desired.start(tracker)
    const verifier: CopyVerifier = new CopyVerifier({
      ...noOldVersions,
      rpc,
      pinset,
      tracker,
      kubo: tracker,
      kuboId: () => this.kuboId,
      isRecorded: async () => false
    })
    verifier.start()
  }

  apply(after: Pin | undefined, index: number): void {
    const before = this.pin
    this.pin = after && { ...after, version: index }
    for (const listener of this.#listeners)
      listener([{ cid, cidBytes: new Uint8Array(), before, after: this.pin, record: undefined, index }])
  }
}

const on = (allocations: readonly PeerId[], replicationMin = allocations.length): Pin => ({
  ...examplePin,
  allocations,
  replicationMin,
  replicationMax: allocations.length
})

function three(): readonly [Member, Member, Member] {
  const network = new MemoryNetwork()
  return [new Member(a, network), new Member(b, network), new Member(c, network)]
}

const isSpare = (member: Member) => member.desired.isSpare(cid, {})

test('a copy is spare when its pin is gone, or when its holders have found it in their Kubos', async () => {
  const members = three()
  const [first, second, third] = members
  assert.equal(await isSpare(first), true)
  for (const member of members) member.apply(on([b, c], 2), 5)
  assert.equal(await isSpare(first), false)
  second.hasPin = true
  assert.equal(await isSpare(first), false)
  third.hasPin = true
  assert.equal(await isSpare(first), true)
  assert.equal(await isSpare(second), false, 'a holder keeps its copy')
})

// Evidence for: A moved copy is verified first
test('a copy waits for all holders but lost ones, and always for the minimum', async () => {
  const members = three()
  const [first, second] = members
  for (const member of members) member.apply(on([b, c], 1), 5)
  second.hasPin = true
  assert.equal(await isSpare(first), false)
  first.lost.add(c)
  assert.equal(await isSpare(first), true)
  for (const member of members) member.apply(on([b, c], 2), 6)
  assert.equal(await isSpare(first), false)
})

test('a holder that has not applied the change yet does not count: it may be removing its copy by an older one', async () => {
  const [first, second] = three()
  second.hasPin = true
  second.apply(on([b]), 4)
  first.apply(on([b]), 5)
  assert.equal(await isSpare(first), false)
  second.apply(on([b]), 5)
  assert.equal(await isSpare(first), true)
})

test('two members in front of one Kubo have one copy', async () => {
  const members = three()
  const [first, second, third] = members
  for (const member of members) member.apply(on([b, c], 1), 5)
  for (const member of [second, third]) member.hasPin = true
  second.kuboId = third.kuboId = first.kuboId
  assert.equal(await isSpare(first), false, 'it is the same Kubo: what goes here goes there')
  second.kuboId = third.kuboId = 'another'
  assert.equal(await isSpare(first), true)
  second.kuboId = first.kuboId
  assert.equal(await isSpare(first), false, 'what is let go of here would be missing there')
  second.kuboId = 'another'
  for (const member of members) member.apply(on([b, c], 2), 6)
  assert.equal(await isSpare(first), false)
})

test('a peer that cannot find out what is agreed now removes nothing', async () => {
  const [first] = three()
  first.barrier = () => Promise.reject(new Error('nobody leads'))
  assert.equal(await isSpare(first), false)
  const stop = new AbortController()
  stop.abort(new Error('stopped'))
  await assert.rejects(first.desired.isSpare(cid, { signal: stop.signal }), /stopped/)
})

test('removals in quick succession share a read barrier, but none passes a failed proposal, and a move has its own', async t => {
  const members = three()
  const [first, second] = members
  first.desired.onStatus({ isAvailable: true, isReady: true, removedAt: null })
  const barriers = t.mock.method(first, 'barrier').mock
  const barriersOfRemoval = async () => {
    barriers.resetCalls()
    first.apply(undefined, 4)
    assert.equal(await isSpare(first), true)
    return barriers.callCount()
  }
  assert.deepEqual([await barriersOfRemoval(), await barriersOfRemoval()], [1, 0])
  await first.clock.advance(251)
  assert.deepEqual([await barriersOfRemoval(), await barriersOfRemoval()], [1, 0])
  const wallMs = first.clock.wallMs()
  t.mock.method(first.clock, 'wallMs', () => wallMs + 60_000)
  assert.equal(await barriersOfRemoval(), 1, 'the machine was suspended')

  second.hasPin = true
  for (const member of members) member.apply(on([b]), 5)
  barriers.resetCalls()
  assert.deepEqual([await isSpare(first), barriers.callCount()], [true, 2])
  first.apply(undefined, 6)
  first.fence = () => Promise.reject(new Error('nobody leads'))
  assert.equal(await isSpare(first), false)
})

test('a slow read barrier serves the removals that were applied before it began, and no later one', async t => {
  const [first] = three()
  first.desired.onStatus({ isAvailable: true, isReady: true, removedAt: null })
  const barriers = t.mock.method(first, 'barrier', () => first.clock.advance(300)).mock
  first.apply(undefined, 4)
  assert.deepEqual([await isSpare(first), await isSpare(first), barriers.callCount()], [true, true, 1])
  first.apply(undefined, 5)
  assert.deepEqual([await isSpare(first), barriers.callCount()], [true, 2])
})

test('the tracker is notified of what this peer is to hold, and of the rest only what it held', async () => {
  const [first] = three()
  first.desired.onStatus({ isAvailable: true, isReady: true, removedAt: null })
  first.apply(on([b]), 1)
  first.apply(on([a, b]), 2)
  first.apply(on([c]), 3)
  first.apply(undefined, 4)
  assert.deepEqual(first.trackerCalls, ['start', 'want 2', 'release 3'])
})

test('a peer that was removed while it was away touches nothing: its tracker starts when it hears what is agreed, and stops when it is removed', async () => {
  const [first] = three()
  first.desired.onStatus({ isAvailable: false, isReady: true, removedAt: null })
  first.apply(on([a]), 1)
  assert.deepEqual(first.trackerCalls, [])
  first.desired.onStatus({ isAvailable: true, isReady: true, removedAt: null })
  first.desired.onStatus({ isAvailable: false, isReady: true, removedAt: null })
  first.apply(on([a]), 2)
  assert.deepEqual(first.trackerCalls, ['start', 'want 2'], 'one that has begun goes on')
  first.desired.onStatus({ isAvailable: false, isReady: true, removedAt: 3 })
  first.apply(on([a]), 4)
  first.desired.onStatus({ isAvailable: true, isReady: true, removedAt: null })
  assert.deepEqual(first.trackerCalls, ['start', 'want 2', 'stop'])
})

test('without contact, a peer that has a state starts its tracker suspended, unless it was removed', async () => {
  const [{ desired, trackerCalls }, removed] = three()
  const { signal } = new AbortController()
  for (const isReady of [false, true]) {
    assert.equal(trackerCalls.length, 0)
    desired.onStatus({ isAvailable: false, isReady, removedAt: null })
    await desired.worker.work(signal)
  }
  desired.onStatus({ isAvailable: true, isReady: true, removedAt: null })
  assert.deepEqual(trackerCalls, ['start suspended', 'start'])
  removed.desired.onStatus({ isAvailable: false, isReady: true, removedAt: 3 })
  await removed.desired.worker.work(signal)
  assert.deepEqual(removed.trackerCalls, ['stop'])
})

// Evidence for: A moved copy is verified first
test('a holder whose Kubo lists the pin but cannot read it does not count', async () => {
  const [first, second] = three()
  for (const member of [first, second]) member.apply(on([b], 1), 5)
  Object.assign(second, { hasPin: true, isReadable: false })
  assert.equal(await isSpare(first), false)
  second.isReadable = true
  assert.equal(await isSpare(first), true)
})

test('a copy stays if the pin changes on either side while the other one is read', async () => {
  for (const changing of [0, 1] as const) {
    const members = three()
    for (const member of members) member.apply(on([b]), 5)
    members[1].hasPin = true
    members[1].onRead = () => members[changing].apply(on([a]), 6)
    assert.equal(await isSpare(members[0]), false)
  }
})

test('a copy stays if this peer falls behind while the other one is read, and the pin has come back to it', async () => {
  const members = three()
  const [lagging, holder] = members
  for (const member of members) member.apply(on([b]), 5)
  holder.hasPin = true
  holder.onRead = () => {
    lagging.barrier = async () => lagging.apply(on([a, b]), 6)
  }
  assert.equal(await isSpare(lagging), false)
})

test('no Kubo reads its copy until enough holders have one', async () => {
  const members = three()
  const [first, second, third] = members
  for (const member of members) member.apply(on([b, c], 2), 5)
  let reads = 0
  second.onRead = () => reads++
  second.hasPin = true
  assert.deepEqual([await isSpare(first), reads], [false, 0])
  third.hasPin = true
  assert.deepEqual([await isSpare(first), reads], [true, 1])
})

test('a copy stays for a holder with the same Kubo, also while that one has not read it', async () => {
  const members = three()
  const [first, second, third] = members
  for (const member of members) member.apply(on([b, c], 1), 5)
  Object.assign(second, { hasPin: true, isReadable: false, kuboId: first.kuboId })
  third.hasPin = true
  assert.equal(await isSpare(first), false)
})

test('a copy stays for a holder that has reported the same Kubo, also if that one does not confirm its copy', async () => {
  const members = three()
  const [first, , third] = members
  for (const member of members) member.apply(on([b, c], 1), 5)
  third.hasPin = true
  first.lost.add(b)
  assert.equal(await isSpare(first), true)
  first.reportedKubos.set(b, first.kuboId)
  assert.equal(await isSpare(first), false)
})

test('an unpin is deferred during the first check of the store, and resumes after it; then a seen removal needs no check', async () => {
  const member = new Member(a, new MemoryNetwork())
  const check = Promise.withResolvers<void>()
  Object.assign(member.storeCheck, { hasPassed: false, passedRecently: () => check.promise })
  member.desired.onStatus({ isAvailable: true, isReady: true, removedAt: null })
  member.apply(undefined, 1)
  assert.equal(await member.clock.settle(member.desired.isSpare(cid, {})), false)

  check.resolve()
  await member.clock.advance(1)
  assert.equal(member.trackerCalls.at(-1), 'review')

  Object.assign(member.storeCheck, { hasPassed: true, passedRecently: () => Promise.reject(new Error('damaged')) })
  assert.equal(await member.desired.isSpare(cid, {}), true)
  assert.equal(await member.desired.isSpare(inline('only missing'), {}), false)
})

test('a move is work of the repair, unless no member has had the content; a pin and an unpin are work of their owner', () => {
  const [first] = three()
  first.desired.onStatus({ isAvailable: true, isReady: true, removedAt: null })
  const of = (allocations: readonly PeerId[]) => ({ ...on(allocations), name: 'acme/' })
  first.apply(of([a]), 1)
  first.apply(of([b]), 2)
  first.apply(of([a]), 3)
  first.apply(undefined, 4)
  assert.deepEqual(first.owners.splice(0), ['acme/', repairOwner, repairOwner, 'acme/'])
  first.hasArrived = false
  first.apply(of([b]), 5)
  first.apply(of([a]), 6)
  assert.deepEqual(first.owners, ['acme/'])
})

test('of many moved copies, four at a time are verified, also after one has given up waiting', async () => {
  const members = three()
  const [first, second] = members
  for (const member of members) member.apply(on([b]), 5)
  second.hasPin = true
  const mayEnd = Promise.withResolvers<void>()
  let reads = 0
  second.onRead = () => void reads++
  // The barrier after the reading keeps a removal in its slot.
  first.barrier = () => (reads > 0 ? mayEnd.promise : Promise.resolve())
  const leaving = new AbortController()
  const answers = Promise.allSettled(Array.from({ length: 10 }, (_, at) => first.desired.isSpare(cid, at === 4 ? leaving : {})))
  for (let turns = 0; turns < 10; turns++) await first.clock.advance(0)
  assert.equal(reads, 4)

  leaving.abort()
  mayEnd.resolve()

  assert.deepEqual([(await answers).filter(({ status }) => status === 'fulfilled').length, reads], [9, 9])
})
