/**
 * Moves the DAGs below many roots from sources to a sink. The receiver drives it: a round takes up to 1,000 open blocks, asks the sink
 * which it has, and the sources for the rest, verifies each, and opens its links. A root is whole when nothing below it is open or
 * missing. The end of a stream means nothing.
 */
import { ClusterError, messageOf } from '../errors.ts'
import { type Clock, systemClock } from '../runtime/clock.ts'
import { type Abortable, AbortScope, unlessAborted } from '../runtime/lifetime.ts'
import { Watchdog } from '../runtime/watchdog.ts'
import type { Cid } from '../types.ts'
import { Frontier, type OpenBlock, type Root, type RootOutcome } from './frontier.ts'
import { examine } from './links.ts'
import {
  aheadMax,
  type Block,
  type BlockSink,
  type BlockSource,
  type FoundBlock,
  type MissingBlock,
  missingKinds,
  type WantedBlock,
  wantedMax
} from './types.ts'

export interface WalkOptions extends Abortable {
  /** Asked in this order, each for what the ones before did not give. Without any, the walk only checks the sink. */
  readonly sources: readonly BlockSource[]
  readonly sink: BlockSink
  /** Rounds at a time. Default: 2, so that one is asked for while the other arrives. */
  readonly concurrency?: number | undefined
  /** Called once for a source that is given up, because it was silent or failed again and again. */
  readonly onDropped?: ((source: BlockSource, error: unknown) => void) | undefined
  readonly clock?: Pick<Clock, 'every'> | undefined
}

/** A chain would cost a round trip for each block. So after some narrow rounds of only new blocks, sources read ahead, twice as far each time. */
const narrowBlocks = 64
const narrowRoundsMin = 4
/** Blocks that one round awaits from a stream without having asked for them. */
const expectedMax = 50_000
/** A call is ended when it has sent this many bytes more of known blocks than of new ones. New blocks earn credit up to the maximum. */
const creditBytes = 256 << 10
const creditBytesMax = 2 << 20
/** Blocks that came unasked are held until the sink has said which of them it has. */
const heldBlocksMax = 256
const heldBytesMax = 4 << 20
/** Calls in a row that fail without a block, after which a source is dropped. */
const failuresMax = 3
const defaultSilenceMs = 120_000

/**
 * Yields each root once it is decided, in any order. Roots are read as they are needed, so memory grows neither with their number nor
 * with the size of a DAG. A whole root's blocks have been `put`: flush the sink before you rely on them.
 *
 * @throws what `roots`, the sink or a required source throws
 */
export async function* walk<R extends Root>(
  roots: AsyncIterable<R> | Iterable<R>,
  { concurrency = 2, ...options }: WalkOptions
): AsyncGenerator<RootOutcome<R>, void, undefined> {
  using limit = new AbortScope([options.signal])
  const frontier = new Frontier<R>()
  const walker = new Walker(frontier, { ...options, signal: limit.signal })
  const input = (async function* () {
    yield* roots
  })()
  const running = new Set<Promise<void>>()
  try {
    for (let hasRoots = true; ;) {
      limit.signal.throwIfAborted()
      const round = frontier.take(wantedMax)
      // Roots that are decided at once count too: they wait in memory.
      for (let added = 0; hasRoots && round.length < wantedMax && added < wantedMax; added++) {
        const next = await input.next()
        if (next.done) hasRoots = false
        else round.push(...frontier.add(next.value))
      }
      if (round.length > 0) {
        const done: Promise<void> = walker
          .run(round)
          .catch(error => limit.abort(error))
          .finally(() => running.delete(done))
        running.add(done)
      }
      if (running.size >= concurrency || (running.size > 0 && !hasRoots && !frontier.hasWaiting)) await Promise.race(running)
      limit.signal.throwIfAborted()
      yield* frontier.decided.splice(0)
      if (!hasRoots && running.size === 0 && !frontier.hasWaiting && frontier.decided.length === 0) return
    }
  } finally {
    limit.abort(new Error('the walk has ended'))
    await Promise.all(running)
    await input.return()
  }
}

/** What one round still lacks. */
interface Round {
  /** A CID is open twice if it is also a direct pin. */
  readonly asked: Map<Cid, OpenBlock[]>
  /** Links of blocks that have come in this call. */
  readonly expected: Map<Cid, OpenBlock>
  readonly reasons: Map<Cid, MissingBlock>
  readonly ahead: number
  readonly wasDamaged: boolean
}

type Verified = Parameters<BlockSink['put']>[0]

