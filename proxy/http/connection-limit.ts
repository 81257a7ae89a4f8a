/** A limit for the connections of a server that one client cannot use up with idle ones. */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

/** At the limit, a new connection replaces the one that has been without a request for longest. If all have requests, it is closed. */
export function limitConnections(server: Server, connectionsMax: number): void {
  /** The number of open requests of each connection. */
  const requests = new Map<Socket, number>()
  /** The oldest first. */
  const idle = new Set<Socket>()
  const forget = (socket: Socket) => {
    requests.delete(socket)
    idle.delete(socket)
  }
  const count = (socket: Socket, change: 1 | -1) => {
    const before = requests.get(socket)
    if (before === undefined) return
    requests.set(socket, before + change)
    if (before + change === 0) idle.add(socket)
    else idle.delete(socket)
  }
  server.on('connection', (socket: Socket) => {
    // A `CONNECT` passes its socket to the server again.
    if (requests.has(socket)) return
    requests.set(socket, 0)
    idle.add(socket.once('close', () => forget(socket)))
    const [oldest = socket] = idle
    if (requests.size > connectionsMax) forget(oldest.destroy())
  })
  server.prependListener('request', ({ socket }: IncomingMessage, response: ServerResponse) => {
    // The event `connection` has the TCP socket below a TLS socket.
    const connection = (socket as { _parent?: Socket | null })._parent ?? socket
    count(connection, 1)
    response.once('close', () => count(connection, -1))
  })
}
