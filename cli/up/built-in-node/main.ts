/**
 * A small IPFS node for the first try of flotilla, on a machine without Kubo. It has the part of Kubo's RPC API that flotilla calls, listens
 * only on loopback, and fetches nothing from the IPFS network. `flotilla up` starts it:
 *
 * ```
 * node main.ts FOLDER RPC_PORT GATEWAY_PORT
 * ```
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { base58btc } from 'multiformats/bases/base58'
import { NodeBlocks } from './blocks.ts'
import { commandsOf } from './commands.ts'
import { createGateway } from './gateway.ts'
import { NodeNeighbours } from './neighbours.ts'
import { createRpcServer } from './rpc.ts'
import { Store } from './store.ts'

const [folder = '', rpcPort = '', gatewayPort = ''] = process.argv.slice(2)
const store = await Store.open(folder)
const id = await idIn(folder)
const neighbours = new NodeNeighbours(store)
const blocks = new NodeBlocks(store, neighbours)
const address = `/ip4/127.0.0.1/tcp/${rpcPort}/http/p2p/${id}`
const rpc = createRpcServer(commandsOf({ folder, store, blocks, neighbours, id, address }))
const gateway = createGateway(blocks)
await Promise.all([
  once(rpc.listen(Number(rpcPort), '127.0.0.1'), 'listening'),
  once(gateway.listen(Number(gatewayPort), '127.0.0.1'), 'listening')
])

/** The peer id of this node, made at its first start. It has the form of others, but no key belongs to it, because nothing is signed. */
async function idIn(folder: string): Promise<string> {
  const file = join(folder, 'id')
  const known = await readFile(file, 'utf8').catch(() => '')
  if (known !== '') return known
  // The hash function "identity", and an Ed25519 key as protobuf.
  const fresh = base58btc.encode(Buffer.concat([Buffer.from('002408011220', 'hex'), randomBytes(32)])).slice(1)
  await writeFile(file, fresh, { mode: 0o600 })
  return fresh
}
