/** The link between a peer and its Kubo. It lets a fault strike at an exact byte of an answer, however large the buffers on the way are. */
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'

/** An option that Kubo ignores and the proxy relays. It tells the test's reads from the peer's own calls. */
export const mark = 'preload=marked'

export interface Trap {
  /** Of the answer on the wire. At 0 Kubo has not got the request yet. */
  readonly atByte: number
  /** The rest of the answer waits until this has resolved. `cut` ends the connection instead. */
  readonly strike: () => Promise<'go on' | 'cut'>
}

export class KuboLink implements Disposable {
  /** The port of Kubo's API. */
  target = 0
  /** Asked at each marked request. */
  trapFor: () => Trap | undefined = () => undefined
  readonly #server: Server = createServer(socket => this.#join(socket))
  readonly #sockets = new Set<Socket>()

  async listen(port: number): Promise<void> {
    await once(this.#server.listen(port, '127.0.0.1'), 'listening')
  }

  [Symbol.dispose](): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #join(peer: Socket): void {
    const kubo = connect(this.target, '127.0.0.1')
    const cut = () => {
      for (const socket of [peer, kubo]) socket.destroy()
    }
    for (const socket of [peer, kubo]) {
      this.#sockets.add(socket.setNoDelay())
      socket.on('error', () => {}).once('close', () => this.#sockets.delete(socket))
    }
    let trap: Trap | undefined
    let answeredBytes = 0
    const spring = async ({ strike }: Trap) => {
      trap = undefined
      if ((await strike()) === 'cut') throw new Error('the connection is cut')
    }
    const passRequests = async () => {
      for await (const bytes of peer) {
        if (bytes.includes(mark)) [trap, answeredBytes] = [this.trapFor(), 0]
        if (trap?.atByte === 0) await spring(trap)
        await write(kubo, bytes)
      }
    }
    const passAnswers = async () => {
      for await (const bytes of kubo) {
        const beforeBytes = Math.min(bytes.length, (trap?.atByte ?? Number.POSITIVE_INFINITY) - answeredBytes)
        answeredBytes += bytes.length
        await write(peer, bytes.subarray(0, beforeBytes))
        if (trap !== undefined && beforeBytes < bytes.length) await spring(trap)
        await write(peer, bytes.subarray(beforeBytes))
      }
    }
    for (const passing of [passRequests(), passAnswers()]) passing.then(cut, cut)
  }
}

function write(socket: Socket, bytes: Buffer): Promise<void> {
  return new Promise((resolve, reject) => socket.write(bytes, error => (error ? reject(error) : resolve())))
}
