/** What `_redirects` and `_headers` have in common: their encodings, their limits, and how their problems are reported. */
import { textOfFile } from '../text/encoding.ts'

export interface RuleFile<Rule> {
  readonly rules: readonly Rule[]
  /** The problems are in the order of their lines. */
  readonly problems: readonly RuleProblem[]
}

export interface RuleProblem {
  /** Lines are counted from 1. */
  readonly line: number
  /**
   * `ignored`: the line, or the part that the message names, has no effect. `unportable`: it works only under the cluster's names.
   * `password`: publishing the file reveals a secret.
   */
  readonly kind: 'ignored' | 'unportable' | 'password'
  /** The message is a clause. It quotes nothing from the file but the name of a header. */
  readonly message: string
}

export interface Line {
  readonly line: number
  /** The line has no white space at its ends. */
  readonly text: string
}

export const ruleFileBytesMax = 256 << 10
const linesMax = 5_000

/**
 * The lines that are neither empty nor comments, as far as the limits allow. Bytes beyond `ruleFileBytesMax + 1` make no difference.
 * @returns also a problem for the first line that is left out
 */
export function ruleLinesOf(file: Uint8Array): { readonly lines: readonly Line[]; readonly excess: readonly RuleProblem[] } {
  const all = ruleFileLinesOf(file.subarray(0, ruleFileBytesMax))
  const cutOff = file.length > ruleFileBytesMax ? all.pop() : undefined
  const lines = all.filter(({ text }) => text !== '' && !text.startsWith('#'))
  const line = (lines[linesMax] ?? cutOff)?.line
  const message = `the file is read only up to here: it may have ${linesMax} lines and ${ruleFileBytesMax >> 10} KiB`
  return { lines: lines.slice(0, linesMax), excess: line === undefined ? [] : [{ line, kind: 'ignored', message }] }
}

export function ruleFileLinesOf(file: Uint8Array): Line[] {
  const lines = textOfFile(file).split(/\r\n?|\n/)
  return lines.map((text, index) => ({ line: index + 1, text: text.trim() }))
}
