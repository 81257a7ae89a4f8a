/**
 * A backup of etcd lacks what was agreed after it was made. The peers have that in their mirrors, so they write it back before they mirror a
 * restored etcd: otherwise their Kubos would drop the content of these pins. All peers do so at the same time; each row is written once.
 */
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { MissingRow } from '../../state/state-machine.ts'
import type { WriteOp } from '../../state/store/store.ts'
import type { EtcdConnection } from './connection.ts'
import type { Keys } from './keys.ts'
import type { Transaction } from './messages.ts'
import { newHead, transact } from './transactions.ts'

/** Well below the limits of etcd: 128 operations and 1.5 MiB. */
const rowsMax = 100
const bytesMax = 512 << 10

/** A write with its key in etcd, which is made only if the last change of that key still has the revision `changedAt`. */
export type GuardedWrite = WriteOp & { readonly changedAt: number }

type RestoreParts = { readonly etcd: Pick<EtcdConnection, 'call'>; readonly keys: Keys } & Abortable

/** @returns how many rows this peer has written back @throws EtcdError */
export async function restoreMissing(
  missing: AsyncIterable<readonly MissingRow[]> | Iterable<readonly MissingRow[]>,
  parts: RestoreParts
): Promise<number> {
  let count = 0
  for await (const rows of missing)
    count += await writeGuarded(
      rows.map(row => ({ ...row, key: parts.keys.row(row.key) })),
      parts
    )
  return count
}

/** @returns how many of the writes this peer has made @throws EtcdError */
export async function writeGuarded(writes: readonly GuardedWrite[], { etcd, keys, signal }: RestoreParts): Promise<number> {
  let count = 0
  for (const group of groupsOf(writes)) {
    for (let left = group; left.length > 0;) {
      const transaction: Transaction = {
        when: left.map(({ key, changedAt }) => ({ key, changedAt })),
        steps: [newHead(keys), ...left],
        otherwise: left.map(({ key }) => ({ type: 'range', key }))
      }
      const { isDone, ranges } = await transact(etcd, transaction, { signal })
      if (isDone) count += left.length
      // After a failed comparison: another peer has written some of them.
      left = isDone ? [] : left.filter(({ changedAt }, at) => (ranges[at]?.rows[0]?.changedAt ?? 0) === changedAt)
    }
  }
  return count
}

function* groupsOf(rows: readonly GuardedWrite[]): Iterable<readonly GuardedWrite[]> {
  let group: GuardedWrite[] = []
  let bytes = 0
  for (const row of rows) {
    const size = row.key.length + (row.type === 'put' ? row.value.length : 0)
    if (group.length === rowsMax || (group.length > 0 && bytes + size > bytesMax)) {
      yield group
      group = []
      bytes = 0
    }
    group.push(row)
    bytes += size
  }
  if (group.length > 0) yield group
}
