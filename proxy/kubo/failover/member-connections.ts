/** Keeps the connections to holders open between reads, because a new one costs three round trips, and more time than a small read. */
import type { Duplex } from 'node:stream'
import type { PeerId } from '../../../src/types.ts'

/** A connection to the proxy of a member, for one request at a time. */
export interface MemberConnection {
  readonly stream: Duplex
  readonly reads: AsyncIterator<Buffer>
}

interface IdleConnection {
  readonly connection: MemberConnection
  /** Takes it out of the pool. */
  readonly remove: () => void
}

/** For each member. Each also keeps a connection to the Kubo there. */
const idleMax = 16
/** Routers forget idle connections much later, so a request need not be repeated on a new one. */
const idleMs = 10_000

export function memberConnection(stream: Duplex): MemberConnection {
  return { stream, reads: stream[Symbol.asyncIterator]() }
}

export class MemberConnections implements Disposable {
  /** The one that was used last is last, so that those of a burst expire. */
  readonly #idle = new Map<PeerId, IdleConnection[]>()

  take(member: PeerId): MemberConnection | undefined {
    const idle = this.#idle.get(member)?.at(-1)
    idle?.remove()
    return idle?.connection
  }

  /** @param connection its last response was read to its end */
  keep(member: PeerId, connection: MemberConnection): void {
    const { stream } = connection
    const ofMember = this.#idle.get(member) ?? []
    if (!stream.readable || ofMember.length === idleMax) return void stream.destroy()
    const close = (): void => {
      idle.remove()
      stream.destroy()
    }
    const timer = setTimeout(close, idleMs).unref()
    const remove = (): void => {
      clearTimeout(timer)
      stream.off('end', close).off('close', close)
      ofMember.splice(ofMember.indexOf(idle), 1)
      if (ofMember.length === 0) this.#idle.delete(member)
    }
    const idle = { connection, remove }
    // The member ends the connection if it stops, or its Kubo does.
    stream.on('end', close).on('close', close)
    ofMember.push(idle)
    this.#idle.set(member, ofMember)
  }

  [Symbol.dispose](): void {
    for (const { connection } of [...this.#idle.values()].flat()) connection.stream.destroy()
  }
}
