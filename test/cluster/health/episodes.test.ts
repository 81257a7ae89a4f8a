import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Episodes, emitAlerts } from '../../../cluster/health/episodes.ts'
import { type DetectedProblem, detected } from '../../../cluster/health/problem.ts'
import type { EventKind, PeerId, ProblemMark } from '../../../src/types.ts'
import { ManualClock } from '../../support/manual-clock.ts'

class World {
  isLeader = true
  readonly emitted: (readonly [EventKind | undefined, string])[] = []
  readonly marks: (ProblemMark | undefined)[] = []
  readonly #clock = new ManualClock({ wallMs: 1_000_000 })
  #problems: readonly DetectedProblem[] = []
  #leader: PeerId | null = null
  readonly #others: { id: PeerId; name: string; isConnected: boolean; report: { problems: [string, number][] } }[] = []
  readonly episodes = new Episodes({
    detect: () => this.#problems,
    leader: () => this.#leader,
    others: () => this.#others,
    clock: this.#clock
  })

  constructor() {
    const emit: Parameters<typeof emitAlerts>[0]['emit'] = (_topic, text, { kind, problem } = {}) => {
      this.emitted.push([kind, text])
      this.marks.push(problem)
    }
    this.episodes.subscribe(emitAlerts({ isLeader: () => this.isLeader, emit, clock: this.#clock }))
  }

  /** Adds the report of another member. */
  receive(problems: [string, number][], { isLeader }: { isLeader: boolean }): void {
    const id = `other-${this.#others.length}` as PeerId
    this.#others.push({ id, name: id, isConnected: true, report: { problems } })
    this.#leader = isLeader ? id : null
  }

  check(...problems: readonly DetectedProblem[]): void {
    this.#problems = problems
    this.#clock.jump(5_000)
    this.episodes.check()
  }
}

const unreachable = (peer: string, seconds: number): DetectedProblem =>
  detected(
    'peer-unreachable',
    { about: peer, urgency: 'mending' },
    `${peer} does not answer peer-0 for ${seconds} s`,
    'It catches up when it is back'
  )

test('a problem causes one event when it lasts, and one when it is over', () => {
  const world = new World()
  world.check(unreachable('peer-1', 3))
  world.check()
  assert.deepEqual(world.emitted, [], 'it was short')
  for (const seconds of [3, 8, 13]) world.check(unreachable('peer-1', seconds))
  world.check(unreachable('peer-2', 3))
  assert.deepEqual(world.emitted, [
    ['alert_begins', 'peer-1 does not answer peer-0 for 8 s. It catches up when it is back.'],
    ['alert_ends', 'peer-1 does not answer peer-0 for 13 s']
  ])
})

test('a problem whose figures and reasons change is one problem, with one beginning and one end', () => {
  const world = new World()
  const away = (reason: string) => detected('kubo-unreachable', { about: 'b', urgency: 'act' }, `peer-b: pins wait, because ${reason}`)
  const reasons = [
    'Kubo does not answer: refused',
    'Kubo does not answer: refused',
    'no answer for 60 s',
    'a proxy answers with 502',
    'Kubo starts'
  ]
  for (const reason of reasons) world.check(away(reason))
  world.check()
  assert.deepEqual(
    world.emitted.map(([kind]) => kind),
    ['alert_begins', 'alert_ends']
  )
  const [begins, ends] = world.marks
  assert.deepEqual([begins?.code, begins?.since], ['kubo-unreachable', 1_005_000])
  assert.deepEqual(ends, begins, 'the end names its beginning')
})

test('one problem on two peers is two', () => {
  const world = new World()
  for (const seconds of [3, 8]) world.check(unreachable('peer-1', seconds), unreachable('peer-2', seconds))
  world.check(unreachable('peer-2', 13))
  assert.deepEqual(
    world.emitted.map(([kind, text]) => [kind, text.split(' ', 1)[0]]),
    [
      ['alert_begins', 'peer-1'],
      ['alert_begins', 'peer-2'],
      ['alert_ends', 'peer-1']
    ]
  )
})

test('only the leader emits, also for problems that began under the previous leader', () => {
  const world = new World()
  world.isLeader = false
  for (const seconds of [3, 8, 13]) world.check(unreachable('the old leader', seconds))
  assert.deepEqual(world.emitted, [])
  world.isLeader = true
  world.check(unreachable('the old leader', 18))
  assert.deepEqual(world.emitted, [['alert_begins', 'the old leader does not answer peer-0 for 18 s. It catches up when it is back.']])
})

test('all peers say that a problem began when the leader noticed it, and a new leader goes on with that', () => {
  const world = new World()
  world.isLeader = false
  const problem = unreachable('peer-1', 3)
  const [id] = [world.episodes.dated(problem).id]
  world.receive([[id, 1_002_000]], { isLeader: true })
  assert.equal(world.episodes.dated(problem).since, 1_002_000)
  // The leader is lost, and this peer is the next one.
  world.receive([], { isLeader: false })
  world.isLeader = true
  for (const seconds of [8, 13]) world.check(unreachable('peer-1', seconds))
  assert.deepEqual(world.episodes.reportSection, [[id, 1_002_000]])
  assert.equal(world.marks[0]?.since, 1_002_000)
  // One that has just started, and leads, learns it from the others.
  const fresh = new World()
  fresh.receive([[id, 900_000]], { isLeader: false })
  assert.equal(fresh.episodes.dated(problem).since, 900_000)
  assert.notEqual(fresh.episodes.dated(unreachable('peer-2', 3)).id, id)
})
