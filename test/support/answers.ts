/** Answers of two systems to the same calls, as lines that can be compared. Times and other changing values are replaced by words. */
import type { RunningCluster } from './go-cluster.ts'

/** Lines of the answer by call. */
export type Answers = ReadonlyMap<string, readonly string[]>

/** An intended difference: the lines that only one of the two systems has. */
export interface Difference {
  /** First cell of the row that documents the difference for users. */
  readonly row: string
  readonly call: RegExp
  readonly go?: RegExp
  readonly here?: RegExp
}

/** @returns lines that no difference explains, and differences that did not occur */
export function compare(go: Answers, here: Answers, differences: readonly Difference[]): { unexplained: string[]; unused: string[] } {
  const unused = new Set(differences)
  const unexplained: string[] = []
  for (const call of new Set([...go.keys(), ...here.keys()])) {
    const theirs = go.get(call) ?? ['(was not asked)']
    const ours = here.get(call) ?? ['(was not asked)']
    const explain = (line: string, side: 'go' | 'here') => {
      const found = differences.filter(difference => difference.call.test(call) && difference[side]?.test(line))
      for (const difference of found) unused.delete(difference)
      return found.length > 0
    }
    const lost = without(theirs, ours).filter(line => !explain(line, 'go'))
    const more = without(ours, theirs).filter(line => !explain(line, 'here'))
    if (lost.length + more.length > 0) {
      unexplained.push([call, ...lost.map(line => `  ipfs-cluster: ${line}`), ...more.map(line => `  flotilla:     ${line}`)].join('\n'))
    }
  }
  return { unexplained, unused: [...unused].map(({ row, call }) => `${row}: ${call}`) }
}

/** Lines of `from` that are missing in `others`. Repeated lines count. */
function without(from: readonly string[], others: readonly string[]): readonly string[] {
  const left = [...others]
  return from.filter(line => {
    const at = left.indexOf(line)
    if (at === -1) return true
    left.splice(at, 1)
    return false
  })
}

/** Replaces values that differ in each run, and gives names to long ids. */
export function normaliser({ machines }: RunningCluster): (text: string) => string {
  const names = machines.flatMap(({ name, id, kubo }) => [
    [id, `<${name}>`],
    [kubo.id, `<kubo of ${name}>`]
  ])
  return text => {
    let result = text
    for (const [long = '', short = ''] of names) result = result.replaceAll(long, short)
    return (
      result
        .replace(/(?!0001)\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)?/g, '<time>')
        .replace(/\b\d+ (seconds?|minutes?|hours?)( from now| ago)/g, '<soon>')
        // Free bytes and times in nanoseconds.
        .replace(/\b\d{10,}\b/g, '<number>')
    )
  }
}

/**
 * A document as one line for each value, with its path. Empty lists and objects are left out, as clients treat them. Lists of peers and
 * addresses are sorted.
 */
export function linesOf(value: unknown, path = ''): readonly string[] {
  if (value === undefined) return [`${path} undefined`]
  if (value instanceof Date) return linesOf(Number.isNaN(value.getTime()) ? 'no time' : value.toISOString(), path)
  if (typeof value !== 'object' || value === null) return [`${path} ${JSON.stringify(value)}`]
  const entries = Array.isArray(value)
    ? value.map((item, at) => [typeof item === 'string' ? `${path}[]` : `${path}[${at}]`, item] as const)
    : Object.entries(value).map(([key, item]) => [`${path}.${key}`, item] as const)
  return entries.length === 0 ? [`${path} null`] : entries.flatMap(([at, item]) => linesOf(item, at))
}
