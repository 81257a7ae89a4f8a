/** What a member answers about its own blocks and copies. Its Kubo fetches nothing for that. */
import { z } from 'zod'
import { KuboError } from '../../../src/kubo/kubo-error.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { type Abortable, AbortScope } from '../../../src/runtime/lifetime.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import type { Blocks } from '../../kubo/blocks.ts'
import { binaryCid, type Decoded, endpoint, tuple } from '../../net/endpoint.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { Pinset } from '../../state/pinset.ts'
import { isSameBytes } from '../../state/store/keys.ts'
import type { Records } from '../../tracker/records.ts'
import type { LocalBlockIndex } from './block-index.ts'
import { blockOf, type IndexRows } from './index-rows.ts'

/** `copy`: the pin with this root. `pinned`: a block of any pin, by the index. `stored`: that, or any block in Kubo. */
export type Question = (typeof questions)[number]
const questions = ['copy', 'pinned', 'stored'] as const

export const lookupCidsMax = 100

const finding = tuple({
  /** The pin that has the block. `null` if only Kubo was asked. */
  root: binaryCid.nullable(),
  /** Whether the member has all that the block links to under the codec that was asked for. */
  isDag: z.boolean(),
  /** The copy is not known to lack blocks. */
  isWhole: z.boolean()
})

export type Finding = Decoded<typeof finding>

export const lookUp = endpoint('content/lookup', {
  request: tuple({ question: z.enum(questions), cids: z.array(binaryCid).max(lookupCidsMax) }),
  response: tuple({
    /** Log index up to which the member had applied. */
    applied: z.number(),
    /** The member's index had all copies that were older than this. `null` if there is no such time. */
    lagMs: z.number().nullable(),
    /** One finding for each CID. `unsure`: the member could not find out. */
    findings: z.array(z.union([z.null(), z.literal('unsure'), finding]))
  }),
  timeoutMs: 2_000
})

export interface LookupParts {
  readonly rpc: Pick<Rpc, 'handle'>
  readonly index: Pick<LocalBlockIndex, 'read' | 'lagMs' | 'status' | 'lease'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly records: Pick<Records, 'get'>
  readonly blocks: Pick<Blocks, 'size'>
  readonly isKuboUp: () => boolean
  readonly applied: () => number
}

type Result = Finding | 'unsure' | null

/** Rows that are read for a block. Usually the first is of a pin; the second number is for blocks that many removed pins share. */
const rowLimits = [4, 256]
/** Calls of `block/stat` at a time, and the time for all of a request. */
const statsMax = 8
const statsMs = 1_000

export function serveLookups({ rpc, index, pinset, records, blocks, isKuboUp, applied }: LookupParts): void {
  lookUp.serve(rpc, async ({ question, cids }, context) => {
    // The asking member's report, which says that it needs the index, may not have arrived.
    if (question === 'pinned' && index.status === null) index.lease()
    const state = { applied: applied(), lagMs: index.status?.failed === 0 ? index.lagMs : null }
    const findings: Result[] = []
    // The CIDs are looked up one at a time: Raft's writes use the same four threads.
    for (const cid of cids) findings.push(question === 'copy' ? await copyOf(cid) : await inIndex(cid))
    return { ...state, findings: question === 'stored' ? await withStored(cids, findings, context) : findings }
  })

  async function copyOf(root: Cid): Promise<Finding | null> {
    const record = await records.get(root)
    return record?.isPinned ? { root, isDag: record.mode === 'recursive', isWhole: !record.isDamaged } : null
  }

  async function inIndex(cid: Cid): Promise<Result> {
    const result = await index.read(rows => search(rows, cid))
    return result === undefined ? 'unsure' : result
  }

  async function search(rows: IndexRows, cid: Cid): Promise<Result> {
    const { multihash, codec } = blockOf(cidBytes(cid))
    let best: Finding | null = null
    for (const limit of rowLimits) {
      const found = await rows.rowsOf(multihash, limit)
      for (const row of found) {
        const hasCodec = isSameBytes(row.codec, codec)
        if (best !== null && !hasCodec) continue
        const root = await rows.rootOf(row.id)
        const pin = root && (await pinset.get(root))
        const copy = pin && isPartOf(pin, cid) ? await copyOf(pin.cid) : null
        if (!pin || copy === null) continue
        best = { ...copy, isDag: hasCodec && copy.isDag && pin.mode === 'recursive' }
        if (best.isDag) return best
      }
      if (found.length < limit) return best
      // The rows that follow are of held copies too.
      if (limit === rowLimits.at(-1) && found.at(-1)?.label === 'held') return best
    }
    return best ?? 'unsure'
  }

  async function withStored(cids: readonly Cid[], indexed: readonly Result[], { signal }: Abortable): Promise<Result[]> {
    using limit = new AbortScope([signal], { ms: statsMs })
    const results = [...indexed]
    const open = cids.entries().filter(([at]) => indexed[at] === null || indexed[at] === 'unsure')
    for await (const batch of batches(open, statsMax))
      await Promise.all(batch.map(async ([at, cid]) => (results[at] = await inKubo(cid, limit))))
    return results
  }

  async function inKubo(cid: Cid, { signal }: Abortable): Promise<Result> {
    if (!isKuboUp()) return 'unsure'
    try {
      await blocks.size(cid, { isOffline: true, signal })
      return { root: null, isDag: false, isWhole: true }
    } catch (error) {
      return error instanceof KuboError && error.hasCommandFailed ? null : 'unsure'
    }
  }
}

/** Whether a block in a copy of `pin` is pinned. Kubo may have a recursive copy of a direct pin. */
export function isPartOf(pin: Pin, cid: Cid): boolean {
  return pin.mode === 'recursive' || isSameBytes(blockOf(cidBytes(pin.cid)).multihash, blockOf(cidBytes(cid)).multihash)
}
