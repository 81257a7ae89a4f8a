/** The published lists as this peer serves them: their keys, their copy counts, and the lists in memory, read from Kubo on demand. */
import { messageOf } from '../../../../src/errors.ts'
import { type Abortable, unlessAborted } from '../../../../src/runtime/lifetime.ts'
import type { Log } from '../../../../src/runtime/log.ts'
import { TimeSlicer } from '../../../../src/runtime/time-slicer.ts'
import type { Cid } from '../../../../src/types.ts'
import type { Pinset } from '../../../state/pinset.ts'
import { SigningKey } from '../../ipns/keys.ts'
import { PinList, type ReadBlock } from '../format/pin-list.ts'
import { type AgreedPublication, publicationTable } from '../publication-table.ts'
import { type CopyCounts, countFollowerCopies } from './counts.ts'
import type { Followers } from './followers.ts'

export interface CatalogueParts {
  readonly pinset: Pick<Pinset, 'table'>
  readonly followers: Followers
  readonly block: ReadBlock
  readonly nowMs: () => number
  readonly monotonicMs: () => number
  readonly log: Log
}

export interface Published {
  readonly publication: AgreedPublication
  readonly key: SigningKey
  /** @returns `null` if there is no list yet @throws if Kubo does not have it now */
  readonly list: (options: Abortable) => Promise<PinList | null>
}

interface Entry {
  readonly seed: Uint8Array
  readonly key: SigningKey
  list: PinList | undefined
  reading: { readonly root: Cid; readonly list: Promise<PinList> } | undefined
  counts: { readonly of: CopyCounts; readonly change: number; readonly tookMs: number; readonly atMs: number } | undefined
  counting: Promise<CopyCounts | null> | undefined
}

/** Copy counts are cached for this time, or for ten times as long as counting took. */
const cacheMs = 3_000
/** This time replaces `cacheMs` if no follower has reported since. Counts still expire, because a silent follower stops counting. */
const idleCacheMs = 60_000
/** The longest wait for new counts, because Kubo may be slow to provide the list. */
const countTimeoutMs = 3_000

export class Catalogue {
  readonly #parts: CatalogueParts
  readonly #slicer = new TimeSlicer()
  readonly #entries = new Map<string, Entry>()

  constructor(parts: CatalogueParts) {
    this.#parts = parts
  }

  *all(): Generator<Published, undefined> {
    for (const publication of this.#parts.pinset.table(publicationTable).values()) yield this.of(publication)
  }

  find(ipns: string): Published | undefined {
    return this.all().find(({ key }) => key.ipnsName === ipns)
  }

  of(publication: AgreedPublication): Published {
    const entry = this.#entryOf(publication)
    return { publication, key: entry.key, list: options => this.#read(publication, entry, options) }
  }

  /** Forgets what is no longer published. */
  tidy(): void {
    const publications = this.#parts.pinset.table(publicationTable)
    for (const name of this.#entries.keys()) if (!publications.has(name)) this.#entries.delete(name)
    this.#parts.followers.keepOnly(new Set([...this.all()].map(({ key }) => key.ipnsName)))
  }

  /**
   * The copy counts of the current list, at most a few seconds old; the last known ones if Kubo is slow. `null` if there is no list yet, or
   * Kubo does not have it now.
   */
  async counts({ publication }: Pick<Published, 'publication'>, { signal }: Abortable): Promise<CopyCounts | null> {
    const entry = this.#entryOf(publication)
    const { followers, monotonicMs } = this.#parts
    const { counts } = entry
    const isSame = counts !== undefined && counts.of.root === publication.list?.root
    const leastMs = counts?.change === followers.change ? idleCacheMs : cacheMs
    if (isSame && monotonicMs() - counts.atMs < Math.max(leastMs, 10 * counts.tookMs)) return counts.of
    entry.counting ??= this.#count(publication, entry).finally(() => {
      entry.counting = undefined
    })
    const known = isSame ? counts.of : null
    const fresh = await unlessAborted(entry.counting, AbortSignal.timeout(countTimeoutMs)).catch(() => known)
    signal?.throwIfAborted()
    return fresh
  }

  async cidsAt({ list }: Published, positions: readonly number[], { signal }: Abortable): Promise<readonly Cid[]> {
    const read = await list({ signal })
    const pins = read === null ? [] : await Array.fromAsync(read.pinsAt(positions, { block: this.#parts.block, signal }))
    return pins.map(({ cid }) => cid)
  }

  async #count(publication: AgreedPublication, entry: Entry): Promise<CopyCounts | null> {
    const { followers, nowMs, monotonicMs, log } = this.#parts
    try {
      const list = await this.#read(publication, entry, {})
      if (list === null) return null
      const [startedMs, change] = [monotonicMs(), followers.change]
      const { key } = entry
      const of = await countFollowerCopies([...followers.of(key.ipnsName)], { list, key, slicer: this.#slicer, nowMs: nowMs() })
      entry.counts = { of, change, atMs: monotonicMs(), tookMs: monotonicMs() - startedMs }
      return of
    } catch (error) {
      log.info({ name: publication.name, reason: messageOf(error) }, 'the copies of followers cannot be counted now')
      return null
    }
  }

  #entryOf({ name, seed }: AgreedPublication): Entry {
    const known = this.#entries.get(name)
    if (known !== undefined && Buffer.compare(known.seed, seed) === 0) return known
    const entry: Entry = { seed, key: new SigningKey(seed), list: undefined, reading: undefined, counts: undefined, counting: undefined }
    this.#entries.set(name, entry)
    return entry
  }

  /** Concurrent callers share one read. */
  async #read({ list }: AgreedPublication, entry: Entry, { signal }: Abortable): Promise<PinList | null> {
    if (list === null) return null
    if (entry.list?.root === list.root) return entry.list
    if (entry.reading?.root !== list.root) {
      const reading = PinList.read(list.root, { block: this.#parts.block, before: entry.list, slicer: this.#slicer })
      entry.reading = { root: list.root, list: reading }
      reading.then(
        read => {
          entry.list = read
        },
        () => {
          if (entry.reading?.list === reading) entry.reading = undefined
        }
      )
    }
    return signal === undefined ? entry.reading.list : unlessAborted(entry.reading.list, signal)
  }
}
