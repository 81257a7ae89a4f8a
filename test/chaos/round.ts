/** One round: a new cluster under load, the faults of its nemeses again and again, and then the checks. */
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../src/errors.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import { until } from '../support/until.ts'
import type { Bridge } from './bridge.ts'
import type { Engine } from './etcd.ts'
import type { InjectedFault } from './faults.ts'
import { describe } from './history.ts'
import { check } from './linearizable.ts'
import { brokenPromises } from './local-reads.ts'
import { clusterFor, type Nemesis } from './nemeses.ts'
import type { Build, ChaosPeer } from './peer.ts'
import { World } from './world.ts'

export interface RoundSettings {
  readonly nemesis: string
  readonly seed: number
  readonly seconds: number
  readonly dir: string
  readonly build: Build
  readonly engine: Engine
  /** Whether promised durations are checked. */
  readonly isTimed: boolean
  /** Whether clients call at their full rate only as a fault begins, and documents are small. */
  readonly isLight: boolean
  readonly say: (line: string) => void
}

export interface RoundResult {
  readonly nemesis: string
  readonly seed: number
  readonly peers: number
  readonly strikes: number
  readonly acknowledged: number
  readonly refused: Readonly<Record<string, number>>
  readonly unknown: Readonly<Record<string, number>>
  readonly operations: number
  readonly cids: number
  readonly linearizableReads: boolean
  /** From the end of a fault until the last peer acknowledged a write: the longest. */
  readonly healedMs: number | null
  /** From its begin until the last of the peers that must go on did. */
  readonly goOnMs: number | null
  /** A client of a peer that reaches nobody waited so long for an answer. */
  readonly aloneMs: number | null
  readonly deaths: readonly string[]
  /** What must never be. */
  readonly violations: readonly string[]
  /** What took longer than is promised. */
  readonly late: readonly string[]
  readonly undecided: number
}

/** No write: after this time, which is longer than a peer lets a client wait, something hangs for good. */
const hangMs = 15_000
/** An isolated peer returns an error within this time. */
const aloneLimitMs = 2_000
/** Between a fault and the first check of who goes on. */
const settleMs = 300
/** In a light round, so many writes are acknowledged at the full rate before each fault. */
const writesBeforeFault = 60

export interface RoundEnd {
  readonly result: RoundResult
  /** What the clients saw. */
  readonly history: readonly object[]
  /** For people: what they saw of each CID that cannot be explained, a line an operation. */
  readonly unexplained: readonly string[]
}

/** The nemeses strike in turn, each at least once. */
export async function runRound(bridge: Bridge, nemeses: readonly Nemesis[], settings: RoundSettings): Promise<RoundEnd> {
  const { founders, spare = 0, disk = 'plain', trailingLogs, stock = 0, kubos } = clusterFor(nemeses)
  await using world = await World.start(bridge, { ...settings, founders, spare, disk, trailingLogs, stock, kubos })
  const round = new Round(world, nemeses, settings)
  await round.run()
  return { result: round.result(), history: [...world.load.operations, ...world.load.localReads], unexplained: round.unexplained }
}

class Round {
  readonly #world: World
  readonly #nemeses: readonly Nemesis[]
  readonly #settings: RoundSettings
  readonly #violations: string[] = []
  readonly #late: string[] = []
  readonly #longest = { healed: 0, goOn: 0, alone: 0 }
  readonly unexplained: string[] = []
  #strikes = 0
  #undecided = 0
  #excusedDeaths = 0

  constructor(world: World, nemeses: readonly Nemesis[], settings: RoundSettings) {
    this.#world = world
    this.#nemeses = nemeses
    this.#settings = settings
  }

  async run(): Promise<void> {
    const end = performance.now() + this.#settings.seconds * 1_000
    while (this.#strikes === 0 || ((this.#strikes < this.#nemeses.length || performance.now() < end) && this.#isFlawless)) {
      await this.#runAtFullRate()
      this.#strikes++
      await this.#strike()
    }
    await this.#verify()
  }

