/**
 * Line coverage of the product, from the files that V8 writes for each process (`NODE_V8_COVERAGE`). Types, comments and lines of brackets
 * do not count, and files that no test has loaded do. A line is covered if its first word has run.
 */
import { globSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import type { Profiler } from 'node:inspector'
import { stripTypeScriptTypes } from 'node:module'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { tryParse } from '../../src/errors.ts'

interface Line {
  readonly number: number
  /** The position of its first word in the file. */
  readonly offset: number
  isCovered: boolean
}

interface SourceFile {
  readonly path: string
  readonly length: number
  readonly lines: readonly Line[]
}

/** Prints a figure for each folder, and writes those of each line to `coverage/lcov.info`. */
export function reportCoverage({ root, recordings }: Record<'root' | 'recordings', string>): void {
  const files = coverageOf({ root, recordings })
  const folders = Map.groupBy(files, ({ path }) => dirname(path).split('/').slice(0, 2).join('/'))
  console.log('\nCovered lines:')
  for (const [folder, inFolder] of [...folders, ['all', files] as const]) {
    const lines = inFolder.flatMap(file => file.lines)
    const percent = (100 * coveredIn(lines)) / lines.length
    console.log(`${percent.toFixed(1).padStart(7)} % of ${String(lines.length).padStart(6)}  ${folder}`)
  }
  mkdirSync(join(root, 'coverage'), { recursive: true })
  writeFileSync(join(root, 'coverage/lcov.info'), files.map(lcovOf).join(''))
  console.log('coverage/lcov.info has each file and line.')
}

export function coverageOf({ root, recordings }: Record<'root' | 'recordings', string>): SourceFile[] {
  // The dashboard's page runs in a browser, which records nothing.
  const paths = globSync('{cli,cluster,proxy,src}/**/*.ts', { cwd: root, exclude: ['proxy/dashboard/page/**'] }).sort()
  const byUrl = new Map(paths.map(path => [pathToFileURL(join(root, path)).href, sourceFile(path, readFileSync(join(root, path), 'utf8'))]))
  for (const name of readdirSync(recordings)) {
    // A process may have been killed while it wrote its file.
    const scripts: Profiler.ScriptCoverage[] = tryParse(() => JSON.parse(readFileSync(join(recordings, name), 'utf8')))?.result ?? []
    for (const script of scripts) {
      const file = byUrl.get(script.url)
      if (file !== undefined) markCovered(file, script)
    }
  }
  return [...byUrl.values()].filter(({ lines }) => lines.length > 0)
}

function sourceFile(path: string, text: string): SourceFile {
  const lines: Line[] = []
  let offset = 0
  // Types are replaced by spaces, so all positions stay.
  for (const [index, line] of stripTypeScriptTypes(text).split('\n').entries()) {
    const column = line.search(/\w/)
    const isComment = /^\s*(\/\/|\/\*|\* )/.test(line)
    if (column !== -1 && !isComment) lines.push({ number: index + 1, offset: offset + column, isCovered: false })
    offset += line.length + 1
  }
  return { path, length: text.length, lines }
}

function markCovered({ length, lines }: SourceFile, { url, functions }: Profiler.ScriptCoverage): void {
  const ranges = functions.flatMap(({ ranges }) => ranges)
  // Node.js appends the address to the text. A file of another length was loaded with a planted bug, which shifts the positions.
  if (ranges[0]?.endOffset !== length + `\n\n//# sourceURL=${url}`.length) return
  const hasRun = new Uint8Array(length)
  // Inner ranges come after those that contain them.
  for (const { count, startOffset, endOffset } of ranges) hasRun.fill(Math.min(count, 1), startOffset, endOffset)
  for (const line of lines) line.isCovered ||= hasRun[line.offset] === 1
}

function lcovOf({ path, lines }: SourceFile): string {
  const rows = lines.map(({ number, isCovered }) => `DA:${number},${Number(isCovered)}`)
  return [`SF:${path}`, ...rows, `LF:${lines.length}`, `LH:${coveredIn(lines)}`, 'end_of_record\n'].join('\n')
}

const coveredIn = (lines: readonly Line[]) => lines.filter(({ isCovered }) => isCovered).length
