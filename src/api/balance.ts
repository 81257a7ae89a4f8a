/** A balance moves copies from full peers to empty ones. */

import type { Abortable } from '../runtime/lifetime.ts'
import type { BalancedPeer, BalanceStatus, PeerId } from '../types.ts'
import type { Signed } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { component, describeFields, doc } from './descriptions.ts'
import { amountFields, balancedPeerJson, balanceStatusJson, peerFields } from './json/balance-status.ts'
import { field, object, onlyField } from './json/fields.ts'
import { count, flag, list, nullable, text, time } from './json/values.ts'
import * as param from './params.ts'

/** Disks whose shares in use differ by no more than this are even. */
export const evenShare = 0.05

export interface BalanceOptions {
  /** Also moves pins of which it is not known whether they were placed by hand: those of earlier releases, and imported ones. */
  readonly includesOlder?: boolean | undefined
}

/** Numbers of the pins that a balance leaves where they are. */
export interface UnmovedPins {
  readonly everywhere: number
  readonly byHand: number
  /** Made before {@link BalancePlan.movesSince}. */
  readonly older: number
  /** Short of copies, sharded, or with a holder that is down or drained. */
  readonly other: number
}

export interface BalancePlan {
  /** Nothing has to move, and no pin was read. */
  readonly isEven: boolean
  readonly copies: number
  readonly bytes: number
  /** The surplus: what the full peers have above the share at which all would be even. */
  readonly bytesMax: number
  /** The numbers of the moves come from a sample of the pins. */
  readonly isEstimate: boolean
  readonly peers: readonly BalancedPeer[]
  /** Members that take no part. The reason is the end of a sentence that begins with the name. */
  readonly leftOut: readonly { readonly peer: PeerId; readonly peerName: string; readonly reason: string }[]
  readonly unmoved: UnmovedPins
  /** Of earlier pins it is not known whether they were placed by hand. Unix milliseconds; `null` if they move too. */
  readonly movesSince: number | null
}

export interface BalanceApi {
  /**
   * What {@link startBalance} would move now. Reads all pins, which takes seconds for each million.
   *
   * @throws ClusterError `refused` while a balance is running; `not_ready`
   */
  planBalance(options?: BalanceOptions & Abortable): Promise<BalancePlan>

  /**
   * Has the leader move copies from full peers to empty ones, until their disks have the same share in use. Returns when that is agreed.
   *
   * @throws ClusterError `refused` while a balance is running, and if the disks are even; `no_leader`, `not_ready`
   */
  startBalance(options?: BalanceOptions & Signed): Promise<BalanceStatus>

  /** Moves that are not complete are taken back within seconds. @throws ClusterError `refused` if none is running; `no_leader` */
  stopBalance(options?: Signed): Promise<void>

  /** The running balance, or else the last one. `null` if there was none. */
  balance(options?: Abortable): Promise<BalanceStatus | null>
}

// ---- JSON ----

const unmovedJson = object<UnmovedPins>({
  everywhere: field('everywhere', count),
  byHand: field('by_hand', count),
  older: field('older', count),
  other: field('other', count)
})
describeFields(unmovedJson, {
  everywhere: 'pins on every peer',
  by_hand: 'pins with `user-allocations`',
  older: 'pins from before `moves_since`',
  other: 'pins that are short of copies, sharded, or have a holder that is down or drained'
})

export const balancePlanJson = object<BalancePlan>({
  isEven: field('is_even', flag),
  ...amountFields,
  isEstimate: field('is_estimate', flag),
  peers: field('peers', list(balancedPeerJson)),
  leftOut: field('left_out', list(object<BalancePlan['leftOut'][number]>({ ...peerFields, reason: field('reason', text) }))),
  unmoved: field('unmoved', unmovedJson),
  movesSince: field('moves_since', nullable(time))
})
component(balancePlanJson, 'BalancePlan', 'What a balance would move.', {
  is_estimate: 'the numbers of the moves come from a sample of the pins',
  left_out: 'members that take no part',
  unmoved: 'pins that stay',
  moves_since: 'earlier pins stay, because they may have been placed by hand; `null`: they move too'
})

const lastBalanceJson = onlyField('balance', nullable(balanceStatusJson))
component(lastBalanceJson, 'LastBalance', 'The running balance, or else the last one; `null` if there was none.')

// ---- calls ----

const includesOlder = param.flag('include-older', doc('`true`: also imported and older pins, which may have been placed by hand'))

export const balanceCalls: Declarations<BalanceApi> = {
  balance: {
    route: 'GET /balance',
    doc: doc('shows the running balance, or the last one'),
    right: 'read',
    customers: 'refused',
    returns: lastBalanceJson
  },
  planBalance: {
    route: 'GET /balance/plan',
    doc: doc('shows what a balance would move', {
      errors: { 409: 'a balance is running' }
    }),
    right: 'administer',
    customers: 'refused',
    options: { includesOlder },
    returns: balancePlanJson,
    client: { isLong: true }
  },
  startBalance: {
    route: 'POST /balance',
    doc: doc('starts to move copies from full peers to empty ones', {
      errors: { 409: 'a balance is running, or the disks are even' }
    }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    options: { includesOlder },
    returns: balanceStatusJson,
    client: { isLong: true }
  },
  stopBalance: {
    route: 'DELETE /balance',
    doc: doc('stops the running balance', { errors: { 409: 'no balance is running' } }),
    right: 'administer',
    customers: 'refused',
    isSigned: true
  }
}
