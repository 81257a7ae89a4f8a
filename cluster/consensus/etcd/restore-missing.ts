/**
 * A backup of etcd lacks what was agreed after it was made. The peers have that in their mirrors, so they write it back before they mirror a
 * restored etcd: otherwise their Kubos would drop the content of these pins. All peers do so at the same time; each row is written once.
 */
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { WriteOp } from '../../state/store.ts'
import type { EtcdConnection } from './connection.ts'
import type { Keys } from './keys.ts'
import type { Step, Transaction } from './messages.ts'
import { newHead, transact } from './transactions.ts'

type Put = WriteOp & { readonly type: 'put' }

/** Well below the limits of etcd: 128 operations and 1.5 MiB. */
const rowsMax = 100
const bytesMax = 512 << 10

/** @returns how many rows this peer has written back @throws EtcdError */
export async function restoreMissing(
  missing: AsyncIterable<readonly Put[]>,
  { etcd, keys, signal }: { readonly etcd: Pick<EtcdConnection, 'call'>; readonly keys: Keys } & Abortable
): Promise<number> {
  let count = 0
  for await (const rows of missing) {
    for (const group of groupsOf(rows)) {
      for (let left = group; left.length > 0; ) {
        const named = left.map(row => ({ row, key: keys.row(row.key) }))
        const transaction: Transaction = {
          when: named.map(({ key }) => ({ key, changedAt: 0 })),
          steps: [newHead(keys), ...named.map(({ row, key }): Step => ({ ...row, key }))],
          otherwise: named.map(({ key }) => ({ type: 'range', key }))
        }
        const { isDone, ranges } = await transact(etcd, transaction, { signal })
        if (isDone) count += left.length
        // After a failed comparison: another peer has written some of them.
        left = isDone ? [] : left.filter((_, at) => ranges[at]?.rows.length === 0)
      }
    }
  }
  return count
}

function* groupsOf(rows: readonly Put[]): Iterable<readonly Put[]> {
  let group: Put[] = []
  let bytes = 0
  for (const row of rows) {
    const size = row.key.length + row.value.length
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
