/**
 * Polls Kubo for what keeps readers outside the cluster from its content: late announcements in the DHT, and a swarm port that nobody can
 * dial. A finding goes into this peer's report only when every sample of a whole hour has shown it.
 */
import { isFault } from '../../src/errors.ts'
import { isAtLeast } from '../../src/kubo/versions.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { LegacyStats, Reachability, SweepStats } from '../kubo/providing.ts'
import type { Report } from './report.ts'

export interface FindabilityParts {
  readonly kubo: Pick<Kubo, 'version'> & { readonly providing: Pick<Kubo['providing'], 'stats' | 'reachability'> }
  /** Pins that are complete in this Kubo. */
  readonly pinned: () => number
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly onChange: () => void
}

type Findings = NonNullable<Report['findability']>

interface Sample {
  readonly atMs: number
  readonly stats: SweepStats | LegacyStats
  readonly reachability: Reachability | null
}

const hourMs = 3_600_000
const intervalMs = 10 * 60_000
/** Longer than Kubo needs to find the network after a start, and to catch up after a short downtime. */
const graceMs = hourMs
/** The DHT drops a provider record after this time (go-libp2p-kad-dht, `amino.DefaultProvideValidity`). */
const recordLifetimeMs = 48 * hourMs
/** Kubo itself delays a renewal by up to an hour when it rearranges its regions. */
const renewalDelayMaxMs = 2 * hourMs
/** Kubo does not count the announcements of a shorter queue, which has too few CIDs in each of the public DHT's 3,000 regions. */
const queuedMin = 10_000
/** Fewer say little about the legacy provider's pace. Kubo's own warning waits for as many. */
const legacySamplesMin = 128

export class Findability {
  readonly worker: Worker
  readonly #parts: FindabilityParts
  readonly #hasGateway: boolean
  /** Of one run of Kubo, the oldest first. Only the first is older than the grace period. */
  #samples: readonly Sample[] = []
  #section: Report['findability']

  constructor(parts: FindabilityParts, { hasGateway }: { readonly hasGateway: boolean }) {
    this.#parts = parts
    this.#hasGateway = hasGateway
    this.worker = { name: 'findability', intervalMs, isDelayed: true, work: signal => this.#poll(signal) }
  }

  /** `undefined` if nothing is known to be wrong. */
  get reportSection(): Report['findability'] {
    return this.#section
  }

  async #poll(signal: AbortSignal): Promise<void> {
    let sample: Sample | null = null
    try {
      sample = await this.#read(signal)
    } catch (error) {
      signal.throwIfAborted()
      // A busy Kubo proves nothing either way. An unreachable one is a separate problem.
      if (isFault(error, 'timeout')) return
    }
    this.#samples = sample === null ? [] : withSample(this.#samples, sample)
    const before = JSON.stringify(this.#section)
    const findings = findingsOf(this.#samples, { pinned: this.#parts.pinned(), hasGateway: this.#hasGateway })
    this.#section = Object.keys(findings).length > 0 ? findings : undefined
    if (JSON.stringify(this.#section) !== before) this.#parts.onChange()
  }

  /** `null` if Kubo does not say, or announces nothing. In the last case it is not meant to be found, so that dialling does not matter. */
  async #read(signal: AbortSignal): Promise<Sample | null> {
    const { kubo, clock } = this.#parts
    const version = await kubo.version({ maxAgeMs: intervalMs, signal })
    const stats = isAtLeast(version, '0.37.0') ? await kubo.providing.stats({ signal }) : null
    if (stats === null) return null
    const reachability = isAtLeast(version, '0.40.0') ? await kubo.providing.reachability({ signal }) : null
    return { atMs: clock.monotonicMs(), stats, reachability }
  }
}

function withSample(samples: readonly Sample[], sample: Sample): readonly Sample[] {
  const [last, { stats, atMs }] = [samples.at(-1), sample]
  const hasRestarted = last?.stats.kind !== stats.kind || (stats.kind === 'sweep' && stats.uptimeMs < atMs - last.atMs)
  if (hasRestarted) return [sample]
  const oldestNeeded = samples.findLastIndex(earlier => atMs - earlier.atMs >= graceMs)
  return [...samples.slice(Math.max(0, oldestNeeded)), sample]
}

function findingsOf(samples: readonly Sample[], { pinned, hasGateway }: { pinned: number; hasGateway: boolean }): Findings {
  const [first, last] = [samples[0], samples.at(-1)]
  if (first === undefined || last === undefined || last.atMs - first.atMs < graceMs || pinned === 0) return {}
  const sweeps = samples.flatMap(({ stats }) => (stats.kind === 'sweep' ? [stats] : []))
  const isUndialable = samples.every(({ reachability }) => reachability?.isDialable === false)
  return {
    ...(last.stats.kind === 'legacy' ? legacyFindings(last.stats, pinned) : sweepFindings(sweeps, last.atMs - first.atMs)),
    ...(isUndialable && { undialable: { hasGateway, isBehindSecondNat: last.reachability?.isBehindSecondNat ?? false } })
  }
}

function sweepFindings(sweeps: readonly SweepStats[], spanMs: number): Findings {
  if (sweeps.every(({ dht }) => dht === 'lost')) return { isCutOff: true }
  if (sweeps.every(({ dht }) => dht === 'never')) return { lacksDht: true }
  const [first, last] = [sweeps[0], sweeps.at(-1)]
  if (first === undefined || last === undefined || sweeps.some(({ dht }) => dht !== 'online')) return {}
  // Kubo stays "online" for as long as its routing table lists servers, also dead ones.
  const hadRenewalsDue = last.intervalMs > 0 && (last.regions * spanMs) / last.intervalMs >= 10 && last.scheduledCids >= 10 * last.regions
  if (hadRenewalsDue && last.announcedCids === first.announcedCids) return { isCutOff: true }
  const delayOf = ({ dueRegions, regions, intervalMs }: SweepStats) => Math.min(1, dueRegions / Math.max(1, regions)) * intervalMs
  // A backlog that shrinks is Kubo catching up after a downtime.
  const renewsLate = sweeps.every(stats => delayOf(stats) > renewalDelayMaxMs) && last.dueRegions >= first.dueRegions
  const perHour = Math.round(((last.announcedCids - first.announcedCids) * hourMs) / spanMs)
  // A busy Kubo always has a queue. It matters only if it takes more than an hour to get through it.
  const isQueueLong = sweeps.every(({ queuedCids }) => queuedCids > Math.max(perHour, queuedMin))
  return {
    ...(renewsLate && { renewalDelayMs: Math.round(delayOf(last)) }),
    ...(isQueueLong && { queue: { cids: last.queuedCids, perHour } })
  }
}

/** Each pin has at least one CID to announce, unless `Provide.Strategy` leaves out pins altogether. So this is a lower bound. */
function legacyFindings({ renewedCids, perCidMs }: LegacyStats, pinned: number): Findings {
  const legacyRunMs = Math.round(perCidMs * pinned)
  return renewedCids >= legacySamplesMin && legacyRunMs > recordLifetimeMs ? { legacyRunMs } : {}
}