class Walker {
  readonly #frontier: Frontier<Root>
  readonly #options: WalkOptions & { readonly signal: AbortSignal }
  readonly #failures = new Map<BlockSource, number>()
  /** With the reason. */
  readonly #dropped = new Map<BlockSource, string>()
  #narrowRounds = 0
  #sinkIsFree: Promise<unknown> = Promise.resolve()

  constructor(frontier: Frontier<Root>, options: WalkOptions & { readonly signal: AbortSignal }) {
    this.#frontier = frontier
    this.#options = options
  }

  async run(blocks: readonly OpenBlock[]): Promise<void> {
    const { sink, sources, signal } = this.#options
    const asked = Map.groupBy(blocks, ({ cid }) => cid)
    const known = await this.#inTurn(() => sink.look(wantedOf(asked), { signal }))
    for (const found of known) this.#settle(asked, found)
    this.#narrowRounds = known.length === 0 && blocks.length < narrowBlocks ? this.#narrowRounds + 1 : 0
    const ahead = this.#narrowRounds < narrowRoundsMin ? 0 : Math.min(2 ** this.#narrowRounds, aheadMax)
    const round: Round = { asked, expected: new Map(), reasons: new Map(), ahead, wasDamaged: false }
    for (const source of sources) {
      await this.#exhaust(source, round)
      const isDamaged = (cid: Cid) => round.reasons.get(cid)?.kind === 'damaged'
      if (source.hasCopies && asked.keys().some(isDamaged)) await this.#exhaust(source, { ...round, wasDamaged: true })
    }
    for (const cid of asked.keys()) this.#settle(asked, round.reasons.get(cid) ?? { cid, kind: 'absent', reason: 'it was not found' })
  }

  /** Asks a source until it has nothing more of the round. */
  async #exhaust(source: BlockSource, round: Round): Promise<void> {
    const { asked } = round
    while (asked.size > 0 && !this.#dropped.has(source)) {
      const before = asked.size
      const end = await this.#read(source, round)
      if (asked.size < before || end === 'complete') this.#failures.delete(source)
      if (end === 'complete' || (end === 'wasteful' && asked.size === before)) return
      if (end !== 'wasteful' && asked.size === before) this.#countFailure(source, end)
    }
    const reason = this.#dropped.get(source)
    if (reason !== undefined) for (const cid of asked.keys()) noteReason(round, { cid, kind: 'unreachable', reason })
  }

  #countFailure(source: BlockSource, { error, isSilent }: { readonly error: unknown; readonly isSilent: boolean }): void {
    const failures = (this.#failures.get(source) ?? 0) + 1
    this.#failures.set(source, failures)
    // A silent source would cost its time limit in every round.
    if ((failures < failuresMax && !isSilent) || this.#dropped.has(source)) return
    if (source.isRequired) throw error
    this.#dropped.set(source, `${source.name} was given up: ${messageOf(error)}`)
    this.#options.onDropped?.(source, error)
  }

  /** One call of a source. Only errors of the sink, and an abort, are thrown. */
  async #read(source: BlockSource, round: Round): Promise<'complete' | 'wasteful' | { error: unknown; isSilent: boolean }> {
    const { sink, signal, clock = systemClock } = this.#options
    const { asked, expected, ahead, wasDamaged } = round
    using call = new WatchedCall(source, { wanted: wantedOf(asked), ahead, wasDamaged, clock, signal })
    const isStream = ahead > 0 || source.sendsDags === true
    const held = { blocks: [] as { block: Verified; open: OpenBlock }[], bytes: 0, blocksMax: 1 }
    let credit = creditBytes
    const account = ({ bytes }: Block, isNew: boolean) => {
      credit = Math.min(creditBytesMax, credit + (isNew ? 1 : -1) * (bytes.length + 64))
    }
    const flush = async () => {
      const blocks = held.blocks.splice(0)
      held.bytes = 0
      held.blocksMax = Math.min(2 * held.blocksMax, heldBlocksMax)
      if (blocks.length === 0) return
      await this.#inTurn(async () => {
        const wanted = blocks.map(({ block }) => block)
        const known = new Map((await sink.look(wanted, { signal })).map(found => [found.cid, found]))
        for (const { block, open } of blocks) {
          const found = known.get(block.cid)
          account(block, found === undefined)
          if (found === undefined) await sink.put(block, { signal })
          if (found === undefined || 'links' in found) this.#frontier.release(open)
          else this.#frontier.fail(open, found)
        }
      })
    }
    for (let item = await call.next(); item !== undefined; item = credit < 0 ? undefined : await call.next()) {
      const { cid } = item
      const opens = asked.get(cid) ?? [expected.get(cid) ?? []].flat()
      if (!('bytes' in item)) {
        if (asked.has(cid)) noteReason(round, item)
        continue
      }
      const found = opens[0] && examine(item)
      if (opens[0] === undefined || found === undefined || !('links' in found)) {
        account(item, false)
        if (found && 'kind' in found && asked.has(cid)) noteReason(round, found)
        continue
      }
      const block = { cid, bytes: item.bytes, links: found.links, root: opens[0].root }
      const wasAsked = asked.delete(cid)
      if (wasAsked) {
        account(block, true)
        await this.#inTurn(() => sink.put(block, { signal }))
      } else {
        expected.delete(cid)
        // No root may be decided while one of its blocks is held.
        held.blocks.push({ block, open: this.#frontier.hold(opens[0]) })
        held.bytes += block.bytes.length
      }
      for (const open of opens) {
        if (!isStream || expected.size > expectedMax) this.#frontier.expand(open, found.links)
        else for (const child of this.#frontier.expandNow(open, found.links)) expected.set(child.cid, child)
      }
      if (held.blocks.length >= held.blocksMax || held.bytes >= heldBytesMax) await flush()
    }
    const isWasteful = credit < 0
    await flush()
    this.#frontier.giveBack(expected.values())
    expected.clear()
    return call.failure ?? (isWasteful ? 'wasteful' : 'complete')
  }

  #settle(asked: Round['asked'], result: FoundBlock | MissingBlock): void {
    for (const open of asked.get(result.cid) ?? []) {
      if ('links' in result) this.#frontier.expand(open, result.links)
      else this.#frontier.fail(open, result)
    }
    asked.delete(result.cid)
  }

  /** After an error of the sink, all later calls fail with it. */
  #inTurn<T>(call: () => Promise<T> | T): Promise<T> {
    const result = this.#sinkIsFree.then(call)
    this.#sinkIsFree = result
    return result
  }
}

