/**
 * The metrics for Prometheus, in tables from which the reference page is printed. Metrics that ipfs-cluster also has carry its names, so that
 * its dashboards and alerts work. All others begin with `flotilla_`. The metrics `ipfscluster_blocks_…` are missing: Kubo makes the blocks of
 * an upload, and does not report their number.
 *
 * @see https://prometheus.io/docs/practices/naming/
 */

import { Counter, Gauge, Registry } from '@prometheus-io/client'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import type { ConsensusObserver } from '../../src/api/consensus-observer.ts'
import type { Publication } from '../../src/api/followers.ts'
import { problemCodes, severities } from '../../src/problem-codes.ts'
import type { Overview, Shortage } from '../../src/types.ts'
import { GatewayMetrics } from './gateway.ts'
import { registerInternals, registerSampled } from './internals.ts'

export interface MetricsParts {
  readonly api: Pick<ClusterApi, 'overview' | 'shortage' | 'publications'>
  /** Pins that this peer has requested from its Kubo since it started, and requests that failed. */
  readonly pinRequests: () => PinRequests
  /** Blocks that this peer has replaced in its Kubo since it started. */
  readonly repairedBlocks: () => number
  /** For {@link copiedBytesCounter}. A way whose number is unknown is left out. */
  readonly copiedBytes: () => Promise<Readonly<Record<string, number | undefined>>>
  /** Number of removals in the trash. */
  readonly trashSize: () => number
  readonly observeConsensus: (observer: ConsensusObserver) => void
}

interface PinRequests {
  readonly asked: number
  readonly failed: number
}

interface Metric {
  readonly help: string
  readonly unit: string
}

interface GaugeRow extends Metric {
  /** Without a result the sample is left out. */
  readonly read: (overview: Overview, shortage: Shortage | null, trashSize: number) => number | undefined
}

/** Current values. */
export const gauges: Readonly<Record<string, GaugeRow>> = {
  ipfscluster_pins: { unit: 'pins', help: 'Pins of the cluster', read: ({ pins }) => pins },
  ipfscluster_pins_ipfs_pins: ownPinsGauge('pinned', 'Pins of the cluster that the Kubo of this peer has'),
  ipfscluster_pins_pin_queued: ownPinsGauge('queued', 'Pins that wait until the Kubo of this peer can fetch them'),
  ipfscluster_pins_pinning: ownPinsGauge('pinning', 'Pins that the Kubo of this peer is fetching'),
  ipfscluster_pins_pin_error: ownPinsGauge('failed', 'Pins that have failed on this peer, and are tried again later'),
  ipfscluster_informer_disk: {
    unit: 'bytes',
    help: 'Bytes that the Kubo of this peer can still store; absent while this is unknown',
    // 0 would mean a full disk.
    read: overview => own(overview)?.freeBytes ?? undefined
  },
  flotilla_kubo_used_bytes: {
    unit: 'bytes',
    help: 'Space that the Kubo of this peer uses, with garbage; absent while this is unknown',
    read: overview => own(overview)?.usedBytes
  },
  flotilla_kubo_total_bytes: {
    unit: 'bytes',
    help: 'Space that the Kubo of this peer may use; absent while this is unknown',
    read: overview => own(overview)?.totalBytes
  },
  flotilla_capacity_fit_bytes: {
    unit: 'bytes',
    help: 'New content that fits with the default number of copies; absent while this is unknown',
    read: ({ capacity }) => capacity?.fitBytes
  },
  flotilla_capacity_missing_bytes: {
    unit: 'bytes',
    help: 'Space that the others lack to replace one machine; absent if unknown, or if no pin could move',
    read: ({ capacity }) => capacity?.missingBytes
  },
  flotilla_has_leader: { unit: '0 or 1', help: 'Whether this peer knows a leader', read: ({ leader }) => Number(leader !== null) },
  flotilla_is_leader: { unit: '0 or 1', help: 'Whether this peer leads', read: ({ leader, answeredBy }) => Number(leader === answeredBy) },
  flotilla_pins_short: {
    unit: 'pins',
    help: 'Pins with fewer reachable copies than requested; absent while they are being counted',
    read: (_, shortage) => shortage?.short
  },
  flotilla_pins_unreachable: {
    unit: 'pins',
    help: 'Pins that had a copy, or may have one, but have no reachable copy now; absent while they are being counted',
    read: (_, shortage) => shortage?.unreachable
  },
  flotilla_trash_removals: {
    unit: 'removals',
    help: 'Removals in the trash',
    read: (_overview, _shortage, trashSize) => trashSize
  },
  flotilla_mass_removed_requests: {
    unit: 'requests',
    help: 'Requests in current mass-removal problems that are neither restored nor purged',
    read: ({ problemDetails = [] }) =>
      problemDetails.reduce((sum, { code, figures }) => sum + (code === 'mass-removal' ? (figures.requests ?? 0) : 0), 0)
  },
  flotilla_backup_age_seconds: {
    unit: 'seconds',
    help: 'Time since the last complete backup of the whole cluster began; absent if there was none',
    read: ({ backup }) => (backup?.ageMs == null ? undefined : Math.round(backup.ageMs / 1_000))
  },
  flotilla_pins_held: {
    unit: 'pins',
    help: 'Removed pins of the cluster whose content the Kubos keep for flotilla.unpin_delay',
    read: ({ held }) => held?.pins ?? 0
  },
  flotilla_held_bytes: {
    unit: 'bytes',
    help: 'Size of the held pins in the Kubo of this peer, at most',
    read: overview => own(overview)?.heldBytes ?? 0
  }
}

