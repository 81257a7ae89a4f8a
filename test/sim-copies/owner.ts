/** The calls of an operator or a customer in the profile `collections`. Each goes to some member, and is repeated until it succeeds. */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import type { PinCall } from '../../src/api/core.ts'
import type { ContentState } from '../../src/api/trash.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Random } from '../sim/random.ts'
import type { Block } from '../support/kubo-model/blocks.ts'
import { customerPrefix, type KeptBlocks } from './kept-blocks.ts'
import type { Member } from './member.ts'
import type { World } from './world.ts'

export interface OwnerParts {
  readonly world: World
  readonly kept: KeptBlocks
  readonly random: Random
}

/** A killed peer never answers. */
const callMs = 40_000
const attemptsMax = 50

export class Owner {
  /** When it last stored blocks without a pin. */
  uploadedMs = Number.NEGATIVE_INFINITY
  readonly #parts: OwnerParts
  /** Only a customer has one. */
  readonly #token: string | undefined

  constructor(parts: OwnerParts, token?: string) {
    this.#parts = parts
    this.#token = token
  }

  get isCustomer(): boolean {
    return this.#token !== undefined
  }

  async addCustomer(): Promise<Owner> {
    const { token } = await this.#call('add a token', api => api.addToken('customer', { may: 'pin', prefix: customerPrefix }))
    return new Owner(this.#parts, token.reveal())
  }

  async pin(root: Block, options: PinCall = {}): Promise<void> {
    const name = `${this.#prefix}${root.name}`
    await this.#call(`pin ${root.cid}`, api => api.pin(root.cid, { name, replicationMin: 1, replicationMax: 1, ...options }))
  }

  /** Removes the pin and purges it from the trash, so that its blocks are garbage at once. */
  async unpin(root: Block): Promise<void> {
    await this.trash(root)
    await this.#call(`purge ${root.cid}`, async (_, { peer }) => peer && Array.fromAsync(peer.emptyTrash({ cids: [root.cid] })))
  }

  async trash({ cid }: Block): Promise<void> {
    const { log, invariants } = this.#parts.world
    const unpinned = this.#call(`unpin ${cid}`, async api => log.pins.has(cid) && api.unpin(cid))
    await invariants.whileUnpinning(cid, unpinned)
  }

  /** @returns `null` if the answer was lost */
  async restore(root: Block): Promise<ContentState | null> {
    const outcomes = await this.#call(`restore ${root.cid}`, api => Array.fromAsync(api.restoreTrash({ cids: [root.cid] })))
    const content = outcomes.find(({ result }) => result === 'restored')?.content ?? null
    if (content === 'present') this.#parts.kept.restoredAsPresent(root)
    return content
  }

  /** Stores blocks without a pin, as `block/put` does. @param at the member, if not any */
  async upload(blocks: readonly Block[], at?: Member): Promise<void> {
    const { world, kept } = this.#parts
    const store = async (_: ClusterApi, { peer, kubo }: Member) => {
      using lease = await peer?.uploads.lease('unpinned', { prefix: this.#prefix })
      kubo.change(() => {
        for (const { cid } of blocks) kubo.blocks.set(cid, 'readable')
      })
      // The servers name only the roots of what they have stored.
      for (const block of blocks) if (!blocks.some(({ links }) => links.includes(block))) lease?.keep(block.cid)
      lease?.markKnown()
      kept.uploaded(kubo, blocks, { isOfCustomer: this.isCustomer })
      this.uploadedMs = world.agenda.now
    }
    await this.#call(`upload ${blocks.map(({ cid }) => cid).join(' ')}`, store, at)
  }

  get #prefix(): string {
    return this.isCustomer ? customerPrefix : ''
  }

  async #call<T>(what: string, call: (api: ClusterApi, member: Member) => Promise<T>, at?: Member): Promise<T> {
    const { world, random } = this.#parts
    for (let attempt = 1; ; attempt++) {
      const member = at ?? (random.any(world.members) as Member) // there are at least three
      const { peer } = member
      world.note(`call of the ${this.isCustomer ? 'customer' : 'operator'} at ${member.id}: ${what}`)
      try {
        if (peer === null) throw new ClusterError({ code: 'not_ready' }, 'the peer is down')
        const caller = this.#token === undefined ? peer.access.user({ name: '', address: '' }) : peer.access.holder(this.#token, '')
        if (caller instanceof ClusterError) throw caller
        const silence = world.clock.sleep(callMs).then(() => Promise.reject(new ClusterError({ code: 'timeout' }, 'no answer')))
        return await Promise.race([call(caller.api, member), silence])
      } catch (error) {
        if (attempt === attemptsMax || (!(error instanceof ClusterError) && member.peer === peer)) throw error
        world.note(`failed: ${what}: ${error}`)
      }
      await world.clock.sleep(2_000)
    }
  }
}
