/** The shell blocks of a page of the manual. Words after the language of a block are for tests: rendered Markdown does not show them. */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { stripVTControlCharacters } from 'node:util'

export interface PageBlock {
  /** Page and line. */
  readonly location: string
  /** The machines of the test, from `host=a,b`. */
  readonly hosts: readonly string[]
  /** The machine for the reader, from a first line such as `# On any member`. */
  readonly machine: string | undefined
  /** Without that line. */
  readonly script: string
  /** The commands are repeated until they print this. */
  readonly until: string | undefined
  readonly isDaemon: boolean
  /** From `with=kubos`: what the block needs beyond a peer. */
  readonly needs: string | undefined
  /** The block `output` that follows it, or nothing. */
  readonly output: string
  /** From `state=down` at that block: the state of the cluster in which a test compares the output. */
  readonly state: string | undefined
}

export function blocksOf(page: string): readonly PageBlock[] {
  const text = readFileSync(resolve(import.meta.dirname, '../../docs', page), 'utf8')
  return [...text.matchAll(/^```sh(.*)\n(?:# On (.+)\n)?([\s\S]*?)^```$(?:\n\n```output(?: state=(\S+))?\n([^`]*))?/gm)].map(
    ({ 1: words = '', 2: machine, 3: script = '', 4: state, 5: output = '', index }) => ({
      location: `docs/${page}, line ${text.slice(0, index).split('\n').length}`,
      hosts: (/host=([\w,]+)/.exec(words)?.[1] ?? 'a').split(','),
      machine,
      script: script.trim(),
      until: /until="([^"]+)"/.exec(words)?.[1],
      isDaemon: /\bdaemon\b/.test(words),
      needs: /with=(\w+)/.exec(words)?.[1],
      output,
      state
    })
  )
}

/** The lines of a block's output that the commands have not printed. `…` stands for any text, and only the wording is compared. */
export function unprintedLines({ output }: PageBlock, printed: string): readonly string[] {
  const wording = wordingOf(stripVTControlCharacters(printed))
  return output.split(/[\n…]/).filter(line => !wording.includes(wordingOf(line)))
}

/** Leaves out what differs between runs: ids, durations, numbers with their units and plurals, who leads, and where lines break. */
function wordingOf(text: string): string {
  return text
    .replace(/\s+/g, ' ')
    .replace(/\b(Qm|baf|12D3)\w+|\b[\da-f]{8,}\b|(\d+[dhms])+\b|\d+(\.\d+)?( [kMG]?B\b)?/g, '#')
    .replace(/s\b/g, '')
    .replaceAll('leader', 'voter')
    .trim()
}
