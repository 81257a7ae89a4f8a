/**
 * Draws the steps of the clients. Each member gets only some kinds of step, because one kind can hide the faults of another, as by pausing
 * collections (Groce et al., "Swarm Testing", 2012).
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Random } from '../sim/random.ts'
import { burstSteps } from './burst-steps.ts'
import { CallError, Client, type Step, type World } from './client.ts'
import type { Member } from './cluster.ts'
import { mfsSteps } from './mfs-steps.ts'
import { oddPinSteps } from './odd-pin-steps.ts'
import { pinSteps, removeUnowed } from './pin-steps.ts'
import { hourMs } from './product.ts'
import { storeSteps } from './store-steps.ts'

interface Count {
  confirmed: number
  /** While all members ran. */
  failed: number
  failedInFault: number
}

const pauseMsMax = 4_000
const readinessMs = 150
/** The other members may take this long to notice that one is back. */
const afterFaultMs = 5_000
/** Removals are as likely as new pins at about this many pins. */
const pinsWanted = 12
/** Content without a pin stays for an hour, so it may grow only slowly. */
const unpinnedMax = { atStart: 30, perMinute: 15 }
/** Uploads of many files that may have their pins at a time. */
const batchesMax = 2

export class Generator {
  /** By the name of the step. */
  readonly counts = new Map<string, Count>()
  /** The first failure of such a step while all members ran. Tiny files need no slow link, so nothing excuses it. */
  failedBurst: string | undefined
  /** Leaves out the uploads without a pin, to which collections give way. */
  sparesCollections = false
  hasBursts = true
  readonly #steps: readonly Step[]
  readonly #world: World
  readonly #random: Random
  readonly #say: (text: string) => void
  readonly #beganAt = Date.now()
  #stepsOf = new Map<Member, Step[]>()
  #hasBadPins = false
  #nextCollection = Promise.withResolvers<Member>()

