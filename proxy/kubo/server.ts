/**
 * The IPFS proxy: Kubo's RPC API on a port of this peer. Calls that pin become pins of the cluster. All other requests pass to Kubo unchanged.
 *
 * @see https://docs.ipfs.tech/reference/kubo/rpc/
 */
import { createServer, type Server, type Socket } from 'node:net'
import type { Caller, Access as ClusterAccess, ClusterApi } from '../../src/api.ts'
import { ClusterError, messageOf } from '../../src/errors.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { RateLimitedLine } from '../../src/runtime/rate-limited-line.ts'
import type { AccessRule } from '../../src/secret.ts'
import { authorizationOf } from '../../src/secret.ts'
import { tokenIn } from '../../src/tokens.ts'
import { HostNames } from '../http/host-names.ts'
import { RefusedSecrets, type SecretMetrics } from '../http/refused-secrets.ts'
import { listen, type OpenServer, opened } from '../http/server.ts'
import { Access, accessDenied } from './admission/access.ts'
import { Gate } from './admission/gate.ts'
import { HeadTranslator } from './admission/head-translator.ts'
import { holderRefusal } from './admission/holders.ts'
import type { Ports } from './admission/origins.ts'
import { isComplete } from './commands/arguments.ts'
import { sendFailure, sendText } from './commands/command-answer.ts'
import { CommandRunner } from './commands/command-runner.ts'
import type { ProxyWaitLevel } from './commands/context.ts'
import { type CommandCall, commandIn, readCall, unreadableCall } from './commands/read-call.ts'
import { UnreplicatedCommands } from './commands/unreplicated.ts'
import { Connection, type Decision, type Exchange } from './http/connection.ts'
import { headerOf, type RequestHead } from './http/head.ts'
import { pathOf } from './http/target.ts'
import { Upstream } from './http/upstream.ts'

export interface IpfsProxySettings {
  /** Multiaddresses to listen on; the setting `api.ipfsproxy.listen_multiaddress`. */
  readonly listen: readonly string[]
  /** Kubo's API: a multiaddress or a URL. */
  readonly node: string
  /** How far a pin must be when its call returns. A call can choose otherwise by the header `X-Flotilla-Wait` or the option `flotilla-wait`. */
  readonly waitFor: ProxyWaitLevel
  /** Time for calls in progress when the proxy closes. After it their connections are cut. */
  readonly closeTimeoutMs: number
  /**
   * Secret of this peer for a Kubo with `API.Authorizations`: `bearer:…` or `basic:user:password`. Clients need a secret of their own for Kubo, unless
   * `access` says what they may do.
   */
  readonly nodeAuthorization?: string | null
  /** Whether a new pin stays if its client leaves, or its `timeout` ends, before enough peers have it. Default: it does not, as with Kubo. */
  readonly keepsTrying?: boolean
  /** Whether `repo/stat`, `stats/repo` and `repo/gc` cover the Kubos of all peers, or only the Kubo behind the proxy. Default: all. */
  readonly sums?: 'all' | 'local'
  /** Refuses commands that pin and that the proxy cannot replicate. Default: they pass, with a warning in the log. */
  readonly isStrict?: boolean
  /** Host names that browsers may use, besides addresses and local names; the setting `flotilla.host_names`. */
  readonly hostNames?: readonly string[]
  /** Secrets of clients, and the paths that each may use. Default: no secrets, and Kubo judges each client. */
  readonly access?: readonly AccessRule[]
  /** Whether callers without a token are refused, unless `access` allows them; the setting `flotilla.require_token`. Default: they are not. */
  readonly isTokenRequired?: boolean
}

export interface IpfsProxyMetrics extends Partial<SecretMetrics> {
  countUnreplicated(command: string, fate: 'passed' | 'refused'): void
}

interface IpfsProxyParts {
  readonly api: ClusterApi
  /** Decides what the holder of a token may do. Without it the port knows no tokens. */
  readonly access?: ClusterAccess | undefined
  readonly log: Log
  readonly metrics?: IpfsProxyMetrics | undefined
}

const secretMissing =
  'flotilla.kubo_authorization is for this peer alone: have clients show a secret of API.Authorizations of Kubo, or name secrets for them in flotilla.door_access'

/** @throws ClusterError `cannot_start` if it cannot listen. Nothing is left open then. */
export function openIpfsProxy(parts: IpfsProxyParts, settings: IpfsProxySettings): Promise<OpenServer> {
  return opened(new IpfsProxy(parts, settings))
}

class IpfsProxy implements OpenServer {
  readonly #log: Log
  readonly #metrics: IpfsProxyMetrics | undefined
  readonly #settings: IpfsProxySettings
  readonly #upstream: Upstream
  readonly #gate: Gate
  readonly #heads: HeadTranslator
  readonly #runner: CommandRunner
  readonly #access: Access
  readonly #tokens: ClusterAccess | undefined
  /** For holders of tokens, who have the rights of this peer in Kubo. */
  readonly #holderHeads: HeadTranslator
  readonly #holderRunner: CommandRunner
  readonly #unreplicated: UnreplicatedCommands
  readonly #hostNames: HostNames
  readonly #refusedPages: RateLimitedLine
  readonly #missingSecrets: RateLimitedLine
  readonly #refusedSecrets: RefusedSecrets
  readonly #tasks: Tasks
  readonly #servers: Server[] = []
  readonly #addresses: string[] = []
  readonly #connections = new Set<Connection>()

