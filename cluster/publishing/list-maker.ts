/**
 * Makes the blocks of a published list from the agreed pins. After a change only the parts with changed pins are made, from the blocks of the present
 * list. All pins are read only for the first list, and when the changes are not known, as after a change of leader.
 *
 * A pin needs its size, because followers choose by it. Kubo is asked for sizes that the present list does not have; a pin whose size does not come is left
 * out until it does.
 */
import { isFault } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, Limit } from '../../src/runtime/lifetime.ts'
import { TimeSlicer } from '../../src/runtime/time-slicer.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import {
  bitsFor,
  blockBytesMax,
  cidBytesMax,
  decodeRoot,
  decodeShard,
  encodeRoot,
  encodeShard,
  type ListRoot,
  linkOf,
  nameMax,
  type PlacedPin,
  placeOf,
  type ShardLink,
  shardOf
} from '../published/list-format.ts'
import type { ReadBlock } from '../published/pin-list.ts'
import type { Pinset } from '../state/pinset.ts'
import type { AgreedPublication } from '../state/publications.ts'

export interface ListMakerParts {
  readonly pinset: Pick<Pinset, 'get' | 'list'>
  readonly block: ReadBlock
  /** Bytes of a pin. @throws if that cannot be found out now */
  readonly sizeOf: (cid: Cid, options: Abortable) => Promise<number>
  /** @throws if Kubo does not answer */
  readonly requireKubo: (options: Abortable) => Promise<unknown>
  readonly clock: Pick<Clock, 'sleep'>
}

export interface MadeList {
  readonly root: Cid
  readonly pins: number
  readonly bytes: number
  /** Pins that were left out. */
  readonly waiting: ReadonlySet<Cid>
}

export interface MakeOptions extends Abortable {
  /** Pins that may differ from the present list; `null`: all. */
  readonly changed: ReadonlySet<Cid> | null
  /** Called only if all pins are read. */
  readonly onProgress?: ((progress: { readonly done: number; readonly pins: number }) => void) | undefined
}

type Block = readonly [Cid, Uint8Array]
type Named = Pick<Pin, 'cid' | 'name'>

/** Pins in memory while all are read. */
const passPins = 250_000
/** Calls to Kubo at the same time. */
const sizesAtOnce = 16
/** After this number of pins without a size, no more are noted. The next complete reading finds them. */
const waitingMax = 100_000
const restMs = 10
/** Time for the root of a pin to come from another Kubo. */
const sizeMs = 10_000
const hurriedMs = 500
const missedMax = 32

export class ListMaker {
  readonly #parts: ListMakerParts
  readonly #slicer = new TimeSlicer()
  /** Sizes in a row that did not come. Many pins may be lost, and each would take its time. */
  #missed = 0

  constructor(parts: ListMakerParts) {
    this.#parts = parts
  }

