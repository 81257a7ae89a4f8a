/**
 * Runs the simulation of copies with random faults, by seed. `node test/support/placement-run.ts FIRST COUNT` runs many seeds without the
 * test runner.
 */
import { Random } from '../sim/random.ts'
import { inline } from './cids.ts'
import { PlacementWorld, type WorldSettings } from './placement-world.ts'

const minute = 60_000
const settings: WorldSettings = { peers: 5, fetchMs: 200, delayMs: 2 * minute, pinsAtOnce: 5, bytesPerSecond: 0 }

/**
 * Causes twelve faults one after the other, and then runs for a quarter of an hour without faults.
 * @returns what is wrong at the end, and rules that were broken before
 */
export async function faulty(seed: number): Promise<readonly string[]> {
  const random = new Random(seed)
  using world = await PlacementWorld.open({ ...settings, seed })
  await world.fill(30, { min: 2, max: 3 })
  await world.fill(30, { min: 2 })
  for (const { foreign, kubo } of world.members)
    for (let number = 0; number < 10; number++) {
      const cid = inline(`of ${kubo.id} ${number}`)
      foreign.add(cid)
      kubo.addContent(cid, { isPinned: true })
    }
  for (let step = 0; step < 12; step++) {
    const member = world.members[random.below(world.members.length)]
    if (member === undefined) continue
    const { kubo } = member
    await use(world, random, step)
    switch (random.below(9)) {
      case 0:
      case 1:
        if (!member.isAlive) await world.start(member)
        else if (world.members.filter(({ isAlive }) => isAlive).length > 3) world.kill(member)
        break
      case 2:
        if (kubo.isUp) kubo.kill()
        else kubo.start()
        break
      case 3:
        if (kubo.isFrozen) kubo.thaw()
        else kubo.isFrozen = true
        break
      case 4:
        kubo.room = kubo.room === Number.POSITIVE_INFINITY ? kubo.used : Number.POSITIVE_INFINITY
        break
      case 5:
        kubo.fetchMs = random.pick([10, 200, 20_000])
        break
      case 6:
        world.cutOff(member)
        break
      case 7:
        world.network.heal()
        break
      default:
        kubo.startCollection()
    }
    await world.run(random.below(4 * minute))
  }
  world.network.heal()
  for (const member of world.members) {
    const { kubo } = member
    kubo.start()
    kubo.thaw()
    Object.assign(kubo, { room: Number.POSITIVE_INFINITY, fetchMs: 200 })
    await world.start(member)
  }
  await world.run(minute)
  for (const { id } of world.members) void world.leader?.life?.duties.set(id, 'full')
  await world.run(20 * minute)
  const pins = await world.pins()
  const lacking = pins.filter(({ cid, allocations, replicationMin }) => {
    const holders = world.members.filter(({ id, kubo }) => allocations.includes(id) && kubo.hasCopy(cid))
    return holders.length < replicationMin
  })
  const lost = world.members.flatMap(({ id, foreign, kubo }) =>
    [...foreign].filter(cid => !kubo.pins.has(cid)).map(cid => `${id} has lost ${cid}`)
  )
  const budget = world.fetchesMost > 2 * settings.pinsAtOnce ? [`${world.fetchesMost} copies were on their way at a time`] : []
  const surplus = await world.surplus()
  return [
    ...world.violations,
    ...lost,
    ...lacking.map(({ cid, allocations }) => `${cid} lacks a copy on ${allocations}`),
    ...budget,
    ...(surplus > 0 ? [`${surplus} copies are left that no peer should hold`] : [])
  ]
}

/** A random call of a client or an operator. It fails without a majority. */
async function use({ leader, members, elsewhere }: PlacementWorld, random: Random, step: number): Promise<void> {
  const { life } = leader ?? {}
  if (!life) return
  const fails = () => {}
  for (let number = 0; number < 3; number++) {
    const cid = inline(`asked for ${step} ${number}`)
    elsewhere.addContent(cid, { isPinned: false })
    void life.pins.pin(cid, { replicationMin: 1 + random.below(2), replicationMax: 2 + random.below(2) }).catch(fails)
  }
  void life.pins.unpin(inline(`pin ${random.below(60)}`)).catch(fails)
  const peer = random.any(members)?.id
  if (peer === undefined || random.below(3) > 0) return
  const duty = random.pick(['full', 'cordoned', 'drained', 'maintenance'])
  void life.duties.set(peer, duty, duty === 'maintenance' ? { forMs: 5 * minute } : {}).catch(fails)
}

if (import.meta.main) {
  const [first = 1, count = 100] = process.argv.slice(2).map(Number)
  let failed = 0
  for (let seed = first; seed < first + count; seed++) {
    const problems = await faulty(seed)
    if ((seed - first + 1) % 100 === 0) console.error(`${seed - first + 1} seeds done`)
    if (problems.length === 0) continue
    failed++
    console.log(`seed ${seed}:\n  ${problems.slice(0, 10).join('\n  ')}`)
  }
  console.log(`${count} seeds from ${first} on: ${failed} failed`)
}
