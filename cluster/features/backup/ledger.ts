/** Changes the agreed row of the backups, and knows which saved states this cluster has seen. */
import { randomBytes } from 'node:crypto'
import type { SavedKind, SavedState } from '../../../src/api/backup.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Consensus } from '../../consensus/consensus.ts'
import type { EmitEvent } from '../../events/events.ts'
import { compareAndSwap } from '../../peers/compare-and-swap.ts'
import { encodeOperation, tableOperation } from '../../state/operations.ts'
import type { Pinset } from '../../state/pinset.ts'
import { type AgreedBackups, backupTable, originsMax, type Restore, restoresMax } from './backup-table.ts'

export interface LedgerParts {
  readonly consensus: Pick<Consensus, 'propose' | 'readBarrier' | 'status'>
  readonly pinset: Pick<Pinset, 'table'>
  /** Cluster time, in whole Unix milliseconds. */
  readonly nowMs: () => number
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
  readonly emit: EmitEvent
}

type Source = Pick<SavedState, 'origins' | 'takenAt' | 'prefix'>

const attemptsMax = 10

export class BackupLedger {
  readonly #parts: LedgerParts

  constructor(parts: LedgerParts) {
    this.#parts = parts
  }

  /** Gives the cluster an origin if it has none. */
  async agreeOnOrigin(options: Abortable): Promise<void> {
    const { pinset } = this.#parts
    if (pinset.table(backupTable) === null) await this.change(row => row, options)
  }

  /** {@link SavedState.origins}. Until an origin is agreed, the id of the cluster takes its place. */
  origins(): readonly string[] {
    const { pinset, consensus } = this.#parts
    const row = pinset.table(backupTable)
    if (row === null) return [consensus.status().clusterId]
    const { origin, restores } = row
    return [...new Set([origin, ...restores.toReversed().flatMap(({ origins }) => origins)])].slice(0, originsMax)
  }

  /** {@link SavedState.continues}. Published pinsets are completed last, and only by a restore that has left nothing to do. */
  continues(): readonly string[] {
    const restores = this.#parts.pinset.table(backupTable)?.restores ?? []
    return [...new Set(restores.toReversed().flatMap(({ kind, origins }) => (kind === 'list' ? origins : [])))].slice(0, originsMax)
  }

  /** Whether this cluster is the saved one, or an ancestor of it. */
  isOrigin({ origins }: Source): boolean {
    const { pinset, consensus } = this.#parts
    return origins.some(one => one === pinset.table(backupTable)?.origin || one === consensus.status().clusterId)
  }

  /** Whether this cluster once had an item of a saved state, so that it lacks it on purpose. `undefined`: it no longer knows. */
  hasHad(kind: SavedKind, item: { readonly prefix?: string; readonly createdAt: number }, source: Source): boolean | undefined {
    if (this.isOrigin(source)) return true
    const matches = (this.#parts.pinset.table(backupTable)?.restores ?? []).filter(
      restore =>
        restore.kind === kind &&
        item.createdAt <= restore.until &&
        (item.prefix ?? '').startsWith(restore.prefix) &&
        restore.origins.some(one => source.origins.includes(one))
    )
    return matches.length > 0 && (matches.some(({ isMerged }) => !isMerged) || undefined)
  }

  /** Records that all items of `kind` in a saved state were offered to this cluster. */
  async complete(kind: SavedKind, { origins, prefix, takenAt }: Source, options: Abortable): Promise<void> {
    // Published pinsets and deny rules belong to no prefix.
    if (prefix !== '' && (kind === 'list' || kind === 'deny_rule')) return
    const added = { origins, kind, prefix, until: takenAt, isMerged: false }
    await this.change(row => ({ ...row, restores: withRestore(row.restores, added) }), options)
  }

  /** Agrees on `edit` of the row as it is then. @throws ClusterError `conflict`, `no_leader`, `not_ready` */
  async change(edit: (row: AgreedBackups) => AgreedBackups, { signal }: Abortable): Promise<void> {
    const { consensus, pinset, requireState } = this.#parts
    requireState()
    const prepare = () => {
      const before = pinset.table(backupTable) ?? firstRow()
      const change = { ...edit(before), revision: before.revision + 1 }
      return encodeOperation(tableOperation(backupTable, change))
    }
    const catchUp = () => consensus.readBarrier({ signal })
    const conflictMessage = `others have changed the record of the backups ${attemptsMax} times meanwhile: try again`
    await compareAndSwap(consensus, { catchUp, prepare, attemptsMax, conflictMessage }, { signal })
  }
}

function firstRow(): AgreedBackups {
  return { revision: 0, origin: randomBytes(16).toString('hex'), expected: null, completeAt: null, last: null, restores: [], lists: null }
}

/**
 * Adds a restore. If there are too many entries, those of all prefixes become one. That errs on the side of leaving a token out, which the
 * restore reports.
 */
function withRestore(restores: readonly Restore[], added: Restore): readonly Restore[] {
  const isLike = (one: Restore, other: Restore) => one.kind === other.kind && one.origins[0] === other.origins[0]
  const joined = (all: readonly Restore[], into: Restore, isPart: (one: Restore) => boolean) => [
    ...all.filter(one => !isPart(one)),
    { ...into, until: Math.max(into.until, ...all.filter(isPart).map(one => one.until)) }
  ]
  const all = joined(restores, added, one => isLike(one, added) && one.prefix === added.prefix && !one.isMerged)
  const oldest = all.length > restoresMax ? all.find(({ prefix }) => prefix !== '') : undefined
  if (oldest === undefined) return all.slice(-restoresMax)
  const merged = { ...oldest, prefix: '', isMerged: true }
  return joined(all, merged, one => isLike(one, oldest) && (one.prefix !== '' || one.isMerged)).slice(-restoresMax)
}
