/**
 * Connects the follower's Kubo to the publishers' Kubos while pins are being fetched. Afterwards Kubo may close the connections, because a
 * publisher with ten thousand followers could not keep them all. Meanwhile each is also a peering, because otherwise Kubo would not ask
 * those with public addresses for blocks.
 */
import { isFault } from '../../../../src/errors.ts'
import { type Abortable, deadline } from '../../../../src/runtime/lifetime.ts'
import type { Swarm } from '../../../kubo/swarm.ts'
import { kuboNodesMax } from '../format/messages.ts'

const endMs = 3_000

export class Sources implements AsyncDisposable {
  readonly #swarm: Swarm
  /** Peer ids that each list needs now. */
  readonly #needed = new Map<string, ReadonlySet<string>>()
  /** While this is false, Kubo may have peerings that no list needs, also from an earlier process. */
  #isTidy = false

  constructor({ swarm }: { readonly swarm: Swarm }) {
    this.#swarm = swarm
  }

  /** Connects to the nodes that have the content of a list, and keeps the connections until {@link release}. Those that do not answer are left out. */
  async connect(list: string, addresses: readonly string[], { signal }: Abortable): Promise<void> {
    const nodes = [...Map.groupBy(addresses, address => address.replace(/.*\/p2p\//, ''))].slice(0, kuboNodesMax)
    if (nodes.length === 0) return
    this.#needed.set(list, new Set(nodes.map(([id]) => id)))
    this.#isTidy = false
    // Kubo forgets its peerings when it restarts, so they are compared with the needed ones on each call.
    await this.#peer({ signal }).catch(() => {})
    await Promise.all(nodes.map(([, nodeAddresses]) => this.#swarm.connect(nodeAddresses, { signal }).catch(() => {})))
    signal?.throwIfAborted()
  }

  /** Removes the peerings that only this list needs. Call it when nothing of the list is being fetched. */
  async release(list: string, { signal }: Abortable): Promise<void> {
    if (this.#needed.delete(list)) this.#isTidy = false
    await this.#tidy({ signal })
    signal?.throwIfAborted()
  }

  /** Removes the peerings that no list needs. If Kubo does not answer, the next call tries again. */
  async #tidy({ signal }: Abortable): Promise<void> {
    if (this.#isTidy) return
    this.#isTidy = true
    await this.#peer({ signal }).catch(error => {
      this.#isTidy = isFault(error, 'kubo_error')
    })
  }

  #peer({ signal }: Abortable): Promise<void> {
    return this.#swarm.setPeerings('follower', () => new Set([...this.#needed.values()].flatMap(ids => [...ids])), { signal })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#needed.clear()
    await this.#tidy({ signal: deadline(endMs) })
  }
}
