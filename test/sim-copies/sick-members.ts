/** The end of some runs, on the repaired cluster: one member is sick, and new pins must complete while it still is. */
import { isFault, messageOf } from '../../src/errors.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import type { Random } from '../sim/random.ts'
import type { Block } from '../support/kubo-model/blocks.ts'
import { lateFiles } from './content.ts'
import { set } from './faults.ts'
import type { Member } from './member.ts'
import type { World } from './world.ts'

const awaitedMs = 10_000
const unawaitedMs = 15_000
/** Until every peer has reported that its Kubo is well, also after a failed write. */
const reportsMs = 65_000
const rounds = 3
const replications = [
  { replicationMin: -1, replicationMax: -1 },
  { replicationMin: 2, replicationMax: 2 },
  { replicationMin: 2, replicationMax: 3 }
] as const

/** Each returns what ends it. */
export const sicknesses: Readonly<Record<string, (member: Member, world: World) => () => unknown>> = {
  'pins beside a stopped kubo': ({ kubo }) => {
    kubo.kill()
    return () => kubo.start()
  },
  'pins beside a frozen kubo': ({ kubo }) => set(kubo, 'isFrozen', true),
  'pins beside a full disk': ({ kubo }) => set(kubo, 'isDiskFull', true),
  'pins beside a refused login': ({ server }) => set(server, 'refusesLogin', true),
  'pins beside a long collection': ({ kubo }, world) => {
    const reset = set(kubo, 'collectionMs', 2 * unawaitedMs)
    const collected = kubo.collect({ peer: null, command: 'repo/gc', receivedMs: world.agenda.now, signal: kubo.life })
    return () => collected.then(reset)
  },
  'pins beside a killed peer': member => {
    member.kill()
    return () => member.start()
  },
  // To the others, a frozen peer is one whose connections end while its Kubo runs.
  'pins beside a silent peer': ({ id }, world) => {
    for (const other of world.members) if (other.id !== id) world.network.cut(id, other.id)
    world.linksChanged()
    return () => {
      world.network.heal()
      world.linksChanged()
    }
  }
}

export async function runSickMembers(
  world: World,
  random: Random,
  { converge }: { readonly converge: () => Promise<void> }
): Promise<void> {
  const { log, clock } = world
  const members = world.members.filter(({ id }) => log.isMember(id))
  const unused = [...lateFiles]
  const all = Object.entries(sicknesses)
  const first = (world.plan.firstSickness ?? 0) % all.length
  for (const kubo of world.kubos) kubo.blockMs = 20
  const rollBack = saveMachine(members, random.any(members) as Member)
  for (const [name, begin] of [...all, ...all].slice(first, first + rounds)) {
    await clock.sleep(reportsMs + random.below(5_000))
    const sick = random.any(random.pick([members, members.filter(({ id }) => id === log.leader)])) as Member
    const healthy = members.filter(({ kubo }) => kubo !== sick.kubo)
    // A peer that is far enough behind for a snapshot would be a second sick member.
    log.sendsSnapshots = 'never'
    const pins = replications.flatMap(replication =>
      [true, false].map(async isAwaited => {
        const call = { content: unused.pop() as Block, through: random.any(healthy) as Member, sick, replication, isAwaited }
        // Some calls are under way when the sickness begins.
        await clock.sleep(random.between(1, random.pick([100, 100, 8_000])))
        await pinBeside(world, call)
      })
    )
    await clock.sleep(70)
    world.note(`${name}: ${sick.id}`)
    world.count(name)
    const end = begin(sick, world)
    await Promise.all(pins)
    log.sendsSnapshots = 'sometimes'
    await end()
    await converge()
  }
  world.note('a machine is restored from an image')
  world.count('rolled-back machines')
  // The lost copies must come from the other members.
  world.provider.blocks.clear()
  await rollBack()
  await converge()
}

/** Takes an image of a Kubo and of the peers that use it. @returns what starts them from that image */
function saveMachine(members: readonly Member[], { kubo }: Member): () => Promise<unknown> {
  const peers = members.filter(member => member.kubo === kubo)
  const disks = peers.map(member => member.saveDisk())
  const image = { pins: new Map(kubo.pins), blocks: new Map(kubo.blocks) }
  return () => {
    for (const restore of disks) restore()
    kubo.kill()
    kubo.change(() => Object.assign(kubo, image))
    kubo.start()
    return Promise.all(peers.map(member => member.start()))
  }
}

interface LateCall {
  readonly content: Block
  readonly through: Member
  readonly sick: Member
  readonly replication: (typeof replications)[number]
  readonly isAwaited: boolean
}

async function pinBeside(world: World, { content, through: { peer }, sick, replication, isAwaited }: LateCall): Promise<void> {
  if (peer === null) throw new Error('a healthy member does not run')
  const { cid } = content
  const signal = deadline(awaitedMs)
  // If two peers share a Kubo, the second `pin/add` suspends the pin that the first has made.
  const hasTwoCopies = () => world.kubos.filter(({ pins, suspendedPins }) => pins.has(cid) || suspendedPins.has(cid)).length >= 2
  world.provider.add(content, null)
  try {
    const pin = () => peer.pin(cid, { ...replication, userAllocations: [sick.id], isPlacedByHand: false, signal })
    // Unlike the real consensus, its model does not send a proposal again to the next leader.
    await pin().catch(error => (isFault(error, 'outcome_unknown') ? pin() : Promise.reject(error)))
    if (isAwaited) await Array.fromAsync(peer.follow(cid, { isBlind: true, signal }))
    else await world.until(hasTwoCopies, { limitMs: unawaitedMs, everyMs: 500 })
    if (!hasTwoCopies()) throw new Error('it has fewer than two copies')
  } catch (error) {
    world.fail('a pin completes if enough members are healthy', `${cid}, ${JSON.stringify(replication)}: ${messageOf(error)}`)
  }
}
