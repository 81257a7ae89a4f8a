/**
 * The end of the profile `replacements`: an operator takes the disks of one machine after another, each as soon as all peers are ready, and
 * brings some of the old ones back. Nobody outside the cluster has the content.
 */
import type { Random } from '../sim/random.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import type { ModelKubo } from '../support/kubo-model/model-kubo.ts'
import type { Clients } from './clients.ts'
import { lateFiles } from './content.ts'
import type { Member } from './member.ts'
import type { World } from './world.ts'

const rounds = 7
const readyMs = 10 * 60_000
const factors = [
  { replicationMin: 2, replicationMax: 2 },
  { replicationMin: 2, replicationMax: 3 },
  { replicationMin: -1, replicationMax: -1 }
]

/** Each is done while Kubo is down. @returns what brings the old disks back, if they still exist */
const losses = {
  'new disks': (member: Member) => void [member.swapFolder(), swapRepository(member.kubo)],
  'new repository': (member: Member) => void swapRepository(member.kubo),
  'new disk for blocks': ({ kubo }: Member) => void kubo.change(({ blocks }) => blocks.clear()),
  'folder not mounted': (member: Member) => [member.swapFolder()],
  'disks not mounted': (member: Member) => [member.swapFolder(), swapRepository(member.kubo)]
}
export const diskLosses = Object.keys(losses) as (keyof typeof losses)[]

export async function runReplacements(
  world: World,
  random: Random,
  { clients, converge }: { readonly clients: Clients; readonly converge: () => Promise<void> }
): Promise<void> {
  const { members, clock, plan, log } = world
  const [dead, ...kept] = lateFiles as [Block, ...Block[]]
  // Earlier faults must have left the reports, or the pins would avoid some members.
  await clock.sleep(65_000)
  for (const content of kept) {
    world.provider.add(content, null)
    await clients.untilDone(peer => peer.pin(content.cid, { ...random.any(factors) }))
  }
  await converge()
  world.provider.blocks.clear()
  await clients.untilDone(peer => peer.pin(dead.cid, { ...random.any(factors) }))
  await clock.sleep(random.pick([1, 90_000]))
  for (const kubo of world.kubos) kubo.blockMs = random.pick([20, 400, 900])

  const unmounted = new Map<Member, readonly (() => void)[]>()
  for (let round = 0; round < rounds || unmounted.size > 0; round++) {
    const member = random.any(round < rounds ? members : [...unmounted.keys()]) as Member
    const oldDisks = round >= rounds || random.chance(0.7) ? unmounted.get(member) : undefined
    const loss = random.any(diskLosses) ?? 'new disks'
    const step = oldDisks ? 'old folder returns' : loss
    world.note(`${step}: ${member.name}`)
    world.count(step)
    member.kubo.kill()
    if (random.chance(0.5)) member.kill()
    if (oldDisks) {
      for (const mount of oldDisks) mount()
      unmounted.delete(member)
    } else {
      const taken = losses[loss](member)
      if (taken && !unmounted.has(member)) unmounted.set(member, taken)
    }
    const gone = kept.find(content => !world.kubos.some(kubo => hasCopy(kubo, content)))
    if (gone) return world.fail('a tool that waits for readiness loses no content', `no Kubo has ${gone.cid}`)

    await clock.sleep(random.pick([5_000, 5_000, plan.repinDelayMs + random.between(1, 10_000)]))
    member.kubo.start()
    await member.start()
    if (random.chance(0.4)) await restartOne(world, random, member)
    if (!(await untilAllAreReady(world, random)))
      return world.fail(oldDisks ? 'a replacement can be undone' : 'every peer becomes ready', `after ${step} at ${member.name}`)
    const lacking = kept.find(content => log.pins.get(content.cid)?.allocations.length === 0 && !hasCopy(member.kubo, content))
    if (lacking) return world.fail('a tool that waits for readiness loses no content', `${member.name} is ready without ${lacking.cid}`)
  }
  const haveVotes = () => log.voters.toSorted().join() === members.map(({ id }) => id).join()
  if (!(await world.until(haveVotes, { limitMs: readyMs, everyMs: 1_000 })))
    world.fail('a replacement can be undone', `the voters are ${log.voters.join()}`)
}

/** Kills the peer that refills, or one of its sources. */
async function restartOne({ members, clock }: World, random: Random, refilling: Member): Promise<void> {
  const member = random.any([refilling, refilling, ...members]) as Member
  await clock.sleep(random.between(1, random.pick([2_500, 6_000])))
  member.kill()
  await clock.sleep(random.between(1, 8_000))
  await member.start()
}

function untilAllAreReady(world: World, random: Random): Promise<boolean> {
  const areAllReady = async () => {
    const answers = await Promise.all(world.members.map(member => member.isReady()))
    return answers.every(Boolean)
  }
  return world.until(areAllReady, { limitMs: readyMs, everyMs: random.pick([100, 1_000]) })
}

function hasCopy(kubo: ModelKubo, content: Block): boolean {
  return blocksOf(content).every(block => kubo.canRead(block))
}

/** Empties a Kubo. @returns what gives it its present content again */
function swapRepository(kubo: ModelKubo): () => void {
  const [oldPins, oldBlocks] = [new Map(kubo.pins), new Map(kubo.blocks)]
  const empty = () =>
    kubo.change(({ pins, suspendedPins, blocks }) => {
      for (const entries of [pins, suspendedPins, blocks]) entries.clear()
    })
  empty()
  return () => {
    empty()
    kubo.change(({ pins, blocks }) => {
      for (const [cid, pin] of oldPins) pins.set(cid, pin)
      for (const [cid, state] of oldBlocks) blocks.set(cid, state)
    })
  }
}
