/** Disks that are restored from an older image, as far as consensus promises to survive that (`cluster/consensus/README.md`). */
import { majority, voters } from '../../cluster/raft/quorum.ts'
import type { PeerId } from '../../src/types.ts'
import type { Disk } from './disk.ts'
import type { SimPeer } from './peer.ts'
import type { World } from './world.ts'

export class Rollbacks {
  readonly #world: World
  /** The peer that was restored last, with what it must reach again to have made up for what it forgot. */
  #last: { readonly peer: SimPeer; readonly term: number; readonly commit: number } | undefined

  constructor(world: World) {
    this.#world = world
  }

  /** Takes an image of a running peer. @returns a function that restores it while the peer is down, and says whether it did */
  takeImage(peer: SimPeer): () => boolean {
    const image = peer.disk.image()
    const { configuration, configurationIndex, lastIndex } = peer.core.status()
    // The image must have the same voters as the core.
    const isSettled = configurationIndex <= image.durable.hardState.commit && image.durable.lastIndex <= lastIndex
    const ids = voters(configuration)
    return () => {
      const { peers, invariants } = this.#world
      if (peer.isUp || !isSettled || (this.#last && this.isRecovering(this.#last.peer))) return false
      const uninformed = ids.filter(id => id !== peer.id && !knowsAllOf(peers.get(id as PeerId)?.disk, peer.disk))
      // Any answers that end the wait of the peer must include one that covers what it forgets.
      if (ids.length < 2 || uninformed.length > ids.length - majority(ids.length)) return false
      this.#last = { peer, term: peer.disk.durable.hardState.term, commit: invariants.committed }
      this.#world.count(image.durable.lastIndex < peer.disk.durable.lastIndex ? 'entries rolled back' : 'no entry rolled back')
      this.#world.note(`${peer.name} is rolled back`)
      invariants.rolledBack(peer)
      peer.disk.restore(image)
      return true
    }
  }

  /** Whether `peer` was restored, and has not caught up yet. */
  isRecovering(peer: SimPeer): boolean {
    const { term, commit } = peer.disk.durable.hardState
    return this.#last?.peer === peer && (term < this.#last.term || commit < this.#last.commit)
  }
}

/** Whether `other` has reached the term of `disk`, and knows that the last entry there is committed or replaced. */
function knowsAllOf(other: Disk | undefined, disk: Disk): boolean {
  if (other === undefined) return false
  const { term, commit } = other.durable.hardState
  const { lastIndex, hardState } = disk.durable
  const commitTerm = other.durableTermAt(commit) ?? 0
  const lastTerm = disk.durableTermAt(lastIndex) ?? 0
  return term >= hardState.term && (commitTerm > lastTerm || (commitTerm === lastTerm && commit >= lastIndex))
}
