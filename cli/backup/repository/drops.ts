/**
 * Finds the snapshots from before a large drop of pins, which a prune keeps until a person names them.
 *
 * A drop is sudden if many pins went between two runs, however many came. It is slow if the number of pins has fallen far below its peak.
 * Steady turnover is neither, so it holds no snapshot.
 */
import type { Snapshot } from './catalog.ts'
import type { Trend } from './documents.ts'
import { seriesOf } from './retention.ts'

type Counts = Pick<Snapshot, 'sequence' | 'pins' | 'neverHadPins'>
type Series = Parameters<typeof seriesOf>[0]
export type Compared = Counts & Series & Pick<Snapshot, 'id' | 'state' | 'trend'>

interface Comparison {
  /** The pins with content that the previous snapshot has, and this one has not. Without it, only the totals are compared. */
  readonly wentPins?: number | undefined
  /** A drop is large if it is more than this share of the pins. */
  readonly dropShareMax?: number | undefined
}

/** Among the rules in the plan of a prune. */
export const dropRule = 'before a drop'

const defaultDropShareMax = 0.2
/** Fewer pins are a large drop only if the total has at least halved, as in an archive of a few big collections. */
const dropPinsMin = 10

/** @param snapshots the oldest first @returns the number of pins that went, by the id of the snapshot that still has them */
export function snapshotsBeforeDrops(snapshots: readonly Compared[]): ReadonlyMap<string, number> {
  const latest = Array.from(Map.groupBy(snapshots.filter(isReadable), seriesOf).values(), latestTrend)
  const drops = [...snapshots.map(({ trend }) => trend), ...latest].flatMap(trend => Object.entries(trend?.drops ?? {}))
  return new Map(stillPresent(drops, snapshots))
}

/** The snapshots with which a new one of this series is compared, the oldest first. */
export function comparable<One extends Compared>(snapshots: readonly One[], series: Series): readonly One[] {
  return snapshots.filter(snapshot => isReadable(snapshot) && seriesOf(snapshot) === seriesOf(series))
}

/** The trend for the manifest of a new snapshot. */
export function nextTrend(snapshots: readonly Compared[], next: Counts & Series, comparison: Comparison): Trend {
  const earlier = comparable(snapshots, next)
  const { peak, drops } = advance(latestTrend(earlier), earlier, next, comparison)
  return { peak, drops: Object.fromEntries(stillPresent(Object.entries(drops), snapshots)) }
}

function latestTrend(series: readonly Compared[]): Trend {
  const first: Trend = { peak: { sequence: 0, pins: 0 }, drops: {} }
  return series.reduce((trend, snapshot, at) => snapshot.trend ?? advance(trend, series.slice(0, at), snapshot, {}), first)
}

function advance({ peak, drops }: Trend, earlier: readonly Compared[], next: Counts, comparison: Comparison): Trend {
  const now = { sequence: next.sequence, pins: hadPins(next) }
  const previous = earlier.at(-1)
  // A run that allows any drop begins a new peak, or the next run would find the same drop.
  if (previous === undefined || comparison.dropShareMax === 1) return { peak: now, drops }
  const { wentPins = hadPins(previous) - now.pins, dropShareMax = defaultDropShareMax } = comparison
  const isLarge = (went: number, of: number) => went > of * dropShareMax && (went >= dropPinsMin || now.pins <= of / 2)
  if (isLarge(wentPins, hadPins(previous))) return { peak: now, drops: { ...drops, [previous.id]: wentPins } }
  if (!isLarge(peak.pins - now.pins, peak.pins)) return { peak: now.pins >= peak.pins ? now : peak, drops }
  // The snapshot of the peak may have been pruned while the drop was still small.
  const sincePeak = earlier.filter(({ sequence }) => sequence >= peak.sequence)
  const fullest = sincePeak.reduceRight((best, snapshot) => (hadPins(snapshot) > hadPins(best) ? snapshot : best), previous)
  return { peak: now, drops: { ...drops, [fullest.id]: Math.max(0, hadPins(fullest) - now.pins) } }
}

/** Pins without content do not count, so that dead CIDs can neither cause a drop nor hide one. */
function hadPins({ pins, neverHadPins }: Counts): number {
  return pins - neverHadPins
}

function isReadable({ state }: Compared): boolean {
  return state !== 'unreadable'
}

function stillPresent(drops: readonly [string, number][], snapshots: readonly Compared[]): readonly [string, number][] {
  const ids = new Set(snapshots.map(({ id }) => id))
  return drops.filter(([id]) => ids.has(id))
}