/** A call of a source that is aborted when it is silent. The time that the sink takes does not count. */
class WatchedCall implements Disposable {
  failure: { readonly error: unknown; readonly isSilent: boolean } | undefined
  readonly #signal: AbortSignal
  readonly #limit: AbortScope
  readonly #items: AsyncGenerator<Block | MissingBlock, void, undefined>
  readonly #watchdog: Watchdog

  constructor(
    source: BlockSource,
    {
      wanted,
      clock,
      signal,
      ...options
    }: Pick<Round, 'ahead' | 'wasDamaged'> & { wanted: readonly WantedBlock[]; clock: Pick<Clock, 'every'>; signal: AbortSignal }
  ) {
    const { name, silenceMs = defaultSilenceMs } = source
    const limit = new AbortScope([signal])
    this.#signal = signal
    this.#limit = limit
    this.#watchdog = new Watchdog(clock, silenceMs, () =>
      limit.abort(new ClusterError({ code: 'timeout' }, `${name} has sent nothing for ${Math.round(silenceMs / 1_000)} s`))
    )
    this.#items = this.#watchdog.watch(source.read(wanted, { ...options, signal: limit.signal }))
  }

  /** `undefined` at the end, also after a `failure`. */
  async next(): Promise<Block | MissingBlock | undefined> {
    try {
      return (await unlessAborted(this.#items.next(), this.#limit.signal)).value ?? undefined
    } catch (error) {
      this.#signal.throwIfAborted()
      this.failure = { error, isSilent: this.#limit.signal.aborted }
      return undefined
    }
  }

  [Symbol.dispose](): void {
    this.#watchdog[Symbol.dispose]()
    this.#limit.abort(callEnded)
    this.#limit[Symbol.dispose]()
    // Not awaited: a source that hangs may ignore its signal too.
    this.#items.return().catch(() => {})
  }
}

const callEnded = new Error('the walk needs no more of this call')

function wantedOf(asked: Round['asked']): readonly WantedBlock[] {
  return [...asked].map(([cid, [open]]) => ({ cid, root: open?.root ?? cid }))
}

function noteReason({ reasons }: Round, missing: MissingBlock): void {
  const earlier = reasons.get(missing.cid)
  if (earlier === undefined || missingKinds.indexOf(missing.kind) >= missingKinds.indexOf(earlier.kind)) reasons.set(missing.cid, missing)
}
