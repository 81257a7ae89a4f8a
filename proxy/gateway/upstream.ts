/** Asks the holders of some content in turn, and the configured gateways if none of them answers. */
import type { ContentApi } from '../../src/api/gateway.ts'
import { ClusterError, isFault, messageOf } from '../../src/errors.ts'
import { gatewayAdvice } from '../../src/kubo/gateway.ts'
import { AbortScope } from '../../src/runtime/lifetime.ts'
import { decodePath } from '../../src/sites/paths.ts'
import type { PeerId } from '../../src/types.ts'
import { type Answer, isTruncatedArchive, StreamedAnswer } from './answer.ts'
import { BufferedAnswer } from './buffered-answer.ts'
import { endOfTurn } from './end-of-turn.ts'
import { KuboGateways, type Source } from './kubo-gateways.ts'
import { KuboProxy, type KuboRequest, type KuboResponse } from './kubo-proxy.ts'
import { Refusal } from './refusal.ts'
import { watchSilence } from './silence.ts'

export interface ContentRequest extends KuboRequest {
  /** In the order in which to ask them. Without any, a configured gateway fetches the content. */
  readonly holders: readonly PeerId[]
  /** Whether a pin covers all that the path can lead to. Only such content is cached. */
  readonly isPinned?: boolean
}

type Content = Pick<ContentApi, 'self' | 'connect' | 'hashesOnRead' | 'reportFailedRead' | 'admitRead'>

/** Marks a request that failed over to another peer's gateway. That peer then asks none of its fallbacks, so requests cannot loop. */
const failoverHeader = 'x-flotilla-stands-in'
/** Another holder may do better: this one is busy, or cannot read a block. */
const retriedStatuses: ReadonlySet<number> = new Set([429, 500, 502, 503, 504])
/** The status of a member whose Kubo is full, and would have to fetch the content. */
const noRoomStatus = 507
/** Holders that are asked while they answer with such a status. The content itself may be the cause, and a timeout takes 30 s. */
const errorAnswersMax = 3
/** Larger bodies are paced, so that they do not delay consensus. */
const unpacedBytesMax = 32 << 10

export class GatewayUpstream implements Disposable {
  readonly #gateways: KuboGateways
  readonly #content: Content

  private constructor(gateways: KuboGateways, content: Content) {
    this.#content = content
    this.#gateways = gateways
  }

  /** @param nodes multiaddresses of Kubo's gateways, beginning with that of this peer */
  static async open(nodes: readonly string[], content: Content): Promise<GatewayUpstream> {
    return new GatewayUpstream(new KuboGateways(nodes, { content, proxy: await KuboProxy.load() }), content)
  }

