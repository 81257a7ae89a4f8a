/**
 * The pins that a follower has chosen, across all its lists. They are cached in memory, and written to the store before Kubo is called.
 * Several lists may contain the same pin; it stays desired as long as one of them needs it.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { cidBytes, cidFromBytes } from '../../../../src/text/codec.ts'
import type { Cid } from '../../../../src/types.ts'
import { key, prefixRange } from '../../../state/store/keys.ts'
import type { Store, WriteOp } from '../../../state/store/store.ts'
import type { Wanted } from '../../../tracker/tracker-api.ts'
import { SigningKey, seedBytes } from '../../ipns/keys.ts'
import { keyOfCid } from '../format/list-format.ts'

export interface ChosenPin {
  readonly cid: Cid
  /** Bytes, as the list claims. */
  readonly size: number
  /** Kubo has all its blocks. */
  readonly isComplete: boolean
  /** Unix milliseconds. */
  readonly chosenAt: number
  /** When it left the list; `null` while it is listed. */
  readonly goneAt: number | null
  /** A newer version, and the bytes that this pin shares with it. They count once while both are chosen. */
  readonly successor?: { readonly key: number; readonly sharedBytes: number } | undefined
}

/** The last accepted version of a list. */
export interface AcceptedList {
  readonly ipns: string
  /** A number from 0 to 255 that identifies the list in the keys of its pins' rows. */
  readonly slot: number
  /** The signed IPNS record. Empty until one is accepted. */
  readonly record: Uint8Array
}

const pinPrefix = 'q/'
const listPrefix = 'r/'
/** Successors have separate rows, because the row of a pin has a released format without a place for them. */
const successorPrefix = 'p/successor/'
/** The row of the private key that identifies this follower to publishers. */
const keyRow = key(listPrefix)
/** The name of every pin that the follower makes in Kubo. A pin with another name, or none, was pinned again by hand. */
const pinName = 'followed with flotilla'
export const listsMax = 100
const pinShape = z.tuple([z.number(), z.boolean(), z.int(), z.int().nullable()])
const successorShape = z.tuple([z.number(), z.number()])
const listShape = z.tuple([z.int().min(0).max(255), z.instanceof(Uint8Array)])

export class ChosenPins {
  readonly #store: Store
  /** The chosen pins by the slot of their list, then by their key in that list. */
  readonly #pins = new Map<number, Map<number, ChosenPin>>()
  readonly #lists = new Map<string, AcceptedList>()
  /** The slots of the lists whose pins may be fetched now. */
  readonly isActive = new Set<number>()
  readonly signer: SigningKey
  /** Incremented by every change of the pins. */
  changes = 0

  private constructor(store: Store, signer: SigningKey) {
    this.#store = store
    this.signer = signer
  }

  static async open(store: Store): Promise<ChosenPins> {
    const seed = (await store.get(keyRow)) ?? SigningKey.newSeed()
    if (seed.length !== seedBytes) throw new Error('the key of this follower is damaged')
    await store.write([{ type: 'put', key: keyRow, value: seed }], { sync: true })
    const chosen = new ChosenPins(store, new SigningKey(seed))
    for await (const [row, value] of store.rows(prefixRange(listPrefix))) {
      const ipns = Buffer.from(row.subarray(listPrefix.length)).toString()
      if (ipns === '') continue
      const [slot, record] = listShape.parse(decode(value))
      chosen.#lists.set(ipns, { ipns, slot, record })
    }
    for await (const [row, value] of store.rows(prefixRange(pinPrefix))) {
      const { cid, slot } = pinOfRow(pinPrefix, row)
      const [size, isComplete, chosenAt, goneAt] = pinShape.parse(decode(value))
      chosen.#at(slot).set(keyOfCid(cid), { cid, size, isComplete, chosenAt, goneAt })
    }
    for await (const [row, value] of store.rows(prefixRange(successorPrefix))) {
      const { cid, slot } = pinOfRow(successorPrefix, row)
      const [key, sharedBytes] = successorShape.parse(decode(value))
      const pin = chosen.pinOf(slot, cid)
      if (pin !== undefined) chosen.#at(slot).set(keyOfCid(cid), { ...pin, successor: { key, sharedBytes } })
    }
    return chosen
  }

