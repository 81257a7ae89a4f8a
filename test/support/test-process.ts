/** What the runner (`checks.ts`) and a process with several test files (`shared-process.ts`) both know. */
import { readFileSync } from 'node:fs'

/** The time limit of one test in a process with these variables. It grows with the number of inputs. */
export function testMsOf({ TEST_RUNS_FACTOR: factor }: Readonly<Record<string, string | undefined>>): number {
  return 300_000 * (Number(factor) || 1)
}

/** Says that a file has passed and the next one begins, with the CPU time of the process so far. */
export const nextFileLine = (seconds: number): string => `--- next file, after ${seconds.toFixed(2)} s of CPU time`
export const nextFilePattern = /--- next file, after ([\d.]+) s of CPU time\n/

/** The CPU time of this process, and of the children that it has waited for. Both are 0 where the system does not report them. */
export function cpuSeconds(): { readonly own: number; readonly children: number } {
  if (process.platform !== 'linux') return { own: 0, children: 0 }
  // These are `utime`, `stime`, `cutime` and `cstime` of proc_pid_stat(5), in hundredths of a second.
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)?.split(' ') ?? []
  const [user = 0, system = 0, childUser = 0, childSystem = 0] = fields.slice(11, 15).map(Number)
  return { own: (user + system) / 100, children: (childUser + childSystem) / 100 }
}
