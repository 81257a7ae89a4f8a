/** One run: peers with their Kubos take calls and faults, then all is repaired, and every pin must reach its copies. */

import { crc32 } from 'node:zlib'
import type { Clock } from '../../src/runtime/clock.ts'
import type { PeerId } from '../../src/types.ts'
import { Agenda } from '../sim/agenda.ts'
import { clockOf } from '../sim/clock.ts'
import { replace } from '../sim/globals.ts'
import { Random } from '../sim/random.ts'
import type { Run, RunOptions } from '../sim/runs.ts'
import type { Block } from '../support/kubo-model/blocks.ts'
import { ModelKubo } from '../support/kubo-model/model-kubo.ts'
import { SimulatedServer } from '../support/kubo-model/simulated-server.ts'
import { swarmOf } from '../support/kubo-model/swarm.ts'
import { MemoryNetwork } from '../support/memory-rpc.ts'
import { Archive, archivePlan, isArchive } from './archive.ts'
import { runAutoBalances } from './auto-balances.ts'
import { runBalance } from './balances.ts'
import { runBrokenMember } from './broken-member.ts'
import { Clients } from './clients.ts'
import { runCollections } from './collections.ts'
import { AgreedLog } from './consensus.ts'
import { files, simulatedContent, smallFiles, withNames } from './content.ts'
import { runCorruption } from './corruption.ts'
import { Faults } from './faults.ts'
import { type Invariant, Invariants } from './invariants.ts'
import { KeptBlocks } from './kept-blocks.ts'
import { Member } from './member.ts'
import {
  type Call,
  calls,
  type Fault,
  type Plan,
  planOf,
  sequels,
  trashCalls,
  withCollections,
  withEnding,
  withHolds,
  withRegions,
  withReplacements,
  withSmallDisks
} from './plan.ts'
import { takeOverPlatform } from './platform.ts'
import { runPrefetches } from './prefetches.ts'
import { runRegions } from './regions.ts'
import { hostOf, hosts } from './replaced.ts'
import { runReplacements } from './replacements.ts'
import { holdScripts, runScript } from './scripts.ts'
import { runSickMembers } from './sick-members.ts'
import { runSmallDisks } from './small-disks.ts'
import { runUpdates } from './updates.ts'

export interface Outcome extends Run {
  readonly failure: { readonly invariant: Invariant; readonly message: string } | null
  /** How often each call, fault and check has happened. */
  readonly counts: Readonly<Record<string, number>>
}

/** What one call or fault is about. */
export interface Step {
  readonly member: Member
  readonly content: Block
  readonly random: Random
}

/** Copies must be complete this long after the last fault. It covers the longest pauses between retries that faults of a minute can cause. */
const convergenceMs = 5 * 60_000
/** Commands that peers repeat all the time. The trace leaves them out. */
const polls = /^(id|version|config|repo\/stat|diag\/sys|swarm\/(peer|filters)|pin\/update)/
/** Copies go within this time after their hold, which is less than the time between two sweeps. */
const releaseMs = 8_000
const eventsPerTurn = 200

export async function simulate(seed: number, { profile = 'all', ticks, trace }: RunOptions = {}): Promise<Outcome> {
  const random = new Random(seed)
  if (isArchive(profile)) return { seed, ...(await new World(archivePlan, random, trace, new Archive(profile, random.fork())).run()) }
  const drawn = planOf(random, profile)
  if (profile === 'replacements') return { seed, ...(await new World(withReplacements(drawn), random, trace).run()) }
  if (profile === 'space') return { seed, ...(await new World(withSmallDisks(drawn, 'small disks'), random, trace).run()) }
  if (profile === 'balances') return { seed, ...(await new World(withSmallDisks(drawn, 'automatic balances'), random, trace).run()) }
  if (profile === 'collections') return { seed, ...(await new World(withCollections(drawn, random, seed), random, trace).run()) }
  const plan = seed % 4 === 0 ? withHolds(drawn, new Random(seed)) : drawn
  const ended = profile === 'regions' ? withRegions(drawn, random) : withEnding(plan, seed)
  const world = new World({ ...ended, steps: ticks ?? plan.steps }, random, trace)
  return { seed, ...(await world.run()) }
}

