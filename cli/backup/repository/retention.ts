/** Which snapshots a prune keeps. */
import { invalid } from '../../../src/errors.ts'
import type { Snapshot } from './catalog.ts'

const dayMs = 86_400_000

/** The period that a snapshot falls into, in UTC. Weeks begin on Monday. */
const periods = {
  last: ({ id }) => id,
  hourly: ({ time }) => Math.floor(time / 3_600_000),
  daily: ({ time }) => Math.floor(time / dayMs),
  // The first day of Unix time was a Thursday.
  weekly: ({ time }) => Math.floor((time / dayMs + 3) / 7),
  monthly: ({ time }) => new Date(time).toISOString().slice(0, 7),
  yearly: ({ time }) => new Date(time).getUTCFullYear()
} satisfies Record<string, (snapshot: Dated) => string | number>

type Period = keyof typeof periods
type Dated = Pick<
  Snapshot,
  'id' | 'time' | 'cluster' | 'origins' | 'prefix' | 'keys' | 'isComplete' | 'hadAllContent' | 'isUnconfirmed' | 'state'
>

/** For each kind of period, how many of the latest that have a snapshot keep their last one. */
export type Policy = Readonly<Partial<Record<Period, number>>>

/** Parses the values of `--keep`: `7`, or `last=3,daily=7,monthly=12`. @throws ClusterError `invalid` */
export function parsePolicy(texts: readonly string[]): Policy {
  const policy: Partial<Record<Period, number>> = {}
  for (const rule of texts.flatMap(text => text.split(','))) {
    const [, name = 'last', count = '0'] = /^\s*(?:([a-z]+)[=:])?(\d{1,6})\s*$/.exec(rule) ?? []
    if (!Object.hasOwn(periods, name) || Number(count) < 1)
      throw invalid(`--keep takes a number from 1 on, or rules like daily=7,monthly=12 (${Object.keys(periods).join(', ')}), not "${rule}"`)
    if (name in policy) throw invalid(`--keep has two rules for "${name}": expected one`)
    policy[name as Period] = Number(count)
  }
  return policy
}

/** Snapshots of different clusters or prefixes hold different pins, so one does not replace another. Nor does one without state. */
export function seriesOf({ cluster, origins, prefix }: Pick<Snapshot, 'cluster' | 'origins' | 'prefix'>): string {
  return JSON.stringify([cluster, origins[0], prefix])
}

/** An unverified snapshot counts, because a prune verifies what it keeps before it removes anything. */
export function hasAllContent({ hadAllContent, state }: Dated): boolean {
  return hadAllContent && state !== 'damaged' && state !== 'unreadable'
}

export function countsAsComplete(snapshot: Dated): boolean {
  return snapshot.isComplete && hasAllContent(snapshot)
}

/**
 * Applies the policy to each series three times: to the snapshots with all content, so that failed runs never push those out; to those that
 * had it when made, because a check records a passing read error as damage; and to all, so that the latest work stays although one pin is
 * lost for good. Every rule keeps the last one. While later runs leave out the private keys, the last snapshot with keys and the last
 * complete one stay. An unreadable snapshot always stays, because nothing says what it holds. Each series is also judged without its
 * unconfirmed snapshots, so that those push out no other.
 *
 * @param snapshots the oldest first
 * @returns the rules that keep each, by id
 */
export function keptBy(policy: Policy, snapshots: readonly Dated[]): ReadonlyMap<string, ReadonlySet<string>> {
  const kept = new Map<string, Set<string>>()
  const keep = ({ id }: Dated, rule: string) => kept.set(id, (kept.get(id) ?? new Set()).add(rule))
  const allSeries = [...Map.groupBy(snapshots.toReversed(), seriesOf).values()]
  const confirmedSeries = allSeries.map(series => series.filter(({ isUnconfirmed }) => !isUnconfirmed))
  for (const series of [...confirmedSeries, ...allSeries]) {
    for (const candidates of [series.filter(hasAllContent), series.filter(({ hadAllContent }) => hadAllContent), series])
      for (const [name, periodOf] of Object.entries(periods)) {
        const lastOfEach = Map.groupBy(candidates, (snapshot): string | number => periodOf(snapshot)).values()
        for (const [last] of lastOfEach.take(policy[name as Period] ?? 0)) if (last) keep(last, name)
      }
    const keyed = series.find(({ keys, state }) => keys !== 'left_out' && state !== 'unreadable')
    if (keyed?.keys === 'saved' && !kept.has(keyed.id)) keep(keyed, 'keys')
    const complete = series.find(countsAsComplete)
    if (complete !== undefined && !kept.has(complete.id)) keep(complete, 'last complete')
  }
  for (const snapshot of snapshots) if (snapshot.state === 'unreadable') keep(snapshot, 'unreadable')
  return kept
}
