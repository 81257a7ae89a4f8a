/**
 * One customer floods a member, and another makes one call of each kind. The tracker is real and runs on virtual time. Kubo is a model: it
 * completes 300 pins a second, runs eight provider lookups at a time, and reports the progress of large pins. The large
 * pins of one customer come over a link that carries ten at full speed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Kubo } from '../../../../cluster/kubo/kubo.ts'
import type { Cid } from '../../../../src/types.ts'
import { inline } from '../../../support/cids.ts'
import { TrackerWorld, until } from '../../../support/tracker-world.ts'

interface Content {
  readonly source: 'member' | 'outside' | 'nobody'
  /** How long its blocks take to arrive. */
  readonly seconds?: number
  readonly isAwaited?: boolean
  /** Default: that of its owner. */
  readonly link?: string
}

/** The memory and the floods are a tenth of their real sizes, and so have the same ratio. */
const windowMax = 1_000
const many = 2 * windowMax
const hourMs = 3_600_000

class Member implements AsyncDisposable {
  readonly world: TrackerWorld
  readonly #contents = new Map<Cid, Content & { readonly link: string; nodes: number; doneSeconds: number }>()
  readonly #links = new Map<string, { pins: number; deliveredSeconds: number }>()
  readonly #lookups = new Set<object>()
  readonly #restore: () => void
  #freeMs = 0
  #isOver = false

  constructor(world: TrackerWorld) {
    this.world = world
    const { pin } = Kubo.prototype
    const fetch = this.#fetch.bind(this)
    const slowPin: Kubo['pin'] = async function (this: Kubo, wanted, options = {}) {
      await fetch(wanted.cid, options)
      await pin.call(this, wanted, options)
    }
    // A mock would remember each call.
    const before = { pin, config: Kubo.prototype.config }
    Object.assign(Kubo.prototype, { pin: slowPin, config: async () => ({ Routing: {} }) })
    this.#restore = () => void Object.assign(Kubo.prototype, before)
    // Each removal begins with a read barrier.
    world.onSpared = () => world.clock.sleep(80)
  }

  pin(owner: string, content: Content): Cid {
    // The CIDs of the owners are mixed in the backlog.
    const cid = inline(`${((this.#contents.size + 1) * 2_654_435_761) % 2 ** 32}`.padStart(10, '0'))
    this.#contents.set(cid, { link: owner, ...content, nodes: 0, doneSeconds: 0 })
    this.world.want(cid, { name: `${owner}${cid}`, owner })
    if (content.isAwaited) void this.wait(cid)
    return cid
  }

  pinMany(count: number, content: Content, owner = 'a/'): readonly Cid[] {
    return Array.from({ length: count }, () => this.pin(owner, content))
  }

  /** As the long polls of a client. */
  async wait(cid: Cid): Promise<void> {
    const { tracker, clock, wanted, fake } = this.world
    while (!this.#isOver && wanted.has(cid) !== fake.pins.has(cid)) {
      using _polled = tracker.prioritize(cid, () => {}, { wantsProgress: false })
      await clock.sleep(2_000)
    }
  }

