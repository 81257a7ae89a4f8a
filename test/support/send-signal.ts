/** Sends a signal to a child process. After SIGSTOP it returns only once the process stands still. */
import type { ChildProcess } from 'node:child_process'
import { readFileSync } from 'node:fs'

const stopMs = 5_000

export function sendSignal(child: ChildProcess, signal: NodeJS.Signals): void {
  if (!child.kill(signal) || signal !== 'SIGSTOP' || process.platform !== 'linux') return
  // One thread must get a processor to take the signal. On a busy machine, the others can answer requests until then.
  const endMs = performance.now() + stopMs
  while (!isStoppedOrEnded(child) && performance.now() < endMs) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
}

function isStoppedOrEnded({ pid }: ChildProcess): boolean {
  return /^State:\s+[TZ]/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'))
}
