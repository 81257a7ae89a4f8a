/** The end of the profile `space`: small disks of unequal size take several times their capacity, and members fail meanwhile. */
import { ClusterError } from '../../src/errors.ts'
import type { Random } from '../sim/random.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import type { Clients } from './clients.ts'
import { files, lateFiles, prefetched, rottingFile, smallFiles } from './content.ts'
import type { Member } from './member.ts'
import type { World } from './world.ts'

/** In blocks. A Kubo's limit is nine tenths of its disk, as after `flotilla install`. */
const limits = [60, 75, 75, 105]
const copies = 2
const pinsMax = 250
const calmMs = 5 * 60_000
const invariant = 'small disks keep taking pins'

export async function runSmallDisks(
  world: World,
  random: Random,
  { clients, converge }: { readonly clients: Clients; readonly converge: () => Promise<void> }
): Promise<void> {
  const { log, clock, kubos, members, provider, invariants } = world
  for (const { cid } of [...log.pins.values()])
    await invariants.whileUnpinning(
      cid,
      clients.untilDone(peer => peer.unpin(cid))
    )
  await converge()
  const first = random.between(0, limits.length - 1)
  for (const [at, kubo] of kubos.entries()) {
    const limit = limits[(first + at) % limits.length] ?? 0
    Object.assign(kubo, { storageMaxBytes: 1_000 * limit, blocksMax: Math.floor(limit / 0.9), blockMs: 20 })
  }
  await clock.sleep(35_000)

  const live: Block[] = []
  const liveBlocksMax = limits.reduce((sum, limit) => sum + limit) / copies / 2
  const pool = [...prefetched.backlog, ...lateFiles, ...files, ...smallFiles, rottingFile]
  const holdersOf = (content: Block) =>
    kubos.filter(kubo => kubo.pins.has(content.cid) && blocksOf(content).every(one => kubo.canRead(one)))
  let isOver = false
  const outages = causeOutages(world, random.fork(), () => isOver)
  for (let pins = 0; pins < pinsMax; pins++) {
    await clock.sleep(random.between(1_000, 6_000))
    const content = random.any(pool.filter(one => !live.includes(one))) as Block // less than half of the pool is pinned
    provider.add(content, null)
    await clients.untilDone(peer => peer.pin(content.cid, { replicationMin: copies, replicationMax: copies }).catch(failIfFull))
    if (!(await world.until(() => holdersOf(content).length >= copies, { limitMs: calmMs, everyMs: 500 })))
      return world.fail(invariant, `${content.cid} has not got its copies`)
    // From now on a copy that is removed too early is lost.
    provider.blocks.clear()
    live.push(content)
    while (live.flatMap(blocksOf).length > liveBlocksMax) {
      const [{ cid }] = live.splice(random.between(0, live.length - 1), 1) as [Block]
      await invariants.whileUnpinning(
        cid,
        clients.untilDone(peer => peer.unpin(cid))
      )
    }
    const lost = live.find(one => holdersOf(one).length === 0)
    if (lost) return world.fail('the last good copy is never removed', `${lost.cid} has no copy`)
    const overfull = kubos.find(({ blocks, blocksMax }) => blocks.size > 0.95 * blocksMax)
    if (overfull) return world.fail(invariant, `${overfull.id} has ${overfull.blocks.size} of ${overfull.blocksMax} blocks`)
  }
  isOver = true
  await outages
  await converge()
  await clock.sleep(calmMs)
  const restedMs = world.agenda.now
  await clock.sleep(calmMs)
  const moving = live.find(({ cid }) => invariants.changesOf(cid, restedMs) > 0 || log.pins.get(cid)?.allocations.length !== copies)
  if (moving)
    world.fail('copies move a bounded number of times', `${moving.cid} is not at rest, although all ${members.length} members are`)

  function failIfFull(error: unknown): never {
    if (error instanceof ClusterError && / is full/.test(error.message)) world.fail(invariant, error.message)
    throw error
  }
}

/** One member at a time is down, for less or for longer than `repin_delay`. */
async function causeOutages(world: World, random: Random, isOver: () => boolean): Promise<void> {
  const { clock, members, plan } = world
  while (!isOver()) {
    await clock.sleep(random.between(120_000, 240_000))
    const member = random.any(members) as Member // there are four
    const isLong = random.chance(0.7)
    world.note(`outage of ${member.id}`)
    world.count(isLong ? 'outages with a repair' : 'short outages')
    member.kill()
    member.kubo.kill()
    await clock.sleep(isLong ? 4 * plan.repinDelayMs : 10_000)
    member.kubo.start()
    await member.start()
  }
}
