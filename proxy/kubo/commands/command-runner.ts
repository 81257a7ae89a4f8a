/** Runs a command of the table for one request. */
import type { Caller, ClusterApi } from '../../../src/api.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { Limit, type Tasks, unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Gate } from '../admission/gate.ts'
import type { HeadTranslator } from '../admission/head-translator.ts'
import type { Ports } from '../admission/origins.ts'
import type { Exchange } from '../http/connection.ts'
import { headerOf, type RequestHead } from '../http/head.ts'
import type { Header } from '../http/response-writer.ts'
import { changedQuery } from '../http/target.ts'
import type { Upstream } from '../http/upstream.ts'
import { allArguments } from './arguments.ts'
import { type Call, invalidEncoding } from './call.ts'
import { CommandAnswer, sendFailure, sendText } from './command-answer.ts'
import { type CallContext, KuboForClient, KuboForHolder, type ProxyWaitLevel, waitLevels } from './context.ts'
import { forwardUpload } from './forward-upload.ts'
import { KuboHeaders } from './kubo-headers.ts'
import type { CommandCall, UnreadableCall } from './read-call.ts'
import type { AnsweredCommand, UploadCommand } from './table.ts'
import { AbandonedUploads } from './upload-answer.ts'

interface CommandRunnerParts {
  readonly api: ClusterApi
  readonly log: Log
  readonly clock: Clock
  readonly tasks: Tasks
  readonly upstream: Upstream
  readonly gate: Gate
  readonly heads: HeadTranslator
}

interface CommandRunnerSettings {
  readonly waitFor: ProxyWaitLevel
  readonly keepsTrying: boolean
  /** Clients have shown a secret of the proxy, which is not for Kubo. */
  readonly hasOwnSecrets: boolean
}

export class CommandRunner {
  readonly #api: ClusterApi
  readonly #log: Log
  readonly #tasks: Tasks
  readonly #upstream: Upstream
  readonly #gate: Gate
  readonly #heads: HeadTranslator
  readonly #settings: CommandRunnerSettings
  readonly #kuboHeaders: KuboHeaders
  readonly #abandoned: AbandonedUploads
  #self: Promise<PeerId> | null = null

  constructor({ api, log, clock, tasks, upstream, gate, heads }: CommandRunnerParts, settings: CommandRunnerSettings) {
    this.#api = api
    this.#log = log
    this.#tasks = tasks
    this.#upstream = upstream
    this.#gate = gate
    this.#heads = heads
    this.#settings = settings
    this.#kuboHeaders = new KuboHeaders({ upstream, clock, log })
    this.#abandoned = new AbandonedUploads(tasks)
  }

  /**
   * Checks the client as Kubo would, runs the command and writes its answer.
   * @param caller the holder of a token; `undefined`: a client that may do everything
   */
  async run(exchange: Exchange, { command, call }: CommandCall, ports: Ports, caller?: Caller): Promise<void> {
    const { head, response } = exchange
    // A call ends when its client leaves or its `timeout` is over, with Kubo's messages. Each call has a signal of its own: Node compares a new listener
    // with all earlier ones of the same signal, so a shared one would take quadratic time.
    const limits = { ms: call.timeoutMs, reason: () => new Error('context deadline exceeded') }
    using limit = new Limit([exchange.signal], limits)
    // The client may leave, or its `timeout` end, before Kubo answers.
    const admission = await unlessAborted(this.#gate.check(call.name, head.headers, ports), limit.signal).catch(error => {
      new CommandAnswer(response, { format: call.format, isStream: false, headers: [] }).fail(error)
    })
    if (!admission) return
    const { refusal, cors, isKuboThere } = admission
    if (refusal) {
      response.send(refusal.status, refusal.headers, refusal.body)
      return
    }
    const waitFor = this.#waitLevelOf(call, head)
    if (waitFor === undefined) {
      sendText(response, 400, `flotilla-wait must be one of ${waitLevels.join(', ')}\n`, cors)
      return
    }
    const authorization = this.#settings.hasOwnSecrets ? undefined : headerOf(head.headers, 'authorization')
    const ForCaller = caller === undefined || caller.prefix === '' ? KuboForClient : KuboForHolder
    const context: CallContext = {
      api: caller?.api ?? this.#api,
      call,
      kubo: new ForCaller(this.#upstream, authorization),
      waitFor,
      keepsTrying: this.#settings.keepsTrying,
      signal: limit.signal,
      tasks: this.#tasks,
      log: this.#log,
      self: () => this.#whoami()
    }
    // Awaited here, because the limit ends with this function.
    if (command.arguments === 'files') return await this.#forward(exchange, command, context, ports)
    const kuboHeaders = isKuboThere ? await this.#kuboHeaders.get(authorization) : []
    await this.#answer(exchange, command, context, { kuboHeaders, cors })
  }

