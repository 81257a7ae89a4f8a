/** Runs a program to its end and reads its output. */

import { spawn } from 'node:child_process'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { codeOf } from '../../files.ts'
import { type Program, variablesFor } from '../program-variables.ts'

interface RunOptions extends Abortable {
  /** Decides which environment variables the program gets. */
  readonly as: Program
  readonly cwd?: string
  readonly timeoutMs: number
}

/** @returns the output @throws Error with the last line on stderr */
export function runProgram(command: string, args: readonly string[], { as, cwd, timeoutMs, signal }: RunOptions): Promise<string> {
  const limit = signal ? AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]) : AbortSignal.timeout(timeoutMs)
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { cwd, env: variablesFor(as), signal: limit, stdio: ['ignore', 'pipe', 'pipe'] })
    let output = ''
    let stderr = ''
    child.stdout.on('data', chunk => (output += chunk))
    child.stderr.on('data', chunk => (stderr = (stderr + chunk).slice(-4_000)))
    child.on('error', error => {
      const isMissing = codeOf(error) === 'ENOENT'
      reject(isMissing ? new Error(`${command} is not installed`) : limit.aborted ? new Error('took too long') : error)
    })
    child.on('close', code =>
      code === 0 ? resolve(output) : reject(new Error(stderr.trim().split('\n').at(-1) || `${command} ended with ${code}`))
    )
  })
}
