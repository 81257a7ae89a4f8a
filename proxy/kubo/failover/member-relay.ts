/** Has the proxy of another member answer a call that this peer's Kubo cannot, or would have to fetch the content for. */
import type { ReturnLevel } from '../../../src/api/copy-levels.ts'
import type { LeaseApi } from '../../../src/api/leases.ts'
import type { FailoverApi } from '../../../src/api/proxy-failover.ts'
import { ClusterError, messageOf } from '../../../src/errors.ts'
import { jsonOf, KuboError } from '../../../src/kubo/kubo-error.ts'
import type { HttpCall, ResponseHead } from '../../../src/runtime/http-call.ts'
import { HttpConnections, type IdleLimits } from '../../../src/runtime/http-connections.ts'
import { AbortScope, deadline } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { RateLimitedLine } from '../../../src/runtime/rate-limited-line.ts'
import { rootCidOf } from '../../../src/text/ipfs-path.ts'
import type { PeerId } from '../../../src/types.ts'
import { reverseProxyOf } from '../../http/reverse-proxy.ts'
import { type Gate, isCors } from '../access/gate.ts'
import { withoutSecret } from '../access/head-translator.ts'
import type { Ports } from '../access/origins.ts'
import { formOf } from '../commands/arguments.ts'
import { deadlineExceeded, timeoutMsOf } from '../commands/call.ts'
import { sendFailure } from '../commands/command-answer.ts'
import { endToEndHeaders, type Header, hasBody, headerOf, type RequestHead } from '../http/head.ts'
import type { ResponseWriter } from '../http/response-writer.ts'
import { splitTarget } from '../http/target.ts'
import { ImportedBlocks } from '../leases/imported-blocks.ts'
import { NamedCids } from '../leases/named-cids.ts'
import { layoutOf, withImportOptions } from './import-settings.ts'
import type { KuboProfile } from './kubo-profile.ts'
import { otherLayoutStatus, type Relay, type RelayableCall, relayableCall, relayHeaders } from './relayed-request.ts'
import type { ReplayableExchange } from './replayable-exchange.ts'

interface MemberRelayParts {
  readonly cluster: FailoverApi
  readonly uploads: Pick<LeaseApi, 'onUploaded'>
  readonly profile: Pick<KuboProfile, 'imports' | 'allows'>
  readonly log: Log
}

/** A client that has passed the proxy's own checks. */
interface FailoverClient {
  readonly gate: Pick<Gate, 'check'>
  readonly ports: Ports
  readonly hasToken: boolean
  /** This peer's Kubo takes the call later, so a member that may fail at a large folder is not asked. */
  readonly canWait?: boolean
}

interface HolderClient extends Pick<FailoverClient, 'hasToken'>, Pick<MemberRequest, 'signal'> {
  readonly address: string
}

interface MemberRequest extends Pick<FailoverClient, 'canWait'> {
  readonly target: string
  readonly headers: readonly string[]
  readonly relay: Relay
  readonly isUpload: boolean
  /** The member has the content, so its checks of a new connection against fetching need not be repeated for each request. */
  readonly isForHolder?: boolean
  /** Has the body, if the request is a client's. */
  readonly exchange?: ReplayableExchange
  /** The body is a form with archives. */
  readonly isImport?: boolean
  readonly signal: AbortSignal
}

/** Statuses that are about one member: its Kubo refuses it, is down, or would make other CIDs. */
const memberFailures: readonly number[] = [403, 502, otherLayoutStatus]
/** How long the end of an upload's answer waits until this peer knows its pins. */
const barrierMs = 2_000
/** How long a member may take beyond a client's `timeout`, at which its Kubo ends the call by itself unless it is frozen. */
const timeoutGraceMs = 1_000
/** An idle connection to a member also keeps one from that member to its Kubo. */
const holderLimits: IdleLimits = { count: 16, ms: 10_000 }
const errorBytesMax = 1 << 20
const notTaken = new ClusterError({ code: 'kubo_unreachable' }, 'the holder has not taken the call')

export class MemberRelay implements Disposable {
  readonly #parts: MemberRelayParts
  readonly #waitFor: () => ReturnLevel
  readonly #failures: RateLimitedLine
  /** One entry for each holder that was ever asked. */
  readonly #toHolders = new Map<PeerId, HttpConnections>()

  constructor(parts: MemberRelayParts, { waitFor }: { readonly waitFor: () => ReturnLevel }) {
    this.#parts = parts
    this.#waitFor = waitFor
    this.#failures = new RateLimitedLine(parts.log)
  }

  /** Writes the response. @param outage the error for a call that no member takes */
  async serve(exchange: ReplayableExchange, client: FailoverClient, outage: ClusterError): Promise<void> {
    await this.#relay(exchange, client, outage).catch(error => fail(exchange.response, error))
  }

