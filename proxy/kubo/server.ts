/**
 * The IPFS proxy: Kubo's RPC API on a port of this peer. Calls that pin become pins of the cluster. All other requests pass to Kubo unchanged.
 * The proxies of other members take the reads of pins that this Kubo lacks, and while it is down, all reads and uploads.
 *
 * @see https://docs.ipfs.tech/reference/kubo/rpc/
 */
import type { Access, Caller, ClusterApi } from '../../src/api/cluster-api.ts'
import type { ReturnLevel } from '../../src/api/copy-levels.ts'
import { tokenIn } from '../../src/api/customers.ts'
import type { ContentApi } from '../../src/api/gateway.ts'
import type { FailoverApi } from '../../src/api/proxy-failover.ts'
import { allows } from '../../src/api/rights.ts'
import type { UploadApi } from '../../src/api/upload-pipeline.ts'
import { ClusterError, expiredTokenOf, isFault } from '../../src/errors.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { RateLimitedLine } from '../../src/runtime/rate-limited-line.ts'
import { type AccessRule, authorizationOf } from '../../src/secret.ts'
import { graceBytes } from '../http/api-server.ts'
import { revocationCheckMs } from '../http/callers.ts'
import { HostNames } from '../http/host-names.ts'
import { RefusedSecrets, type SecretMetrics } from '../http/refused-secrets.ts'
import { reverseProxyOf } from '../http/reverse-proxy.ts'
import { drain, listen, type OpenServer, opened } from '../http/server.ts'
import { loginNeeded, TrustedCallers } from '../http/trusted-callers.ts'
import { isForeign } from './access/gate.ts'
import type { Ports } from './access/origins.ts'
import { ProxySecrets } from './access/proxy-secrets.ts'
import { readable, tokenRefusal } from './access/token-rights.ts'
import { hasRequiredArguments } from './commands/arguments.ts'
import { sendFailure, sendText } from './commands/command-answer.ts'
import { CommandRunner } from './commands/command-runner.ts'
import { type NameDirectory, OwnNameMatcher } from './commands/own-names.ts'
import { type CommandCall, commandIn, readAnyCall, readCall, readNameCall, readUpload, unreadableCall } from './commands/read-call.ts'
import { UnreplicatedCommands } from './commands/unreplicated.ts'
import { readImportSettings } from './failover/import-settings.ts'
import { KuboProfile } from './failover/kubo-profile.ts'
import { MemberRelay } from './failover/member-relay.ts'
import { outageWorker } from './failover/outages.ts'
import { layoutCondition, otherLayoutStatus, type Relay, relayableCall, relayOf } from './failover/relayed-request.ts'
import { ReplayableExchange } from './failover/replayable-exchange.ts'
import { DownloadSlots, downloadCommands } from './http/download-slots.ts'
import type { ClientExchange, Exchange, Serve } from './http/exchange.ts'
import { hasBody, headerOf, headerPairs, type RequestHead, valuesOf } from './http/head.ts'
import { type PassListener, passThrough } from './http/pass-through.ts'
import { RpcServer } from './http/rpc-server.ts'
import { isOfApi, readQuery, requestPathOf, splitTarget } from './http/target.ts'
import { Upstream } from './http/upstream.ts'
import { serveLeased } from './leases/leased-calls.ts'
import { storingOf } from './leases/storing-commands.ts'
import { contentReadOf } from './reads/content-read.ts'
import { ReadRouter } from './reads/read-router.ts'

