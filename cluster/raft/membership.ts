/** The configurations in the log. Each takes effect when it is appended, and is reverted if its entry is dropped. One change at a time. */
import { assert } from './assert.ts'
import { voters } from './quorum.ts'
import type { Configuration, IndexedConfiguration, NodeId, Restored } from './types.ts'

export class Membership {
  readonly #history: IndexedConfiguration[]

  constructor(restored: Restored) {
    assert(restored.configurations.length > 0, 'a log begins with a configuration')
    this.#history = [...restored.configurations]
    this.commit(restored.hardState.commit)
  }

  /** The latest configuration that is known to be committed, then the later ones. Never empty. */
  get history(): readonly IndexedConfiguration[] {
    return this.#history
  }

  get current(): Configuration {
    return this.#latest.configuration
  }

  /** Log index of the current configuration. */
  get index(): number {
    return this.#latest.index
  }

  isVoter(id: NodeId): boolean {
    return hasVoter(this.current, id)
  }

  /**
   * Whether `id` may campaign. That includes a node that loses its vote by an entry which is not known to be committed: it may be the
   * only one that has the entry, and the others might refuse each other for ever (thesis, 4.2.2). Its own vote does not count.
   */
  mayCampaign(id: NodeId): boolean {
    return this.#history.some(({ configuration }) => hasVoter(configuration, id))
  }

  append(index: number, configuration: Configuration): void {
    assert(index > this.index, 'configurations are appended in order')
    this.#history.push({ index, configuration: sorted(configuration) })
  }

  truncateFrom(index: number): void {
    while (this.#history.length > 1 && this.index >= index) this.#history.pop()
  }

  /** Continues from a snapshot as of `index`, whose configuration is `indexed`. @param options.isContinued later log entries were kept */
  restore(indexed: IndexedConfiguration, { index, isContinued }: { readonly index: number; readonly isContinued: boolean }): void {
    const later = isContinued ? this.#history.filter(known => known.index > index) : []
    this.#history.splice(0, this.#history.length, { ...indexed, configuration: sorted(indexed.configuration) }, ...later)
  }

  /** Forgets configurations older than the last committed one. */
  commit(index: number): void {
    while (this.#history.length > 1 && (this.#history[1]?.index ?? Number.POSITIVE_INFINITY) <= index) this.#history.shift()
  }

  get #latest() {
    const latest = this.#history.at(-1)
    assert(latest !== undefined, 'there is always a configuration')
    return latest
  }
}

export function hasMember({ members }: Configuration, id: NodeId): boolean {
  return members.some(member => member.id === id)
}

export function hasVoter({ members }: Configuration, id: NodeId): boolean {
  return members.some(member => member.id === id && member.isVoter)
}

/** Members in the order of their ids, the same on every peer. */
export function sorted({ members }: Configuration): Configuration {
  return { members: members.toSorted((a, b) => (a.id < b.id ? -1 : 1)) }
}

/** Whether at most one voter differs, so that any majority of one configuration overlaps any majority of the other (thesis, 4.1). */
export function overlaps(before: Configuration, after: Configuration): boolean {
  const old = voters(before)
  const next = voters(after)
  const changed = old.filter(id => !next.includes(id)).length + next.filter(id => !old.includes(id)).length
  return changed <= 1
}
