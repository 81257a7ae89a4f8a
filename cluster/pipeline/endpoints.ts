/** The calls of a pipeline. They carry only CIDs: blocks go over the carrier. */
import { z } from 'zod'
import type { PeerId } from '../../src/types.ts'
import { binaryCid, type Decoded, empty, endpoint, typed } from '../net/endpoint.ts'

export const batchBlocksMax = 256
/** The roots of one upload that a pipeline remembers. */
export const rootsMax = 1_000

const copied = z.object({
  /** The blocks of the batch that the receiver has now, and their bytes. */
  blocks: z.number(),
  bytes: z.number(),
  /** Those bytes that it has had to fetch. */
  fetchedBytes: z.number(),
  hasSenderFailed: z.boolean(),
  /** COMPAT(0.8.0): its peers require the time that the receiver took, from which they calculate the round trip. */
  tookMs: z.number()
})

export type Copied = Decoded<typeof copied>

const pipeline = z.string().max(100)

const batch = z.object({
  pipeline,
  from: typed<PeerId>(z.string()),
  cids: z.array(binaryCid).max(batchBlocksMax),
  /** The pin for which the receiver follows the pipeline. */
  root: binaryCid.optional()
})

export type BatchRequest = Decoded<typeof batch>

/** The receiver fetches those of the blocks that it lacks from the member `from`. The reads and writes have their own time limits. */
export const copyBatch = endpoint('pipeline/copy', { request: batch, response: copied, timeoutMs: null })

/** See `LinkProbe.hasSpareRate`, for the link from the caller. */
export const measureLink = endpoint('pipeline/link', { request: empty, response: z.boolean(), timeoutMs: 10_000 })

/** Tells a receiver that the caller's pipeline brings the blocks of this root. */
export const announceRoot = endpoint('pipeline/root', { request: binaryCid, response: empty, timeoutMs: 5_000 })

/**
 * The heartbeat of an upload, and its end. A receiver learns from it that its blocks still await their pins, and which pins those are. It
 * goes on after the pipeline has ended, because the blocks stay.
 */
export const reportUpload = endpoint('pipeline/upload', {
  request: z.object({ pipeline, roots: z.array(binaryCid).max(rootsMax), isOpen: z.boolean() }),
  response: empty,
  timeoutMs: 5_000
})

/** How sure a member is that it has all of a pin, in ascending order. `sending`: it runs a pipeline for it. */
export const supplies = ['none', 'likely', 'pinned', 'sending'] as const
export type Supply = (typeof supplies)[number]

export const askSupply = endpoint('pipeline/supply', { request: binaryCid, response: z.enum(supplies), timeoutMs: 2_000 })

/**
 * A long poll by which a holder joins the pipeline of a root, and stays in it. It returns what the holder has got so far, or `null` if no
 * more will come. With `mayStart`, the member starts a pipeline from its own Kubo if it runs none.
 */
export const followRoot = endpoint('pipeline/follow', {
  request: z.object({ root: binaryCid, mayStart: z.boolean() }),
  response: z.object({ nodes: z.number(), bytes: z.number() }).nullable(),
  timeoutMs: 5_000
})
