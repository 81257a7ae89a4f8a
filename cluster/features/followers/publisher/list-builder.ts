/**
 * Builds the blocks of a published list from the agreed pins. After a change only the affected shards are rebuilt, from the blocks of the
 * current list. All pins are read only for the first list, and when the changes are unknown, as after a change of leader.
 *
 * Followers choose pins by size. Kubo is asked for sizes that the current list lacks, and a pin is left out until its size is known.
 */
import { isFault } from '../../../../src/errors.ts'
import { requestsOf, withRequests } from '../../../../src/pin-requests.ts'
import type { Clock } from '../../../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../../../src/runtime/lifetime.ts'
import { inParallel } from '../../../../src/runtime/pool.ts'
import { TimeSlicer } from '../../../../src/runtime/time-slicer.ts'
import { cidBytes } from '../../../../src/text/codec.ts'
import type { Cid, Pin } from '../../../../src/types.ts'
import type { PrefixOf } from '../../../pins/request-edits.ts'
import { selected } from '../../../state/indexes/pin-match.ts'
import type { Pinset } from '../../../state/pinset.ts'
import {
  bitsFor,
  blockBytesMax,
  cidBytesMax,
  decodeRoot,
  decodeShard,
  encodeRoot,
  encodeShard,
  type HashedPin,
  hashOfCid,
  type ListRoot,
  linkOf,
  nameMax,
  type ShardLink,
  shardOf
} from '../format/list-format.ts'
import type { ReadBlock } from '../format/pin-list.ts'
import { type AgreedPublication, filterOf, type ListFilter } from '../publication-table.ts'

export interface ListBuilderParts {
  readonly pinset: Pick<Pinset, 'get' | 'list'>
  readonly prefixOf: PrefixOf
  readonly block: ReadBlock
  /** Bytes of a pin. @throws if that cannot be found out now */
  readonly sizeOf: (cid: Cid, options: Abortable) => Promise<number>
  /** @throws if Kubo does not answer */
  readonly requireKubo: (options: Abortable) => Promise<unknown>
  readonly clock: Pick<Clock, 'sleep'>
}

export interface BuiltList {
  readonly root: Cid
  readonly pins: number
  readonly bytes: number
  /** Pins that were left out because their size is unknown. */
  readonly waiting: ReadonlySet<Cid>
}

export interface BuildOptions extends Abortable {
  /** Pins that may differ from the current list; `null`: all. */
  readonly changed: ReadonlySet<Cid> | null
  /** This callback is called only if all pins are read. */
  readonly onProgress?: ((progress: { readonly done: number; readonly pins: number }) => void) | undefined
}

type Block = readonly [Cid, Uint8Array]
type Named = Pick<Pin, 'cid' | 'name'>

/** Pins in memory during a full build. */
const passPins = 250_000
/** Concurrent calls to Kubo. */
const sizesAtOnce = 16
/** The most pins without a size that are remembered. The next full build finds the others. */
const waitingMax = 100_000
const restMs = 10
/** Time for the root of a pin to arrive from another Kubo. It drops to `shortSizeTimeoutMs` after `failuresMax` failures in a row. */
const sizeTimeoutMs = 10_000
const shortSizeTimeoutMs = 500
const failuresMax = 32

export class ListBuilder {
  readonly #parts: ListBuilderParts
  readonly #slicer = new TimeSlicer()
  /** Consecutive size lookups that failed. Many pins may be lost, and each would use up its timeout. */
  #failures = 0

  constructor(parts: ListBuilderParts) {
    this.#parts = parts
  }