  /** The nemesis of the current strike. */
  get #nemesis(): Nemesis {
    return this.#nemeses[(this.#strikes - 1) % this.#nemeses.length] as Nemesis
  }

  async #runAtFullRate(): Promise<void> {
    const { load, random, watch } = this.#world
    const pauseMs = random.between(200, 1_000)
    load.rate = 'full'
    // A watched cluster may have no clients.
    if (!this.#settings.isLight || watch) return sleep(pauseMs)
    const wanted = load.acknowledged + writesBeforeFault
    await until('writes are acknowledged', () => load.acknowledged >= wanted, this.#hangMs).catch(error =>
      this.#violations.push(messageOf(error))
    )
  }

  get #isFlawless(): boolean {
    return this.#violations.length === 0 && !this.#world.watch?.hasFailed
  }

  result(): RoundResult {
    const { load, deaths, peers } = this.#world
    const ms = (value: number) => (value === 0 ? null : Math.round(value))
    return {
      nemesis: this.#settings.nemesis,
      seed: this.#settings.seed,
      peers: peers.length,
      strikes: this.#strikes,
      acknowledged: load.acknowledged,
      refused: Object.fromEntries(load.refused),
      unknown: Object.fromEntries(load.unknown),
      operations: load.operations.length,
      cids: new Set(load.operations.map(({ key }) => key)).size,
      linearizableReads: load.hasLinearizableReads,
      healedMs: ms(this.#longest.healed),
      goOnMs: ms(this.#longest.goOn),
      aloneMs: ms(this.#longest.alone),
      deaths: deaths.map(({ peer, how }) => `peer-${peer}: ${how}`),
      violations: this.#violations,
      late: this.#late,
      undecided: this.#undecided
    }
  }

  /** Injects a fault, holds it and heals it, and checks what is promised for each step. */
  async #strike(): Promise<void> {
    const { random, load, deaths } = this.#world
    const [low, high] = this.#nemesis.holdMs
    const holdMs = random.between(low, high)
    const askedMs = performance.now()
    const fault = await this.#nemesis.strike(this.#world)
    if (this.#settings.isLight) load.rate = 'throttled'
    const { beganMs = askedMs } = fault
    this.#say(`${fault.what}, for ${holdMs} ms`)
    const held = sleep(holdMs)
    await Promise.all([held, this.#expectToGoOn(fault, beganMs), this.#expectRefusal(fault, holdMs)])
    let healedMs = performance.now()
    try {
      await fault.heal()
      if (fault.splitsEtcd) {
        await this.#world.etcd?.leader()
        healedMs = performance.now()
      }
    } catch (error) {
      this.#violations.push(`not undone: ${messageOf(error)}`)
      return
    }
    this.#say('healed')
    await this.#expectAll(healedMs)
    if (this.#nemesis.mayDie) this.#excusedDeaths = deaths.length
    if (deaths.length > this.#excusedDeaths) this.#violations.push('a process ended by itself')
  }

  async #expectToGoOn({ goOn, what }: InjectedFault, sinceMs: number): Promise<void> {
    if (goOn.length === 0) return
    // What was under way when it struck may still end well.
    await sleep(settleMs)
    const waits = await this.#world.resumed(goOn, { sinceMs, limitMs: this.#hangMs })
    this.#longest.goOn = Math.max(this.#longest.goOn, this.#judge(waits, goOn, this.#nemesis.goOnMs, `of ${what}`))
  }

  /** Asks once the loss can be known: a link is given up after 1.5 s of silence. */
  async #expectRefusal({ alone, what }: InjectedFault, holdMs: number): Promise<void> {
    if (alone.length === 0 || holdMs < 2 * aloneLimitMs) return
    await sleep(aloneLimitMs)
    const waits = await Promise.all(alone.map(peer => this.#world.answered(peer, this.#hangMs)))
    this.#longest.alone = Math.max(this.#longest.alone, this.#judge(waits, alone, aloneLimitMs, `for any answer, cut off by ${what}`))
  }

  async #expectAll(sinceMs: number): Promise<void> {
    const { running } = this.#world
    using priorities = new DisposableStack()
    if (this.#settings.isTimed) for (const peer of running) priorities.use(peer.prioritizeStart(sinceMs))
    // To undo it may take a while by itself.
    const limitMs = performance.now() - sinceMs + this.#hangMs
    const waits = await this.#world.resumed(running, { sinceMs, limitMs })
    this.#say(`all write again after ${waits.map(ms => (ms === null ? 'never' : Math.round(ms))).join(', ')} ms`)
    this.#longest.healed = Math.max(this.#longest.healed, this.#judge(waits, running, this.#nemesis.healedMs, 'after the end of the fault'))
  }

  /** @returns the longest of them */
  #judge(waits: readonly (number | null)[], peers: readonly ChaosPeer[], limitMs: number, when: string): number {
    let longest = 0
    for (const [at, ms] of waits.entries()) {
      const { name } = peers[at] as ChaosPeer
      longest = Math.max(longest, ms ?? this.#hangMs)
      if (ms === null) this.#violations.push(`${name} hangs: nothing for ${this.#hangMs / 1_000} s ${when}`)
      else if (this.#settings.isTimed && ms > limitMs) this.#late.push(`${name}: ${Math.round(ms)} ms ${when}, promised ${limitMs}`)
    }
    return longest
  }

  get #hangMs(): number {
    return hangMs * this.#world.timeoutFactor
  }

  /** Everything is whole again: what was acknowledged must be there, on all peers alike. */
  async #verify(): Promise<void> {
    const { load, storm, watch } = this.#world
    await load.stop()
    if (storm) {
      this.#say(`looking for the blocks of all pins, after ${storm.collections} collections`)
      this.#violations.push(...(await storm.verify()))
    }
    if (watch) {
      this.#say('waiting for all copies')
      this.#violations.push(...(await watch.verify(new Set(load.operations.map(({ key }) => key)))))
      this.#say(`compared with Kubos: ${JSON.stringify(watch.compared)}; lists lagged by ${JSON.stringify(watch.longest)} ms`)
    }
    await this.#expectAgreement()
    this.#say(`checking ${load.operations.length} operations, ${load.localReads.length} local reads`)
    for (const { verdict, key, operations, placed } of check(load.operations)) {
      if (verdict === 'undecided') this.#undecided++
      else {
        const last = placed.at(-1)
        const explained = last === undefined ? 'not even a first operation' : `${placed.length} of them, up to ${describe([last])[0]}`
        this.#violations.push(`not linearizable: ${key}, ${operations.length} operations; can be explained: ${explained}`)
        this.unexplained.push(key, ...describe(operations).map(line => `  ${line}`))
      }
    }
    this.#violations.push(...brokenPromises(load.localReads, { denied: load.denied, origins: load.origins, engine: this.#settings.engine }))
  }

  /** All peers have the same pins, and say so of every CID of the history. */
  async #expectAgreement(): Promise<void> {
    const { load, running } = this.#world
    const keys = new Set(load.operations.map(({ key }) => key))
    // Those that hang will not.
    const end = performance.now() + (this.#violations.length === 0 ? this.#hangMs : 1_000)
    for (;;) {
      const lists = await Promise.all(
        running.map(peer => this.#readAll(peer, keys, deadline(Math.max(1_000, Math.ceil(end - performance.now())))))
      )
      if (lists.every(list => list !== undefined && list === lists[0])) return
      if (performance.now() < end) continue
      const unread = running.filter((_, at) => lists[at] === undefined).map(({ name }) => name)
      if (unread.length > 0) this.#violations.push(`the pins of ${unread.join(', ')} were not read in time`)
      if (new Set(lists.filter(list => list !== undefined)).size > 1)
        this.#violations.push('the peers do not have the same pins at the end')
      return
    }
  }

  /**
   * A pin through a peer is acknowledged when that peer has applied it, and with it all that was agreed before: the list that it then shows is a
   * read of every CID, asked for when the pin was.
   */
  async #readAll(peer: ChaosPeer, keys: ReadonlySet<Cid>, signal: AbortSignal): Promise<string | undefined> {
    const { load } = this.#world
    const client = this.#world.client(peer)
    const calledAt = performance.now()
    const answer = await load.pin(peer.name, client, load.freshKey(), signal)
    if (answer.type !== 'done') return undefined
    const list = await client.list(signal).catch(() => undefined)
    if (list === undefined) return undefined
    const span = { peer: peer.name, calledAt, returnedAt: performance.now() }
    const lines: string[] = []
    for (const key of keys) {
      const pin = list.get(key) ?? null
      load.operations.push({ ...span, key, kind: 'get', found: pin?.name ?? null })
      load.localReads.push({ ...span, key, pin })
    }
    // Also those that were there before the first client.
    for (const [key, { name, version }] of list) lines.push(`${key} ${name} ${version}`)
    return lines.join()
  }

  #say(line: string): void {
    this.#settings.say(`${this.#settings.nemesis} ${this.#strikes}: ${line}`)
    for (const peer of this.#world.running) peer.note(line)
  }
}
