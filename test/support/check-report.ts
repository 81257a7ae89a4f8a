/** What a run of checks prints: a line for each check, and a summary. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import type { Check, Result } from './check-process.ts'

export interface SummaryOptions {
  /** What the run never covers, for the list of skipped tests. */
  readonly untested?: readonly string[]
  /** If it is set, any other skip fails the run. */
  readonly expectedSkips?: readonly RegExp[] | undefined
  /** Whether the run fails if it has no test, as after a mistyped name. */
  readonly needsTests?: boolean
  /** Gets the whole output of each failed check. */
  readonly logFolder?: string | undefined
  /** Sentences that stand before the totals. They do not change the verdict. */
  readonly remarks?: (results: readonly Result[]) => readonly string[]
}

export function printResult(result: Result): void {
  console.log(`${result.hasPassed ? 'ok    ' : isFailure(result) ? 'FAILED' : 'failed'} ${lineOf(result)}`)
  if (!result.hasPassed) console.log(result.output)
}

/**
 * @param run.late checks that were not started, because the time was up
 * @returns whether the run has passed
 */
export function printSummary(
  { results, late, seconds }: { readonly results: readonly Result[]; readonly late: readonly Check[]; readonly seconds: number },
  options: SummaryOptions
): boolean {
  const failed = results.filter(isFailure)
  const { expectedSkips, logFolder } = options
  const unexpected = expectedSkips ? results.flatMap(skippedIn).filter(line => !expectedSkips.some(reason => reason.test(line))) : []
  if (logFolder !== undefined) writeLogs(logFolder, results)
  const sum = (of: (result: Result) => number) => results.reduce((total, result) => total + of(result), 0)
  const count = (kind: string) => sum(({ output }) => Number(new RegExp(`^ℹ ${kind} (\\d+)$`, 'm').exec(output)?.[1] ?? 0))
  const lacksTests = options.needsTests === true && count('tests') === 0
  const hasPassed = failed.length + late.length + unexpected.length === 0 && !lacksTests

  const slowest = results.toSorted((one, other) => other.seconds - one.seconds).slice(0, 10)
  printList('The slowest', slowest.map(lineOf))
  // Repeated, because often only the end of a long output is kept.
  for (const result of failed) printList(`Why ${result.check.name} failed`, [...reasonIn(result.output), ...wayToRepeat(result)])
  printList('Not started, as time was up', late.map(nameOf))
  printList('FAILED', failed.map(({ check }) => check).map(nameOf))
  const skipped = [...results.flatMap(skippedIn), ...(options.untested ?? [])]
  printList('Skipped', skipped.length > 0 ? skipped : ['nothing'])
  printList('FAILED, as these should not be skipped', unexpected)
  for (const remark of options.remarks?.(results) ?? []) console.log(`\n${remark}`)
  const time = `${seconds.toFixed(0)} s, with ${sum(({ cpuSeconds }) => cpuSeconds).toFixed(0)} s of CPU time`
  console.log(`\ntests: ${count('pass')} passed, ${count('fail') + count('cancelled')} failed, ${count('skipped')} skipped`)
  console.log(`${hasPassed ? 'All passed' : lacksTests ? 'No test was found' : 'Something failed'} in ${time}`)
  return hasPassed
}

const nameOf = ({ name }: Check) => name
export const isFailure = ({ check, hasPassed }: Result): boolean => !hasPassed && check.skippedOnFailure === undefined

function lineOf({ check, seconds, cpuSeconds }: Result): string {
  return `${seconds.toFixed(1).padStart(6)} s, CPU ${cpuSeconds.toFixed(1).padStart(5)} s  ${check.name}`
}

function skippedIn({ check, hasPassed, output }: Result): string[] {
  if (check.skippedOnFailure !== undefined) return hasPassed ? [] : [`${check.name} failed (see above): ${check.skippedOnFailure}`]
  // Node's spec reporter prints "﹣ title (1ms) # reason".
  return [...output.matchAll(/^ *﹣ (.*)$/gm)].map(([, line = '']) => `${check.name}: ${line.replace(/ \([\d.]+ms\) #/, ':')}`)
}

function writeLogs(folder: string, results: readonly Result[]): void {
  mkdirSync(folder, { recursive: true })
  for (const { check, hasPassed, output } of results)
    if (!hasPassed) writeFileSync(resolve(folder, `${check.name.replace(/[^\w.]+/g, '-')}.log`), output)
}

function reasonIn(output: string): string[] {
  const lines = output.split('\n').filter(line => !/^(\s*|ℹ \w+ [\d.]+)$/.test(line))
  const summary = lines.findIndex(line => line.startsWith('✖ failing tests:'))
  return (summary === -1 ? lines.slice(-4) : lines.slice(summary + 1, summary + 5)).map(line => line.slice(0, 300))
}

function wayToRepeat({ check, predecessors }: Result): string[] {
  return predecessors.length === 0 ? [] : [`If it passes alone, repeat its process: npm test -- ${[...predecessors, check.name].join(' ')}`]
}

function printList(title: string, lines: readonly string[]): void {
  if (lines.length > 0) console.log(`\n${title}:\n${lines.map(line => `  ${line}`).join('\n')}`)
}
