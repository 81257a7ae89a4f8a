/** Asks before a step that is hard to take back. Scripts are never asked. */
import { createInterface } from 'node:readline'
import { refused } from '../src/errors.ts'
import { visible } from './output.ts'

export function canAsk(): boolean {
  return process.stdin.isTTY && process.stderr.isTTY
}

/** @throws ClusterError `refused` unless the answer is yes */
export async function confirm(question: string): Promise<void> {
  process.stderr.write(`${visible(question)} [y/N] `)
  using lines = createInterface({ input: process.stdin, terminal: false })
  for await (const line of lines) {
    if (/^\s*y(es)?\s*$/i.test(line)) return
    break
  }
  throw refused('nothing was changed')
}
