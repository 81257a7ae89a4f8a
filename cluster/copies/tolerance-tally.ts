/** Finds how many machines, regions and zones can fail before a pin is lost. That is decided by the weakest pins. */
import type { FaultTolerance, PeerId } from '../../src/types.ts'
import { isLower, knownDepth } from '../placement/locations.ts'
import type { CopyHolder } from './copy-counts.ts'

/** In how many failure domains a pin has copies, for each tag from the widest on, and last in how many Kubos. */
type Redundancy = readonly number[]

export class ToleranceTally {
  readonly #members: ReadonlyMap<PeerId, CopyHolder>
  /** The tags that divide the members further than the wider ones do. */
  readonly #levels: readonly { readonly tag: string; readonly depth: number }[]
  readonly #byRedundancy = new Map<string, { readonly redundancy: Redundancy; pins: number }>()

  /** @param spreadOver the names of the tags in the members' locations */
  constructor(members: readonly CopyHolder[], spreadOver: readonly string[]) {
    this.#members = new Map(members.map(member => [member.id, member]))
    const levels = spreadOver.map((tag, at) => ({ tag, depth: at + 1 }))
    const dividesFurther = (depth: number): boolean => {
      const tagged = members.filter(({ location }) => knownDepth(location) >= depth)
      return countDomains(tagged, depth) > countDomains(tagged, depth - 1)
    }
    this.#levels = levels.filter(({ depth }) => dividesFurther(depth))
  }

  /** @param holders those that have a copy @param pins negative to take pins out again */
  add(holders: readonly PeerId[], pins: number): void {
    const redundancy = this.#redundancyOf(holders)
    const entry = this.#byRedundancy.getOrInsertComputed(redundancy.join(), () => ({ redundancy, pins: 0 }))
    entry.pins += pins
  }

  /** `undefined` if no pin has arrived. */
  get tolerance(): FaultTolerance | undefined {
    const entries = this.#entries()
    const [weakest] = entries
    if (weakest === undefined) return undefined
    const toleratedAt = (at: number): number => Math.max(0, Math.min(...entries.map(({ redundancy }) => redundancy[at] ?? 0)) - 1)
    return {
      machines: toleratedAt(this.#levels.length),
      domains: this.#levels.map(({ tag }, at) => ({ tag, failures: toleratedAt(at) })),
      weakest: weakest.pins
    }
  }

  /** Whether a pin with copies at these holders is no safer than the weakest ones that were counted. */
  isWeakest(holders: readonly PeerId[]): boolean {
    const [weakest] = this.#entries()
    return weakest !== undefined && !isLower(weakest.redundancy, this.#redundancyOf(holders))
  }

  /** The weakest first. */
  #entries(): readonly { readonly redundancy: Redundancy; readonly pins: number }[] {
    const entries = [...this.#byRedundancy.values()].filter(({ pins }) => pins > 0)
    return entries.sort((one, other) => (isLower(one.redundancy, other.redundancy) ? -1 : 1))
  }

  #redundancyOf(holders: readonly PeerId[]): Redundancy {
    const members = holders.flatMap(id => this.#members.get(id) ?? []).filter(({ isStalled }) => !isStalled)
    const kubos = [...new Map(members.map(member => [member.kubo, member])).values()]
    return [...this.#levels.map(({ depth }) => countDomains(kubos, depth)), kubos.length]
  }
}

/** A member that lacks a tag may be in the domain of any other whose known tags it shares, so it then adds none. */
function countDomains(members: readonly CopyHolder[], depth: number): number {
  const pathOf = ({ location = [] }: CopyHolder): string =>
    location.slice(0, Math.min(depth, knownDepth(location))).reduce<string>((path, value) => path + JSON.stringify(value), '')
  const paths = [...new Set(members.map(pathOf))]
  return paths.filter(path => !paths.some(other => other !== path && other.startsWith(path))).length
}
