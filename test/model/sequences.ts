/** Draws sequences, runs them with a comparison after each step, and shortens one that fails. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { messageOf } from '../../src/errors.ts'
import { Random } from '../sim/random.ts'
import { FeedCopy } from '../support/feed-copy.ts'
import { givenSeed, runsFactor } from '../support/long-run.ts'
import { until } from '../support/until.ts'
import { type Engine, ModelCluster, peerNumbers } from './cluster.ts'
import { Memory, type Operation, openings, operations } from './operations.ts'
import { broken, customers, type File, files, mostCopies, operator, type Party, parties } from './reference.ts'
import { pinLine, pinLines, views } from './views.ts'
import { World } from './world.ts'

/** A step before its arguments are drawn. They depend on the model, so a sequence stays valid if steps are left out. */
interface Draw {
  readonly operation: Operation
  readonly seed: number
}

interface Failure {
  /** The number of draws up to the failure. */
  readonly length: number
  readonly steps: readonly string[]
  readonly message: string
}

const sequences = 6
const drawsInSequence = 50
/** Reading the views costs far more than a step. With the seed of the gate, those that need no waiting take turns. */
const stepsPerView = givenSeed === undefined ? 4 : 1
const shrinkMs = 60_000
/** Time for background work. It only ends a run that has failed, and is short where a wrong failure cannot fail the test. */
const patience = { firstMs: 30_000, shrinkingMs: 2_000 }

/** The second half of the sequences runs with `flotilla.unpin_delay`. @throws Error with the seed and the steps */
export async function runModel(engine: Engine, seed: number): Promise<void> {
  await using cluster = await ModelCluster.start(engine)
  const random = new Random(engine === 'raft' ? seed : -seed)
  const count = sequences * runsFactor
  for (let number = 0; number < count; number++) {
    if (number === Math.ceil(count / 2)) {
      await cluster.setUnpinDelay()
      for (const peer of peerNumbers) await cluster.restart(peer)
    }
    const opening = openings[number % sequences] ?? []
    const draws = Array.from({ length: drawsInSequence }, (_, at) => ({
      operation: opening[at] ?? anyOperation(random),
      seed: random.next()
    }))
    const failure = await failureOf(cluster, draws, patience.firstMs)
    if (failure === undefined) continue
    const { steps, message } = await shrunk(cluster, draws, failure)
    const head = `TEST_SEED=${seed}, ${engine}, sequence ${number}, ${cluster.hasUnpinDelay ? 'with' : 'without'} unpin_delay:`
    throw new Error([head, ...steps.map((step, at) => `  ${at + 1}. ${step}`), message].join('\n'))
  }
  // A start checks the store, so a sum that has drifted fails here.
  for (const peer of peerNumbers) await cluster.restart(peer)
}

function anyOperation(random: Random): Operation {
  const lots = Object.values(operations).flatMap(([weight, operation]) => Array.from({ length: 2 * weight }, () => operation))
  return random.any(lots) ?? operations.pin[1]
}

/** Leaves out ever smaller parts for as long as the same check fails. On a busy machine, others fail only for lack of patience. */
async function shrunk(cluster: ModelCluster, all: readonly Draw[], first: Failure): Promise<Failure> {
  const endMs = performance.now() + shrinkMs
  const checkOf = ({ message }: Failure) => message.split(/ at peer|\n/)[0]
  let [draws, failure] = [all.slice(0, first.length), first]
  for (let size = draws.length >> 1; size > 0; size >>= 1) {
    for (let at = 0; at < draws.length && performance.now() < endMs;) {
      const fewer = draws.toSpliced(at, size)
      const next = await failureOf(cluster, fewer, patience.shrinkingMs)
      if (next === undefined || checkOf(next) !== checkOf(first)) at += size
      // The cluster is shared. If it fails before any step, the fault has stayed in it, and no further attempt says anything.
      else if (next.length === 0) return failure
      else [draws, failure] = [fewer.slice(0, next.length), next]
    }
  }
  return failure
}

async function failureOf(cluster: ModelCluster, draws: readonly Draw[], patienceMs: number): Promise<Failure | undefined> {
  await using world = await World.open(cluster)
  await using opened = new AsyncDisposableStack()
  /** By secret: a feed ends with the secret that has opened it. */
  const feeds = new Map<string | undefined, FeedCopy>()
  const feedOf = (who: Party) => {
    const feed = feeds.get(world.secrets.get(who)) ?? opened.use(new FeedCopy(world.client(who, peerNumbers), { kinds: ['pin'] }))
    feeds.set(world.secrets.get(who), feed)
    return feed
  }
  const [checks, memory, { model }] = [new Checks(world, patienceMs), new Memory(), world]
  const steps: string[] = []
  let length = 0
  try {
    await checks.compare({})
    for (const { operation, seed } of draws) {
      length++
      // A reader that is still reading its first list does not survive the restart of its peer.
      for (const feed of parties.map(feedOf)) await until('a feed begins', () => feed.place || feed.failure)
      const random = new Random(seed)
      world.via = random.pick(peerNumbers)
      const drawn = random.pick(parties)
      const step = operation({ world, model, memory, random, who: drawn })
      if (step === undefined) continue
      const { who = drawn, isEventual = false } = step
      steps.push(`peer ${world.via}: ${who} ${step.text}`)
      requireEqual('the outcome', await step.run(), step.apply())
      world.via = random.pick(peerNumbers)
      await checks.compare({ actor: who, isEventual, withSlow: steps.length % 8 === 0, step: steps.length })
      await world.learn()
    }
    await world.settle()
    await checks.compare({ withSlow: true })
    await checks.kubos({ isFinal: true })
    for (const [who, feed] of parties.map(party => [party, feedOf(party)] as const))
      await checks.eventually(
        `the feed of ${who}`,
        () => (feed.failure as Error | undefined)?.message ?? [...feed.pins.values()].map(pinLine).sort(),
        pinLines(model, who)
      )
    assert.deepEqual(cluster.fatal, [])
    return undefined
  } catch (error) {
    return { length, steps, message: error instanceof assert.AssertionError ? error.message : ((error as Error).stack ?? messageOf(error)) }
  }
}