  /**
   * Yields the new blocks, the root last. Blocks of the current list are left out.
   *
   * @returns the new list; the same root as before if nothing has changed
   * @throws Error if Kubo is unreachable, or a block of the current list cannot be read: the caller then does a full build
   */
  async *build(publication: AgreedPublication, { changed, onProgress, signal }: BuildOptions): AsyncGenerator<Block, BuiltList, undefined> {
    const { list } = publication
    const before = list && (await this.#rootOf(list.root, { isNeeded: changed !== null, signal }))
    const waiting = new Set<Cid>()
    const head = { title: publication.name, addresses: publication.addresses }
    let root: ListRoot | undefined
    if (changed !== null && before !== null) {
      const bits = bitsFor(before.shards.reduce((sum, { pins }) => sum + pins, 0) + changed.size, before.bits)
      if (bits === before.bits) root = yield* this.#buildChanged(publication, { ...before, ...head }, { changed, waiting, signal })
    }
    root ??= yield* this.#buildFull(publication, { before, waiting, onProgress, signal })
    const block = encodeRoot(root)
    const link = linkOf(block)
    // A full build may have restored lost blocks, so the root is imported again.
    if (link !== list?.root || changed === null) yield [link, block]
    const pins = root.shards.reduce((sum, shard) => sum + shard.pins, 0)
    const bytes = root.shards.reduce((sum, shard) => sum + shard.bytes, 0)
    return { root: link, pins, bytes, waiting }
  }

  /** The current list with some pins changed. */
  async *#buildChanged(
    publication: AgreedPublication,
    before: ListRoot,
    { changed, waiting, signal }: { readonly changed: ReadonlySet<Cid>; readonly waiting: Set<Cid> } & Abortable
  ): AsyncGenerator<Block, ListRoot, undefined> {
    const filter = filterOf(publication)
    const shards = [...before.shards]
    for (const [index, cids] of Map.groupBy(changed, cid => shardOf(hashOfCid(cidBytes(cid)), before.bits))) {
      const current = await this.#pinsOf(before, index, { signal })
      const pins = await Promise.all(cids.map(cid => this.#parts.pinset.get(cid)))
      const gone = new Set(cids)
      const others = current.filter(({ cid }) => !gone.has(cid))
      const published = pins.flatMap(pin => (pin && asPublishedPin(filter, pin, this.#parts.prefixOf)) ?? [])
      const listed = await this.#withSizes(published, { hasNames: publication.hasNames, current, waiting, signal })
      shards[index] = yield* this.#shard([...others, ...listed], before.shards[index]?.link)
      await this.#rest(signal)
    }
    return { ...before, shards }
  }

  /** A list of all pins. A large pinset is read in several passes, each for a range of shards. */
  async *#buildFull(
    publication: AgreedPublication,
    { before, waiting, onProgress, signal }: { before: ListRoot | null; waiting: Set<Cid> } & Omit<BuildOptions, 'changed'>
  ): AsyncGenerator<Block, ListRoot, undefined> {
    const { pinset, prefixOf } = this.#parts
    const filter = filterOf(publication)
    let count = 0
    for await (const pin of pinset.list()) {
      if (asPublishedPin(filter, pin, prefixOf)) count++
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
        const published = asPublishedPin(filter, pin, prefixOf)
        if (published) groups[shardOf(hashOfCid(cidBytes(pin.cid)), bits) - from]?.push(published)
        await this.#rest(signal)
      }
      for (const [at, pins] of groups.entries()) {
        const current = before === null ? [] : await this.#readablePins(before, { index: from + at, bits, signal })
        const listed = await this.#withSizes(pins, { hasNames: publication.hasNames, current, waiting, signal })
        shards[from + at] = yield* this.#shard(listed, before?.bits === bits && current.length > 0 ? before.shards[from + at]?.link : null)
        groups[at] = []
        done += pins.length
        onProgress?.({ done, pins: Math.max(done, count) })
        await this.#rest(signal)
      }
    }
    return { title: publication.name, addresses: publication.addresses, bits, shards }
  }

  /** @returns `null` if the current list is lost, and not needed */
  async #rootOf(root: Cid, { isNeeded, signal }: { readonly isNeeded: boolean } & Abortable): Promise<ListRoot | null> {
    try {
      return decodeRoot(await this.#parts.block(root, { bytesMax: blockBytesMax, signal }))
    } catch (error) {
      if (isNeeded) throw error
      await this.#throwIfKuboDown(error, { signal })
      return null
    }
  }

  /**
   * The readable pins of the current list that may belong in one shard of the next. Their sizes matter most if the cluster has lost their
   * content: without a size they would leave the list, and followers would drop the last copies.
   */
  async #readablePins(
    before: ListRoot,
    { index, bits, signal }: { index: number; bits: number } & Abortable
  ): Promise<readonly HashedPin[]> {
    const parts = 2 ** (before.bits - bits)
    const found: (readonly HashedPin[])[] = []
    for (let at = Math.floor(index * parts); at < (index + 1) * parts; at++) {
      try {
        found.push(await this.#pinsOf(before, at, { signal }))
      } catch (error) {
        await this.#throwIfKuboDown(error, { signal })
      }
    }
    return found.flat()
  }

  async #pinsOf({ shards, bits }: ListRoot, index: number, { signal }: Abortable): Promise<readonly HashedPin[]> {
    const link = shards[index]?.link
    if (!link) return []
    return decodeShard(await this.#parts.block(link, { bytesMax: blockBytesMax, signal }), { index, bits })
  }

  /** The pins with their sizes. Those whose sizes are not known go to `waiting`. */
  async #withSizes(
    pins: readonly Named[],
    { hasNames, current, waiting, signal }: { hasNames: boolean; current: readonly HashedPin[]; waiting: Set<Cid> } & Abortable
  ): Promise<readonly HashedPin[]> {
    const known = new Map(current.map(({ cid, size }) => [cid, size]))
    const listed: HashedPin[] = []
    const measure = async (pin: Named): Promise<void> => {
      const { cid } = pin
      try {
        const size = known.get(cid) ?? (await this.#sizeOf(cid, { signal }))
        this.#failures = 0
        listed.push({ cid, size, name: hasNames ? shortened(pin.name) : '', cidHash: hashOfCid(cidBytes(cid)) })
      } catch (error) {
        await this.#throwIfKuboDown(error, { signal })
        this.#failures++
        if (waiting.size < waitingMax) waiting.add(cid)
      }
    }
    await inParallel(pins.toReversed(), measure, { concurrency: sizesAtOnce, afterError: 'detach' })
    return listed
  }

  /** Throws if `error` means that Kubo is down, not that content is lost. Otherwise all pins read during the outage would leave the list. */
  async #throwIfKuboDown(error: unknown, { signal }: Abortable): Promise<void> {
    signal?.throwIfAborted()
    if (isFault(error, 'kubo_unreachable')) throw error
    if (isFault(error, 'timeout')) await this.#parts.requireKubo({ signal })
  }

  async #sizeOf(cid: Cid, { signal }: Abortable): Promise<number> {
    using limit = new AbortScope([signal], { ms: this.#failures < failuresMax ? sizeTimeoutMs : shortSizeTimeoutMs })
    return await this.#parts.sizeOf(cid, limit)
  }

  *#shard(pins: readonly HashedPin[], before: Cid | null | undefined): Generator<Block, ShardLink, undefined> {
    if (pins.length === 0) return { link: null, pins: 0, bytes: 0 }
    const ordered = pins.toSorted((one, other) => Buffer.compare(one.cidHash, other.cidHash))
    const named = encodeShard(ordered)
    // Only a huge list with long names exceeds the limit.
    const block = named.length <= blockBytesMax ? named : encodeShard(ordered.map(pin => ({ ...pin, name: '' })))
    const link = linkOf(block)
    if (link !== before) yield [link, block]
    return { link, pins: pins.length, bytes: pins.reduce((sum, { size }) => sum + size, 0) }
  }

  /** Keeps the duty cycle at or below one half. */
  async #rest(signal: AbortSignal | undefined): Promise<void> {
    if (!this.#slicer.isOver) return
    await this.#parts.clock.sleep(restMs, { signal })
    await this.#slicer.next()
  }
}

/**
 * The pin under the name of a request that the list selects; `undefined` if there is none. Direct pins are left out: a follower could not
 * check what belongs to them.
 */
export function asPublishedPin({ prefix, metadata, withCustomers }: ListFilter, pin: Pin, prefixOf: PrefixOf): Named | undefined {
  if (pin.type !== 'pin' || pin.mode !== 'recursive') return undefined
  const offered = withCustomers ? pin : ofOperators(pin, prefixOf)
  const shown = offered && selected(offered, { ...(prefix !== '' && { prefix }), ...(Object.keys(metadata).length > 0 && { metadata }) })
  return shown && cidBytes(pin.cid).length <= cidBytesMax ? { cid: pin.cid, name: shown.name } : undefined
}

/** The pin without the requests of customers. A plain request is a customer's also after the removal of its token. */
function ofOperators(pin: Pin, prefixOf: PrefixOf): Pin | undefined {
  const all = requestsOf(pin)
  const own = all.filter(({ name, isPlain }) => !isPlain && prefixOf(name) === undefined)
  if (own.length === 0) return undefined
  return own.length === all.length ? pin : withRequests(pin, own)
}

function shortened(name: string): string {
  return name.length <= nameMax ? name : name.slice(0, nameMax).toWellFormed()
}
