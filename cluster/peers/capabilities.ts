/**
 * The gate for new tables in a rolling upgrade. Every member applies every log entry, and stops at a table that it does not know. So peers
 * report the tables that they know, and no change of a table is proposed until all members know it.
 */
import { ClusterError } from '../../src/errors.ts'
import type { PeerId } from '../../src/types.ts'
import type { ClusterMember } from '../consensus/consensus.ts'
import type { Report } from '../reports/report.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Table } from '../state/tables/table.ts'

/** COMPAT(0.8.0): its peers tell the operator to upgrade each member that does not report this capability. */
const tokens = 'tokens'

/**
 * The tables of the last release. Peers of earlier releases are refused, so every member knows these tables even if it does not
 * answer, and an outage blocks no change of them.
 */
export const releasedTables: ReadonlySet<string> = new Set([
  ...['publications', 'deny', 'names', 'removed-names', 'backups', 'backup-targets'],
  ...['balance', 'config', 'gc-pause', 'auto-balance']
])

export interface CapabilitiesParts {
  readonly self: PeerId
  readonly members: () => readonly Pick<ClusterMember, 'id' | 'name'>[]
  /** The last report of a member since this peer started. `undefined` if there was none. */
  readonly reportOf: (peer: PeerId) => Pick<Report, 'version' | 'features'> | undefined
  readonly pinset: Pick<Pinset, 'tables' | 'table'>
}

export class Capabilities {
  /** What this peer reports to the others. */
  readonly names: readonly string[]
  readonly #parts: CapabilitiesParts

  constructor(parts: CapabilitiesParts) {
    this.#parts = parts
    this.names = [tokens, ...parts.pinset.tables.map(({ name }) => name)]
    const repeated = this.names.find((name, at) => this.names.indexOf(name) !== at)
    if (repeated !== undefined) throw new Error(`the name of the table ${repeated} is that of another capability`)
  }

  /** Whether {@link require} would pass. */
  allows(table: Table): boolean {
    return this.#lacking(table).length === 0
  }

  /**
   * Call it right before proposing a change of `table`.
   *
   * @throws ClusterError `older_peers` with the names of the members that do not know the table. If it is new and has no rows yet, also of
   * those that have not reported since this peer started
   */
  require(table: Table): void {
    const older: string[] = []
    const unreported: string[] = []
    for (const { id, name } of this.#lacking(table)) {
      const report = this.#parts.reportOf(id)
      if (report === undefined) unreported.push(name || id)
      else older.push(`${name || id} (${report.version})`)
    }
    const causes: string[] = []
    if (older.length > 0) causes.push(`upgrade ${older.toSorted().join(', ')}`)
    if (unreported.length > 0)
      causes.push(`start or remove ${unreported.toSorted().join(', ')}, which did not answer since this peer started`)
    if (causes.length === 0) return
    const message = `the table ${table.name} can be changed once every member has a version that knows of it: ${causes.join('; ')}`
    throw new ClusterError({ code: 'older_peers' }, message)
  }

  /** The members that are not known to support the table. If it has rows, all members knew it when those were proposed. */
  #lacking(table: Table): ReturnType<CapabilitiesParts['members']> {
    const { self, members, reportOf, pinset } = this.#parts
    if (releasedTables.has(table.name)) return []
    return members().filter(({ id }) => {
      if (id === self) return false
      const report = reportOf(id)
      return report === undefined ? table.cache.isEmpty(pinset.table(table)) : !report.features?.includes(table.name)
    })
  }
}
