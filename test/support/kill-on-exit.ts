/**
 * Ends child processes when this process ends, even by a signal: a daemon that is left behind would keep its ports, and slow down later
 * measurements. Only SIGKILL of this process leaves them running.
 */
import type { ChildProcess } from 'node:child_process'
import { constants } from 'node:os'

const pids = new Set<number>()
let isWatching = false

/** @returns `child` */
export function killOnExit<C extends ChildProcess>(child: C): C {
  const { pid } = child
  if (pid !== undefined) {
    const registration = killPidOnExit(pid)
    child.once('exit', () => registration[Symbol.dispose]())
  }
  return child
}

/** Must be disposed of when the process has ended, because another process may get its id. */
export function killPidOnExit(pid: number): Disposable {
  if (!isWatching) watch()
  pids.add(pid)
  return { [Symbol.dispose]: () => void pids.delete(pid) }
}

function watch(): void {
  isWatching = true
  process.once('exit', () => {
    // A frozen process receives SIGTERM when SIGCONT wakes it up.
    for (const signal of ['SIGTERM', 'SIGCONT'] as const) for (const pid of pids) send(pid, signal)
  })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, () => process.exit(128 + constants.signals[signal]))
}

function send(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch {
    // The process has just ended.
  }
}
