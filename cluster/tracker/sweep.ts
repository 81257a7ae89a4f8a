/**
 * Compares wanted pins, rows and Kubo's pins, with little memory. First Kubo's list is written into the rows, under a new generation. Then
 * rows and wanted pins are read side by side, in the order of CID bytes. Both are as they were when the walk began, so callers must check a
 * difference again before they act on it.
 */

import type { Abortable } from '../../src/runtime/lifetime.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { Holding, Records } from './records.ts'
import type { Wanted } from './tracker-api.ts'

export interface SweepParts {
  readonly holdings: Records
  readonly wanted: (options: { after?: Cid | undefined }) => AsyncIterable<Wanted>
  /** Whether an operation owns the row of `cid`. Such rows are left alone. */
  readonly isOwned: (cid: Cid) => boolean
  readonly nowMs: () => number
  /** Whether wanted pins that Kubo already has become the cluster's, so that it may remove them later. */
  readonly takesOver: boolean
}

/**
 * The kind of a difference. `missing`: a wanted pin that Kubo does not have. `surplus`: a pin of ours that is no longer wanted. `failed`:
 * one of these that has failed since the last sweep began. `void`: a failed pin that is no longer wanted, outside of a sweep.
 */
export type Difference = 'missing' | 'failed' | 'surplus' | 'void'

export interface WalkOptions extends Abortable {
  /** Start after this CID. */
  readonly after?: Cid | null
  /** The generation of the running sweep: older rows are pins that Kubo no longer has. Without it, all rows count as correct. */
  readonly sweep?: number
  /** @returns whether to continue */
  readonly onDifference: (cid: Cid, difference: Difference) => Promise<boolean> | boolean
}

/** Rows written in one batch. */
const batchMax = 500

/**
 * Writes Kubo's list of pins into the rows, as generation `sweep`.
 *
 * @param options.isNaming also writes the names of pins into rows that have none
 * @throws ClusterError if the list is incomplete. Nothing can be concluded then
 */
export async function record(
  { holdings, isOwned, nowMs, kubo }: SweepParts & { readonly kubo: Pick<Kubo, 'pins'> },
  sweep: number,
  { isNaming = false, signal }: { readonly isNaming?: boolean } & Abortable
): Promise<void> {
  for (const mode of ['recursive', 'direct'] as const) {
    let batch: Cid[] = []
    const names = isNaming ? new Map<Cid, string>() : undefined
    const flush = async () => {
      await holdings.update(batch, (cid, now) => {
        // An operation has written the row since Kubo made the list, so the row is newer.
        if (now && now.generation > sweep) return undefined
        // The operation may end without another write. The walk would then take the old generation for a pin that Kubo no longer has.
        if (isOwned(cid)) return now && { ...now, generation: sweep }
        const isSame = now?.isPinned && now.mode === mode
        const timestamp = isSame ? now.timestamp : nowMs()
        // A damaged pin stays damaged, because Kubo lists pins even if their blocks are missing.
        const isDamaged = now?.isDamaged ?? false
        const error = isDamaged ? (now?.error ?? '') : ''
        const { version = 0, name = names?.get(cid) } = now ?? {}
        // The cluster never makes a direct pin recursive without an operation, so somebody has done that by hand.
        const isOurs = (now?.isOurs ?? false) && !(now?.isPinned && now.mode === 'direct' && mode === 'recursive')
        return { isOurs, isPinned: true, isDamaged, mode, version, generation: sweep, timestamp, error, name }
      })
      batch = []
      names?.clear()
    }
    for await (const cid of kubo.pins(mode, { names, signal })) {
      if (batch.push(cid) >= batchMax) await flush()
    }
    await flush()
  }
}

/** @returns the CID at which `onDifference` has stopped the walk, or `null` at the end */
export async function walk(parts: SweepParts, options: WalkOptions): Promise<Cid | null> {
  // Change rows together, and before acting on the differences, because the actions read the rows.
  const stepsMax = options.sweep === undefined ? 1 : batchMax
  let steps: Step[] = []
  const flush = async (): Promise<Cid | null> => {
    await settle(parts, steps)
    for (const { cid, difference } of steps) {
      if (difference && !parts.isOwned(cid) && !(await options.onDifference(cid, difference))) return cid
    }
    steps = []
    return null
  }
  for await (const step of compare(parts, options)) {
    if (steps.push(step) < stepsMax) continue
    const stop = await flush()
    if (stop !== null) return stop
  }
  return flush()
}

