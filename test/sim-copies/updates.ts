/**
 * The end of some runs: a pin is updated and removed while nobody provides the changed blocks, and the new version goes to another member.
 * The shared blocks are then only in the old copy, whose holder restarts or is down meanwhile.
 */
import type { PinCall } from '../../src/api/core.ts'
import type { Random } from '../sim/random.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import type { Clients } from './clients.ts'
import { versions } from './content.ts'
import type { Member } from './member.ts'
import type { World } from './world.ts'

const dayMs = 86_400_000
const limits = { limitMs: 5 * 60_000, everyMs: 2_000 }

export async function runUpdates(
  world: World,
  random: Random,
  { clients, converge }: { readonly clients: Clients; readonly converge: () => Promise<void> }
): Promise<void> {
  const { log, clock, provider, invariants } = world
  const [first, second, third] = versions
  const members = world.members.filter(({ id }) => log.isMember(id))
  const holder = random.any(members.filter(one => !members.some(other => other !== one && other.kubo === one.kubo))) as Member
  const other = random.any(members.filter(one => one !== holder)) as Member
  const pin = ({ cid }: Block, options: PinCall) => clients.untilDone(peer => peer.pin(cid, options))
  const unpin = async ({ cid }: Block): Promise<void> => {
    const unpinning = clients.untilDone(async peer => log.pins.has(cid) && peer.unpin(cid))
    await invariants.whileUnpinning(cid, unpinning)
  }

  provider.add(first, null)
  await pin(first, onlyOn(holder))
  await converge()
  provider.blocks.clear()
  if (!holder.kubo.pins.has(first.cid)) return

  const outage = random.pick(['none', 'during', 'during', 'kill', 'stop'] as const)
  const shape = random.pick(['single', 'chain', 'chain', 'fork', 'pinned before'] as const)
  world.note(`updates: ${shape}, from ${holder.id} to ${other.id}, outage: ${outage}`)
  const newest = shape === 'chain' ? third : second
  {
    using _down = invariants.faultBegins('kill peer')
    if (outage === 'during') holder.kill()
    if (shape === 'pinned before') await pin(second, onlyOn(other))
    await pin(second, { pinUpdate: first.cid })
    if (shape === 'fork') await pin(third, { pinUpdate: first.cid })
    await unpin(first)
    if (shape === 'chain') await pin(third, { pinUpdate: second.cid })
    if (shape === 'chain' || shape === 'fork') await unpin(shape === 'chain' ? second : third)
    await pin(newest, onlyOn(other))
    await clock.sleep(random.between(0, 8_000))
    if (outage === 'kill') holder.kill()
    if (outage === 'stop') await holder.stop()
    await holder.start()
  }
  await clock.sleep(20_000)
  // The trash must not be what keeps the copy.
  if (log.isHeld(first.cid)) await clients.untilDone(peer => Array.fromAsync(peer.emptyTrash({ cids: [first.cid] })))
  await clock.sleep(10_000)
  await clients.untilDone(peer => invariants.whileCollecting(Array.fromAsync(peer.collectGarbage({}))))

  const end = random.pick(['arrive', 'are removed', 'are abandoned'] as const)
  world.count(`new versions that ${end}`)
  if (end === 'arrive') await provideChanges(world, newest)
  else if (end === 'are removed') await unpin(newest)
  else await letDaysPass(world, holder)
  if (!(await world.until(() => !holder.kubo.pins.has(first.cid), limits)))
    world.fail('an old version does not stay for ever', `${holder.kubo.id} still has ${first.cid}, among new versions that ${end}`)
}

function onlyOn({ id }: Member): PinCall {
  return { replicationMin: 1, replicationMax: 1, userAllocations: [id] }
}

async function provideChanges(world: World, version: Block): Promise<void> {
  for (const { cid } of new Set(blocksOf(version)).difference(new Set(blocksOf(versions[0])))) world.provider.blocks.set(cid, 'readable')
  if (!(await world.until(() => world.kubos.some(({ pins }) => pins.has(version.cid)), limits)))
    world.fail('an old version stays until the new one has its copies', `${version.cid} cannot be completed from its changed blocks`)
}

/** Only the wall clock of the holder moves, by a day for each of its checks. */
async function letDaysPass({ clock, plan, invariants }: World, holder: Member): Promise<void> {
  for (let day = 1; day <= 10 && holder.kubo.pins.has(versions[0].cid); day++) {
    invariants.areUpdatesAbandoned = day >= 7
    holder.skewMs += dayMs
    await clock.sleep(plan.tracker.recoverIntervalMs + 5_000)
  }
  holder.skewMs = 0
}
