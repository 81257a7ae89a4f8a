/**
 * The model of Kubo (`kubo-model`) on a port, for tests that script it. It records its calls, and fails if a test asks for it. It has the
 * content of every CID unless that is `lost`, reaches every node, and needs no time.
 */
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import type { Kubo, KuboSettings } from '../../cluster/kubo/kubo.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import type { Cid } from '../../src/types.ts'
import { bytesOfTestCid } from './cids.ts'
import { kuboClient } from './kubo-client.ts'
import type { Block } from './kubo-model/blocks.ts'
import { commands } from './kubo-model/commands.ts'
import { CommandError, ModelKubo, notFound, type Swarm } from './kubo-model/model-kubo.ts'
import { type Reply, socketReply } from './kubo-model/reply.ts'
import { kuboIds } from './peer-ids.ts'

export type Fault =
  /** Reads the request and never answers. */
  | { readonly type: 'hang' }
  /** Reports progress twice a second that never grows: `nodes` nodes, by default none. */
  | { readonly type: 'stuck'; readonly nodes?: number }
  /** Reports one more node in each line until the promise resolves, and then finishes. */
  | { readonly type: 'slow'; readonly until: Promise<unknown> }
  /** Closes the connection after the first line. */
  | { readonly type: 'close' }
  /** Fails before the first output. */
  | { readonly type: 'error'; readonly message: string; readonly status?: number; readonly isText?: boolean }
  /** Fails after some output, with the message in the trailer. */
  | { readonly type: 'late'; readonly message: string }
  /** Answers with this text, and does nothing. */
  | { readonly type: 'body'; readonly text: string }

/**
 * The content here is invented, so commands that would show its bytes are not found, except `block/get` of a once pinned `testCid`. Nor are
 * those about Kubo's own setup, except `config`, which shows safe settings.
 */
const servedCommands =
  /^(id|version|resolve|diag\/sys|routing\/findprovs|pin\/.*|(repo|block|dag|files)\/stat|swarm\/(peer.*|connect|disconnect))$/
const rootBytes = new Uint8Array(100)
const noBytes = new Uint8Array()

export class FakeKubo implements AsyncDisposable {
  /** Peer id of this Kubo. Members with the same id share one copy. */
  id: string
  readonly pins: ModelKubo['pins']
  /** Incomplete pins, each with its missing block. Other nodes have the block, unless `dag/stat` has a fault. */
  readonly lost = new Map<Cid, Cid>()
  /** Bytes of files, by root. */
  readonly sizes = new Map<Cid, number>()
  /** How many nodes say that they have a CID. */
  readonly providers = new Map<Cid, number>()
  /** Commands as they came, with their first argument. */
  readonly calls: string[] = []
  #lists = 0
  /** The list of recursive pins of a comparison has ended. */
  #isDirectNext = false
  /** Peer ids of connected nodes. */
  readonly connections: ModelKubo['connections']
  /** Nodes that are connected only over a circuit relay. Kubo dials no other address meanwhile. */
  readonly relayed = new Set<string>()
  /** Remote addresses of connections by peer id, where a test needs a certain one. */
  readonly remoteAddresses = new Map<string, string>()
  /** Peerings: peer ids with their addresses. */
  readonly peerings: ModelKubo['peerings']
  /** Every CID in a call of `pin/add`. */
  readonly pinned: Cid[] = []
  /** Those among them that Kubo was told not to announce. */
  readonly quiet: Cid[] = []
  /** Calls whose client disconnected before the answer. */
  readonly cutOff: string[] = []
  /** Faults by command (`pin/add`), or by command and first argument (`pin/add bafk…`). */
  readonly faults = new Map<string, Fault>()
  /** Calls of `pin/add` that run now, and the highest number so far. */
  running = 0
  runningMost = 0
  /** Before 0.38 the name of a pin is only in the list of all pins. */
  version = '0.43.1'
  repoBytes = 1_000
  maxBytes = 10_000
  diskBytes = 1e12
  /** Called before each line of a list of pins. */
  onListed: (() => Promise<void> | void) | undefined
  /** Called before the answer to `dag/stat`. */
  onWalked: (() => Promise<void> | void) | undefined
  /** Time between two lines of a fault. */
  lineIntervalMs = 5
  readonly #model: ModelKubo
  /** The entries of `lost` whose blocks were taken out of the model. */
  readonly #removedBlocks = new Map<Cid, Cid>()
  #server: Server | undefined
  #sockets = new Set<Socket>()
  #port = 0

