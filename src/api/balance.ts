/** A balance moves copies from full peers to empty ones. */

import type { Abortable } from '../runtime/lifetime.ts'
import type { BalancePlan, BalanceStatus } from '../types.ts'
import type { Signed } from './call-options.ts'

export interface BalanceOptions {
  /** Also moves pins of which it is not known whether they were placed by hand: those of earlier releases, and imported ones. */
  readonly includesOlder?: boolean | undefined
}

export interface BalanceApi {
  /**
   * What {@link startBalance} would move now. Reads all pins, which takes seconds for each million.
   *
   * @throws ClusterError `refused` while a balance is running; `older_peers`, `not_ready`
   */
  planBalance(options?: BalanceOptions & Abortable): Promise<BalancePlan>

  /**
   * Has the leader move copies from full peers to empty ones, until their disks have the same share in use. Returns when that is agreed.
   *
   * @throws ClusterError `refused` while a balance is running, and if the disks are even; `older_peers`, `no_leader`, `not_ready`
   */
  startBalance(options?: BalanceOptions & Signed): Promise<BalanceStatus>

  /** Moves that are not complete are taken back within seconds. @throws ClusterError `refused` if none is running; `no_leader` */
  stopBalance(options?: Signed): Promise<void>

  /** The running balance, or else the last one. `null` if there was none. */
  balance(options?: Abortable): Promise<BalanceStatus | null>
}
