/**
 * Peerings that flotilla makes in Kubo. Kubo asks a connected node with a public address for blocks only if it is a peering, or has sent blocks
 * over the same connection. It also dials peerings again by itself, and its connection manager leaves them alone.
 *
 * Kubo has one list for the peerings of everybody, and `rm` also ends those of its configuration, until it restarts. So each of ours has an address
 * that leads nowhere and names its owner. Thus peerings of people stay as they are, and those that a crash has left behind are found.
 */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Kubo } from './kubo.ts'

export type PeeringCalls = Pick<Kubo, 'peerings' | 'addPeerings' | 'removePeerings'>

export class Peerings {
  readonly #kubo: PeeringCalls
  readonly #mark: string
  #turn: Promise<void> = Promise.resolve()

  /** @param owner a name without `/`, because several programs may use one Kubo */
  constructor(kubo: PeeringCalls, owner: string) {
    this.#kubo = kubo
    this.#mark = `/sni/flotilla-${owner}`
  }

  /**
   * Has Kubo keep these nodes as peerings, and no others of this owner. A peering is no connection yet.
   * @param wanted gives their peer ids when it is the turn of this call
   * @throws ClusterError `kubo_error` if Kubo refuses, and those of a Kubo that does not answer
   */
  async keep(wanted: () => ReadonlySet<string>, { signal }: Abortable = {}): Promise<void> {
    const turn = this.#turn.then(() => this.#compare(wanted(), signal))
    this.#turn = turn.catch(() => {})
    await turn
  }

  async #compare(wanted: ReadonlySet<string>, signal: AbortSignal | undefined): Promise<void> {
    const known = await this.#kubo.peerings({ signal })
    const spare = [...known].filter(([id, addresses]) => addresses.join() === this.#mark && !wanted.has(id)).map(([id]) => id)
    const missing = [...wanted].filter(id => !known.has(id))
    if (spare.length > 0) await this.#kubo.removePeerings(spare, { signal })
    if (missing.length > 0)
      await this.#kubo.addPeerings(
        missing.map(id => `${this.#mark}/p2p/${id}`),
        { signal }
      )
  }
}
