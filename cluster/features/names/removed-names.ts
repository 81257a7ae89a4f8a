/**
 * Remembers the domains and versions of removed names, so that a removal can be undone. They have a table of their own, because a domain in
 * the row of a name is claimed and served. It has at most one row for each name whose key is kept.
 */
import { encode } from 'cborg'
import { z } from 'zod'
import type { Scoped, Signed } from '../../../src/api/call-options.ts'
import { ClusterError } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../src/types.ts'
import type { RowWriter } from '../../peers/row-writer.ts'
import type { Pinset } from '../../state/pinset.ts'
import { defineTable, valueBytesMax } from '../../state/tables/generic-table.ts'
import { type Trash, trashKeepMs } from '../trash/trash.ts'
import { pruned } from './name-edits.ts'
import { type AgreedName, versionKey } from './name-table.ts'

const versionShape = z.object({
  number: z.int(),
  cid: z.custom<Cid>(value => typeof value === 'string'),
  path: z.string(),
  message: z.string(),
  createdAt: z.int(),
  createdBy: z.string()
})

const removalShape = z.object({
  // These two fields show whether the row is outdated, because the label has had another key or another deploy since.
  id: z.string().nullable(),
  lastNumber: z.int(),
  domains: z.array(z.string()).readonly(),
  versions: z.array(versionShape).readonly(),
  current: z.int().nullable(),
  isByAdministrator: z.boolean()
})

/** What a name had when it was removed. */
export type Removal = z.infer<typeof removalShape>

/** A backup lacks this table, as it lacks the trash. */
export const removedNameTable = defineTable<Removal>({
  name: 'removed-names',
  value: removalShape,
  isInBackup: false,
  afterEtcdRestore: 'put back missing rows'
})

export interface RemovedNamesParts {
  readonly pinset: Pick<Pinset, 'table'>
  readonly rows: Pick<RowWriter, 'change'>
  readonly trash: Pick<Trash, 'list' | 'restore'>
  /** Cluster time, in Unix milliseconds. */
  readonly nowMs: () => number
}

/** Cluster time may step back a little between the removal of a name and that of its requests. */
const clockStepMs = 5_000

export class RemovedNames {
  readonly #parts: RemovedNamesParts

  constructor(parts: RemovedNamesParts) {
    this.#parts = parts
  }

  /** `undefined` unless the name is removed, and can still be restored. */
  removalOf({ label, id, lastNumber, removedAt }: AgreedName): Removal | undefined {
    if (removedAt === null || this.#parts.nowMs() - removedAt > trashKeepMs) return undefined
    const removal = this.#parts.pinset.table(removedNameTable).get(label)
    return removal?.id === id && removal.lastNumber === lastNumber ? removal : undefined
  }

  /** Call this before the removal, so that a crash between the two loses nothing. */
  async remember(name: AgreedName, { isByAdministrator, signal }: Pick<Removal, 'isByAdministrator'> & Abortable): Promise<void> {
    const { label, id, lastNumber, domains, versions, current } = name
    const removal: Removal = { id, lastNumber, domains, versions, current, isByAdministrator }
    // Dozens of versions with long messages exceed a row. The oldest then stay in the trash as pins only.
    while (encode(removal).length > valueBytesMax && removal.versions.length > 1)
      removal.versions = pruned({ ...name, keep: removal.versions.length - 1 }).versions
    await this.#parts.rows.change(removedNameTable, label, () => removal, { signal })
  }

  /** Deletes the row, unless the name has been removed again. A row that stays is harmless, so a fault does not fail the caller's change. */
  async forget(label: string, { signal }: Abortable): Promise<void> {
    const { pinset, rows } = this.#parts
    const outdated = pinset.table(removedNameTable).get(label)
    if (outdated === undefined) return
    try {
      await rows.change(removedNameTable, label, present => (present === outdated ? undefined : present), { signal })
    } catch (error) {
      if (!(error instanceof ClusterError)) throw error
    }
  }

  /**
   * Brings the requests of the versions back from the trash. The current one goes first, because a quota may not allow all.
   * @returns the errors, by the numbers of the versions
   */
  async restoreRequests(name: AgreedName, { versions, current }: Removal, call: Scoped & Signed): Promise<ReadonlyMap<number, string>> {
    const { trash } = this.#parts
    const { scope, author, signal } = call
    const numbers = new Map(versions.map(({ number }) => [versionKey(name.label, number), number]))
    const filter = { cids: versions.map(({ cid }) => cid), since: (name.removedAt ?? 0) - clockStepMs, scope, signal }
    const [first, others]: [string[], string[]] = [[], []]
    for await (const { id, entry } of trash.list(filter)) if (numbers.has(id)) (numbers.get(id) === current ? first : others).push(entry)
    const errors = new Map<number, string>()
    for (const entries of [first, others].filter(some => some.length > 0))
      for await (const { request, result, error } of trash.restore({ entries, scope, author, signal }))
        if (result === 'failed') errors.set(numbers.get(request.id) ?? 0, error)
    return errors
  }
}