  linkOf(owner: string) {
    if (!this.#links.has(owner)) this.#links.set(owner, { pins: 0, deliveredSeconds: 0 })
    return this.#links.get(owner) ?? assert.fail()
  }

  /** The seconds until Kubo has all of these pins that are wanted, and none of the others. */
  secondsUntilDone(cids: readonly Cid[], limitMs?: number): Promise<number> {
    const { wanted, fake } = this.world
    return this.secondsUntil(() => cids.every(cid => wanted.has(cid) === fake.pins.has(cid)), limitMs)
  }

  secondsUntil(isDone: () => boolean, limitMs = 600_000): Promise<number> {
    const { clock } = this.world
    const startMs = clock.monotonicMs()
    return until('the end', isDone, limitMs).then(
      () => (clock.monotonicMs() - startMs) / 1_000,
      () => Number.POSITIVE_INFINITY
    )
  }

  async #fetch(cid: Cid, { signal, onProgress }: NonNullable<Parameters<Kubo['pin']>[1]>): Promise<void> {
    const { clock } = this.world
    const content = this.#contents.get(cid) ?? assert.fail()
    while (content.source === 'nobody') await this.#lookUp(10_000, signal)
    if (content.source === 'outside') await this.#lookUp(3_000, signal)
    const link = this.linkOf(content.link)
    while (content.doneSeconds < (content.seconds ?? 0)) {
      link.pins++
      const gainedSeconds = await clock
        .sleep(500, { signal })
        .then(() => 0.5 * Math.min(1, 10 / link.pins))
        .finally(() => link.pins--)
      content.doneSeconds += gainedSeconds
      link.deliveredSeconds += gainedSeconds
      onProgress?.({ nodes: ++content.nodes, bytes: content.nodes })
    }
    this.#freeMs = Math.max(this.#freeMs, clock.monotonicMs()) + 3
    await clock.sleep(this.#freeMs - clock.monotonicMs(), { signal })
    onProgress?.({ nodes: content.nodes + 1, bytes: content.nodes + 1 })
  }

  /** Kubo asks the connected nodes for a second, and then queues a lookup. */
  async #lookUp(ms: number, signal: AbortSignal | undefined): Promise<void> {
    const { clock } = this.world
    await clock.sleep(1_000, { signal })
    const lookup = {}
    this.#lookups.add(lookup)
    try {
      while (![...this.#lookups.values().take(8)].includes(lookup)) await clock.sleep(250, { signal })
      await clock.sleep(ms, { signal })
    } finally {
      this.#lookups.delete(lookup)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true
    await this.world[Symbol.asyncDispose]()
    this.#restore()
  }
}

async function openMember(): Promise<Member> {
  const world = await TrackerWorld.open({ tracker: { concurrentPins: 10, recoverIntervalMs: 720_000, windowMax } })
  const member = new Member(world)
  world.tracker.start()
  await world.idle()
  return member
}

/** What each call takes on an idle member, in seconds. */
const calls = {
  'small, awaited': { content: { source: 'member', isAwaited: true }, idleSeconds: 0 },
  small: { content: { source: 'member' }, idleSeconds: 0 },
  'outside, awaited': { content: { source: 'outside', isAwaited: true }, idleSeconds: 4 },
  outside: { content: { source: 'outside' }, idleSeconds: 4 },
  'large, awaited': { content: { source: 'member', seconds: 30, isAwaited: true }, idleSeconds: 30 }
} as const

async function unpinMany(member: Member, count: number): Promise<readonly Cid[]> {
  const cids = member.pinMany(count, { source: 'member' })
  await member.secondsUntilDone(cids)
  await member.world.idle()
  for (const cid of cids) member.world.release(cid)
  return cids
}

interface Flood {
  readonly start: (member: Member) => readonly Cid[] | Promise<readonly Cid[]>
  /** When the other customer calls. */
  readonly afterMs: number
  /** What the flood took before owners had shares, if it ends. Of large pins, only the first 1,500 s of transfers count. */
  readonly formerSeconds?: number
}

const floods: Readonly<Record<string, Flood>> = {
  nothing: { start: () => [], afterMs: 0 },
  'pins that members have': { start: member => member.pinMany(many, { source: 'member' }), afterMs: 300, formerSeconds: 6.1 },
  'pins from outside': { start: member => member.pinMany(many, { source: 'outside' }), afterMs: 20_000, formerSeconds: 782 },
  'dead pins': { start: member => member.pinMany(many, { source: 'nobody' }), afterMs: 20_000 },
  '200 pins of 10 minutes': {
    start: member => member.pinMany(200, { source: 'member', seconds: 600 }),
    afterMs: 20_000,
    formerSeconds: 151
  },
  '40 large uploads': {
    start: member => member.pinMany(40, { source: 'member', seconds: 300, isAwaited: true }),
    afterMs: 3_000,
    formerSeconds: 151
  },
  '30 dead pins, awaited': { start: member => member.pinMany(30, { source: 'nobody', isAwaited: true }), afterMs: 20_000 },
  unpins: { start: member => unpinMany(member, 0.6 * windowMax), afterMs: 300, formerSeconds: 12.5 }
}

for (const [name, { start, afterMs, formerSeconds }] of Object.entries(floods))
  test(`beside ${name}, each call of another customer takes at most 5 s longer than on an idle member`, async t => {
    await using member = await openMember()
    const old = member.pinMany(2, { source: 'member' }, 'b/')
    await member.secondsUntilDone(old)
    const flood = await start(member)
    const { wanted, fake } = member.world
    const isOver = () => member.linkOf('a/').deliveredSeconds >= 1_500 || flood.every(cid => wanted.has(cid) === fake.pins.has(cid))
    const floodSeconds = formerSeconds === undefined ? undefined : member.secondsUntil(isOver, hourMs)
    await member.world.clock.sleep(afterMs)

    const pins = Object.entries(calls).map(async ([call, { content, idleSeconds }]) => {
      return [call, (await member.secondsUntilDone([member.pin('b/', content)])) - idleSeconds] as const
    })
    const unpins = old.map(async (cid, at) => {
      member.world.release(cid)
      if (at === 0) void member.wait(cid)
      return [at === 0 ? 'unpin, awaited' : 'unpin', await member.secondsUntilDone([cid])] as const
    })

    const delays = await Promise.all([...pins, ...unpins])
    const tookSeconds = (await floodSeconds) ?? 0
    t.diagnostic(`${delays.map(([call, seconds]) => `${call} +${seconds.toFixed(1)} s`).join('; ')}; the flood ${tookSeconds.toFixed(1)} s`)
    assert.deepEqual(
      delays.filter(([, seconds]) => seconds > 5),
      []
    )
    assert.ok(tookSeconds <= 1.1 * (formerSeconds ?? 0), `the flood took ${tookSeconds} s`)
  })

test('without tokens, a pin that a client waits for is not held up by large pins, nor by other waiting clients', async () => {
  await using member = await openMember()
  member.pinMany(200, { source: 'member', seconds: 600 }, '')
  member.pinMany(40, { source: 'member', seconds: 300, isAwaited: true }, '')
  await member.world.clock.sleep(3_000)

  const cid = member.pin('', { source: 'member', seconds: 30, isAwaited: true, link: 'own' })

  assert.ok((await member.secondsUntilDone([cid])) < 32)
})

test("a customer's list gets its half of the memory beside an import that has filled it", async () => {
  await using member = await openMember()
  member.pinMany(many, { source: 'member', seconds: 600 })

  const cids = member.pinMany(0.45 * windowMax, { source: 'member' }, 'b/')

  assert.ok((await member.secondsUntilDone(cids)) < 30)
  const { queued, pinning } = member.world.tracker.counts()
  assert.deepEqual([[...member.world.tracker.operations()].length <= windowMax, queued + pinning], [true, many])
})

test('more unpins than fit into memory are done beside an import that fills it for hours', async () => {
  await using member = await openMember()
  const old = member.pinMany(many, { source: 'member' })
  await member.secondsUntilDone(old)
  await member.world.idle()
  member.pinMany(many, { source: 'member', seconds: 600 })

  for (const cid of old) member.world.release(cid)

  assert.ok((await member.secondsUntilDone(old)) < 60)
  await until('none is counted', () => member.world.tracker.counts().unpinning === 0)
})
