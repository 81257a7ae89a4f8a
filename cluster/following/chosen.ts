/**
 * The pins that a follower has chosen, of all lists that it follows: rows on disk, written before Kubo is asked, and the same in memory. Several lists may
 * have the same pin; it is wanted as long as one of them needs it.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { SigningKey, seedBytes } from '../published/keys.ts'
import { keyOf, placeOf } from '../published/list-format.ts'
import { key, prefixRange } from '../state/keys.ts'
import type { Store, WriteOp } from '../state/store.ts'
import type { Wanted } from '../tracker/tracker-api.ts'

export interface ChosenPin {
  readonly cid: Cid
  /** Bytes, as the list says. */
  readonly size: number
  /** Kubo has all of it. */
  readonly isWhole: boolean
  /** Unix milliseconds. */
  readonly chosenAt: number
  /** Since when the list does not have it any more; `null`: it has. */
  readonly goneAt: number | null
  /** A newer version, and the bytes of this pin that are part of it, too. They count once while that one is chosen. */
  readonly successor?: { readonly key: number; readonly sharedBytes: number } | undefined
}

/** The last list that was taken. */
export interface TakenList {
  readonly ipns: string
  /** A number from 0 to 255, which names the list in the rows of its pins. */
  readonly place: number
  /** The signed IPNS record. Empty: none was taken yet. */
  readonly record: Uint8Array
}

const pinPrefix = 'q/'
const listPrefix = 'r/'
/** Rows of their own, because version 0.2.0 refuses a row of a pin with more fields. */
const successorPrefix = 'p/successor/'
/** Row of the secret key by which publishers know this follower. */
const keyRow = key(listPrefix)
/** Every pin of ours in Kubo has this name. With another one, or none, it was made anew by hand. */
export const pinName = 'followed with flotilla'
export const listsMax = 100
const pinShape = z.tuple([z.number(), z.boolean(), z.int(), z.int().nullable()])
const successorShape = z.tuple([z.number(), z.number()])
const listShape = z.tuple([z.int().min(0).max(255), z.instanceof(Uint8Array)])

export class Chosen {
  readonly #store: Store
  /** By place, then by the key of the pin in its list. */
  readonly #pins = new Map<number, Map<number, ChosenPin>>()
  readonly #lists = new Map<string, TakenList>()
  /** Whether pins of the list at a place may be fetched now. */
  readonly isActive = new Set<number>()
  readonly signer: SigningKey
  /** Grows with every change of the pins. */
  changes = 0

  private constructor(store: Store, signer: SigningKey) {
    this.#store = store
    this.signer = signer
  }

  static async open(store: Store): Promise<Chosen> {
    const seed = (await store.get(keyRow)) ?? SigningKey.newSeed()
    if (seed.length !== seedBytes) throw new Error('the key of this follower is damaged')
    await store.write([{ type: 'put', key: keyRow, value: seed }], { sync: true })
    const chosen = new Chosen(store, new SigningKey(seed))
    for await (const [row, value] of store.rows(prefixRange(listPrefix))) {
      const ipns = Buffer.from(row.subarray(listPrefix.length)).toString()
      if (ipns === '') continue
      const [place, record] = listShape.parse(decode(value))
      chosen.#lists.set(ipns, { ipns, place, record })
    }
    for await (const [row, value] of store.rows(prefixRange(pinPrefix))) {
      const { cid, place } = pinOfRow(pinPrefix, row)
      const [size, isWhole, chosenAt, goneAt] = pinShape.parse(decode(value))
      chosen.#at(place).set(keyOfCid(cid), { cid, size, isWhole, chosenAt, goneAt })
    }
    for await (const [row, value] of store.rows(prefixRange(successorPrefix))) {
      const { cid, place } = pinOfRow(successorPrefix, row)
      const [key, sharedBytes] = successorShape.parse(decode(value))
      const pin = chosen.pinOf(place, cid)
      if (pin !== undefined) chosen.#at(place).set(keyOfCid(cid), { ...pin, successor: { key, sharedBytes } })
    }
    return chosen
  }

