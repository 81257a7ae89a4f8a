/** Three peers with a receiver, whose reports reach each other, and a clock that the test moves. */
import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Episodes, type Membership } from '../../../../cluster/health/episodes.ts'
import { Notifier } from '../../../../cluster/health/notifications/notifier.ts'
import { SentNotifications } from '../../../../cluster/health/notifications/sent-notifications.ts'
import type { DetectedProblem } from '../../../../cluster/health/problem.ts'
import type { Report } from '../../../../cluster/reports/report.ts'
import { type Notice, type NoticeReceiver, NoticeRefusedError } from '../../../../src/api/notice.ts'
import { Tasks } from '../../../../src/runtime/lifetime.ts'
import { openLog } from '../../../../src/runtime/log.ts'
import type { PeerId, ProblemCode } from '../../../../src/types.ts'
import { ManualClock } from '../../../support/manual-clock.ts'

const log = openLog({ level: 'silent', name: 'test' })
const [a, b, c] = ['a', 'b', 'c'] as readonly string[] as readonly [PeerId, PeerId, PeerId]

class World implements AsyncDisposable {
  readonly sent: Notice[] = []
  /** Why a peer cannot reach the receiver. */
  readonly failures = new Map<PeerId, string>()
  readonly down = new Set<PeerId>()
  leader: PeerId | null = a
  problems: DetectedProblem[] = []
  refuses: (notice: Notice) => boolean = () => false
  needsRepeats = false
  readonly folder: string
  readonly #clock = new ManualClock()
  readonly #peers = new Map<PeerId, { readonly notices: Notifier; readonly episodes: Episodes; readonly sent: SentNotifications }>()
  readonly #reports = new Map<PeerId, Report['notices']>()
  readonly #listeners = new Map<PeerId, () => void>()

  private constructor(folder: string) {
    this.folder = folder
  }

  static async open(...peers: readonly PeerId[]): Promise<World> {
    const world = new World(await mkdtemp(join(tmpdir(), 'notices-')))
    for (const peer of peers) await world.start(peer)
    return world
  }

