/**
 * Log entries that no peer could read, and the pins that they would have changed, for the administrator. They are part of the state, so a
 * peer that gets a snapshot knows them too. An entry is resolved once each of its pins was changed by a later entry.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { numberKey, numberOf, prefixRange } from '../store/keys.ts'
import type { Rows, WriteOp } from '../store/store.ts'

export interface SkippedEntry {
  readonly index: number
  /** The reason in a few words. */
  readonly cause: string
  /** Pins that it would have changed, if they could be read, without those that were changed since. */
  readonly cids: ReadonlySet<Cid>
}

const prefix = 'u/'
const shape = z.tuple([z.string(), z.array(z.custom<Uint8Array>(value => value instanceof Uint8Array))])
/** Limits on the remembered entries, of which the oldest are dropped, and on the pins of one. An entry of an import has 125 at most. */
const entriesMax = 100
const cidsMax = 200

/** All skipped entries, the oldest first. */
export async function readSkipped(rows: Rows): Promise<SkippedEntry[]> {
  return Array.fromAsync(rows.rows(prefixRange(prefix)), ([row, value]) => {
    const [cause, cids] = shape.parse(decode(value))
    return { index: numberOf(prefix, row), cause, cids: new Set(cids.map(cidFromBytes)) }
  })
}

/**
 * The entries after a batch of operations. Each is processed by itself, so the result does not depend on how the log was batched.
 *
 * @param before returned as it is if nothing changes
 * @param skipped by this batch
 * @param changes made by this batch
 */
export function skippedAfter(
  before: readonly SkippedEntry[],
  skipped: readonly SkippedEntry[],
  changes: readonly { readonly index: number; readonly cid: Cid }[]
): readonly SkippedEntry[] {
  if (skipped.length === 0 && (before.length === 0 || !changes.some(({ cid }) => before.some(({ cids }) => cids.has(cid))))) return before
  let entries = before
  const steps = [...skipped, ...changes].sort((a, b) => a.index - b.index)
  for (const step of steps) {
    if ('cid' in step) entries = entries.flatMap(entry => without(entry, step.cid))
    else entries = [...entries, { ...step, cids: new Set([...step.cids].slice(0, cidsMax)) }].slice(-entriesMax)
  }
  return entries
}

function without(entry: SkippedEntry, cid: Cid): SkippedEntry[] {
  if (!entry.cids.has(cid)) return [entry]
  const cids = new Set([...entry.cids].filter(other => other !== cid))
  return cids.size === 0 ? [] : [{ ...entry, cids }]
}

/** The rows that turn `before` into `after`. */
export function writeSkipped(before: readonly SkippedEntry[], after: readonly SkippedEntry[]): WriteOp[] {
  if (before === after) return []
  const gone = before.filter(({ index }) => !after.some(entry => entry.index === index))
  return [
    ...gone.map(({ index }): WriteOp => ({ type: 'delete', key: numberKey(prefix, index) })),
    ...after
      .filter(entry => !before.includes(entry))
      .map(
        ({ index, cause, cids }): WriteOp => ({
          type: 'put',
          key: numberKey(prefix, index),
          value: encode([cause, [...cids].map(cidBytes)])
        })
      )
  ]
}

const listedMax = 3

/** A sentence that says what happened and what to do. */
export function describeSkipped({ index, cause, cids }: SkippedEntry): string {
  const summary = `Entry ${index} of the log cannot be read, so every peer has skipped it (${cause})`
  if (cids.size === 0) return `${summary}. What it should have changed is not known. The call that asked for it has failed.`
  const listed = [...cids].slice(0, listedMax).join(', ')
  const more = cids.size > listedMax ? ` and ${cids.size - listedMax} more` : ''
  const them = cids.size === 1 ? 'it' : 'them'
  return `${summary}. It did not change ${listed}${more}: pin or import ${them} again, then unpin what is not wanted.`
}