export interface IpfsProxySettings {
  /** Multiaddresses to listen on; the setting `api.ipfsproxy.listen_multiaddress`. */
  readonly listen: readonly string[]
  /** Kubo's API: a multiaddress or a URL. */
  readonly node: string
  /** How far a pin must have replicated before its call returns. A call can override it by the header `X-Flotilla-Wait` or the option `flotilla-wait`. */
  readonly waitFor: ReturnLevel
  /** Grace period for calls in progress at shutdown. After it their connections are destroyed. */
  readonly closeTimeoutMs: number
  /**
   * Secret of this peer for a Kubo with `API.Authorizations`: `bearer:…` or `basic:user:password`. Clients need a secret of their own for Kubo, unless
   * `access` says what they may do.
   */
  readonly nodeAuthorization: string | null
  /** Whether a new pin stays if its client leaves, or its `timeout` ends, before enough peers have it. With Kubo alone it does not. */
  readonly keepsTrying: boolean
  /** How long an archive may wait for a block that it lacks; the setting `ipfs_connector.ipfshttp.pin_timeout`. */
  readonly pinTimeoutMs: number
  /** Bounds the options of a pin as it does at the REST API; the setting `api.restapi.max_header_bytes`. */
  readonly restHeaderBytes: number
  /** Where the settings of Kubo are kept for its outages. `undefined` keeps them only in memory. */
  readonly profileFile: string | undefined
  /** Whether `repo/stat`, `stats/repo` and `repo/gc` cover the Kubos of all peers, or only the Kubo behind the proxy. */
  readonly sums: 'all' | 'local'
  /** Host names that browsers may use, besides addresses and local names; the setting `flotilla.host_names`. */
  readonly hostNames: readonly string[]
  /** Secrets of clients, and the paths that each may use. If there are none, Kubo authorizes each client. */
  readonly access: readonly AccessRule[]
  /** Whether callers without a token are refused, unless `access` allows them; the setting `flotilla.require_token`. */
  readonly isTokenRequired: boolean
  /** Networks that need no login otherwise, besides this machine; the setting `flotilla.trusted_networks`. */
  readonly trustedNetworks: readonly string[]
}

export interface IpfsProxyMetrics extends SecretMetrics {
  countUnreplicated(command: string): void
}

interface IpfsProxyParts {
  readonly api: ClusterApi
  /** Authorizes the owners of tokens. */
  readonly access: Access
  readonly content: NameDirectory & Pick<ContentApi, 'self' | 'reportFailedRead'>
  readonly failover: FailoverApi
  readonly uploads: UploadApi
  readonly log: Log
  readonly metrics: IpfsProxyMetrics | undefined
}

interface Client {
  /** Of the request, decoded. */
  readonly path: string | undefined
  readonly ports: Ports
  /** The owner of a token. */
  readonly caller: Caller | undefined
  readonly address: string
  /** The call comes from another member, which has authorized its client. */
  readonly relay?: Relay
}

const pageNotNamed =
  'a * in API.HTTPHeaders.Access-Control-Allow-Origin of Kubo lets no page use the cluster: replace it with the origins of your pages, or have them send a token'
const secretMissing =
  'flotilla.kubo_authorization is for this peer alone: have clients show a secret of API.Authorizations of Kubo, or name secrets for them in flotilla.door_access'

/** @throws ClusterError `cannot_start` if it cannot listen. Nothing is left open then. */
export function openIpfsProxy(parts: IpfsProxyParts, settings: IpfsProxySettings): Promise<OpenServer> {
  return opened(new IpfsProxy(parts, settings))
}

class IpfsProxy implements OpenServer {
  readonly addresses: string[] = []
  readonly #log: Log
  readonly #metrics: IpfsProxyMetrics | undefined
  readonly #settings: IpfsProxySettings
  readonly #upstream: Upstream
  readonly #secrets: ProxySecrets
  readonly #tokens: Access
  readonly #trusted: TrustedCallers
  /** For clients without a token. */
  readonly #runner: CommandRunner
  /** For clients with a token and for other members, whose calls reach Kubo with the secret of this peer. */
  readonly #tokenRunner: CommandRunner
  readonly #unreplicated: UnreplicatedCommands
  readonly #names: OwnNameMatcher
  readonly #content: IpfsProxyParts['content']
  readonly #hostNames: HostNames
  readonly #refusedPages: RateLimitedLine
  readonly #missingSecrets: RateLimitedLine
  readonly #refusedSecrets: RefusedSecrets
  readonly #tasks: Tasks
  readonly #cluster: FailoverApi
  readonly #uploads: UploadApi
  readonly #profile: KuboProfile
  readonly #failover: MemberRelay
  readonly #reads: ReadRouter
  readonly #downloads = new DownloadSlots()
  readonly #subscriptions = new DisposableStack()
  readonly #servers: RpcServer[] = []

