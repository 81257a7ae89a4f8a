/**
 * Lets other members read from the gateway of this peer's Kubo: each stream of the carrier is joined to a connection of its own to that
 * gateway. What may be served is decided by the member that has the client. This peer only keeps a read from filling its disk.
 */
import type { Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import { type Duplex, Transform } from 'node:stream'
import type { ReadPermit } from '../../../src/api/read-permits.ts'
import { ClusterError, isFault, messageOf } from '../../../src/errors.ts'
import { connectToGateway, findGateway } from '../../../src/kubo/gateway.ts'
import type { OnBytes } from '../../../src/runtime/chunks.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { PacedReader } from '../../../src/runtime/paced-reader.ts'
import { decodePath } from '../../../src/sites/paths.ts'
import { kuboHostAndPort } from '../../../src/text/address.ts'
import type { PeerId } from '../../../src/types.ts'
import type { ReadPermits } from '../../admission/read-permits.ts'
import type { Kubo } from '../../kubo/kubo.ts'
import type { Carrier } from '../../net/carrier.ts'
import type { CarrierStream } from '../../net/carrier-stream.ts'

const service = 'gateway'
/** For this time after the gateway was not found, streams are refused without a new search. */
const searchPauseMs = 2_000
const noRoomResponse = 'HTTP/1.1 507 Insufficient Storage\r\nContent-Length: 0\r\nConnection: close\r\n\r\n'

export interface GatewayServiceParts {
  readonly carrier: Pick<Carrier, 'open' | 'serve'>
  readonly kubo: Pick<Kubo, 'gatewayAddresses'>
  readonly reads: Pick<ReadPermits, 'admit'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly log: Log
}

export interface GatewayServiceSettings {
  /** Multiaddress of Kubo's gateway. `null`: Kubo is asked for it. */
  readonly gateway: string | null
  /** Address of Kubo's RPC API. */
  readonly api: string
}

export class GatewayService {
  readonly #parts: GatewayServiceParts
  readonly #settings: GatewayServiceSettings
  /** The address of the gateway, which has answered as one. It is searched again after a failure: Kubo may have been reconfigured. */
  #search: Promise<string> | undefined
  #failedAtMs: number | undefined
  #loggedReason = ''

  constructor(parts: GatewayServiceParts, settings: GatewayServiceSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  /** Serves until the result is disposed of. */
  start(): Disposable {
    return this.#parts.carrier.serve(service, (stream, { signal }) => this.#join(stream, signal))
  }

  /** See `ContentApi.connect`. */
  async connect(holder: PeerId, options: Abortable = {}): Promise<Duplex> {
    try {
      const stream = await this.#parts.carrier.open(holder, service, options)
      // The stream acts like the socket of an HTTP client: when Kubo closes an idle connection, the stream must leave the pool.
      stream.allowHalfOpen = false
      return stream
    } catch (error) {
      options.signal?.throwIfAborted()
      if (isFault(error, 'peer_unreachable')) throw error
      const message = `peer ${holder} cannot serve content: ${messageOf(error)}`
      throw new ClusterError({ code: 'peer_unreachable', peer: holder }, message, { cause: error })
    }
  }

  /** Forwards both directions, with backpressure. If one side breaks, so does the other. */
  async #join(stream: CarrierStream, signal: AbortSignal): Promise<void> {
    const pace = new PacedReader({ pause: () => kubo.pause(), resume: () => kubo.resume() })
    const onBytes = (bytes: Buffer) => {
      pace.count(bytes.length)
      if (!stream.writeBorrowed(bytes)) pace.hold()
    }
    const kubo: Socket = await this.#connectToKubo({ onBytes, signal })
    if (stream.destroyed) return void kubo.destroy()
    stream.on('drain', () => pace.release()).once('close', () => kubo.destroy())
    kubo.once('end', () => stream.end()).once('close', () => kubo.readableEnded || stream.destroy())
    stream.pipe(this.#admitting(stream)).pipe(kubo)
  }

  /** Passes on the requests that this Kubo has room for. They have no bodies, and a member sends each after the response to the last. */
  #admitting(stream: CarrierStream): Transform {
    let permit: ReadPermit | undefined
    stream.once('close', () => permit?.[Symbol.dispose]())
    const admit = async (bytes: Buffer): Promise<void> => {
      const [, path] = /^(?:GET|HEAD) (\/ipfs\/[^?\s]+)/.exec(bytes.toString('latin1')) ?? []
      if (path === undefined) return
      permit?.[Symbol.dispose]()
      permit = await this.#parts.reads.admit([decodePath(path)])
      permit?.signal.addEventListener('abort', () => stream.destroy())
      if (stream.destroyed) permit?.[Symbol.dispose]()
    }
    return new Transform({
      transform: (bytes: Buffer, _, next) =>
        void admit(bytes).then(
          () => next(null, bytes),
          () => stream.end(noRoomResponse)
        )
    })
  }

  async #connectToKubo({ onBytes, signal }: { onBytes: OnBytes; signal: AbortSignal }): Promise<Socket> {
    const address = await unlessAborted(this.#address(), signal)
    try {
      return await connectToGateway(address, { onBytes, signal })
    } catch (error) {
      signal.throwIfAborted()
      this.#search = undefined
      throw new ClusterError({ code: 'kubo_unreachable' }, `the gateway of its Kubo does not answer: ${messageOf(error)}`, { cause: error })
    }
  }

  #address(): Promise<string> {
    const { clock, log } = this.#parts
    if (this.#failedAtMs !== undefined && clock.monotonicMs() - this.#failedAtMs >= searchPauseMs) this.#search = undefined
    if (this.#search !== undefined) return this.#search
    this.#failedAtMs = undefined
    this.#search = this.#find()
    this.#search.then(
      () => {
        this.#loggedReason = ''
      },
      error => {
        const reason = messageOf(error)
        log[reason === this.#loggedReason ? 'debug' : 'warn']({ reason }, 'other members cannot read content from this kubo')
        this.#loggedReason = reason
        this.#failedAtMs = clock.monotonicMs()
      }
    )
    return this.#search
  }

  /** Each address is probed, because what answers there is shown to the public. Port 8080 has many other users. */
  async #find(): Promise<string> {
    const { gateway, api } = this.#settings
    const addresses = gateway === null ? reachableGateways(await this.#parts.kubo.gatewayAddresses(), api) : [gateway]
    try {
      return await Promise.any(addresses.map(address => findGateway(address).then(() => address)))
    } catch (error) {
      throw (error as AggregateError).errors[0] // there is at least one address
    }
  }
}

/**
 * Where this peer can dial the gateway of its Kubo, which may run on another machine or in another container.
 *
 * @param listened `Addresses.Gateway` of Kubo; `null` if Kubo does not reveal it
 * @param api the address of Kubo's RPC API
 * @returns at least one multiaddress
 * @throws ClusterError `kubo_unreachable` with the reason, if there is none
 */
export function reachableGateways(listened: readonly string[] | null, api: string): readonly string[] {
  const apiHost = kuboHostAndPort(api)?.host
  const isKuboLocal = apiHost === undefined || isLocal(apiHost)
  const reachable = (listened ?? []).flatMap(address => {
    if (address.startsWith('/unix/')) return [address]
    const [, kind, host = '', port] = /^\/(\w+)\/([^/]+)\/tcp\/([1-9]\d*)(?:\/http)?$/.exec(address) ?? []
    if (port === undefined) return []
    if (host !== '0.0.0.0' && host !== '::') return isKuboLocal || !isLoopbackHost(host) ? [address] : []
    if (apiHost === undefined) return [`/${kind}/${kind === 'ip6' ? '::1' : '127.0.0.1'}/tcp/${port}`]
    return [`/${apiHost.includes(':') ? 'ip6' : /^[\d.]+$/.test(apiHost) ? 'ip4' : 'dns'}/${apiHost}/tcp/${port}`]
  })
  if (reachable.length > 0) return [...new Set(reachable)]
  const reason =
    listened === null
      ? 'Kubo does not reveal the address of its gateway: allow the command "config", or set api.gateway.node_multiaddress in service.json'
      : listened.length === 0
        ? 'Kubo has no gateway: set Addresses.Gateway in its configuration, and restart it'
        : `the gateway of Kubo listens on ${listened.join(', ')}, which its peer cannot dial: set Addresses.Gateway to a fixed port on an address that the peer reaches, and restart Kubo`
  throw new ClusterError({ code: 'kubo_unreachable' }, reason)
}

function isLoopbackHost(host: string): boolean {
  return /^(127\.[\d.]+|::1|localhost)$/.test(host)
}

function isLocal(host: string): boolean {
  const own = Object.values(networkInterfaces()).flatMap(addresses => addresses?.map(({ address }) => address) ?? [])
  return isLoopbackHost(host) || host === '0.0.0.0' || own.includes(host)
}
