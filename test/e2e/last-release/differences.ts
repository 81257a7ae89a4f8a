/** Compares two transcripts, and sets the result against the list of intended differences. */
import type { Transcript } from './transcript.ts'

export interface Difference {
  /** The name of the step, as a failure prints it. */
  readonly step: string
  /** The lines that only the release has. */
  readonly old: readonly string[]
  /** The lines that only today's code has. */
  readonly new: readonly string[]
}

export interface IntendedDifference extends Difference {
  /** An addition gives a result where there was none. A correction replaces a wrong result. A change has an upgrade step. */
  readonly type: 'addition' | 'correction' | 'change'
  readonly reason: string
}

export interface CorrectedValue {
  readonly old: string
  readonly new: string
  readonly reason: string
}

/** The objects whose keys are data, so that a further key is a changed value and no new field. */
const maps = ['metadata', 'tags', 'peer_map', 'copies', 'Keys']
const longLineLength = 140

export function differencesOf(transcripts: { readonly old: Transcript; readonly new: Transcript }): readonly Difference[] {
  return [...transcripts.old]
    .map(([step, { lines }]) => ({ step, ...unmatchedLines(lines, transcripts.new.get(step)?.lines ?? []) }))
    .filter(difference => difference.old.length + difference.new.length > 0)
}

export function withCorrections(transcript: Transcript, values: readonly CorrectedValue[]): Transcript {
  const corrected = (line: string) => values.reduce((text, value) => text.replaceAll(value.old, value.new), line)
  return new Map([...transcript].map(([step, observed]) => [step, { ...observed, lines: observed.lines.map(corrected) }]))
}

/** @returns a paragraph for each difference that is not listed, and for each listed one that does not occur exactly so */
export function complaintsOf(found: readonly Difference[], intended: readonly IntendedDifference[]): readonly string[] {
  const lacks = (list: readonly Difference[]) => (one: Difference) => !list.some(other => textOf(other) === textOf(one))
  return [
    ...found.filter(lacks(intended)).map(difference => `${textOf(difference)}${hintOf(difference)}`),
    ...intended.filter(lacks(found)).map(difference => `Listed as intended, but does not occur: ${textOf(difference)}`)
  ]
}

function textOf(difference: Difference): string {
  return [difference.step, ...difference.old.map(line => `  old: ${line}`), ...difference.new.map(line => `  new: ${line}`)].join('\n')
}

/** Shows where the first two lines part, if they are too long to compare by eye. */
function hintOf({ old: [old = ''], new: [current = ''] }: Difference): string {
  if (Math.min(old.length, current.length) < longLineLength) return ''
  const at = old.split('').findIndex((letter, index) => letter !== current[index])
  if (at < 0) return ''
  const around = (line: string) => line.slice(Math.max(0, at - 30), at + 30)
  return `\n  first at: ${around(old)}\n        is: ${around(current)}`
}

/** The lines outside the longest common subsequence. */
function unmatchedLines(old: readonly string[], current: readonly string[]): Omit<Difference, 'step'> {
  type Pairs = readonly (readonly [number, number])[]
  let row: readonly Pairs[] = []
  for (const [oldAt, oldLine] of old.entries()) {
    const next: Pairs[] = []
    for (const [at, line] of current.entries()) {
      const [above, left] = [row[at] ?? [], next[at - 1] ?? []]
      const matched: Pairs = isKept(oldLine, line) ? [...(row[at - 1] ?? []), [oldAt, at]] : []
      next.push([above, left].reduce((longest, pairs) => (pairs.length > longest.length ? pairs : longest), matched))
    }
    row = next
  }
  const pairs = row.at(-1) ?? []
  return {
    old: old.filter((_, at) => !pairs.some(([oldAt]) => oldAt === at)),
    new: current.filter((_, at) => !pairs.some(([, newAt]) => newAt === at))
  }
}

/** Whether the lines are equal, or are JSON that differs only by new fields and by the order of fields. */
function isKept(old: string, current: string): boolean {
  if (old === current) return true
  const [before, after] = [old, current].map(line => /^(\w+ +)([[{].*)$/.exec(line))
  if (!before?.[2] || !after?.[2] || before[1] !== after[1]) return false
  try {
    return isExtended(JSON.parse(before[2]), JSON.parse(after[2]), '')
  } catch {
    // One of the lines only begins like JSON.
    return false
  }
}

function isExtended(old: unknown, current: unknown, field: string): boolean {
  if (Array.isArray(old) && Array.isArray(current))
    return old.length === current.length && old.every((item, at) => isExtended(item, current[at], field))
  if (!isObject(old) || !isObject(current)) return old === current
  // An error field is often left out while it is empty, so one that appears is a new failure.
  const isAddition = (key: string) => !maps.includes(field) && /^[a-z]\w*$/i.test(key) && !(/err/i.test(key) && current[key])
  return (
    Object.keys(current).every(key => key in old || isAddition(key)) &&
    Object.entries(old).every(([key, value]) => isExtended(value, current[key], key))
  )
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