  constructor({ api, access, content, failover: cluster, uploads, log, metrics }: IpfsProxyParts, settings: IpfsProxySettings) {
    const clock = systemClock
    this.#log = log
    this.#metrics = metrics
    this.#settings = settings
    const { nodeAuthorization } = settings
    this.#upstream = new Upstream(settings.node, nodeAuthorization === null ? null : authorizationOf(nodeAuthorization))
    this.#secrets = new ProxySecrets(settings.access)
    this.#tokens = access
    this.#trusted = new TrustedCallers(settings.trustedNetworks)
    this.#unreplicated = new UnreplicatedCommands({ upstream: this.#upstream, log })
    this.#hostNames = new HostNames(settings.hostNames)
    this.#refusedPages = new RateLimitedLine(log)
    this.#missingSecrets = new RateLimitedLine(log)
    this.#refusedSecrets = new RefusedSecrets({ log, metrics }, 'kubo')
    this.#tasks = new Tasks(logFailures(log))
    const { keepsTrying, pinTimeoutMs } = settings
    const waitFor = (): ReturnLevel => access.policy().pinWait ?? settings.waitFor
    this.#content = content
    this.#names = new OwnNameMatcher(content)
    const parts = { api, uploads, reads: cluster, log, clock, names: this.#names, tasks: this.#tasks, upstream: this.#upstream }
    const shared = { waitFor, keepsTrying, pinTimeoutMs, optionBytesMax: settings.restHeaderBytes + graceBytes }
    this.#runner = new CommandRunner(parts, { ...shared, hasOwnSecrets: this.#secrets.isOn })
    this.#tokenRunner = new CommandRunner(parts, { ...shared, hasOwnSecrets: true })
    this.#cluster = cluster
    this.#uploads = uploads
    this.#profile = new KuboProfile({ ...parts, gate: this.#runner.gate }, { node: settings.node, file: settings.profileFile })
    this.#failover = new MemberRelay({ cluster, uploads, profile: this.#profile, log }, { waitFor })
    this.#reads = new ReadRouter({ cluster, relay: this.#failover, upstream: this.#upstream })
  }

  async start(): Promise<void> {
    await this.#startFailover(this.#cluster)
    for (const address of this.#settings.listen) {
      const { server } = this.#newServer(exchange => this.#serveClient(exchange))
      this.addresses.push(await listen(server, address, 'api.ipfsproxy.listen_multiaddress', this.#settings.listen))
    }
    this.#tasks.spawn(systemClock, this.#unreplicated.worker, this.#runner.gate.worker)
    // A call such as `log/tail` or an upload can last for ever.
    const endRevoked = (): void => {
      for (const server of this.#servers) server.closeRevoked()
    }
    this.#subscriptions.use(setInterval(endRevoked, revocationCheckMs).unref())
  }

  #newServer(serve: ConstructorParameters<typeof RpcServer>[0]): RpcServer {
    const server = new RpcServer(serve, this.#log)
    this.#servers.push(server)
    return server
  }

  async #startFailover(cluster: FailoverApi): Promise<void> {
    await this.#profile.load()
    this.#tasks.spawn(systemClock, this.#profile.worker)
    const isBusy = (): boolean => this.#servers.some(server => server.isBusy)
    const watched = { cluster, upstream: this.#upstream, isBusy, onBack: () => this.#profile.wakeup.wake() }
    this.#tasks.spawn(systemClock, outageWorker(watched))
    const forMembers = this.#newServer(exchange => this.#decideForMember(exchange.head)(exchange))
    this.#subscriptions.use(cluster.serve(stream => forMembers.accept(stream)))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#subscriptions.dispose()
    const closed = this.#servers.map(server => server.close())
    const closeIdle = () => {
      for (const server of this.#servers) server.closeIdle()
    }
    const destroyAll = () => {
      for (const server of this.#servers) server.destroyAll()
    }
    await drain(closed, { closeIdle, destroyAll }, this.#settings.closeTimeoutMs)
    // After the connections: the calls on them use the signal of these tasks.
    await this.#tasks[Symbol.asyncDispose]()
    this.#failover[Symbol.dispose]()
    this.#upstream[Symbol.dispose]()
  }

  async #serveClient(exchange: ClientExchange): Promise<void> {
    const ports: Ports = { proxy: exchange.socket.localPort ?? null, kubo: this.#upstream.port }
    const serve = (await this.#refusalOfStranger(exchange, ports)) ?? this.#decide(exchange, ports)
    await serve(exchange)
  }

  /**
   * Keeps other machines and the pages of other origins out, unless they have to log in or Kubo names their origin. Only Kubo knows whether it
   * checks that, and it may have restarted with other settings, so it is asked.
   * @returns `undefined` if the request may go on
   */
  async #refusalOfStranger({ head, socket }: ClientExchange, ports: Ports): Promise<Serve | undefined> {
    const { method, target, headers } = head
    const authorization = headerOf(headers, 'authorization')
    // In these cases `#decide` checks a login.
    if (this.#secrets.isOn || this.#isTokenRequired || tokenIn(authorization) !== undefined) return undefined
    const isTrusted = this.#trusted.has(socket, valuesOf(headers, 'x-forwarded-for'))
    // Kubo runs commands only for a POST, to which every browser adds the origin.
    const isPage = method === 'POST' && headerOf(headers, 'origin') !== undefined && isForeign(headers, ports)
    if (isTrusted && !isPage) return undefined
    // Kubo checks secrets only for its commands, and not for paths such as /debug. A preflight never has one.
    if (method === 'OPTIONS' && isOfApi(target)) return undefined
    if (!isTrusted && (authorization === undefined || !isOfApi(target))) return refuse(403, loginNeeded)
    try {
      const { isKuboUp, refusal } = await this.#runner.gate.checkStranger({ isPage: isTrusted }, ports)
      if (refusal && !isKuboUp) return serve(({ response }) => response.send(refusal.status, refusal.headers, refusal.body))
      if (refusal?.status === 401 || refusal?.status === 403) return undefined
      return isTrusted ? this.#refusePage(pageNotNamed) : refuse(403, loginNeeded)
    } catch (error) {
      return serve(({ response }) => sendFailure(response, error))
    }
  }

  get #isTokenRequired(): boolean {
    return this.#tokens.policy().isTokenRequired ?? this.#settings.isTokenRequired
  }

  /** Browsers do not show such an answer to the page, so the reason is logged. */
  #refusePage(reason: string): Serve {
    this.#refusedPages.warn({ reason }, 'a page was refused')
    return refuse(403, reason)
  }

  #decide(exchange: ClientExchange, ports: Ports): Serve {
    const { head, address = '' } = exchange
    const path = requestPathOf(head.target)
    const refusal = this.#hostRefusal(head)
    if (refusal !== undefined) return this.#refusePage(refusal)
    const caller = this.#callerOf(head, address)
    if (caller instanceof ClusterError) return this.#denyToken(caller)
    const denial = caller === undefined ? this.#checkSecret(head, path) : undefined
    if (denial !== undefined) return denial
    exchange.isRevoked = caller?.isRevoked ?? (() => this.#isTokenRequired && !this.#secrets.isOn)
    const client = { path, ports, caller, address }
    // A token may use these commands for names of the cluster, although it may not pass them to Kubo.
    const named = path === undefined ? undefined : this.#nameCall(head, path, caller)
    if (named !== undefined) return this.#run(named, client)
    return (caller && this.#checkToken(caller, head, path)) ?? this.#route(head, client)
  }

  #decideForMember(head: RequestHead): Serve {
    const path = requestPathOf(head.target)
    const relay = relayOf(head)
    if (relay === undefined) return refuse(403, 'this peer does not take such a call from another member')
    const { address } = relay
    const caller = this.#callerOf(head, address)
    if (caller instanceof ClusterError) return refuse(403, caller.message)
    const client = { path, ports: { proxy: null, kubo: null }, caller, address, relay }
    return (caller && this.#checkToken(caller, head, path)) ?? this.#route(head, client)
  }

  /** @returns `undefined` if the request has no token */
  #callerOf({ headers }: RequestHead, address: string): Caller | ClusterError | undefined {
    const token = tokenIn(headerOf(headers, 'authorization'))
    return token === undefined ? undefined : this.#tokens.holder(token, address, 'proxy')
  }

  #checkToken(caller: Caller, head: RequestHead, path: string | undefined): Serve | undefined {
    const refusal = tokenRefusal(caller, head, path, this.#profile.version)
    return refusal === undefined ? undefined : refuse(403, refusal)
  }

  #runnerFor({ caller, relay }: Client): CommandRunner {
    return caller === undefined && relay === undefined ? this.#runner : this.#tokenRunner
  }

  /** @returns the call if it is about names or keys, and the cluster answers it */
  #nameCall(head: RequestHead, path: string, caller: Caller | undefined): CommandCall | undefined {
    const found = readNameCall(head.target, path)
    if (found === undefined || head.method !== 'POST' || !this.#isForCluster(found, head)) return undefined
    const { command, call } = found
    if (caller === undefined || caller.may === 'administer') return command.isOwn(call, this.#names) ? found : undefined
    const mayPass = Object.hasOwn(readable, call.name)
    return allows(caller.may, command.right) && (!mayPass || command.isOwn(call, this.#names)) ? found : undefined
  }

  #run(found: CommandCall, client: Client): Serve {
    const { ports, caller, address, relay } = client
    const runner = this.#runnerFor(client)
    const author = caller?.author ?? { name: '', address, port: 'proxy' }
    const failover = relay ? undefined : this.#failover
    if (relay?.layout === undefined) return exchange => runner.run(exchange, found, ports, { caller, author, failover })
    return async exchange => {
      const own = await readImportSettings(this.#upstream, exchange.signal).catch(error => sendFailure(exchange.response, error))
      if (own === undefined) return
      const condition = layoutCondition(relay, own)
      if (condition === undefined) sendText(exchange.response, otherLayoutStatus, 'this Kubo has other Import settings\n')
      else await runner.run(exchange, found, ports, { caller, author, ...condition })
    }
  }

  /** For a request that would pass to Kubo. @returns `undefined` if Kubo should be tried */
  #withoutKubo(head: RequestHead, client: Client): Serve | undefined {
    const { state } = this.#upstream
    // A stopped Kubo may be back. But a body that has been passed on cannot be sent to a member any more.
    const isWorthTrying = state === 'up' || (state === 'stopped' && (!hasBody(head) || relayableCall(head) === undefined))
    return isWorthTrying ? undefined : exchange => this.#failOver(exchange, client, this.#upstream.outage)
  }

  /** Has another member answer, unless the call has come from one. */
  async #failOver(original: Exchange, client: Client, outage: ClusterError): Promise<void> {
    const { ports, caller, relay } = client
    if (relay !== undefined) return sendFailure(original.response, outage)
    using exchange = new ReplayableExchange(original)
    await this.#failover.serve(exchange, { gate: this.#runnerFor(client).gate, ports, hasToken: caller !== undefined }, outage)
  }

  /** @returns the refusal for a client without a token; `undefined` if it may call */
  #checkSecret(head: RequestHead, path: string | undefined): Serve | undefined {
    if ((this.#isTokenRequired && !this.#secrets.isOn) || !this.#secrets.allows(path, head.headers)) return this.#deny(head, path)
    if (this.#isSecretMissing(head)) this.#missingSecrets.warn({ reason: secretMissing }, 'a client showed no secret')
    return undefined
  }

  /** Decides whether the cluster or Kubo answers an authorized request. */
  #route(head: RequestHead, client: Client): Serve {
    const { path, ports, caller } = client
    const runner = this.#runnerFor(client)
    // Kubo refuses such a request, whatever its command is.
    if (head.method !== 'POST') return exchange => this.#pass(exchange, head, client, [])
    const found = readCall(head.target)
    if (found !== undefined && this.#isForCluster(found, head)) return this.#run(found, client)
    const unreadable = unreadableCall(head.target, head.headers)
    if (unreadable !== undefined) return exchange => runner.refuse(exchange, unreadable, ports)
    if (caller !== undefined && caller.may !== 'administer') {
      // Kubo would show or change its own pins, which belong to all clients.
      const isOfPins = found !== undefined || (path !== undefined && (commandIn(path)?.command.arguments ?? 'files') !== 'files')
      if (isOfPins) return refuse(400, 'an argument is missing, or an option cannot be read')
    }
    // An upload that is left pins nothing. The proxy reads it only to meter it, to list the blocks of its archives, or for a garbage collection.
    const isRead = caller?.beginUpload || this.#uploads.wouldWait() || (path === '/api/v0/dag/import' && hasBody(head))
    const withPermit = isRead && readUpload(head.target)
    if (withPermit) return this.#run(withPermit, client)
    // Kubo answers before the body has ended, and a reverse proxy would then send no more of it.
    const proxiedAdd = path === '/api/v0/add' && hasBody(head) && reverseProxyOf(head.headers) && readAnyCall(head.target)
    if (proxiedAdd) return this.#run(proxiedAdd, client)
    const refusal = hasBody(head) && storesContent(head.target) ? this.#uploads.refusal() : undefined
    if (refusal) return serve(({ response }) => sendFailure(response, refusal))
    return this.#withoutKubo(head, client) ?? this.#unreplicatedCommand(path) ?? (exchange => this.#passWithLease(exchange, client))
  }

  /** A call gets a lease if it may leave something in Kubo that a garbage collection must keep. */
  #passWithLease(exchange: Exchange, client: Client): Promise<void> {
    const { head } = exchange
    const { path = '', ports, caller } = client
    const serve = (listener?: PassListener) => this.#passOrRelay(exchange, client, listener)
    const storing = storingOf(head.target, path)
    if (storing === undefined) return serve()
    const isAuthorized = async (command: string) =>
      (await this.#runnerFor(client).gate.check(command, head.headers, ports)).refusal === null
    return serveLeased(this.#uploads, { exchange, path, storing, prefix: caller?.prefix, upstream: this.#upstream, isAuthorized, serve })
  }

  async #passOrRelay(exchange: Exchange, client: Client, listener: PassListener = {}): Promise<void> {
    const { path, ports, address, caller, relay } = client
    const head = readsByPath(path) ? this.#names.withPaths(exchange.head) : exchange.head
    if (dependsOnPins(path)) await this.#uploads.awaitUnpins(exchange).catch(() => {}) // it fails only if the client has left
    const read = path === undefined ? undefined : contentReadOf(head, path)
    if (read === undefined) return await this.#pass(exchange, head, client, [listener])
    const reader = {
      exchange,
      runner: this.#runnerFor(client),
      ports,
      address,
      hasToken: caller !== undefined,
      isMember: relay !== undefined
    }
    const own = await this.#reads.route(head, read, reader)
    if (own === undefined) return
    // A read with a permit may wait for the network, and would keep a slot without using Kubo.
    const needsSlot = own.permit === undefined && downloadCommands.includes(read.command)
    using permit = needsSlot ? await this.#downloads.take(caller?.prefix || address, exchange) : own.permit
    await this.#pass(exchange, own.head, client, [listener, permit ?? {}])
  }

  /** @param head that of the exchange, with the changes of this peer */
  async #pass(exchange: Exchange, head: RequestHead, client: Client, listeners: readonly PassListener[]): Promise<void> {
    // An outage may have begun while the call has waited.
    const withoutKubo = this.#withoutKubo(head, client)
    if (withoutKubo) return await withoutKubo(exchange)
    const passed = this.#runnerFor(client).translate(head, client.ports)
    const options = { ...passed, upstream: this.#upstream, listeners: [...listeners, this.#failureReporter(head, client)] }
    const outage = await passThrough(exchange, options)
    if (outage === undefined) return
    // A read that was stopped for lack of space would fill the next member too.
    if (hasBody(head) || isFault(outage, 'refused')) sendFailure(exchange.response, outage)
    else await this.#failOver(exchange, client, outage)
  }

  /** Has the peer look for the cause if a call that has passed to Kubo fails or stalls. */
  #failureReporter({ target }: RequestHead, { path }: Client): PassListener {
    const reportRead = (): void => {
      const paths = readsByPath(path) ? readQuery(splitTarget(target).query).get('arg') : undefined
      for (const read of paths ?? []) this.#content.reportFailedRead(this.#content.self, read)
    }
    return {
      onStall: () => (storesContent(target) ? this.#cluster.checkDisk() : reportRead()),
      onAnswered: outcome => outcome === 'failed' && reportRead()
    }
  }

  #denyToken(error: ClusterError): Serve {
    return serve(({ response, address }) => {
      if (error.code !== 'unauthorized') sendFailure(response, error)
      else this.#refusedSecrets.refuse(address, () => sendText(response, 403, `${error.message}\n`), expiredTokenOf(error))
    })
  }

  #isForCluster({ command, call }: CommandCall, { headers }: RequestHead): boolean {
    return hasRequiredArguments(command.arguments, call.args, headers) && !(command.isSum && this.#settings.sums === 'local')
  }

  #deny({ headers }: RequestHead, path: string | undefined): Serve {
    const isWrong = this.#secrets.isWrong(headers)
    return serve(({ response, address }) => {
      const answer = () => sendText(response, 403, this.#secrets.refusal(path, headers))
      if (isWrong) this.#refusedSecrets.refuse(address, answer)
      else answer()
    })
  }

  #hostRefusal({ headers }: RequestHead): string | undefined {
    const host = headerOf(headers, 'host')
    if (host === undefined || this.#hostNames.isKnown(host)) return undefined
    const byName: Record<string, string> = {}
    for (const [name, value] of headerPairs(headers)) byName[name.toLowerCase()] ??= value
    return this.#hostNames.refusal(byName)
  }

  /** Whether Kubo requires a secret and the client sends none. Kubo will refuse the request. */
  #isSecretMissing({ headers }: RequestHead): boolean {
    if (this.#upstream.authorization === null || this.#secrets.isOn || this.#runner.gate.isOpenToAll) return false
    return headerOf(headers, 'authorization') === undefined
  }

  #unreplicatedCommand(path: string | undefined): Serve | undefined {
    const command = path === undefined ? undefined : this.#unreplicated.find(path)
    if (command === undefined) return undefined
    this.#metrics?.countUnreplicated(command)
    return refuse(
      501,
      `${command} would pin on one node only: this proxy does not know how to replicate it, so upgrade flotilla, or send it to Kubo itself`
    )
  }
}

/** Whether Kubo takes the arguments of this command as paths to content that it only reads. */
function readsByPath(path = ''): boolean {
  const command = path.replace('/api/v0/', '')
  return Object.hasOwn(readable, command) && !['name/resolve', 'id', 'files/stat'].includes(command)
}

/** Whether Kubo's answer would show a pin that the cluster has just removed. */
function dependsOnPins(path = ''): boolean {
  return /^\/api\/v0\/(block\/rm|repo\/gc)(\/|$)/.test(path)
}

/** Whether Kubo stores the body of this call, with or without a pin. */
function storesContent(target: string): boolean {
  return readUpload(target) !== undefined || /^\/api\/v0\/files\/write(\/|$)/.test(requestPathOf(target) ?? '')
}

function refuse(status: number, message: string): Serve {
  return serve(({ response }) => sendText(response, status, `${message}\n`))
}

function serve(act: (exchange: Exchange) => void): Serve {
  return async exchange => act(exchange)
}
