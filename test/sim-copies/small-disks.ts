/** The end of the profile `space`: small disks of unequal size take more than their capacity, and members fail meanwhile. */
import { ClusterError } from '../../src/errors.ts'
import type { Cid } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import type { Clients } from './clients.ts'
import { rottingFile, sizedFiles, smallFiles } from './content.ts'
import type { Member } from './member.ts'
import type { World } from './world.ts'

/** In blocks. A Kubo's limit is nine tenths of its disk, as after `flotilla install`. */
const limits = [60, 75, 75, 105]
const copies = 2
const capacityBlocks = limits.reduce((sum, limit) => sum + limit) / copies
const pool = [...sizedFiles, ...smallFiles]
/** A seed costs in proportion to its virtual time, in which the peers poll and report. So the pauses are short. */
const pinsMax = 130
const restMs = 90_000
const copiesMs = 300_000
const invariant = 'small disks keep taking pins'

interface Run {
  readonly clients: Clients
  readonly converge: () => Promise<void>
}

export async function runSmallDisks(world: World, random: Random, run: Run): Promise<void> {
  const { log, kubos } = world
  const disks = new SmallDisks(world, random, run)
  for (const { cid } of [...log.pins.values()]) await disks.unpin(cid)
  await run.converge()
  const first = random.between(0, limits.length - 1)
  for (const [at, kubo] of kubos.entries()) {
    const limit = limits[(first + at) % limits.length] ?? 0
    Object.assign(kubo, { storageMaxBytes: 1_000 * limit, blocksMax: Math.floor(limit / 0.9), blockMs: 20 })
  }
  await disks.replacePins()
  await disks.loseLargestMember()
  await disks.pinLateAndRest()
}

class SmallDisks {
  readonly #world: World
  readonly #random: Random
  readonly #run: Run
  /** The pins that have had their copies, and are not removed. */
  readonly #live: Block[] = []

  constructor(world: World, random: Random, run: Run) {
    this.#world = world
    this.#random = random
    this.#run = run
  }