  /**
   * Yields the new blocks, the root last. Blocks of the present list are left out.
   *
   * @returns what was made; the same root as before if nothing has changed
   * @throws Error if Kubo does not answer, or a block of the present list cannot be read: the caller makes the list again from all pins
   */
  async *make(publication: AgreedPublication, { changed, onProgress, signal }: MakeOptions): AsyncGenerator<Block, MadeList, undefined> {
    const { list } = publication
    const before = list && (await this.#rootOf(list.root, { isNeeded: changed !== null, signal }))
    const waiting = new Set<Cid>()
    const head = { title: publication.name, addresses: publication.addresses }
    let root: ListRoot | undefined
    if (changed !== null && before !== null) {
      const bits = bitsFor(before.shards.reduce((sum, { pins }) => sum + pins, 0) + changed.size, before.bits)
      if (bits === before.bits) root = yield* this.#patched(publication, { ...before, ...head }, { changed, waiting, signal })
    }
    root ??= yield* this.#whole(publication, { before, head, waiting, onProgress, signal })
    const block = encodeRoot(root)
    const link = linkOf(block)
    // After a complete reading, lost blocks may have been made again.
    if (link !== list?.root || changed === null) yield [link, block]
    const pins = root.shards.reduce((sum, shard) => sum + shard.pins, 0)
    const bytes = root.shards.reduce((sum, shard) => sum + shard.bytes, 0)
    return { root: link, pins, bytes, waiting }
  }

  /** The present list with some pins changed. */
  async *#patched(
    publication: AgreedPublication,
    before: ListRoot,
    { changed, waiting, signal }: { readonly changed: ReadonlySet<Cid>; readonly waiting: Set<Cid> } & Abortable
  ): AsyncGenerator<Block, ListRoot, undefined> {
    const shards = [...before.shards]
    for (const [index, cids] of Map.groupBy(changed, cid => shardOf(placeOf(cidBytes(cid)), before.bits))) {
      const present = await this.#pinsOf(before, index, { signal })
      const pins = await Promise.all(cids.map(cid => this.#parts.pinset.get(cid)))
      const gone = new Set(cids)
      const others = present.filter(({ cid }) => !gone.has(cid))
      const listed = await this.#listed(pins.filter(pin => pin !== undefined && isPublished(publication, pin)) as Pin[], {
        publication,
        present,
        waiting,
        signal
      })
      shards[index] = yield* this.#shard([...others, ...listed], before.shards[index]?.link)
      await this.#rest(signal)
    }
    return { ...before, shards }
  }

