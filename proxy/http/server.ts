/** What all servers share: listening, with errors that name the setting to change, and graceful shutdown. */
import { chmod, rm, stat } from 'node:fs/promises'
import { connect, type Server } from 'node:net'
import { cannotStart, reasonOf } from '../../src/errors.ts'
import { closeWhenDead } from '../../src/runtime/dead-connections.ts'
import { socketAddressOf } from '../../src/text/address.ts'
import { resetConnection } from './closing.ts'

/** A listening server. Disposing of it refuses new connections and gives requests in progress a grace period. */
export interface OpenServer extends AsyncDisposable {
  /** Multiaddresses with their real ports. */
  readonly addresses: readonly string[]
}

/** Starts a server. If that fails, nothing is left open. */
export async function opened<D extends OpenServer & { start(): Promise<void> }>(server: D): Promise<D> {
  try {
    await server.start()
    return server
  } catch (error) {
    await server[Symbol.asyncDispose]()
    throw error
  }
}

interface Connections {
  closeIdle(): void
  destroyAll(): void
}

/**
 * Waits until the servers have `closed`. Connections are closed as they become idle, and destroyed after `graceMs`.
 * Polls, because a connection that becomes idle would otherwise stay open until its idle timeout.
 */
export async function drain(closed: readonly Promise<unknown>[], { closeIdle, destroyAll }: Connections, graceMs: number): Promise<void> {
  closeIdle()
  const idle = setInterval(closeIdle, 10)
  const deadline = setTimeout(destroyAll, graceMs)
  await Promise.all(closed)
  clearInterval(idle)
  clearTimeout(deadline)
}

/** The configuration key behind each port or socket path that this process listens on, to explain a clash between two of its servers. */
const settingsByPort = new Map<number | string, string>()

/**
 * Listens on `multiaddr`, a TCP address or a Unix socket. Connections of clients that vanish are reset.
 *
 * @param settingName the configuration key that holds the address, for the error
 * @param all the addresses of that setting
 * @returns the multiaddress with its real port
 * @throws ClusterError `cannot_start` if the address is in use, forbidden or not of this machine; `invalid` if it cannot be parsed
 */
export async function listen(server: Server, multiaddr: string, settingName: string, all: readonly string[] = []): Promise<string> {
  const address = socketAddressOf(multiaddr)
  // By itself, `::` also takes the port on IPv4.
  const ipv6Only =
    multiaddr.startsWith('/ip6/') && all.some(other => other.startsWith('/ip4/') && other.split('/')[4] === multiaddr.split('/')[4])
  if ('path' in address) await removeStaleSocket(address.path)
  else server.on('connection', socket => closeWhenDead(socket, () => resetConnection(socket)))
  await new Promise<void>((resolve, reject) => {
    const refuse = (error: NodeJS.ErrnoException) => {
      const otherSetting = error.code === 'EADDRINUSE' ? settingsByPort.get('path' in address ? address.path : address.port) : undefined
      const reasons = {
        EADDRINUSE: 'path' in address ? 'another program uses it, or there is a file with that name' : 'another program uses it',
        EACCES: 'permission denied',
        EADDRNOTAVAIL: 'this machine does not have that address'
      }
      const reason = otherSetting === undefined ? reasonOf(error, reasons) : `this peer itself uses it, for ${otherSetting}`
      reject(cannotStart(`cannot listen on ${multiaddr}: ${reason}; the setting is ${settingName}`, error))
    }
    server.once('error', refuse)
    server.listen('path' in address ? { path: address.path } : { host: address.host, port: address.port, ipv6Only }, () => {
      server.off('error', refuse)
      resolve()
    })
  })
  const bound = server.address()
  if (bound === null) throw new Error('a server that listens has an address')
  const portOrPath = typeof bound === 'string' ? bound : bound.port
  settingsByPort.set(portOrPath, settingName)
  server.once('close', () => settingsByPort.delete(portOrPath))
  if (typeof bound === 'string') {
    // Only the owner may use the socket: it gives full control of the cluster. Node removes its file when the server closes.
    await chmod(bound, 0o600)
    return multiaddr
  }
  return multiaddr.replace(/\/tcp\/\d+/, `/tcp/${bound.port}`)
}

/** Removes a socket file on which no process listens. A killed process leaves it behind, and could not start again. */
async function removeStaleSocket(path: string): Promise<void> {
  const file = await stat(path).catch(() => undefined)
  if (!file?.isSocket()) return
  const { promise, resolve } = Promise.withResolvers<boolean>()
  const socket = connect(path, () => resolve(false)).on('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'ECONNREFUSED'))
  if (await promise) await rm(path, { force: true })
  socket.destroy()
}
