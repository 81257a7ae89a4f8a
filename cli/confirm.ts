/** Asks before a step that is hard to take back. Scripts are never asked. */
import { closeSync, openSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { ReadStream } from 'node:tty'
import { refused } from '../src/errors.ts'
import { clearProgress, visible } from './output.ts'

/** `--yes` of a command that does nothing without a confirmation. */
export const yesOption = {
  alias: 'y',
  type: 'boolean',
  default: false,
  describe: 'Do not ask for confirmation; required in scripts'
} as const

/** The keyboard of the process, if stdin is a list. */
const controllingTerminal = '/dev/tty'

interface Input {
  /** The command has read a list from stdin. */
  readonly isList?: boolean
}

export function canAsk({ isList }: Input = {}): boolean {
  if (!process.stderr.isTTY) return false
  if (!isList) return process.stdin.isTTY === true
  try {
    closeSync(openSync(controllingTerminal, 'r'))
    return true
  } catch {
    return false
  }
}

/** Call this only if {@link canAsk}. @throws ClusterError `refused` unless the answer is yes */
export async function confirm(question: string, { isList }: Input = {}): Promise<void> {
  const input = isList ? new ReadStream(openSync(controllingTerminal, 'r')) : process.stdin
  clearProgress()
  process.stderr.write(`${visible(question)} [y/N] `)
  try {
    using lines = createInterface({ input, terminal: false })
    for await (const answer of lines) {
      if (/^\s*y(es)?\s*$/i.test(answer)) return
      break
    }
  } finally {
    if (isList) input.destroy()
  }
  throw refused('nothing was changed')
}
