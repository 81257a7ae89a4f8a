/**
 * Finds the snapshots from before a large drop of pins, which a prune keeps until a person names them.
 *
 * A drop is sudden if many pins went between two runs, however many came. It is slow if the number of pins has fallen far below its peak.
 * Steady turnover is neither, so it holds no snapshot. Nor do pins that have expired or were replaced, however many they are.
 */
import type { Snapshot } from './catalog.ts'
import type { Trend } from './documents.ts'
import { seriesOf } from './retention.ts'

type Counts = Pick<Snapshot, 'sequence' | 'pins' | 'neverHadPins'>
type Series = Parameters<typeof seriesOf>[0]
export type Compared = Counts & Series & Pick<Snapshot, 'id' | 'state' | 'trend'>

/** What became of the pins with content of the previous snapshot, as far as it was planned. */
export interface Turnover {
  /** These pins went because their expiry has passed. */
  readonly expired: number
  /** These pins went because a newer version has taken their place. */
  readonly replaced: number
  /** These pins came, and have an expiry. */
  readonly cameExpiring: number
  /** The pins that had no expiry and were not replaced, and those of them that went. */
  readonly permanent: number
  readonly wentPermanent: number
}

interface Comparison {
  /** Without it, every pin that went counts as removed. */
  readonly turnover?: Turnover | undefined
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
const noTurnover: Turnover = { expired: 0, replaced: 0, cameExpiring: 0, permanent: 0, wentPermanent: 0 }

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
  const { drops, ...trend } = advance(latestTrend(earlier), earlier, next, comparison)
  return { ...trend, drops: Object.fromEntries(stillPresent(Object.entries(drops), snapshots)) }
}

function latestTrend(series: readonly Compared[]): Trend {
  const first: Trend = { peak: { sequence: 0, pins: 0 }, drops: {} }
  return series.reduce((trend, snapshot, at) => snapshot.trend ?? advance(trend, series.slice(0, at), snapshot, {}), first)
}

function advance({ peak, expiredPins = 0, drops }: Trend, earlier: readonly Compared[], next: Counts, comparison: Comparison): Trend {
  const now = { sequence: next.sequence, pins: hadPins(next) }
  const previous = earlier.at(-1)
  // A run that allows any drop begins a new peak, or the next run would find the same drop.
  if (previous === undefined || comparison.dropShareMax === 1) return { peak: now, drops }
  const { wentPins = hadPins(previous) - now.pins, dropShareMax = defaultDropShareMax, turnover = noTurnover } = comparison
  const isLarge = (went: number, of: number) => went > of * dropShareMax && (went >= dropPinsMin || now.pins <= of / 2)
  // Planned turnover leaves both sides of the share, or many expiring pins would hide the removal of a few lasting ones.
  const isLargeWithout = (planned: number, went: number, of: number): boolean => {
    const [removed, others] = [went - planned, of - planned]
    return removed > others * dropShareMax && (removed >= dropPinsMin || removed >= others / 2)
  }
  const planned = turnover.expired + turnover.replaced
  const isUnplanned = isLargeWithout(planned, wentPins, hadPins(previous)) || isLargeWithout(0, turnover.wentPermanent, turnover.permanent)
  if (isUnplanned && isLarge(wentPins, hadPins(previous))) return { peak: now, drops: { ...drops, [previous.id]: wentPins - planned } }
  if (now.pins >= peak.pins) return { peak: now, drops }
  const decline = peak.pins - now.pins
  // Expired pins explain a lower total only until new expiring ones fill their place, or steady turnover would hide a slow drop.
  const explained = Math.min(decline, Math.max(0, expiredPins + turnover.expired - turnover.cameExpiring))
  if (!isLarge(decline, peak.pins) || !isLargeWithout(explained, decline, peak.pins))
    return { peak, ...(explained > 0 && { expiredPins: explained }), drops }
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
