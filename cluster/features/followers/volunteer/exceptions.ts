/** The pins of a list that the user has excluded: by CID, in either CID version, or by a substring of their names. */
import { isFault } from '../../../../src/errors.ts'
import type { Abortable } from '../../../../src/runtime/lifetime.ts'
import { isPath, versionsOf } from '../../../../src/text/codec.ts'
import { typedTarget } from '../../../../src/text/typed-cid.ts'
import type { Cid, IpfsPath } from '../../../../src/types.ts'
import { keyOfCid } from '../format/list-format.ts'
import type { PinList, ReadBlock } from '../format/pin-list.ts'
import type { ExceptionStatus } from './follow.ts'

/** What the substrings match in one shard of a list. */
interface ShardMatches {
  /** Positions of the matching pins, counted from the first pin of the shard. */
  readonly offsets: readonly number[]
  /** The number of matching pins for each substring. */
  readonly counts: readonly number[]
  readonly hasNames: boolean
}

export class Exceptions {
  readonly #texts: readonly string[]
  /** For each exception that is a CID, the versions in which a list may contain it. */
  readonly #cids = new Map<string, readonly Cid[]>()
  readonly #substrings: string[] = []
  #list: PinList | undefined
  /** Matches are cached by the CID of the shard, so that only the changed shards of a new list are read. */
  #shards: ReadonlyMap<Cid, ShardMatches> = new Map()
  /** 1 at the position of each excepted pin. */
  #flags = new Uint8Array()

  constructor(texts: readonly string[]) {
    this.#texts = texts
    for (const text of texts) {
      const target = exceptedTarget(text)
      if (target === undefined || isPath(target)) this.#substrings.push(text)
      else this.#cids.set(text, versionsOf(target))
    }
  }

  /** Whether this object was built from these texts. */
  isOf(texts: readonly string[]): boolean {
    return texts.length === this.#texts.length && texts.every((text, at) => text === this.#texts[at])
  }

  /** The excepted CIDs, also those that the list does not have. */
  get cids(): readonly Cid[] {
    return [...this.#cids.values()].flat()
  }

  /** @param position in the list of the last {@link match} */
  has(position: number): boolean {
    return this.#flags[position] === 1
  }

  /** Finds the excepted pins of a list. Its blocks are read only if there are substrings. @returns whether the list has changed since the last call */
  async match(list: PinList, options: { readonly block: ReadBlock } & Abortable): Promise<boolean> {
    if (list === this.#list || this.#texts.length === 0) return false
    const flags = new Uint8Array(list.count)
    const shards = new Map<Cid, ShardMatches>()
    let first = 0
    for (const { link, pins } of this.#substrings.length > 0 ? list.links : []) {
      if (link === null) continue
      const positions = Array.from({ length: pins }, (_, offset) => first + offset)
      const matches = this.#shards.get(link) ?? matchesIn(await Array.fromAsync(list.pinsAt(positions, options)), this.#substrings)
      shards.set(link, matches)
      for (const offset of matches.offsets) flags[first + offset] = 1
      first += pins
    }
    for (const at of positionsOf(this.cids, list)) flags[at] = 1
    this.#list = list
    this.#shards = shards
    this.#flags = flags
    return true
  }

  /**
   * The status of each exception; the result is empty before the first {@link match}.
   * @param isWanted whether the follower still wants a pin, which can only be for another list
   */
  status(isWanted: (cid: Cid) => boolean): readonly ExceptionStatus[] {
    const list = this.#list
    if (list === undefined) return []
    const shards = [...this.#shards.values()]
    return this.#texts.map(text => {
      const cids = this.#cids.get(text)
      if (cids !== undefined) {
        const pins = positionsOf(cids, list).length
        const noMatch = pins > 0 ? '' : 'the list has no such pin, and a file inside a pin cannot be left out alone'
        return { text, pins, problem: cids.some(isWanted) ? 'you hold the pin for another list, too' : noMatch }
      }
      const substring = this.#substrings.indexOf(text)
      const pins = shards.reduce((sum, { counts }) => sum + (counts[substring] ?? 0), 0)
      const noMatch = shards.some(({ hasNames }) => hasNames)
        ? 'no name in the list contains it'
        : 'it is no CID, and the list has no names'
      return { text, pins, problem: pins > 0 ? '' : noMatch }
    })
  }
}

/** Parses an exception as `pin add` parses its argument. @returns `undefined` if it is neither a CID nor a path, and so a substring of a name */
export function exceptedTarget(text: string): Cid | IpfsPath | undefined {
  try {
    return typedTarget(text)
  } catch (error) {
    if (isFault(error, 'invalid')) return undefined
    throw error
  }
}

function positionsOf(cids: readonly Cid[], list: PinList): readonly number[] {
  return cids.map(cid => list.positionOf(keyOfCid(cid))).filter(at => at >= 0)
}

function matchesIn(pins: readonly { readonly name: string }[], substrings: readonly string[]): ShardMatches {
  return {
    offsets: pins.flatMap(({ name }, offset) => (substrings.some(substring => name.includes(substring)) ? [offset] : [])),
    counts: substrings.map(substring => pins.filter(({ name }) => name.includes(substring)).length),
    hasNames: pins.some(({ name }) => name !== '')
  }
}