  /** A list of all pins. They are read several times if there are many, each time for some of the parts. */
  async *#whole(
    publication: AgreedPublication,
    {
      before,
      head,
      waiting,
      onProgress,
      signal
    }: { before: ListRoot | null; head: Pick<ListRoot, 'title' | 'addresses'>; waiting: Set<Cid> } & Omit<MakeOptions, 'changed'>
  ): AsyncGenerator<Block, ListRoot, undefined> {
    const { pinset } = this.#parts
    let count = 0
    for await (const pin of pinset.list()) {
      if (isPublished(publication, pin)) count++
      await this.#rest(signal)
    }
    const bits = bitsFor(count, before?.bits)
    const passes = Math.min(2 ** bits, Math.ceil(Math.max(1, count) / passPins))
    const shards: ShardLink[] = []
    let done = 0
    onProgress?.({ done, pins: count })
    for (let pass = 0; pass < passes; pass++) {
      const from = Math.ceil((pass * 2 ** bits) / passes)
      const to = Math.ceil(((pass + 1) * 2 ** bits) / passes)
      const groups = Array.from({ length: to - from }, (): Named[] => [])
      for await (const pin of pinset.list()) {
        if (isPublished(publication, pin)) groups[shardOf(placeOf(cidBytes(pin.cid)), bits) - from]?.push({ cid: pin.cid, name: pin.name })
        await this.#rest(signal)
      }
      for (const [at, pins] of groups.entries()) {
        const present = before === null ? [] : await this.#readable(before, { index: from + at, bits, signal })
        const listed = await this.#listed(pins, { publication, present, waiting, signal })
        shards[from + at] = yield* this.#shard(listed, before?.bits === bits && present.length > 0 ? before.shards[from + at]?.link : null)
        groups[at] = []
        done += pins.length
        onProgress?.({ done, pins: Math.max(done, count) })
        await this.#rest(signal)
      }
    }
    return { ...head, bits, shards }
  }

  /** @returns `null` if the present list is lost, and not needed */
  async #rootOf(root: Cid, { isNeeded, signal }: { readonly isNeeded: boolean } & Abortable): Promise<ListRoot | null> {
    try {
      return decodeRoot(await this.#parts.block(root, { bytesMax: blockBytesMax, signal }))
    } catch (error) {
      if (isNeeded) throw error
      await this.#requireLoss(error, { signal })
      return null
    }
  }

  /**
   * The pins of the present list that may belong to a part of the next one, as far as they can be read. Their sizes matter most if the cluster has lost
   * their content: without a size they would leave the list, and followers would drop the last copies.
   */
  async #readable(before: ListRoot, { index, bits, signal }: { index: number; bits: number } & Abortable): Promise<readonly PlacedPin[]> {
    const parts = 2 ** (before.bits - bits)
    const found: (readonly PlacedPin[])[] = []
    for (let at = Math.floor(index * parts); at < (index + 1) * parts; at++) {
      try {
        found.push(await this.#pinsOf(before, at, { signal }))
      } catch (error) {
        await this.#requireLoss(error, { signal })
      }
    }
    return found.flat()
  }

  async #pinsOf({ shards, bits }: ListRoot, index: number, { signal }: Abortable): Promise<readonly PlacedPin[]> {
    const link = shards[index]?.link
    if (!link) return []
    return decodeShard(await this.#parts.block(link, { bytesMax: blockBytesMax, signal }), { index, bits })
  }

  /** The pins with their sizes. Those whose sizes are not known go to `waiting`. */
  async #listed(
    pins: readonly Named[],
    {
      publication: { hasNames },
      present,
      waiting,
      signal
    }: { publication: AgreedPublication; present: readonly PlacedPin[]; waiting: Set<Cid> } & Abortable
  ): Promise<readonly PlacedPin[]> {
    const known = new Map(present.map(({ cid, size }) => [cid, size]))
    const listed: PlacedPin[] = []
    const left = [...pins]
    const work = async () => {
      for (let pin = left.pop(); pin !== undefined; pin = left.pop()) {
        const { cid } = pin
        try {
          const size = known.get(cid) ?? (await this.#sizeOf(cid, { signal }))
          this.#missed = 0
          listed.push({ cid, size, name: hasNames ? shortened(pin.name) : '', place: placeOf(cidBytes(cid)) })
        } catch (error) {
          await this.#requireLoss(error, { signal })
          this.#missed++
          if (waiting.size < waitingMax) waiting.add(cid)
        }
      }
    }
    await Promise.all(Array.from({ length: Math.min(sizesAtOnce, pins.length) }, work))
    return listed
  }

  /** Throws if `error` means that Kubo is away, not that content is lost. Otherwise all pins that are read meanwhile would leave the list. */
  async #requireLoss(error: unknown, { signal }: Abortable): Promise<void> {
    signal?.throwIfAborted()
    if (isFault(error, 'kubo_unreachable')) throw error
    if (isFault(error, 'timeout')) await this.#parts.requireKubo({ signal })
  }

  async #sizeOf(cid: Cid, { signal }: Abortable): Promise<number> {
    using limit = new Limit([signal], { ms: this.#missed < missedMax ? sizeMs : hurriedMs })
    return await this.#parts.sizeOf(cid, limit)
  }

  *#shard(pins: readonly PlacedPin[], before: Cid | null | undefined): Generator<Block, ShardLink, undefined> {
    if (pins.length === 0) return { link: null, pins: 0, bytes: 0 }
    const ordered = pins.toSorted((one, other) => Buffer.compare(one.place, other.place))
    const named = encodeShard(ordered)
    // Only a huge list with long names comes to this.
    const block = named.length <= blockBytesMax ? named : encodeShard(ordered.map(pin => ({ ...pin, name: '' })))
    const link = linkOf(block)
    if (link !== before) yield [link, block]
    return { link, pins: pins.length, bytes: pins.reduce((sum, { size }) => sum + size, 0) }
  }

  /** Leaves at least half of the time to everything else. */
  async #rest(signal: AbortSignal | undefined): Promise<void> {
    if (!this.#slicer.isOver) return
    await this.#parts.clock.sleep(restMs, { signal })
    await this.#slicer.next()
  }
}

/** Direct pins are left out: a follower could not check what belongs to them. */
export function isPublished({ prefix, metadata }: Pick<AgreedPublication, 'prefix' | 'metadata'>, pin: Pin): boolean {
  return (
    pin.type === 'pin' &&
    pin.mode === 'recursive' &&
    pin.name.startsWith(prefix) &&
    Object.entries(metadata).every(([key, value]) => pin.metadata[key] === value) &&
    cidBytes(pin.cid).length <= cidBytesMax
  )
}

function shortened(name: string): string {
  return name.length <= nameMax ? name : name.slice(0, nameMax).toWellFormed()
}
