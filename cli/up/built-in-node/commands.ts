/** The commands of Kubo that flotilla needs of its IPFS node, and `cat`. For all others the node says that they need Kubo. */
import { statfs } from 'node:fs/promises'
import { text } from 'node:stream/consumers'
import { code as dagPbCode, decode } from '@ipld/dag-pb'
import { CID } from 'multiformats/cid'
import { emptyFolderCid } from '../../../src/blocks/cids.ts'
import { messageOf } from '../../../src/errors.ts'
import { kuboVersion } from '../kubo/cache.ts'
import { addCommand } from './add-command.ts'
import { linksIn } from './blocks.ts'
import { entryOf, fileContentOf, resolve } from './files.ts'
import { formPartsOf } from './multipart.ts'
import type { NodeParts } from './node-parts.ts'
import { pinCommands } from './pin-commands.ts'
import type { Call, Command, Commands } from './rpc.ts'
import { RpcError, unsupported } from './rpc-error.ts'

const name = 'flotilla-built-in-node'
/** As `flotilla up` sets it for a Kubo. */
const storageBytesMax = 100e9
/** This node has no MFS, so its root is the empty folder. */
const mfsRoot = { Hash: emptyFolderCid, Size: 0, CumulativeSize: 4, Blocks: 0, Type: 'directory' }

const noKeys = answering({ l: 'flag', 'ipns-base': 'text' }, () => ({ Keys: [] }))
const noNames: Command = {
  run() {
    throw unsupported('a name that is not of the cluster')
  }
}
const offline = { offline: 'flag' } as const

export function commandsOf(parts: NodeParts): Commands {
  const { folder, blocks, neighbours, id, address } = parts
  const sizes = answering({ 'size-only': 'flag' }, () => {
    const { bytes, blocks } = parts.store.size
    return { RepoSize: bytes, StorageMax: storageBytesMax, NumObjects: blocks, RepoPath: folder, Version: name }
  })
  const cidOf = (call: Call): Promise<CID> => resolve(blocks, call.arg, call.reading)
  return {
    ...pinCommands(parts),
    add: addCommand(parts),
    id: answering({}, () => ({ ID: id, Addresses: [address], AgentVersion: name, Protocols: [] })),
    version: answering({}, () => ({
      Version: `${kuboVersion}-${name}`,
      Commit: '',
      Repo: '',
      System: `${process.arch}/${process.platform}`,
      Golang: 'none'
    })),
    // The peer asks whether blocks are hashed when they are read, and can be replaced. This node always does both.
    config: answering({}, ({ args }) => {
      if (args.join() !== 'Datastore') throw unsupported('the configuration')
      return { Key: 'Datastore', Value: { HashOnRead: true, BlockKeyCacheSize: 0 } }
    }),
    // The IPFS proxy looks here for commands that pin. It knows all that this node has.
    commands: answering({ flags: 'flag' }, () => ({ Name: 'ipfs', Subcommands: [] })),
    'swarm/connect': answering({}, async ({ args }) => {
      for (const each of args) await neighbours.connect(each)
      return { Strings: args.map(each => `connect ${each} success`) }
    }),
    'swarm/addrs/listen': answering({}, () => ({ Strings: [address] })),
    'swarm/peers': answering({}, async () => ({ Peers: [...(await neighbours.connected())].map(([Peer, Addr]) => ({ Addr, Peer })) })),
    // The IPFS proxy answers these for the names of the cluster, if the node behind it has the command.
    'key/list': noKeys,
    'key/ls': noKeys,
    'name/publish': noNames,
    'name/resolve': noNames,
    // There is no network to ask.
    'routing/findprovs': { options: { 'num-providers': 'text' }, async *run() {} },
    'diag/sys': answering({}, async () => {
      const { bavail, blocks, bsize } = await statfs(folder)
      return { diskinfo: { free_space: bavail * bsize, total_space: blocks * bsize } }
    }),
    'repo/stat': sizes,
    'stats/repo': sizes,
    'repo/gc': { options: { 'stream-errors': 'flag', quiet: 'flag', silent: 'flag' }, run: call => collectGarbage(parts, call) },
    cat: {
      options: { offline: 'flag', progress: 'flag' },
      async *run(call) {
        const entry = await entryOf(blocks, await cidOf(call), call.reading)
        if (entry.isFolder) throw new RpcError('this dag node is a directory')
        yield* fileContentOf(blocks, entry, call.reading)
      }
    },
    resolve: answering({ recursive: 'flag', ...offline }, async call => ({ Path: `/ipfs/${await cidOf(call)}` })),
    'dag/resolve': answering(offline, async call => ({ Cid: { '/': String(await cidOf(call)) }, RemPath: '' })),
    'files/stat': answering(offline, async call => {
      if (call.arg === '/') return mfsRoot
      const { cid, isFolder, size, cumulativeSize, links } = await entryOf(blocks, await cidOf(call), call.reading)
      const Type = isFolder ? 'directory' : 'file'
      return { Hash: String(cid), Size: size, CumulativeSize: cumulativeSize, Blocks: links.length, Type }
    }),
    'block/get': answering(offline, async call => blocks.read(await cidOf(call), call.reading)),
    'block/stat': answering({ ...offline, progress: 'flag' }, async call => {
      const cid = await cidOf(call)
      return { Key: String(cid), Size: (await blocks.read(cid, call.reading)).length }
    }),
    'block/rm': { options: { force: 'flag' }, run: call => removeBlocks(parts, call) },
    'dag/get': { options: { offline: 'flag' }, run: call => showNode(parts, call) },
    'dag/stat': { options: { offline: 'flag', progress: 'flag' }, run: call => statGraph(parts, call) },
    refs: {
      options: { recursive: 'flag', unique: 'flag', edges: 'flag', offline: 'flag', 'cid-base': 'text' },
      run: call => listBlocks(parts, call)
    }
  }
}

