/** The JSON files of a backup. Each has a checksum, so that a flipped byte is never read as another value. */
import { hash, randomBytes } from 'node:crypto'
import * as z from 'zod'
import { tryParse } from '../../../src/errors.ts'

const count = z.int().nonnegative()

/** What a run has seen of the target. Its word counts only while that is still true. */
const viewSchema = z.object({
  /** The losses that it has taken into account. */
  knows: z.array(z.string()),
  /** So many packs that were not retired had names up to `last`. This reveals a pack that has vanished together with its index. */
  packs: z.object({ count, last: z.string() })
})

/** `snapshots/ID/started.json`: written when a create begins. */
export const startSchema = z.object({
  /** RFC 3339, by the clock of the machine that ran the command. */
  time: z.iso.datetime(),
  /** One more than the highest in the target. It orders snapshots, because a clock may be wrong. */
  sequence: count,
  cluster: z.string(),
  /** As in the saved state, and empty without one. A cluster that is set up again may have the same id, but has another first origin. */
  origins: z.array(z.string()).default([]),
  /** Empty for all pins. */
  prefix: z.string()
})

/** What a run passes on to the next one of its series, so that it outlasts the snapshots that showed it. See `drops.ts`. */
const trendSchema = z.object({
  /** The run with the most pins since the last large drop. */
  peak: z.object({ sequence: count, pins: count }),
  /** By how many pins expiry has lowered the total since the peak. STORED(0.7.0): its manifests lack this field. */
  expiredPins: count.optional(),
  /** The snapshots from before a large drop, by id, each with the number of pins that went. */
  drops: z.record(z.string(), count)
})

/** `snapshots/ID/snapshot.json`: written last. */
export const manifestSchema = startSchema.extend({
  pins: count,
  missingPins: count,
  /** Pins whose content the cluster never had. They count in `pins`, but not in `missingPins`. */
  neverHadPins: count.default(0),
  /** STORED(0.3.0): its manifests have no trend. */
  trend: trendSchema.optional(),
  isComplete: z.boolean(),
  /** No majority has confirmed that the state was current. Such a snapshot is never complete, which is what earlier releases go by. */
  isUnconfirmed: z.boolean().optional(),
  /** The position of the saved pins in the log of the cluster. STORED(0.6.0): its manifests lack this field. */
  logIndex: count.optional(),
  /** As in the saved state. */
  continues: z.array(z.string()).default([]),
  /** The private keys of names and published pinsets. `none`: there were none, or the state was not saved. */
  keys: z.enum(['saved', 'left_out', 'none']).default('none'),
  /** What the operator has chosen to leave out. `state` includes the keys. STORED(0.8.0): its manifests lack this field. */
  waived: z.enum(['keys', 'state']).optional(),
  /** What this run has added. */
  written: z.object({ blocks: count, bytes: count }),
  /** The SHA-256 of each file of each part. */
  parts: z.record(z.string().regex(/^[a-z]+$/), z.array(z.string())),
  ...viewSchema.shape,
  /** Belongs to the command that wrote the snapshot. */
  details: z.unknown()
})

/** `records/ID.json`: what a prune is going to delete, or what a check has found. */
export const recordSchema = z.object({
  sequence: count,
  /** Snapshots that were made or verified without knowing this record may lack something. */
  isLoss: z.boolean(),
  ...viewSchema.shape,
  /** Packs that may be deleted at any time. */
  retired: z.array(z.string()),
  /** Ranges of bytes, by pack. An empty list voids earlier ones: the pack was put back from another copy, and is intact. */
  damaged: z.record(z.string(), z.array(z.tuple([count, count]).readonly()).readonly()),
  /** By snapshot: the number of its saved pins that lack a block. */
  verdicts: z.record(z.string(), z.union([count, z.literal('unreadable')]))
})

/** `erasures/ID.json`: blocks that were taken out of existing snapshots on purpose. CIDs are in version 1. */
export const erasureSchema = z.object({
  sequence: count,
  /** The erased blocks, as raw CIDs, which stand for every codec. */
  erased: z.array(z.string()),
  /** For each block above an erased one, the block that stands in its place in the remainder. `null` if there is none. */
  replaced: z.record(z.string(), z.string().nullable()),
  /** The snapshots to which it applies, each with the number of its pins that this or an earlier erasure has changed. */
  snapshots: z.record(z.string(), count)
})

export type ErasureDocument = z.infer<typeof erasureSchema>
export type Trend = z.infer<typeof trendSchema>
export type View = z.infer<typeof viewSchema>
export type Start = z.infer<typeof startSchema>
export type Manifest = z.infer<typeof manifestSchema>
export type BackupRecord = z.infer<typeof recordSchema>
export type Verdict = BackupRecord['verdicts'][string]

export function documentBytes(document: Start | Manifest | BackupRecord | ErasureDocument): Buffer {
  return Buffer.from(`${JSON.stringify({ ...document, sha256: hash('sha256', JSON.stringify(document)) })}\n`)
}

/** @returns `undefined` if the file is damaged */
export function parseDocument<T>(schema: z.ZodType<T>, bytes: Buffer): T | undefined {
  return tryParse(() => {
    const { sha256, ...document } = JSON.parse(bytes.toString())
    return sha256 === hash('sha256', JSON.stringify(document)) ? schema.parse(document) : undefined
  })
}

export const idPattern = /^\d{8}T\d{6}Z-[\da-f]{8}$/

/** `20270511T101741Z-3fa9c2d1`: names a snapshot or a record, and the packs of the run that wrote it. */
export function newId(wallMs: number): string {
  return `${new Date(wallMs).toISOString().replace(/[-:]|\.\d+/g, '')}-${randomBytes(4).toString('hex')}`
}
