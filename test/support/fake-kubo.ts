/**
 * An HTTP server with the calls of Kubo's RPC that the cluster uses. It keeps pins in memory, fetches nothing, and fails if a test asks for
 * it.
 */
import { createServer, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import type { Kubo, KuboSettings } from '../../cluster/kubo/kubo.ts'
import type { Cid, PinMode } from '../../src/types.ts'
import { kuboClient } from './kubo-client.ts'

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

interface FakePin {
  readonly mode: PinMode
  readonly name: string
}

export class FakeKubo implements AsyncDisposable {
  /** Peer id of this Kubo. Members with the same id share one copy. */
  readonly id: string
  readonly pins = new Map<Cid, FakePin>()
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
  readonly connections = new Set<string>()
  /** Nodes that are connected only over a circuit relay. Kubo dials no other address meanwhile. */
  readonly relayed = new Set<string>()
  /** Peerings: peer ids with their addresses. */
  readonly peerings = new Map<string, string[]>()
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
  #server: Server | undefined
  #sockets = new Set<Socket>()
  #port = 0

  constructor({ id = 'kubo-id' }: { id?: string } = {}) {
    this.id = id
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
    const server = createServer((request, response) => void this.answer(request.url ?? '', response))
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

  protected async answer(path: string, response: ServerResponse): Promise<void> {
    const url = new URL(path, 'http://kubo')
    const command = url.pathname.replace('/api/v0/', '')
    const argument = url.searchParams.get('arg') ?? ''
    const name = argument === '' ? command : `${command} ${argument}`
    this.calls.push(name)
    const listed = name === 'pin/ls' ? url.searchParams.get('type') : null
    if (listed === 'recursive' || (listed === 'direct' && this.#isDirectNext)) this.#lists++
    if (listed === 'direct') this.#isDirectNext = false
    if (command === 'pin/add') this.pinned.push(...(url.searchParams.getAll('arg') as Cid[]))
    if (url.searchParams.get('fast-provide-root') === 'false' && command === 'pin/add')
      this.quiet.push(...(url.searchParams.getAll('arg') as Cid[]))
    let isGone = false
    response.on('close', () => {
      isGone = true
      if (!response.writableEnded) this.cutOff.push(name)
    })
    // The first argument with a fault ends the call.
    const args = url.searchParams.getAll('arg')
    const fault = args.map(arg => this.faults.get(`${command} ${arg}`)).find(Boolean) ?? this.faults.get(command)
    const isPin = command === 'pin/add'
    if (isPin) this.runningMost = Math.max(this.runningMost, ++this.running)
    try {
      if (fault) {
        const isOver = await this.#fail(command, fault, response, () => isGone)
        if (isOver || isGone) return
      }
      await this.#run(command, url.searchParams, response)
      if (listed === 'recursive') this.#isDirectNext = true
    } finally {
      if (isPin) this.running--
    }
  }

  /** @returns whether the fault was the whole answer */
  async #fail(command: string, fault: Fault, response: ServerResponse, isGone: () => boolean): Promise<boolean> {
    switch (fault.type) {
      case 'hang':
        await new Promise(resolve => response.on('close', resolve))
        return true
      case 'stuck':
        while (!isGone()) {
          line(response, fault.nodes === undefined ? {} : { Progress: fault.nodes })
          await this.#pause()
        }
        return true
      case 'slow': {
        let isOver = false
        const end = fault.until.then(() => {
          isOver = true
        })
        for (let nodes = 1; !isOver && !isGone(); nodes++) {
          line(response, { Progress: nodes, Bytes: nodes * 100 })
          await Promise.race([this.#pause(), end])
        }
        return false
      }
      case 'close':
        line(response, this.#first(command))
        await this.#pause()
        response.destroy()
        return true
      case 'error':
        refuse(response, fault)
        return true
      case 'late':
        line(response, this.#first(command))
        response.addTrailers({ 'X-Stream-Error': fault.message })
        response.end()
        return true
      case 'body':
        head(response)
        response.end(fault.text)
        return true
    }
  }

  #pause(): Promise<void> {
    return new Promise(resolve => setTimeout(resolve, this.lineIntervalMs))
  }

  #addressOf(id: string): string {
    return `/ip4/127.0.0.1/tcp/4001${this.relayed.has(id) ? '/p2p/relay/p2p-circuit' : ''}`
  }

  /** The output before a late fault. */
  #first(command: string): object {
    return command === 'pin/ls' ? { Cid: [...this.pins.keys()][0], Type: 'recursive' } : { Progress: 1, Bytes: 100 }
  }

  async #run(command: string, query: URLSearchParams, response: ServerResponse): Promise<void> {
    const cid = (query.get('arg') ?? '') as Cid
    const mode: PinMode = query.get('recursive') === 'false' ? 'direct' : 'recursive'
    switch (command) {
      case 'pin/add':
        if (mode === 'direct' && this.pins.get(cid)?.mode === 'recursive') {
          return refuse(response, { message: `pin: ${cid} already pinned recursively` })
        }
        for (const each of query.getAll('arg')) this.pins.set(each as Cid, { mode, name: query.get('name') ?? '' })
        line(response, { Pins: query.getAll('arg') })
        break
      case 'pin/rm':
        if (!this.pins.delete(cid)) return refuse(response, { message: 'not pinned or pinned indirectly' })
        line(response, { Pins: [cid] })
        break
      case 'pin/ls':
        if (cid !== '') {
          const pin = this.pins.get(cid)
          if (pin?.mode !== query.get('type')) return refuse(response, { message: `path '${cid}' is not pinned` })
          const isNamed = query.get('names') === 'true' && Number(this.version.split('.')[1]) >= 38
          line(response, { Keys: { [cid]: { Type: pin.mode, Name: isNamed ? pin.name : '' } } })
          break
        }
        head(response)
        for (const [listed, pin] of [...this.pins]) {
          if (pin.mode !== query.get('type')) continue
          await this.onListed?.()
          const named = query.get('names') === 'true' && { Name: pin.name }
          if (!line(response, { Cid: listed, Type: pin.mode, ...named })) await new Promise(resolve => response.once('drain', resolve))
        }
        break
      case 'block/stat':
      case 'dag/stat': {
        const lost = this.lost.get(cid)
        await this.onWalked?.()
        if (lost !== undefined && query.get('offline') === 'true') {
          return refuse(response, { message: `error traversing DAG: block was not found locally (offline): ipld: could not find ${lost}` })
        }
        this.lost.delete(cid)
        line(response, { UniqueBlocks: 2, TotalSize: 100, Ratio: 1, DagStats: [{ Cid: cid, Size: 100, NumBlocks: 2 }] })
        break
      }
      case 'version':
        line(response, { Version: this.version })
        break
      case 'id':
        line(response, { ID: this.id, Addresses: [`/ip4/127.0.0.1/tcp/4001/p2p/${this.id}`] })
        break
      case 'repo/stat':
        line(response, { RepoSize: this.repoBytes, StorageMax: this.maxBytes })
        break
      case 'files/stat': {
        const size = this.sizes.get(cid.replace('/ipfs/', '') as Cid)
        if (size === undefined) return refuse(response, { message: 'not unixfs node (proto or raw)' })
        line(response, { Hash: cid, Size: size, CumulativeSize: size, Blocks: 1, Type: 'file' })
        break
      }
      case 'routing/findprovs':
        for (let number = 0; number < (this.providers.get(cid) ?? 0); number++)
          line(response, { Type: 4, ID: '', Extra: '', Responses: [{ ID: `node ${number}`, Addrs: [] }] })
        head(response)
        break
      case 'diag/sys':
        line(response, { diskinfo: { free_space: this.diskBytes, total_space: this.diskBytes } })
        break
      case 'resolve':
        line(response, { Path: cid })
        break
      case 'swarm/peers':
        line(response, { Peers: [...this.connections].map(Peer => ({ Addr: this.#addressOf(Peer), Peer })) })
        break
      case 'swarm/disconnect': {
        const id = cid.replace(/.*\/p2p\//, '')
        if (cid === `${this.#addressOf(id)}/p2p/${id}`) for (const ids of [this.connections, this.relayed]) ids.delete(id)
        line(response, { Strings: [] })
        break
      }
      case 'swarm/connect':
        for (const address of query.getAll('arg')) this.connections.add(address.replace(/.*\/p2p\//, ''))
        line(response, { Strings: [`connect ${cid} success`] })
        break
      case 'swarm/peering/ls':
        line(response, { Peers: [...this.peerings].map(([ID, Addrs]) => ({ ID, Addrs })) })
        break
      case 'swarm/peering/add':
        for (const [ID = '', addresses] of Map.groupBy(query.getAll('arg'), address => address.replace(/.*\/p2p\//, ''))) {
          this.peerings.set(
            ID,
            addresses.map(address => address.replace(/\/p2p\/.*/, ''))
          )
          line(response, { ID, Status: 'success' })
        }
        break
      case 'swarm/peering/rm':
        for (const ID of query.getAll('arg')) {
          this.peerings.delete(ID)
          line(response, { ID, Status: 'success' })
        }
        break
      default:
        return refuse(response, { message: '404 page not found', status: 404, isText: true })
    }
    response.end()
  }
}

function head(response: ServerResponse): void {
  if (!response.headersSent) response.writeHead(200, { 'content-type': 'application/json', trailer: 'X-Stream-Error' })
}

function line(response: ServerResponse, value: object): boolean {
  head(response)
  return response.write(`${JSON.stringify(value)}\n`)
}

function refuse(
  response: ServerResponse,
  { message, status = 500, isText = false }: { message: string; status?: number; isText?: boolean }
): void {
  response.writeHead(status, { 'content-type': isText ? 'text/plain; charset=utf-8' : 'application/json' })
  response.end(isText ? `${message}\n` : `${JSON.stringify({ Message: message, Code: 0, Type: 'error' })}\n`)
}
