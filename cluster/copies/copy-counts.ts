/** Counts the copies of pins from the exceptions of their holders, and says of a pin without a copy whether it is lost or has never arrived. */

import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin, ShortageKind } from '../../src/types.ts'
import type { CopyErrorCode } from '../kubo/copy-errors.ts'
import type { Location } from '../placement/locations.ts'
import type { Allocation } from '../state/indexes/group-rows.ts'
import type { Arrival, Arrivals } from './arrivals.ts'
import type { Copy } from './copy.ts'
import type { CopiesView, PeerCopies } from './view.ts'

/** A member, as far as its copies are concerned. */
export interface CopyHolder {
  readonly id: PeerId
  /** The id of its Kubo if that is known, otherwise its own. Members that share a Kubo have one copy. */
  readonly kubo: string
  /** It or its Kubo does not answer, or its records have not been reconciled with that Kubo. */
  readonly isSilent: boolean
  /** It is silent only because its records have not been reconciled yet. */
  readonly isReconciling?: boolean
  /** By its last report, it has pins that are queued, running, failed or lost. */
  readonly isBusy: boolean
  /** It gets no new copies, for example because it is full. */
  readonly isUnavailable?: boolean
  /** It applies no changes, so it lacks the latest pins without saying so. */
  readonly isStalled?: boolean
  readonly location?: Location
}

export interface CopyCountParts {
  readonly pinset: { get(cid: Cid): Promise<Pin | undefined> }
  readonly view: Pick<CopiesView, 'recorded'>
  readonly arrivals: Pick<Arrivals, 'of'>
  /** Whether `peer`, which is silent, cannot have a copy. */
  readonly wasWithout: (peer: PeerId, cid: Cid) => boolean
}

/** The copies of one pin, in Kubos. */
export interface CopyCount {
  readonly pin: Pin
  /** The copies of its holders. */
  readonly intact: number
  /** The holders that have them. */
  readonly having: readonly PeerId[]
  readonly wanted: number
  readonly arrival: Arrival
  /** No holder has a copy, but the pin is moving, and a former holder still has one. */
  readonly isMoving: boolean
  /** A member that may have a copy has not answered. */
  readonly isUncertain: boolean
  /** The holders that have found nobody to fetch it from, or were told to stop looking. */
  readonly notFoundBy: readonly PeerId[]
  /** The holders that have said that they lack their copy, each with its status. */
  readonly lacking: readonly (readonly [PeerId, Copy])[]
}

export type GroupCopies = Pick<CopyCount, 'intact' | 'having' | 'wanted'>

interface Holders<Answer = PeerCopies> {
  readonly members: readonly CopyHolder[]
  /** The answers of the members that are not silent, with the detail `lack`. */
  readonly peers: readonly Answer[]
}

const noContent: GroupCopies = { intact: 0, having: [], wanted: 0 }

/** @param pins at most `queryPinsMax` @returns their counts, in the same order */
export async function countCopies(parts: CopyCountParts, holders: Holders, pins: readonly Pin[], options: Abortable): Promise<CopyCount[]> {
  const counts = pins.map(counterOfHolders(parts, holders))
  const searched = new Set(counts.filter(needsSearch).map(({ pin }) => pin))
  if (searched.size === 0) return counts
  const { absent, haveAllAnswered } = await searchMembers(parts, holders.members, [...searched], options)
  const silent = holders.members.filter(({ isSilent }) => isSilent)
  const conclude = async (count: CopyCount): Promise<CopyCount> => {
    const { pin, arrival } = count
    if (!searched.has(pin)) return count
    if (!absent.has(pin)) return { ...count, arrival: 'arrived', isMoving: true }
    // A pin that was removed during the search has no copy either.
    if ((await parts.pinset.get(pin.cid)) === undefined) return { ...count, wanted: 0 }
    if (arrival === 'arrived') return { ...count, isUncertain: !haveAllAnswered }
    return haveAllAnswered && silent.every(({ id }) => parts.wasWithout(id, pin.cid)) ? { ...count, arrival: 'never' } : count
  }
  return Promise.all(counts.map(conclude))
}

/** `arriving`: no peer has had the pin yet. `unreachable`: no copy can be reached. `short`: some can. `null`: there are enough. */
export function kindOf({ intact, wanted, arrival, isMoving, isUncertain }: CopyCount): ShortageKind | null {
  if (intact >= wanted) return null
  if (intact > 0 || isMoving) return 'short'
  return arrival === 'arrived' || isUncertain ? 'unreachable' : 'arriving'
}

/** Whether the pin once was complete, and neither a holder nor another member that answers has it now. */
export function isLostEverywhere(count: CopyCount): boolean {
  return kindOf(count) === 'unreachable' && !count.isUncertain
}

/** Whether the pin gets another holder if its silent ones stay away: it needs one, has a source, and a member can take it. */
export function isRepinnable({ allocations, replicationMin }: Allocation, intact: number, members: readonly CopyHolder[]): boolean {
  if (allocations.length === 0 || intact === 0 || intact >= replicationMin) return false
  return members.some(({ id, isSilent, isUnavailable }) => !isSilent && !isUnavailable && !allocations.includes(id))
}