/** Problems of the cluster, as this peer sees them. */
export const problemGauge = {
  name: 'flotilla_problems',
  unit: 'problems',
  help: 'Problems of the cluster by the label code, as this peer sees them; 0 if there are none of a kind'
} as const

/**
 * One sample for each present problem, so that an alert can name the peer. Its severity is a label, because the same problem may need a person
 * or not. Its age is the same on all peers, so an alert needs no `for`, and does not begin anew if the severity changes.
 */
export const problemAges = {
  name: 'flotilla_problem_age_seconds',
  unit: 'seconds',
  help: 'How long each present problem has lasted, by the labels code, severity and peer',
  labels: ['code', 'severity', 'peer']
} as const

interface PublicationRow extends Metric {
  /** Without a result the sample is left out. */
  readonly read: (publication: Publication) => number | undefined
}

/** What followers hold of the published pinsets, by the label `pinset`. There are no samples if nothing is published. */
export const publicationGauges: Readonly<Record<string, PublicationRow>> = {
  flotilla_followers: {
    unit: 'followers',
    help: 'Followers that recently passed a block check, by the label pinset',
    read: ({ copies }) => (copies.isSettling ? undefined : copies.proven)
  },
  flotilla_followers_pins_alone: {
    unit: 'pins',
    help: 'Published pins that no follower has, by the label pinset',
    read: ({ copies }) => (copies.isSettling ? undefined : copies.alone)
  },
  flotilla_followers_report_age_seconds: {
    unit: 'seconds',
    help: 'Time since the last report of a follower, by the label pinset',
    read: ({ copies: { reportedAt } }) => (reportedAt === null ? undefined : Math.max(0, Math.round((Date.now() - reportedAt) / 1_000)))
  }
}

/** Below Prometheus's default scrape timeout of ten seconds. */
const publicationsTimeoutMs = 5_000

/** Calls of this peer to its Kubo since the start. */
export const pinCounters: Readonly<
  Record<string, Metric & { readonly read: (counts: PinRequests & { readonly repaired: number }) => number }>
> = {
  ipfscluster_pins_pin_add: { unit: 'calls', help: 'Calls of this peer that asked its Kubo for a pin', read: ({ asked }) => asked },
  ipfscluster_pins_pin_add_errors: { unit: 'calls', help: 'Calls of this peer for a pin that failed', read: ({ failed }) => failed },
  flotilla_repaired_blocks_total: {
    unit: 'blocks',
    help: 'Corrupt or missing blocks that this peer has replaced in its Kubo. If it keeps growing, check the disk',
    read: ({ repaired }) => repaired
  }
}

export const copiedBytesCounter = {
  name: 'flotilla_copied_bytes_total',
  unit: 'bytes',
  help: 'Bytes of blocks that have come to the Kubo of this peer from other nodes',
  labels: {
    way:
      'pipeline; offer, for a small upload; stream, for a prefetch; overdue, for blocks that Bitswap did not bring; ' +
      'or bitswap, as counted by Kubo since its start'
  }
} as const

const ports = ['rest', 'kubo', 'pinsvc', 'gateway'] as const

/** Calls of clients since the start. Each label has a description of its values. */
export const clientCounters = {
  flotilla_unreplicated_pinning_calls_total: {
    unit: 'calls',
    help: 'Calls through the IPFS proxy that would pin on one Kubo only, because flotilla does not know their command',
    // Only commands from Kubo's list get here, so there are few values.
    labels: { command: 'the command, such as pin/new', fate: 'always refused' }
  },
  flotilla_refused_secrets_total: {
    unit: 'calls',
    help: 'Calls with a wrong password or token',
    labels: { door: `the port: ${ports.join(', ')}` }
  }
} as const satisfies Readonly<Record<string, Metric & { readonly labels: Readonly<Record<string, string>> }>>

