/** A DNS server for `DNS.Resolvers` of a Kubo, by HTTP on loopback. It has only the DNSLinks that a test gives it. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import type { KuboConfig } from './kubo.ts'

export class DnsOverHttp implements AsyncDisposable {
  /** Paths such as `/ipfs/<cid>` by domain. Their TTL is 0. */
  readonly links = new Map<string, string | readonly string[]>()
  /** The domain of each query. */
  readonly asked: string[] = []
  readonly #server = createServer(async (request, response) => {
    response.writeHead(200, { 'Content-Type': 'application/dns-message' }).end(this.#answer(await buffer(request)))
  })

  static async start(): Promise<DnsOverHttp> {
    const dns = new DnsOverHttp()
    await once(dns.#server.listen(0, '127.0.0.1'), 'listening')
    return dns
  }

  readonly configure = (config: KuboConfig): void => {
    config.DNS = { Resolvers: { '.': `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/dns-query` } }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = once(this.#server.close(), 'close')
    this.#server.closeAllConnections()
    await closed
  }

  #answer(query: Buffer): Buffer {
    const labels: string[] = []
    let at = 12
    for (let length = query[at] ?? 0; length > 0; length = query[at] ?? 0) {
      labels.push(query.toString('latin1', at + 1, at + 1 + length))
      at += 1 + length
    }
    const domain = labels.slice(1).join('.')
    this.asked.push(domain)
    const texts = [this.links.get(domain) ?? []].flat().map(link => Buffer.from(`dnslink=${link}`))
    const head = Buffer.of(...query.subarray(0, 2), 0x81, texts.length > 0 ? 0x80 : 0x83, 0, 1, 0, texts.length, 0, 0, 0, 0)
    // A pointer to the name in the question, type TXT, class IN, the TTL, and the lengths of the data and of its one text.
    const records = texts.flatMap(text => [Buffer.of(0xc0, 12, 0, 16, 0, 1, 0, 0, 0, 0, 0, text.length + 1, text.length), text])
    return Buffer.concat([head, query.subarray(12, at + 5), ...records])
  }
}
