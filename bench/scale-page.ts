/** The figures of the bench of sizes as a table and as charts, for `docs/measurements.md`. */
import type { Series } from './plot.ts'

/** Of one size. Memory in MiB, as the kernel counts it (RSS). */
export interface Figures {
  readonly size: number
  readonly importPerSecond: number
  readonly commitsPerSecond: number
  /** The most of the three peers. */
  readonly memory: number
  readonly memoryAfterList: number
  readonly listMs: number
  readonly restartFirstMs: number
  readonly restartMs: number
  readonly killedMs: number
  readonly killedFailed: number
  readonly stoppedMs: number
  readonly stoppedFailed: number
  readonly joinMs: number
  readonly joinShare: number
  readonly joinMemory: number
  readonly delayMs: number
  readonly longestMs: number
  readonly quietJoinMs: number
  readonly quietShare: number
  readonly removalMs: number
}

/** Name and value of each line, as they are shown. */
export function rowsOf(figures: Figures): readonly (readonly [name: string, value: string])[] {
  return lines.map(([name, value]) => [name, value(figures)])
}

const whole = (value: number) => Math.round(value).toLocaleString('en')
const seconds = (ms: number) => `${(ms / 1_000).toFixed(1)} s`
const milliseconds = (ms: number) => `${Math.round(ms)} ms`
const share = (value: number) => `${Math.round(100 * value)} %`
const withFailures = (ms: number, failed: number) => `${milliseconds(ms)}, ${failed} errors`

const lines: readonly (readonly [name: string, value: (figures: Figures) => string])[] = [
  ['`state import`, pins/s', f => whole(f.importPerSecond)],
  ['commits/s, 64 clients', f => whole(f.commitsPerSecond)],
  ['peer memory', f => `${f.memory} MiB`],
  ['peer memory after listing all pins', f => `${f.memoryAfterList} MiB`],
  ['listing all pins', f => seconds(f.listMs)],
  ['restart after kill -9, to first byte of the list', f => seconds(f.restartFirstMs)],
  ['restart after kill -9, to last byte', f => seconds(f.restartMs)],
  ['leader killed: longest commit', f => withFailures(f.killedMs, f.killedFailed)],
  ['leader stopped: longest commit', f => withFailures(f.stoppedMs, f.stoppedFailed)],
  ['fourth peer joins beside 64 writers', f => seconds(f.joinMs)],
  ['their rate meanwhile', f => share(f.joinShare)],
  ["the new peer's memory", f => `${f.joinMemory} MiB`],
  ['fourth peer joins beside one writer', f => seconds(f.quietJoinMs)],
  ['its rate meanwhile', f => share(f.quietShare)],
  ['its longest commit', f => milliseconds(f.longestMs)],
  ['of which due to the join', f => milliseconds(f.delayMs)],
  ['`peers rm` of the fourth peer', f => seconds(f.removalMs)]
]

export function chartsOf(figures: readonly Figures[]): readonly Series[] {
  const of = (value: (figures: Figures) => number) => figures.map(value)
  return [
    { title: 'Commits, 64 clients', axis: 'commits a second', values: of(f => f.commitsPerSecond) },
    { title: 'Memory of a peer', axis: 'MiB (RSS)', values: of(f => f.memory), bar: 286 },
    { title: 'Start after kill -9 until the full list is served', axis: 'seconds', values: of(f => f.restartMs / 1_000), bar: 3 },
    { title: 'A fourth peer joins under load', axis: 'seconds', values: of(f => f.joinMs / 1_000), bar: 60 }
  ]
}

/** In Markdown, with a column for each size. */
export function tableOf(figures: readonly Figures[]): string {
  const cells = figures.map(rowsOf)
  const rows = (cells[0] ?? []).map(([name], index) => `| ${[name, ...cells.map(column => column[index]?.[1])].join(' | ')} |`)
  const head = `| | ${figures.map(({ size }) => `${whole(size)} pins`).join(' | ')} |`
  return [head, `|---|${'---|'.repeat(figures.length)}`, ...rows].join('\n')
}
