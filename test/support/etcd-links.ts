/** Relays in front of the members of etcd, which can cut one off from the others, or from its clients. A cut drops bytes without notice, as a network does. */
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'

interface Link {
  readonly sockets: readonly Socket[]
  /** Ports of the relays that it depends on: the one that it goes through, and that of the member that has opened it. */
  readonly ports: Set<number>
}

export class EtcdLinks implements AsyncDisposable {
  readonly #servers: Server[] = []
  readonly #links = new Set<Link>()
  readonly #cut = new Set<number>()

  async open({ port, target }: { readonly port: number; readonly target: number }): Promise<void> {
    const server = createServer(client => {
      const upstream = connect(target, '127.0.0.1')
      const link = { sockets: [client, upstream], ports: new Set([port]) }
      this.#links.add(link)
      client.once('data', bytes => {
        // Members pull messages from each other, so a cut has to hit the connections that a member opens, too. Each names its own address.
        const from = /^X-PeerURLs: http:\/\/127\.0\.0\.1:(\d+)/im.exec(bytes.toString('latin1'))?.[1]
        if (from !== undefined) link.ports.add(Number(from))
      })
      this.#forward(link, client, upstream)
      this.#forward(link, upstream, client)
    }).listen(port, '127.0.0.1')
    this.#servers.push(server)
    await once(server, 'listening')
  }

  /** @returns what ends the cut, and closes the connections that have lost bytes */
  cut(port: number): () => void {
    this.#cut.add(port)
    return () => {
      this.#cut.delete(port)
      for (const link of this.#links) if (link.ports.has(port)) this.#close(link)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const link of this.#links) this.#close(link)
    await Promise.all(this.#servers.map(server => server[Symbol.asyncDispose]()))
  }

  #forward(link: Link, from: Socket, to: Socket): void {
    const isOpen = () => link.ports.isDisjointFrom(this.#cut)
    from.setNoDelay(true)
    from.on('data', bytes => isOpen() && to.write(bytes))
    from.on('error', () => {})
    from.on('close', () => isOpen() && this.#close(link))
  }

  #close(link: Link): void {
    this.#links.delete(link)
    for (const socket of link.sockets) socket.destroy()
  }
}