export class Metrics {
  readonly #registry = new Registry()
  readonly #api: MetricsParts['api']
  readonly #trashSize: MetricsParts['trashSize']
  readonly #gauges: readonly (readonly [Gauge, GaugeRow['read']])[]
  readonly #publications: readonly (readonly [Gauge<'pinset'>, PublicationRow['read']])[]
  readonly #problems: Gauge<'code'>
  readonly #problemAges: Gauge<(typeof problemAges.labels)[number]>
  readonly #unreplicated: Counter<'command' | 'fate'>
  readonly #refusedSecrets: Counter<'door'>
  #gateway: GatewayMetrics | undefined

  constructor({ api, pinRequests, repairedBlocks, copiedBytes, trashSize, observeConsensus }: MetricsParts) {
    observeConsensus(registerInternals(this.#registry))
    const registers = [this.#registry]
    this.#api = api
    this.#trashSize = trashSize
    this.#gauges = Object.entries(gauges).map(([name, { help, read }]) => [new Gauge({ name, help, registers }), read])
    const labelNames = ['pinset'] as const
    this.#publications = Object.entries(publicationGauges).map(([name, row]) => [
      new Gauge({ name, help: row.help, labelNames, registers }),
      row.read
    ])
    this.#problems = new Gauge({ name: problemGauge.name, help: problemGauge.help, labelNames: ['code'], registers })
    this.#problemAges = new Gauge({ name: problemAges.name, help: problemAges.help, labelNames: problemAges.labels, registers })
    const counter = (name: keyof typeof clientCounters) => {
      const { help, labels } = clientCounters[name]
      return new Counter({ name, help, labelNames: Object.keys(labels), registers })
    }
    this.#unreplicated = counter('flotilla_unreplicated_pinning_calls_total')
    this.#refusedSecrets = counter('flotilla_refused_secrets_total')
    for (const port of ports) this.#refusedSecrets.inc({ door: port }, 0)
    registerSampled(this.#registry, copiedBytesCounter.name, {
      ...copiedBytesCounter,
      kind: 'counter',
      read: async () =>
        Object.entries(await copiedBytes()).flatMap(([way, bytes]) => (bytes === undefined ? [] : [[{ way }, bytes] as const]))
    })
    const counts = () => ({ ...pinRequests(), repaired: repairedBlocks() })
    for (const [name, { help, read }] of Object.entries(pinCounters))
      registerSampled(this.#registry, name, { kind: 'counter', help, labels: {}, read: () => [[{}, read(counts())]] })
  }

  /** A client used a command that the IPFS proxy cannot replicate. */
  countUnreplicated(command: string): void {
    this.#unreplicated.inc({ command, fate: 'refused' })
  }

  /** A client sent a wrong password or token. */
  countRefusedSecret(port: (typeof ports)[number]): void {
    this.#refusedSecrets.inc({ door: port })
  }

  /** Adds the metrics of the gateway. */
  ofGateway(): GatewayMetrics {
    this.#gateway ??= new GatewayMetrics(this.#registry)
    return this.#gateway
  }

  get contentType(): string {
    return this.#registry.contentType
  }

  /** The metrics in the text format of Prometheus. */
  async text(): Promise<string> {
    const [overview, shortage, publications] = await Promise.all([
      this.#api.overview(),
      this.#api.shortage(),
      // The other metrics do not wait for a slow Kubo.
      this.#api.publications({ signal: AbortSignal.timeout(publicationsTimeoutMs) }).catch(() => [])
    ])
    for (const [gauge, read] of this.#publications) {
      gauge.reset()
      for (const publication of publications) {
        const value = read(publication)
        if (value !== undefined) gauge.set({ pinset: publication.name }, value)
      }
    }
    for (const [gauge, read] of this.#gauges) {
      const value = read(overview, shortage, this.#trashSize())
      if (value === undefined) gauge.remove()
      else gauge.set(value)
    }
    const { problemDetails = [] } = overview
    for (const code of problemCodes) this.#problems.set({ code }, problemDetails.filter(problem => problem.code === code).length)
    this.#problemAges.reset()
    // The oldest last: it counts if several problems have the same labels.
    for (const { code, urgency, peers, since } of problemDetails.toSorted((a, b) => b.since - a.since)) {
      const names = peers.map(id => overview.peers.find(peer => peer.id === id)?.name || id)
      const labels = { code, severity: severities[urgency], peer: names.toSorted().join(', ') }
      this.#problemAges.set(labels, Math.max(0, Math.round((Date.now() - since) / 1_000)))
    }
    this.#gateway?.refresh()
    return this.#registry.metrics()
  }
}

function ownPinsGauge(count: 'pinned' | 'queued' | 'pinning' | 'failed', help: string): GaugeRow {
  return { unit: 'pins', help, read: overview => own(overview)?.[count] ?? 0 }
}

/** What this peer has reported of itself. */
function own({ peers, answeredBy }: Overview): Overview['peers'][number] | undefined {
  return peers.find(({ id }) => id === answeredBy)
}
