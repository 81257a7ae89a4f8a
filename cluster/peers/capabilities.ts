/**
 * Gates for rolling upgrades. Every member applies every log entry, and stops at an operation that it does not know. So each
 * operation that an older release lacks belongs to a capability. Peers report the capabilities they support, and no operation of a capability is
 * proposed until all members support it.
 */
import { ClusterError } from '../../src/errors.ts'
import type { PeerId } from '../../src/types.ts'
import type { ClusterMember } from '../consensus/consensus.ts'
import type { Report } from '../reports/report.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Table } from '../state/tables/table.ts'

/** Add a name only once this version applies all operations of the capability. */
const coreCapabilities = ['invitations', 'machines', 'tokens', 'changes', 'trash'] as const
type CoreCapability = (typeof coreCapabilities)[number]

/** Each agreed table is a capability too, and is reported by its name. */
export type Capability = CoreCapability | Table

export interface CapabilitiesParts {
  readonly self: PeerId
  readonly members: () => readonly Pick<ClusterMember, 'id' | 'name'>[]
  /** The last report of a member since this peer started. `undefined` if there was none. */
  readonly reportOf: (peer: PeerId) => Pick<Report, 'version' | 'features'> | undefined
  /** Whether the agreed state already uses a capability. If so, all members supported it when that was proposed. */
  readonly isInUse: Readonly<Record<CoreCapability, () => boolean>>
  /** A table is in use while it has rows. */
  readonly pinset: Pick<Pinset, 'tables' | 'table'>
}

export class Capabilities {
  /** What this peer reports to the others. */
  readonly names: readonly string[]
  readonly #parts: CapabilitiesParts

  constructor(parts: CapabilitiesParts) {
    this.#parts = parts
    this.names = [...coreCapabilities, ...parts.pinset.tables.map(({ name }) => name)]
    const repeated = this.names.find((name, at) => this.names.indexOf(name) !== at)
    if (repeated !== undefined) throw new Error(`the name of the table ${repeated} is that of another capability`)
  }

  /** Whether {@link require} would pass. */
  has(capability: Capability): boolean {
    return this.#lacking(capability).length === 0
  }

  /**
   * Call it right before proposing an operation of `capability`.
   *
   * @param what begins the error message, such as "a peer can be cordoned"
   * @throws ClusterError `older_peers` with the names of the members that do not know the capability. If it is not in use yet, also of those
   * that have not reported since this peer started
   */
  require(capability: Capability, what: string): void {
    const older: string[] = []
    const unreported: string[] = []
    for (const { id, name } of this.#lacking(capability)) {
      const report = this.#parts.reportOf(id)
      if (report === undefined) unreported.push(name || id)
      else older.push(`${name || id} (${report.version})`)
    }
    const causes: string[] = []
    if (older.length > 0) causes.push(`upgrade ${older.toSorted().join(', ')}`)
    if (unreported.length > 0)
      causes.push(`start or remove ${unreported.toSorted().join(', ')}, which did not answer since this peer started`)
    if (causes.length === 0) return
    throw new ClusterError({ code: 'older_peers' }, `${what} once every member has a version that knows of it: ${causes.join('; ')}`)
  }

  /** The members that are not known to support the capability. */
  #lacking(capability: Capability): ReturnType<CapabilitiesParts['members']> {
    const { self, members, reportOf } = this.#parts
    const name = typeof capability === 'string' ? capability : capability.name
    return members().filter(({ id }) => {
      if (id === self) return false
      const report = reportOf(id)
      return report === undefined ? !this.#isInUse(capability) : !report.features?.includes(name)
    })
  }

  #isInUse(capability: Capability): boolean {
    const { isInUse, pinset } = this.#parts
    return typeof capability === 'string' ? isInUse[capability]() : !capability.cache.isEmpty(pinset.table(capability))
  }
}