export class World {
  readonly plan: Plan
  readonly random: Random
  readonly agenda = new Agenda()
  readonly clock: Clock
  readonly network = new MemoryNetwork()
  readonly log: AgreedLog
  readonly members: readonly Member[]
  /** The Kubos of the members. */
  readonly kubos: readonly ModelKubo[]
  /** A node outside the cluster that has content for a while. */
  readonly provider: ModelKubo
  readonly invariants: Invariants
  /** Only in the profile `collections`. */
  readonly keptBlocks: KeptBlocks | undefined
  /** It has its own content, Kubos, scenario and checks. */
  readonly archive: Archive | undefined
  readonly #trace: RunOptions['trace']
  readonly #counts: Record<string, number> = {}
  #digest = 0
  #failure: Outcome['failure'] = null
  #isOver = false

  constructor(plan: Plan, random: Random, trace: RunOptions['trace'], archive?: Archive) {
    const { agenda } = this
    this.archive = archive
    this.plan = plan
    this.random = random
    this.#trace = trace
    const clock = clockOf({
      pace: 1,
      get now() {
        return agenda.now
      },
      later: (delay, work) => agenda.after(delay, work)
    })
    this.clock = clock
    const onFailure = (error: unknown) => this.crash(error)
    this.provider = Object.assign(new ModelKubo('provider', { clock, swarm: swarmOf(() => []), ...simulatedContent, onChange() {} }), {
      isPublic: true
    })
    const machines = Array.from({ length: plan.peers - Number(plan.isKuboShared) }, (_, number) => {
      const swarm = (): ModelKubo[] => [this.provider, ...this.kubos.filter(other => other !== kubo)]
      const kubo: ModelKubo =
        archive?.newKubo(`kubo-${number}`, { clock, swarm: swarmOf(swarm) }) ??
        new ModelKubo(`kubo-${number}`, {
          clock,
          swarm: swarmOf(swarm),
          ...simulatedContent,
          onChange: (...change) => (this.keptBlocks ?? this.invariants).kuboChanged(...change)
        })
      kubo.blockMs = random.pick([2, 20, 400])
      kubo.collectionMs = random.pick([5, 3_000])
      const server = new SimulatedServer({
        kubo,
        random,
        onFailure,
        onCall: ({ name }, path, outcome) => {
          if (polls.test(path)) return
          this.note(`${name} > ${kubo.id} ${path}: ${outcome}`)
          if (archive) return
          this.invariants.kuboAnswered(kubo, path)
          if (/^(refs\?arg=\w+$|dag\/import)/.test(path) && outcome === 'ok')
            this.count(path.startsWith('refs') ? 'prefetched rounds' : 'imports of blocks')
          if (path.startsWith('repo/gc') && plan.ending === 'small disks') this.count('collections on small disks')
          if (/^pin\/(add|rm)/.test(path)) this.members.find(({ id }) => id === name)?.onPinChanged?.()
        }
      })
      return { kubo, server }
    })
    this.kubos = machines.map(({ kubo }) => kubo)
    this.members = [...machines, ...machines.slice(0, Number(plan.isKuboShared))].map(
      (machine, number) => new Member(number, machine, this)
    )
    this.log = new AgreedLog(
      this.members.map(({ id, name, addresses }) => ({ id, name, addresses })),
      {
        clock,
        random,
        onFailure,
        note: line => this.note(line),
        reaches: (from, to) => this.reaches(from, to),
        onCommit: changes => {
          if (!archive) this.invariants.committed(changes)
          this.keptBlocks?.committed(changes)
        },
        onApplied: cids => archive || this.invariants.applied(cids)
      }
    )
    this.invariants = new Invariants(this)
    this.keptBlocks = plan.ending === 'collections' ? new KeptBlocks(this) : undefined
  }

  reaches(from: PeerId, to: PeerId): boolean {
    return this.network.peer(from, to) !== undefined
  }

  /** Call it if a peer has started or ended, or links were cut or repaired. */
  linksChanged(): void {
    for (const member of this.members) member.updateConnections()
    this.log.elect()
  }

