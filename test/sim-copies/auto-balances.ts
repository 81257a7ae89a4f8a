/** The end of the profile `balances`: most pins go to one of four unequal disks, members fail, and no operator does anything. */
import { ClusterError } from '../../src/errors.ts'
import type { PeerId } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import { ifRefused } from './balances.ts'
import type { Clients } from './clients.ts'
import { sizedFiles } from './content.ts'
import type { Member } from './member.ts'
import { outage, shareOf } from './small-disks.ts'
import type { World } from './world.ts'

/** In blocks. The last disk of the third set is larger than all pins together. */
const limitSets = [
  [60, 75, 75, 105],
  [70, 70, 70, 70],
  [60, 60, 60, 900]
] as const
const copies = 2
const livePins = 24
const endMs = 300_000
/** Longer than a member needs to report, and the leader to start a balance. */
const restMs = 45_000
/** The gap at which a balance starts, and one pin. */
const gapMax = 0.26
const invariant = 'automatic balances even out the disks, and end'

interface Run {
  readonly clients: Clients
  readonly converge: () => Promise<void>
}

export async function runAutoBalances(world: World, random: Random, run: Run): Promise<void> {
  const { log, kubos, invariants, agenda } = world
  const scenario = new AutoBalances(world, random, run)
  for (const { cid } of [...log.pins.values()]) await scenario.unpin({ cid })
  await run.converge()
  const limits = random.pick<readonly number[]>(limitSets)
  for (const [at, kubo] of kubos.entries())
    Object.assign(kubo, { storageMaxBytes: 1_000 * (limits[at] ?? 0), blockMs: random.pick([20, 400]) })
  invariants.balancingSinceMs = agenda.now
  const hold = random.pick(['none', 'none', 'none', 'maintenance', 'stop'] as const)
  const pinning = () => scenario.pinUnevenly({ isBesideLarge: limits[3] === 900, hasOutages: hold === 'none' })
  await (hold === 'none' ? pinning() : hold === 'stop' ? scenario.stopDuring(pinning) : scenario.maintainDuring(pinning))
  await scenario.requireEnd()
  await scenario.requireRestBesideGarbage()
  invariants.balancingSinceMs = null
}

class AutoBalances {
  readonly #world: World
  readonly #random: Random
  readonly #run: Run
  readonly #live: Block[] = []
  readonly #starts = new Set<number>()
  #chosen: { readonly content: Block; readonly holders: readonly PeerId[] } | undefined

  constructor(world: World, random: Random, run: Run) {
    this.#world = world
    this.#random = random
    this.#run = run
  }

