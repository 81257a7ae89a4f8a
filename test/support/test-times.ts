/** The committed time of each test file. It decides which files `npm test` runs, which share a process, and in what order they start. */
import { readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { type Result, root } from './check-process.ts'

export interface Time {
  readonly seconds: number
  readonly cpuSeconds: number
}

export type Times = ReadonlyMap<string, Time>

const timesFile = resolve(root, 'test/times.tsv')
const header = 'file\tseconds\tcpu seconds'

export function readTimes(path = timesFile): Times {
  const [, ...lines] = readFileSync(path, 'utf8').trimEnd().split(/\r?\n/)
  return new Map(
    lines.map(line => {
      const [, file, seconds, cpuSeconds] = /^(\S+)\t(\d+\.\d+)\t(\d+\.\d+)$/.exec(line) ?? []
      if (file === undefined) throw new Error(`${path} has a line that is not a file and two times: correct or delete "${line}"`)
      return [file, { seconds: Number(seconds), cpuSeconds: Number(cpuSeconds) }]
    })
  )
}

/** Replaces the times of the files that have passed, and drops those of files that no longer exist. */
export function recordTimes(results: readonly Result[], allFiles: readonly string[], path = timesFile): void {
  const passed = results.filter(({ hasPassed }) => hasPassed)
  const times = new Map<string, Time>([...readTimes(path), ...passed.map(result => [result.check.name, result] as const)])
  const lines = allFiles.flatMap(file => {
    const time = times.get(file)
    return time === undefined ? [] : [`${file}\t${time.seconds.toFixed(2)}\t${time.cpuSeconds.toFixed(2)}`]
  })
  writeFileSync(path, `${[header, ...lines].join('\n')}\n`)
}

/** A new file counts as free, so `npm test` runs it until its time is recorded. */
export function timeOf(file: string, times: Times): Time {
  return times.get(file) ?? { seconds: 0, cpuSeconds: 0 }
}