  /** Pins come and go in half of the space, beside outages. Only the automatic collections make room. */
  async replacePins(): Promise<void> {
    const live = this.#live
    let isOver = false
    const outages = causeOutages(this.#world, this.#random.fork(), () => isOver)
    for (let pins = 0; pins < pinsMax; pins++) {
      await this.#pinNew()
      while (this.#liveShare > 0.5) for (const { cid } of live.splice(this.#random.between(0, live.length - 1), 1)) await this.unpin(cid)
    }
    isOver = true
    await outages
    await this.#run.converge()
  }

  /** The others lack the room for its copies. The repair must leave their last room to clients. */
  async loseLargestMember(): Promise<void> {
    const { members, clock, plan } = this.#world
    while (this.#liveShare < 0.68) await this.#pinNew()
    const largest = members.reduce((one, other) => (other.kubo.blocksMax > one.kubo.blocksMax ? other : one))
    await outage(this.#world, largest, async () => {
      // The pins of clients may fill a member, and the last of them has its holders before the repair begins.
      await clock.sleep(plan.repinDelayMs / 2)
      const notFull = members.filter(member => shareOf(member) < 0.99)
      await clock.sleep(2.5 * plan.repinDelayMs)
      const { kubo } = notFull.find(member => shareOf(member) >= 0.99) ?? {}
      if (kubo) this.#world.fail(invariant, `the repair has filled ${kubo.id} with ${kubo.blocks.size} blocks`)
    })
    await this.#requireEndOfMoves()
    await this.#pinNew()
  }

  /** A client stores blocks on a member that is short of space, and pins them after a while in which no other pin may change. */
  async pinLateAndRest(): Promise<void> {
    const { members, clock, agenda, invariants } = this.#world
    const member = members.reduce((one, other) => (shareOf(other) < shareOf(one) ? other : one))
    const { kubo, peer } = member
    await this.#world.until(() => !peer?.uploads.wouldWait(), { limitMs: copiesMs, everyMs: 500 })
    {
      using _lease = await peer?.uploads.lease('unpinned', {})
      kubo.add(rottingFile, null)
      for (const garbage of pool) if (shareOf(member) < 0.8 && !this.#live.includes(garbage)) kubo.add(garbage, null)
    }
    const restedMs = agenda.now
    if (this.#random.chance(0.5)) await member.stop().then(() => member.start())
    await clock.sleep(restMs)
    const moving = this.#live.find(({ cid }) => invariants.changesOf(cid, restedMs) > 0)
    if (moving) this.#world.fail('copies move a bounded number of times', `${moving.cid} is not at rest, although all members are`)
    if (!blocksOf(rottingFile).every(block => kubo.canRead(block)))
      this.#world.fail('garbage collection takes nothing that a pin waits for', `${kubo.id} has lost an upload before its pin`)
    this.#check()
  }

  unpin(cid: Cid): Promise<void> {
    const unpinned = this.#run.clients.untilDone(peer => peer.unpin(cid))
    return this.#world.invariants.whileUnpinning(cid, unpinned)
  }

  get #liveShare(): number {
    return this.#live.flatMap(blocksOf).length / capacityBlocks
  }

  async #pinNew(): Promise<void> {
    const world = this.#world
    await world.clock.sleep(this.#random.between(300, 2_500))
    const content = this.#random.any(pool.filter(one => !this.#live.includes(one))) as Block // the pool is larger than the disks
    const failIfFull = (error: unknown): never => {
      if (error instanceof ClusterError && / is full/.test(error.message)) world.fail(invariant, error.message)
      throw error
    }
    world.provider.add(content, null)
    await this.#run.clients.untilDone(peer => peer.pin(content.cid, { replicationMin: copies, replicationMax: copies }).catch(failIfFull))
    if (!(await world.until(() => this.#copiesOf(content) >= copies, { limitMs: copiesMs, everyMs: 250 })))
      world.fail(invariant, `${content.cid} has not got its copies`)
    // From now on a copy that is removed too early is lost.
    world.provider.blocks.clear()
    this.#live.push(content)
    this.#check()
  }

  async #requireEndOfMoves(): Promise<void> {
    const { log } = this.#world
    const moving = () => log.pins.values().find(({ allocations }) => allocations.length !== copies)
    if (!(await this.#world.until(() => moving() === undefined, { limitMs: copiesMs, everyMs: 2_000 })))
      this.#world.fail('copies move a bounded number of times', `${moving()?.cid} keeps the holders ${moving()?.allocations}`)
    await this.#run.converge()
  }

  #check(): void {
    const lost = this.#live.find(one => this.#copiesOf(one) === 0)
    if (lost) this.#world.fail('the last good copy is never removed', `${lost.cid} has no copy`)
    const overfull = this.#world.kubos.find(({ blocks, blocksMax }) => blocks.size > 0.95 * blocksMax)
    if (overfull) this.#world.fail(invariant, `${overfull.id} has ${overfull.blocks.size} of ${overfull.blocksMax} blocks`)
  }

  #copiesOf(content: Block): number {
    return this.#world.kubos.filter(kubo => kubo.pins.has(content.cid) && blocksOf(content).every(one => kubo.canRead(one))).length
  }
}

/** The part of its limit that a member uses. */
export function shareOf({ kubo }: Member): number {
  return (1_000 * kubo.blocks.size) / kubo.storageMaxBytes
}

/** One member at a time is down, for less or for longer than `repin_delay`. */
async function causeOutages(world: World, random: Random, isOver: () => boolean): Promise<void> {
  const { clock, members, plan } = world
  while (!(await world.until(isOver, { limitMs: random.between(30_000, 70_000), everyMs: 1_000 }))) {
    const isLong = random.chance(0.7)
    world.count(isLong ? 'outages with a repair' : 'short outages')
    await outage(world, random.any(members) as Member, () => clock.sleep(isLong ? 2 * plan.repinDelayMs : 10_000)) // there are four
  }
}

export async function outage(world: World, member: Member, meanwhile: () => Promise<void>): Promise<void> {
  world.note(`outage of ${member.id}`)
  member.kill()
  member.kubo.kill()
  await meanwhile()
  member.kubo.start()
  await member.start()
}