  /** Starts it again if it runs: it then knows what is on its disk. */
  async start(self: PeerId): Promise<void> {
    const folder = join(this.folder, self)
    await mkdir(folder, { recursive: true })
    const sent = new SentNotifications({ folder, log })
    await sent.read()
    const clock = this.#clock
    const membership: Membership = {
      leader: () => this.leader,
      others: () =>
        [a, b, c]
          .filter(id => id !== self)
          .map(id => ({ id, name: `peer-${id}`, isConnected: !this.down.has(id), report: { notices: this.#reports.get(id) } }))
    }
    const episodes = new Episodes({ ...membership, detect: () => this.problems, clock })
    const notices = new Notifier({
      ...{ self, name: `peer-${self}`, clusterId: () => 'cluster', episodes, ...membership },
      receiver: {
        needsRepeats: this.needsRepeats,
        send: async notice => {
          const error = this.failures.get(self)
          if (error !== undefined) throw new Error(error)
          if (this.refuses(notice)) throw new NoticeRefusedError('answers with status 400')
          this.sent.push(notice)
        }
      },
      sent,
      sendReport: () => this.report(self, notices.reportSection),
      onReport: listener => this.#listeners.set(self, listener),
      clock
    })
    this.#peers.set(self, { notices, episodes, sent })
    this.#reports.set(self, notices.reportSection)
  }

  report(from: PeerId, section: Report['notices']): void {
    this.#reports.set(from, section)
    for (const [id, listener] of this.#listeners) if (id !== from && !this.down.has(id)) listener()
  }

  /** Lets one peer check and deliver, without the periodic report that follows in {@link pass}. */
  async deliverAt(peer: PeerId): Promise<void> {
    const { episodes, notices } = this.#peers.get(peer) ?? assert.fail()
    episodes.check()
    await notices.deliver()
  }

  async pass({ seconds }: { readonly seconds: number }): Promise<void> {
    for (let passed = 0; passed < seconds; passed += 5) {
      this.#clock.jump(5_000)
      // At the same time, so that none knows yet what another one sends.
      const checks = [...this.#peers].map(async ([id, { notices, episodes, sent }]) => {
        if (this.down.has(id)) return
        episodes.check()
        await notices.deliver()
        await sent.write()
        this.#reports.set(id, notices.reportSection)
      })
      await Promise.all(checks)
    }
  }

  /** What the receiver has got, such as `kubo-full begins (peer-a)`. */
  get received(): readonly string[] {
    return this.sent.flatMap(({ peerName, problems }) => problems.map(({ code, status }) => `${code} ${status} (${peerName})`))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return rm(this.folder, { recursive: true })
  }
}

const problem = (code: ProblemCode, ...peers: readonly PeerId[]): DetectedProblem => ({
  about: '',
  sentences: `${code}.`,
  code,
  urgency: 'act',
  peers,
  figures: {},
  text: `${code}.`,
  help: []
})

test('the beginning and the end of a problem are sent once for the cluster, by the leader', async () => {
  await using world = await World.open(a, b, c)
  world.problems = [problem('kubo-full', b)]
  await world.pass({ seconds: 25 })
  assert.deepEqual(world.received, [], 'it may be over soon')
  await world.pass({ seconds: 600 })
  assert.deepEqual(world.received, ['kubo-full begins (peer-a)'])
  world.problems = []
  await world.pass({ seconds: 600 })
  assert.deepEqual(world.received, ['kubo-full begins (peer-a)', 'kubo-full ends (peer-a)'])
  const [begins, ends] = world.sent.flatMap(({ problems }) => problems)
  assert.deepEqual([begins?.peers, begins?.since, begins?.until], [['peer-b'], 1_700_000_005_000, undefined])
  assert.equal(ends?.until, 1_700_000_630_000)
})

test('another peer goes on if the leader is lost, and repeats nothing', async () => {
  await using world = await World.open(a, b, c)
  world.problems = [problem('kubo-full', b)]
  await world.pass({ seconds: 60 })
  world.down.add(a)
  world.leader = c
  world.problems = [problem('kubo-full', b), problem('peer-unreachable', a)]
  await world.pass({ seconds: 60 })
  world.problems = [problem('peer-unreachable', a)]
  await world.pass({ seconds: 120 })
  assert.deepEqual(world.received, ['kubo-full begins (peer-a)', 'peer-unreachable begins (peer-c)', 'kubo-full ends (peer-c)'])
})

test('while the receiver is away nothing is lost, and afterwards each problem is sent once', async () => {
  await using world = await World.open(a, b, c)
  for (const peer of [a, b, c]) world.failures.set(peer, 'answers with status 502')
  world.problems = [problem('kubo-full', b), problem('no-secret')]
  await world.pass({ seconds: 1_800 })
  world.problems = [problem('no-secret')]
  await world.pass({ seconds: 1_800 })
  world.failures.clear()
  await world.pass({ seconds: 900 })
  assert.deepEqual(
    world.received.map(text => text.replace(/ \(.*/, '')),
    ['no-secret begins', 'kubo-full ends']
  )
  const [first, ...others] = world.sent
  assert.ok(first?.undeliveredSince)
  assert.deepEqual(
    others.flatMap(({ problems }) => problems),
    []
  )
})

test('a peer that does not reach the receiver leaves it to the others', async () => {
  await using world = await World.open(a, b, c)
  world.failures.set(a, 'cannot be reached (ECONNREFUSED)')
  world.problems = [problem('kubo-full', b)]
  await world.pass({ seconds: 600 })
  assert.deepEqual(world.received, ['kubo-full begins (peer-b)'])
})

test('a problem that comes and goes is sent ever more rarely', async () => {
  await using world = await World.open(a)
  for (let hour = 0; hour < 6; hour++)
    for (let round = 0; round < 12; round++) {
      world.problems = [problem('pins-failed', a)]
      await world.pass({ seconds: 150 })
      world.problems = []
      await world.pass({ seconds: 150 })
    }
  assert.ok(world.received.length > 2 && world.received.length <= 8, `${world.received.length} messages for 72 rounds`)
})

test('many problems at once share a few messages', async () => {
  await using world = await World.open(a, b, c)
  world.problems = Array.from({ length: 25 }, (_, at) => ({ ...problem('kubo-full', b), about: `${at}` }))
  await world.pass({ seconds: 300 })
  assert.deepEqual(
    world.sent.map(({ problems }) => problems.length),
    [10, 10, 5]
  )
})

test('a problem does not end only because no peer can see it', async () => {
  await using world = await World.open(a, b, c)
  world.problems = [problem('kubo-unreachable', b), problem('too-few-peers-for-pins')]
  await world.pass({ seconds: 60 })
  // Its peer is lost with it, and then the leader, who alone counts pins.
  world.down.add(b)
  world.problems = [problem('too-few-peers-for-pins')]
  await world.pass({ seconds: 300 })
  world.leader = null
  world.problems = []
  await world.pass({ seconds: 300 })
  assert.deepEqual(world.received, ['kubo-unreachable begins (peer-a)', 'too-few-peers-for-pins begins (peer-a)'])
  world.leader = a
  world.down.clear()
  await world.pass({ seconds: 300 })
  assert.deepEqual(world.received.slice(2), ['kubo-unreachable ends (peer-a)', 'too-few-peers-for-pins ends (peer-a)'])
})

test('after a restart of all peers nothing is sent again, and what has ended meanwhile is', async () => {
  await using world = await World.open(a)
  world.problems = [problem('kubo-full', a), problem('no-secret')]
  await world.pass({ seconds: 60 })
  world.problems = [problem('no-secret')]
  await world.start(a)
  await world.pass({ seconds: 300 })
  assert.deepEqual(world.received.slice(2), ['kubo-full ends (peer-a)'])
  assert.equal(world.sent.at(-1)?.problems[0]?.text, 'A Kubo is full.')
})

test('the file of sent notifications that version 0.2.0 wrote is still read', async () => {
  await using world = await World.open(a)
  await writeFile(join(world.folder, a, 'notices.json'), '[["no-secret",1699999990000,1699999900000,false,1]]')
  await world.start(a)
  world.problems = [problem('no-secret')]
  await world.pass({ seconds: 300 })
  assert.deepEqual(world.received, [])
})

test('the workers deliver after 30 s, and a receiver that hangs does not hold up the checks', async () => {
  const clock = new ManualClock()
  const membership: Membership = { leader: () => a, others: () => [] }
  const episodes = new Episodes({ ...membership, detect: () => [problem('no-secret')], clock })
  let checks = 0
  episodes.subscribe(() => checks++)
  const sentMs: number[] = []
  const send: NoticeReceiver['send'] = (_notice, options) => {
    sentMs.push(clock.monotonicMs())
    return clock.sleep(3_600_000, options)
  }
  const sent = Object.assign(new SentNotifications({ folder: '', log }), { read: async () => {}, write: async () => {} })
  const receiver = { needsRepeats: false, send }
  const notices = new Notifier({
    ...membership,
    self: a,
    name: 'a',
    clusterId: () => '',
    episodes,
    receiver,
    sent,
    sendReport() {},
    onReport() {},
    clock
  })
  await using tasks = new Tasks((_name, error) => assert.fail(error as Error))
  tasks.spawn(clock, episodes.worker)
  tasks.spawn(clock, notices.worker)
  await clock.advance(100_000)
  assert.deepEqual([sentMs, checks], [[35_000], 20])
})

test('a peer that was removed sends nothing', async () => {
  await using world = await World.open(a)
  world.problems = [problem('removed', a)]
  await world.pass({ seconds: 600 })
  assert.deepEqual(world.sent, [])
})

test('a problem that the receiver refuses holds up no other, and arrives with its title', async () => {
  await using world = await World.open(a)
  world.refuses = ({ problems }) => problems.some(({ text, code }) => text === 'kubo-full.' || code === 'no-secret')
  world.problems = [problem('no-secret'), problem('kubo-full', b), problem('two-secrets')]
  await world.pass({ seconds: 900 })
  world.problems.push(problem('peer-unreachable', c))
  await world.pass({ seconds: 400 })
  assert.deepEqual(
    world.sent.flatMap(({ problems }) => problems.map(({ text }) => text)),
    ['two-secrets.', 'A Kubo is full.', 'peer-unreachable.']
  )
})

/** Peers with a receiver that keeps no state. */
async function withAlertmanager(...peers: readonly PeerId[]) {
  const world = await World.open()
  world.needsRepeats = true
  for (const peer of peers) await world.start(peer)
  /** What it gets in this time, each once. */
  const receives = async (seconds: number) => {
    world.sent.length = 0
    await world.pass({ seconds })
    return [...new Set(world.sent.flatMap(({ problems }) => problems.map(({ urgency, status }) => `${urgency} ${status}`)))].sort()
  }
  return { world, receives, [Symbol.asyncDispose]: () => world[Symbol.asyncDispose]() }
}

test('an Alertmanager is sent an open problem every minute, also by the next sender, and its end for five minutes', async () => {
  await using opened = await withAlertmanager(a, b, c)
  const { world, receives } = opened
  world.problems = [problem('kubo-full', b)]
  await world.pass({ seconds: 600 })
  assert.deepEqual(await receives(60), ['act begins'])
  assert.equal(world.sent.length, 1)
  world.down.add(a)
  world.leader = c
  assert.deepEqual(await receives(65), ['act begins'])
  world.problems = []
  await world.pass({ seconds: 70 })
  for (let minute = 0; minute < 5; minute++) assert.deepEqual(await receives(60), ['act ends'])
  await world.pass({ seconds: 60 })
  assert.deepEqual(await receives(600), [])
})

test('there an alert ends if its severity changes, and under each severity if that is not known after a restart', async () => {
  await using opened = await withAlertmanager(a)
  const { world, receives } = opened
  world.problems = [{ ...problem('peer-unreachable', b), urgency: 'mending' }]
  assert.deepEqual(await receives(120), ['mending begins'])
  world.problems = [problem('peer-unreachable', b)]
  assert.deepEqual(await receives(15), ['act begins', 'mending ends'])
  world.problems = []
  await world.start(a)
  assert.deepEqual(await receives(120), ['act ends', 'later ends', 'mending ends', 'undefined ends'])
})

test('a mass removal is sent at once, also right after another message, and only once', async () => {
  await using world = await World.open(a, b, c)
  world.problems = [problem('kubo-full', b)]
  await world.pass({ seconds: 35 })
  world.problems.push(problem('mass-removal'))
  await world.pass({ seconds: 5 })
  const both = ['kubo-full begins (peer-a)', 'mass-removal begins (peer-a)']
  assert.deepEqual(world.received, both)
  world.leader = b
  await world.start(a)
  await world.pass({ seconds: 600 })
  assert.deepEqual(world.received, both)
})

test('the next leader does not repeat what a leader has sent just before its restart', async () => {
  await using world = await World.open(a, b, c)
  world.problems = [problem('mass-removal')]
  await world.deliverAt(a)
  world.leader = b
  // A peer sends its first report before it has read its file.
  world.report(a, { told: [], toldRemovals: [] })
  await world.deliverAt(b)
  assert.deepEqual(world.received, ['mass-removal begins (peer-a)'])
})