  /**
   * @param signal aborts the request, and the answer if it has begun
   * @returns the answer, with only its head read. The caller reads it to its end, or destroys it
   * @throws ClusterError `kubo_unreachable` if no gateway answers; Refusal if this peer's Kubo has no room to fetch the content
   */
  async ask(request: ContentRequest, signal: AbortSignal): Promise<Answer> {
    const sources = () => this.#gateways.inOrder(request.holders, { isOwnOnly: request.headers[failoverHeader] !== undefined })
    const { response, source } = await this.#firstResponse(request, sources(), signal)
    // A small body usually comes with its head.
    const body = response.takeArrived(unpacedBytesMax)
    if (body !== undefined) {
      response[Symbol.dispose]()
      if (isTruncatedArchive(response, body, body.length)) this.#reportFailedRead(request, source)
      const answer = new BufferedAnswer({ ...response, body }, { source: source.kind, isChecked: this.#isChecking(source) })
      await endOfTurn()
      return answer
    }
    const onFailedRead = (failed: Source): void => this.#reportFailedRead(request, failed)
    const isChecking = (one: Source): boolean => this.#isChecking(one)
    return new StreamedAnswer({
      request,
      response,
      source,
      sources,
      send: (...call) => this.#send(...call),
      onFailedRead,
      isChecking,
      signal
    })
  }

  [Symbol.dispose](): void {
    this.#gateways[Symbol.dispose]()
  }

  async #firstResponse(
    request: KuboRequest,
    sources: readonly Source[],
    signal: AbortSignal
  ): Promise<{ response: KuboResponse; source: Source }> {
    const failures: string[] = []
    let last: { response: KuboResponse; source: Source } | undefined
    let errorAnswers = 0
    let noRoom: Refusal | undefined
    for (const source of sources) {
      // A holder has answered, so no other Kubo should store a copy.
      if (last !== undefined && source.kind === 'fetched') break
      try {
        const response = await this.#send(request, source, signal, source !== sources.at(-1))
        if (source.kind === 'holder' && response.statusCode === noRoomStatus) {
          response[Symbol.dispose]()
          continue
        }
        last?.response[Symbol.dispose]()
        last = { response, source }
        if (source.kind === 'fetched' || !retriedStatuses.has(response.statusCode) || ++errorAnswers === errorAnswersMax) break
      } catch (error) {
        if (signal.aborted) last?.response[Symbol.dispose]()
        signal.throwIfAborted()
        if (source.peer === this.#content.self && isFault(error, 'refused')) noRoom = new Refusal(noRoomStatus, error.message)
        // The public reads this message, and need not learn the members' addresses.
        if (source.kind !== 'holder') failures.push(`${source.gateway.route.name} (${messageOf(error)})`)
      }
    }
    if (last !== undefined) return last
    if (noRoom !== undefined) throw noRoom
    const where = failures.join(', ')
    throw new ClusterError({ code: 'kubo_unreachable' }, `no gateway of Kubo answers at ${where}: start Kubo, or ${gatewayAdvice}`)
  }

  /** This peer's own Kubo is asked only while it has room for what it may fetch. A holder does the same for its Kubo. */
  async #send(request: KuboRequest, source: Source, signal: AbortSignal, hasFallback: boolean): Promise<KuboResponse> {
    const isOwnRead = source.peer === this.#content.self && request.path.startsWith('/ipfs/')
    const permit = isOwnRead ? await this.#content.admitRead([contentPathOf(request)]) : undefined
    if (permit === undefined) return this.#sendNow(request, source, signal, hasFallback)
    using held = new DisposableStack()
    held.use(permit)
    using limit = new AbortScope([signal, permit.signal])
    const response = await this.#sendNow(request, source, limit.signal, hasFallback)
    held.use(response)
    const owned = held.move()
    permit.signal.addEventListener('abort', () => owned.dispose())
    return { ...response, [Symbol.dispose]: () => owned.dispose() }
  }

  async #sendNow(request: KuboRequest, source: Source, signal: AbortSignal, hasFallback: boolean): Promise<KuboResponse> {
    const { gateway } = source
    signal.throwIfAborted()
    using ended = new AbortScope([signal])
    const onStall = (): void => this.#reportFailedRead(request, source)
    using _silence = watchSilence(gateway, { hasFallback: () => hasFallback, onStall, onSilent: error => ended.abort(error) })
    const headers = this.#gateways.isFallback(gateway) ? { ...request.headers, [failoverHeader]: 'yes' } : request.headers
    try {
      const response = await gateway.route.connections.send({ ...request, headers }, ended.signal)
      gateway.record(true)
      if (response.statusCode === 500) this.#reportFailedRead(request, source)
      return response
    } catch (error) {
      // Older Kubos repeat the decoded path in a header, so a visitor can cause a response with a control character, which no parser takes.
      if (!signal.aborted) gateway.record(error instanceof Error && error.name === 'HTTPParserError')
      throw error
    }
  }

  #isChecking({ peer }: Source): boolean {
    return peer !== undefined && this.#content.hashesOnRead(peer)
  }

  #reportFailedRead(request: KuboRequest, { peer }: Source): void {
    if (peer !== undefined) this.#content.reportFailedRead(peer, contentPathOf(request))
  }
}

function contentPathOf({ path }: KuboRequest): string {
  return decodePath(path.replace(/\?.*/, ''))
}