  constructor({ api, access, log, metrics }: IpfsProxyParts, settings: IpfsProxySettings) {
    const clock = systemClock
    this.#log = log
    this.#metrics = metrics
    this.#settings = settings
    const { nodeAuthorization = null } = settings
    this.#upstream = new Upstream(settings.node, nodeAuthorization === null ? null : authorizationOf(nodeAuthorization))
    this.#access = new Access(settings.access ?? [])
    this.#gate = new Gate({ upstream: this.#upstream, clock, hasOwnSecrets: this.#access.isOn })
    this.#heads = new HeadTranslator(this.#upstream, this.#access.isOn)
    this.#unreplicated = new UnreplicatedCommands({ upstream: this.#upstream, clock, log })
    this.#hostNames = new HostNames(settings.hostNames ?? [])
    this.#refusedPages = new RateLimitedLine(log)
    this.#missingSecrets = new RateLimitedLine(log)
    this.#refusedSecrets = new RefusedSecrets({ log, metrics }, 'kubo')
    this.#tasks = new Tasks(logFailures(log))
    const { waitFor, keepsTrying = false } = settings
    this.#runner = new CommandRunner(
      { api, log, clock, tasks: this.#tasks, upstream: this.#upstream, gate: this.#gate, heads: this.#heads },
      { waitFor, keepsTrying, hasOwnSecrets: this.#access.isOn }
    )
    this.#tokens = access
    this.#holderHeads = new HeadTranslator(this.#upstream, true)
    const gate = new Gate({ upstream: this.#upstream, clock, hasOwnSecrets: true })
    this.#holderRunner = new CommandRunner(
      { api, log, clock, tasks: this.#tasks, upstream: this.#upstream, gate, heads: this.#holderHeads },
      { waitFor, keepsTrying, hasOwnSecrets: true }
    )
  }

  get addresses(): readonly string[] {
    return this.#addresses
  }

  async start(): Promise<void> {
    for (const address of this.#settings.listen) {
      // With `allowHalfOpen`, a client that has closed its sending side still gets its answer.
      const server = createServer({ allowHalfOpen: true, noDelay: true }, client => this.#accept(client))
      this.#servers.push(server)
      this.#addresses.push(await listen(server, address, 'api.ipfsproxy.listen_multiaddress'))
    }
    this.#tasks.supervise('commands of kubo', signal => this.#unreplicated.watch(signal), systemClock)
    this.#tasks.supervise('gate of kubo', signal => this.#gate.watch(signal), systemClock)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = this.#servers
      .filter(({ listening }) => listening)
      .map(server => new Promise<void>(resolve => server.close(() => resolve())))
    // Busy connections become idle one by one, so this runs until all are closed.
    const closeIdle = () => {
      for (const connection of this.#connections) connection.closeWhenIdle()
    }
    closeIdle()
    const idle = setInterval(closeIdle, 20)
    const cut = setTimeout(() => {
      for (const connection of this.#connections) connection.cut()
    }, this.#settings.closeTimeoutMs)
    await Promise.all(closed)
    clearInterval(idle)
    clearTimeout(cut)
    // After the connections: the calls on them use the signal of these tasks.
    await this.#tasks[Symbol.asyncDispose]()
    this.#upstream[Symbol.dispose]()
  }

  #accept(client: Socket): void {
    const ports: Ports = { proxy: client.localPort ?? null, kubo: this.#upstream.port }
    const connection = new Connection({
      client,
      decide: head => this.#decide(head, { ports, address: client.remoteAddress ?? '' }),
      connect: onread => this.#upstream.connect(onread),
      unreachable: (response, error) => sendFailure(response, this.#upstream.unreachable(error)),
      onFailure: error => this.#log.error({ err: error, reason: messageOf(error) }, 'kubo call failed')
    })
    this.#connections.add(connection)
    client.once('close', () => this.#connections.delete(connection))
  }

  #decide(head: RequestHead, { ports, address }: { readonly ports: Ports; readonly address: string }): Decision {
    const path = pathOf(head.target)
    // The path only: the query may hold secrets.
    this.#log.debug({ method: head.method, path }, 'kubo call')
    const refusal = this.#hostRefusal(head)
    if (refusal !== undefined) {
      this.#refusedPages.warn({ reason: refusal }, 'a page was refused')
      return serve(({ response }) => sendText(response, 403, `${refusal}\n`))
    }
    const token = this.#tokens && tokenIn(headerOf(head.headers, 'authorization'))
    const holder = token === undefined ? undefined : this.#tokens?.holder(token, address)
    if (holder instanceof ClusterError) return this.#denyToken(holder)
    if (holder !== undefined) return this.#decideFor(holder, head, { path, ports })
    if (this.#settings.isTokenRequired && !this.#access.isOn) return this.#deny(head)
    if (!this.#access.allows(path, head.headers)) return this.#deny(head)
    if (this.#isSecretMissing(head)) this.#missingSecrets.warn({ reason: secretMissing }, 'a client showed no secret')
    if (head.method !== 'POST' || head.hasOddExpectation) return this.#pass(head, ports)
    const found = readCall(head.target)
    if (found !== undefined && this.#isForCluster(found, head)) {
      return { kind: 'serve', serve: exchange => this.#runner.run(exchange, found, ports) }
    }
    const unreadable = unreadableCall(head.target, head.headers)
    if (unreadable !== undefined) return { kind: 'serve', serve: exchange => this.#runner.refuse(exchange, unreadable, ports) }
    return this.#unreplicatedCommand(path) ?? this.#pass(head, ports)
  }

  /** Decides for the holder of a token. */
  #decideFor(caller: Caller, head: RequestHead, { path, ports }: { readonly path: string | undefined; readonly ports: Ports }): Decision {
    const refusal = holderRefusal(caller, head, path)
    if (refusal !== undefined) return serve(({ response }) => sendText(response, 403, `${refusal}\n`))
    const found = head.method === 'POST' && !head.hasOddExpectation ? readCall(head.target) : undefined
    if (found !== undefined && this.#isForCluster(found, head))
      return { kind: 'serve', serve: exchange => this.#holderRunner.run(exchange, found, ports, caller) }
    const unreadable = head.method === 'POST' ? unreadableCall(head.target, head.headers) : undefined
    if (unreadable !== undefined) return { kind: 'serve', serve: exchange => this.#holderRunner.refuse(exchange, unreadable, ports) }
    // Kubo would show or change its own pins, which belong to all.
    const isOfPins = found !== undefined || (path !== undefined && (commandIn(path)?.command.arguments ?? 'files') !== 'files')
    if (caller.may !== 'administer' && isOfPins)
      return serve(({ response }) => sendText(response, 400, 'an argument is missing, or an option cannot be read\n'))
    const heads = this.#holderHeads
    return (
      this.#unreplicatedCommand(path) ?? { kind: 'pass', head: heads.changedRequest(head, ports), rewrite: heads.response(head, ports) }
    )
  }

  #denyToken(error: ClusterError): Decision {
    return serve(({ response, address }) => {
      if (error.code !== 'unauthorized') sendFailure(response, error)
      else this.#refusedSecrets.refuse(address, () => sendText(response, 403, `${error.message}\n`))
    })
  }

  #isForCluster({ command, call }: CommandCall, { headers }: RequestHead): boolean {
    return isComplete(command.arguments, call.args, headers) && !(command.isSum && this.#settings.sums === 'local')
  }

  #deny({ headers }: RequestHead): Decision {
    const isWrong = this.#access.isWrong(headers)
    return serve(({ response, address }) => {
      const answer = () => sendText(response, 403, accessDenied)
      if (isWrong) this.#refusedSecrets.refuse(address, answer)
      else answer()
    })
  }

  #hostRefusal({ headers }: RequestHead): string | undefined {
    const host = headerOf(headers, 'host')
    if (host === undefined || this.#hostNames.isKnown(host)) return undefined
    const shown: Record<string, string> = {}
    for (let at = 0; at < headers.length; at += 2) shown[(headers[at] ?? '').toLowerCase()] ??= headers[at + 1] ?? ''
    return this.#hostNames.refusal(shown)
  }

  /** Whether Kubo asks for a secret and the client shows none. Kubo will refuse the request. */
  #isSecretMissing({ headers }: RequestHead): boolean {
    if (this.#upstream.authorization === null || this.#access.isOn || this.#gate.isOpenToAll) return false
    return headerOf(headers, 'authorization') === undefined
  }

  #unreplicatedCommand(path: string | undefined): Decision | undefined {
    const command = path === undefined ? undefined : this.#unreplicated.find(path)
    if (command === undefined) return undefined
    const { isStrict } = this.#settings
    this.#metrics?.countUnreplicated(command, isStrict ? 'refused' : 'passed')
    this.#log.warn({ command, isRefused: isStrict }, 'this command pins on one node only')
    if (!isStrict) return undefined
    const words = `${command} would pin on one node only: this proxy does not know how to replicate it, and is set to refuse such commands\n`
    return serve(({ response }) => sendText(response, 501, words))
  }

  #pass(head: RequestHead, ports: Ports): Decision {
    return { kind: 'pass', head: this.#heads.changedRequest(head, ports), rewrite: this.#heads.response(head, ports) }
  }
}

function serve(act: (exchange: Exchange) => void): Decision {
  return { kind: 'serve', serve: async exchange => act(exchange) }
}
