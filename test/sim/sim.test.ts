/** The whole of consensus in a seeded world. FLOTILLA_SIM_SEEDS says how many seeds, FLOTILLA_SIM_FIRST where to begin. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { givenSeed } from '../support/long-run.ts'
import { loadWorld } from './mutated.ts'
import { mutations, seedsMax } from './mutations.ts'
import { troubles } from './plan.ts'
import { requireFound } from './planted-bugs.ts'
import { digestOf } from './runs.ts'
import { type Outcome, simulate } from './world.ts'

const seeds = Number(process.env.FLOTILLA_SIM_SEEDS ?? 200)
const first = Number(process.env.FLOTILLA_SIM_FIRST ?? 1)

// Evidence for: All machines lose power; The network splits; A peer's disk fails; RS7; RS32; RS63; An acknowledged pin is not forgotten
test(`nothing goes wrong in ${seeds} seeds from ${first} on, and everything heals`, async t => {
  const outcomes: Outcome[] = []
  for (let seed = first; seed < first + seeds; seed++) outcomes.push(await simulate(seed))
  const seen = new Map<string, number>()
  for (const outcome of outcomes) for (const [event, times] of outcome.seen) seen.set(event, (seen.get(event) ?? 0) + times)
  const sum = (of: (outcome: Outcome) => number) => outcomes.reduce((total, outcome) => total + of(outcome), 0)
  t.diagnostic(
    `${sum(({ events }) => events)} events, ${sum(({ committed }) => committed)} entries committed, ` +
      `${sum(({ acknowledged }) => acknowledged)} writes acknowledged, ${sum(({ leaders }) => leaders)} leaders, digest ${digestOf(outcomes)}`
  )
  t.diagnostic([...seen].map(([event, times]) => `${event} ${times}`).join(', '))
  const failed = outcomes.filter(({ failure }) => failure !== null)
  assert.deepEqual(
    failed.map(({ seed, failure }) => `npm run sim -- --seed ${seed}: ${failure?.message}`),
    []
  )
  if (seeds < 200) return
  const effects = [
    'overloaded',
    'change_pending',
    'no_commit_in_term',
    'no_voters',
    'log replaced',
    'change committed',
    'renewed',
    'state installed',
    'log cut',
    'entries rolled back',
    'rolled back before a fault',
    'leader diverged',
    'snapshot overtaken',
    'lied to'
  ]
  const wanted = [...troubles, ...effects].filter(event => event !== 'overloaded')
  assert.deepEqual(
    wanted.filter(event => !seen.get(event)),
    [],
    'what the world is said to do, it does'
  )
})

// Evidence for: Peers fail one after another
test('votes are taken and given back during faults, and a connected majority elects a leader', async () => {
  const seen = new Set<string>()
  for (let seed = first; seed < first + 60; seed++) {
    const outcome = await simulate(seed, { profile: 'votes' })
    assert.equal(outcome.failure, null, `npm run sim -- --profile votes --seed ${seed}`)
    for (const event of outcome.seen.keys()) seen.add(event)
  }
  const wanted = [
    'vote taken',
    'vote given',
    'vote restored',
    'unaware of its promotion',
    'unaware of its demotion',
    'state installed',
    'entries rolled back'
  ]
  assert.deepEqual(
    wanted.filter(event => !seen.has(event)),
    []
  )
})

test('the same seed is the same run, line by line, and another seed is another', async () => {
  for (const seed of [1, 2, 3]) {
    const runs: { lines: string[]; digest: number }[] = []
    for (let time = 0; time < 2; time++) {
      const lines: string[] = []
      const { digest } = await simulate(seed, { trace: line => lines.push(line) })
      runs.push({ lines, digest })
    }
    assert.ok((runs[0]?.lines.length ?? 0) > 300)
    assert.deepEqual(runs[0], runs[1])
  }
  assert.notEqual((await simulate(1)).digest, (await simulate(2)).digest)
})

test('a member whose snapshot comes from a leader that freezes turns to the new leader after one timeout', async () => {
  for (const seed of [899, 1246]) assert.equal((await simulate(seed)).failure, null)
})

test('a leader that stops welcomes no peer whose membership is not committed', async () => {
  assert.equal((await simulate(1461, { profile: 'votes' })).failure, null)
})

test('every planted bug has a name of its own', () => {
  assert.ok(mutations.length >= 24)
  assert.equal(new Set(mutations.map(({ name }) => name)).size, mutations.length)
})

// The rarest bugs show in about one of 300 seeds.
if (givenSeed !== undefined)
  // Evidence for: An acknowledged pin is not forgotten
  for (const { name, profile } of mutations)
    test(`the simulation finds a cluster that ${name.replaceAll('-', ' ')}`, t => requireFound(name, { loadWorld, seedsMax, profile }, t))

test('the command prints a line for each seed that fails and one for all, the same every time, and says so by its exit code', async () => {
  const run = (...words: string[]) => {
    const { status, stdout } = spawnSync(process.execPath, [resolve(import.meta.dirname, 'main.ts'), ...words], { encoding: 'utf8' })
    return { status, lines: stdout.trim().split('\n') }
  }
  const fine = run('--seeds', '1..2')
  assert.equal(fine.status, 0)
  const { seeds, failed, digest } = JSON.parse(fine.lines[0] ?? '')
  assert.deepEqual({ seeds, failed, lines: fine.lines.length }, { seeds: 2, failed: 0, lines: 1 })
  assert.equal(digest, digestOf([await simulate(1), await simulate(2)]))

  const wrong = run('--seeds', '1..2', '--mutation', 'reads-without-asking')
  assert.equal(wrong.status, 1)
  const [failure, summary] = [JSON.parse(wrong.lines[0] ?? ''), JSON.parse(wrong.lines.at(-1) ?? '')]
  assert.equal(failure.invariant, 'I20 read safety')
  assert.equal(summary.failed, wrong.lines.length - 1)

  assert.equal(run('--list-mutations').lines.length, mutations.length)
  assert.equal(run('--seeds', '2..1').status, 2)
})
