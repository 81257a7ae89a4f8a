/** Which follower holds which pin, at the scale of a small community. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { budget, headroomsOf, levelOf, Round } from '../../../../../cluster/features/followers/format/share.ts'

interface Follower {
  readonly space: number
  readonly held: Set<number>
  headroom: number
}

/** Ten followers with space mixed 1 : 10, and pins from kB to many MB. */
class World {
  readonly random: () => number
  readonly sizes: Float64Array
  readonly hashes: Float64Array
  readonly total: number
  readonly followers: Follower[] = []
  readonly copies: Uint16Array
  fetched = 0

  constructor(seed: number, pins: number) {
    let state = seed
    this.random = () => {
      state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
      return state / 2 ** 32
    }
    this.sizes = Float64Array.from({ length: pins }, () => Math.round(1_000 * 10_000 ** this.random()))
    this.hashes = Float64Array.from({ length: pins }, () => Math.floor(this.random() * 2 ** 32))
    this.total = this.sizes.reduce((sum, size) => sum + size, 0)
    this.copies = new Uint16Array(pins)
  }

  join(space: number): void {
    this.followers.push({ space, held: new Set(), headroom: Math.min(space * budget, this.total) })
  }

  leave(at: number): Follower | undefined {
    const [gone] = this.followers.splice(at, 1)
    for (const pin of gone?.held ?? []) this.copies[pin] = (this.copies[pin] ?? 0) - 1
    return gone
  }

  bytesOf({ held }: Follower): number {
    return [...held].reduce((sum, at) => sum + (this.sizes[at] ?? 0), 0)
  }

  get level(): number {
    return levelOf(
      this.followers.map(({ space }) => space),
      this.total
    )
  }

  get #round(): Round {
    return new Round(this, {
      level: this.level,
      headrooms: headroomsOf(this.followers.map(({ headroom }) => headroom)),
      copies: this.copies.slice()
    })
  }

  /** @param options.isInTurn each knows what the one before has taken. Else all decide at the same time */
  run(rounds: number, { isInTurn = false } = {}): void {
    for (let round = 0; round < rounds; round++) {
      let decision = this.#round
      for (const follower of this.followers) {
        if (isInTurn) decision = this.#round
        const { space, held } = follower
        const own = { space, used: this.bytesOf(follower), pins: held, has: (at: number) => held.has(at), bytesMax: space / 10 }
        const { taken, dropped } = decision.choose(own, this.random)
        for (const at of dropped) if (held.delete(at)) this.copies[at] = (this.copies[at] ?? 0) - 1
        for (const at of taken) {
          assert.ok(!held.has(at))
          held.add(at)
          this.copies[at] = (this.copies[at] ?? 0) + 1
          this.fetched += this.sizes[at] ?? 0
        }
        assert.ok(this.bytesOf(follower) <= space, 'no follower holds more than it has offered')
        follower.headroom = decision.headroomOf({ space, used: this.bytesOf(follower), pins: held })
      }
    }
  }
}

/** Space for 3.5 copies. */
function tenFollowers(seed: number): World {
  const world = new World(seed, 5_000)
  const weights = Array.from({ length: 10 }, (_, number) => 10 ** (number / 9))
  const unit = (world.total * 3.9) / weights.reduce((sum, weight) => sum + weight, 0)
  for (const weight of weights) world.join(weight * unit)
  return world
}

test('pins that have left the list do not block new ones while there is space', () => {
  const sizes = new Float64Array(100).fill(1_000)
  const round = new Round(
    { sizes, hashes: new Float64Array(100), total: 100_000 },
    { level: 1, headrooms: headroomsOf([50_000]), copies: sizes.map((_, at) => (at < 50 ? 1 : 0)) }
  )
  const pins = new Set(Array.from({ length: 50 }, (_, at) => at))
  const own = { space: 1e9, used: 100_000, pins, has: (at: number) => pins.has(at), bytesMax: 1e8 }
  assert.equal(round.choose(own, () => 0.5).taken.length, 50)
})

test('a follower with space for the whole list takes all of it at once', () => {
  const world = new World(1, 1_000)
  for (let number = 0; number < 3; number++) world.join(20 * world.total)
  world.run(1)
  assert.deepEqual(
    world.followers.map(({ held }) => held.size),
    [1_000, 1_000, 1_000]
  )
})

test('it does so even if the announcement predates it', () => {
  const pins = { sizes: new Float64Array(100).fill(10), hashes: new Float64Array(100), total: 1_000 }
  const round = new Round(pins, { level: 0, headrooms: headroomsOf([]), copies: new Uint8Array(100) })
  assert.equal(round.choose({ space: 1e6, used: 0, pins: [], has: () => false, bytesMax: 1e5 }, () => 0.5).taken.length, 100)
})

test('no pin stays short of copies because the followers with headroom already have it', () => {
  for (const seed of [1, 2, 3]) {
    const world = tenFollowers(seed)
    world.run(40, { isInTurn: true })
    assert.equal(Math.min(...world.copies), Math.floor(world.level), `seed ${seed}`)
    world.fetched = 0
    world.run(20, { isInTurn: true })
    assert.ok(world.fetched < 0.01 * world.total, `seed ${seed}: ${world.fetched} of ${world.total} bytes are fetched without need`)
  }
})

test('all pins get the copies that the space allows, every follower is nearly full, and little moves when one leaves and one joins', () => {
  for (const seed of [1, 2, 3]) {
    const world = tenFollowers(seed)
    world.run(40)
    const check = () => {
      const few = world.copies.filter(copies => copies < Math.floor(world.level)).length
      assert.ok(few <= 2, `seed ${seed}: ${few} of 5000 pins have fewer than ${Math.floor(world.level)} copies`)
      for (const follower of world.followers) {
        const full = world.bytesOf(follower) / Math.min(follower.space, world.total / budget)
        assert.ok(full > 0.85, `seed ${seed}: one is ${Math.round(full * 100)} % full`)
      }
    }
    check()
    const gone = world.leave(5)
    world.join(gone?.space ?? 0)
    world.fetched = 0
    world.run(40)
    check()
    const newcomer = world.followers.at(-1)
    const must = newcomer === undefined ? 1 : world.bytesOf(newcomer)
    assert.ok(world.fetched < 1.5 * must, `seed ${seed}: ${(world.fetched / must).toFixed(2)} × what must move was fetched`)
  }
})
