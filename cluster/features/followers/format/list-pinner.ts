/**
 * Pins the blocks of the current lists in Kubo, on every peer of a publisher and on every follower, so that a list survives the loss of the
 * others. These pins are not in the pinset. Their roots are stored before they are pinned, and only stored roots are ever unpinned.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { messageOf } from '../../../../src/errors.ts'
import type { Clock } from '../../../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../../../src/runtime/lifetime.ts'
import type { Log } from '../../../../src/runtime/log.ts'
import type { Worker } from '../../../../src/runtime/worker.ts'
import { parseCid } from '../../../../src/text/codec.ts'
import type { Cid } from '../../../../src/types.ts'
import type { Kubo } from '../../../kubo/kubo.ts'
import { key } from '../../../state/store/keys.ts'
import type { Store } from '../../../state/store/store.ts'

export interface ListPinnerParts {
  readonly store: Pick<Store, 'get' | 'write'>
  /** Roots of the current lists, each with the name of its pinset. */
  readonly lists: () => Iterable<readonly [Cid, string]>
  /**
   * Roots of lists that a follower has not read since its start; a member has none. They stay pinned, but are not pinned anew: their
   * blocks may never arrive.
   */
  readonly unread?: () => Iterable<Cid>
  readonly kubo: Pick<Kubo, 'hasPin' | 'pin' | 'unpin'>
  readonly clock: Pick<Clock, 'every'>
  readonly log: Log
}

const row = key('p/lists')
const roots = z.array(z.string().transform(parseCid))
const retryMs = 30_000
/** Kubo reports progress twice a second. */
const stallMs = 1_000

export class ListPinner {
  readonly worker: Worker = { name: 'list pins', intervalMs: 1_000, work: signal => this.#work(signal) }
  readonly #parts: ListPinnerParts
  /** Roots that this class has pinned, or may have. `undefined` until loaded from the store. */
  #owned: ReadonlySet<Cid> | undefined
  /** Roots that Kubo has. Some may have been pinned by hand. */
  readonly #held = new Set<Cid>()
  /** The root of a list that is being built, or is not yet agreed. */
  #next: Cid | null = null
  /** The roots that the last pass retained. `undefined` while a pass runs, and after one that failed. */
  #reconciled: readonly Cid[] | undefined

  constructor(parts: ListPinnerParts) {
    this.#parts = parts
  }

  /** Whether no pin of an ended list is left in Kubo. */
  get isTidy(): boolean {
    const retained = this.#retained()
    return this.#reconciled?.every(cid => retained.has(cid)) ?? false
  }

  /** Registers a root that Kubo is about to pin by an import. It stays until {@link settle}, and then for as long as it is agreed. */
  async expect(root: Cid): Promise<void> {
    this.#next = root
    await this.#write(new Set([...(await this.#read()), root]))
  }

  /** Call it once the expected root is agreed, or never will be. */
  settle(): void {
    this.#next = null
  }

  async owns(root: Cid): Promise<boolean> {
    return (await this.#read()).has(root) || this.#retained().has(root)
  }

  async #work(signal: AbortSignal): Promise<number | undefined> {
    try {
      await this.#reconcile({ signal })
      return undefined
    } catch (error) {
      signal.throwIfAborted()
      this.#parts.log.info({ reason: messageOf(error) }, 'a published list is not in Kubo yet')
      return retryMs
    }
  }

  async #reconcile({ signal }: Abortable): Promise<void> {
    const { lists, kubo } = this.#parts
    const [wanted, retained] = [new Map(lists()), this.#retained()]
    this.#reconciled = undefined
    for (const [cid, name] of wanted) {
      if (this.#held.has(cid)) continue
      if (!(await kubo.hasPin({ cid, mode: 'recursive' }, { signal }))) {
        await this.#write(new Set([...(await this.#read()), cid]))
        // The previous list stays until the next pass has pinned the newest.
        if ((await this.#fetch(cid, name, { signal })) === 'outdated') return
      }
      this.#held.add(cid)
    }
    for (const cid of await this.#read()) {
      if (retained.has(cid) || cid === this.#next) continue
      await kubo.unpin(cid, { signal })
      this.#held.delete(cid)
      await this.#write(new Set([...(await this.#read())].filter(other => other !== cid)))
    }
    this.#reconciled = [...retained]
  }

  /**
   * The other nodes unpin a list that was replaced, so its blocks may never arrive. A fetch that waited for them would hold up a garbage
   * collection, and that in turn all other pins of this Kubo.
   */
  async #fetch(cid: Cid, name: string, { signal }: Abortable): Promise<'pinned' | 'outdated'> {
    const { kubo, clock } = this.#parts
    using limit = new AbortScope([signal])
    let hasProgressed = false
    using _watching = clock.every(stallMs, () => {
      if (!hasProgressed && !this.#retained().has(cid)) limit.abort(new Error('the list is outdated'))
      hasProgressed = false
    })
    const onProgress = () => {
      hasProgressed = true
    }
    try {
      await kubo.pin({ cid, mode: 'recursive', name: `published list ${name}` }, { signal: limit.signal, onProgress })
      return 'pinned'
    } catch (error) {
      if (this.#retained().has(cid)) throw error
      return 'outdated'
    }
  }

  #retained(): ReadonlySet<Cid> {
    const { lists, unread } = this.#parts
    return new Set([...new Map(lists()).keys(), ...(unread?.() ?? [])])
  }

  async #read(): Promise<ReadonlySet<Cid>> {
    if (this.#owned === undefined) {
      const value = await this.#parts.store.get(row)
      this.#owned ??= new Set(value ? roots.parse(decode(value)) : [])
    }
    return this.#owned
  }

  async #write(owned: ReadonlySet<Cid>): Promise<void> {
    this.#owned = owned
    await this.#parts.store.write([{ type: 'put', key: row, value: encode([...owned]) }], { sync: true })
  }
}
