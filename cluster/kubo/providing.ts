/** What Kubo says about being found: the announcements of its content in the DHT ("providing"), and whether other nodes can dial it. */
import { z } from 'zod'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Transport } from './transport.ts'

/** The default provider since Kubo 0.39. It renews the records region by region of the DHT's keyspace, spread over the interval. */
export interface SweepStats {
  readonly kind: 'sweep'
  readonly uptimeMs: number
  /** `never`: it has not reached a server of the public DHT, as in a private network. */
  readonly dht: 'online' | 'lost' | 'never'
  /** New CIDs that wait for their first announcement. */
  readonly queuedCids: number
  /** Announcements since its start, renewals included. Those in regions with only one or two CIDs are not counted. */
  readonly announcedCids: number
  /** All CIDs that it renews. */
  readonly scheduledCids: number
  readonly regions: number
  /** Regions whose renewal is due and has not begun. */
  readonly dueRegions: number
  /** Between two renewals of a region. 0 if records are not renewed. */
  readonly intervalMs: number
}

/** The provider of older Kubos, and of `Provide.DHT.SweepEnabled=false`. It renews all records in one run, and does not show its queue. */
export interface LegacyStats {
  readonly kind: 'legacy'
  readonly renewedCids: number
  /** The average time for renewing one CID. */
  readonly perCidMs: number
}

export interface Reachability {
  /** By AutoNAT, for which other nodes dial back. `null` without a verdict, as in a private network. */
  readonly isDialable: boolean | null
  /** Its router is itself behind a NAT, so that forwarding a port there does not help. */
  readonly isBehindSecondNat: boolean
}

/** Go writes durations in nanoseconds. */
const duration = z.number().transform(nanoseconds => nanoseconds / 1e6)
const sweep = z
  .object({
    connectivity: z.object({ status: z.string(), since: z.string() }),
    queues: z.object({ pending_key_provides: z.number(), pending_region_reprovides: z.number() }),
    schedule: z.object({ keys: z.number(), regions: z.number() }),
    workers: z.object({ queued_periodic: z.number() }),
    timing: z.object({ uptime: duration, reprovides_interval: duration }),
    operations: z.object({ past: z.object({ keys_provided: z.number() }) })
  })
  .transform(
    ({ connectivity: { status, since }, queues, schedule, workers, timing, operations }): SweepStats => ({
      kind: 'sweep',
      uptimeMs: timing.uptime,
      // `since` is Go's zero time until the status first changes. A Kubo that was online before its restart begins as "disconnected".
      dht: status === 'online' ? 'online' : status === 'offline' && since.startsWith('0001-') ? 'never' : 'lost',
      queuedCids: queues.pending_key_provides,
      announcedCids: operations.past.keys_provided,
      scheduledCids: schedule.keys,
      regions: schedule.regions,
      // A region that is due waits for a worker. It is in the queue only after a failure or a downtime.
      dueRegions: queues.pending_region_reprovides + workers.queued_periodic,
      intervalMs: timing.reprovides_interval
    })
  )
const legacy = z
  .object({ TotalReprovides: z.number(), AvgReprovideDuration: duration })
  .transform((stats): LegacyStats => ({ kind: 'legacy', renewedCids: stats.TotalReprovides, perCidMs: stats.AvgReprovideDuration }))
const provideStats = z.union([
  z.object({ Sweep: sweep }).transform(({ Sweep }) => Sweep),
  z.object({ Legacy: legacy }).transform(({ Legacy }) => Legacy),
  // Before Kubo 0.39.
  legacy
])

const addresses = z.array(z.string()).default([])
const autonat = z
  .object({ reachability: z.string(), nat: z.string().optional(), reachable: addresses, unreachable: addresses, unknown: addresses })
  .transform(({ reachability, nat, reachable, unreachable, unknown }): Reachability => {
    // The overall verdict is that of AutoNAT v1, the lists are those of v2. Either may be switched off.
    const isDialable = reachability === 'Public' || reachable.length > 0
    const hasFailed = reachability === 'Private' || (unreachable.length > 0 && unknown.length === 0)
    return { isDialable: isDialable || (hasFailed ? false : null), isBehindSecondNat: Boolean(nat) }
  })

/** `provide/stat` waits for Kubo's store of keys, which can take an hour while that is rebuilt. */
const callMs = 10_000

export class Providing {
  readonly #transport: Transport

  constructor(transport: Transport) {
    this.#transport = transport
  }

  /** Needs Kubo 0.37. `null` if `Provide.Enabled` is false, if Kubo runs offline, or if it refuses the command. */
  stats({ signal }: Abortable = {}): Promise<SweepStats | LegacyStats | null> {
    return this.#transport.jsonIfAllowed('provide/stat', provideStats, { ms: callMs, signal })
  }

  /** Needs Kubo 0.40. `null` if Kubo runs offline, or refuses the command. */
  reachability({ signal }: Abortable = {}): Promise<Reachability | null> {
    return this.#transport.jsonIfAllowed('swarm/addrs/autonat', autonat, { ms: callMs, signal })
  }
}
