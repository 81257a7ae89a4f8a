/** The end of the profile `regions`: pins are spread or placed by hand, and whole regions fail, flap and return. */
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'
import type { Clients } from './clients.ts'
import { lateFiles } from './content.ts'
import type { Member } from './member.ts'
import type { World } from './world.ts'

interface Run {
  readonly clients: Clients
  readonly converge: () => Promise<void>
}

const outages = 3
/** Moves begin after `repin_delay` and after a new leader has settled, each of which takes up to 30 s. */
const restMs = 5 * 60_000

export async function runRegions(world: World, random: Random, run: Run): Promise<void> {
  const regions = new Regions(world, random, run)
  // Earlier faults must have left the reports.
  await world.clock.sleep(65_000)
  await regions.pin(9)
  await regions.rest()
  for (let outage = 0; outage < outages; outage++) await regions.outage()
}

class Regions {
  readonly #world: World
  readonly #random: Random
  readonly #run: Run
  readonly #unused = [...lateFiles]
  /** The pins of this ending, each with its chosen peers. */
  readonly #chosen = new Map<Cid, readonly PeerId[]>()

  constructor(world: World, random: Random, run: Run) {
    this.#world = world
    this.#random = random
    this.#run = run
  }

  async pin(count: number): Promise<void> {
    const { members, provider } = this.#world
    const running = members.filter(({ isRunning }) => isRunning).length
    for (const content of this.#unused.splice(0, count)) {
      const copies = this.#random.between(2, Math.min(3, running, members.length - 1))
      const chosen = this.#random.chance(0.25) ? (this.#random.any(subsets(members, copies)) ?? []).map(({ id }) => id) : []
      provider.add(content, null)
      this.#chosen.set(content.cid, chosen)
      await this.#run.clients.untilDone(peer =>
        peer.pin(content.cid, { replicationMin: copies, replicationMax: copies, userAllocations: chosen })
      )
    }
  }

  /** A minority goes away once or several times, for less or more than `repin_delay`. */
  async outage(): Promise<void> {
    const world = this.#world
    const { members, clock, plan, log, invariants } = world
    const away = this.#random.any(this.#regions().filter(({ length }) => length < members.length / 2)) ?? []
    const isLong = this.#random.chance(0.7)
    const flaps = this.#random.pick([1, 1, 4])
    // A new copy that its holder has not reported yet counts as missing, and fails over at once.
    await clock.sleep(10_000)
    const before = this.#pins()
    // If another region could take a copy, the one that returns has no claim to it.
    const awaited = before.filter(pin => this.#chosen.get(pin.cid)?.length || this.#isInEveryRegionOnce(pin))
    const copies = away.flatMap(({ kubo }) => awaited.flatMap(({ cid }) => (kubo.pins.has(cid) ? [{ kubo, cid }] : [])))
    const requireCopies = () => {
      const gone = copies.find(({ kubo, cid }) => !kubo.pins.has(cid))
      if (gone) world.fail('a region that returns keeps its copies', `${gone.kubo.id} has removed ${gone.cid}`)
    }
    for (const member of away) member.onPinChanged = requireCopies
    const beganMs = world.agenda.now
    world.count(flaps > 1 ? 'flapping regions' : isLong ? 'lost regions' : 'restarted regions')
    for (let flap = 0; flap < flaps; flap++) {
      world.note(`outage: ${away.map(({ id }) => id)}`)
      for (const member of away) member.kill()
      await clock.sleep(2_000)
      if (flap === 0) await this.pin(3)
      if (flap === 0) await this.#pinAgain(before)
      await clock.sleep(isLong ? 3 * plan.repinDelayMs : 1_000)
      if (isLong && flaps === 1) await this.#restartOthers()
      await Promise.all(away.map(member => member.start()))
      await clock.sleep(plan.repinDelayMs / 3)
    }
    await this.rest()
    for (const member of away) member.onPinChanged = undefined
    for (const { cid, allocations } of before) {
      // One change has pinned it again. Each absent holder is replaced once, and its replacement is taken off once.
      const moves = invariants.changesOf(cid, beganMs) - 1
      const movesMax = isLong ? 2 * away.filter(({ id }) => allocations.includes(id)).length : 0
      const now = log.pins.get(cid)?.allocations
      if (moves > movesMax) world.fail('copies move a bounded number of times', `${cid} has moved ${moves} times, to ${now}`)
    }
  }

  /** Waits until nothing is left to move, and then checks what the cluster says it can lose. */
  async rest(): Promise<void> {
    const world = this.#world
    const flaw = () => this.#pins().flatMap(pin => this.#flawOf(pin) ?? [])[0]
    const hasSurplus = () => world.log.pins.values().some(pin => pin.replicationMax > 0 && pin.allocations.length > pin.replicationMax)
    if (!(await world.until(() => flaw() === undefined && !hasSurplus(), { limitMs: restMs, everyMs: 2_000 })))
      return world.fail('copies are in the places that were asked for', flaw() ?? 'a pin keeps a surplus holder')
    await this.#run.converge()
    await this.#checkTolerance()
    // The pins of the random steps often have one copy, and would decide every later check.
    for (const { cid } of [...world.log.pins.values()].filter(({ cid }) => !this.#chosen.has(cid)))
      await world.invariants.whileUnpinning(
        cid,
        this.#run.clients.untilDone(async peer => world.log.pins.has(cid) && peer.unpin(cid))
      )
  }

  /** No running peer then has a report of the absent ones. */
  async #restartOthers(): Promise<void> {
    const world = this.#world
    const running = world.members.filter(({ isRunning }) => isRunning)
    const unspread = async () => {
      const { problemDetails } = await this.#run.clients.untilDone(peer => peer.overview())
      return problemDetails?.find(({ code }) => code === 'pins-not-spread')?.figures.pins
    }
    const before = await unspread()
    for (const member of running) member.kill()
    await Promise.all(running.map(member => member.start()))
    await world.clock.sleep(3 * world.plan.repinDelayMs)
    const after = await unspread()
    if (after !== before) world.fail('the status says what can fail', `${after} pins cannot be spread after a restart, and not ${before}`)
  }

  async #pinAgain(pins: readonly Pin[]): Promise<void> {
    for (const { cid } of pins) await this.#run.clients.untilDone(peer => peer.pin(cid, { existing: 'renew' }))
  }

  /** Tries every set of holders, and so shares no reasoning with the product. */
  #flawOf({ cid, allocations, replicationMax }: Pin): string | undefined {
    const { members } = this.#world
    const chosen = this.#chosen.get(cid) ?? []
    const holders = members.filter(({ id }) => allocations.includes(id))
    const pairsOf = (some: readonly Member[]) => subsets(some, 2).filter(([one, other]) => one?.region === other?.region).length
    const isBest =
      chosen.length > 0
        ? chosen.every(id => allocations.includes(id))
        : subsets(members, replicationMax).every(others => pairsOf(others) >= pairsOf(holders))
    return isBest && holders.length === replicationMax ? undefined : `${cid} is on ${allocations}; chosen: ${chosen.join() || 'none'}`
  }

  /** Tries every loss of machines and of regions on what the Kubos really have. */
  async #checkTolerance(): Promise<void> {
    const world = this.#world
    const { members, log } = world
    const isFatal = (failed: readonly Member[]) =>
      log.pins.values().some(({ cid, allocations }) => {
        const holders = members.filter(({ id }) => allocations.length === 0 || allocations.includes(id))
        return holders.every(member => failed.includes(member) || !member.kubo.pins.has(cid))
      })
    const tolerated = (units: readonly (readonly Member[])[]) =>
      units.findIndex((_, count) => subsets(units, count + 1).some(failed => isFatal(failed.flat())))
    let [said, found] = ['', '']
    const isTrue = async () => {
      const { tolerance } = await this.#run.clients.untilDone(peer => peer.overview())
      said = `${tolerance?.machines} machines or ${tolerance?.domains[0]?.failures} regions`
      found = `${tolerated(members.map(member => [member]))} machines or ${tolerated(this.#regions())} regions`
      return said === found
    }
    if (await world.until(isTrue, { limitMs: 20_000, everyMs: 1_000 })) world.count(`tolerates ${found}`)
    else world.fail('the status says what can fail', `it says ${said}, and not ${found}`)
  }

  #isInEveryRegionOnce({ allocations }: Pin): boolean {
    return this.#regions().every(region => region.filter(({ id }) => allocations.includes(id)).length === 1)
  }

  #pins(): readonly Pin[] {
    return [...this.#chosen.keys()].flatMap(cid => this.#world.log.pins.get(cid) ?? [])
  }

  #regions(): readonly (readonly Member[])[] {
    return [...Map.groupBy(this.#world.members, ({ region }) => region).values()]
  }
}

function subsets<T>(items: readonly T[], size: number): T[][] {
  return size === 0 ? [[]] : items.flatMap((item, at) => subsets(items.slice(at + 1), size - 1).map(rest => [item, ...rest]))
}
