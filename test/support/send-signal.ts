/** Sends a signal to a child process. After SIGSTOP it returns only once the process stands still. */
import type { ChildProcess } from 'node:child_process'
import { readFileSync } from 'node:fs'

const stopMs = 30_000

/** @returns false if the process has already ended */
export function sendSignal(child: ChildProcess, signal: NodeJS.Signals): boolean {
  const wasSent = child.kill(signal)
  if (wasSent && signal === 'SIGSTOP' && process.platform === 'linux') waitForStop(child)
  return wasSent
}

/** One thread must get a processor to take the signal. On a busy machine, the others can answer requests until then. */
function waitForStop(child: ChildProcess): void {
  const endMs = performance.now() + stopMs
  while (!isStoppedOrEnded(child)) {
    if (performance.now() > endMs) throw new Error(`Process ${child.pid} has not stopped within ${stopMs / 1_000} s`)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
  }
}

function isStoppedOrEnded({ pid }: ChildProcess): boolean {
  return /^State:\s+[TZ]/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'))
}
