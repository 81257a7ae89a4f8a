/**
 * Who keeps what, with many followers who come and go: a simulation on the code that followers run (`cluster/features/followers/format/share.ts`). A round is the time
 * between two decisions of a follower, in life an hour or less. Prints a line for each round: followers, the fewest copies of a pin, pins without a copy, how
 * full the followers are, and what they fetched.
 *
 *     npm run bench -- followers --followers 10000 --pins 1000000 --copies 4 --rounds 60 --plot docs/followers.svg
 *
 * It needs no Kubo and no network. Time and memory grow with followers × pins that each holds: ten thousand and a million take minutes.
 */
import { writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { deflateRawSync } from 'node:zlib'
import { budget, headroomsOf, levelOf, Round } from '../cluster/features/followers/format/share.ts'

import { counted } from './plot.ts'
import { timeline } from './timeline.ts'

const { values } = parseArgs({
  options: {
    followers: { type: 'string', default: '100' },
    pins: { type: 'string', default: '20000' },
    copies: { type: 'string', default: '4' },
    rounds: { type: 'string', default: '48' },
    /** Followers that leave in each round, in percent; as many come. */
    churn: { type: 'string', default: '0.1' },
    seed: { type: 'string', default: '1' },
    plot: { type: 'string' }
  }
})
const [count, pinCount, room, rounds, churn] = [values.followers, values.pins, values.copies, values.rounds, values.churn].map(Number) as [
  number,
  number,
  number,
  number,
  number
]

let seed = Number(values.seed)
const random = () => {
  seed = (seed + 0x6d2b79f5) | 0
  let t = Math.imul(seed ^ (seed >>> 15), 1 | seed)
  t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t
  return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32
}
const normal = () => Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random())

// Sizes: half below 5 MB, a few of many GB. Space: mixed 1 : 100.
const sizes = Float64Array.from({ length: pinCount }, () => Math.round(Math.min(Math.exp(15.4 + 2 * normal()), 2e10)))
const hashes = Float64Array.from({ length: pinCount }, () => Math.floor(random() * 2 ** 32))
const total = sizes.reduce((sum, size) => sum + size, 0)
const spaces = Array.from({ length: count }, () => Math.exp(1.1 * normal()))
const unit = (total * room) / spaces.reduce((sum, space) => sum + space, 0)

interface Follower {
  readonly space: number
  readonly held: Set<number>
  used: number
  room: number
}
const joined = (): Follower => {
  const space = (spaces[Math.floor(random() * count)] ?? 1) * unit
  return { space, held: new Set(), used: 0, room: Math.min(space * budget, total) }
}
const live = Array.from({ length: count }, joined)
/** What a follower fetches at most in a round, as a part of its space. */
const rate = 0.1
const copies = new Uint16Array(pinCount)
const rows: { readonly least: number; readonly bare: number; readonly few: number; readonly fetched: number; readonly served: number }[] =
  []

for (let round = 1; round <= rounds; round++) {
  // From an empty start they first need room to settle.
  const leaving = round > rounds / 3 ? Math.round((count * churn) / 100) : 0
  for (let n = 0; n < leaving; n++) {
    const at = Math.floor(random() * live.length)
    for (const pin of live[at]?.held ?? []) copies[pin] = (copies[pin] ?? 0) - 1
    live[at] = joined()
  }
  const announced = {
    level: levelOf(
      live.map(({ space }) => space),
      total
    ),
    headrooms: headroomsOf(live.map(({ room }) => room)),
    copies: copies.slice()
  }
  const decision = new Round({ sizes, hashes, total }, announced)
  let [fetched, served] = [0, 0]
  for (const follower of live) {
    const { held, space, used } = follower
    const own = { space, used, pins: held, has: (at: number) => held.has(at), bytesMax: space * rate }
    const { taken, dropped } = decision.choose(own, random)
    for (const at of dropped) {
      held.delete(at)
      copies[at] = (copies[at] ?? 0) - 1
      follower.used -= sizes[at] ?? 0
    }
    for (const at of taken) {
      held.add(at)
      copies[at] = (copies[at] ?? 0) + 1
      follower.used += sizes[at] ?? 0
      fetched += sizes[at] ?? 0
      // Nobody else had it when the round began, so the first of them fetches it from the publisher.
      if (announced.copies[at] === 0 && copies[at] === 1) served += sizes[at] ?? 0
    }
    follower.room = decision.headroomOf({ space, used: follower.used, pins: held })
  }
  let [least, bare, few] = [Number.POSITIVE_INFINITY, 0, 0]
  for (const n of copies) {
    if (n < Math.floor(announced.level)) few++
    if (n < least) least = n
    if (n === 0) bare++
  }
  const fill = live.map(({ used, space }) => used / Math.min(space, total / budget)).sort((a, b) => a - b)
  const full = fill[Math.floor(fill.length / 20)] ?? 0
  // To each follower: the copies once, and 60 answers of 400 bytes.
  const map = deflateRawSync(Uint8Array.from(copies, n => Math.min(n, 255))).length
  const said = count * (map + 24_000)
  rows.push({ least, bare, few, fetched: fetched / count / 1e9, served: (served + said) / 1e9 })
  console.log(
    `round ${String(round).padStart(3)}: room for ${announced.level.toFixed(2)}, fewest copies ${least}, pins without one ${bare}, with fewer than ${Math.floor(announced.level)} ${few}, 95 % of the followers at least ${Math.round(full * 100)} % full, each fetched ${(fetched / count / 1e9).toFixed(2)} GB, the publisher sent ${((served + said) / 1e9).toFixed(1)} GB, ${(said / 1e9).toFixed(1)} of them messages`
  )
}
if (values.plot !== undefined) {
  const marks = [[Math.floor(rounds / 3), `${churn} % leave in each round, and as many come`]] as const
  const curve = (title: string, axis: string, value: (row: (typeof rows)[number]) => number) => ({
    ...{ title, axis, marks },
    points: rows.map((row, at) => [at + 1, value(row)] as const)
  })
  const curves = [
    curve(`${counted(count)} followers, ${counted(pinCount)} pins: pins without a copy`, 'percent', ({ bare }) => (100 * bare) / pinCount),
    curve('Pins with fewer copies than the space allows', 'percent', ({ few }) => (100 * few) / pinCount),
    curve('What a follower fetches in a round', 'GB', ({ fetched }) => fetched),
    curve('What the publisher sends in a round, to all', 'GB', ({ served }) => served)
  ]
  writeFileSync(values.plot, timeline('percent', curves, { unit: 'rounds of an hour', step: 6, least: 1 }))
}
