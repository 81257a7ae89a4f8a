/**
 * The health report that a peer sends to the others, every few seconds and soon after a change. Optional fields are absent when they do not
 * apply. Some that every supported peer sends are optional too, so that the report of any release can be read, and an outdated sender
 * refused. Field names are part of the wire format. Features add fields by `report-section.ts`.
 */
import assert from 'node:assert/strict'
import { decode, encode } from 'cborg'
import { z } from 'zod'
import type { PeerId } from '../../src/types.ts'
import { swarmKind } from '../kubo/swarm-kind.ts'
import { isKuboUp, type MemberState } from './availability.ts'
import type { SectionSource } from './report-section.ts'

/** For each problem: its id, when it was last notified, when it began, whether it is over, and how often it has begun. */
export const sentRows = z.array(z.tuple([z.string(), z.number(), z.number(), z.boolean(), z.number()]))
export type SentRows = z.infer<typeof sentRows>

/** See `Transfer`. */
const transfer = z.object({
  pins: z.number(),
  pinsLeft: z.number().optional(),
  bytes: z.number(),
  bytesPerSecond: z.number().optional(),
  leftMs: z.number().optional()
})

/** A number of pins, and the first few. */
const somePins = z.object({ count: z.number(), named: z.array(z.string()) })

/** The pins that could have better holders: those that will get them, those that must stay, and those that no such holder can take. */
const spread = z.object({ moving: z.number(), staying: z.number(), blocked: somePins })
export type SpreadReport = z.infer<typeof spread>

/** See `write-watch.ts`. */
const writes = z.object({
  /** Its store does not finish a write. */
  isDiskHung: z.boolean().optional(),
  /** The shortest of its store's latest writes, if all were slow. */
  slowDiskMs: z.number().optional(),
  /** Why its writes to etcd keep failing. */
  etcdError: z.string().optional(),
  /** From the leader only: an entry that stays uncommitted, and the voters that lack it. */
  stuckEntry: z.object({ index: z.number(), lacking: z.array(z.string()) }).optional()
})
export type WritesReport = z.infer<typeof writes>