  /**
   * As {@link serve}, for an upload that this peer's Kubo can take too, but only after its garbage collection or its search.
   * @returns `false` if no member takes it. Nothing is written then, and the body can be read again
   */
  async offer(exchange: ReplayableExchange, client: FailoverClient): Promise<boolean> {
    const message = 'the Kubo of this peer collects garbage or is blocked, and the member that got the upload instead has failed: try again'
    const failure = new ClusterError({ code: 'kubo_unreachable' }, message)
    try {
      await this.#relay(exchange, { ...client, canWait: true }, failure)
    } catch {
      if (exchange.rewind()) return false
      fail(exchange.response, failure)
    }
    return true
  }

  /**
   * For an upload that this peer's Kubo has already: why it should go to another member now. `undefined` if it should stay, also if it
   * cannot move. A collection is no such reason, because it ends by itself.
   */
  reasonToMove(exchange: ReplayableExchange): ClusterError | undefined {
    const { cluster, profile } = this.#parts
    if (!cluster.isKuboSearching() || !exchange.canRewind || cluster.membersForUpload().length === 0) return undefined
    const call = relayableCall(exchange.head)
    if (call === undefined || !profile.allows(call.command)) return undefined
    const message = 'a "pin ls" has locked the pins in the Kubo of this peer, and no other member has taken the upload: try again'
    return new ClusterError({ code: 'kubo_unreachable' }, message)
  }