interface Step {
  readonly cid: Cid
  /** The new row, which is written only if the row is still as the walk saw it. */
  readonly change?: { readonly seen: Holding; readonly after: Holding | null }
  readonly difference?: Difference
}

async function* compare(parts: SweepParts, { after, sweep, signal }: WalkOptions): AsyncIterable<Step> {
  const rows = parts.holdings.all({ after: after ? cidBytes(after) : undefined })[Symbol.asyncIterator]()
  try {
    let row = await rows.next()
    for await (const pin of parts.wanted({ after: after ?? undefined })) {
      signal?.throwIfAborted()
      const name = cidBytes(pin.cid)
      for (; !row.done && Buffer.compare(row.value[0], name) < 0; row = await rows.next()) yield* unwanted(parts, row.value, sweep)
      let found: Holding | undefined
      if (!row.done && Buffer.compare(row.value[0], name) === 0) {
        found = row.value[1]
        row = await rows.next()
      }
      yield* wished(parts, pin, found, sweep)
    }
    for (; !row.done; row = await rows.next()) yield* unwanted(parts, row.value, sweep)
  } finally {
    await rows.return?.()
  }
}

function* unwanted(parts: SweepParts, [name, seen]: readonly [Uint8Array, Holding], sweep: number | undefined): Iterable<Step> {
  if (sweep !== undefined && seen.generation < sweep) yield { cid: cidFromBytes(name), change: { seen, after: null } }
  else if (seen.isOurs && seen.isPinned) yield { cid: cidFromBytes(name), difference: hasFailed(parts, seen) ? 'failed' : 'surplus' }
  else if (sweep === undefined && (hasFailed(parts, seen) || seen.version > 0)) {
    const change = { seen, after: { ...seen, version: 0, error: '' } }
    yield { cid: cidFromBytes(name), change, ...(hasFailed(parts, seen) && { difference: 'void' }) }
  }
}

function* wished(parts: SweepParts, pin: Wanted, seen: Holding | undefined, sweep: number | undefined): Iterable<Step> {
  const { cid, version } = pin
  if (parts.isOwned(cid)) return
  if (sweep !== undefined && seen?.isPinned && seen.generation < sweep) {
    yield { cid, change: { seen, after: { ...seen, isPinned: false } }, difference: 'missing' }
  } else if (seen && meets(seen, pin)) {
    return
  } else if (sweep !== undefined && seen && seen.generation === sweep && !seen.isOurs && !seen.isDamaged && hasMode(seen, pin)) {
    // Kubo already has the pin, made by hand or by another cluster. It stays if this cluster removes the pin, except with `takesOver`.
    yield { cid, change: { seen, after: { ...seen, isOurs: parts.takesOver, version } } }
  } else {
    yield { cid, difference: seen && hasFailed(parts, seen) ? 'failed' : 'missing' }
  }
}

/** Changes the rows that are still as the walk saw them. */
async function settle({ holdings, isOwned }: SweepParts, steps: readonly Step[]): Promise<void> {
  const changes = new Map(steps.flatMap(({ cid, change }) => (change ? [[cid, change] as const] : [])))
  await holdings.update([...changes.keys()], (cid, now) => {
    const change = changes.get(cid)
    if (change === undefined || now === undefined || isOwned(cid)) return undefined
    return now.generation === change.seen.generation && now.version === change.seen.version ? change.after : undefined
  })
}

/** Whether an operation has failed since the last sweep began. */
export function hasFailed({ holdings }: Pick<SweepParts, 'holdings'>, { error, generation }: Holding): boolean {
  return error !== '' && generation >= holdings.generation
}

/** Whether Kubo holds this version of the wanted pin. */
export function meets(holding: Holding, pin: Wanted): boolean {
  return hasMode(holding, pin) && !holding.isDamaged && holding.version >= pin.version
}

function hasMode({ isPinned, mode }: Holding, pin: Wanted): boolean {
  return isPinned && (mode === pin.mode || mode === 'recursive')
}
