/** Creates, finds, replaces and removes the pin requests of the users of the pinning service. */
import { randomBytes } from 'node:crypto'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import type { PinCall, ServiceRequest } from '../../src/api/core.ts'
import { ClusterError, ignoreNotPinned, refused } from '../../src/errors.ts'
import { isServiceRequestOf, isStaged, isVersion, type PinRequest, type Requested, requestId, requestsOf } from '../../src/pin-requests.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { tryCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { WantedPin } from './client-input.ts'

export interface RequestOwner {
  /** Name of the user; empty if no password is needed. */
  readonly user: string
  /** There is no other user, so all pins belong to this one. */
  readonly isAlone: boolean
}

type Api = Pick<ClusterApi, 'allocation' | 'pin' | 'unpin' | 'statuses'>

/** The keys of the requests of names have a prefix. */
const ownId = /^((?:version-\d+-|staged-)?[0-9a-f]{16})-(.+)$/

/** The id of a request. For a pin that was not made by a request it is the CID, as in ipfs-cluster, whose clients may have stored such ids. */
export function idOf({ pin, request }: Requested): string {
  return request.key === '' ? pin.cid : `${request.key}-${pin.cid}`
}

/** Gives each request a time of its own, because the next page of a list begins at the time of the last entry. */
export class RequestTimes {
  #lastMs = 0

  next(): number {
    this.#lastMs = Math.max(this.#lastMs + 1, Date.now())
    return this.#lastMs
  }
}

export class Ledger {
  readonly #api: Api
  readonly #times: RequestTimes

  constructor(api: Api, times: RequestTimes) {
    this.#api = api
    this.#times = times
  }

  /** @throws ClusterError `not_pinned` if the request does not exist or belongs to another user */
  async find(id: string, owner: RequestOwner, { signal }: Abortable = {}): Promise<Requested> {
    const [, key, text = id] = ownId.exec(id) ?? []
    const cid = tryCid(text)
    // A request made through another peer may not have arrived here yet, so the second read is linearizable.
    for (const consistency of cid === undefined ? [] : (['local', 'linearizable'] as const)) {
      const pin = cid && (await this.#api.allocation(cid, { consistency, signal }).catch(ignoreNotPinned))
      const request = pin && selectRequest(requestsOf(pin), key, owner)
      if (pin && request) return { pin, request }
    }
    const shown = id.length <= 100 ? id : `${id.slice(0, 100)}…`
    throw new ClusterError({ code: 'not_pinned', cid: cid ?? ('' as Cid) }, `there is no request ${shown}`)
  }

  /** @throws ClusterError as `ClusterApi.pin` */
  async add(
    { cid, name, origins, meta }: WantedPin,
    { user }: RequestOwner,
    { like, replaces }: { readonly like?: PinCall; readonly replaces?: ServiceRequest['replaces'] } = {}
  ): Promise<Requested> {
    const key = randomBytes(8).toString('hex')
    const call = { ...like, name, origins, metadata: meta, timestamp: this.#times.next(), service: { key, user, replaces } }
    const pin = await this.#api.pin(cid, { ...call, sparesCustomers: true })
    return { pin, request: requestsOf(pin).find(request => request.key === key) as PinRequest } // just added
  }

  /**
   * Removes the old request only when the new pin is agreed. The new one gets as many copies, on the same peers.
   * @throws ClusterError as {@link find} and {@link add}
   */
  async replace(id: string, wantedPin: WantedPin, owner: RequestOwner): Promise<Requested> {
    const old = await this.#findOwn(id, owner)
    const { cid, allocations, pinUpdate } = old.pin
    const { key, replicationMin, replicationMax } = old.request
    const holders = { userAllocations: allocations, isPlacedByHand: false }
    const like = { replicationMin, replicationMax, ...holders }
    if (cid === wantedPin.cid) return this.add(wantedPin, owner, { like, replaces: { cid, key } })
    const replaces = pinUpdate !== null && (await this.#isOnNoHolder(cid)) ? pinUpdate : cid
    const added = await this.add(wantedPin, owner, { like: { ...like, replaces }, replaces: { cid, key } })
    await this.#api.unpin(cid, { request: requestId(old.request) }).catch(ignoreNotPinned)
    return added
  }

  /** @throws ClusterError as {@link find} */
  async remove(id: string, owner: RequestOwner): Promise<void> {
    const { pin, request } = await this.#findOwn(id, owner)
    await this.#api.unpin(pin.cid, { request: requestId(request), sparesCustomers: true })
  }

  /** Finds a request that the user may remove. */
  async #findOwn(id: string, owner: RequestOwner): Promise<Requested> {
    const found = await this.find(id, owner)
    if (isVersion(found.request) || isStaged(found.request))
      throw refused(`this request belongs to the name ${found.request.name}: deploy another version, or "flotilla name rm" it`)
    if (owner.isAlone || found.request.key !== '') return found
    throw new ClusterError(
      { code: 'unauthorized' },
      `${id} was not pinned by one of your requests: an operator of the cluster can remove it with "flotilla pin rm ${id}"`
    )
  }

  /** A holder that does not answer may have the pin, and may have removed the version before it. */
  async #isOnNoHolder(cid: Cid): Promise<boolean> {
    for await (const { peers } of this.#api.statuses({ cids: [cid], isRecorded: true }))
      return peers.values().every(({ status }) => status !== 'pinned' && status !== 'cluster_error')
    return false
  }
}

/** @param key `undefined` if the id is only a CID */
function selectRequest(present: readonly PinRequest[], key: string | undefined, { user, isAlone }: RequestOwner): PinRequest | undefined {
  const own = present.filter(request => isAlone || isServiceRequestOf(request, user))
  if (key !== undefined) return own.find(request => request.key === key)
  const directPin = present.find(request => request.key === '')
  const [newest] = own.toSorted((one, other) => other.created - one.created)
  return isAlone ? (directPin ?? newest) : (newest ?? directPin)
}
