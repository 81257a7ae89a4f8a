/**
 * Keeps account of fragments: the blocks that pipelines have put into this peer's Kubo, and that are not part of a copy yet. They may never
 * be, because the upload breaks off, or its pin is refused, does not fit, or goes to other members. No root leads to them then, so they
 * are listed on disk.
 *
 * | a pipeline is | while | its fragments |
 * |---|---|---|
 * | active | batches come, or heartbeats of its upload | count against the space for pipelines |
 * | awaited | the tracker works on one of its roots | the same |
 * | abandoned | neither is so | the same, and are given up when a pin or an upload needs the space |
 * | forgotten | all its roots are pinned, a garbage collection has run, or a month has passed | |
 *
 * The list proves nothing: another pin may have come to share a block. So the remover checks each one (`features/takedown/leftovers.ts`).
 */
import { z } from 'zod'
import { type Block, bytesOf } from '../../src/blocks/types.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Pause, Wakeup, type Worker } from '../../src/runtime/worker.ts'
import type { Cid } from '../../src/types.ts'
import type { LocalBlocks } from '../kubo/local-blocks.ts'
import { typed } from '../net/endpoint.ts'
import { numberKey, prefixRange } from '../state/store/keys.ts'
import type { Range, Store } from '../state/store/store.ts'

export interface FragmentsParts {
  readonly store: Pick<Store, 'rows' | 'write' | 'clear'>
  readonly blocks: Pick<LocalBlocks, 'has'>
  /** Whether the tracker's record says that Kubo has the pin. */
  readonly isRecorded: (root: Cid) => Promise<boolean>
  /** Whether the tracker is to fetch the pin, and has not found it too large. */
  readonly isAwaited: (root: Cid) => Promise<boolean>
  /** Whether placement takes this Kubo for full. */
  readonly isFull: () => boolean
  readonly clock: Clock
}

interface Account {
  /** With it the keys of its rows begin. */
  readonly number: number
  readonly roots: Set<Cid>
  rows: number
  bytes: number
  /** The latest block. If it is gone, a garbage collection has run. */
  sample: Cid | undefined
  /** When the latest row was written, in Unix milliseconds. */
  writtenMs: number
  /** On the monotonic clock. */
  activeUntilMs: number
  isUploading: boolean
}

const cids = z.array(typed<Cid>(z.string()))
const rowSchema = z.object({
  pipeline: z.string(),
  number: z.number(),
  row: z.number(),
  atMs: z.number(),
  bytes: z.number(),
  cids,
  roots: cids
})
type Row = z.infer<typeof rowSchema>

const prefix = 'p/fragments/'
/** A pipeline stays active for this time after a heartbeat, and after a batch or the end of its upload. */
const activeMs = { heartbeat: 10_000, batch: 2_500 } as const
/** Space counts as needed for this time after a refusal. */
const neededMs = 60_000
/** A repeated upload turns fragments into a copy unnoticed, so they must not count for ever. */
const ageMsMax = 30 * 86_400_000
const accountsMax = 1_000
const reviewMs = { active: 1_000, abandoned: 60_000 } as const

export class Fragments {
  /** Woken when {@link isSpaceNeeded} may have become true. */
  readonly needed = new Wakeup()
  readonly #wakeup = new Wakeup()
  readonly worker: Worker = {
    name: 'fragments',
    intervalMs: ageMsMax / 30,
    dutyCycle: 0.05,
    wakeup: this.#wakeup,
    work: signal => this.#review(signal)
  }
  readonly #parts: FragmentsParts
  /** By the ids of their pipelines, the oldest first. */
  readonly #accounts = new Map<string, Account>()
  #nextNumber = 0
  #neededUntilMs = Number.NEGATIVE_INFINITY

  constructor(parts: FragmentsParts) {
    this.#parts = parts
  }

