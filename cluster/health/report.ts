/**
 * What a peer reports to the others, every few seconds and soon after a change. Optional fields are absent if there is nothing to say, and
 * in reports of older versions.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { parsePeerId } from '../../src/text/codec.ts'
import { markRows } from './sent-notifications.ts'

const shape = z.object({
  name: z.string(),
  version: z.string(),
  ipfsId: z.string().nullable(),
  ipfsAddresses: z.array(z.string()),
  /** Bytes that its Kubo may still take. `null` while it is unknown. */
  freeBytes: z.number().nullable(),
  /** Why its Kubo does not answer. Empty if it does. */
  kuboError: z.string(),
  /** Why the Kubo behind its IPFS proxy does not answer, if it is another one. */
  doorError: z.string().optional(),
  /** Why its gateway does not answer. */
  gatewayError: z.string().optional(),
  /** The last error in its process that nobody has caught. Absent if there was none within an hour. */
  strayError: z.string().optional(),
  /** Why it stops. Only in the last report of a peer that cannot go on. */
  end: z.string().optional(),
  /** Free bytes on the disk of its data folder, if the disk is nearly full. */
  scarceBytes: z.number().optional(),
  /** Free bytes on the disk of its Kubo, if the disk has less room than `Datastore.StorageMax` allows. */
  kuboDiskBytes: z.number().optional(),
  /** Bytes that its Kubo may store in all (`Datastore.StorageMax`). */
  maxBytes: z.number().optional(),
  /** Version and settings of its Kubo. Absent while that does not answer. */
  kuboSetup: z
    .object({
      /** `null` if Kubo does not tell it. */
      version: z.string().nullable(),
      /** Entries of `Swarm.AddrFilters`: their number, and the first few. */
      addressFilters: z.object({ count: z.number(), named: z.array(z.string()) }).optional(),
      /** Settings that keep it from sending blocks. */
      disabledBitswap: z.array(z.string()).optional()
    })
    .optional(),
  /** Its Kubo refuses to show whether pins are whole. */
  inspectionError: z.string().optional(),
  /** Wanted pins that its Kubo once had, and does not have whole now. Absent if there are none. */
  lost: z
    .object({
      count: z.number(),
      /** Those among them with blocks that its Kubo cannot read. */
      unreadable: z.number().optional(),
      /** Those among them that no peer has whole: their number, and the first few. */
      nowhere: z.object({ count: z.number(), named: z.array(z.string()) }).optional()
    })
    .optional(),
  counts: z.object({ queued: z.number(), pinning: z.number(), failed: z.number(), unpinning: z.number(), pinned: z.number() }),
  /** Members whose Kubos have had no connection to its own Kubo for a while. */
  kubosMissed: z.array(z.string().transform(parsePeerId)).optional(),
  /** Members whose Kubos are connected to its own Kubo only through the links of the peers. */
  kubosThroughPeers: z.array(z.string()).optional(),
  /** Within this time the blocks of all its pins were checked or fetched. `null` until all were checked once. */
  inspectionAgeMs: z.number().nullable().optional(),
  /** Milliseconds since it compared its rows with all pins of its Kubo. `null` until that happened once. */
  recordsAgeMs: z.number().nullable().optional(),
  /** Its clock, in Unix milliseconds. */
  wallMs: z.number().optional(),
  /** The features of the log that it knows (`features.ts`). */
  features: z.array(z.string()).optional(),
  /** It requires invitations. Absent if the secret is enough. */
  invitesOnly: z.boolean().optional(),
  /** Its tags for placement (`informer.tags.tags`). */
  tags: z.record(z.string(), z.string()).optional(),
  /** Milliseconds since its Kubo stopped answering. Absent if it answers. */
  kuboGoneMs: z.number().optional(),
  /**
   * For each member that it cannot reach: the id, for how many milliseconds, and whether it has heard of the member since its own start.
   */
  away: z.array(z.tuple([z.string(), z.number(), z.boolean()])).optional(),
  /** Members that it reaches only through another one, each with that one. */
  relayed: z.array(z.tuple([z.string(), z.string()])).optional(),
  /** From the leader only: how copies of members that are away are restored. */
  restoring: z
    .object({
      /** Milliseconds that a member may be away. `null` if copies are not restored (`cluster.disable_repinning`). */
      delayMs: z.number().nullable(),
      /** Members that are away for longer. Their pins get copies on other members. */
      lost: z.array(z.string()),
      /** Pins that got new holders since a member was lost. */
      moved: z.number(),
      /** Pins among these whose new holders are still fetching. */
      running: z.number(),
      /** Pins that should get new holders, but that no other peer can take: their number, and the first few. */
      stuck: z.object({ count: z.number(), named: z.array(z.string()) }).optional()
    })
    .optional(),
  /** If the peers agree by etcd: what it finds at each endpoint (`EtcdMember`). A later version may know more faults. */
  etcdMembers: z
    .array(z.object({ endpoint: z.string(), version: z.string().optional(), fault: z.string().optional(), reason: z.string().optional() }))
    .optional(),
  /** Peers that it is removing from the cluster. */
  leaving: z.array(z.string()).optional(),
  /** The first CIDs that it should hold and its Kubo does not have. */
  missing: z.array(z.string()).optional(),
  /** From the leader only: pins with fewer holders than their minimum. Their number, and the first few. */
  short: z.object({ count: z.number(), named: z.array(z.string()) }).optional(),
  /** Problems that it knows, each with the time at which it began, in Unix milliseconds. */
  problems: z.array(z.tuple([z.string(), z.number()])).optional(),
  /** From peers that tell somebody of problems (`notices.ts`): what was told, and why the last notice did not arrive. */
  notices: z.object({ told: markRows, error: z.string().optional(), failedAt: z.number().optional() }).optional(),
  /** From the leader only: how many pins have too few copies. `null` while it is counting. */
  shortage: z
    .object({ ageMs: z.number(), pins: z.number(), short: z.number(), unreachable: z.number(), arriving: z.number() })
    .nullable()
    .optional(),
  /** Log index up to which it has applied. */
  applied: z.number(),
  /** Hash of its state at that index. Empty in reports of older versions. */
  stateHash: z.string().default('')
})

export type Report = z.infer<typeof shape>

export function encodeReport(report: Report): Uint8Array {
  return encode(report)
}

/** @throws Error if the bytes are no report */
export function decodeReport(payload: Uint8Array): Report {
  return shape.parse(decode(payload))
}
