/** The shell blocks of a page of the manual. Words after the language of a block are for tests: rendered Markdown does not show them. */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'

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
}

export function blocksOf(page: string): readonly PageBlock[] {
  const text = readFileSync(resolve(import.meta.dirname, '../../docs', page), 'utf8')
  return [...text.matchAll(/^```sh(.*)\n(?:# On (.+)\n)?([\s\S]*?)^```$/gm)].map(
    ({ 1: words = '', 2: machine, 3: script = '', index }) => ({
      location: `docs/${page}, line ${text.slice(0, index).split('\n').length}`,
      hosts: (/host=([\w,]+)/.exec(words)?.[1] ?? 'a').split(','),
      machine,
      script: script.trim(),
      until: /until="([^"]+)"/.exec(words)?.[1],
      isDaemon: /\bdaemon\b/.test(words),
      needs: /with=(\w+)/.exec(words)?.[1]
    })
  )
}