/** The copies that the pins of a group have, unless they are exceptions. @param peers the answers of the members that are not silent */
export function groupCounter({ members, peers }: Holders<Pick<PeerCopies, 'peer' | 'error'>>): (allocation: Allocation) => GroupCopies {
  const kubos = new Map(members.map(({ id, kubo }) => [id, kubo]))
  const answering = new Set(peers.flatMap(({ peer, error }) => (error === '' ? [peer] : [])))
  const kubosOf = (holders: readonly PeerId[]) => new Set(holders.map(id => kubos.get(id) ?? id)).size
  return allocation => {
    const { type, allocations } = allocation
    if (type === 'meta-pin') return noContent
    const holders = allocations.length === 0 ? [...kubos.keys()] : allocations
    const having = holders.filter(id => answering.has(id))
    return { intact: kubosOf(having), having, wanted: wantedCopies(allocation, kubosOf(holders)) }
  }
}

export function membersKeyOf(members: readonly CopyHolder[]): string {
  return members.map(({ id, kubo, isSilent, location }) => `${id} ${kubo} ${isSilent} ${location}`).join()
}

function counterOfHolders({ arrivals, wasWithout }: CopyCountParts, { members, peers }: Holders): (pin: Pin) => CopyCount {
  const kubos = new Map(members.map(({ id, kubo }) => [id, kubo]))
  const everyPeer = [...kubos.keys()]
  const byPeer = new Map(peers.map(copies => [copies.peer, copies]))
  return pin => {
    const { cid, type, allocations } = pin
    // A meta-pin only refers to other pins and has no content.
    if (type === 'meta-pin')
      return { pin, ...noContent, arrival: 'arrived', isMoving: false, isUncertain: false, notFoundBy: [], lacking: [] }
    const expected: string[] = []
    const intact: string[] = []
    const having: PeerId[] = []
    const notFoundBy: PeerId[] = []
    const lacking: [PeerId, Copy][] = []
    let arrival = arrivals.of(pin)
    let isUncertain = false
    for (const id of allocations.length === 0 ? everyPeer : allocations) {
      const kubo = kubos.get(id) ?? id
      if (!expected.includes(kubo)) expected.push(kubo)
      const copies = byPeer.get(id)
      const lack = copies ? copies.lackOf(pin) : 'unknown'
      if (lack === null) having.push(id)
      if (lack === null && !intact.includes(kubo)) intact.push(kubo)
      if (lack === null || lack === 'lost') arrival = 'arrived'
      const copy = copies?.lackingCopy(pin)
      if (copy) lacking.push([id, copy])
      if (lack === 'missing' && isNotFound(copy?.errorCode)) notFoundBy.push(id)
      isUncertain ||= lack === 'unknown' && kubos.has(id) && !wasWithout(id, cid)
    }
    return {
      pin,
      intact: intact.length,
      having,
      wanted: wantedCopies(pin, expected.length),
      arrival,
      isMoving: false,
      isUncertain: isUncertain && arrival !== 'never',
      notFoundBy,
      lacking
    }
  }
}

/** A holder beyond the maximum is part of a move, and nobody has asked for its copy. @param kubos those of all holders */
function wantedCopies({ allocations, replicationMin, replicationMax }: Allocation, kubos: number): number {
  if (allocations.length === 0) return Math.max(1, kubos)
  return Math.max(replicationMin, replicationMax > 0 ? Math.min(kubos, replicationMax) : kubos)
}

function isNotFound(code: CopyErrorCode | undefined): boolean {
  return code === 'cancelled' || code === 'not_provided'
}

/** The members that are no holders are asked only before a pin is called lost, or is first said to have never arrived. */
function needsSearch({ intact, wanted, arrival, isUncertain, notFoundBy }: CopyCount): boolean {
  if (intact > 0 || wanted === 0 || isUncertain) return false
  return arrival === 'arrived' || (arrival === 'unknown' && notFoundBy.length > 0)
}

/** Asks all members twice, because a copy that moves can leave one member after the other has answered. */
async function searchMembers(
  { view }: CopyCountParts,
  members: readonly CopyHolder[],
  pins: readonly Pin[],
  options: Abortable
): Promise<{ readonly absent: ReadonlySet<Pin>; readonly haveAllAnswered: boolean }> {
  const answering = members.filter(({ isSilent }) => !isSilent)
  let absent = pins
  let haveAllAnswered = true
  for (let round = 0; round < 2 && absent.length > 0 && haveAllAnswered; round++) {
    const answers = await Promise.all(answering.map(({ id }) => view.recorded(id, absent, options)))
    haveAllAnswered = !answers.includes(undefined)
    absent = absent.filter(({ cid }) => !answers.some(found => found?.has(cid)))
  }
  return { absent: new Set(absent), haveAllAnswered }
}
