/** The tokens of a cluster in memory, with the real rules for their holders. */
import type { ConsensusStatus } from '../../cluster/consensus/consensus.ts'
import { Callers } from '../../cluster/features/customers/callers.ts'
import { removeCustomer } from '../../cluster/features/customers/customer-removal.ts'
import { Quotas, type QuotasParts } from '../../cluster/features/customers/quotas.ts'
import { Tokens } from '../../cluster/features/customers/tokens.ts'
import { Owners } from '../../cluster/pins/owners.ts'
import { decodeOperation, encodeResult } from '../../cluster/state/operations.ts'
import { changedTokens, noTokens } from '../../cluster/state/tokens.ts'
import type { Access, ClusterApi } from '../../src/api/cluster-api.ts'
import { requestsOf } from '../../src/pin-requests.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import type { Cid, PeerId, Pin, Shortage } from '../../src/types.ts'
import { MemoryTables } from './tables.ts'

export class MemoryTokens {
  /** The time that the cluster agrees on, in Unix milliseconds. */
  nowMs = (): number => Date.now()
  /** Bytes of the content of every CID. */
  size = 1_000
  /** The state of the pins of every token with a prefix. */
  ownShortage: Shortage | null = null
  readonly #pins: ReadonlyMap<Cid, Pin>
  readonly owners = new Owners(() => this.#agreed)
  #agreed = noTokens
  #index = 0
  readonly #service: Tokens

  constructor(pins: ReadonlyMap<Cid, Pin>) {
    this.#pins = pins
    const propose = async (data: Uint8Array) => {
      const operation = decodeOperation(data)
      if (operation.type !== 'token') throw new Error('only tokens are agreed here')
      const { tokens, isDone } = changedTokens(this.#agreed, operation.change)
      this.#agreed = tokens
      return { index: ++this.#index, result: encodeResult(isDone ? { status: 'done' } : { status: 'conflict', version: 0 }) }
    }
    this.#service = new Tokens({
      self: 'self' as PeerId,
      consensus: { propose, readBarrier: async () => {}, members: [], status: () => ({ applied: this.#index }) as ConsensusStatus },
      pinset: this.#pinset,
      capabilities: { require: () => {} },
      quotas: { use: prefix => this.quotas.use(prefix) },
      rpc: { self: 'self' as PeerId, call: () => assertUnused(), handle: () => {} },
      clock: systemClock,
      nowMs: () => this.nowMs(),
      requireState: () => {},
      emit: () => {}
    })
  }

  get service(): Tokens {
    return this.#service
  }

  removeCustomer(api: ClusterApi, ...call: Parameters<ClusterApi['removeCustomer']>): ReturnType<ClusterApi['removeCustomer']> {
    const parts = { tokens: this.#service, consensus: { readBarrier: async () => {} }, pinset: this.#pinset, owners: this.owners }
    return removeCustomer(
      { ...parts, removeNames: async () => [], changePins: api.changePins.bind(api), nowMs: () => this.nowMs(), emit: () => {} },
      ...call
    )
  }

  accessTo(api: ClusterApi): Access {
    return new Callers({
      api,
      tokens: () => this.#agreed,
      owners: this.owners,
      pinsUnder: async prefix => (await this.quotas.use(prefix)).pins,
      shortages: {
        of: async () => this.ownShortage && { shortage: this.ownShortage, since: { short: 1, unreachable: 1, arriving: 1, failed: 1 } },
        candidates: async () => [],
        select: async () => new Set()
      },
      nowMs: () => this.nowMs(),
      requireState: () => {},
      allowanceOf: token => this.#service.allowanceOf(token),
      onUse: name => this.#service.noteUse(name)
    })
  }

  /** Counts anew for each call. */
  get quotas(): Quotas {
    const { size } = this
    const bytesOf = (prefix: string, cid: Cid) => {
      const pin = this.#pins.get(cid)
      const request = pin && requestsOf(pin).find(({ name }) => name.startsWith(prefix))
      return request && (request.size ?? size)
    }
    const usage: QuotasParts['usage'] = {
      of: async prefix => {
        const sizes = [...this.#pins.keys()].flatMap(cid => bytesOf(prefix, cid) ?? [])
        const bytes = sizes.reduce((sum, one) => sum + one, 0)
        return { pins: sizes.length, bytes, unsized: 0, largestBytes: bytes, addedBytes: 0 }
      },
      bytesOf: async (prefix, cids) => cids.map(cid => bytesOf(prefix, cid)),
      measure: async () => {}
    }
    return new Quotas({ pinset: this.#pinset, usage, sizes: { estimate: async () => size }, expire: async () => 0, clock: systemClock })
  }

  get #pinset() {
    const pins = this.#pins
    const agreed = () => this.#agreed
    return {
      table: new MemoryTables().table,
      get tokens() {
        return agreed()
      },
      names: { rows: new Map() } as never, // tokens read only the labels
      get: async (cid: Cid) => pins.get(cid),
      async *under(prefix: string) {
        for (const pin of pins.values())
          for (const { name, created } of requestsOf(pin)) if (name.startsWith(prefix)) yield { cid: pin.cid, created }
      },
      onChange: () => ({ [Symbol.dispose]: () => {} }),
      onReplaced: () => ({ [Symbol.dispose]: () => {} })
    }
  }
}

function assertUnused(): never {
  throw new Error('a cluster in memory has no other members')
}
