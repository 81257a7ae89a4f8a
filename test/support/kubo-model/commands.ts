/** The commands of Kubo's RPC API that a peer uses, with Kubo's answers and error messages. */
import { hash } from 'node:crypto'
import { carHeader, readCar } from '../../../src/blocks/car.ts'
import { blockCidOf, rawCodec, withCodec } from '../../../src/blocks/cids.ts'
import { linksOf } from '../../../src/blocks/links.ts'
import { sectionHead } from '../../../src/blocks/sections.ts'
import type { Cid, PinMode } from '../../../src/types.ts'
import { streamOf } from '../stream.ts'
import { type Block, blocksOf, bytesOf, keyOf } from './blocks.ts'
import { type Call, CommandError, type ModelKubo, notFound } from './model-kubo.ts'

export interface Request extends Call {
  readonly query: URLSearchParams
  /** The uploaded file. Empty if there is none. */
  readonly file: Uint8Array
  /** Sends one line of the answer, or bytes. The first one also sends the status 200. */
  readonly emit: (line: unknown) => void
}

type Command = (kubo: ModelKubo, request: Request) => Promise<void> | void

const progressMs = 500
const dagCborCodec = 0x71

/** A command throws `CommandError` for an error that Kubo would send. */
export const commands: Readonly<Record<string, Command>> = {
  id: (kubo, { emit }) =>
    emit({ ID: kubo.id, Addresses: [`${kubo.swarm.addressOf(kubo.id)}/p2p/${kubo.id}`], AgentVersion: `kubo/${kubo.version}` }),
  version: (kubo, { emit }) => emit({ Version: kubo.version }),
  'config/show': (kubo, { emit }) => emit({ Bitswap: {}, Datastore: { BlockKeyCacheSize: kubo.keyCacheSize } }),
  'repo/stat': (kubo, { emit }) => emit({ RepoSize: kubo.repoBytes, StorageMax: kubo.storageMaxBytes, NumObjects: 0 }),
  'key/list': (_, { emit }) => emit({ Keys: [{ Name: 'self' }] }),
  // The model has no other clients, and its uploads take no time.
  'diag/cmds': (_, { emit }) => emit([]),
  'diag/sys'(kubo, { emit }) {
    const freeBytes = kubo.isDiskFull ? 0 : kubo.diskBytes
    emit({ diskinfo: { free_space: freeBytes, total_space: freeBytes } })
  },

  async 'pin/add'(kubo, request) {
    const { query, emit } = request
    const pin = { mode: query.get('recursive') === 'false' ? 'direct' : 'recursive', name: query.get('name') ?? '' } as const
    const roots = query.getAll('arg').map(path => kubo.blockOf(path))
    const read: Block[] = []
    const report = () => emit(read.length === 0 ? {} : { Progress: read.length, Bytes: sizeOf(read) })
    const hasProgress = query.get('progress') === 'true'
    using _reports = hasProgress ? kubo.clock.every(progressMs, () => kubo.isFrozen || report()) : null
    for (const root of roots) await prefixed('pin: ', () => kubo.pin(root, pin, request, block => read.push(block)))
    if (hasProgress && read.length > 0) report()
    emit({ Pins: roots.map(({ cid }) => cid) })
  },
  async 'pin/rm'(kubo, request) {
    const cids = request.query.getAll('arg').map(path => path.replace('/ipfs/', '') as Cid)
    for (const cid of cids) await kubo.unpin(cid, request)
    request.emit({ Pins: cids })
  },
  async 'pin/update'(kubo, request) {
    const [from, to] = request.query.getAll('arg') as [Cid, Cid]
    await kubo.update(from, to, request)
    request.emit({ Pins: [from, to] })
  },
  async 'pin/ls'(kubo, request) {
    const { query, emit } = request
    const Type = query.get('type') as PinMode // peers always name it
    const named = (Name: string) => (query.get('names') === 'true' && Name !== '' ? { Name } : {})
    const entryOf = (cid: string) => {
      const pin = kubo.pins.get(cid as Cid)
      if (pin?.mode !== Type) throw new CommandError(`path '${cid}' is not pinned`)
      const hasName = Number(kubo.version.split('.')[1]) >= 38
      return [cid, { Type, Name: '', ...(hasName && named(pin.name)) }]
    }
    if (query.has('arg')) return emit({ Keys: Object.fromEntries(query.getAll('arg').map(entryOf)) })
    const listed = [...kubo.pins].filter(([, { mode }]) => mode === Type)
    // The list is a snapshot, which is out of date when it arrives.
    await kubo.work(kubo.blockMs * kubo.diskTimeShare, request)
    for (const [Cid, { name }] of listed) emit({ Cid, Type, ...named(name) })
  },

  async 'block/stat'(kubo, request) {
    const block = argumentOf(kubo, request)
    await kubo.read(block, request, optionsOf(request))
    request.emit({ Key: block.cid, Size: bytesOf(block) })
  },
  async 'block/get'(kubo, request) {
    const block = argumentOf(kubo, request)
    await kubo.read(block, request, optionsOf(request))
    request.emit(kubo.bytesOf(block))
  },
  'bitswap/wantlist': (kubo, { emit }) => emit({ Keys: [...kubo.wants].map(({ cid }) => ({ '/': cid })) }),
  /** Only as peers use it: for an overdue block, or a list of blocks. The next three commands take such a list, or give its blocks. */
  async 'block/put'(kubo, request) {
    const { query, file, emit } = request
    if (kubo.isDiskFull) throw new CommandError('write /data/blocks/temp: no space left on device')
    const cidWith = (codec: number) => blockCidOf(withCodec(codec, Uint8Array.of(0x12, 32, ...hash('sha256', file, 'buffer'))))
    const list = () => ({ bytes: file, links: linksOf({ cid: cidWith(dagCborCodec), bytes: file }) })
    if (query.get('cid-codec') === 'dag-cbor' && query.get('pin') === 'true') {
      await kubo.pinList(cidWith(dagCborCodec), list(), request)
      return emit({ Key: cidWith(dagCborCodec), Size: file.length })
    }
    if (query.has('cid-codec')) {
      const block = kubo.blockOf(cidWith(Number(query.get('cid-codec'))))
      kubo.put(block, request)
      return emit({ Key: block.cid, Size: file.length })
    }
    kubo.lists.set(cidWith(rawCodec), list())
    emit({ Key: cidWith(rawCodec), Size: file.length })
  },
  async refs(kubo, request) {
    if (request.query.get('recursive') === 'true') return walkLocally(kubo, request)
    const { links } = await listOf(kubo, request)
    // Peers name a list twice only to evict the key cache, and no such block exists.
    if (request.query.getAll('arg').length === 2) {
      kubo.lookUpTwice(links)
      for (const _ of request.query.getAll('arg')) request.emit({ Ref: '', Err: 'failed to fetch all nodes' })
      return
    }
    const results = await Promise.allSettled(links.map(cid => kubo.read(kubo.blockOf(cid), request)))
    request.signal.throwIfAborted()
    for (const [at, result] of results.entries()) {
      if (result.status === 'rejected') return request.emit({ Ref: '', Err: result.reason.message })
      request.emit({ Ref: links[at], Err: '' })
    }
  },
  async 'dag/export'(kubo, request) {
    const { query, emit } = request
    const { bytes, links } = await listOf(kubo, request)
    const send = (block: Pick<Block, 'cid' | 'bytes'>) => emit(Buffer.concat([sectionHead(block), block.bytes]))
    emit(carHeader())
    send({ cid: query.get('arg') as Cid, bytes })
    for (const cid of links) {
      const root = kubo.blockOf(cid)
      // Named as raw, a block has no links.
      for (const block of cid === root.cid ? blocksOf(root) : [root]) {
        if (query.get('local-only') === 'true' && !kubo.blocks.has(block.cid)) continue
        await kubo.read(block, request, { isOffline: true })
        send({ cid: block === root ? cid : block.cid, bytes: kubo.bytesOf(block) })
      }
    }
  },
  async 'dag/import'(kubo, request) {
    if (request.file.length === 0) return kubo.importNothing(request)
    for await (const { cid } of readCar(streamOf([request.file]))) kubo.put(kubo.blockOf(cid), request)
  },
  async 'dag/get'(kubo, request) {
    const block = argumentOf(kubo, request)
    await kubo.read(block, request, optionsOf(request))
    const Links = block.links.map(({ cid, bytes }) => ({ Hash: { '/': cid }, Name: '', Tsize: bytes.length }))
    request.emit(Links.length > 0 ? { Links } : { '/': { bytes: Buffer.from(block.bytes).toString('base64').replace(/=+$/, '') } })
  },
  async 'dag/stat'(kubo, request) {
    const root = argumentOf(kubo, request)
    const read: Block[] = []
    const stats = () => ({ TotalSize: sizeOf(read), DagStats: [{ Cid: root.cid, Size: sizeOf(read), NumBlocks: read.length }] })
    for (const block of blocksOf(root)) {
      await prefixed(block === root ? '' : 'error traversing DAG: ', () => kubo.read(block, request, optionsOf(request)))
      read.push(block)
      if (request.query.get('progress') !== 'false') request.emit(stats())
    }
    request.emit({ UniqueBlocks: read.length, ...stats() })
  },
  async 'files/stat'(kubo, request) {
    // The model's MFS is always empty.
    if (request.query.get('arg') === '/') return request.emit({ Hash: 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn', CumulativeSize: 4 })
    const root = argumentOf(kubo, request)
    await kubo.read(root, request, optionsOf(request))
    if (root.statedBytes === null) throw new CommandError('not unixfs node (proto or raw)')
    request.emit({ Hash: root.cid, CumulativeSize: root.statedBytes ?? sizeOf(blocksOf(root)) })
  },
  /** Only for a path that is a CID. */
  resolve: (_, { query, emit }) => emit({ Path: query.get('arg') }),
  async 'repo/gc'(kubo, request) {
    const { removed, unreadable } = await kubo.collect(request)
    for (const cid of removed) request.emit({ Key: { '/': keyOf(cid) } })
    if (unreadable.length === 0) return
    for (const cid of unreadable) request.emit({ Error: `could not retrieve links for ${cid}: ${notFound(cid)}` })
    request.emit({ Error: 'garbage collection aborted: could not retrieve some links' })
    throw new CommandError('encountered errors during gc run')
  },

  'routing/findprovs'(kubo, request) {
    for (const id of kubo.swarm.providers(kubo, argumentOf(kubo, request))) request.emit({ Type: 4, Responses: [{ ID: id }] })
  },
  'swarm/peers': (kubo, { emit }) => emit({ Peers: [...kubo.connections].map(id => ({ Addr: kubo.swarm.addressOf(id), Peer: id })) }),
  'swarm/connect'(kubo, { query, emit }) {
    const ids = [...addressesOf(query).keys()]
    for (const id of ids) if (!kubo.connect(id)) throw new CommandError(`connect ${id} failure: failed to dial`)
    emit({ Strings: ids.map(id => `connect ${id} success`) })
  },
  /** An address with a transport closes only a connection over that transport. */
  'swarm/disconnect'(kubo, { query, emit }) {
    const closed = [...addressesOf(query)].filter(
      ([id, transports]) => transports.includes('') || transports.includes(kubo.swarm.addressOf(id))
    )
    for (const [id] of closed) kubo.disconnect(id)
    emit({ Strings: closed.map(([id]) => `disconnect ${id} success`) })
  },
  // As with `Routing.Type=none`.
  'provide/stat': (_, { emit }) => emit({ Legacy: { TotalReprovides: 0, AvgReprovideDuration: 0 } }),
  'swarm/addrs/autonat': (_, { emit }) => emit({ reachability: 'Unknown' }),
  // As Kubo's default, which shows that it has no swarm.key.
  'swarm/addrs/listen': (_, { emit }) => emit({ Strings: ['/ip4/0.0.0.0/udp/4001/quic-v1'] }),
  'swarm/filters': (_, { emit }) => emit({ Strings: null }),
  'swarm/peering/ls': (kubo, { emit }) => emit({ Peers: [...kubo.peerings].map(([ID, Addrs]) => ({ ID, Addrs })) }),
  'swarm/peering/add'(kubo, { query, emit }) {
    for (const [id, transports] of addressesOf(query)) {
      kubo.peerings.set(id, transports)
      emit({ ID: id, Status: 'success' })
    }
  },
  'swarm/peering/rm'(kubo, { query, emit }) {
    for (const id of query.getAll('arg')) {
      kubo.peerings.delete(id)
      emit({ ID: id, Status: 'success' })
    }
  }
}

function argumentOf(kubo: ModelKubo, { query }: Request): Block {
  return kubo.blockOf(query.get('arg') ?? '')
}

/** As `refs` with `recursive`, `unique` and `offline`: depth first, without the roots, and up to the first missing block of each. */
async function walkLocally(kubo: ModelKubo, request: Request): Promise<void> {
  const roots = request.query.getAll('arg').map(path => kubo.blockOf(path))
  const seen = new Set<Block>()
  const walk = ({ links }: Block): boolean =>
    links.every(block => {
      if (seen.has(block)) return true
      if (!kubo.blocks.has(block.cid)) return false
      seen.add(block)
      request.emit({ Ref: block.cid, Err: '' })
      return walk(block)
    })
  await kubo.work(kubo.blockMs * kubo.diskTimeShare, request)
  for (const root of roots) {
    if (!kubo.blocks.has(root.cid)) request.emit({ Ref: '', Err: notFound(root.cid) })
    else if (!walk(root)) request.emit({ Ref: '', Err: 'failed to fetch all nodes' })
  }
}

/** A list that a garbage collection has taken is nowhere, so Bitswap waits for it until the client leaves. */
async function listOf(kubo: ModelKubo, request: Request) {
  const cid = request.query.get('arg') as Cid
  for (;;) {
    const list = kubo.lists.get(keyOf(cid))
    if (list) return list
    if (optionsOf(request).isOffline) throw new CommandError(notFound(cid))
    await kubo.work(progressMs, request)
  }
}

function optionsOf({ query }: Request): { readonly isOffline: boolean } {
  return { isOffline: query.get('offline') === 'true' }
}

/** The multiaddresses in the arguments, without their last `/p2p/`, by peer id. */
function addressesOf(query: URLSearchParams): ReadonlyMap<string, readonly string[]> {
  const addresses = new Map<string, readonly string[]>()
  for (const address of query.getAll('arg')) {
    const [, transport = '', id = ''] = /^(.*)\/p2p\/(.*)$/.exec(address) ?? []
    addresses.set(id, [...(addresses.get(id) ?? []), transport])
  }
  return addresses
}

function sizeOf(blocks: readonly Block[]): number {
  return blocks.reduce((sum, block) => sum + bytesOf(block), 0)
}

/** Wraps an error of Kubo as its Go code does. */
async function prefixed(prefix: string, work: () => Promise<void>): Promise<void> {
  try {
    await work()
  } catch (error) {
    throw error instanceof CommandError ? new CommandError(`${prefix}${error.message}`) : error
  }
}
