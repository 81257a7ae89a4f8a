/** Keeps connections open between requests, because a new one takes more time than a small read or upload. */
import type { Duplex } from 'node:stream'

interface IdleConnection<Connection> {
  readonly connection: Connection
  /** Takes it out of the pool. */
  readonly remove: () => void
}

/** For each server. One to a member also keeps a connection to the Kubo there. */
const idleMax = 16

export class IdleConnections<Server, Connection extends { readonly stream: Duplex }> implements Disposable {
  readonly #idleMs: number
  /** The one that was used last is last, so that those of a burst expire. */
  readonly #idle = new Map<Server, IdleConnection<Connection>[]>()

  /** @param options.idleMs must be shorter than any limit of the server or a router, because no request is repeated on a new connection */
  constructor({ idleMs }: { readonly idleMs: number }) {
    this.#idleMs = idleMs
  }

  take(server: Server): Connection | undefined {
    const idle = this.#idle.get(server)?.at(-1)
    idle?.remove()
    return idle?.connection
  }

  /** @param connection its last response was read to its end */
  keep(server: Server, connection: Connection): void {
    const { stream } = connection
    const ofServer = this.#idle.get(server) ?? []
    if (!stream.readable || ofServer.length === idleMax) return void stream.destroy()
    const close = (): void => {
      idle.remove()
      stream.destroy()
    }
    const timer = setTimeout(close, this.#idleMs).unref()
    const remove = (): void => {
      clearTimeout(timer)
      stream.off('end', close).off('close', close)
      ofServer.splice(ofServer.indexOf(idle), 1)
      if (ofServer.length === 0) this.#idle.delete(server)
    }
    const idle = { connection, remove }
    // A server ends the connection if it stops, and a member also if its Kubo does.
    stream.on('end', close).on('close', close)
    ofServer.push(idle)
    this.#idle.set(server, ofServer)
  }

  [Symbol.dispose](): void {
    for (const { connection } of [...this.#idle.values()].flat()) connection.stream.destroy()
  }
}