  /** The list with this name, which gets a slot if it is new. @returns `undefined` if all slots are in use */
  async list(ipns: string): Promise<AcceptedList | undefined> {
    const known = this.#lists.get(ipns)
    if (known !== undefined) return known
    const used = new Set([...this.#lists.values()].map(({ slot }) => slot))
    const slot = Array.from({ length: listsMax }, (_, number) => number).find(number => !used.has(number))
    if (slot === undefined) return undefined
    return this.accept({ ipns, slot, record: new Uint8Array() })
  }

  async accept(list: AcceptedList): Promise<AcceptedList> {
    this.#lists.set(list.ipns, list)
    const value = encode([list.slot, list.record])
    await this.#store.write([{ type: 'put', key: key(listPrefix, Buffer.from(list.ipns)), value }], { sync: true })
    return list
  }

  /** Call it once the list has no pins any more. */
  async forget(ipns: string): Promise<void> {
    this.#lists.delete(ipns)
    await this.#store.write([{ type: 'delete', key: key(listPrefix, Buffer.from(ipns)) }], { sync: true })
  }

  get lists(): Iterable<AcceptedList> {
    return this.#lists.values()
  }

  /** The pins of one list, by their keys. */
  of(slot: number): ReadonlyMap<number, ChosenPin> {
    return this.#at(slot)
  }

  pinOf(slot: number, cid: Cid): ChosenPin | undefined {
    return this.#at(slot).get(keyOfCid(cid))
  }

  async put(slot: number, pins: readonly ChosenPin[]): Promise<void> {
    const writes = pins.flatMap(pin => {
      const { cid, size, isComplete, chosenAt, goneAt, successor } = pin
      const ofSuccessor = this.#successorWrites(slot, cid, successor)
      this.#at(slot).set(keyOfCid(cid), pin)
      const value = encode([size, isComplete, chosenAt, goneAt])
      return [{ type: 'put', key: rowOf(pinPrefix, cid, slot), value } as const, ...ofSuccessor]
    })
    await this.#write(writes)
  }

  async remove(slot: number, pins: readonly Pick<ChosenPin, 'cid'>[]): Promise<void> {
    await this.#write(
      pins.flatMap(({ cid }) => {
        const ofSuccessor = this.#successorWrites(slot, cid, undefined)
        this.#at(slot).delete(keyOfCid(cid))
        return [{ type: 'delete', key: rowOf(pinPrefix, cid, slot) } as const, ...ofSuccessor]
      })
    )
  }

  /** The pin that Kubo should have for a CID, if any. */
  desired(cid: Cid): Wanted | undefined {
    const name = keyOfCid(cid)
    let version = 0
    for (const [slot, pins] of this.#pins) {
      const pin = pins.get(name)
      // A complete pin stays, also outside the list's hours.
      if (pin?.cid === cid && (pin.isComplete || this.isActive.has(slot))) version = Math.max(version, pin.chosenAt)
    }
    return version === 0 ? undefined : { cid, mode: 'recursive', name: pinName, origins: [], timestamp: version, version }
  }

  /** The largest size that a list claims for a chosen pin. 0 if it is not chosen. */
  sizeOf(cid: Cid): number {
    return Math.max(0, ...this.#pins.keys().map(slot => this.pinOf(slot, cid)?.size ?? 0))
  }

  /** All desired pins in the order of their CID bytes, starting after `after`. */
  async *wanted({ after }: { after?: Cid | undefined }): AsyncIterable<Wanted> {
    let last: Cid | undefined
    // A row's key is the CID and a slot byte, and 255 sorts after all slots.
    const range = prefixRange(pinPrefix, after && Buffer.concat([cidBytes(after), Uint8Array.of(255)]))
    for await (const [row] of this.#store.rows(range)) {
      const { cid } = pinOfRow(pinPrefix, row)
      if (cid === last) continue
      last = cid
      const pin = this.desired(cid)
      if (pin !== undefined) yield pin
    }
  }

  #successorWrites(slot: number, cid: Cid, successor: ChosenPin['successor']): readonly WriteOp[] {
    if (successor === this.pinOf(slot, cid)?.successor) return []
    const row = rowOf(successorPrefix, cid, slot)
    return [successor ? { type: 'put', key: row, value: encode([successor.key, successor.sharedBytes]) } : { type: 'delete', key: row }]
  }

  #at(slot: number): Map<number, ChosenPin> {
    return this.#pins.getOrInsertComputed(slot, () => new Map())
  }

  async #write(writes: readonly WriteOp[]): Promise<void> {
    if (writes.length === 0) return
    this.changes++
    for (let at = 0; at < writes.length; at += writesMax) await this.#store.write(writes.slice(at, at + writesMax), { sync: true })
  }
}

const writesMax = 5_000

function rowOf(prefix: string, cid: Cid, slot: number): Uint8Array {
  return key(prefix, Buffer.concat([cidBytes(cid), Uint8Array.of(slot)]))
}

function pinOfRow(prefix: string, row: Uint8Array): { readonly cid: Cid; readonly slot: number } {
  return { cid: cidFromBytes(row.slice(prefix.length, -1)), slot: row.at(-1) ?? 0 }
}