  /** The list with this name, which gets a place if it is new. @returns `undefined` if all places are taken */
  async list(ipns: string): Promise<TakenList | undefined> {
    const known = this.#lists.get(ipns)
    if (known !== undefined) return known
    const taken = new Set([...this.#lists.values()].map(({ place }) => place))
    const place = Array.from({ length: listsMax }, (_, number) => number).find(number => !taken.has(number))
    if (place === undefined) return undefined
    return this.take({ ipns, place, record: new Uint8Array() })
  }

  async take(list: TakenList): Promise<TakenList> {
    this.#lists.set(list.ipns, list)
    const value = encode([list.place, list.record])
    await this.#store.write([{ type: 'put', key: key(listPrefix, Buffer.from(list.ipns)), value }], { sync: true })
    return list
  }

  /** Call it once the list has no pins any more. */
  async forget(ipns: string): Promise<void> {
    this.#lists.delete(ipns)
    await this.#store.write([{ type: 'delete', key: key(listPrefix, Buffer.from(ipns)) }], { sync: true })
  }

  get lists(): Iterable<TakenList> {
    return this.#lists.values()
  }

  /** The pins of one list, by their keys. */
  of(place: number): ReadonlyMap<number, ChosenPin> {
    return this.#at(place)
  }

  pinOf(place: number, cid: Cid): ChosenPin | undefined {
    return this.#at(place).get(keyOfCid(cid))
  }

  async put(place: number, pins: readonly ChosenPin[]): Promise<void> {
    const writes = pins.flatMap(pin => {
      const { cid, size, isWhole, chosenAt, goneAt, successor } = pin
      const ofSuccessor = this.#successorWrites(place, cid, successor)
      this.#at(place).set(keyOfCid(cid), pin)
      return [{ type: 'put', key: rowOf(pinPrefix, cid, place), value: encode([size, isWhole, chosenAt, goneAt]) } as const, ...ofSuccessor]
    })
    await this.#write(writes)
  }

  async remove(place: number, pins: readonly Pick<ChosenPin, 'cid'>[]): Promise<void> {
    await this.#write(
      pins.flatMap(({ cid }) => {
        const ofSuccessor = this.#successorWrites(place, cid, undefined)
        this.#at(place).delete(keyOfCid(cid))
        return [{ type: 'delete', key: rowOf(pinPrefix, cid, place) } as const, ...ofSuccessor]
      })
    )
  }

  /** The pin that Kubo should have of a CID. */
  wish(cid: Cid): Wanted | undefined {
    const name = keyOfCid(cid)
    let version = 0
    for (const [place, pins] of this.#pins) {
      const pin = pins.get(name)
      // What is whole stays, whatever the hours are.
      if (pin?.cid === cid && (pin.isWhole || this.isActive.has(place))) version = Math.max(version, pin.chosenAt)
    }
    return version === 0 ? undefined : { cid, mode: 'recursive', name: pinName, origins: [], timestamp: version, version }
  }

  /** All of them in the order of CID bytes, after `after`. */
  async *wanted({ after }: { after?: Cid | undefined }): AsyncIterable<Wanted> {
    let last: Cid | undefined
    // A row has one more byte than its CID, and 255 is behind all places.
    const range = prefixRange(pinPrefix, after && Buffer.concat([cidBytes(after), Uint8Array.of(255)]))
    for await (const [row] of this.#store.rows(range)) {
      const { cid } = pinOfRow(pinPrefix, row)
      if (cid === last) continue
      last = cid
      const wish = this.wish(cid)
      if (wish !== undefined) yield wish
    }
  }

  #successorWrites(place: number, cid: Cid, successor: ChosenPin['successor']): readonly WriteOp[] {
    if (successor === this.pinOf(place, cid)?.successor) return []
    const row = rowOf(successorPrefix, cid, place)
    return [successor ? { type: 'put', key: row, value: encode([successor.key, successor.sharedBytes]) } : { type: 'delete', key: row }]
  }

  #at(place: number): Map<number, ChosenPin> {
    const known = this.#pins.get(place)
    if (known !== undefined) return known
    const pins = new Map<number, ChosenPin>()
    this.#pins.set(place, pins)
    return pins
  }

  async #write(writes: readonly WriteOp[]): Promise<void> {
    if (writes.length === 0) return
    this.changes++
    for (let at = 0; at < writes.length; at += writesMax) await this.#store.write(writes.slice(at, at + writesMax), { sync: true })
  }
}

const writesMax = 5_000

/** The key of a pin in lists and reports. */
export function keyOfCid(cid: Cid): number {
  return keyOf(placeOf(cidBytes(cid)))
}

function rowOf(prefix: string, cid: Cid, place: number): Uint8Array {
  return key(prefix, Buffer.concat([cidBytes(cid), Uint8Array.of(place)]))
}

function pinOfRow(prefix: string, row: Uint8Array): { readonly cid: Cid; readonly place: number } {
  return { cid: cidFromBytes(row.slice(prefix.length, -1)), place: row.at(-1) ?? 0 }
}
