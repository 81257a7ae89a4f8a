/** Which test files share a process. It depends only on the files and their committed times, so a file has the same predecessors in every run. */
import { type Times, timeOf } from './test-times.ts'

interface GroupOptions {
  readonly times: Times
  /** Only files of the same kind share a process. */
  readonly kindOf: (file: string) => string
  /** The processes of these files start before all others. */
  readonly isFirst: (file: string) => boolean
  /** Whether the files of a small run share a process as far as they would in any other, so that a process can be repeated. */
  readonly keepsTogether: boolean
}

/** Each process loads the product and its peers anew, but a long one can keep a run waiting at its end. */
const processSecondsMax = 150
const processesMin = 6

/** @returns the files of each process. The longest process comes first */
export function processesOf(files: readonly string[], { times, kindOf, isFirst, keepsTogether }: GroupOptions): string[][] {
  const secondsOf = (group: readonly string[]) => group.reduce((sum, file) => sum + timeOf(file, times).seconds, 0)
  const secondsMax = keepsTogether ? processSecondsMax : Math.min(secondsOf(files) / processesMin, processSecondsMax)
  const processes = [...Map.groupBy(files, kindOf).values()].flatMap(ofKind => {
    const groups: string[][] = []
    for (const file of ofKind) {
      const last = groups.at(-1)
      if (last !== undefined && secondsOf([...last, file]) <= secondsMax) last.push(file)
      else groups.push([file])
    }
    return groups
  })
  const rankOf = (group: readonly string[]) => (group.some(isFirst) ? 0 : 1)
  return processes.sort((one, other) => rankOf(one) - rankOf(other) || secondsOf(other) - secondsOf(one))
}
