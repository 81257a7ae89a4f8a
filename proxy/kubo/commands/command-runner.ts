/** Serves the requests of one class of clients: runs a command of the table, or translates a request that passes to Kubo. */

import type { Caller, ClusterApi, UploadLimit } from '../../../src/api/cluster-api.ts'
import { type ReturnLevel, returnLevels } from '../../../src/api/copy-levels.ts'
import type { ReadAdmission } from '../../../src/api/read-permits.ts'
import type { PlannedPin, UploadApi } from '../../../src/api/upload-pipeline.ts'
import { type ClusterError, isFault } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { AbortScope, type Tasks, unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { Author, PinOptions } from '../../../src/types.ts'
import { reverseProxyOf } from '../../http/reverse-proxy.ts'
import { UploadMeter } from '../../http/upload-meter.ts'
import { Gate } from '../access/gate.ts'
import { HeadTranslator } from '../access/head-translator.ts'
import type { Ports } from '../access/origins.ts'
import { readLeafFormat } from '../failover/import-settings.ts'
import type { MemberRelay } from '../failover/member-relay.ts'
import { ReplayableExchange } from '../failover/replayable-exchange.ts'
import type { Exchange } from '../http/exchange.ts'
import { type Header, headerOf, headerPairs, type RequestHead } from '../http/head.ts'
import type { PassedRequest } from '../http/pass-through.ts'
import { changedQuery, readQuery } from '../http/target.ts'
import type { Upstream } from '../http/upstream.ts'
import { addsToMfs } from '../leases/storing-commands.ts'
import { UploadLease } from '../leases/upload-lease.ts'
import { UploadTap } from '../pipeline/upload-tap.ts'
import { allArguments, formOf } from './arguments.ts'
import { type Call, deadlineExceeded, invalidEncoding } from './call.ts'
import { clusterOptionsIn } from './cluster-options.ts'
import { CommandAnswer, sendFailure, sendText } from './command-answer.ts'
import { type CallContext, KuboForClient, KuboForPrefixToken } from './context.ts'
import { forwardUpload } from './forward-upload.ts'
import { type HeartbeatSettings, PinHeartbeats } from './heartbeats.ts'
import { KuboHeaders } from './kubo-headers.ts'
import type { OwnNameMatcher } from './own-names.ts'
import type { CommandCall, UnreadableCall } from './read-call.ts'
import type { AnsweredCommand, UploadCommand } from './table.ts'
import { AbandonedUploads } from './upload-answer.ts'
import { isLocalOnly, type UploadContext, withoutPins } from './uploads.ts'

interface CommandRunnerParts {
  readonly api: ClusterApi
  readonly uploads: UploadApi
  readonly reads: ReadAdmission
  readonly log: Log
  readonly clock: Clock
  readonly tasks: Tasks
  readonly upstream: Upstream
  readonly names: OwnNameMatcher
}

interface Client extends Pick<UploadContext, 'checkEntry'> {
  readonly caller: Caller | undefined
  readonly author: Author
  /** Without it, a call that needs Kubo fails while that is down. */
  readonly failover?: MemberRelay | undefined
}

interface UploadClient extends Client {
  readonly ports: Ports
  /** Without these headers, a page could not read why its upload was refused. */
  readonly cors: readonly Header[]
}

interface CommandRunnerSettings {
  readonly waitFor: () => ReturnLevel
  readonly keepsTrying: boolean
  readonly pinTimeoutMs: number
  readonly optionBytesMax: number
  /** Clients authenticate to the proxy, so their secrets are not for Kubo. */
  readonly hasOwnSecrets: boolean
}

/** How often a running upload asks whether its Kubo is blocked. */
const blockedCheckMs = 1_000

export class CommandRunner {
  readonly gate: Gate
  readonly #parts: CommandRunnerParts
  readonly #heads: HeadTranslator
  readonly #settings: CommandRunnerSettings
  readonly #kuboHeaders: KuboHeaders
  readonly #abandoned: AbandonedUploads

  constructor(parts: CommandRunnerParts, settings: CommandRunnerSettings) {
    this.gate = new Gate({ ...parts, hasOwnSecrets: settings.hasOwnSecrets })
    this.#parts = parts
    this.#heads = new HeadTranslator(parts.upstream, settings.hasOwnSecrets)
    this.#settings = settings
    this.#kuboHeaders = new KuboHeaders(parts)
    this.#abandoned = new AbandonedUploads(parts.tasks)
  }

  /** The request as Kubo gets it if it passes through. */
  translate(head: RequestHead, ports: Ports): PassedRequest {
    return this.#heads.translate(head, ports)
  }

  /**
   * Checks the client as Kubo would, runs the command and writes its answer.
   * @param client.caller the owner of a token; `undefined` for a client that may do everything
   */
  async run(exchange: Exchange, { command, call }: CommandCall, ports: Ports, client: Client): Promise<void> {
    const { caller, author, failover } = client
    const { head, response } = exchange
    // A call ends when its client leaves or its `timeout` is over, with Kubo's messages. Each call has a signal of its own: Node compares a new listener
    // with all earlier ones of the same signal, so a shared one would take quadratic time.
    const limits = { ms: call.timeoutMs, reason: () => new Error(deadlineExceeded) }
    using limit = new AbortScope([exchange.signal], limits)
    // The client may leave, or its `timeout` end, before Kubo answers.
    const access = await unlessAborted(this.gate.check(call.name, head.headers, ports), limit.signal).catch(error => {
      new CommandAnswer(response, { format: call.format, isStream: false, headers: [] }).fail(error)
    })
    if (!access) return
    const { refusal, cors, isKuboUp } = access
    if (refusal) return response.send(refusal.status, refusal.headers, refusal.body)
    const waitFor = this.#waitLevelOf({ command, call }, head)
    if (waitFor === undefined) return sendText(response, 400, `flotilla-wait must be one of ${returnLevels.join(', ')}\n`, cors)
    const authorization = this.#authorizationFor(head)
    const ForCaller = caller === undefined || caller.prefix === '' ? KuboForClient : KuboForPrefixToken
    const { api, uploads, upstream, names, tasks, log } = this.#parts
    const context: CallContext = {
      api: caller?.api ?? api,
      author,
      call,
      kubo: new ForCaller(upstream, authorization),
      mayUseKubo: caller === undefined || caller.may === 'administer',
      names,
      leases: uploads,
      resolveElsewhere: failover && ((query, outage) => failover.resolve(query, outage, limit.signal)),
      waitFor,
      keepsTrying: this.#settings.keepsTrying,
      signal: limit.signal,
      tasks,
      log
    }
    // Awaited here, because the limit ends with this function.
    if (command.arguments === 'files') return await this.#upload(exchange, command, context, { ...client, ports, cors, isKuboUp })
    const kuboHeaders = isKuboUp ? await this.#kuboHeaders.get(authorization) : []
    await this.#answer(exchange, command, context, { kuboHeaders, cors })
  }

  /** Responds to a call that cannot be parsed. As with Kubo, an unauthorized client learns only that it is unauthorized. */
  async refuse({ head, response }: Exchange, { name, reason }: UnreadableCall, ports: Ports): Promise<void> {
    const access = await this.gate.check(name, head.headers, ports).catch(error => sendFailure(response, error))
    if (!access) return
    const { refusal, cors, isKuboUp } = access
    if (refusal) return response.send(refusal.status, refusal.headers, refusal.body)
    const authorization = this.#authorizationFor(head)
    const kuboHeaders = isKuboUp && reason.startsWith(invalidEncoding) ? await this.#kuboHeaders.get(authorization) : []
    sendText(response, 400, `${reason}\n`, [...kuboHeaders.filter(([name]) => !/^access-control-/i.test(name)), ...cors])
  }

  async #answer(
    exchange: Exchange,
    command: AnsweredCommand,
    context: CallContext,
    { kuboHeaders, cors }: { readonly kuboHeaders: readonly Header[]; readonly cors: readonly Header[] }
  ): Promise<void> {
    const { call } = context
    const answer = new CommandAnswer(exchange.response, {
      format: call.format,
      isStream: command.isStream?.(call) ?? false,
      headers: [...kuboHeaders, ...cors]
    })
    const proxy = command.waitsForCopies && reverseProxyOf(exchange.head.headers)
    try {
      const args = await allArguments(command.arguments, call.args, exchange)
      if (command.arguments === 'paths' && args.length === 0)
        return sendText(exchange.response, 400, 'argument "ipfs-path" is required\n', cors)
      using heartbeats = proxy && this.#startHeartbeats(answer, exchange.head, { format: call.format, proxy })
      await command.run({ ...context, args, answer, heartbeats })
    } catch (error) {
      // A reverse proxy may drop the trailer, and the call would look successful.
      if (proxy) answer.breakOff(error)
      else answer.fail(error)
    }
  }

  #startHeartbeats(answer: CommandAnswer, head: RequestHead, client: Omit<HeartbeatSettings, 'pinTimeoutMs'>): PinHeartbeats | undefined {
    const { reads, upstream, clock } = this.#parts
    // This is also the Kubo for a customer, because it is asked only for roots that the customer has pinned.
    const kubo = new KuboForClient(upstream, this.#authorizationFor(head))
    return PinHeartbeats.start({ answer, reads, kubo, clock }, { ...client, pinTimeoutMs: this.#settings.pinTimeoutMs })
  }

  /** The client's secret, if that is meant for Kubo. */
  #authorizationFor({ headers }: RequestHead): string | undefined {
    return this.#settings.hasOwnSecrets ? undefined : headerOf(headers, 'authorization')
  }

  /** Sends an upload to Kubo, or to another member if Kubo collects garbage, is blocked, is down, or is lost before the answer has begun. */
  async #upload(
    original: Exchange,
    command: UploadCommand,
    context: CallContext,
    client: UploadClient & { readonly isKuboUp: boolean }
  ): Promise<void> {
    const { upstream, uploads, clock } = this.#parts
    const { ports, caller, failover } = client
    const relayed = { gate: this.gate, ports, hasToken: caller !== undefined }
    using exchange = new ReplayableExchange(original)
    // Blocks without a pin are of use in this Kubo alone.
    const mayGoElsewhere = uploads.wouldWait() && asksForPins(command, context.call)
    if (mayGoElsewhere && (await failover?.offer(exchange, relayed))) return
    const isDown = upstream.state === 'unresponsive' || (upstream.state === 'stopped' && !client.isKuboUp)
    let outage = isDown ? upstream.outage : undefined
    if (outage === undefined) {
      using attempt = new AbortScope([context.signal])
      using _subscription = upstream.onOutage(error => attempt.abort(error))
      using _watch = clock.every(blockedCheckMs, () => {
        const reason = asksForPins(command, context.call) ? failover?.reasonToMove(exchange) : undefined
        if (reason) attempt.abort(reason)
      })
      const handOver = (error: ClusterError): boolean => {
        if (exchange.rewind()) outage = error
        return outage !== undefined
      }
      await this.#forward(exchange, command, { ...context, signal: attempt.signal }, { ...client, handOver })
    }
    if (outage === undefined) return
    if (failover === undefined) sendFailure(exchange.response, outage)
    else await failover.serve(exchange, relayed, outage)
  }

  async #forward(
    exchange: Exchange,
    command: UploadCommand,
    context: CallContext,
    { ports, cors, caller, checkEntry, handOver }: UploadClient & { readonly handOver: (outage: ClusterError) => boolean }
  ): Promise<void> {
    const { uploads } = this.#parts
    const { head } = exchange
    const { call } = context
    const upload = command.isForCluster?.(call) === false ? withoutPins(command.upload) : command.upload
    const form = formOf(head.headers)
    let meter: UploadMeter | undefined
    using held = new DisposableStack()
    let lease: UploadLease | undefined
    let pin: PinOptions = {}
    try {
      if (call.name === 'add') pin = clusterOptionsIn(call.query, this.#settings.optionBytesMax)
      if (!call.flag('only-hash', false)) {
        const boundary = typeof form === 'string' ? undefined : form.boundary
        const pins = asksForPins(command, call)
        const { waitFor, signal } = context
        if (pins) await uploads.requireHolders({ ...pin, caller }, { waitsForCopies: waitFor !== 'committed', signal })
        const stored = { command: call.name, pins, changesMfs: addsToMfs(call.query), boundary }
        lease = held.use(await UploadLease.begin(uploads, { ...stored, port: 'proxy', prefix: caller?.prefix, signal }))
        if (caller?.beginUpload) meter = meterOf(await caller.beginUpload(context), call, boundary)
      }
    } catch (error) {
      if (isFault(error, 'kubo_unreachable') && handOver(error)) return
      return sendFailure(exchange.response, error, cors)
    }
    // The proxy implements these options itself. With `silent` Kubo would not name the roots. The proxy parses only JSON, and converts it to
    // the client's encoding. With another base, Kubo would name a root as version 1 that it pins as version 0. And Kubo must not
    // hit a `timeout` between removing a pin and making it again.
    const secret = this.#settings.hasOwnSecrets ? ['api-auth'] : []
    const own = ['silent', 'encoding', 'enc', 'cid-base', 'upgrade-cidv0-in-output', 'flotilla-wait', 'timeout', ...secret]
    const query = changedQuery(call.query, own, [['encoding', 'json']])
    const { head: forKubo, toClient } = this.#heads.translate(head, ports)
    // Without a length the body is sent in chunks, so that the proxy decides where and how it ends.
    const headers = headerPairs(forKubo.headers).filter(([name]) => name.toLowerCase() !== 'content-length')
    using tap = upload === command.upload && typeof form !== 'string' ? this.#tapOf(call, form.boundary, { ...pin, caller }) : undefined
    const permit = lease?.permit
    using limit = new AbortScope([context.signal, permit?.signal, lease?.signal])
    const count = (bytes: number): void => {
      const refusal = permit?.count(bytes)
      if (refusal) limit.abort(refusal)
    }
    await forwardUpload(upload, {
      ...context,
      signal: limit.signal,
      count,
      pin,
      tap,
      lease,
      meter,
      checkEntry,
      handOver,
      pinTimeoutMs: this.#settings.pinTimeoutMs,
      isCustomer: caller !== undefined && caller.prefix !== '',
      exchange,
      request: { method: 'POST', path: `${call.path}?${query}`, headers: headers.flat() },
      toClient,
      cors,
      node: this.#parts.upstream,
      abandoned: this.#abandoned
    })
  }

  /** For an upload that pins. */
  #tapOf({ name: command, query }: Call, boundary: string, planned: PlannedPin): UploadTap | undefined {
    const { uploads, upstream, log } = this.#parts
    if (command !== 'add' && command !== 'dag/import') return undefined
    return new UploadTap(
      { uploads, log, readLeafFormat: signal => readLeafFormat(upstream, query, signal) },
      { command, boundary, ...planned }
    )
  }

  #waitLevelOf({ command, call }: Pick<CommandCall, 'command' | 'call'>, head: RequestHead): ReturnLevel | undefined {
    const wanted = call.text('flotilla-wait') ?? headerOf(head.headers, 'x-flotilla-wait')
    if (wanted !== undefined) return returnLevels.find(level => level === wanted)
    const configured = this.#settings.waitFor()
    // A client may delete its original after an upload, so only the call itself can do without the copies.
    return configured === 'committed' && command.arguments === 'files' ? 'min' : configured
  }
}

/** A Kubo that has the option `local-only` pins nothing with it. */
function asksForPins(command: UploadCommand, call: Call): boolean {
  return command.isForCluster?.(call) !== false && !isLocalOnly(call)
}

function meterOf(limit: UploadLimit, call: Call, boundary: string | undefined): UploadMeter {
  const query = readQuery(call.query)
  const chunkers = ['chunker', 's'].flatMap(name => query.get(name) ?? [])
  return new UploadMeter(limit, { command: call.name, chunkers, boundary })
}