const shape = z.object({
  name: z.string(),
  version: z.string(),
  ipfsId: z.string().nullable(),
  ipfsAddresses: z.array(z.string()),
  /** Bytes that its Kubo can still store. `null` while unknown. */
  freeBytes: z.number().nullable(),
  /** The error of Kubo's heartbeat, or else of the poll for its identity and space, or empty. `isKuboUp` decides whether Kubo answers. */
  kuboError: z.string(),
  /** Why the Kubo behind its IPFS proxy is unreachable, if that is not the Kubo it pins in. */
  doorError: z.string().optional(),
  /** The last uncaught error in its process, within the past hour. */
  strayError: z.string().optional(),
  /** The fatal error that stops it. Only in its last report. */
  end: z.string().optional(),
  /** Free bytes on the disk of its data folder, if the disk is nearly full. */
  scarceBytes: z.number().optional(),
  writes: writes.optional(),
  /** Free bytes on its Kubo's disk, if that is less than `Datastore.StorageMax` allows. */
  kuboDiskBytes: z.number().optional(),
  /** Bytes that its Kubo may store in all (`Datastore.StorageMax`). */
  maxBytes: z.number().optional(),
  /** The same, or less if its disk ends sooner (`member-space.ts`). */
  totalBytes: z.number().optional(),
  /** The size of its Kubo's repository, with garbage and manual pins. With `scarcity`, the used share of that resource times `totalBytes`. */
  repoBytes: z.number().optional(),
  /** What runs out first, unless that is the bytes which Kubo counts (`disk-usage.ts`). `contentBytes` is that count. */
  scarcity: z
    .object({
      resource: z.enum(['blocks', 'inodes']),
      contentBytes: z.number(),
      isEstimate: z.boolean(),
      hasWriteFailed: z.boolean().optional()
    })
    .optional(),
  /** See `DiskReading.isSizeUnchecked`. */
  isSizeUnchecked: z.boolean().optional(),
  /** Version and settings of its Kubo. Absent while that does not answer. */
  kuboSetup: z
    .object({
      /** `null` if Kubo does not report it. */
      version: z.string().nullable(),
      /** The multiaddress at which its peer calls it, for the commands in advice. */
      api: z.string().optional(),
      /** Entries of `Swarm.AddrFilters`: their number, and the first few. */
      addressFilters: z.object({ count: z.number(), named: z.array(z.string()) }).optional(),
      /** Settings that keep it from sending blocks. */
      disabledBitswap: z.array(z.string()).optional(),
      /** The keys of the recommended tuning that its configuration lacks. */
      missingSettings: z.array(z.string()).optional(),
      /** The type of the datastore that has its blocks, unless that is flatfs. */
      blockstore: z.string().optional(),
      /** The settings that keep content safe (`safety-settings.ts`). */
      safety: z
        .object({
          /** The keys of those that the running Kubo is not known to have. */
          lacking: z.array(z.string()).readonly(),
          /** Those that its file lacks too, and why the peer cannot write them. */
          unwritten: z.object({ keys: z.array(z.string()).readonly(), reason: z.string() }).optional(),
          /** Kubo does not show its configuration. */
          isHidden: z.boolean().optional(),
          /** The peer would not notice a restart. */
          isStartHidden: z.boolean().optional()
        })
        .optional(),
      /** COMPAT(0.8.0): its peers choose the holder for a read by this. What they say in it comes from Kubo's file, so it is not read. */
      hashesOnRead: z.boolean().optional(),
      /** The settings that decide on CIDs, as far as they are set. Absent if Kubo does not show them. */
      imports: z.record(z.string(), z.union([z.string(), z.number(), z.boolean()])).optional(),
      hasDefaultStorageMax: z.boolean().optional(),
      /** It closes connections above this number (`Swarm.ConnMgr.HighWater`). */
      highWater: z.number().optional(),
      /** Its RPC API has no login, and listens on a network although its peer does not need that. */
      isRpcExposed: z.boolean().optional()
    })
    .optional(),
  /** What has kept readers outside the cluster from its Kubo's content for an hour (`findability.ts`). Absent if nothing is known to. */
  findability: z
    .object({
      /** It has lost its connection to the DHT. */
      isCutOff: z.boolean().optional(),
      /** It has never had one. */
      lacksDht: z.boolean().optional(),
      /** New CIDs that wait for their first announcement, and the pace of the last hour. */
      queue: z.object({ cids: z.number(), perHour: z.number() }).optional(),
      renewalDelayMs: z.number().optional(),
      /** The least time that the legacy provider needs for all pins. */
      legacyRunMs: z.number().optional(),
      /** `hasGateway`: the peer serves content to readers. */
      undialable: z.object({ hasGateway: z.boolean(), isBehindSecondNat: z.boolean() }).optional()
    })
    .optional(),
  /** Why its Kubo refuses the calls that scrubbing needs. */
  inspectionError: z.string().optional(),
  /** Desired pins of which its Kubo once had a complete copy, and no longer has. Absent if there are none. */
  lost: z
    .object({
      count: z.number(),
      /** Those among them with blocks that its Kubo cannot read. */
      unreadable: z.number().optional(),
      /** Those among them of which no peer has a complete copy: their number, how many of those no peer with a lower id has lost too, and the first few. */
      nowhere: z.object({ count: z.number(), share: z.number().optional(), named: z.array(z.string()) }).optional()
    })
    .optional(),
  counts: z.object({ queued: z.number(), pinning: z.number(), failed: z.number(), unpinning: z.number(), pinned: z.number() }),
  /** What it has fetched since its queue was last empty. Absent unless that is some seconds ago. */
  fetching: transfer.optional(),
  /** The unfinished copies that have taken it longest, each with the milliseconds in which blocks arrived. */
  longFetches: z.array(z.tuple([z.string(), z.number()])).optional(),
  /** The copies that its Kubo keeps only for the trash, their size, and how many have no known size. */
  held: z.object({ copies: z.number(), bytes: z.number(), unsized: z.number() }).optional(),
  /** The copies of removed pins that its Kubo keeps for new versions: their number, and one of the new versions. */
  oldVersions: z.object({ count: z.number(), awaited: z.string() }).optional(),
  /** Whether its Kubo had a `swarm.key` when it last answered. */
  kuboSwarm: swarmKind.optional(),
  /** See `SwarmGuard.isOutside`. */
  isInOtherSwarm: z.boolean().optional(),
  /** See `SwarmGuard.keyedMembers`. */
  keyedMembers: z.array(z.string()).optional(),
  /** Members whose Kubos have had no connection to its own Kubo for a while. */
  kubosMissed: z.array(z.custom<PeerId>(id => typeof id === 'string')).optional(),
  /** Members whose Kubos reach its own Kubo only through a tunnel between the peers. */
  kubosThroughPeers: z.array(z.string()).optional(),
  /** The blocks of all its pins were scrubbed or fetched within this time. `null` until the first scrub is complete. */
  inspectionAgeMs: z.number().nullable().optional(),
  /** What its running scrub has read. */
  scrubbing: transfer.optional(),
  /** Milliseconds since its last scrub ended. */
  scrubEndAgeMs: z.number().optional(),
  /** Milliseconds since it reconciled its records with all pins in its Kubo. `null` until the first time. */
  recordsAgeMs: z.number().nullable().optional(),
  /** Its clock, in Unix milliseconds. */
  wallMs: z.number().optional(),
  /** The capabilities of the peer (`peers/capabilities.ts`). */
  features: z.array(z.string()).optional(),
  /** It requires invitations. Absent if the secret is enough. */
  invitesOnly: z.boolean().optional(),
  /** Its tags for placement (`informer.tags.tags`). */
  tags: z.record(z.string(), z.string()).optional(),
  /** Milliseconds since its Kubo stopped answering. Absent if it answers. */
  kuboGoneMs: z.number().optional(),
  /** See `KuboTracker.isKuboDiskHung`. */
  isKuboDiskHung: z.boolean().optional(),
  /** Its Kubo answers, but has been unable to begin a pin for seconds. */
  isKuboBlocked: z.boolean().optional(),
  /** The cause of `isKuboBlocked` is no collection: see `PinLock.isHeldBySearch`. */
  isKuboSearching: z.boolean().optional(),
  /** See `GcGuard.isCollecting`. */
  isCollecting: z.boolean().optional(),
  /** See `KuboTracker.kuboPinError`. */
  kuboPinError: z.string().optional(),
  /** See `KuboTracker.kuboFailure`. */
  kuboFailure: z.object({ code: z.string(), text: z.string() }).optional(),
  /** For each member that it cannot reach: the id, for how many milliseconds, and whether it has had a report from it since starting. */
  away: z.array(z.tuple([z.string(), z.number(), z.boolean()])).optional(),
  /** Members that it reaches only through a relay, each with that relay. */
  relayed: z.array(z.tuple([z.string(), z.string()])).optional(),
  /** See `Network.foreignPeers`. */
  foreignPeers: z.array(z.object({ clusterId: z.string(), address: z.string(), member: z.string().optional() })).optional(),
  /** From the leader only: the progress of repinning from absent members. */
  restoring: z
    .object({
      /** How long a member may be absent before its pins move. `null` if `cluster.disable_repinning` is set. */
      delayMs: z.number().nullable(),
      /** Members that have been absent for longer. Their pins get new holders. */
      lost: z.array(z.string()),
      /** Pins that got new holders since a member was lost. */
      moved: z.number(),
      /** Pins among these whose new holders are still fetching. */
      running: z.number(),
      /** The progress of all moves. Absent unless they have gone on for some seconds. */
      moves: transfer.optional(),
      /** A repair, a drain or a balance may give out more pins, also if none is moving now. */
      hasMore: z.boolean().optional(),
      /** Some pins are known to get new holders if the absent members stay away. */
      isAnyRepinnable: z.boolean().optional(),
      /** Pins that should get new holders, but that no other peer can take: their number, and the first few. */
      stuck: somePins.optional(),
      spread: spread.optional()
    })
    .optional(),
  /** With etcd consensus: the probe result of each endpoint (`EtcdMember`). A later version may add kinds of faults. */
  etcdMembers: z
    .array(z.object({ endpoint: z.string(), version: z.string().optional(), fault: z.string().optional(), reason: z.string().optional() }))
    .optional(),
  /** Peers that it is removing from the cluster. */
  leaving: z.array(z.string()).optional(),
  /** It takes the blocks of small uploads before their pins (`pipeline/small-uploads.ts`). */
  takesOffers: z.boolean().optional(),
  /** The members that this one replaces, with the pins that keep each a member because it may have their last copy. */
  replacing: z.array(z.object({ peer: z.string(), lastCopies: somePins })).optional(),
  /** The first CIDs that it should hold and its Kubo does not have. */
  missing: z.array(z.string()).optional(),
  /** From the leader only: pins with fewer holders than their minimum. Their number, and the first few. */
  short: somePins.optional(),
  /** The ids of the problems that it sees, each with its start time in Unix milliseconds. */
  problems: z.array(z.tuple([z.string(), z.number()])).optional(),
  /** From peers that send notifications (`health/notifications/notifier.ts`): what has been sent, and why the last delivery failed. */
  notices: z
    .object({
      told: sentRows,
      /** The rows of mass removals. */
      toldRemovals: sentRows.optional(),
      error: z.string().optional(),
      failedAt: z.number().optional()
    })
    .optional(),
  /** From the leader only: how many pins have too few copies. `null` while it is counting. */
  shortage: z
    .object({
      ageMs: z.number(),
      pins: z.number(),
      short: z.number(),
      unreachable: z.number(),
      arriving: z.number(),
      lost: z.number().optional(),
      neverArrived: z.number().optional()
    })
    .nullable()
    .optional(),
  /** From the peer that counts: the pins that no member has. `failures`: how many failed pins of each member are among them. */
  withoutCopy: z
    .object({ lost: somePins, neverArrived: somePins, unreachable: somePins.optional(), failures: z.record(z.string(), z.number()) })
    .optional(),
  /** From the peer that counts: see `FaultTolerance`. */
  tolerance: z
    .object({ machines: z.number(), domains: z.array(z.object({ tag: z.string(), failures: z.number() })).readonly(), weakest: z.number() })
    .optional(),
  /** The number of its checkpoint (`copies/arrivals.ts`). */
  arrivals: z.number().optional(),
  /** Log index up to which it has applied. */
  applied: z.number(),
  /** The hash of its state at that index. */
  stateHash: z.string().default('')
})

