/**
 * A backup of etcd lacks what was agreed after it was made. The peers have that in their mirrors, so they write it back before they mirror a
 * restored etcd: otherwise their Kubos would drop the content of these pins. All peers do so at the same time; each row is written once.
 */
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { MissingRow } from '../../state/state-machine.ts'
import type { EtcdConnection } from './connection.ts'
import type { Keys } from './keys.ts'
import type { Step, Transaction } from './messages.ts'
import { newHead, transact } from './transactions.ts'

/** Well below the limits of etcd: 128 operations and 1.5 MiB. */
const rowsMax = 100
const bytesMax = 512 << 10

/** @returns how many rows this peer has written back @throws EtcdError */
export async function restoreMissing(
  missing: AsyncIterable<readonly MissingRow[]>,
  { etcd, keys, signal }: { readonly etcd: Pick<EtcdConnection, 'call'>; readonly keys: Keys } & Abortable
): Promise<number> {
  let count = 0
  for await (const rows of missing) {
    for (const group of groupsOf(rows)) {
      for (let left = group; left.length > 0; ) {
        const named = left.map(row => ({ row, key: keys.row(row.key) }))
        const transaction: Transaction = {
          when: named.map(({ row, key }) => ({ key, changedAt: row.changedAt })),
          steps: [newHead(keys), ...named.map(({ row, key }): Step => ({ type: 'put', key, value: row.value }))],
          otherwise: named.map(({ key }) => ({ type: 'range', key }))
        }
        const { isDone, ranges } = await transact(etcd, transaction, { signal })
        if (isDone) count += left.length
        // After a failed comparison: another peer has written some of them.
        left = isDone ? [] : left.filter(({ changedAt }, at) => (ranges[at]?.rows[0]?.changedAt ?? 0) === changedAt)
      }
    }
  }
  return count
}

function* groupsOf(rows: readonly MissingRow[]): Iterable<readonly MissingRow[]> {
  let group: MissingRow[] = []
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
