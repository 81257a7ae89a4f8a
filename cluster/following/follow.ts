/** What the person wants of one list, and what he is told of it. */
import { tryCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'

/** What the person wants. */
export interface Follow {
  /** Name on this machine. */
  readonly name: string
  readonly ipns: string
  /** URLs of the publisher. */
  readonly addresses: readonly string[]
  /** Bytes that he gives. */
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
}

/** @param hours from and to, in minutes of the day; they may go over midnight */
export function isWithin(hours: Follow['hours'], now: Date): boolean {
  if (hours === null) return true
  const [from, to] = hours
  const minute = now.getHours() * 60 + now.getMinutes()
  return from <= to ? minute >= from && minute < to : minute >= from || minute < to
}

export function exceptionsOf(except: readonly string[]): (cid: Cid, name: string) => boolean {
  const cids = new Set(except.flatMap(text => tryCid(text) ?? []))
  const words = except.filter(text => tryCid(text) === undefined)
  return (cid, name) => cids.has(cid) || words.some(word => name.includes(word))
}