  async #relay(exchange: ReplayableExchange, client: FailoverClient, outage: ClusterError): Promise<void> {
    const { cluster, uploads, profile } = this.#parts
    const { head, response, signal } = exchange
    const call = relayableCall(head)
    if (call === undefined || !profile.allows(call.command)) throw outage
    const { refusal, cors } = await client.gate.check(call.command, head.headers, client.ports)
    if (refusal) return response.send(refusal.status, refusal.headers, refusal.body)
    const members = call.isUpload ? cluster.membersForUpload() : await cluster.membersForRead(call.cid, { signal })
    if (members.length === 0) throw outage
    using limit = new AbortScope([signal], { ms: call.isUpload ? null : readLimitMsOf(head), reason: () => new Error(deadlineExceeded) })
    using answer = await this.#askInTurn(members, { ...this.#requestOf(exchange, call, client), signal: limit.signal }, outage)
    beginResponse(response, await answer.head(), cors)
    const uploaded = call.isUpload ? new NamedCids(cid => uploads.onUploaded(cid)) : undefined
    for await (const bytes of answer.content()) {
      uploaded?.read(bytes)
      if (!response.forward(bytes)) await response.drained()
    }
    // The client's next call may be `pin/ls`, which this peer answers. The pins are agreed, whether or not this succeeds.
    if (call.isUpload) await cluster.readBarrier({ signal: deadline(barrierMs, signal) }).catch(() => {})
    response.end(endToEndHeaders(answer.trailers))
  }

  /** The answer of a member's Kubo to `dag/resolve`. @throws ClusterError `kubo_error` with Kubo's message; `outage` */
  async resolve(query: URLSearchParams, outage: ClusterError, signal: AbortSignal): Promise<unknown> {
    const members = await this.#parts.cluster.membersForRead(rootCidOf(query.get('arg') ?? ''), { signal })
    const request = { target: `/api/v0/dag/resolve?${query}`, headers: [], relay: { address: '' }, isUpload: false, signal }
    using answer = await this.#askInTurn(members, request, outage)
    const { status } = await answer.head()
    const text = String(await answer.bytes(errorBytesMax))
    if (status !== 200) throw new KuboError(status, text)
    return jsonOf(text)
  }

  /** For a read without a body. @returns the response, with its head read; `undefined` if the holder does not take the call */
  askHolder(holder: PeerId, head: RequestHead, { address, hasToken, signal }: HolderClient): Promise<HttpCall | undefined> {
    const headers = headersFor(head, { hasToken, waitFor: this.#waitFor() })
    const request = { target: withoutSecret(head.target), headers, relay: { address }, isUpload: false, isForHolder: true, signal }
    return this.#askInTurn([holder], request, notTaken).catch(() => undefined)
  }

  [Symbol.dispose](): void {
    for (const connections of this.#toHolders.values()) connections[Symbol.dispose]()
  }

  #requestOf(
    exchange: ReplayableExchange,
    { command, isUpload }: RelayableCall,
    { hasToken, canWait = false }: FailoverClient
  ): MemberRequest {
    const { head, address = '', signal } = exchange
    const { path, query } = splitTarget(withoutSecret(head.target))
    const request = { headers: headersFor(head, { hasToken, waitFor: this.#waitFor() }), isUpload, canWait, exchange, signal }
    const isImport = command === 'dag/import'
    if (!isUpload || isImport) return { ...request, target: `${path}?${query}`, relay: { address }, isImport }
    const { imports } = this.#parts.profile
    if (imports === null) throw otherCids('it has not shown its Import settings to this peer, which needs /api/v0/config/show for that')
    const relay = { address, ...(command === 'add' && { layout: layoutOf(imports) }) }
    return { ...request, target: `${path}?${withImportOptions(command, query, imports)}`, relay }
  }

  /** The response of the first member that takes the call. Those whose Kubos have another layout are asked again at the end. */
  async #askInTurn(members: readonly PeerId[], request: MemberRequest, outage: ClusterError): Promise<HttpCall> {
    const attempts = members.map(member => ({ member, relay: request.relay }))
    let failure = outage
    for (const { member, relay } of attempts) {
      if (request.exchange?.rewind() === false) break
      try {
        using held = new DisposableStack()
        const answer = held.use(this.#send(member, { ...request, relay }))
        const { status } = await answer.head()
        if (!memberFailures.includes(status)) {
          held.move()
          return answer
        }
        if (status !== otherLayoutStatus) throw new Error(`status ${status}: ${await answer.bytes(errorBytesMax)}`)
        if (!relay.acceptsOtherSharding && !request.canWait) attempts.push({ member, relay: { ...relay, acceptsOtherSharding: true } })
        failure = otherCids('their Import settings differ from its own, or cannot be read')
      } catch (error) {
        request.signal.throwIfAborted()
        this.#failures.warn({ member, reason: messageOf(error) }, 'a member did not take a call of the ipfs proxy')
      }
    }
    throw failure
  }

  #send(member: PeerId, { target, headers, relay, isUpload, isImport, isForHolder, exchange, signal }: MemberRequest): HttpCall {
    const { cluster } = this.#parts
    const connections = isForHolder
      ? this.#toHolders.getOrInsertComputed(member, () => new HttpConnections(() => cluster.connect(member, {}), holderLimits))
      : new HttpConnections(() => cluster.connect(member, { isUpload, signal }), { ...holderLimits, count: 0 })
    const body = exchange && hasBody(exchange.head) ? (isImport ? this.#archivesOf(exchange) : exchange.body()) : undefined
    return connections.send({ method: 'POST', path: target, headers: [...relayHeaders(relay), ...headers], body }, signal)
  }

  /** The body of an import. The files in its archives are reported as uploaded while it passes. */
  async *#archivesOf(exchange: ReplayableExchange): AsyncGenerator<Buffer, void, undefined> {
    const form = formOf(exchange.head.headers)
    const archives = typeof form === 'string' ? undefined : new ImportedBlocks(form.boundary, this.#parts.uploads)
    for await (const bytes of exchange.body()) {
      archives?.read(bytes)
      yield bytes
    }
  }
}

function readLimitMsOf(head: RequestHead): number | null {
  const timeoutMs = timeoutMsOf(head)
  return timeoutMs === null ? null : timeoutMs + timeoutGraceMs
}

/** Only what the member needs. This peer has checked the origin, and a secret other than a token is for this peer alone. */
function headersFor(
  { headers }: RequestHead,
  { hasToken, waitFor }: { readonly hasToken: boolean; readonly waitFor: ReturnLevel }
): readonly string[] {
  const values = {
    Authorization: hasToken ? headerOf(headers, 'authorization') : undefined,
    'Content-Type': headerOf(headers, 'content-type'),
    Via: reverseProxyOf(headers) && '1.1 proxy',
    // Only uploads wait at the other member, and the configured `committed` does not apply to them.
    'X-Flotilla-Wait': headerOf(headers, 'x-flotilla-wait') ?? (waitFor === 'committed' ? 'min' : waitFor)
  }
  return Object.entries(values).flatMap(([name, value]) => (value === undefined ? [] : [name, value]))
}

/** Writes a member's head. Which pages may read the response is up to this peer, not to the member. */
export function beginResponse(response: ResponseWriter, { status, headers }: ResponseHead, cors: readonly Header[]): void {
  response.begin(status, [...endToEndHeaders(headers).filter(([name]) => !isCors(name)), ...cors])
}

function fail(response: ResponseWriter, error: unknown): void {
  if (response.hasBegun) response.abort()
  else sendFailure(response, error)
}

function otherCids(reason: string): ClusterError {
  const message = `the Kubo of this peer does not answer, and those of the other members could give this upload other CIDs, because ${reason}: try again later`
  return new ClusterError({ code: 'kubo_unreachable' }, message)
}
