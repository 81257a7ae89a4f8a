/**
 * `npm run bench -- restoring`: what becomes of the copies of a peer with 10,000 pins that dies, that comes back half-way, and that comes and goes. In simulated time
 * (`test/support/placement-world.ts`), with the real tracker, placement and return of copies; a Kubo takes two seconds for a pin.
 *
 * Environment: PINS of that peer (default 10000); OUT, a file that gets the plot (default docs/restoring.svg).
 */
import { writeFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { PlacementWorld, type WorldSettings } from '../test/support/placement-world.ts'
import { type Curve, timeline } from './timeline.ts'

const minute = 60_000
const lost = Number(process.env.PINS ?? 10_000)
const out = process.env.OUT ?? resolve(import.meta.dirname, '../docs/restoring.svg')
const settings: WorldSettings = { peers: 5, fetchMs: 2_000, delayMs: 10 * minute, pinsAtOnce: 20, bytesPerSecond: 0 }

type Story = readonly (readonly [minute: number, words: string, does: 'kill' | 'start'])[]

async function simulate(title: string, story: Story, minutes: number): Promise<Curve> {
  using world = await PlacementWorld.open(settings)
  // Two copies on five peers: two fifths of all are on each.
  await world.fill(Math.round((lost * 5) / 2), { min: 2 })
  const member = world.members.at(-1)
  if (member === undefined) throw new Error('nobody is there')
  const points: (readonly [number, number])[] = [[0, 0]]
  const beganMs = performance.now()
  for (let step = 0; step < 4 * minutes; step++) {
    for (const [at, , does] of story)
      if (at * 4 === step) {
        if (does === 'kill') world.kill(member)
        else await world.start(member)
      }
    await world.run(minute / 4)
    points.push([(step + 1) / 4, world.moves])
  }
  const lacking = (await world.pins()).length === 0 ? 0 : await world.short()
  console.log(
    `${title}: ${world.moves} copies, ${world.fetchesMost} at a time at most, ${lacking} pins lack one in the end, ${world.violations.length} were short by ours ` +
      `(${Math.round((performance.now() - beganMs) / 1_000)} s)`
  )
  return { title, points, marks: story.filter(([, words]) => words !== '').map(([at, words]) => [at, words]) }
}

const flaps: Story = Array.from({ length: 20 }, (_, number) => [
  5 + number / 2,
  number === 0 ? 'away for 30 s, back for 30 s' : '',
  number % 2 === 0 ? 'kill' : 'start'
])
const curves = [
  await simulate(`A peer with ${lost.toLocaleString('en')} pins dies`, [[5, 'it dies', 'kill']], 40),
  await simulate(
    'It comes back half-way',
    [
      [5, 'it dies', 'kill'],
      [22, 'it is back', 'start']
    ],
    40
  ),
  await simulate('It comes and goes for ten minutes', flaps, 40)
]
await writeFile(out, timeline('copies on new holders', curves))
console.log(`the plot is in ${out}`)
