/** A proxy on loopback in front of a gateway, with the faults of public ones. It counts what it sends. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'

export interface GatewayFaults {
  /** Bytes after which each answer is cut off. */
  readonly cutAfter?: number
  /** A cut answer looks complete. */
  readonly isCutClean?: boolean
  /** Every nth request gets 429. */
  readonly limitsEvery?: number
  /** One byte at this place, in the first answer that has it. */
  readonly flipsAt?: number
  readonly refusesCar?: boolean
  /** Never answers a request for this CID. */
  readonly hangsOn?: string
  /** The `Authorization` header that it wants. */
  readonly authorization?: string
}

/** Faults after which the content is still whole. */
export function survivableFaults(cutAfter: number): Readonly<Record<string, GatewayFaults>> {
  return {
    'is sound': {},
    'cuts every answer': { cutAfter },
    'cuts every answer cleanly': { cutAfter, isCutClean: true },
    'cuts, and answers 429 to every third request': { cutAfter, limitsEvery: 3 },
    'flips a byte': { flipsAt: cutAfter },
    'refuses CARs': { refusesCar: true }
  }
}

export class FaultyGateway implements AsyncDisposable {
  readonly #server = createServer((request, response) => void this.#answer(request, response).catch(() => response.destroy()))
  readonly #upstream: string
  faults: GatewayFaults
  requests = 0
  sentBytes = 0
  #hasFlipped = false

  private constructor(upstream: string, faults: GatewayFaults) {
    this.#upstream = upstream
    this.faults = faults
  }

  static async start(upstream: string, faults: GatewayFaults = {}): Promise<FaultyGateway> {
    const gateway = new FaultyGateway(upstream, faults)
    await once(gateway.#server.listen(0, '127.0.0.1'), 'listening')
    return gateway
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await new Promise(resolve => this.#server.close(resolve).closeAllConnections())
  }

  async #answer({ url = '', headers }: IncomingMessage, response: ServerResponse): Promise<void> {
    const { cutAfter = Number.POSITIVE_INFINITY, isCutClean, limitsEvery = 0, flipsAt, refusesCar, hangsOn, authorization } = this.faults
    if (headers.authorization !== authorization) return void response.writeHead(401).end()
    if (++this.requests % limitsEvery === 0) return void response.writeHead(429, { 'retry-after': '0' }).end()
    if (refusesCar && url.includes('format=car')) return void response.writeHead(406).end()
    if (hangsOn !== undefined && url.includes(hangsOn)) return
    const answer = await fetch(`${this.#upstream}${url}`, { headers: headers.range === undefined ? {} : { range: headers.range } })
    const kept = ['content-type', 'content-range', ...(isCutClean ? [] : ['content-length'])]
    response.writeHead(answer.status, Object.fromEntries([...answer.headers].filter(([name]) => kept.includes(name))))
    let at = 0
    for await (const whole of answer.body ?? []) {
      const chunk = Buffer.from(whole.subarray(0, cutAfter - at))
      if (flipsAt !== undefined && !this.#hasFlipped && flipsAt < at + chunk.length) {
        chunk.writeUInt8(chunk.readUInt8(flipsAt - at) ^ 1, flipsAt - at)
        this.#hasFlipped = true
      }
      at += chunk.length
      this.sentBytes += chunk.length
      await new Promise<void>((resolve, reject) => response.write(chunk, error => (error ? reject(error) : resolve())))
      if (at >= cutAfter) return void (isCutClean ? response.end() : response.socket?.end())
    }
    response.end()
  }
}