class Checks {
  readonly #world: World
  readonly #patienceMs: number
  /** What each party saw after the last step, by party and view. */
  readonly #seen = new Map<string, unknown>()
  /** Files that were in a Kubo, and have been pinned or held ever since. */
  readonly #kept = new Set<File>()

  constructor(world: World, patienceMs: number) {
    this.#world = world
    this.#patienceMs = patienceMs
  }

  async compare({
    actor,
    isEventual = false,
    withSlow = false,
    step
  }: {
    actor?: Party
    isEventual?: boolean
    withSlow?: boolean
    step?: number
  }): Promise<void> {
    const world = this.#world
    await world.cluster.catchUp()
    // Views that wait would otherwise poll side by side.
    if (isEventual) for (const name of ['the requests of each file', 'the trash']) await this.#view(operator, name, { isEventual })
    const names = Object.keys(views).filter(name => withSlow || !views[name]?.isSlow)
    const isDue = (turn: number) => step === undefined || (step + turn) % stepsPerView === 0
    const all = parties.flatMap((who, party) =>
      names.map((name, at) => this.#view(who, name, { actor, isEventual, isDue: isDue(party + at) }))
    )
    for (const result of await Promise.allSettled(all)) if (result.status === 'rejected') throw result.reason
    for (const who of customers) {
      const others = new RegExp(`\\b(${parties.filter(other => other !== who).join('|')})\\b`)
      for (const answer of world.answers.get(who)?.splice(0) ?? []) assert.ok(!others.test(answer), `${who} was told of another: ${answer}`)
    }
    await this.kubos({ isFinal: false })
  }

  /** Surplus copies go only after the others were verified, so they are counted at the end. */
  async kubos({ isFinal }: { readonly isFinal: boolean }): Promise<void> {
    const world = this.#world
    const { model, cluster } = world
    for (const file of files.filter(one => one !== broken)) {
      const requests = model.seenBy(operator, file)
      const isHeld = model.trash.some(row => row.request.file === file && world.isHeld(row))
      if (requests.length > 0) this.#kept.add(file)
      else if (!isHeld) this.#kept.delete(file)
      const [min = 0, max = 0] = requests.length === 0 ? [] : mostCopies(requests).map(copies => (copies === -1 ? Infinity : copies))
      const least = Math.min(cluster.nodes.length, Math.max(min, Number(this.#kept.has(file))))
      const most = isHeld || model.isAwaitingSuccessor(file) || (max > 0 && !isFinal) ? Infinity : max
      const count = () => cluster.nodes.filter(node => node.hasPin(file)).length
      const wanted = `${least} to ${most}`
      await this.eventually(`the Kubos that have ${file}`, () => (count() >= least && count() <= most ? wanted : count()), wanted)
    }
  }

  async eventually(what: string, read: () => unknown, expected: unknown): Promise<void> {
    let actual: unknown
    const isEqual = async () => {
      actual = await read()
      return isDeepStrictEqual(actual, expected)
    }
    await until(what, isEqual, this.#patienceMs).catch(error => {
      if (actual === undefined) throw error
    })
    requireEqual(what, actual, expected)
  }

  async #view(
    who: Party,
    name: string,
    { actor, isEventual, isDue = true }: { readonly actor?: Party | undefined; readonly isEventual: boolean; readonly isDue?: boolean }
  ) {
    const [world, view] = [this.#world, views[name]]
    if (view === undefined || view.of?.includes(who) === false) return
    const what = `${name}, as ${who} sees it`
    const expected = view.expected(world.model, who, world)
    let actual: unknown = expected
    if (isEventual || view.isEventual) await this.eventually(`${what} at peer ${world.via}`, () => view.read(world, who), expected)
    else if (isDue) actual = await view.read(world, who)
    // This holds whatever the model says.
    const isForeign = actor !== undefined && actor !== operator && who !== operator && who !== actor
    if (isForeign && !view.isSlow) requireEqual(`${what}, which ${actor} must not change`, actual, this.#seen.get(what))
    requireEqual(`${what} at peer ${world.via}`, actual, expected)
    this.#seen.set(what, actual)
  }
}

function requireEqual(what: string, actual: unknown, expected: unknown): void {
  if (isDeepStrictEqual(actual, expected)) return
  const lines = (value: unknown) => [value].flat().map(item => `\n    ${typeof item === 'string' ? item : JSON.stringify(item)}`)
  assert.fail(`${what}\n  is:${lines(actual).join('')}\n  should be:${lines(expected).join('')}`)
}
