/**
 * Has Kubo hold the present lists: in a cluster those of all its published pinsets, at a follower those that it follows. So a list survives the loss of
 * others. These pins are not part of a pinset. A row on disk has their roots, written before Kubo is asked to pin them: only these are ever removed.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { key } from '../state/keys.ts'
import type { Store } from '../state/store.ts'

export interface ListKeeperParts {
  readonly store: Pick<Store, 'get' | 'write'>
  /** Roots of the present lists, each with the name of its pinset. */
  readonly lists: () => Iterable<readonly [Cid, string]>
  /** Roots of lists that have not been read since the start. Their pins stay. None is made, because its blocks may never come. */
  readonly unread?: () => Iterable<Cid>
  readonly kubo: Pick<Kubo, 'hasPin' | 'pin' | 'unpin'>
  readonly clock: Clock
  readonly log: Log
}

const row = key('p/lists')
const roots = z.array(z.string().transform(parseCid))
const lookMs = 1_000
const retryMs = 30_000

export class ListKeeper {
  readonly #parts: ListKeeperParts
  /** Roots that are ours in Kubo, or may be. `undefined` until they were read. */
  #ours: ReadonlySet<Cid> | undefined
  /** Roots that Kubo has. Some may have been pinned by hand. */
  readonly #held = new Set<Cid>()
  /** The root of a list that is being made, or is not yet agreed. */
  #next: Cid | null = null
  /** The roots that were kept in the last pass. `undefined` while a pass runs, and after one that failed. */
  #settled: readonly Cid[] | undefined

  constructor(parts: ListKeeperParts) {
    this.#parts = parts
  }

  /** Whether no pin of a list that has ended is left in Kubo. */
  get isTidy(): boolean {
    const kept = this.#kept()
    return this.#settled?.every(cid => kept.has(cid)) ?? false
  }

  /** Notes a root that Kubo is about to pin as part of an import. It stays until {@link settle}, and then for as long as it is agreed. */
  async expect(root: Cid): Promise<void> {
    this.#next = root
    await this.#write(new Set([...(await this.#read()), root]))
  }

  /** The expected root is agreed by now, or never will be. */
  settle(): void {
    this.#next = null
  }

  async run(stop: AbortSignal): Promise<void> {
    const { clock, log } = this.#parts
    for (;;) {
      try {
        await this.#settle({ signal: stop })
        await clock.sleep(lookMs, { signal: stop })
      } catch (error) {
        stop.throwIfAborted()
        log.info({ reason: messageOf(error) }, 'a published list is not in Kubo yet')
        await clock.sleep(retryMs, { signal: stop })
      }
    }
  }

  async #settle({ signal }: Abortable): Promise<void> {
    const { lists, kubo } = this.#parts
    const [wanted, kept] = [new Map(lists()), this.#kept()]
    this.#settled = undefined
    for (const [cid, name] of wanted) {
      if (this.#held.has(cid)) continue
      const pin = { cid, mode: 'recursive' } as const
      if (!(await kubo.hasPin(pin, { signal }))) {
        await this.#write(new Set([...(await this.#read()), cid]))
        await kubo.pin({ ...pin, name: `published list ${name}` }, { signal })
      }
      this.#held.add(cid)
    }
    for (const cid of await this.#read()) {
      if (kept.has(cid) || cid === this.#next) continue
      await kubo.unpin(cid, { signal })
      this.#held.delete(cid)
      await this.#write(new Set([...(await this.#read())].filter(other => other !== cid)))
    }
    this.#settled = [...kept]
  }

  #kept(): ReadonlySet<Cid> {
    const { lists, unread } = this.#parts
    return new Set([...new Map(lists()).keys(), ...(unread?.() ?? [])])
  }

  async #read(): Promise<ReadonlySet<Cid>> {
    if (this.#ours === undefined) {
      const value = await this.#parts.store.get(row)
      this.#ours ??= new Set(value ? roots.parse(decode(value)) : [])
    }
    return this.#ours
  }

  async #write(ours: ReadonlySet<Cid>): Promise<void> {
    this.#ours = ours
    await this.#parts.store.write([{ type: 'put', key: row, value: encode([...ours]) }], { sync: true })
  }
}
