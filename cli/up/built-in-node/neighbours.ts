/**
 * Fetches blocks from the other built-in nodes on this machine through their RPC API. flotilla connects each node to the others. This is not
 * libp2p, so no Kubo can take part.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { CID } from 'multiformats/cid'
import { requestOnce } from '../../../src/request-once.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { isBlockOf } from './hashes.ts'
import { RpcError } from './rpc-error.ts'
import type { Store } from './store.ts'

/** A node that takes longer counts as gone. */
const answerMs = 5_000
/** Interval for polling a block that no node has. */
const pollMs = 500

export class NodeNeighbours {
  readonly #store: Store
  /** Addresses by peer id. */
  readonly #known = new Map<string, string>()

  constructor(store: Store) {
    this.#store = store
  }

  /** @param address `/ip4/127.0.0.1/tcp/<port>/http/p2p/<peer id>` */
  async connect(address: string): Promise<void> {
    const [, port, id] = /^\/ip4\/127\.0\.0\.1\/tcp\/(\d+)\/http\/p2p\/(\w+)$/.exec(address) ?? []
    if (port === undefined || id === undefined || (await idAt(port)) !== id)
      throw new RpcError(`connect ${address} failure: there is no other built-in IPFS node, and to Kubos it cannot connect`)
    this.#known.set(id, address)
  }

  /** The nodes that answer now, as address by peer id. */
  async connected(): Promise<ReadonlyMap<string, string>> {
    const answers = [...this.#known].map(async ([id, address]) => {
      if ((await idAt(portOf(address))) !== id) this.#known.delete(id)
    })
    await Promise.all(answers)
    return this.#known
  }

  /** Waits without a limit until some node has the block, or it comes by an upload. Returns once it is in the store. */
  async fetch(cid: CID, { signal }: Abortable): Promise<Uint8Array> {
    for (;;) {
      for (const address of this.#known.values()) {
        signal?.throwIfAborted()
        const bytes = await blockAt(portOf(address), cid)
        if (bytes === undefined) continue
        await this.#store.put(cid, bytes)
        return bytes
      }
      await sleep(pollMs, undefined, signal ? { signal } : {})
      const bytes = await this.#store.read(cid)
      if (bytes !== undefined) return bytes
    }
  }
}

const portOf = (address: string) => address.split('/')[4] ?? ''

async function idAt(port: string): Promise<string | undefined> {
  const body = await call(port, 'id')
  return body && /"ID":"(\w+)"/.exec(body.toString())?.[1]
}

async function blockAt(port: string, cid: CID): Promise<Uint8Array | undefined> {
  const bytes = await call(port, `block/get?arg=${cid}&offline=true`)
  return bytes && isBlockOf(cid, bytes) ? bytes : undefined
}

/** The body of the response. `undefined` if the node refuses or does not answer. */
async function call(port: string, path: string): Promise<Buffer | undefined> {
  const request = { method: 'POST', path: `/api/v0/${path}`, signal: AbortSignal.timeout(answerMs) } as const
  const answer = await requestOnce({ host: '127.0.0.1', port: Number(port), tls: false }, request).catch(() => undefined)
  return answer?.status === 200 ? answer.body : undefined
}