  /** As behind a balancer, one member gets a copy of each pin. */
  async pinUnevenly({ isBesideLarge, hasOutages }: { readonly isBesideLarge: boolean; readonly hasOutages: boolean }): Promise<void> {
    const [world, random] = [this.#world, this.#random]
    const { members, clock } = world
    const receiver = members[random.between(0, 2)] as Member
    const preferred = [receiver, ...(isBesideLarge ? members.slice(3) : [])].map(({ id }) => id)
    let isOver = false
    const outages = hasOutages && this.#causeOutages(() => isOver)
    for (const [number, content] of sizedFiles.slice(0, livePins + random.between(0, 6)).entries()) {
      await clock.sleep(random.between(100, 2_000))
      world.provider.add(content, null)
      const options = { replicationMin: copies, replicationMax: copies, userAllocations: preferred, isPlacedByHand: number === 0 }
      await this.#run.clients.untilDone(peer => peer.pin(content.cid, options).catch(error => this.#failIfFull(error)))
      if (!(await world.until(() => this.#copiesOf(content) >= copies, { limitMs: endMs, everyMs: 250 })))
        world.fail(invariant, `${content.cid} has not got its copies`)
      // From now on a copy that is removed too early is lost.
      world.provider.blocks.clear()
      if (number === 0) this.#chosen = { content, holders: preferred }
      this.#live.push(content)
      if (this.#live.length > livePins) for (const old of this.#live.splice(random.between(1, livePins), 1)) await this.unpin(old)
    }
    isOver = true
    await outages
  }

  async maintainDuring(pinning: () => Promise<void>): Promise<void> {
    const [world, { clients }] = [this.#world, this.#run]
    const { id } = world.members[3] as Member
    await clients.untilDone(peer => peer.setDuty(id, 'maintenance', { forMs: 3_600_000 }))
    await pinning()
    await world.clock.sleep(restMs)
    if ((await this.#noteBalance()) !== null) world.fail(invariant, 'a balance has started during a maintenance')
    world.count('maintenances')
    await clients.untilDone(peer => peer.setDuty(id, 'full'))
  }

  async stopDuring(pinning: () => Promise<void>): Promise<void> {
    const [world, { clients }] = [this.#world, this.#run]
    const stop = () => clients.untilDone(peer => peer.stopBalance().then(() => true, ifRefused))
    const [isStopped] = await Promise.all([world.until(stop, { limitMs: 90_000, everyMs: 250 }), pinning()])
    if (!isStopped) return
    await world.clock.sleep(restMs)
    const status = await this.#noteBalance()
    if (status?.state !== 'stopped') world.fail(invariant, `after an operator's stop, ${status?.text}`)
    world.count('stops')
    await clients.untilDone(peer => peer.startBalance().then(Boolean, ifRefused))
  }

  async requireEnd(): Promise<void> {
    const world = this.#world
    const { members, log, invariants, agenda } = world
    const calmMs = agenda.now
    const isAtRest = async () => {
      await this.#noteBalance()
      return this.#live.every(({ cid }) => invariants.changesOf(cid, agenda.now - restMs) === 0) && agenda.now > calmMs + restMs
    }
    if (!(await world.until(isAtRest, { limitMs: 2 * endMs, everyMs: 2_000 }))) world.fail(invariant, 'copies keep moving')
    await this.#run.converge()
    const status = await this.#noteBalance()
    if (status?.endedAt === null) world.fail(invariant, status.text)
    // Each copy moves once at most, by two changes. A repair may have had a stand-in.
    const restless = this.#live.find(({ cid }) => invariants.changesOf(cid, calmMs) > 2 * copies + 1)
    if (restless) world.fail(invariant, `${restless.cid} has changed ${invariants.changesOf(restless.cid, calmMs)} times at rest`)
    const odd = this.#live.find(one => log.pins.get(one.cid)?.allocations.length !== copies || this.#copiesOf(one) !== copies)
    if (odd) world.fail(invariant, `${odd.cid} has ${this.#copiesOf(odd)} copies, and the holders ${log.pins.get(odd.cid)?.allocations}`)
    const { content, holders } = this.#chosen ?? {}
    if (content && holders?.some(id => !log.pins.get(content.cid)?.allocations.includes(id)))
      world.fail(invariant, 'a pin has left its chosen peers')
    // Garbage is no reason to give, but a member that has much of it takes nothing.
    const fullest = Math.max(...members.map(member => this.#pinnedShareOf(member)))
    const emptiest = Math.min(...members.filter(({ kubo }) => kubo.storageMaxBytes < 900_000).map(shareOf))
    if (fullest - emptiest > gapMax) world.fail(invariant, `pins take ${fullest} of one disk, and all that another has takes ${emptiest}`)
  }

  /** The emptiest small disk gets garbage, but too little for a collection. Or it gets held content, and collects. */
  async requireRestBesideGarbage(): Promise<void> {
    const { members, clock, agenda, invariants } = this.#world
    const byShare = members.filter(({ kubo }) => kubo.storageMaxBytes < 900_000).sort((one, other) => shareOf(one) - shareOf(other))
    const member = byShare[0] as Member
    // Beside the large disk, one more pin can be a reason to give.
    if (this.#pinnedShareOf(member) - Math.min(...members.map(shareOf)) > 0.08) return
    this.#world.count('checks beside garbage')
    if (this.#random.chance(0.3)) await this.#fillWithHeld(member)
    else for (const garbage of sizedFiles.slice(40)) if (shareOf(member) < 0.68) member.kubo.add(garbage, null)
    const [beganMs, held] = [agenda.now, [...member.kubo.pins.keys()]]
    await clock.sleep(restMs)
    const given = this.#live.find(({ cid }) => held.includes(cid) && !member.kubo.pins.has(cid) && invariants.changesOf(cid, beganMs) > 0)
    if (given) this.#world.fail(invariant, `${member.id} has given ${given.cid} away because of garbage`)
  }

  unpin({ cid }: Pick<Block, 'cid'>): Promise<void> {
    const unpinned = this.#run.clients.untilDone(peer => peer.unpin(cid))
    return this.#world.invariants.whileUnpinning(cid, unpinned)
  }

  async #fillWithHeld(member: Member): Promise<void> {
    const [world, { clients }] = [this.#world, this.#run]
    await clients.untilDone(peer => peer.changeConfig({ set: { unpin_delay: '24h' } }))
    for (const content of sizedFiles.slice(40)) {
      if (shareOf(member) >= 0.8) break
      world.provider.add(content, null)
      await clients.untilDone(peer => peer.pin(content.cid, { replicationMin: 1, replicationMax: 1, userAllocations: [member.id] }))
      await world.until(() => this.#copiesOf(content) > 0, { limitMs: endMs, everyMs: 100 })
      await this.unpin(content)
    }
    world.count('disks with held content')
  }

  /** One member at a time is down, if possible in the middle of a move. */
  async #causeOutages(isOver: () => boolean): Promise<void> {
    const [world, random] = [this.#world, this.#random.fork()]
    const { clock, members, plan, log, invariants } = world
    const moving = () => log.pins.values().find(({ allocations }) => allocations.length > copies)
    for (let left = random.between(1, 2); left > 0; left--) {
      await world.until(() => moving() !== undefined, { limitMs: isOver() ? 10_000 : 70_000, everyMs: 100 })
      const holders = members.filter(({ id }) => moving()?.allocations.includes(id))
      const member = random.any(random.pick([holders, holders, members.filter(({ id }) => id === log.leader)])) ?? (members[0] as Member)
      const isLong = random.chance(0.3)
      world.count(`${isLong ? 'long' : 'short'} outages${moving() ? ' during a move' : ''}`)
      invariants.absent = member.id
      await outage(world, member, () => clock.sleep(isLong ? 1.5 * plan.repinDelayMs : random.between(1_000, 10_000)))
      await clock.sleep(5_000)
      invariants.absent = null
    }
  }

  async #noteBalance() {
    const status = await this.#run.clients.untilDone(peer => peer.balance())
    if (status?.isAutomatic && status.endedAt !== null && !this.#starts.has(status.startedAt)) {
      this.#starts.add(status.startedAt)
      this.#world.count(`automatic balances that ended ${status.state}`)
    }
    return status
  }

  #failIfFull(error: unknown): never {
    if (error instanceof ClusterError && / is full/.test(error.message)) this.#world.fail(invariant, error.message)
    throw error
  }

  #pinnedShareOf({ kubo }: Member): number {
    return (1_000 * this.#live.filter(({ cid }) => kubo.pins.has(cid)).flatMap(blocksOf).length) / kubo.storageMaxBytes
  }

  #copiesOf(content: Block): number {
    return this.#world.kubos.filter(kubo => kubo.pins.has(content.cid) && blocksOf(content).every(one => kubo.canRead(one))).length
  }
}
