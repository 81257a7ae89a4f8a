/**
 * STORED(0.1.0): upgrades folders from before format 3. They stored the applied index beside the state, and kept the whole log, from which
 * the other markers are derived.
 */
import { uint } from '../../net/endpoint.ts'
import { key, numberKey, numberOf } from '../../state/store/keys.ts'
import { unseal } from '../../state/store/seal.ts'
import type { Rows, WriteOp } from '../../state/store/store.ts'
import { configurationBytes } from '../codec.ts'
import { appliedWrite, configurationWrite } from './marker.ts'
import { orCannotStart } from './storage.ts'

const appliedKey = key('m/applied')

/** Index of the last applied entry. @throws ClusterError `cannot_start` */
export function appliedBefore(store: Rows): Promise<number> {
  return orCannotStart(async () => {
    const value = await store.get(appliedKey)
    return value === undefined ? 0 : uint.parse(unseal(value))
  })
}

/** The rows of `marker.ts` for such a folder. @throws ClusterError `cannot_start` */
export function markersBefore(store: Rows): Promise<WriteOp[]> {
  return orCannotStart(async () => {
    const applied = await appliedBefore(store)
    const run = await lastUpTo(store, 't/', applied)
    const indexed = await lastUpTo(store, 'g/', applied)
    if (indexed === undefined) throw new Error('the members it began with are missing')
    return [
      appliedWrite({ index: applied, term: run === undefined ? 0 : uint.parse(run.value) }),
      configurationWrite(indexed.index, configurationBytes.parse(indexed.value))
    ]
  })
}

/** Deletes the old row. Write it in the same batch as the rows that replace it. */
export function withoutApplied(): WriteOp {
  return { type: 'delete', key: appliedKey }
}

async function lastUpTo(
  store: Rows,
  prefix: string,
  index: number
): Promise<{ readonly index: number; readonly value: unknown } | undefined> {
  const range = { gte: numberKey(prefix, 0), lt: numberKey(prefix, index + 1) }
  for await (const [row, value] of store.rows(range, { reverse: true, limit: 1 }))
    return { index: numberOf(prefix, row), value: unseal(value) }
  return undefined
}