  get bytes(): number {
    return this.#accounts.values().reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** Whether a pipeline has brought blocks, and more may come. */
  get areArriving(): boolean {
    return this.#accounts.values().some(account => account.bytes > 0 && this.#isActive(account))
  }

  get isSpaceNeeded(): boolean {
    const { isFull, clock } = this.#parts
    return this.bytes > 0 && (clock.monotonicMs() < this.#neededUntilMs || isFull())
  }

  /** Call it before any other method. */
  async load(): Promise<void> {
    for await (const [, value] of this.#parts.store.rows(prefixRange(prefix))) {
      const row = decode(value)
      count(this.#accountOf(row.pipeline, row.number), row)
    }
  }

  /** Call it when a pin, an upload or a restore does not fit. */
  onSpaceNeeded(): void {
    this.#neededUntilMs = this.#parts.clock.monotonicMs() + neededMs
    if (this.isSpaceNeeded) this.needed.wake()
  }

  /** @param root of the pin that the blocks are for, if it is known already */
  onWritten(pipeline: string, blocks: readonly Block[], root: Cid | undefined): Promise<void> {
    const account = this.#accountOf(pipeline)
    account.activeUntilMs = Math.max(account.activeUntilMs, this.#parts.clock.monotonicMs() + activeMs.batch)
    const bytes = bytesOf(blocks)
    return this.#append(pipeline, { bytes, cids: blocks.map(({ cid }) => cid), roots: root === undefined ? [] : [root] })
  }

  /** Takes a heartbeat of an upload, with the roots so far, or the message that it has ended. */
  async onUpload(pipeline: string, { roots, isOpen }: { readonly roots: readonly Cid[]; readonly isOpen: boolean }): Promise<void> {
    const account = this.#accountOf(pipeline)
    account.isUploading = isOpen
    account.activeUntilMs = this.#parts.clock.monotonicMs() + (isOpen ? activeMs.heartbeat : activeMs.batch)
    const added = roots.filter(root => !account.roots.has(root))
    if (added.length > 0) await this.#append(pipeline, { bytes: 0, cids: [], roots: added })
    if (!isOpen) this.#wakeup.wake()
  }

  /** Whether {@link giveUp} would find any. */
  async areAnyAbandoned(): Promise<boolean> {
    return !(await this.#abandoned().next()).done
  }

  /** Hands about `blocksMax` abandoned fragments to `take`, and then forgets them. */
  async giveUp(blocksMax: number, take: (cids: readonly Cid[]) => Promise<void>): Promise<void> {
    const { store } = this.#parts
    let blocks = 0
    for await (const account of this.#abandoned())
      for await (const [key, value] of store.rows(rangeOf(account))) {
        if (blocks >= blocksMax) return
        const { cids, bytes } = decode(value)
        await take(cids)
        await store.write([{ type: 'delete', key }], { sync: false })
        account.bytes -= bytes
        blocks += cids.length
      }
  }

  async *#abandoned(): AsyncGenerator<Account> {
    for (const account of this.#accounts.values()) {
      if (account.bytes === 0 || this.#isActive(account) || (await this.#isCopied(account))) continue
      if (!(await this.#isAwaited(account))) yield account
    }
  }

  #accountOf(pipeline: string, number = this.#nextNumber): Account {
    const known = this.#accounts.get(pipeline)
    if (known !== undefined) return known
    const unused = { rows: 0, bytes: 0, sample: undefined, writtenMs: 0, activeUntilMs: Number.NEGATIVE_INFINITY, isUploading: false }
    const account = { ...unused, number, roots: new Set<Cid>() }
    this.#nextNumber = number + 1
    this.#accounts.set(pipeline, account)
    this.#wakeup.wake()
    return account
  }

  #append(pipeline: string, content: Pick<Row, 'bytes' | 'cids' | 'roots'>): Promise<void> {
    const { store, clock } = this.#parts
    const account = this.#accountOf(pipeline)
    const row = { ...content, pipeline, number: account.number, row: account.rows, atMs: clock.wallMs() }
    count(account, row)
    const key = numberKey(prefix, row.number, numberKey('', row.row))
    return store.write([{ type: 'put', key, value: Buffer.from(JSON.stringify(row)) }], { sync: false })
  }

  async #review(signal: AbortSignal): Promise<Pause | undefined> {
    let isAnyActive = false
    for (const [pipeline, account] of this.#accounts) {
      const isOver = this.#isActive(account)
        ? !account.isUploading && (await this.#isCopied(account))
        : await this.#isObsolete(account, signal)
      if (isOver) {
        this.#accounts.delete(pipeline)
        await this.#parts.store.clear(rangeOf(account))
      } else isAnyActive ||= this.#isActive(account)
    }
    if (this.isSpaceNeeded) this.needed.wake()
    if (this.#accounts.size === 0) return undefined
    return isAnyActive ? reviewMs.active : reviewMs.abandoned
  }

  async #isObsolete(account: Account, signal: AbortSignal): Promise<boolean> {
    const { blocks, clock } = this.#parts
    const { bytes, sample, writtenMs } = account
    if (bytes === 0 || sample === undefined || this.#accounts.size > accountsMax || clock.wallMs() - writtenMs > ageMsMax) return true
    // A Kubo that does not answer may still have the block.
    return (await this.#isCopied(account)) || !(await blocks.has(sample, { signal }).catch(() => true))
  }

  #isActive({ activeUntilMs }: Account): boolean {
    return this.#parts.clock.monotonicMs() < activeUntilMs
  }

  async #isCopied({ roots }: Account): Promise<boolean> {
    for (const root of roots) if (!(await this.#parts.isRecorded(root))) return false
    return roots.size > 0
  }

  async #isAwaited({ roots }: Account): Promise<boolean> {
    for (const root of roots) if (await this.#parts.isAwaited(root)) return true
    return false
  }
}

function count(account: Account, { row, atMs, bytes, cids, roots }: Row): void {
  account.rows = row + 1
  account.writtenMs = atMs
  account.bytes += bytes
  account.sample = cids.at(-1) ?? account.sample
  for (const root of roots) account.roots.add(root)
}

function rangeOf({ number }: Account): Range {
  return { gte: numberKey(prefix, number), lt: numberKey(prefix, number + 1) }
}

function decode(value: Uint8Array): Row {
  return rowSchema.parse(JSON.parse(Buffer.from(value).toString()))
}