/** A command whose answer is a single value. */
function answering(options: NonNullable<Command['options']>, answer: (call: Call) => unknown): Command {
  return {
    options,
    async *run(call) {
      yield await answer(call)
    }
  }
}

/** Removes all blocks that belong to no pin and to no running call. If a pin is incomplete, it fails and removes nothing. */
async function* collectGarbage({ store, blocks }: NodeParts, { signal }: Call): AsyncGenerator {
  using _pinned = store.hold()
  for (const [cid, { mode }] of [...store.pins]) for await (const _ of blocks.pinned(CID.parse(cid), mode, { offline: true, signal }));
  for await (const cid of store.removeOthers()) {
    signal.throwIfAborted()
    yield { Key: { '/': String(cid) } }
  }
}

/** Removes blocks that belong to no pin and to no running call. If a pin is incomplete, it fails and removes nothing. */
async function* removeBlocks({ store, blocks }: NodeParts, call: Call): AsyncGenerator {
  const { signal } = call
  const cids = await Promise.all(call.args.map(arg => resolve(blocks, arg, { offline: true, signal })))
  const refusals = new Map<CID, string>()
  using _pinned = store.hold()
  for (const [root, { mode }] of [...store.pins])
    for await (const block of blocks.pinned(CID.parse(root), mode, { offline: true, signal }))
      for (const cid of cids.filter(({ multihash }) => Buffer.compare(multihash.bytes, block.cid.multihash.bytes) === 0))
        refusals.set(cid, String(cid) === root ? `pinned: ${mode}` : `pinned via ${root}`)
  for (const cid of cids) {
    if (!store.has(cid) && !call.flag('force', false)) refusals.set(cid, `ipld: could not find ${cid}`)
    for await (const _ of store.removeOthers([cid]));
    const refusal = refusals.get(cid) ?? (store.has(cid) ? 'a running command uses it' : undefined)
    yield { Hash: String(cid), ...(refusal !== undefined && { Error: refusal }) }
  }
}

/** A node of a file or folder, as DAG-JSON. */
async function* showNode({ blocks }: NodeParts, call: Call): AsyncGenerator {
  const cid = await resolve(blocks, call.arg, call.reading)
  const block = await blocks.read(cid, call.reading)
  if (cid.code !== dagPbCode) throw unsupported('"ipfs dag get" of this codec')
  const { Data, Links } = decode(block)
  const bytes = Data?.toBase64({ omitPadding: true })
  yield { Data: Data && { '/': { bytes } }, Links: Links.map(({ Hash, Name, Tsize }) => ({ Hash: { '/': String(Hash) }, Name, Tsize })) }
}

/** Serves `refs` only as the block index and `pin ls` at the IPFS proxy ask for it. The order is not that of Kubo. */
async function* listBlocks({ blocks }: NodeParts, call: Call): AsyncGenerator {
  if (!call.flag('recursive', false) || !call.flag('unique', false)) throw unsupported('"ipfs refs" without --recursive and --unique')
  if (call.flag('edges', false)) return yield* listEdges(blocks, call)
  const root = await resolve(blocks, call.arg, call.reading)
  for await (const { cid } of blocks.walk(root, call.reading)) if (!cid.equals(root)) yield { Ref: String(cid), Err: '' }
}

/** Depth first, as Kubo. An error ends only the walk of its own root. */
async function* listEdges(blocks: NodeParts['blocks'], call: Call): AsyncGenerator {
  const seen = new Set<string>()
  async function* below(parent: CID): AsyncGenerator {
    for (const child of linksIn({ cid: parent, bytes: await blocks.read(parent, call.reading) })) {
      if (seen.has(String(child))) continue
      seen.add(String(child))
      yield { Ref: `${parent} -> ${child}`, Err: '' }
      yield* below(child)
    }
  }
  for (const path of await allArguments(call)) {
    const root = await resolve(blocks, path, call.reading)
    try {
      yield* below(root)
    } catch (error) {
      call.signal.throwIfAborted()
      yield { Ref: '', Err: messageOf(error) }
    }
  }
}

/** Returns the arguments of the query, and the lines of the form. */
async function allArguments({ args, request }: Call): Promise<readonly string[]> {
  let lines = ''
  if (request.headers['content-type']?.startsWith('multipart/'))
    for await (const { body } of formPartsOf(request)) lines += await text(body)
  return [...args, ...lines.split('\n').filter(line => line !== '')]
}

/** Reads every block of a graph. */
async function* statGraph({ blocks }: NodeParts, call: Call): AsyncGenerator {
  const root = await resolve(blocks, call.arg, call.reading)
  const found = { Cid: String(root), Size: 0, NumBlocks: 0 }
  let shownMs = performance.now()
  for await (const { bytes } of blocks.walk(root, call.reading)) {
    found.NumBlocks++
    found.Size += bytes.length
    if (!call.flag('progress', true) || performance.now() - shownMs < 500) continue
    shownMs = performance.now()
    yield { DagStats: [found] }
  }
  yield { UniqueBlocks: found.NumBlocks, TotalSize: found.Size, Ratio: 1, DagStats: [found] }
}
