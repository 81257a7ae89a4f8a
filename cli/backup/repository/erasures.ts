/** The erasures of a backup. The files of a snapshot never change, so each reader applies these to its pins. `erase.ts` writes them. */
import { blockCid, rawCid } from '../../../src/blocks/cids.ts'
import { inVersionOf } from '../../../src/blocks/remainder.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../src/types.ts'
import { type ErasureDocument, erasureSchema, idPattern, parseDocument } from './documents.ts'
import { inOrder } from './in-order.ts'
import { ignoring, type Target } from './target.ts'

export interface Erasure extends Pick<ErasureDocument, 'sequence' | 'snapshots'> {
  readonly erased: ReadonlySet<Cid>
  readonly replaced: ReadonlyMap<Cid, Cid | null>
}

/** @returns the erasures, the oldest first, and the ids of those whose files are damaged */
export async function readErasures(
  target: Target,
  { signal }: Abortable
): Promise<{ readonly erasures: readonly Erasure[]; readonly damaged: readonly string[] }> {
  const files = await Array.fromAsync(target.list('erasures/', { signal }))
  const ids = files.flatMap(({ name }) => (name.endsWith('.json') && idPattern.test(name.slice(0, -5)) ? name.slice(0, -5) : []))
  const read = async (id: string) => [id, await target.get(`erasures/${id}.json`, { signal }).catch(ignoring('unreadable'))] as const
  const [erasures, damaged]: [Erasure[], string[]] = [[], []]
  for await (const [id, bytes] of inOrder(ids.sort(), 8, read)) {
    const document = bytes && parseDocument(erasureSchema, bytes)
    if (document === undefined) damaged.push(id)
    else erasures.push(erasureOf(document))
  }
  return { erasures: erasures.sort((one, other) => one.sequence - other.sequence), damaged }
}

/** What the erasures have left of a pin: its own CID if they did not touch it, the CID of its remainder, or `null`. */
export function remainderAfter(
  erasures: readonly Pick<Erasure, 'erased' | 'replaced'>[],
  { cid, isDirect }: { readonly cid: Cid; readonly isDirect: boolean }
): Cid | null {
  if (erasures.length === 0) return cid
  const original = blockCid(cid)
  let [left, raw] = [original, rawCid(original)]
  for (const { erased, replaced } of erasures) {
    const replacement = isDirect ? undefined : replaced.get(left)
    if (erased.has(raw) || replacement === null) return null
    if (replacement !== undefined) [left, raw] = [replacement, rawCid(replacement)]
  }
  return left === original ? cid : inVersionOf(cid, left)
}

/** A clause for people. */
export function describeErased(remainder: Cid | null): string {
  return remainder === null ? 'it was erased from the backup' : `a part of it was erased from the backup; its remainder is ${remainder}`
}

function erasureOf({ erased, replaced, ...rest }: ErasureDocument): Erasure {
  // The texts were CIDs when they were written, and the checksum has shown them unchanged.
  return { ...rest, erased: new Set(erased as Cid[]), replaced: new Map(Object.entries(replaced) as [Cid, Cid | null][]) }
}
