/** The commands of Kubo's RPC API that a peer uses, with Kubo's answers and error messages. */
import { hash } from 'node:crypto'
import { carHeader, readCar } from '../../src/blocks/car.ts'
import { blockCidOf, rawCodec, withCodec } from '../../src/blocks/cids.ts'
import { linksOf } from '../../src/blocks/links.ts'
import { sectionHead } from '../../src/blocks/sections.ts'
import type { Cid, PinMode } from '../../src/types.ts'
import { streamOf } from '../support/stream.ts'
import { type Block, blocksByCid, blocksByKey, blocksOf, keyOf } from './content.ts'
import { type Call, CommandError, type Kubo, notFound } from './kubo.ts'

export interface Request extends Call {
  readonly query: URLSearchParams
  /** The uploaded file. Empty if there is none. */
  readonly file: Uint8Array
  /** Sends one line of the answer, or bytes. The first one also sends the status 200. */
  readonly emit: (line: unknown) => void
}

type Command = (kubo: Kubo, request: Request) => Promise<void> | void

const diskBytes = 100_000_000_000
const progressMs = 500

/** A command throws `CommandError` for an error that Kubo would send. */
export const commands: Readonly<Record<string, Command>> = {
  id: (kubo, { emit }) => emit({ ID: kubo.id, Addresses: [`/dns4/${kubo.id}/tcp/4001/p2p/${kubo.id}`], AgentVersion: 'kubo/0.43.1' }),
  version: (_, { emit }) => emit({ Version: '0.43.1' }),
  config: (_, { query, emit }) => emit({ Key: query.get('arg'), Value: {} }),
  'repo/stat': (kubo, { emit }) => emit({ RepoSize: 1_000 * kubo.blocks.size, StorageMax: kubo.storageMaxBytes, NumObjects: 0 }),
  'diag/sys'(kubo, { emit }) {
    const freeBytes = kubo.isDiskFull ? 0 : diskBytes
    emit({ diskinfo: { free_space: freeBytes, total_space: freeBytes } })
  },

  async 'pin/add'(kubo, request) {
    const { query, emit } = request
    const pin = { mode: query.get('recursive') === 'false' ? 'direct' : 'recursive', name: query.get('name') ?? '' } as const
    const roots = query.getAll('arg').map(blockOf)
    const read: Block[] = []
    const report = () => emit(read.length === 0 ? {} : { Progress: read.length, Bytes: sizeOf(read) })
    const hasProgress = query.get('progress') === 'true'
    using _reports = hasProgress ? kubo.clock.every(progressMs, () => kubo.isFrozen || report()) : null
    for (const root of roots) await prefixed('pin: ', () => kubo.pin(root, pin, request, block => read.push(block)))
    if (hasProgress && read.length > 0) report()
    emit({ Pins: roots.map(({ cid }) => cid) })
  },
  async 'pin/rm'(kubo, request) {
    const { cid } = argumentOf(request)
    await kubo.unpin(cid, request)
    request.emit({ Pins: [cid] })
  },
  /** Only as peers use it: a CID that is not pinned, to see whether the lock is free. */
  async 'pin/update'(kubo, request) {
    await kubo.untilUnlocked(request)
    throw new CommandError("'from' cid was not recursively pinned already")
  },
  async 'pin/ls'(kubo, request) {
    const { query, emit } = request
    const Type = query.get('type') as PinMode // peers always name it
    const named = (Name: string) => (query.get('names') === 'true' && Name !== '' ? { Name } : {})
    const cid = query.get('arg') as Cid | null
    if (cid !== null) {
      const pin = kubo.pins.get(cid)
      if (pin?.mode !== Type) throw new CommandError(`path '${cid}' is not pinned`)
      return emit({ Keys: { [cid]: { Type, Name: '', ...named(pin.name) } } })
    }
    const listed = [...kubo.pins].filter(([, { mode }]) => mode === Type)
    // The list is a snapshot, which is out of date when it arrives.
    await kubo.work(kubo.blockMs / 4, request)
    for (const [Cid, { name }] of listed) emit({ Cid, Type, ...named(name) })
  },

  async 'block/stat'(kubo, request) {
    const block = argumentOf(request)
    await kubo.read(block, request, optionsOf(request))
    request.emit({ Key: block.cid, Size: block.bytes.length })
  },
  async 'block/get'(kubo, request) {
    const block = argumentOf(request)
    await kubo.read(block, request, optionsOf(request))
    request.emit(block.bytes)
  },
  'bitswap/wantlist': (kubo, { emit }) => emit({ Keys: [...kubo.wants].map(({ cid }) => ({ '/': cid })) }),
  /** Only as peers use it: for an overdue block, or a list of blocks. The next three commands take such a list, or give its blocks. */
  'block/put'(kubo, request) {
    const { query, file, emit } = request
    if (kubo.isDiskFull) throw new CommandError('write /data/blocks/temp: no space left on device')
    const cidWith = (codec: number) => blockCidOf(withCodec(codec, Uint8Array.of(0x12, 32, ...hash('sha256', file, 'buffer'))))
    if (query.has('cid-codec')) {
      const block = blockOf(cidWith(Number(query.get('cid-codec'))))
      kubo.put(block, request)
      return emit({ Key: block.cid, Size: file.length })
    }
    kubo.lists.set(cidWith(rawCodec), { bytes: file, links: linksOf({ cid: cidWith(0x71), bytes: file }) })
    emit({ Key: cidWith(rawCodec), Size: file.length })
  },
  async refs(kubo, request) {
    const { links } = await listOf(kubo, request)
    const results = await Promise.allSettled(links.map(cid => kubo.read(blockOf(cid), request)))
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
      const root = blockOf(cid)
      // Named as raw, a block has no links.
      for (const block of cid === root.cid ? blocksOf(root) : [root]) {
        if (query.get('local-only') === 'true' && !kubo.blocks.has(block.cid)) continue
        await kubo.read(block, request, { isOffline: true })
        send(block === root ? { ...block, cid } : block)
      }
    }
  },
  async 'dag/import'(kubo, request) {
    for await (const { cid } of readCar(streamOf([request.file]))) kubo.put(blockOf(cid), request)
  },
  async 'dag/get'(kubo, request) {
    const block = argumentOf(request)
    await kubo.read(block, request, optionsOf(request))
    const Links = block.links.map(({ cid, bytes }) => ({ Hash: { '/': cid }, Name: '', Tsize: bytes.length }))
    request.emit(Links.length > 0 ? { Links } : { '/': { bytes: Buffer.from(block.bytes).toString('base64').replace(/=+$/, '') } })
  },
  async 'dag/stat'(kubo, request) {
    const root = argumentOf(request)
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
    const root = argumentOf(request)
    await kubo.read(root, request, optionsOf(request))
    request.emit({ Hash: root.cid, CumulativeSize: sizeOf(blocksOf(root)) })
  },
  async 'repo/gc'(kubo, request) {
    const { removed, unreadable } = await kubo.collect(request)
    for (const cid of removed) request.emit({ Key: { '/': keyOf(cid) } })
    if (unreadable.length === 0) return
    for (const cid of unreadable) request.emit({ Error: `could not retrieve links for ${cid}: ${notFound(cid)}` })
    request.emit({ Error: 'garbage collection aborted: could not retrieve some links' })
    throw new CommandError('encountered errors during gc run')
  },

  'routing/findprovs'(kubo, request) {
    for (const { id } of kubo.providers(argumentOf(request))) request.emit({ Type: 4, Responses: [{ ID: id }] })
  },
  'swarm/peers': (kubo, { emit }) => emit({ Peers: [...kubo.connections].map(({ id }) => ({ Addr: `/dns4/${id}/tcp/4001`, Peer: id })) }),
  'swarm/connect'(kubo, { query, emit }) {
    const { id } = addressOf(query.get('arg') ?? '')
    if (!kubo.connect(id)) throw new CommandError(`connect ${id} failure: failed to dial`)
    emit({ Strings: [`connect ${id} success`] })
  },
  'swarm/disconnect'(kubo, { query, emit }) {
    const { id } = addressOf(query.get('arg') ?? '')
    kubo.disconnect(id)
    emit({ Strings: [`disconnect ${id} success`] })
  },
  // As with `Routing.Type=none`.
  'provide/stat': (_, { emit }) => emit({ Legacy: { TotalReprovides: 0, AvgReprovideDuration: 0 } }),
  'swarm/addrs/autonat': (_, { emit }) => emit({ reachability: 'Unknown' }),
  'swarm/filters': (_, { emit }) => emit({ Strings: null }),
  'swarm/peering/ls': (kubo, { emit }) => emit({ Peers: [...kubo.peerings].map(([ID, Addrs]) => ({ ID, Addrs })) }),
  'swarm/peering/add'(kubo, { query, emit }) {
    for (const { id, transport } of query.getAll('arg').map(addressOf)) {
      kubo.peerings.set(id, [transport])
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

function argumentOf({ query }: Request): Block {
  return blockOf(query.get('arg') ?? '')
}

/** A list that a garbage collection has taken is nowhere, so Bitswap waits for it until the client leaves. */
async function listOf(kubo: Kubo, request: Request) {
  const cid = request.query.get('arg') as Cid
  for (;;) {
    const list = kubo.lists.get(keyOf(cid))
    if (list) return list
    if (optionsOf(request).isOffline) throw new CommandError(notFound(cid))
    await kubo.work(progressMs, request)
  }
}

function blockOf(path: string): Block {
  const block = blocksByCid.get(path.replace('/ipfs/', '')) ?? blocksByKey.get(path)
  if (block === undefined) throw new Error(`the model of Kubo has no content ${path}`)
  return block
}

function optionsOf({ query }: Request): { readonly isOffline: boolean } {
  return { isOffline: query.get('offline') === 'true' }
}

function addressOf(address: string): { readonly transport: string; readonly id: string } {
  const [transport = '', id = ''] = address.split('/p2p/')
  return { transport, id }
}

function sizeOf(blocks: readonly Block[]): number {
  return blocks.reduce((sum, { bytes }) => sum + bytes.length, 0)
}

/** Wraps an error of Kubo as its Go code does. */
async function prefixed(prefix: string, work: () => Promise<void>): Promise<void> {
  try {
    await work()
  } catch (error) {
    throw error instanceof CommandError ? new CommandError(`${prefix}${error.message}`) : error
  }
}
