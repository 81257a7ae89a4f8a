/**
 * Works on the roots of one call side by side, so that the call leaves what it would if it took them one after another.
 *
 * - Results come in the order of the items. The first failure in that order ends the call.
 * - Changes are agreed in order, one batch at a time. A batch is whatever has become ready meanwhile, so no root waits for a later one.
 * - Nothing is agreed behind a root that is refused. But a root can also fail later, while it waits for its copies. The roots behind it
 *   are then *dropped*: their work is aborted, and each undoes its change, unless it is to stay.
 */
import type { Cid } from '../types.ts'
import { type Abortable, AbortScope } from './lifetime.ts'
import { afterMicrotasks } from './shared-step.ts'
import { RootTurn } from './turn.ts'
import { Wakeup } from './worker.ts'

export interface RootWork<Item, Result> extends Abortable {
  /** Read ahead of the results. An error that it throws counts as the failure of the next item. */
  readonly items: (signal: AbortSignal) => AsyncIterable<Item> | Iterable<Item>
  readonly run: (item: Item, turn: RootTurn) => Promise<Result>
  /** Waits until the dropped roots are undone, or less long. Default: until they are. */
  readonly awaitDrop?: (dropping: Promise<unknown>) => Promise<void>
  /** Roots in the window. The default fills one log entry. */
  readonly rootsMax?: number
}

interface Entry<Result> {
  readonly cid: Cid | undefined
  readonly turn: RootTurn
  readonly result: Promise<Result>
}

/** Items in the window, with those that name no root, such as the lines of files in a folder. */
const itemsMax = 1_024
const ended = new Error('the call has ended')

/** Yields the result of each item. A root counts as succeeded once the caller asks for the next result. */
export async function* sideBySide<Item extends { readonly cid?: Cid | undefined }, Result>(
  work: RootWork<Item, Result>
): AsyncGenerator<Result, void, undefined> {
  await using window = new RootWindow(work)
  for (let first = await window.first(); first !== undefined; first = await window.first()) {
    yield await first.result
    window.shift()
  }
}

class RootWindow<Item extends { readonly cid?: Cid | undefined }, Result> implements AsyncDisposable {
  readonly #work: RootWork<Item, Result>
  readonly #scope: AbortScope
  readonly #entries: Entry<Result>[] = []
  /** The entries that name a root. */
  readonly #roots: Entry<Result>[] = []
  readonly #added = new Wakeup()
  readonly #shifted = new Wakeup()
  /** Ends after the last item was added. */
  #reading: Promise<void> | undefined
  #isRead = false
  #isAgreeing = false
  #isScheduled = false
  #isClosed = false

  constructor(work: RootWork<Item, Result>) {
    this.#work = work
    this.#scope = new AbortScope([work.signal])
    this.#scope.signal.addEventListener('abort', () => this.#agreeNext())
  }

  /** `undefined` after the last one. @throws the error of the items, once all entries before it have left */
  async first(): Promise<Entry<Result> | undefined> {
    if (this.#reading === undefined) {
      this.#reading = this.#read()
      this.#reading.catch(() => {}) // it is thrown below
    }
    while (this.#entries.length === 0 && !this.#isRead) await this.#added.reset()
    const [first] = this.#entries
    if (first === undefined) await this.#reading
    else if (!first.turn.isFirst) await first.turn.becomeFirst()
    return first
  }

  shift(): void {
    if (this.#entries.shift() === this.#roots[0]) this.#roots.shift()
    this.#shifted.wake()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { awaitDrop } = this.#work
    this.#isClosed = true
    this.#scope.abort(ended)
    this.#scope[Symbol.dispose]()
    this.#shifted.wake()
    const dropped = this.#roots.filter(({ turn }) => !turn.isFirst)
    if (dropped.length === 0) return
    const dropping = Promise.allSettled(dropped.map(({ turn, result }) => result.finally(() => turn.drop())))
    await (awaitDrop?.(dropping) ?? dropping)
  }

  async #read(): Promise<void> {
    const { items, rootsMax = 124 } = this.#work
    const isFull = () => this.#roots.length >= rootsMax || this.#entries.length >= itemsMax
    try {
      for await (const item of items(this.#scope.signal)) {
        while (isFull() && !this.#isClosed) await this.#shifted.reset()
        if (this.#isClosed) return
        this.#add(item)
      }
    } finally {
      this.#isRead = true
      this.#added.wake()
    }
  }

  #add(item: Item): void {
    const { cid } = item
    const turn = new RootTurn(this.#scope.signal, () => this.#agreeSoon())
    if (this.#entries.length === 0) void turn.becomeFirst() // nothing is deferred yet
    const isRepeated = cid !== undefined && this.#roots.some(earlier => earlier.cid === cid)
    // Two changes of one pin in the window would depend on each other, also in their rollbacks.
    const result = (isRepeated ? turn.whenFirst() : Promise.resolve()).then(() => this.#work.run(item, turn))
    const entry = { cid, turn, result }
    this.#entries.push(entry)
    if (cid !== undefined) this.#roots.push(entry)
    // A root that fails before it has passed holds back all later ones. Its error is thrown once it is first.
    result.then(
      () => cid !== undefined && turn.pass(),
      () => {}
    )
    this.#added.wake()
  }

  /** Lets the roots that become ready at the same moment join the batch. */
  #agreeSoon(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    afterMicrotasks(() => {
      this.#isScheduled = false
      this.#agreeNext()
    })
  }

  /** Starts the next batch, unless one is under way. */
  #agreeNext(): void {
    if (this.#isAgreeing) return
    const { signal } = this.#scope
    const open = this.#roots.filter(({ turn }) => !turn.hasPassed).map(({ turn }) => turn)
    // The first root goes on, as far as the signal of its own change allows.
    for (const turn of signal.aborted ? open.filter(({ isFirst }) => !isFirst) : []) takeJoined(turn)?.reject(signal.reason)
    const unready = open.findIndex(({ joined }) => joined === undefined)
    void this.#agree(unready === -1 ? open : open.slice(0, unready))
  }

  /** Never rejects. */
  async #agree(turns: readonly RootTurn[]): Promise<void> {
    const [first] = turns
    if (first?.joined === undefined) return
    this.#isAgreeing = true
    try {
      const outcomes = await first.joined.agree(turns.map(({ joined }) => joined?.change))
      for (const [at, turn] of turns.slice(0, outcomes.length).entries()) takeJoined(turn)?.resolve(outcomes[at])
    } catch (error) {
      takeJoined(first)?.reject(error)
    }
    this.#isAgreeing = false
    this.#agreeNext()
  }
}

function takeJoined(turn: RootTurn): RootTurn['joined'] {
  const { joined } = turn
  turn.joined = undefined
  return joined
}