  /** Adds a line to the trace and its digest. */
  note(line: string): void {
    if (this.#isOver) return
    const timed = `${(this.agenda.now / 1_000).toFixed(3)} ${line}`
    this.#digest = crc32(timed, this.#digest)
    this.#trace?.(withNames(timed))
  }

  count(what: string, times = 1): void {
    this.#counts[what] = (this.#counts[what] ?? 0) + times
  }

  /** Ends the run. Only the first failure counts. */
  fail(invariant: Invariant, detail: string): void {
    if (this.#isOver) return
    this.note(`FAILED ${invariant}: ${detail}`)
    this.#failure = { invariant, message: `at ${this.agenda.now / 1_000} s: ${withNames(detail)}` }
    this.#isOver = true
  }

  crash(error: unknown): void {
    this.fail('no unexpected error', String(error))
    if (error instanceof Error) this.#trace?.(error.stack ?? '')
  }

  /** @returns whether the condition has become true in time */
  async until(condition: () => boolean | Promise<boolean>, { limitMs, everyMs }: { limitMs: number; everyMs: number }): Promise<boolean> {
    for (const endMs = this.agenda.now + limitMs; this.agenda.now < endMs; await this.clock.sleep(everyMs))
      if (await condition()) return true
    return false
  }

  /** Runs `work` beside everything else. */
  spawn(work: Promise<unknown>): void {
    work.catch(error => this.crash(error))
  }

  async run(): Promise<Omit<Outcome, 'seed'>> {
    const { setImmediate } = globalThis
    const step = () => {
      try {
        if (!this.#isOver) this.agenda.step()
      } catch (error) {
        this.crash(error)
      }
    }
    const onRejection = (error: unknown) => this.crash(error)
    using undo = new DisposableStack()
    process.on('unhandledRejection', onRejection)
    undo.defer(() => process.off('unhandledRejection', onRejection))
    undo.defer(() => hosts.clear())
    // Stacks take a tenth of the time, and only a trace shows them.
    if (!this.#trace) undo.use(replace(Error, { stackTraceLimit: 0 }))
    undo.use(
      takeOverPlatform(this.agenda, this.random, ({ origin, path, body }, handler) =>
        hostOf(new URL(origin ?? '').hostname).dispatch(path, handler, body)
      )
    )
    this.spawn((this.archive?.run(this) ?? this.#scenario()).then(() => (this.#isOver = true)))
    while (!this.#isOver) {
      // Node.js runs all promise jobs between two immediates, so each event has had its whole effect before the next.
      for (let event = 0; event < eventsPerTurn; event++) setImmediate(step)
      await new Promise(resolve => setImmediate(resolve))
    }
    return { failure: this.#failure, digest: this.#digest, counts: { seconds: Math.round(this.agenda.now / 1_000), ...this.#counts } }
  }

  async #scenario(): Promise<void> {
    const { plan, clock } = this
    // Each step has its own random numbers, so a change in the timing of the product leaves the steps of a seed as they are.
    const steps = this.random.fork()
    const [clients, faults] = [new Clients(this), new Faults(this)]
    const contents = [...files.slice(0, plan.files), ...smallFiles.slice(0, plan.files)]
    this.note(JSON.stringify(plan))
    await Promise.all(this.members.map(member => member.start()))
    await clock.sleep(3_000)
    if (this.keptBlocks) return runCollections(this, steps, this.keptBlocks)
    let [member, content] = [this.members[0] as Member, contents[0] as Block]
    for (const content of contents) {
      this.provider.add(content, null)
      clients.call('pin', { member, content, random: steps.fork() })
    }
    await clock.sleep(2_000)
    let kind: Call | Fault = 'pin'
    for (let step = 0; step < plan.steps; step++) {
      const random = steps.fork()
      const possible: readonly (Call | Fault)[] = sequels[kind]?.filter(next => isCall(next) || plan.kinds.includes(next)) ?? []
      const sequel: Call | Fault | undefined = random.chance(0.5) ? random.any(possible) : undefined
      await clock.sleep(random.between(1, random.pick(sequel ? [20, 300, 3_000] : [20, 300, 1_000, 3_000, 12_000])))
      kind = sequel ?? random.any(plan.kinds) ?? 'pin'
      if (sequel === undefined) {
        if (random.chance(0.5)) content = random.any(contents) ?? content
        const holders = this.members.filter(({ kubo }) => kubo.pins.has(content.cid))
        member = random.any(random.pick([[member], this.members, holders])) ?? member
      }
      if (isCall(kind)) clients.call(kind, { member, content, random })
      else faults.cause(kind, { member, content, random })
    }
    await clock.sleep(steps.between(1, 5_000))
    this.note('faults end')
    await faults.repair()
    await clients.finish()
    await this.#converge(clients, faults)
    if (plan.ending !== 'small disks' && plan.ending !== 'automatic balances') await runScript(this, steps.fork())
    await this.#converge(clients, faults)
    const run = { clients, faults, converge: () => this.#converge(clients, faults) }
    if (plan.ending === 'prefetches') await runPrefetches(this, steps.fork(), run)
    if (plan.ending === 'regions') await runRegions(this, steps.fork(), run)
    if (plan.ending === 'replacements') await runReplacements(this, steps.fork(), run)
    if (plan.ending === 'small disks') await runSmallDisks(this, steps.fork(), run)
    if (plan.ending === 'automatic balances') await runAutoBalances(this, steps.fork(), run)
    if (plan.ending === 'balance') await runBalance(this, steps.fork(), run)
    if (plan.ending === 'sick members') await runSickMembers(this, steps.fork(), run)
    if (plan.ending === 'corruption') await runCorruption(this, steps.fork(), run)
    if (plan.ending === 'broken disk' || plan.ending === 'broken pinner') await runBrokenMember(this, steps.fork(), plan.ending, run)
    if (plan.unpinDelayMs > 0) await this.#endHolds(steps.fork(), clients, faults)
    if ([undefined, 'prefetches', 'corruption'].includes(plan.ending)) await runUpdates(this, steps.fork(), run)
    await this.#requireConnectedKubos()
  }

  async #endHolds(random: Random, clients: Clients, faults: Faults): Promise<void> {
    const { plan, clock } = this
    await runScript(this, random, holdScripts)
    await this.#converge(clients, faults)
    await clients.emptyTrash()
    // The record of a damaged copy has an error, and such a copy waits for the next sweep.
    await clock.sleep(faults.hasDamaged ? 2 * plan.tracker.recoverIntervalMs + releaseMs : releaseMs)
    const left = this.invariants.surplus({ isUnpinned: true })
    if (left !== null) this.fail('after the hold ends, the copies go', left)
  }

  /** Complete copies do not show this, because overdue blocks also come through the peers. */
  async #requireConnectedKubos(): Promise<void> {
    const kubos = this.members.filter(({ id }) => this.log.isMember(id)).map(({ kubo }) => kubo)
    const unconnected = () => kubos.find(kubo => kubos.some(other => other !== kubo && !kubo.connections.has(other.id)))
    if (await this.until(() => unconnected() === undefined, { limitMs: convergenceMs, everyMs: 2_000 })) return
    this.fail('the kubos are connected again', `${unconnected()?.id} lacks a connection`)
  }

  /** Waits until every pin has its copies, and no others are left. */
  async #converge(clients: Clients, faults: Faults): Promise<void> {
    const endMs = this.agenda.now + convergenceMs
    for (let scrubMs = 0; ;) {
      // This stands for the daily check of all blocks.
      if (faults.hasDamaged && this.agenda.now >= scrubMs) {
        await clients.recoverAll()
        scrubMs = this.agenda.now + 60_000
      }
      faults.provideLostContent()
      const difference = this.invariants.difference() ?? (await clients.unfinished())
      if (difference === null) return
      if (this.agenda.now > endMs) return this.fail('every pin reaches its copies', difference)
      await this.clock.sleep(2_000)
    }
  }
}

function isCall(kind: Call | Fault): kind is Call {
  return [...calls, ...trashCalls].some(call => call === kind)
}
