/** The call that changes the number of copies of many pins. It is not in `CoreApi`, because programs implement that interface as it was released. */
import type { Cid } from '../types.ts'
import type { OfOwner, Signed } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { component, doc, serverOnly } from './descriptions.ts'
import { field, object, optional } from './json/fields.ts'
import { choice, cid, count, flag, integer, nullable, requiredList, text, texts } from './json/values.ts'
import * as param from './params.ts'

/** Pins in one call. */
export const replicationPinsMax = 10_000

export interface ReplicationChange {
  /** -1 means every peer. */
  readonly replicationMin: number
  readonly replicationMax: number
  readonly pins: readonly SelectedPin[]
  /** For operators: also changes the requests of all customers. */
  readonly withCustomers?: boolean | undefined
}

export interface SelectedPin {
  readonly cid: Cid
  /** Changes at most the requests with these ids. */
  readonly matched?: readonly string[] | undefined
}

const results = ['changed', 'unchanged', 'not_pinned', 'failed'] as const

export interface ReplicationOutcome {
  readonly cid: Cid
  readonly result: (typeof results)[number]
  /** Requests with other factors that stay as they are, because they are customers'. */
  readonly leftOfCustomers: number
  /** The same, because the new maximum is above the limit of their customer. */
  readonly leftOverLimit: number
  /** The code of the fault; `null` unless the change has failed. */
  readonly fault: string | null
  readonly error: string
}

export interface ReplicationApi {
  /**
   * Sets the replication factors of the caller's requests for existing pins, and changes nothing else of them. For an operator, these are
   * the requests that are under no customer's prefix. It creates no pin, and can be repeated. Yields one outcome for each pin, in any order.
   *
   * @throws ClusterError `invalid`, `not_ready`, `no_leader`; `not_enough_peers` if the minimum is above the number of members; `refused`
   * if the maximum is above the limit of the calling token
   */
  setReplication(change: ReplicationChange, options?: OfOwner & Signed): AsyncIterable<ReplicationOutcome>
}

const changeJson = object<ReplicationChange>({
  replicationMin: field('replication_factor_min', integer),
  replicationMax: field('replication_factor_max', integer),
  pins: field('pins', requiredList(object<SelectedPin>({ cid: field('cid', cid), matched: optional('matched', texts) }))),
  withCustomers: optional('customers', flag)
})
component(changeJson, 'ReplicationChange', 'New replication factors for existing pins.', {
  pins: `up to ${replicationPinsMax}, each with a \`cid\`; with \`matched\`, only the requests with these ids change`,
  customers: 'for operators: also changes the requests of all customers'
})

const outcomeJson = object<ReplicationOutcome>({
  cid: field('cid', cid),
  result: field('result', choice(results, 'failed')),
  leftOfCustomers: field('left_of_customers', count),
  leftOverLimit: field('left_over_limit', count),
  fault: field('fault', nullable(text)),
  error: field('error', text)
})
component(outcomeJson, 'ReplicationOutcome', 'What became of the replication factors of one pin.', {
  left_of_customers: "requests with other factors that stay as they are, because they are customers'",
  left_over_limit: 'the same, because the new maximum is above the limit of their customer',
  fault: 'the kind of the error',
  error: 'why the change was not made'
})

const bodyLimit = serverOnly({ bytesMax: 4 << 20, tooLong: `the body is too long: one call takes at most ${replicationPinsMax} pins` })

export const replicationCalls: Declarations<ReplicationApi> = {
  setReplication: {
    route: 'POST /replication',
    doc: doc('changes the number of copies of existing pins', {
      id: 'set_replication',
      errors: { 409: 'the owner is unknown, or its token or the cluster allows fewer copies' }
    }),
    right: 'pin',
    customers: 'scoped',
    isSigned: true,
    args: [param.jsonBody(changeJson, bodyLimit, doc('the factors and the pins'))],
    options: { owner: param.text('owner', doc('for operators: only the requests under the prefix of this token')) },
    isStrict: true,
    yields: outcomeJson,
    client: { isLong: true, mayPause: true }
  }
}
