/** One run: the load, the last reading of all that is owed, the wait for the garbage to go, and the verdict. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Random } from '../sim/random.ts'
import { until } from '../support/until.ts'
import { Auditor } from './auditor.ts'
import { Census, type Difference, differences } from './census.ts'
import type { World } from './client.ts'
import { type Collection, growthOf, type Member, openCluster, readCollections } from './cluster.ts'
import { Generator } from './generator.ts'
import { Ledger } from './ledger.ts'
import { Nemesis } from './nemesis.ts'
import { hourMs, speeds } from './product.ts'

export interface StressOptions {
  readonly seed: number
  readonly minutes: number
  /** Without it `auto_gc` is off, and any loss is an error of the model. */
  readonly collects: boolean
  /** The full name of the commit whose peers run. Default: those of this checkout. */
  readonly commit?: string | undefined
  /** Leaves out the faults, the bad pins and the uploads in bursts, and checks only what is owed. */
  readonly isCalm?: boolean
  readonly print: (line: string) => void
}

/** On a slow machine a round goes on for up to this time more, until it has done what it is for. */
const overtimeMs = 120_000
const roundMsMax = 180_000
const progressMs = 30_000
const auditMs = 500
const censusMs = { load: 15_000, afterLoad: 1_000 } as const
const failedShareMax = 0.1
/**
 * For how long a running member may keep what has no reason, in hours of the product. Stored blocks have one hour, a pin that is agreed at its
 * end may need them for another, the pins that take its place for a third, and the fourth is for the collection.
 */
const boundHours = 4
/** A collection takes about a second here. One that takes this long has waited in vain. */
const stalledMs = 55_000

/** @returns what is wrong, one line each */
export async function stress({ seed, minutes, collects, commit, isCalm = false, print }: StressOptions): Promise<readonly string[]> {
  const random = new Random(seed)
  await using cluster = await openCluster(random, { collects, commit })
  const beganAt = Date.now()
  const stampOf = (at: number) => `${((at - beganAt) / 1_000).toFixed(2).padStart(7)} s`
  const say = (text: string) => print(`${stampOf(Date.now())} ${text}`)
  const ledger = new Ledger()
  const auditor = new Auditor({ members: cluster.members, ledger, say, stampOf })
  let named = 0
  const newName = (prefix: string) => `${prefix}-${++named}`
  const pins = { pins: new Map(), batches: [], badPins: new Map(), manualPins: new Map() }
  const world: World = { cluster, ledger, auditor, ...pins, trash: [], changing: new Set(), folders: [], newName }
  print(`Seed ${seed}: ${cluster.description}`)

  const run = new Run(world, random, { collects, say })
  await run.load(minutes, { isCalm })
  await run.end({ isCalm })
  run.judge(print)
  return [...auditor.losses.map(({ text }) => text.split('\n', 1).join()), ...run.findings.values()]
}

class Run {
  /** By their subjects, each of which is reported once. */
  readonly findings = new Map<string, string>()
  readonly #world: World
  readonly #generator: Generator
  readonly #nemesis: Nemesis
  readonly #census: Census
  /** They are separate, so that the number of audits does not change how a seed ends. */
  readonly #random: { readonly audits: Random; readonly end: Random }
  readonly #collects: boolean
  readonly #say: (text: string) => void
  #hasFilledUp = false

  constructor(world: World, random: Random, { collects, say }: { readonly collects: boolean; readonly say: (text: string) => void }) {
    this.#world = world
    this.#generator = new Generator(world, random.fork(), say)
    this.#nemesis = new Nemesis(world, random.fork(), say)
    this.#census = new Census(world)
    this.#random = { audits: random.fork(), end: random.fork() }
    this.#collects = collects
    this.#say = say
  }

