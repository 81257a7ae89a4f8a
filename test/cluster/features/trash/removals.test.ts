/** Events of removals and the problem of a mass removal, on a real pinset with a manual clock. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { isContentAtRisk, MassRemovals, massRemovalMs } from '../../../../cluster/features/trash/mass-removals.ts'
import { RemovalEvents } from '../../../../cluster/features/trash/removal-events.ts'
import { RemovalRates, windowMs } from '../../../../cluster/features/trash/removal-rates.ts'
import { massRemovalProblem } from '../../../../cluster/features/trash/removal-texts.ts'
import { Removals } from '../../../../cluster/features/trash/removals.ts'
import { problemIdOf } from '../../../../cluster/health/problem.ts'
import type { PinOperation } from '../../../../cluster/state/operations.ts'
import { removedAt, type TrashRow } from '../../../../cluster/state/tables/trash.ts'
import type { RemovalReason } from '../../../../src/api/trash.ts'
import { requestsOf, withAuthor } from '../../../../src/pin-requests.ts'
import { Tasks } from '../../../../src/runtime/lifetime.ts'
import { openLog } from '../../../../src/runtime/log.ts'
import type { Pin, Port } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { ManualClock } from '../../../support/manual-clock.ts'
import { examplePin } from '../../../support/pins.ts'
import { PinsetWorld } from '../../../support/pinset-world.ts'
import { collect } from '../../../support/stream.ts'
import { until } from '../../../support/until.ts'

const log = openLog({ level: 'silent', name: 'test' })
const range = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at)
const pinOf = (number: number, by = 'ann'): Pin => ({ ...examplePin, cid: testCid(number), expireAt: null, metadata: withAuthor({}, by) })

class World implements AsyncDisposable {
  readonly clock = new ManualClock()
  readonly events: string[] = []
  readonly state: PinsetWorld
  mass!: MassRemovals
  delayMs = 0
  hasTrash = true
  #running = new AsyncDisposableStack()

  constructor(state: PinsetWorld) {
    this.state = state
  }

  /** With pins from 0 on. */
  static async open(pins: number, threshold = 0): Promise<World> {
    const world = new World(await PinsetWorld.open())
    await world.state.apply(...range(0, pins).map(number => world.pin(number)))
    await world.restart(threshold)
    return world
  }

  async restart(threshold = 0): Promise<void> {
    await this.#running.disposeAsync()
    this.#running = new AsyncDisposableStack()
    const { clock } = this
    const { pinset, folder } = this.state
    const parts = { pinset, folder, clock, log, nowMs: clock.wallMs, isTrashOff: () => !this.hasTrash, onChange: () => {} }
    this.mass = new MassRemovals(parts, { threshold })
    this.#running.use(await this.mass.start())
    const emit = (_: string, text: string, { author }: { author?: { name: string } | undefined } = {}) =>
      void this.events.push(`${author?.name}: ${text}`)
    const tasks = this.#running.use(new Tasks((_, error) => assert.ifError(error)))
    tasks.spawn(clock, this.mass.worker)
    tasks.spawn(clock, new RemovalEvents({ pinset, clock, emit, isLeader: () => true }).worker)
  }

  pin(number: number, changes: Partial<Pin> = {}): PinOperation {
    return { type: 'pin', pin: { ...pinOf(number), ...changes }, basedOn: 0 }
  }

  /** @param basedOn the version of the pin */
  unpin(number: number, { by = 'ann', port = 'rest', reason = 'removed', basedOn = number + 1 }: Removing = {}): PinOperation {
    const removals = new Removals({ pinset: this.state.pinset, delayMs: () => this.delayMs, nowMs: this.clock.wallMs })
    const pin = pinOf(number)
    const removal = removals.of(pin, { requests: [], removed: requestsOf(pin) }, { reason, author: { name: by, address: '', port } })
    return { type: 'unpin', cid: pin.cid, basedOn, ...(removal && this.hasTrash && { removal }) }
  }

  remove(from: number, to: number, options?: Removing): Promise<void> {
    return this.state.apply(...range(from, to).map(number => this.unpin(number, options)))
  }

  get texts(): readonly string[] {
    return this.mass.problems.map(({ sentences }) => sentences)
  }

  /** Lets time pass until the problems have these numbers of requests. */
  async counts(...wanted: number[]): Promise<void> {
    await until(`problems of ${wanted} requests`, async () => {
      await this.clock.advance(1_000)
      return this.mass.problems.map(({ figures }) => figures.requests).join() === wanted.join()
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#running.disposeAsync()
    await this.state[Symbol.asyncDispose]()
  }
}

interface Removing {
  readonly by?: string
  readonly port?: Port
  readonly reason?: RemovalReason
  readonly basedOn?: number
}

test('removals are summed up by author and port, each sum with the command that restores it', async () => {
  await using world = await World.open(30)
  await world.remove(0, 3)
  await world.clock.advance(500)
  await world.remove(3, 5)
  await world.remove(5, 6, { by: '', port: 'proxy' })
  await world.remove(6, 9, { reason: 'expired' })
  await world.clock.advance(1_000)
  assert.deepEqual(world.events.splice(0), [
    'ann: 5 pin requests were removed through the REST API: "flotilla trash restore --by ann --since 2023-11-14T22:13:20Z --until 2023-11-14T22:13:20.500Z" restores them',
    `: 1 pin request was removed through the IPFS proxy without a login: "flotilla trash restore --by '' --since 2023-11-14T22:13:20.500Z --until 2023-11-14T22:13:20.500Z" restores it`
  ])
  await world.remove(9, 11)
  await world.restart()
  assert.match(world.events.join(), /^ann: 2 pin requests/, 'a peer that stops reports the rest')
})

test('thousands of authors cause few events, which name the largest removal and leave none uncounted', async () => {
  await using world = await World.open(2_600, -1)
  await world.state.apply(...range(0, 2_600).map(number => world.unpin(number, { by: number < 2_500 ? `user-${number}` : 'script' })))
  await world.clock.advance(1_300_000)
  assert.ok(world.events.length < 20, `${world.events.length}`)
  assert.match(world.events[0] ?? '', /^script: 100 /)
  assert.equal(
    world.events.reduce((sum, text) => sum + Number(/: (\d+) /.exec(text)?.[1]), 0),
    2_600
  )
  assert.deepEqual(world.texts, [], 'detection is switched off')
})

test('a large removal gets the next event, even if its author has waited in vain for one with a small removal', async () => {
  await using world = await World.open(200, -1)
  const pairs = range(0, 32).map(number => world.unpin(number, { by: `user-${number >> 1}` }))
  await world.state.apply(...pairs.slice(0, 30))
  await world.clock.advance(30_000)
  await world.state.apply(...pairs.slice(30), world.unpin(32, { by: 'script' }))
  await world.clock.advance(45_000)
  await world.remove(33, 133, { by: 'script' })
  await world.clock.advance(120_000)
  assert.match(world.events.at(-1) ?? '', /^script: 101 /)
})

test('the threshold is a tenth of the pins, from 10 to 10,000, unless it is set', () => {
  const thresholdOf = (pins: number, threshold = 0) => {
    let removed = 0
    let isMass = false
    const parts = { pins: () => pins - removed, isTrashOff: () => true, nowMs: () => 1, onMass: () => (isMass = true) }
    const rates = new RemovalRates(parts, { threshold })
    const before = pinOf(1)
    const change = { cid: before.cid, cidBytes: new Uint8Array(), before, after: undefined, record: undefined }
    while (!isMass) rates.count([{ ...change, index: ++removed }], [])
    return removed
  }
  assert.deepEqual(
    [20, 2_500, 10_000_000].map(pins => thresholdOf(pins)),
    [10, 250, 10_000]
  )
  assert.equal(thresholdOf(2_500, 3), 3)
})

test('a mass removal is a problem at once, over all ports and after a restart, until its requests are back or purged', async () => {
  await using world = await World.open(20)
  await world.remove(0, 5)
  await world.clock.advance(120_000)
  await world.remove(5, 9, { port: 'proxy' })
  assert.deepEqual(world.texts, [])
  await world.remove(9, 10, { port: 'pinning' })
  assert.deepEqual(world.texts, [
    'ann has removed 10 pin requests, whose content a garbage collection would delete. ' +
      'To undo it: "flotilla trash restore --by ann --since 2023-11-14T22:13:20Z". ' +
      'Until then, collect no garbage, and stop Kubos that run with --enable-gc. ' +
      'Automatic collections may go on, unless you run "flotilla ipfs gc pause --for 24h". If it was meant, this message ends after a day.'
  ])
  const ids = world.mass.problems.map(problemIdOf)
  await world.remove(10, 20)
  await world.counts(20)
  await world.restart()
  assert.deepEqual(world.mass.problems.map(problemIdOf), ids)
  const reported = world.mass.reportSection
  const rows: TrashRow[] = await collect(world.state.pinset.trash.list({ isOldestFirst: true }))
  const early = rows.filter(row => removedAt(row) === removedAt(rows[0] as TrashRow))
  await world.state.apply({ type: 'trash', edits: early.map(({ id }) => ({ id, change: 'all' })) })
  await world.counts(15)
  // As by an import, which leaves the rows in the trash.
  await world.state.apply(...range(5, 20).map(number => world.pin(number)))
  await world.counts()
  world.mass.merge(reported, { isLeader: true })
  assert.deepEqual(world.texts, [], 'the report of a slower peer does not bring it back')
  await world.state.apply(...range(5, 20).map(number => world.unpin(number, { basedOn: world.state.index - 19 + number })))
  assert.equal(world.texts.length, 1)
  assert.notDeepEqual(world.mass.problems.map(problemIdOf), ids, 'the next one is notified anew')
})

test('an author who goes on removing single pins does not have the trash read for each', async t => {
  await using world = await World.open(60, 30)
  await world.remove(0, 30)
  await world.counts(30)
  const list = t.mock.method(world.state.pinset.trash, 'list')
  for (const number of range(30, 50)) {
    await world.remove(number, number + 1)
    await world.clock.advance(2_000)
    await world.mass.worker.work(t.signal)
  }
  await world.counts(50)
  assert.ok(list.mock.callCount() <= 9, `${list.mock.callCount()} recounts in 40 s`)
})

test('a peer that has missed it learns of it from a report, and it ends after a day', async () => {
  await using world = await World.open(20, -1)
  world.delayMs = 7 * massRemovalMs
  await world.remove(0, 20)
  await world.restart()
  const at = world.clock.wallMs()
  world.mass.merge([{ by: 'ann', key: at, since: at, last: at, requests: 10, held: 10 }], { isLeader: true })
  await world.counts(20)
  assert.doesNotMatch(world.texts.join(), /garbage|--until/)
  world.clock.jump(windowMs)
  assert.match(world.texts.join(), /--until 2023-11-14T23:13:20Z"/)
  world.clock.jump(massRemovalMs - windowMs)
  assert.deepEqual(world.texts, [])
})

test('content is at risk until its author has replaced as many pins, and again after a mass removal that only others have seen', async () => {
  await using world = await World.open(20)
  const isAtRisk = () => world.mass.reportSection.some(isContentAtRisk)
  await world.remove(0, 10)
  await world.restart()
  for (const number of range(10, 20)) {
    assert.equal(isAtRisk(), true)
    await world.state.apply(world.pin(number + 100))
    await world.remove(number, number + 1)
  }
  await world.restart()
  assert.equal(isAtRisk(), false)
  const [row = assert.fail()] = world.mass.reportSection
  world.mass.merge([{ ...row, last: row.last + 1, unreplaced: 10 }], { isLeader: false })
  assert.equal(isAtRisk(), true)
})

test('churn, updates, expiry, slow removals and those of many authors are no mass removal', async () => {
  await using world = await World.open(80)
  const { state } = world
  // In one batch, as on a peer that catches up.
  await state.apply(...range(0, 30).flatMap(at => [world.pin(100 + at), world.unpin(100 + at, { basedOn: state.index + 2 * at + 1 })]))
  await state.apply(...range(0, 20).map(number => world.pin(200 + number, { pinUpdate: testCid(number) })))
  await world.remove(0, 20)
  await world.remove(20, 40, { reason: 'expired' })
  await state.apply(...range(40, 60).map(number => world.unpin(number, { by: `user-${number % 4}` })))
  for (const from of [60, 67, 74]) {
    await world.remove(from, from + 6)
    world.clock.jump(windowMs + 1)
  }
  assert.deepEqual([world.texts, state.pinset.trashCounts.rows], [[], 108])
})

test('a mass removal that the trash could not take says so, and ends after an hour', async () => {
  await using world = await World.open(20)
  world.hasTrash = false
  await world.remove(0, 10)
  assert.match(world.texts.join(), /^At least 10 pin requests were removed and are not in the trash.*collect no garbage.*import a backup/)
  world.clock.jump(windowMs)
  assert.deepEqual(world.texts, [])
})

const withoutBash = spawnSync('bash', ['-c', ':']).status !== 0 && 'bash is not installed'

test('a shell passes any name in the command as it is', { skip: withoutBash }, () => {
  for (const by of ['', 'a b', "it's", '"$(id)" `id` \\', 'a@b.org', '<!channel>', '-x', 'Zoë\n\u202e', '*', '~']) {
    const { command = '' } = massRemovalProblem({ by, key: 0, since: 0, requests: 10, held: 0 }).help[0] ?? {}
    assert.doesNotMatch(command, /[@<>\p{C}]/u)
    const words = execFileSync('bash', ['-c', `flotilla() { printf '%s\\0' "$@"; }; ${command}`], { encoding: 'utf8' }).split('\0')
    assert.deepEqual(words.slice(2, -3), by.startsWith('-') ? [`--by=${by}`] : ['--by', by])
  }
})

test('removals are a drift if they add up amid many replacements, but not if they come in a row, or beside a few', () => {
  const isDrift = (steps: string) => {
    const bursts: boolean[] = []
    const onMass = ({ isDrift }: { isDrift: boolean }) => bursts.push(isDrift)
    const rates = new RemovalRates({ pins: () => 100, isTrashOff: () => true, nowMs: () => 1, onMass }, { threshold: 10 })
    const pin = pinOf(1)
    for (const [index, step] of [...steps].entries()) {
      const [before, after] = step === '+' ? [undefined, pin] : [pin, undefined]
      rates.count([{ cid: pin.cid, cidBytes: new Uint8Array(), before, after, record: undefined, index }], [])
    }
    return bursts
  }
  const steady = '-+'.repeat(5)
  assert.deepEqual(isDrift(`${`-${steady}`.repeat(8)}--`), [true])
  assert.deepEqual(isDrift(`-${steady.repeat(20)}${'-'.repeat(9)}`), [false])
  assert.deepEqual(isDrift('--+'.repeat(9)), [false])
})
