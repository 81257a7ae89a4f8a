/** The metrics of a peer's own machinery: consensus, its process and its background workers. */
import { Counter, Gauge, Histogram, type Registry } from '@prometheus-io/client'
import type { ConsensusObserver } from '../../src/api/consensus-observer.ts'
import { type WorkerTotals, workerTotals } from '../../src/runtime/worker.ts'

interface Row {
  readonly kind: 'counter' | 'gauge' | 'histogram'
  readonly help: string
  readonly labels: Readonly<Record<string, string>>
}

type Samples = readonly (readonly [labels: Record<string, string>, value: number])[]

interface SampledRow extends Row {
  readonly read: () => Samples | Promise<Samples>
}

const consensusMetrics = {
  flotilla_leader_changes_total: { kind: 'counter', help: 'Elections whose winner this peer has seen', labels: {} },
  flotilla_commit_seconds: {
    kind: 'histogram',
    help: 'Time until a change that this peer proposed was agreed and applied here',
    labels: {}
  },
  flotilla_commit_failures_total: { kind: 'counter', help: 'Changes that this peer proposed, and that ended with an error', labels: {} }
} as const satisfies Readonly<Record<string, Row>>

/** The default metrics of the Prometheus client have the same names, but would wake an idle peer a hundred times a second. */
const sampledMetrics: Readonly<Record<string, SampledRow>> = {
  process_cpu_seconds_total: ofProcess('counter', 'User and system CPU time', () => {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1e6
  }),
  process_resident_memory_bytes: ofProcess('gauge', 'Resident memory', () => process.memoryUsage.rss()),
  process_start_time_seconds: ofProcess('gauge', 'Unix time at which the process started', () =>
    Math.round(performance.timeOrigin / 1_000)
  ),
  nodejs_heap_size_used_bytes: ofProcess('gauge', 'Memory of JavaScript objects', () => process.memoryUsage().heapUsed),
  flotilla_event_loop_active_seconds_total: ofProcess(
    'counter',
    'Time in which the main thread was busy. A rate near 1 means that the peer is saturated',
    () => performance.eventLoopUtilization().active / 1_000
  ),
  flotilla_worker_runs_total: ofWorkers('Runs that a background worker has begun', ({ runs }) => runs),
  flotilla_worker_errors_total: ofWorkers('Errors after which a background worker was restarted', ({ errors }) => errors),
  flotilla_worker_seconds_total: ofWorkers('Duration of the completed runs of a background worker', ({ elapsedMs }) => elapsedMs / 1_000)
}

export const internalMetrics: Readonly<Record<string, Row>> = { ...consensusMetrics, ...sampledMetrics }

const commitBuckets = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]

export function registerInternals(registry: Registry): ConsensusObserver {
  const registers = [registry]
  for (const [name, row] of Object.entries(sampledMetrics)) registerSampled(registry, name, row)
  const optionsOf = (name: keyof typeof consensusMetrics) => ({ name, help: consensusMetrics[name].help, registers })
  const leaderChanges = new Counter(optionsOf('flotilla_leader_changes_total'))
  const commits = new Histogram({ ...optionsOf('flotilla_commit_seconds'), buckets: commitBuckets })
  const failures = new Counter(optionsOf('flotilla_commit_failures_total'))
  return {
    onProposal: (outcome, elapsedMs) => (outcome === 'committed' ? commits.observe(elapsedMs / 1_000) : failures.inc()),
    onNewLeader: () => leaderChanges.inc()
  }
}

/** For totals that are counted elsewhere, and read at each scrape. A counter can only be increased, so it is reset first. */
export function registerSampled(registry: Registry, name: string, { kind, help, labels, read }: SampledRow): void {
  const collect = async (): Promise<void> => {
    const samples = await read()
    metric.reset()
    for (const [values, total] of samples) metric.inc(values, total)
  }
  const options = { name, help, labelNames: Object.keys(labels), registers: [registry], collect }
  const metric = kind === 'gauge' ? new Gauge(options) : new Counter(options)
}

function ofProcess(kind: Row['kind'], help: string, read: () => number): SampledRow {
  return { kind, help, labels: {}, read: () => [[{}, read()]] }
}

function ofWorkers(help: string, read: (totals: WorkerTotals) => number): SampledRow {
  const labels = { worker: 'its name, as in the log' }
  return { kind: 'counter', help, labels, read: () => [...workerTotals].map(([worker, totals]) => [{ worker }, read(totals)]) }
}
