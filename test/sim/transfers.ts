/** Rules for a leader that transfers leadership: it takes no proposals, gives up after an election timeout, and does so only in the term in which it was asked. */
import type { Message, RaftStatus } from '../../cluster/raft/types.ts'
import { electionMs, tickMs } from './plan.ts'
import type { Watched } from './seen.ts'
import { check } from './violation.ts'

interface Begun {
  readonly term: number
  readonly lastIndex: number
  ticks: number
}

export class LeadershipTransfers {
  /** By the life of a peer. */
  readonly #begun = new Map<string, Begun>()

  began(peer: Watched): void {
    const { term, lastIndex } = peer.core.status()
    this.#begun.set(lifeOf(peer), { term, lastIndex, ticks: 0 })
  }

  observe(peer: Watched, { term, lastIndex, transferTo }: RaftStatus): void {
    if (transferTo === null) return
    const begun = this.#begun.get(lifeOf(peer))
    check(
      begun?.term === term,
      'leadership transfer',
      `${peer.name} transfers leadership in term ${term}, it was asked to in ${begun?.term}`
    )
    check(begun.lastIndex === lastIndex, 'leadership transfer', `${peer.name} transfers leadership, and its log grows to ${lastIndex}`)
  }

  ticked(peer: Watched): void {
    const begun = this.#begun.get(lifeOf(peer))
    if (begun === undefined || peer.core.status().transferTo === null) return
    check(++begun.ticks < electionMs / tickMs, 'leadership transfer', `${peer.name} takes nothing for longer than an election timeout`)
  }

  /** The successor is asked to campaign. */
  sent(
    { name }: Watched,
    { index, term }: Extract<Message, { type: 'timeout_now' }>,
    successor: { readonly term: number; readonly hasEntry: boolean }
  ): void {
    // The successor may have restarted since it acknowledged the entry, but it never loses its log. By then another node may lead.
    check(
      successor.term > term || successor.hasEntry,
      'leadership transfer',
      `${name} transfers leadership to a peer without entry ${index}`
    )
  }
}

function lifeOf({ id, life }: Watched): string {
  return `${id}/${life}`
}
