/** Restarts, kills and stops members. One member is away at a time, so the others have a majority and space for two copies. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Random } from '../sim/random.ts'
import { addMany, manyFiles } from './burst-steps.ts'
import { Client, ignoreCallError, type World } from './client.ts'
import { type Member, pinsInKubo } from './cluster.ts'
import { speeds } from './product.ts'

/** A stopped member has no Kubo either. */
const faults = ['restarted', 'killed', 'stopped'] as const
type Fault = (typeof faults)[number]
/** A shorter round has time only for a kill. Every run ends with restarts and a stopped member anyway. */
const allFaultsMsMin = 60_000

export class Nemesis {
  /** How many there were. */
  faults = 0
  readonly #world: World
  readonly #random: Random
  readonly #say: (text: string) => void

  constructor(world: World, random: Random, say: (text: string) => void) {
    this.#world = world
    this.#random = random
    this.#say = say
  }

  /**
   * Gives one member each kind of fault, within about `lengthMs`. The others go on collecting: a member that has restarted may wait an hour
   * for the blocks that it can no longer list.
   */
  async run(lengthMs: number): Promise<void> {
    const random = this.#random
    const victim = random.any(this.#world.cluster.members) as Member // A cluster has members.
    for (const left: Fault[] = lengthMs < allFaultsMsMin ? ['killed'] : [...faults]; left.length > 0;) {
      const [fault] = left.splice(random.below(left.length), 1) as [Fault] // One is left.
      await sleep(random.below(lengthMs / 10))
      await this.#strike(victim, fault, fault === 'stopped' ? random.between(lengthMs / 10, lengthMs / 2) : 0)
      this.faults++
    }
  }

  async #strike(victim: Member, fault: Fault, awayMs: number): Promise<void> {
    const { cluster } = this.#world
    const upload = this.#random.chance(0.8) ? await this.#beginUpload(victim) : undefined
    this.#say(`${victim.name} is ${fault}${upload ? ' during an upload of many files' : ''}`)
    const isKilled = fault === 'killed' || (fault === 'stopped' && this.#random.chance(0.5))
    await cluster.stopPeer(victim, { isKilled })
    if (fault === 'stopped') await cluster.stopKubo(victim)
    await sleep(awayMs)
    await cluster.start(victim, { speed: speeds.load, beforeKuboCounts: () => this.#waiveWaitingPins() })
    this.#say(`${victim.name} is back`)
    await upload?.ended
  }

  /** Returns once the Kubo has stored, or pinned, a random one of the files, or else once the upload has ended. */
  async #beginUpload(member: Member): Promise<{ readonly ended: Promise<unknown> }> {
    const files = manyFiles(this.#world, this.#random)
    const { cid } = files[this.#random.below(files.length / 2)]?.content ?? {}
    const question = this.#random.pick([`block/stat?offline=true&arg=${cid}`, `pin/ls?type=recursive&arg=${cid}`])
    let hasEnded = false
    const ended = addMany(new Client(this.#world, this.#random, member), files)
      .catch(ignoreCallError)
      .finally(() => (hasEnded = true))
    while (!hasEnded && (await member.kubo.call(question)).status !== 200) await sleep(10)
    return { ended }
  }

  /** A pin that has waited for a stopped Kubo keeps for good only the blocks that it is known to need, so it is no longer owed. */
  async #waiveWaitingPins(): Promise<void> {
    const { cluster, ledger } = this.#world
    const debts = [...ledger.debts].filter(({ reason }) => reason === 'pinned' || reason === 'restored')
    const copies = await Promise.all(cluster.members.map(pinsInKubo))
    for (const debt of debts) if (!copies.some(pins => pins.has(debt.root.cid))) ledger.end(debt)
  }
}
