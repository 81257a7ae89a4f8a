/** Pure functions: the space that a list's chosen pins use, which of them have to go, and why the rest of the list is not held. */
import type { PinList } from '../format/pin-list.ts'
import type { ChosenPin } from './chosen-pins.ts'
import type { Amount, Delisted, NotHeld, NotHeldReason } from './follow.ts'

/** The chosen pins of a list, by their keys. */
export type Pins = ReadonlyMap<number, ChosenPin>

export interface Usage {
  readonly complete: Amount
  readonly missing: Amount
  /** Bytes of the complete and the missing pins together. */
  readonly bytes: number
}

/** The grace period of a delisted pin: the publisher may have made a mistake, or lost its key. */
const graceMs = 86_400_000
/** If more than this share, and more than `confirmPinsMin`, are delisted at once, the user has to confirm. */
const confirmShare = 0.1
const confirmPinsMin = 20

/** Blocks that two versions share count once. */
export function usageOf(pins: Pins): Usage {
  const complete = { pins: 0, bytes: 0 }
  const missing = { pins: 0, bytes: 0 }
  for (const pin of pins.values()) {
    const own = pin.isComplete ? complete : missing
    own.pins++
    own.bytes += pin.size
    const successor = pin.successor && pins.get(pin.successor.key)
    if (successor) (successor.isComplete ? own : missing).bytes -= pin.successor?.sharedBytes ?? 0
  }
  return { complete, missing, bytes: complete.bytes + missing.bytes }
}

export function hasSuccessor({ successor }: ChosenPin, pins: Pins): boolean {
  return successor !== undefined && pins.has(successor.key)
}

/** The bytes that are freed if the pin goes. */
function ownBytes(pin: ChosenPin, pins: Pins): number {
  return pin.size - (hasSuccessor(pin, pins) ? (pin.successor?.sharedBytes ?? 0) : 0)
}

export interface Expiry {
  /** The delisted pins that are to be unpinned now. */
  readonly due: readonly ChosenPin[]
  /** The delisted pins that stay for now. */
  readonly delisted: Delisted
  /** How many delisted pins stay until the user agrees. */
  readonly unconfirmed: number
}

/**
 * Decides about the pins that have left the list. Old versions need no confirmation, however many they are: a mirror may change every few minutes. But each
 * stays until its successor is complete.
 *
 * @param times.confirmedAt the user has agreed to unpin what had left the list before
 */
export function expiryOf(pins: Pins, { nowMs, confirmedAt }: { readonly nowMs: number; readonly confirmedAt: number }): Expiry {
  const gone = [...pins.values()].filter(({ goneAt }) => goneAt !== null)
  const isMassRemoval = gone.filter(pin => !hasSuccessor(pin, pins)).length > Math.max(confirmPinsMin, pins.size * confirmShare)
  const due: ChosenPin[] = []
  const delisted = { pins: 0, bytes: 0, unpinsAt: null as number | null }
  let unconfirmed = 0
  for (const pin of gone) {
    const goneAt = pin.goneAt ?? nowMs
    const successor = pin.successor && pins.get(pin.successor.key)
    const unpinsAt = (successor ? successor.isComplete : !isMassRemoval) ? goneAt + graceMs : null
    if (goneAt < confirmedAt || (unpinsAt !== null && unpinsAt < nowMs)) {
      due.push(pin)
      continue
    }
    delisted.pins++
    delisted.bytes += ownBytes(pin, pins)
    if (unpinsAt !== null) delisted.unpinsAt = Math.min(delisted.unpinsAt ?? unpinsAt, unpinsAt)
    else if (!successor) unconfirmed++
  }
  return { due, delisted, unconfirmed }
}

/**
 * Pins that no longer fit because the user has reduced the space. Old versions go first, then incomplete pins, then those with the most
 * copies. Call it again after dropping them: a new version frees less than its size while the old one stays.
 *
 * @param copiesOf copies that followers have of a pin
 */
export function excessOf(pins: Pins, space: number, copiesOf: (key: number) => number): readonly ChosenPin[] {
  let over = usageOf(pins).bytes - space
  if (over <= 0) return []
  const isReplaced = ({ successor, goneAt }: ChosenPin) => goneAt !== null && successor !== undefined && pins.get(successor.key)?.isComplete
  // Copy counts saturate at 255.
  const ordered = [...pins].map(([key, pin]) => ({ pin, rank: isReplaced(pin) ? 257 : pin.isComplete ? copiesOf(key) : 256 }))
  ordered.sort((one, other) => other.rank - one.rank || (one.pin.goneAt ?? 0) - (other.pin.goneAt ?? 0))
  const dropped: ChosenPin[] = []
  for (const { pin } of ordered) {
    if (over <= 0) break
    dropped.push(pin)
    over -= ownBytes(pin, pins)
  }
  return dropped
}

export interface Limits {
  /** Bytes that the list may use. */
  readonly space: number
  /** Bytes used by delisted pins. */
  readonly delistedBytes: number
  /** The reason for the pin at a position, if it has one that does not follow from its size. */
  readonly knownReason: (position: number) => NotHeldReason | undefined
}

/** Counts the pins of the list that were not chosen, by reason. */
export function notHeldOf(list: Pick<PinList, 'sizes' | 'positionOf'>, pins: Pins, { space, delistedBytes, knownReason }: Limits): NotHeld {
  const sizes = list.sizes()
  const isChosen = new Uint8Array(sizes.length)
  for (const [key, { goneAt }] of pins) if (goneAt === null) isChosen[list.positionOf(key)] = 1
  const free = space - usageOf(pins).bytes
  const reasonOf = (size: number): NotHeldReason =>
    size > space ? 'tooLarge' : size <= free ? 'notChosen' : size <= free + delistedBytes ? 'waitsForDelisted' : 'noRoom'
  const notHeld: Partial<Record<NotHeldReason, { pins: number; bytes: number }>> = {}
  for (let at = 0; at < sizes.length; at++) {
    if (isChosen[at] === 1) continue
    const size = sizes[at] ?? 0
    const amount = (notHeld[knownReason(at) ?? reasonOf(size)] ??= { pins: 0, bytes: 0 })
    amount.pins++
    amount.bytes += size
  }
  return notHeld
}
