/** The settings of one followed list, and its status. Both are stored as JSON, so their field names are fixed. */

/** The user's settings for one list. */
export interface Follow {
  /** Name on this machine. */
  readonly name: string
  readonly ipns: string
  /** URLs of the publisher. */
  readonly addresses: readonly string[]
  /** Bytes that the list may use. */
  readonly space: number
  readonly isPaused: boolean
  /** Minutes of the day, by the local clock, between which pins are fetched. `null`: always. */
  readonly hours: readonly [from: number, to: number] | null
  /** CIDs, and substrings of names, of pins that are never chosen. */
  readonly except: readonly string[]
  /** The user has agreed to unpin all pins that left the list before this time, in Unix milliseconds. */
  readonly confirmedAt: number
}

/** What `flotilla follow ls` shows. Times are Unix milliseconds. */
export interface FollowStatus {
  readonly name: string
  readonly ipns: string
  readonly title: string
  readonly space: number
  /** The part of `space` that fits into Kubo and its disk, if that is too little; otherwise `null`. */
  readonly scarceSpace: number | null
  readonly isPaused: boolean
  readonly isOutsideHours: boolean
  /** Pins that are complete here, and their bytes. */
  readonly pins: number
  readonly bytes: number
  /** Pins that were chosen, and are not complete yet. */
  readonly missing: number
  readonly missingBytes: number
  readonly listPins: number
  readonly listBytes: number
  readonly sequence: number
  readonly listValidUntil: number | null
  /** When the publisher last answered. */
  readonly heardAt: number | null
  /** The earliest time at which more pins are chosen. That also needs a reply from the publisher. */
  readonly choosesAt: number
  readonly problems: readonly string[]
  /** Pins of the list that were not chosen. This field and the next two are absent until a list has been read. */
  readonly notHeld?: NotHeld | undefined
  readonly delisted?: Delisted | undefined
  readonly exceptions?: readonly ExceptionStatus[] | undefined
}

export interface Amount {
  readonly pins: number
  readonly bytes: number
}

/** Each pin counts for the first reason that applies. */
export type NotHeldReason =
  | 'excepted'
  /** It turned out to be much larger than the list says. */
  | 'wrongSize'
  /** It did not arrive within a day. */
  | 'unavailable'
  /** It is being compared with a pin that has left the list, of which it may be the new version. */
  | 'comparing'
  /** It is larger than the whole space. */
  | 'tooLarge'
  /** It fits only when the pins that have left the list are unpinned. */
  | 'waitsForDelisted'
  /** It is larger than the free space. */
  | 'noRoom'
  /** It fits, and may be chosen in a later round. */
  | 'notChosen'

export type NotHeld = Readonly<Partial<Record<NotHeldReason, Amount>>>

/** Chosen pins that are no longer in the list. Bytes shared with a newer version do not count. */
export interface Delisted extends Amount {
  /** When the first of them is unpinned. `null`: none is, until the user agrees or a newer version is complete. */
  readonly unpinsAt: number | null
}

export interface ExceptionStatus {
  /** The exception as it is written in {@link Follow.except}. */
  readonly text: string
  /** Pins of the list that it matches. */
  readonly pins: number
  /** Why it matches nothing, or has no effect. Empty if it works. */
  readonly problem: string
}

/** @param hours start and end, in minutes of the day; they may span midnight */
export function isWithin(hours: Follow['hours'], now: Date): boolean {
  if (hours === null) return true
  const [from, to] = hours
  const minute = now.getHours() * 60 + now.getMinutes()
  return from <= to ? minute >= from && minute < to : minute >= from || minute < to
}
