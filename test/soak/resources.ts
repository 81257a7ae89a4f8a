/** Samples the memory, open files and disk use of the peers, plots them, and judges whether they level off. */
import { appendFileSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { line, round, stepFor, style, text } from '../../bench/plot.ts'
import { median, memoryKiB } from '../../bench/processes.ts'
import { tryParse } from '../../src/errors.ts'
import type { Machine } from './cluster.ts'

/** `growthMax`: LevelDB fills 8 MiB in memory and in its log before it writes a table, so that much is no growth. */
const measures = [
  { key: 'memoryMiB', title: 'memory (resident), MiB', growthMax: 12 },
  { key: 'heapMiB', title: 'JavaScript heap after a full collection, MiB', growthMax: 4 },
  { key: 'openFiles', title: 'open files', growthMax: 10 },
  { key: 'diskMiB', title: 'folder of the peer, MiB', growthMax: 10 }
] as const

export type Sample = { readonly minute: number; readonly peer: string; readonly pid: number } & Readonly<
  Record<(typeof measures)[number]['key'], number>
>

/** A younger process is still warming up. */
const judgedMinutes = 45

export class Resources {
  readonly samples: Sample[] = []
  readonly #folder: string

  constructor(folder: string) {
    this.#folder = folder
    writeFileSync(join(folder, 'resources.csv'), 'minute,peer,pid,memory_mib,heap_mib,open_files,disk_mib\n')
  }

  sample({ peer: { name, pid }, folder }: Machine): void {
    if (pid === undefined) return
    // It fails if the process is killed meanwhile, or has had no full collection yet (`heap-probe.cjs`).
    const sample = tryParse(() => ({
      minute: Math.round(performance.now() / 600) / 100,
      peer: name,
      pid,
      memoryMiB: round(memoryKiB(pid) / 1_024),
      heapMiB: round(Number.parseInt(readFileSync(`${folder}.heap-${pid}`, 'utf8'), 10) / 2 ** 20),
      openFiles: readdirSync(`/proc/${pid}/fd`).length,
      diskMiB: round(bytesIn(folder) / 2 ** 20)
    }))
    if (sample === undefined || Number.isNaN(sample.heapMiB)) return
    this.samples.push(sample)
    appendFileSync(join(this.#folder, 'resources.csv'), `${Object.values(sample).join()}\n`)
  }

  plot(): void {
    if (this.samples.length > 0) writeFileSync(join(this.#folder, 'resources.svg'), svgOf(this.samples))
  }
}

/**
 * A restart hides a leak, so only the process that lived longest is judged. The first third of its life is left out, and the median of the
 * last third is compared with that of the second.
 */
export function judge(samples: readonly Sample[]): readonly { readonly text: string; readonly isGrowing: boolean }[] {
  const life = livesOf(samples).reduce((longest, life) => (life.length > longest.length ? life : longest), [])
  const minutes = Math.round((life.at(-1)?.minute ?? 0) - (life[0]?.minute ?? 0))
  if (minutes < judgedMinutes)
    return [
      { text: `levelling off was NOT JUDGED: that needs a peer of ${judgedMinutes} minutes, the oldest had ${minutes}`, isGrowing: false }
    ]
  const third = Math.floor(life.length / 3)
  return measures.map(({ key, title, growthMax }) => {
    const values = life.map(sample => sample[key])
    const [before, after] = [median(values.slice(third, -third)), median(values.slice(-third))]
    const text = `${life[0]?.peer} in ${minutes} minutes, ${title}: from ${before} to ${after}; it may grow by ${growthMax}`
    return { text, isGrowing: after - before > growthMax }
  })
}

/** Processor time of this process and of its children that have ended, over the time since its start. */
export function coresUsed(): number {
  const ticks = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)?.split(' ').slice(11, 15) ?? []
  return (10 * ticks.reduce((sum, field) => sum + Number(field), 0)) / performance.now()
}

function livesOf(samples: readonly Sample[]): readonly (readonly Sample[])[] {
  return [...Map.groupBy(samples, ({ peer, pid }) => `${peer} ${pid}`).values()]
}

function bytesIn(folder: string): number {
  const sizeOf = (file: string) => statSync(join(folder, file), { throwIfNoEntry: false })?.size ?? 0
  return readdirSync(folder, { recursive: true, encoding: 'utf8' }).reduce((sum, file) => sum + sizeOf(file), 0)
}

/** A chart for each measure, with a line for each process. Those of the first peer, which is spared, stand out. */
function svgOf(samples: readonly Sample[]): string {
  const [width, height, left, right, top, bottom] = [920, 220, 60, 900, 36, 186]
  const [steady, end] = [samples[0]?.peer, Math.max(1, samples.at(-1)?.minute ?? 0)]
  const ticks = (most: number) => Array.from({ length: Math.floor(most / stepFor(most)) + 1 }, (_, at) => round(at * stepFor(most)))
  const charts = measures.map(({ key, title }, row) => {
    const most = 1.1 * samples.reduce((most, sample) => Math.max(most, sample[key]), 1)
    const x = (minute: number) => round(left + (minute / end) * (right - left))
    const y = (value: number) => round(bottom - (value / most) * (bottom - top))
    const parts = [
      text(left, 22, title, { kind: 'title' }),
      text(right, 22, `over minutes; blue: ${steady}, grey: the others; a gap is a restart`, { kind: 'faint', anchor: 'end' }),
      ...ticks(most).map(
        tick => line([left, y(tick)], [right, y(tick)], 'grid') + text(left - 8, y(tick) + 4, String(tick), { anchor: 'end' })
      ),
      ...ticks(end).map(tick => text(x(tick), bottom + 18, String(tick), { anchor: 'middle' })),
      ...livesOf(samples).map(life => {
        const points = life.map(sample => `${x(sample.minute)},${y(sample[key])}`).join(' ')
        return `<polyline class="${life[0]?.peer === steady ? 'line' : 'axis'}" fill="none" points="${points}"/>`
      })
    ]
    return `<g transform="translate(0 ${row * height})">\n${parts.join('\n')}\n</g>`
  })
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${measures.length * height}" role="img">
<title>Memory, open files and disk use of the peers during a soak</title>
<style>${style}</style>
<rect class="paper" width="100%" height="100%"/>
${charts.join('\n')}
</svg>
`
}
