/**
 * The command line of a simulation: runs seeds, and prints one line of JSON for each seed that fails, and one at the end. The exit code is 1
 * if one failed. The same arguments give the same lines on every machine.
 */
import { createWriteStream } from 'node:fs'
import { finished } from 'node:stream/promises'
import { parseArgs } from 'node:util'
import { digestOf, type Loader, type Order, type Run, runSeeds } from './runs.ts'

export interface Simulation<Outcome extends Run> {
  /** Its name among the scripts of package.json. */
  readonly script: string
  /** URL of the module that exports a {@link Loader}. */
  readonly loader: string
  readonly profiles: readonly string[]
  readonly mutations: readonly string[]
  /** The profile that finds a mutation, if the default one does not. */
  readonly profileOf?: (mutation: string) => string | undefined
  /** Within so many seeds each of them must be found. */
  readonly seedsMax: number
  /** The help for `--ticks` and `--trace`. */
  readonly help: { readonly ticks: string; readonly trace: string }
  /** Numbers that the last line sums up over all seeds. */
  readonly countsOf: (outcome: Outcome) => Readonly<Record<string, number>>
}

class Mistake extends Error {}

/** @returns the exit code */
export async function runCommand<Outcome extends Run>(simulation: Simulation<Outcome>): Promise<number> {
  try {
    return await main(simulation)
  } catch (error) {
    if (!(error instanceof Mistake) && !(error instanceof TypeError && 'code' in error)) throw error
    console.error(`${error.message}\n\n${usageOf(simulation)}`)
    return 2
  }
}

function usageOf({ script, profiles, help }: Omit<Simulation<Run>, 'countsOf'>): string {
  return `npm run ${script} -- --seed N | --seeds FIRST..LAST [--profile NAME] [--ticks T] [--mutation M] [--trace FILE]
npm run ${script} -- --list-mutations     the bugs on purpose, a name a line
npm run ${script} -- --table [--profile NAME] [--mutation M]   how many seeds it takes to find each of them

  --profile   ${profiles.join(', ')} (default: all)
  --ticks     ${help.ticks}
  --trace     ${help.trace}`
}

async function main<Outcome extends Run>(simulation: Simulation<Outcome>): Promise<number> {
  const { loader, profiles, mutations, seedsMax } = simulation
  const { values } = parseArgs({
    options: {
      seed: { type: 'string' },
      seeds: { type: 'string' },
      profile: { type: 'string', default: 'all' },
      ticks: { type: 'string' },
      mutation: { type: 'string' },
      trace: { type: 'string' },
      'list-mutations': { type: 'boolean', default: false },
      table: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false }
    }
  })
  const { profile, mutation } = values
  if (values.help) return say(usageOf(simulation))
  if (values['list-mutations']) return say(mutations.join('\n'))
  if (!profiles.includes(profile)) throw new Mistake(`there is no profile ${profile}`)
  if (mutation !== undefined && !mutations.includes(mutation)) throw new Mistake(`there is no mutation ${mutation}`)
  if (values.table) return table(mutation === undefined ? mutations : [mutation], { loader, profile, last: seedsMax }, simulation.profileOf)
  const ticks = values.ticks === undefined ? undefined : wholeNumber('--ticks', values.ticks)
  const [first, last] = range(values)
  if (values.trace !== undefined) {
    if (first !== last) throw new Mistake('--trace follows one seed: give --seed')
    return summarize(simulation, [await traced<Outcome>(first, { loader, profile, ticks, mutation, file: values.trace })], {
      profile,
      mutation
    })
  }
  const outcomes: Outcome[] = []
  for await (const outcome of runSeeds<Outcome>({ loader, first, last, profile, ticks, mutation, isOneEnough: false }))
    outcomes.push(outcome)
  return summarize(simulation, outcomes, { profile, mutation })
}

/** @returns the exit code */
function summarize<Outcome extends Run>(
  { script, countsOf }: Simulation<Outcome>,
  outcomes: readonly Outcome[],
  { profile, mutation }: { profile: string; mutation: string | undefined }
): number {
  const failed = outcomes.filter(({ failure }) => failure !== null)
  for (const { seed, failure, digest } of failed) {
    const again = `npm run ${script} -- --seed ${seed} --profile ${profile}${mutation === undefined ? '' : ` --mutation ${mutation}`}`
    say(JSON.stringify({ seed, ...failure, digest: digest.toString(16), again }))
  }
  const counts: Record<string, number> = {}
  for (const outcome of outcomes) for (const [name, count] of Object.entries(countsOf(outcome))) counts[name] = (counts[name] ?? 0) + count
  say(JSON.stringify({ seeds: outcomes.length, failed: failed.length, digest: digestOf(outcomes), profile, ...counts }))
  return failed.length === 0 ? 0 : 1
}

async function traced<Outcome extends Run>(
  seed: number,
  { loader, profile, ticks, mutation, file }: Pick<Order, 'loader' | 'profile' | 'ticks' | 'mutation'> & { file: string }
): Promise<Outcome> {
  const lines = createWriteStream(file)
  const { loadWorld }: Loader<Outcome> = await import(loader)
  const { simulate } = await loadWorld(mutation)
  const outcome = await simulate(seed, { profile, ticks, trace: line => lines.write(`${line}\n`) })
  lines.end()
  await finished(lines)
  return outcome
}

/** As Markdown: for the docs. */
async function table(
  mutations: readonly string[],
  order: Pick<Order, 'loader' | 'profile' | 'last'>,
  profileOf?: (mutation: string) => string | undefined
): Promise<number> {
  say('| bug on purpose | found in seed | by |\n|---|---|---|')
  let missed = 0
  for (const name of mutations) {
    let found: Run | undefined
    for await (const outcome of runSeeds({
      ...order,
      profile: profileOf?.(name) ?? order.profile,
      first: 1,
      ticks: undefined,
      mutation: name,
      isOneEnough: true
    })) {
      if (outcome.failure) found = outcome
    }
    if (found === undefined) missed++
    say(`| ${name} | ${found?.seed ?? `not in ${order.last}`} | ${found?.failure?.invariant ?? ''} |`)
  }
  return missed === 0 ? 0 : 1
}

function range({ seed, seeds }: { seed?: string | undefined; seeds?: string | undefined }): readonly [number, number] {
  if ((seed === undefined) === (seeds === undefined)) throw new Mistake('give either --seed or --seeds')
  if (seed !== undefined) {
    const one = wholeNumber('--seed', seed)
    return [one, one]
  }
  const [first, last, ...rest] = (seeds ?? '').split('..').map(text => wholeNumber('--seeds', text))
  if (first === undefined || last === undefined || rest.length > 0 || last < first) throw new Mistake('--seeds is FIRST..LAST')
  return [first, last]
}

function wholeNumber(name: string, text: string): number {
  const number = Number(text)
  if (text === '' || !Number.isSafeInteger(number) || number < 0) throw new Mistake(`${name}: ${text} is not a whole number`)
  return number
}

function say(text: string): 0 {
  console.log(text)
  return 0
}
