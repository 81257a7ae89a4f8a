/**
 * Tells which of the pins that went between two snapshots were meant to go: those that have expired, and those that a newer version has
 * replaced. Only the two snapshots count as evidence, and a pin that they do not explain counts as removed.
 */
import { isVersion, type PinRequest, requestsOf, storedForm } from '../../src/pin-requests.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { Turnover } from './repository/drops.ts'
import { rootPairs } from './repository/root-pairs.ts'
import type { SavedPin } from './saved-pins.ts'

/** A new pin that takes the place of an earlier one. */
interface Successor {
  /** The pin that it updates. A version of a name has none. */
  readonly from: Cid | null
  /** See {@link lineageOf}. */
  readonly lineage: string | undefined
}

/** Bounds the memory of a run. Pins that further updates replace count as removed. */
const successorsMax = 100_000

export class TurnoverCounter {
  readonly #successors: Successor[] = []
  #cameExpiring = 0

  /** The turnover if no pin went. */
  get ofNewPins(): Turnover {
    return { expired: 0, replaced: 0, cameExpiring: this.#cameExpiring, permanent: 0, wentPermanent: 0 }
  }

  /** Call it for each pin that the earlier snapshot lacks, if its content is saved whole: an update to lost content replaces nothing. */
  addNew(pin: Pin): void {
    const requests = requestsOf(storedForm(pin))
    if (requests.every(hasExpiry)) this.#cameExpiring++
    const request = requests.find(isVersion) ?? (pin.pinUpdate === null ? undefined : requests[0])
    if (request !== undefined && this.#successors.length < successorsMax)
      this.#successors.push({ from: pin.pinUpdate, lineage: lineageOf(request) })
  }

  /** @param nowMs a time that has certainly passed, in Unix milliseconds */
  async count(earlier: AsyncIterable<SavedPin>, present: AsyncIterable<Pin>, nowMs: number): Promise<Turnover> {
    const counts = { ...this.ofNewPins }
    /** The successors whose pin the earlier snapshot has not shown yet. */
    const unmatched = Map.groupBy(this.#successors, ({ from }) => from)
    const gone = new Map(this.#successors.flatMap(({ lineage }) => (lineage === undefined ? [] : [[lineage, { pins: 0, permanent: 0 }]])))
    for await (const { before, after } of rootPairs(earlier, present)) {
      if (before === undefined) continue
      const isUpdated = unmatched.delete(before.cid)
      if (before.isNeverHad) continue
      const requests = requestsOf(storedForm(before.pin))
      const permanent = Number(!requests.every(hasExpiry))
      const [request, ...others] = requests.filter(({ expireAt }) => expireAt === undefined || expireAt > nowMs)
      // An update replaces the request of one owner, and does not explain where those of the others went.
      const isOfOneOwner = others.length === 0
      if (after !== undefined) counts.permanent += permanent
      else if (request === undefined) counts.expired++
      else if (isUpdated && isOfOneOwner) counts.replaced++
      else {
        counts.permanent += permanent
        counts.wentPermanent += permanent
        const tally = isOfOneOwner ? gone.get(lineageOf(request) ?? '') : undefined
        if (tally === undefined) continue
        tally.pins++
        tally.permanent += permanent
      }
    }
    for (const [lineage, { length }] of Map.groupBy([...unmatched.values()].flat(), ({ lineage }) => lineage ?? '')) {
      const tally = gone.get(lineage)
      // If more went than came, it is not known which of them were replaced.
      if (tally === undefined || tally.pins > length) continue
      counts.replaced += tally.pins
      counts.permanent -= tally.permanent
      counts.wentPermanent -= tally.permanent
    }
    return counts
  }
}

/**
 * What all versions of a pin have in common. After several updates between two runs, the latest names a pin that no snapshot has, so only
 * the name leads back to the first. A request without a name has no lineage.
 */
function lineageOf(request: PinRequest): string | undefined {
  return request.name === '' ? undefined : `${isVersion(request) ? 'version' : 'update'} ${request.name}`
}

function hasExpiry({ expireAt }: PinRequest): boolean {
  return expireAt !== undefined
}