  constructor(world: World, random: Random, say: (text: string) => void) {
    this.#say = say
    this.#world = world
    this.#random = random
    this.#steps = [...storeSteps(world.cluster.kuboVersion), ...mfsSteps, ...pinSteps, ...burstSteps, ...oddPinSteps]
    for (const { name } of this.#steps) this.counts.set(name, { confirmed: 0, failed: 0, failedInFault: 0 })
  }

  /** Returns when `isOver` and all running steps have ended. No pin is left that is not owed. */
  async run(clientCount: number, isOver: () => boolean): Promise<void> {
    const clients = Array.from({ length: clientCount }, () => new Client(this.#world, this.#random.fork(), this.#anyMember(this.#random)))
    await Promise.all([this.#watchReadiness(isOver), ...clients.map(client => this.#work(client, isOver))])
  }

  /** Deals the steps to the members anew, so that a long run tries many combinations. */
  deal({ hasBadPins }: { readonly hasBadPins: boolean }): void {
    this.#hasBadPins = hasBadPins
    const random = this.#random
    const { members } = this.#world.cluster
    const stepsOf = new Map(members.map((member): [Member, Step[]] => [member, []]))
    for (const [family, steps] of Map.groupBy(this.#steps, step => step.family)) {
      // Uploads without a pin keep blocks from being collected, so they are dealt sparingly. Every other step goes to some member.
      const isSparse = family === 'upload without a pin'
      const [first, count] = [random.below(members.length), isSparse ? random.pick([0, 1, 1, 2, 4]) : members.length]
      const drawShare = () => (isSparse ? random.pick([0.15, 0.4, 1]) : random.pick([0.3, 0.6, 0.9]))
      const takers = [...members, ...members].slice(first, first + count).map(member => ({ member, share: drawShare() }))
      for (const step of steps) {
        const chosen = takers.filter(({ share }) => random.chance(share))
        for (const { member } of chosen.length > 0 || isSparse ? chosen : takers.slice(0, 1)) stepsOf.get(member)?.push(step)
      }
    }
    this.#stepsOf = stepsOf
    for (const [{ name }, steps] of stepsOf) this.#say(`${name} gets ${steps.map(step => step.name).join(', ')}`)
  }

  async #work(client: Client, isOver: () => boolean): Promise<void> {
    const { random } = client
    while (!isOver()) {
      // Steps come in bursts. Many begin when a member begins to collect, because a collection is short.
      if (random.chance(0.3)) {
        await sleep(random.below(pauseMsMax / 2))
        const collecting = await Promise.race([this.#nextCollection.promise, sleep(random.below(pauseMsMax / 2), undefined)])
        client.member = collecting ?? this.#anyMember(random)
        if (collecting) await sleep(random.below(300))
      } else if (random.chance(0.15)) client.member = this.#anyMember(random)
      if (client.member.upSince > Date.now()) client.member = this.#anyMember(random)
      for (let draws = 1; !isOver() && !(await this.#step(client)); draws++)
        if (draws % 10 === 0) client.member = await sleep(50, this.#anyMember(random))
      while (await removeUnowed(client));
    }
  }

  /** A member is not ready while it collects. */
  async #watchReadiness(isOver: () => boolean): Promise<void> {
    const unready = new Set<Member>()
    for (; !isOver(); await sleep(readinessMs))
      for (const member of this.#world.cluster.members) {
        const answer = await fetch(`${member.restUrl}/health/ready`).catch(() => undefined)
        await answer?.arrayBuffer().catch(() => {})
        if (answer?.ok || member.upSince > Date.now()) unready.delete(member)
        else if (!unready.has(member)) {
          unready.add(member)
          this.#nextCollection.resolve(member)
          this.#nextCollection = Promise.withResolvers()
        }
      }
  }

  async #step(client: Client): Promise<boolean> {
    const { random } = client
    this.#world.ledger.expire()
    const family = this.#drawFamily(random)
    const step = random.any(this.#stepsOf.get(client.member)?.filter(one => one.family === family) ?? [])
    const count = step && this.counts.get(step.name)
    if (step === undefined || count === undefined) return false
    client.step = step.name
    client.isCustomer = step.isForCustomers && random.chance(0.25)
    const beganAt = Date.now()
    try {
      if (!(await step.run(client))) return false
      count.confirmed++
    } catch (error) {
      if (!(error instanceof CallError)) throw error
      if (!this.#world.cluster.wasWholeSince(beganAt - afterFaultMs)) count.failedInFault++
      else {
        count.failed++
        if (step.family === 'burst') this.failedBurst ??= `${step.name}: ${error.message}`
        this.#say(`${step.name} has failed at ${client.member.name}: ${error.message}`)
      }
    }
    return true
  }

  #drawFamily(random: Random): Step['family'] | undefined {
    const { pins, ledger, batches } = this.#world
    const unpinned = [...ledger.debts].filter(({ reason }) => reason === 'stored without a pin').length
    const hasRoom = unpinned < unpinnedMax.atStart + (unpinnedMax.perMinute * Math.min(Date.now() - this.#beganAt, hourMs)) / 60_000
    const weights: readonly (readonly [Step['family'], number])[] = [
      ['upload', 15],
      ['upload without a pin', hasRoom && !this.sparesCollections ? 20 : 0],
      ['mfs', 12],
      ['link', 20],
      ['pin', 25],
      ['restore', 25],
      ['burst', this.hasBursts && batches.length < batchesMax ? 3 : 0],
      ['bad pin', this.#hasBadPins ? 15 : 0],
      ['manual pin', 5],
      ['removal', Math.round(45 * (pins.size / pinsWanted) ** 2)]
    ]
    let drawn = random.below(weights.reduce((sum, [, weight]) => sum + weight, 0))
    return weights.find(([, weight]) => (drawn -= weight) < 0)?.[0]
  }

  #anyMember(random: Random): Member {
    return this.#world.cluster.anyRunning(random)
  }
}
