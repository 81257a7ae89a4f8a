/**
 * Creates, replaces and removes the pin requests of users. They are stored in the pin of their CID, which stays as long as it has a request.
 * Updates are compare-and-swap on the pin's version, and are computed again after a conflict.
 */
import { randomBytes } from 'node:crypto'
import type { ClusterApi } from '../../src/api.ts'
import { ClusterError, ignoreNotPinned, isFault } from '../../src/errors.ts'
import { optionsOf } from '../../src/pin-options.ts'
import { endOf, optionsFor, type PinRequest, type Requested, requestsOf } from '../../src/pin-requests.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { tryCid } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { WantedPin } from './client-input.ts'
import { stateOf } from './state.ts'

export interface RequestOwner {
  /** Name of the user; empty if no password is needed. */
  readonly user: string
  /** There is no other user, so all pins belong to this one. */
  readonly isAlone: boolean
}

type Api = Pick<ClusterApi, 'allocation' | 'pin' | 'unpin' | 'statuses'>

const attemptsMax = 8
const ownId = /^([0-9a-f]{16})-(.+)$/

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
  async add(wantedPin: WantedPin, owner: RequestOwner): Promise<Requested> {
    const request = this.#request(wantedPin, owner)
    return { pin: await this.#change(wantedPin.cid, present => [...present, request]), request }
  }

  /**
   * Removes the old request only when the new pin is agreed.
   * @throws ClusterError as {@link find} and {@link add}
   */
  async replace(id: string, wantedPin: WantedPin, owner: RequestOwner): Promise<Requested> {
    const old = await this.#findOwn(id, owner)
    const request = this.#request(wantedPin, owner)
    const others = (present: readonly PinRequest[]) => present.filter(({ key }) => key !== old.request.key)
    if (old.pin.cid === wantedPin.cid) return { pin: await this.#change(wantedPin.cid, present => [...others(present), request]), request }
    const like = { ...old.pin, cid: (await this.#isPinned(old.pin)) ? old.pin.cid : (old.pin.pinUpdate ?? old.pin.cid) }
    const pin = await this.#change(wantedPin.cid, present => [...present, request], like)
    await this.#change(old.pin.cid, others)
    return { pin, request }
  }

  /** @throws ClusterError as {@link find} */
  async remove(id: string, owner: RequestOwner): Promise<void> {
    const { pin, request } = await this.#findOwn(id, owner)
    await this.#change(pin.cid, present => present.filter(({ key }) => key !== request.key))
  }

  /** Finds a request that the user may remove. */
  async #findOwn(id: string, owner: RequestOwner): Promise<Requested> {
    const found = await this.find(id, owner)
    if (owner.isAlone || found.request.key !== '') return found
    throw new ClusterError(
      { code: 'unauthorized' },
      `${id} was not pinned by one of your requests: an operator of the cluster can remove it with "flotilla pin rm ${id}"`
    )
  }

  #request({ name, origins, meta }: WantedPin, { user }: RequestOwner): PinRequest {
    return { key: randomBytes(8).toString('hex'), user, name, created: this.#times.next(), meta, origins }
  }

  async #isPinned(pin: Pin): Promise<boolean> {
    for await (const status of this.#api.statuses({ cids: [pin.cid], isRecorded: true })) return stateOf(pin, status).state === 'pinned'
    return false
  }

  /**
   * @param decide computes the new requests of the pin from its present ones
   * @param like the pin that a new one replaces: the new one gets as many copies, on the same peers
   * @returns the new pin, or the old one if it was removed
   */
  async #change(cid: Cid, decide: (present: readonly PinRequest[]) => readonly PinRequest[], like?: Pin): Promise<Pin> {
    for (let attempt = 1; ; attempt++) {
      const before = await this.#api.allocation(cid, {}).catch(ignoreNotPinned)
      const hasExpired = before?.expireAt != null && before.expireAt <= Date.now()
      const wanted = decide(before === undefined ? [] : requestsOf(before).filter(({ key }) => key !== '' || !hasExpired))
      const version = before?.version ?? 0
      try {
        if (wanted.length === 0) return before === undefined ? throwNotPinned(cid) : await this.#api.unpin(cid, { version })
        const expireAt = endOf(wanted, before?.expireAt ?? null)
        const options = before === undefined ? like && placementOf(like) : optionsOf(before)
        return await this.#api.pin(cid, { ...options, ...optionsFor(wanted), mode: 'recursive', expireAt, version })
      } catch (error) {
        if (!isFault(error, 'conflict') || attempt === attemptsMax) throw error
      }
    }
  }
}

function placementOf({ cid, replicationMin, replicationMax, allocations }: Pin) {
  return { replicationMin, replicationMax, userAllocations: allocations, replaces: cid }
}

/** @param key `undefined` if the id is only a CID */
function selectRequest(present: readonly PinRequest[], key: string | undefined, { user, isAlone }: RequestOwner): PinRequest | undefined {
  const own = present.filter(request => isAlone || (request.key !== '' && request.user === user))
  if (key !== undefined) return own.find(request => request.key === key)
  const directPin = present.find(request => request.key === '')
  const [newest] = own.toSorted((one, other) => other.created - one.created)
  return isAlone ? (directPin ?? newest) : (newest ?? directPin)
}

function throwNotPinned(cid: Cid): never {
  throw new ClusterError({ code: 'not_pinned', cid }, `${cid} is no longer pinned`)
}
