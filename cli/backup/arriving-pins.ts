/** Tells which pins no peer has ever had complete. The cluster lists them in the order of an export, so one page is in memory at a time. */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { type Cid, pageLimitMax } from '../../src/types.ts'
import { precedes } from './repository/root-pairs.ts'

export class ArrivingPins {
  readonly #cluster: Pick<ClusterApi, 'findPins'>
  #page: readonly Cid[] = []
  /** `null` after the last page. */
  #cursor: string | null | undefined

  constructor(cluster: Pick<ClusterApi, 'findPins'>) {
    this.#cluster = cluster
  }

  /** Those of `cids` that the cluster lists. If it cannot say, they count as had. @param cids in order, and after those of earlier calls */
  async among(cids: readonly Cid[], { signal }: Abortable): Promise<ReadonlySet<Cid>> {
    const listed = new Set<Cid>()
    try {
      for (const cid of cids) {
        while (this.#cursor !== null && this.#endsBefore(cid)) {
          const { pins, next } = await this.#cluster.findPins({ shortage: 'arriving', limit: pageLimitMax, cursor: this.#cursor, signal })
          this.#page = pins.map(pin => pin.cid)
          this.#cursor = next
        }
        if (this.#page.includes(cid)) listed.add(cid)
      }
    } catch (error) {
      if (!(error instanceof ClusterError)) throw error
    }
    return listed
  }

  #endsBefore(cid: Cid): boolean {
    const last = this.#page.at(-1)
    return last === undefined || precedes(last, cid)
  }
}
