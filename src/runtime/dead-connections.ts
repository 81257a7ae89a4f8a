/**
 * Ends TCP connections whose other side has vanished without a reset, after about two minutes. It goes only by packets that get no answer,
 * so a machine that reads or sends nothing for hours keeps its connection.
 *
 * Keep-alive covers idle connections. While data is unacknowledged TCP sends no keep-alive, and Linux retransmits for 15 minutes. Node.js
 * cannot set `TCP_USER_TIMEOUT`, which would also cut off a living reader that has stalled. So the retransmissions are read from `/proc`.
 */
import { fstatSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'

const keepAlive = { idleMs: 60_000, intervalMs: 10_000, count: 6 } as const
const checkMs = 10_000
/** TCP doubles its wait from 0.2 s, so a network that is back within 100 s gets a retransmission before this many checks have passed. */
const failedChecksMax = 12
/** Fewer packets in a row are also lost on a bad link. */
const unansweredMin = 3

interface Watched {
  readonly onDead: () => void
  /** At the last check: packets in a row without an answer, and for how many checks that has lasted. */
  unanswered: number
  failedChecks: number
}

export class DeadConnections {
  readonly #readTables: () => Promise<string>
  readonly #watched = new Map<Socket, Watched>()
  #timer: NodeJS.Timeout | undefined

  /** @param readTables gives the text of `/proc/net/tcp` and `tcp6`, and never rejects */
  constructor(readTables: () => Promise<string>) {
    this.#readTables = readTables
  }

  /** Watches a connected socket until it closes. @param onDead must close it */
  watch(socket: Socket, onDead: () => void): void {
    if (socket.destroyed || this.#watched.has(socket)) return
    socket.setKeepAlive(true, keepAlive.idleMs, keepAlive.intervalMs, keepAlive.count)
    this.#watched.set(socket, { onDead, unanswered: 0, failedChecks: 0 })
    this.#timer ??= setInterval(() => void this.check(), checkMs).unref()
    socket.once('close', () => {
      this.#watched.delete(socket)
      if (this.#watched.size > 0) return
      clearInterval(this.#timer)
      this.#timer = undefined
    })
  }

  async check(): Promise<void> {
    const byInode = unansweredByInode(await this.#readTables())
    for (const [socket, watched] of this.#watched) {
      const unanswered = byInode.size === 0 ? 0 : (byInode.get(inodeOf(socket)) ?? 0)
      // The count falls only if the other side has answered.
      watched.failedChecks = unanswered === 0 || unanswered < watched.unanswered ? 0 : watched.failedChecks + 1
      watched.unanswered = unanswered
      if (watched.failedChecks === failedChecksMax) watched.onDead()
    }
  }
}

const ofProcess = new DeadConnections(readKernelTables)

/**
 * Watches a socket that is connected, or is connecting. Connections within this machine are left alone.
 * @param onDead must close it. By default it fails with the code `ETIMEDOUT`, as after unanswered keep-alives
 */
export function closeWhenDead(socket: Socket, onDead = (): void => void socket.destroy(timedOut())): void {
  if (socket.connecting) socket.once('connect', () => closeWhenDead(socket, onDead))
  else if (socket.remoteAddress !== socket.localAddress) ofProcess.watch(socket, onDead)
}

function timedOut(): Error {
  return Object.assign(new Error('the other side has stopped answering'), { code: 'ETIMEDOUT', syscall: 'read' })
}

/** Empty on other systems than Linux, where their own limit for retransmissions applies. */
async function readKernelTables(): Promise<string> {
  const tables = ['tcp', 'tcp6'].map(name => readFile(`/proc/net/${name}`, 'latin1').catch(() => ''))
  return (await Promise.all(tables)).join('\n')
}

/** @see https://www.kernel.org/doc/html/latest/networking/proc_net_tcp.html */
function unansweredByInode(tables: string): ReadonlyMap<number, number> {
  const byInode = new Map<number, number>()
  for (const line of tables.split('\n')) {
    // The probes are those of a full window. The reader's kernel answers them, however long its program takes.
    const [retransmissions = '', _user, probes, inode] = line.trim().split(/ +/, 10).slice(6)
    const unanswered = Math.max(Number.parseInt(retransmissions, 16), Number(probes))
    if (unanswered >= unansweredMin) byInode.set(Number(inode), unanswered)
  }
  return byInode
}

/** -1 if the socket has closed. Node.js has no public way to its file descriptor. */
export function inodeOf(socket: Socket): number {
  const { fd = -1 } = (socket as { _handle?: { fd?: number } | null })._handle ?? {}
  return fd < 0 ? -1 : fstatSync(fd).ino
}