export type Report = z.infer<typeof shape>

/** What a report, or the tracker of this peer, says about the heartbeat of Kubo. */
interface Heartbeat {
  readonly kuboError: string
  readonly kuboGoneMs?: number | null | undefined
}

/** What a report says about whether the Kubo of its peer can take a copy. */
export function kuboStateOf(
  report: Pick<Report, 'freeBytes' | 'kuboError' | 'kuboGoneMs' | 'isKuboBlocked' | 'kuboPinError'> | undefined
): Pick<MemberState, 'freeBytes' | 'kuboOutage' | 'isKuboBlocked' | 'kuboPinError'> {
  return {
    freeBytes: report?.freeBytes ?? null,
    kuboOutage: outageIn(report),
    isKuboBlocked: report?.isKuboBlocked,
    kuboPinError: report?.kuboPinError
  }
}

/** Whether the Kubo of a member passed its heartbeat when the member made this report. */
export function isKuboUpIn(report: Heartbeat | undefined): boolean {
  return isKuboUp({ isAlive: true, kuboOutage: outageIn(report) })
}

/** Without `kuboGoneMs` the error is that of the poll for free space, and pins may still work. */
function outageIn(report: Heartbeat | undefined): string | undefined {
  return report?.kuboGoneMs == null ? undefined : report.kuboError
}

export function encodeReport(report: Report): Uint8Array {
  return encode(report)
}

/** @throws Error if the bytes are no report */
export function decodeReport(payload: Uint8Array, sections: readonly SectionSource[]): Report {
  const fields: Record<string, unknown> = decode(payload)
  const report = shape.parse(fields)
  return withSections(report, sections, section =>
    fields[section.name] === undefined ? undefined : section.shape.parse(fields[section.name])
  )
}

/** Adds the sections for which `sectionValue` returns a value. */
export function withSections(
  report: Report,
  sections: readonly SectionSource[],
  sectionValue: (section: SectionSource) => unknown
): Report {
  for (const section of sections) {
    const value = sectionValue(section)
    if (value !== undefined) Reflect.set(report, section.name, value)
  }
  return report
}

/** @throws AssertionError if a section would overwrite another field */
export function assertDistinct(sections: readonly SectionSource[]): void {
  const taken = new Set(Object.keys(shape.shape))
  for (const { name } of sections) {
    assert(!taken.has(name), `the health report has two fields called ${name}`)
    taken.add(name)
  }
}
