/** What the cluster knows of its backups, and of restores into it: one row, changed by compare-and-set. Times are Unix milliseconds. */
import { z } from 'zod'
import type { SavedKind } from '../../../src/api/backup.ts'
import type { BackupStatus } from '../../../src/types.ts'
import { singleRowTable } from '../../state/tables/single-row-table.ts'

export interface AgreedBackups {
  /** Counts the changes of the row. A change is applied only if it has the next number. */
  readonly revision: number
  /**
   * Random, and in every saved state. The id of the cluster would not do: a forced recovery changes it, and a cluster that is set up again
   * with the same `init_peerset` has the same one.
   */
  readonly origin: string
  /** The longest time between two backups, and when it was set. `withinMs: null`: none is expected. `null`: the default. */
  readonly expected: { readonly withinMs: number | null; readonly since: number } | null
  readonly completeAt: BackupStatus['completeAt']
  readonly last: BackupStatus['last']
  /** The restores into this cluster, the oldest first. */
  readonly restores: readonly Restore[]
  /** When a published pinset was last restored, and the least sequence number of lists from then on. */
  readonly lists: { readonly restoredAt: number; readonly sequence: number } | null
}

/** The items of one kind, under a prefix and made until a time, were restored. If the cluster lacks one of them, it was removed since. */
export interface Restore {
  readonly origins: readonly string[]
  readonly kind: SavedKind
  readonly prefix: string
  readonly until: number
  /** Whether this entry stands for the entries of too many prefixes, so an item may also never have been restored. */
  readonly isMerged: boolean
}

export const originsMax = 16
export const restoresMax = 1_000

export const backupTable = singleRowTable<AgreedBackups>({
  name: 'backups',
  isInBackup: false,
  afterEtcdRestore: 'roll back',
  operationType: 18,
  prefix: 'B/',
  requirement: 'the record of a backup needs whole numbers and times',
  fieldsOf: fieldsOfBackups,
  read: backupsOfFields
})

/** A kind is stored as its position in this list, so the order must not change. */
const kinds = ['token', 'deny_rule', 'list', 'name'] as const satisfies readonly SavedKind[]
const text = z.string().max(200)
const whole = z.int().nonnegative()
const shape = z.tuple([
  whole.min(1),
  text,
  z.tuple([whole.nullable(), whole]).nullable(),
  whole.nullable(),
  z.tuple([whole, whole, z.boolean(), whole, whole, text]).nullable(),
  z.array(z.tuple([z.array(text).max(originsMax), whole.max(kinds.length - 1), text, whole, z.boolean()])).max(restoresMax),
  z.tuple([whole, whole]).nullable()
])

function fieldsOfBackups({ revision, origin, expected, completeAt, last, restores, lists }: AgreedBackups): readonly unknown[] {
  return [
    revision,
    origin,
    expected && [expected.withinMs, expected.since],
    completeAt,
    last && [last.endedAt, last.durationMs, last.isComplete, last.pins, last.missingPins, last.target],
    restores.map(({ origins, kind, prefix, until, isMerged }) => [[...origins], kinds.indexOf(kind), prefix, until, isMerged]),
    lists && [lists.restoredAt, lists.sequence]
  ]
}

/** The inverse of {@link fieldsOfBackups}; `undefined` if the fields are invalid. */
function backupsOfFields(fields: unknown): AgreedBackups | undefined {
  const read = shape.safeParse(fields)
  if (!read.success) return undefined
  const [revision, origin, expected, completeAt, run, restores, lists] = read.data
  return {
    revision,
    origin,
    completeAt,
    expected: expected && { withinMs: expected[0], since: expected[1] },
    last: run && { endedAt: run[0], durationMs: run[1], isComplete: run[2], pins: run[3], missingPins: run[4], target: run[5] },
    restores: restores.map(([origins, kind, prefix, until, isMerged]) => ({
      origins,
      kind: kinds[kind] ?? 'token',
      prefix,
      until,
      isMerged
    })),
    lists: lists && { restoredAt: lists[0], sequence: lists[1] }
  }
}
