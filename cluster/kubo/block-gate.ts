/** What the client of Kubo asks before it stores blocks, or has them fetched ahead of a pin. In a peer, `cluster/admission` answers. */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'

/**
 * Why Kubo is to get blocks.
 *
 * - `restore`: a client brings them, from a backup or a gateway.
 * - `pipeline`: a member passes them on, and no running pin has been promised their space.
 * - `stream`: members send them in batches for a running pin.
 * - `fetch`: Bitswap is to bring them for a pin, or has failed to.
 * - `repair`: they replace bad blocks of a copy.
 */
export type Purpose = 'restore' | 'pipeline' | 'stream' | 'fetch' | 'repair'

export interface GateOptions extends Abortable {
  readonly purpose: Purpose
}

/** A block has no bytes yet if Kubo is to fetch it. */
export interface OfferedBlock {
  readonly cid: Cid
  readonly bytes?: Uint8Array
}

/** The offered blocks without the denied ones. Their space is set aside until this is disposed of. */
export interface Admitted<Offered> extends Disposable {
  readonly blocks: readonly Offered[]
}

export interface BlockGate {
  /** @throws ClusterError `refused` if Kubo may take none of them */
  admit<Offered extends OfferedBlock>(blocks: readonly Offered[], options: GateOptions): Promise<Admitted<Offered>>
}

/** For a Kubo that holds no copies of a cluster, such as a follower's. */
export const openGate: BlockGate = { admit: async blocks => ({ blocks, [Symbol.dispose]() {} }) }