  constructor({ id = 'kubo-id' }: { id?: string } = {}) {
    this.id = id
    this.#model = new ModelKubo(id, {
      clock: systemClock,
      swarm: this.#swarm(),
      blockOf: cid => this.#storeContent(cid),
      repoBytes: () => this.repoBytes,
      onChange: () => this.#forgetFetched()
    })
    this.#model.blockMs = 0
    this.pins = this.#model.pins
    this.connections = this.#model.connections
    this.peerings = this.#model.peerings
  }

  static async start(options: { id?: string } = {}): Promise<FakeKubo> {
    const kubo = new FakeKubo(options)
    await kubo.start()
    return kubo
  }

  get api(): string {
    return `/ip4/127.0.0.1/tcp/${this.#port}`
  }

  client(settings: Partial<KuboSettings> = {}): Kubo {
    return kuboClient(this.api, { timeoutMs: 5_000, ...settings })
  }

  /** Listens, on the same port as before if there was one. */
  async start(): Promise<void> {
    const server = createServer((request, response) => void this.answer(request.url ?? '', socketReply(response)))
    // As in Kubo, an idle connection stays open. Node.js would end it on real time, which a peer takes for a restart of its Kubo.
    server.keepAliveTimeout = 0
    server.on('connection', socket => {
      this.#sockets.add(socket)
      socket.on('close', () => this.#sockets.delete(socket))
    })
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen(this.#port, '127.0.0.1', resolve)
    })
    this.#server = server
    this.#port = (server.address() as AddressInfo).port
  }

  /** Closes all connections and the port, as if the process was killed. */
  async stop(): Promise<void> {
    const server = this.#server
    this.#server = undefined
    if (server === undefined) return
    const closed = new Promise(resolve => server.close(resolve))
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }

  count(command: string): number {
    return this.calls.filter(call => call === command || call.startsWith(`${command} `)).length
  }

  /** How often all pins of one mode were listed for a comparison, which lists recursive pins, then direct ones. New pins look for direct ones alone. */
  get lists(): number {
    return this.#lists
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
  }

  protected async answer(path: string, reply: Reply): Promise<void> {
    const { pathname, searchParams: query } = new URL(path, 'http://kubo')
    const command = pathname.replace('/api/v0/', '')
    this.#record(command, query, reply)
    // The first argument with a fault ends the call.
    const args = query.getAll('arg')
    const fault = args.map(arg => this.faults.get(`${command} ${arg}`)).find(Boolean) ?? this.faults.get(command)
    const isPin = command === 'pin/add'
    if (isPin) this.runningMost = Math.max(this.runningMost, ++this.running)
    try {
      if (fault) {
        await this.#inject(fault, command, reply)
        if (fault.type !== 'slow' || reply.closed.aborted) return
      }
      await this.#run(command, query, reply)
      if (listedMode(command, query) === 'recursive') this.#isDirectNext = true
    } finally {
      if (isPin) this.running--
    }
  }

  #record(command: string, query: URLSearchParams, reply: Reply): void {
    const args = query.getAll('arg') as Cid[]
    const name = args[0] ? `${command} ${args[0]}` : command
    this.calls.push(name)
    reply.closed.addEventListener('abort', () => this.cutOff.push(name))
    const listed = listedMode(command, query)
    if (listed === 'recursive' || (listed === 'direct' && this.#isDirectNext)) this.#lists++
    if (listed === 'direct') this.#isDirectNext = false
    if (command !== 'pin/add') return
    this.pinned.push(...args)
    if (query.get('fast-provide-root') === 'false') this.quiet.push(...args)
  }

  /** Each fault except `slow` is the whole answer. */
  async #inject(fault: Fault, command: string, reply: Reply): Promise<void> {
    switch (fault.type) {
      case 'hang':
        await once(reply.closed, 'abort')
        return
      case 'stuck':
        while (!reply.closed.aborted) {
          reply.send(fault.nodes === undefined ? {} : { Progress: fault.nodes })
          await this.#pause()
        }
        return
      case 'slow':
        return this.#reportProgress(reply, fault.until)
      case 'close':
        reply.send(this.#firstLine(command))
        await this.#pause()
        return reply.destroy()
      case 'error':
        return fault.isText ? reply.refuse(fault.message, fault.status ?? 500) : reply.fail(fault.message, fault.status)
      case 'late':
        reply.send(this.#firstLine(command))
        return reply.fail(fault.message)
      case 'body':
        if (fault.text !== '') reply.send(Buffer.from(fault.text))
        return reply.end()
    }
  }

  async #reportProgress(reply: Reply, until: Promise<unknown>): Promise<void> {
    let isOver = false
    const end = until.then(() => {
      isOver = true
    })
    for (let nodes = 1; !isOver && !reply.closed.aborted; nodes++) {
      reply.send({ Progress: nodes, Bytes: nodes * 100 })
      await Promise.race([this.#pause(), end])
    }
  }

  #pause(): Promise<void> {
    return new Promise(resolve => setTimeout(resolve, this.lineIntervalMs))
  }

  /** The output before a late fault. */
  #firstLine(command: string): object {
    return command === 'pin/ls' ? { Cid: [...this.pins.keys()][0], Type: 'recursive' } : { Progress: 1, Bytes: 100 }
  }

  /** Has the model run the command, and then sends its answer at the pace of the test's hooks. */
  async #run(command: string, query: URLSearchParams, reply: Reply): Promise<void> {
    const cid = query.get('arg') as Cid
    const bytes = command === 'block/get' ? bytesOfTestCid(cid) : undefined
    if (bytes !== undefined && (this.pins.has(cid) || this.pinned.includes(cid))) return this.#sendPinnedBlock(cid, bytes, reply)
    if (command === 'config') {
      reply.send({ Key: 'Datastore', Value: { HashOnRead: true, BlockKeyCacheSize: 0 } })
      return reply.end()
    }
    const run = commands[command]
    if (run === undefined || !servedCommands.test(command)) return reply.refuse('404 page not found', 404)
    const model = this.#model
    model.id = this.id
    model.version = this.version
    model.storageMaxBytes = this.maxBytes
    model.diskBytes = this.diskBytes
    // A pin reports only the progress that a test has scripted.
    if (command === 'pin/add') query.delete('progress')
    const lines: unknown[] = []
    let failure: CommandError | undefined
    try {
      await run(model, { peer: null, command, query, file: noBytes, receivedMs: 0, signal: model.life, emit: line => lines.push(line) })
    } catch (error) {
      if (!(error instanceof CommandError)) throw error
      failure = error
    }
    if (command === 'dag/stat' || command === 'block/stat') await this.onWalked?.()
    const isList = listedMode(command, query) !== null
    for (const line of lines) {
      if (isList) await this.onListed?.()
      reply.send(line)
    }
    if (failure) reply.fail(failure.message)
    else reply.end()
  }

  async #sendPinnedBlock(cid: Cid, bytes: Uint8Array, reply: Reply): Promise<void> {
    const isLost = this.lost.has(cid)
    await this.onWalked?.()
    if (isLost) return reply.fail(notFound(cid))
    reply.send(bytes)
    reply.end()
  }

  /** Invents the content of a CID by `sizes` and `lost`, and puts all of it but the lost block into the store of the model. */
  #storeContent(cid: Cid): Block {
    const lost = this.lost.get(cid)
    const links = lost === undefined || lost === cid ? [] : [{ cid: lost, name: lost, bytes: noBytes, links: [] }]
    this.#model.blocks.set(cid, 'readable')
    if (lost !== undefined) {
      this.#model.blocks.delete(lost)
      this.#removedBlocks.set(cid, lost)
    }
    return { cid, name: cid, bytes: rootBytes, links, statedBytes: this.sizes.get(cid) ?? null }
  }

  /** A block that the model has fetched again is no longer lost. */
  #forgetFetched(): void {
    for (const [root, block] of this.#removedBlocks) {
      if (!this.#model.blocks.has(block)) continue
      this.#removedBlocks.delete(root)
      this.lost.delete(root)
    }
  }

  #swarm(): Swarm {
    return {
      providers: (_, { cid }) => Array.from({ length: this.providers.get(cid) ?? 0 }, (_, number) => `node ${number}`),
      canFetch: () => true,
      addressOf: id =>
        this.remoteAddresses.get(id) ?? `/ip4/127.0.0.1/tcp/${swarmPortOf(id)}${this.relayed.has(id) ? '/p2p/relay/p2p-circuit' : ''}`,
      dial: () => true,
      hangUp: (_, id) => {
        this.relayed.delete(id)
        this.remoteAddresses.delete(id)
      }
    }
  }
}

/** A peer dials no Kubo that has the address of its own. After a few seconds it would open a tunnel, which is a problem in `health`. */
function swarmPortOf(id: string): number {
  return 4001 + Math.max(0, (kuboIds as readonly string[]).indexOf(id))
}

/** The mode of which a call lists all pins, or `null` if it is no such call. */
function listedMode(command: string, query: URLSearchParams): string | null {
  return command === 'pin/ls' && !query.has('arg') ? query.get('type') : null
}
