/** The built-in IPFS node in this process, with all content of the model, and with the commands that published lists need. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir } from 'node:fs/promises'
import type { Server } from 'node:http'
import { varint } from 'multiformats'
import { base58btc } from 'multiformats/bases/base58'
import { CID } from 'multiformats/cid'
import { NodeBlocks } from '../../cli/up/built-in-node/blocks.ts'
import { commandsOf } from '../../cli/up/built-in-node/commands.ts'
import { formPartsOf } from '../../cli/up/built-in-node/multipart.ts'
import { NodeNeighbours } from '../../cli/up/built-in-node/neighbours.ts'
import { type Call, type Command, type Commands, createRpcServer } from '../../cli/up/built-in-node/rpc.ts'
import { RpcError } from '../../cli/up/built-in-node/rpc-error.ts'
import { Store } from '../../cli/up/built-in-node/store.ts'
import { ownRecord } from '../../cluster/features/ipns/ipns-record.ts'
import type { Cid } from '../../src/types.ts'
import { testCid } from '../support/cids.ts'
import { until } from '../support/until.ts'
import { broken, type File, files, sizes } from './reference.ts'

export const contentOf = (file: File): string => file.repeat(sizes[file])
const cids = new Map(files.map(file => [file, testCid(contentOf(file))]))
export const cidOf = (file: File): Cid => cids.get(file) as Cid // every file has one
/** The letter of a file; any other CID as it is. */
export const fileOf = (cid: string): string => files.find(file => cidOf(file) === cid) ?? cid

/** Blocks and IPNS records of published lists, which every node can get. */
export interface Published {
  readonly blocks: Map<string, Uint8Array>
  readonly records: Map<string, Uint8Array>
}

export class ModelNode implements AsyncDisposable {
  readonly #store: Store
  readonly #server: Server
  readonly #running: ReadonlySet<Call>

  private constructor(store: Store, server: Server, running: ReadonlySet<Call>) {
    this.#store = store
    this.#server = server
    this.#running = running
  }

  static async start(folder: string, { port, published }: { readonly port: number; readonly published: Published }): Promise<ModelNode> {
    await mkdir(folder)
    const store = await Store.open(folder)
    for (const file of files) await store.put(CID.parse(cidOf(file)), Buffer.from(contentOf(file)))
    const id = base58btc.encode(Buffer.concat([Buffer.from('002408011220', 'hex'), randomBytes(32)])).slice(1)
    const neighbours = new NodeNeighbours(store)
    const address = `/ip4/127.0.0.1/tcp/${port}/http/p2p/${id}`
    const commands = commandsOf({ folder, store, blocks: new NodeBlocks(store, neighbours), neighbours, id, address })
    const running = new Set<Call>()
    const server = createRpcServer(counted(extended(commands, published), running))
    await once(server.listen(port, '127.0.0.1'), 'listening')
    return new ModelNode(store, server, running)
  }

  async add(file: File): Promise<void> {
    if (!this.hasBlock(file)) await this.#store.put(CID.parse(cidOf(file)), Buffer.from(contentOf(file)))
  }

  hasBlock(file: File): boolean {
    return this.#store.has(CID.parse(cidOf(file)))
  }

  hasPin(file: File): boolean {
    return this.#store.pins.has(cidOf(file))
  }

  /** A call goes on writing after its client has left, and the folder is removed next. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections()
    await once(this.#server.close(), 'close')
    await until('the calls of the node have ended', () => this.#running.size === 0)
  }
}

/** The same commands, whose calls are in `running` until they end. */
function counted(commands: Commands, running: Set<Call>): Commands {
  const countedOf = (command: Command): Command => ({
    ...command,
    async *run(call) {
      running.add(call)
      try {
        yield* command.run(call)
      } finally {
        running.delete(call)
      }
    }
  })
  return Object.fromEntries(Object.entries(commands).map(([name, command]) => [name, countedOf(command)]))
}

function extended(commands: Commands, { blocks, records }: Published): Commands {
  const { 'pin/add': pinAdd, 'block/get': blockGet } = commands
  if (pinAdd === undefined || blockGet === undefined) throw new Error('the built-in node lacks a command')
  return {
    ...commands,
    'pin/add': {
      ...pinAdd,
      async *run(call) {
        if (call.args.some(path => path.endsWith(cidOf(broken)))) throw new RpcError('pin: this file is broken')
        yield* call.args.every(cid => blocks.has(cid)) ? [{ Pins: call.args }] : pinAdd.run(call)
      }
    },
    'block/get': {
      ...blockGet,
      async *run(call) {
        yield* blocks.has(call.arg) ? [blocks.get(call.arg)] : blockGet.run(call)
      }
    },
    'dag/import': {
      options: { 'pin-roots': 'flag', silent: 'flag', 'allow-big-block': 'flag' },
      async *run(call) {
        for (const section of sectionsOf(await uploadOf(call)).slice(1)) {
          const [cid, block] = CID.decodeFirst(section)
          blocks.set(String(cid), block)
        }
        yield {}
      }
    },
    'name/put': {
      options: { 'allow-offline': 'flag', force: 'flag' },
      async *run(call) {
        const [record, stored] = [await uploadOf(call), records.get(call.arg)]
        // Like Kubo, this ignores an older record, which a restarted peer may put before it has caught up.
        if (stored === undefined || ownRecord(stored).sequence < ownRecord(record).sequence) records.set(call.arg, record)
        yield {}
      }
    }
  }
}

async function uploadOf({ request }: Call): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  for await (const { body } of formPartsOf(request)) for await (const chunk of body) chunks.push(chunk)
  return Buffer.concat(chunks)
}

/** The header and the blocks of a CAR file. */
function sectionsOf(car: Uint8Array): readonly Uint8Array[] {
  const sections: Uint8Array[] = []
  for (let at = 0; at < car.length;) {
    const [length, headBytes] = varint.decode(car, at)
    at += headBytes + length
    sections.push(car.subarray(at - length, at))
  }
  return sections
}
