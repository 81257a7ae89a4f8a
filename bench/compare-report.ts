/** The tables of `compare.ts`, and the goals that they show. */
import type { Case } from './compare-cases.ts'
import type { Figure } from './compare-cluster.ts'
import { median } from './processes.ts'

export interface Result {
  readonly row: Case
  readonly round: number
  readonly system: string
  /** A case that has failed has no figure. */
  readonly figure: Figure | undefined
}

interface Line {
  readonly rank: number
  readonly cells: readonly string[]
}

/** The least ratios, by the system that they are relative to. The first pattern that matches the name of a row applies. */
const goals: Readonly<Record<string, readonly (readonly [name: RegExp, ratio: number])[]>> = {
  'ipfs-cluster': [
    [/^(proxy|REST|client): add of 8 KiB, 1 client/, 0.9],
    [/add of 8 KiB, 32 clients/, 1.2],
    [/^proxy: pin rm, 1 client/, 0.7],
    [/^proxy: pin ls CID/, 1],
    [/20,000 named pins|^command: (add -r|pin add of 200 MiB|pin ls of 20,000)/, 1.2],
    // The other rows that move content. The command `add` of a small file has no goal, because its time is the start of Node.js.
    [/: (cat|repo gc|block\/put|add -r|add of (64 KiB|200 MiB))|^ipfs: add/, 1]
  ],
  // These commands are to take at most 45 % of their time in 0.8.0.
  release: [[/^command: (id|peers ls|status CID)$/, 1 / 0.45]]
}
const idleMemory = { name: 'peer: memory when idle', mostMiB: 135 } as const

/** Prints a table that compares the last of the systems with each of the others, or only its figures if it is alone. */
export function report(results: readonly Result[], systems: readonly string[]): void {
  const own = systems.at(-1) ?? ''
  console.log(`Above 1, ${own} is better. CPU is the milliseconds of all peers for one call, until they are idle again.`)
  for (const base of systems.length > 1 ? systems.slice(0, -1) : ['']) {
    const lines = [...Map.groupBy(results, ({ row }) => row)].map(([row, ofRow]) => lineOf(row, ofRow, { own, base }))
    const head = ['case', 'ratio', 'goal', base, own, `CPU ${base}`, `CPU ${own}`, 'each round']
    const table = [head, ...lines.toSorted((a, b) => a.rank - b.rank).map(({ cells }) => cells)]
    const widths = head.map((_, column) => Math.max(...table.map(cells => cells[column]?.length ?? 0)))
    console.log()
    for (const cells of table)
      console.log(
        cells
          .map((cell, at) => cell.padEnd(widths[at] ?? 0))
          .join(' | ')
          .trimEnd()
      )
  }
}

/** One failure of our own system takes the ratio away, and puts the row first. A round in which the other system failed is left out. */
function lineOf(row: Case, results: readonly Result[], { own, base }: { readonly own: string; readonly base: string }): Line {
  const ofOwn = results.filter(({ system }) => system === own)
  const ofBase = results.filter(({ system }) => system === base)
  const hasFailed = ofOwn.some(({ figure }) => figure === undefined)
  const ratios = ofOwn.flatMap(({ round, figure }) => {
    const other = ofBase.find(result => result.round === round)?.figure
    return figure && other ? [other.cost / figure.cost] : []
  })
  const ratio = hasFailed ? Number.NaN : median(ratios)
  const goal = row.name === idleMemory.name ? memoryGoalText(ofOwn) : goalText(row, base, ratio)
  const figures = [
    figureText(row, ofBase),
    figureText(row, ofOwn),
    numberText(medianOf(ofBase, 'peersMs')),
    numberText(medianOf(ofOwn, 'peersMs'))
  ]
  return {
    rank: hasFailed ? -1 : ratios.length > 0 ? ratio : Number.MAX_VALUE,
    cells: [row.name, hasFailed ? 'FAILED' : numberText(ratio), goal, ...figures, ratios.map(numberText).join(' ')]
  }
}

function goalText({ name }: Case, base: string, ratio: number): string {
  const [, least] = goals[base]?.find(([pattern]) => pattern.test(name)) ?? []
  return least === undefined ? '' : `${least.toFixed(2)} ${ratio >= least ? 'met' : 'UNMET'}`
}

function memoryGoalText(results: readonly Result[]): string {
  return `${idleMemory.mostMiB} MiB ${medianOf(results, 'cost') <= idleMemory.mostMiB ? 'met' : 'UNMET'}`
}

function figureText({ unit }: Case, results: readonly Result[]): string {
  const cost = medianOf(results, 'cost')
  const failures = results.filter(({ figure }) => figure === undefined).length
  const value = Number.isNaN(cost) ? '' : `${numberText(unit === '/s' ? 1_000 / cost : cost)} ${unit}`
  return failures > 0 ? `${value} (${failures} failed)`.trim() : value
}

function medianOf(results: readonly Result[], key: keyof Figure): number {
  return median(results.flatMap(({ figure }) => figure?.[key] ?? []))
}

function numberText(value: number): string {
  return Number.isNaN(value) ? '' : value.toFixed(value < 10 ? 2 : value < 100 ? 1 : 0)
}