  async load(minutes: number, { isCalm }: { readonly isCalm: boolean }): Promise<void> {
    this.#generator.hasBursts = !isCalm
    const { ledger, auditor } = this.#world
    const { audits } = this.#random
    const over = new AbortController()
    const repeat = async (pauseMs: number, work: () => unknown) => {
      while (await sleep(pauseMs, true, { signal: over.signal }).catch(() => false)) await work()
    }
    await Promise.all([
      this.#runRounds(minutes * 60_000, { isCalm }).finally(() => over.abort()),
      // A long run can take its time, and leaves the processor to others.
      this.#generator.run(minutes > 10 ? 4 : 8, () => over.signal.aborted),
      repeat(auditMs, () => auditor.check(audits.any([...ledger.debts].slice(audits.chance(0.7) ? -30 : 0)))),
      repeat(censusMs.load, () => this.#checkSpace()),
      repeat(progressMs, () => this.#say(this.#progress()))
    ]).finally(() => over.abort())
    this.#checkCollections()
    this.#say('the load has ended')
  }

  /**
   * Reads everything twice: at once, and after the collections have taken what lay there only by luck. Between these, the peers restart with
   * faster times, so that the hours of the garbage pass while one member is stopped and the bad pins are still there.
   */
  async end({ isCalm }: { readonly isCalm: boolean }): Promise<void> {
    const { cluster, ledger } = this.#world
    const { members } = cluster
    await this.#readAllDebts()
    await this.#awaitNone(members, ['missingPins'], overtimeMs)
    await this.#readAllDebts()
    if (isCalm) return
    for (const debt of ledger.debts) if (debt.expiresAt !== undefined) ledger.end(debt)

    const stopped = this.#random.end.any(members) as Member // A cluster has members.
    const running = members.filter(member => member !== stopped)
    await Promise.all(members.map(member => cluster.stopPeer(member, { isKilled: false })))
    await cluster.stopKubo(stopped)
    await Promise.all(running.map(member => cluster.start(member, { speed: speeds.afterLoad })))
    this.#say(`an hour now takes ${3_600 / speeds.afterLoad} s, and ${stopped.name} is stopped`)
    // The hours are so short now that the work of a slow machine counts too.
    const boundMs = (boundHours * 3_600_000) / speeds.afterLoad + overtimeMs / 2
    if (this.#collects) await this.#awaitNone(running, ['garbage'], boundMs)
    await cluster.start(stopped, { speed: speeds.afterLoad })
    this.#say(`${stopped.name} is back`)
    await this.#awaitNone(members, ['extraPins', 'missingPins'], boundMs)
    await this.#readAllDebts()
  }

  /** Prints the figures of the run, and adds the findings that follow from them. */
  judge(print: (line: string) => void): void {
    for (const [name, { confirmed, failed, failedInFault }] of this.#generator.counts)
      print(`${name.padEnd(38)} ${String(confirmed).padStart(5)} confirmed, ${failed} failed, ${failedInFault} failed in a fault`)
    for (const member of this.#world.cluster.members) {
      const { name, daemon } = member
      print(collectionsOf(member))
      if (!daemon.process.isRunning) this.#report(`${name} has ended`, `: ${daemon.process.output.slice(-1_000)}`)
    }
    this.#say(this.#progress())
    const { failedBurst } = this.#generator
    if (failedBurst) this.#report('an upload of tiny files has failed while all members ran', `: ${failedBurst}`)
    const { confirmed, failed } = this.#totals()
    if (failed > failedShareMax * (confirmed + failed)) this.#report(`${failed} of ${confirmed + failed} steps have failed`)
  }

  /** Rounds without and with trouble take turns, because bad pins and restarts hold up collections, and so hide what those would take. */
  async #runRounds(lengthMs: number, { isCalm }: { readonly isCalm: boolean }): Promise<void> {
    const { members } = this.#world.cluster
    const pairs = Math.ceil(lengthMs / (2 * roundMsMax))
    const roundMs = lengthMs / (2 * pairs)
    const hasFreed = (member: Member) => !this.#collects || readCollections(member).filter(({ blocks }) => blocks > 0).length >= 2
    const hasDone = (step: string) => (this.#generator.counts.get(step)?.confirmed ?? 0) > 0
    for (let pair = 0; pair < pairs && !this.#hasFilledUp; pair++) {
      this.#generator.deal({ hasBadPins: false })
      await sleep(isCalm ? 2 * roundMs : roundMs)
      this.#generator.sparesCollections = true
      await this.#within(overtimeMs, () => members.every(hasFreed))
      this.#generator.sparesCollections = false
      for (const { name } of members.filter(member => !hasFreed(member))) this.#report(`${name} has hardly collected`)
      if (isCalm) continue

      this.#generator.deal({ hasBadPins: true })
      await Promise.all([sleep(roundMs), this.#nemesis.run(roundMs)])
      if (!(await this.#within(overtimeMs, () => hasDone('dead pin') && hasDone('partial pin')))) this.#report('the run had no bad pins')
    }
  }

  /** During a fault, a collection may rightly wait long for an upload that waits for the missing member. */
  #checkCollections(): void {
    const { cluster } = this.#world
    for (const member of cluster.members)
      for (const { endedAt, tookMs, failure } of readCollections(member))
        if (tookMs >= stalledMs && cluster.wasWholeSince(endedAt - tookMs))
          this.#report(`a collection of ${member.name} has stalled`, ` for ${tookMs} ms: ${failure ?? 'it has then gone on'}`)
  }

  async #checkSpace(): Promise<void> {
    this.#checkCollections()
    if (!(await this.#census.count())) return
    const dueAt = Date.now() - boundHours * hourMs
    for (const member of this.#world.cluster.members) {
      const kinds: readonly Difference[] = ['extraPins', 'missingPins', ...(this.#collects ? (['garbage'] as const) : [])]
      if (member.upSince <= dueAt) for (const kind of kinds) await this.#reportLasting(member, kind, dueAt)
      // A Kubo may just have been stopped.
      const growth = await growthOf(member).catch(() => undefined)
      if (growth?.fits !== false) continue
      // This ends the load, so that no run fills the disk.
      this.#hasFilledUp = true
      if (this.#collects) this.#report(`${member.name} has filled up`)
    }
  }

  /** Waits until every difference of these kinds that the next count finds has gone once. The pins of a collection's lists come and go. */
  async #awaitNone(members: readonly Member[], kinds: readonly Difference[], limitMs: number): Promise<void> {
    const census = this.#census
    // What calls have worked on counts as needed in the next count, but not in the one after it.
    for (let counts = 0; counts < 2; counts++) await until('the Kubos are counted', () => census.count(), overtimeMs)
    const countedAt = Date.now()
    const isDone = () => members.every(member => kinds.every(kind => census.lastingSince(member, kind, countedAt).length === 0))
    while (!isDone() && Date.now() < countedAt + limitMs) await sleep(censusMs.afterLoad).then(() => census.count())
    for (const member of members) for (const kind of kinds) await this.#reportLasting(member, kind, countedAt)
  }

  async #reportLasting(member: Member, kind: Difference, since: number): Promise<void> {
    const cids = this.#census.lastingSince(member, kind, since)
    const subject = `${member.name}${member.isNearlyFull ? ', which is nearly full,' : ''} has ${differences[kind]}`
    if (cids.length === 0 || this.findings.has(subject)) return
    this.#report(subject, `: ${cids.length} for ${Math.round((Date.now() - since) / 1_000)} s, such as ${cids[0]}`)
    if (kind === 'garbage') for (const line of await explanationOf(member)) this.#say(`    ${line}`)
  }

  async #readAllDebts(): Promise<void> {
    const { ledger, auditor } = this.#world
    for (const debt of [...ledger.debts]) await auditor.check(debt)
  }

  /** @returns whether `condition` has become true. After a loss nobody waits for it, because the run has failed */
  async #within(limitMs: number, condition: () => boolean): Promise<boolean> {
    await until('', () => condition() || this.#world.auditor.losses.length > 0, limitMs).catch(() => {})
    return condition()
  }

  #report(subject: string, details = ''): void {
    if (this.findings.has(subject)) return
    this.findings.set(subject, `${subject}${details}`)
    this.#say(`FINDING: ${subject}${details}`)
  }

  #progress(): string {
    const { cluster, ledger, auditor, pins, badPins } = this.#world
    const { confirmed, failed } = this.#totals()
    const collections = cluster.members.map(member => readCollections(member).filter(({ blocks }) => blocks > 0).length).join('/')
    const faults = this.#nemesis.faults
    return `${confirmed} steps, ${failed} failed, ${pins.size} pins, ${badPins.size} bad pins, ${faults} faults, ${ledger.debts.size} debts, ${auditor.reads} read back, ${collections} collections, ${auditor.losses.length} losses`
  }

  #totals(): { confirmed: number; failed: number } {
    const sumOf = (field: 'confirmed' | 'failed') => this.#generator.counts.values().reduce((sum, count) => sum + count[field], 0)
    return { confirmed: sumOf('confirmed'), failed: sumOf('failed') }
  }
}

/** What may keep a member from collecting: its last attempt, the pauses, and the pins that no holder has. */
async function explanationOf(member: Member): Promise<readonly string[]> {
  const { client } = member.daemon
  const last = readCollections(member).at(-1)
  const lines = [
    `its last collection, ${Date.now() - (last?.endedAt ?? 0)} ms ago, took ${last?.tookMs} ms: ${last?.failure ?? `${last?.blocks} blocks`}`
  ]
  try {
    const { gcPauses = [] } = await client.overview()
    lines.push(...gcPauses.map(({ reason }) => `paused because ${reason}`))
    for await (const { cid, peers } of client.statuses()) {
      const copies = [...peers.values()].filter(({ status }) => status !== 'remote')
      if (copies.every(({ status }) => status !== 'pinned'))
        lines.push(`${cid} is ${copies.map(({ status, attemptCount }) => `${status} (${attemptCount} failures)`).join(', ')}`)
    }
  } catch (error) {
    lines.push(`it does not answer: ${error}`)
  }
  return lines.slice(0, 12)
}

function collectionsOf(member: Member): string {
  const all = readCollections(member)
  const failures = all.flatMap(({ failure }) => failure ?? [])
  const sumOf = (field: 'blocks' | 'tookMs') => all.reduce((sum, collection) => sum + collection[field], 0)
  const failed = failures.length > 0 ? `, ${failures.length} failed (the last: ${failures.at(-1)})` : ''
  const longest = all.reduce<Collection | undefined>((one, other) => (one && one.tookMs > other.tookMs ? one : other), undefined)
  const slowest = longest ? `; the slowest took ${longest.tookMs} ms${longest.failure ? ` (${longest.failure})` : ''}` : ''
  return `${member.name}: ${all.length} collections have freed ${sumOf('blocks')} blocks in ${Math.round(sumOf('tookMs') / 1_000)} s${failed}${slowest}`
}
