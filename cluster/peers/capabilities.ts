/**
 * Gates for rolling upgrades. Every member applies every log entry, and stops at an operation that it does not know. So each
 * operation that an older release lacks belongs to a capability. Peers report the capabilities they support, and no operation of a capability is
 * proposed until all members support it.
 */
import { ClusterError } from '../../src/errors.ts'
import type { PeerId } from '../../src/types.ts'
import type { ClusterMember } from '../consensus/consensus.ts'
import type { Report } from '../health/report.ts'

/** The capabilities that this version knows. Add a name only once this version applies all operations of the capability. */
export const capabilities = [
  'invitations',
  'machines',
  'tokens',
  'changes',
  'publications',
  'trash',
  'deny',
  'names',
  'backups',
  'balance'
] as const
export type Capability = (typeof capabilities)[number]

export interface CapabilitiesParts {
  readonly self: PeerId
  readonly members: () => readonly Pick<ClusterMember, 'id' | 'name'>[]
  /** The last report of a member since this peer started. `undefined` if there was none. */
  readonly reportOf: (peer: PeerId) => Pick<Report, 'version' | 'features'> | undefined
  /** Whether the agreed state already uses a capability. If so, all members supported it when that was proposed. */
  readonly isInUse: Readonly<Record<Capability, () => boolean>>
}

export class Capabilities {
  readonly #parts: CapabilitiesParts

  constructor(parts: CapabilitiesParts) {
    this.#parts = parts
  }

  /** Whether {@link require} would pass. */
  has(capability: Capability): boolean {
    return this.#lacking(capability).length === 0
  }

  /** Whether a member has reported a version without the capability. */
  isLacked(capability: Capability): boolean {
    return this.#lacking(capability).some(({ id }) => this.#parts.reportOf(id) !== undefined)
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
    const { self, members, reportOf, isInUse } = this.#parts
    return members().filter(({ id }) => {
      if (id === self) return false
      const report = reportOf(id)
      return report === undefined ? !isInUse[capability]() : !report.features?.includes(capability)
    })
  }
}