  /** Answers a call that cannot be read. As with Kubo, a client that may not call learns only that. */
  async refuse({ head, response }: Exchange, { name, reason }: UnreadableCall, ports: Ports): Promise<void> {
    const admission = await this.#gate.check(name, head.headers, ports).catch(error => sendFailure(response, error))
    if (!admission) return
    const { refusal, cors, isKuboThere } = admission
    if (refusal) return response.send(refusal.status, refusal.headers, refusal.body)
    const authorization = this.#settings.hasOwnSecrets ? undefined : headerOf(head.headers, 'authorization')
    const kuboHeaders = isKuboThere && reason.startsWith(invalidEncoding) ? await this.#kuboHeaders.get(authorization) : []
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
      isStream: command.isStream(call),
      headers: [...kuboHeaders, ...cors]
    })
    try {
      const args = await allArguments(command.arguments, call.args, exchange)
      if (command.arguments === 'paths' && args.length === 0) {
        sendText(exchange.response, 400, 'argument "ipfs-path" is required\n', cors)
        return
      }
      await command.run({ ...context, args, answer })
    } catch (error) {
      answer.fail(error)
    }
  }

  #forward(exchange: Exchange, { upload }: UploadCommand, context: CallContext, ports: Ports): Promise<void> {
    const { head } = exchange
    const { call } = context
    // Removed options: with `silent` Kubo would not name the roots, so the proxy drops the lines itself. The proxy reads only JSON, and writes the encoding
    // that the client asked for. The proxy also keeps the `timeout`: Kubo must not stop between removing a pin and making it again.
    const secret = this.#settings.hasOwnSecrets ? ['api-auth'] : []
    const query = changedQuery(call.query, ['silent', 'encoding', 'enc', 'flotilla-wait', 'timeout', ...secret], [['encoding', 'json']])
    const [, ...fields] = this.#heads.request(head, ports).split(/(?<=\n)/)
    const hasHost = headerOf(head.headers, 'host') !== undefined
    return forwardUpload(upload, {
      ...context,
      exchange,
      upstream: this.#upstream.connect(),
      head: `POST ${call.path}?${query} HTTP/1.1\r\n${hasHost ? '' : 'Host: kubo\r\n'}${fields.join('')}`,
      toClient: this.#heads.response(head, ports) ?? (text => text),
      unreachable: error => this.#upstream.unreachable(error),
      abandoned: this.#abandoned
    })
  }

  /** The id of this peer. It never changes, so it is read once. */
  #whoami(): Promise<PeerId> {
    this.#self ??= this.#api.id().then(
      ({ id }) => id,
      error => {
        this.#self = null
        throw error
      }
    )
    return this.#self
  }

  #waitLevelOf(call: Call, head: RequestHead): ProxyWaitLevel | undefined {
    const wanted = call.text('flotilla-wait') ?? headerOf(head.headers, 'x-flotilla-wait')
    return wanted === undefined ? this.#settings.waitFor : waitLevels.find(level => level === wanted)
  }
}
