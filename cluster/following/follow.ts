/** The settings of one followed list, and its status. */

/** What the person wants. */
export interface Follow {
  /** Name on this machine. */
  readonly name: string
  readonly ipns: string
  /** URLs of the publisher. */
  readonly addresses: readonly string[]
  /** Bytes that the list may take. */
  readonly space: number
  readonly isPaused: boolean
  /** Minutes of the day, by the local clock, between which pins are fetched. `null`: always. */
  readonly hours: readonly [from: number, to: number] | null
  /** CIDs, and words in names, of pins that are never taken. */
  readonly except: readonly string[]
  /** Pins that were missing in the list before this time may be removed, however many they are. Unix milliseconds. */
  readonly confirmedAt: number
}

/** For people. Times are Unix milliseconds. */
export interface FollowStatus {
  readonly name: string
  readonly ipns: string
  readonly title: string
  readonly space: number
  /** The part of the space that Kubo and its disk have room for, if that is too little; otherwise `null`. */
  readonly scarceSpace: number | null
  readonly isPaused: boolean
  readonly isOutsideHours: boolean
  /** Pins that are whole here, and their bytes. */
  readonly pins: number
  readonly bytes: number
  /** Pins that were chosen, and are not whole yet. */
  readonly missing: number
  readonly missingBytes: number
  readonly listPins: number
  readonly listBytes: number
  readonly sequence: number
  readonly listValidUntil: number | null
  /** When the publisher last answered. */
  readonly heardAt: number | null
  /** From when on more pins are chosen. That needs an answer of the publisher. */
  readonly choosesAt: number
  readonly problems: readonly string[]
  /** Pins of the list that were not chosen. Absent until a list was read, and in the status of version 0.2.0, like the next two. */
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
  /** It is larger than all the space. */
  | 'tooLarge'
  /** It fits only when the pins that have left the list are unpinned. */
  | 'waitsForDelisted'
  /** It is larger than the free space. */
  | 'noRoom'
  /** It fits, and may be chosen in a later round. */
  | 'notChosen'

export type NotHeld = Readonly<Partial<Record<NotHeldReason, Amount>>>

/** Chosen pins that are no longer in the list. Bytes that a newer version has, too, do not count. */
export interface Delisted extends Amount {
  /** When the first of them is unpinned. `null`: none is, until the user agrees or a newer version is complete. */
  readonly unpinsAt: number | null
}

export interface ExceptionStatus {
  /** As in {@link Follow.except}. */
  readonly text: string
  /** Pins of the list that it matches. */
  readonly pins: number
  /** Why it matches nothing, or has no effect. Empty if it works. */
  readonly problem: string
}

/** @param hours from and to, in minutes of the day; they may go over midnight */
export function isWithin(hours: Follow['hours'], now: Date): boolean {
  if (hours === null) return true
  const [from, to] = hours
  const minute = now.getHours() * 60 + now.getMinutes()
  return from <= to ? minute >= from && minute < to : minute >= from || minute < to
}
