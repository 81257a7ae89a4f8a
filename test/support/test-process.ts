/** What the runner (`checks.ts`), a process with several test files (`shared-process.ts`) and the tests' own helpers know of each other. */
import { readdirSync, readFileSync } from 'node:fs'

/** Set by `shared-process.ts`. */
export const testProcess = { isShared: false, hasMoreFiles: false }

/**
 * The time limit of one test in a process with these variables. It grows with the number of inputs. A deterministic test gets more, because
 * beside daemons it may have only a small share of a processor.
 */
export function testMsOf({ TEST_RUNS_FACTOR: factor, TEST_CLOCK: clock }: Readonly<Record<string, string | undefined>>): number {
  return (clock === 'virtual' ? 1_200_000 : 300_000) * (Number(factor) || 1)
}

/** Says that a file has passed and the next one begins, with the CPU time of the process so far. */
export const nextFileLine = (seconds: number): string => `--- next file, after ${seconds.toFixed(2)} s of CPU time`
export const nextFilePattern = /--- next file, after ([\d.]+) s of CPU time\n/

/** The CPU time of the children that this process has waited for. 0 where the system does not report it. */
export function cpuSecondsOfEndedChildren(): number {
  return statOf('self')?.childSeconds ?? 0
}

/** The CPU time of this process and of all that it has started, also of those that still run. 0 where the system does not report it. */
export function cpuSecondsOfTree(): number {
  if (process.platform !== 'linux') return 0
  const all = readdirSync('/proc').flatMap(name => (/^\d+$/.test(name) && statOf(name)) || [])
  const secondsOf = (one: ProcessStat): number =>
    all.filter(({ parent }) => parent === one.pid).reduce((sum, child) => sum + secondsOf(child), one.ownSeconds + one.childSeconds)
  const own = all.find(({ pid }) => pid === process.pid)
  return own === undefined ? 0 : secondsOf(own)
}

interface ProcessStat {
  readonly pid: number
  readonly parent: number
  readonly ownSeconds: number
  readonly childSeconds: number
}

/** @returns `undefined` if the process has ended, or the system has no `/proc` */
function statOf(name: string): ProcessStat | undefined {
  try {
    const text = readFileSync(`/proc/${name}/stat`, 'utf8')
    const fields = text.slice(text.lastIndexOf(') ') + 2).split(' ')
    // These are `utime`, `stime`, `cutime` and `cstime` of proc_pid_stat(5), in hundredths of a second.
    const [user = 0, system = 0, childUser = 0, childSystem = 0] = fields.slice(11, 15).map(Number)
    const pid = Number.parseInt(text, 10)
    return { pid, parent: Number(fields[1]), ownSeconds: (user + system) / 100, childSeconds: (childUser + childSystem) / 100 }
  } catch {
    return undefined
  }
}
