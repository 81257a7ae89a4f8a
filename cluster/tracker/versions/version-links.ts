/**
 * Remembers on disk which pins are new versions of which CID. An agreed pin names only its last predecessor, and takes that link along when
 * it is removed. So each peer stores the links that it sees, whichever pins it holds.
 *
 * After a snapshot, a crash or an earlier release, links may be missing. The first question then reads them from the pins and the trash.
 */
import { hasRequests } from '../../../src/pin-requests.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { type Abortable, unlessAborted } from '../../../src/runtime/lifetime.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import type { Pause, Worker } from '../../../src/runtime/worker.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import type { PinChange } from '../../state/draft.ts'
import { requestsBeyond } from '../../state/indexes/request-rows.ts'
import { nothing } from '../../state/pin-rows.ts'
import type { Pinset } from '../../state/pinset.ts'
import { isSameBytes, key, keyText, prefixRange } from '../../state/store/keys.ts'
import type { Range, Store, WriteOp } from '../../state/store/store.ts'
import type { Tokens } from '../../state/tables/tokens.ts'
import { pinOfRow } from '../../state/tables/trash.ts'

export interface VersionLinksParts {
  readonly store: Pick<Store, 'get' | 'rows' | 'write'>
  readonly pinset: Pick<Pinset, 'get' | 'list' | 'trash' | 'tokens' | 'count' | 'index' | 'hash' | 'onChange' | 'onReplaced'>
  /** Whether the tracker's record says that Kubo has the pin. */
  readonly isRecorded: (cid: Cid) => Promise<boolean>
  /** Aborted when the peer stops. */
  readonly signal: AbortSignal
}

/** A CID and its new version. */
export interface Link {
  readonly from: Cid
  readonly to: Cid
}

const prefix = 'j/v/l/'
/** Names the pins for which the stored links were complete when the peer last stopped. */
const stampKey = key('j/v/s')
const batchMax = 1_000
/** Links that one run of the worker deletes. */
const prunedMax = 50_000

export class VersionLinks {
  readonly worker: Worker = {
    name: 'version links',
    intervalMs: 3_600_000,
    isDelayed: true,
    dutyCycle: 0.01,
    work: signal => this.#prune({ signal }),
    tearDown: () => this.#saveStamp()
  }
  readonly #parts: VersionLinksParts
  /** For each predecessor, the last pin of the pinning service, or of a customer, that has named it. */
  readonly #lastReplacements = new Recent<Cid, Cid>(batchMax)
  /** Whether every link of the applied pins is stored, or is being written. */
  #isComplete = false
  /** `undefined` once a snapshot has replaced the pins. */
  #stampAtStart: Uint8Array | undefined
  /** Set when the subscriptions end. Consensus may still apply changes after that. */
  #stampAtEnd: Uint8Array | undefined
  #completing: Promise<void> | undefined
  /** Whether the store has any link, or gets one. Many clusters have none, and their unpins then need no range of the store. */
  #hasAny: Promise<boolean> | undefined
  /** Grows with each snapshot and each deletion of links. A read that overlaps with one is repeated. */
  #revision = 0
  #lastWrite: Promise<void> = Promise.resolve()
  /** The links that were added while the worker runs, which it must not delete. */
  #added: Set<string> | undefined
  #isRetained: (cid: Cid) => boolean = () => false

  constructor(parts: VersionLinksParts) {
    this.#parts = parts
  }

  /** Call it before consensus applies any change. */
  start(): Disposable {
    const { pinset } = this.#parts
    this.#isComplete = pinset.count === 0
    this.#stampAtStart = this.#stamp
    const subscriptions = new DisposableStack()
    subscriptions.use(pinset.onChange(changes => this.#add(changes.flatMap(change => this.#linksOfChange(change)))))
    subscriptions.use(
      pinset.onReplaced(() => {
        this.#isComplete = false
        this.#stampAtStart = undefined
        this.#revision++
      })
    )
    subscriptions.defer(() => void (this.#stampAtEnd = this.#stamp))
    return subscriptions
  }

  /** Keeps the links from the CIDs for which `isRetained` is true, as if this peer had copies of them. It has one caller. */
  retain(isRetained: (cid: Cid) => boolean): void {
    this.#isRetained = isRetained
  }

  /** Resolves once no link of the applied pins is missing. */
  async untilComplete({ signal }: Abortable): Promise<void> {
    while (!this.#isComplete) {
      this.#completing ??= this.#complete().finally(() => (this.#completing = undefined))
      await unlessAborted(this.#completing, signal)
    }
  }

  /** The nearest later versions of `cid` for which `accepts` is true. The search continues through the other versions. */
  async nearest(cid: Cid, accepts: (version: Cid) => Promise<boolean>, options: Abortable): Promise<readonly Cid[]> {
    for (;;) {
      const revision = this.#revision
      await this.untilComplete(options)
      this.#hasAny ??= this.#readAny()
      const hasAny = await this.#hasAny
      const found: Cid[] = []
      // The loop also visits the versions that it adds, each once, so a rollback to an earlier version ends it.
      const versions = new Set(hasAny ? [cid] : [])
      for (const version of versions) {
        options.signal?.throwIfAborted()
        if (version !== cid && (await accepts(version))) found.push(version)
        else for await (const { to } of this.#read(rangeFrom(version))) versions.add(to)
      }
      if (revision === this.#revision) return found
    }
  }

  /** Each CID that has a later version. */
  async *predecessors(options: Abortable): AsyncIterable<Cid> {
    await this.untilComplete(options)
    let last: Cid | undefined
    for await (const { from } of this.#read(prefixRange(prefix))) {
      options.signal?.throwIfAborted()
      if (from !== last) yield from
      last = from
    }
  }

  #linksOfChange(change: PinChange): readonly Link[] {
    const { cid, before, after } = change
    if (before?.pinUpdate === after?.pinUpdate) return []
    const links = [...linksOf(before), ...linksOf(after)]
    if (!after?.pinUpdate || !hasRequests(after)) return links
    // If the pinning service replaces a version that its holders lack, it names the predecessor of that version. The replaced version
    // may still have the only copy: at a former holder, or because it was completed a moment later.
    const replaced = this.#lastReplacements.get(after.pinUpdate)
    this.#lastReplacements.set(after.pinUpdate, cid)
    // A customer always names the version that it replaces. The other pin may be another customer's, whose copy it must not keep.
    if (replaced === undefined || customerOfUpdate(change, this.#parts.pinset.tokens) !== undefined) return links
    return [...links, { from: replaced, to: cid }]
  }

  #add(links: readonly Link[]): void {
    if (links.length > 0) this.#hasAny = Promise.resolve(true)
    for (const link of links) this.#added?.add(textOf(link))
    this.#write(links.map(link => ({ type: 'put', key: rowOf(link), value: nothing })))
  }

  #write(writes: readonly WriteOp[]): void {
    if (writes.length === 0) return
    this.#lastWrite = this.#parts.store.write(writes, { sync: false })
    // A store that cannot write stops the peer, and until then each read throws the error.
    this.#lastWrite.catch(() => {})
  }

  async *#read(range: Range): AsyncIterable<Link> {
    await this.#lastWrite
    for await (const [row] of this.#parts.store.rows(range, { keysOnly: true })) {
      const [from, to] = keyText(row, prefix.length).split(' ') as [Cid, Cid] // `rowOf` has made the row
      yield { from, to }
    }
  }

  /** Never rejects: after an error, each search reads the store itself. */
  #readAny(): Promise<boolean> {
    const first = this.#parts.store.rows(prefixRange(prefix), { keysOnly: true, limit: 1 })
    return Array.fromAsync(first).then(
      rows => rows.length > 0,
      () => true
    )
  }

  async #complete(): Promise<void> {
    const revision = this.#revision
    if (!(await this.#wasCompleteAtStart()))
      for await (const pins of batches(this.#presentAndRemovedPins(), batchMax)) {
        this.#parts.signal.throwIfAborted()
        this.#add(pins.flatMap(linksOf))
        await this.#lastWrite
      }
    this.#isComplete = revision === this.#revision
  }

  async *#presentAndRemovedPins(): AsyncIterable<Pin> {
    const { pinset } = this.#parts
    yield* pinset.list()
    for await (const row of pinset.trash.list()) yield pinOfRow(row)
  }

  get #stamp(): Uint8Array {
    const { index, hash } = this.#parts.pinset
    return Buffer.from(`${index} ${hash}`)
  }

  async #wasCompleteAtStart(): Promise<boolean> {
    const stored = await this.#parts.store.get(stampKey)
    return stored !== undefined && this.#stampAtStart !== undefined && isSameBytes(stored, this.#stampAtStart)
  }

  async #saveStamp(): Promise<void> {
    if (!this.#isComplete && !(await this.#wasCompleteAtStart())) return
    await this.#parts.store.write([{ type: 'put', key: stampKey, value: this.#stampAtEnd ?? this.#stamp }], { sync: false })
  }

  /** Deletes the links of versions that have neither a pin nor a copy here. The versions before and after those are linked directly first. */
  async #prune(options: Abortable): Promise<Pause | undefined> {
    const { pinset, isRecorded } = this.#parts
    const exists = async (cid: Cid): Promise<boolean> => this.#isRetained(cid) || (await pinset.get(cid)) !== undefined || isRecorded(cid)
    const obsolete: Link[] = []
    const added = new Set<string>()
    this.#added = added
    try {
      for await (const link of this.#read(prefixRange(prefix))) {
        options.signal?.throwIfAborted()
        if (!(await exists(link.from)) || !(await exists(link.to))) obsolete.push(link)
        if (obsolete.length === prunedMax) break
      }
      if (obsolete.length === 0) return undefined
      await this.untilComplete(options)
      // This is a second pass, because a version may have been removed after the first pass had read the link to it.
      for await (const { from, to } of this.#read(prefixRange(prefix))) {
        options.signal?.throwIfAborted()
        if ((await exists(to)) || !(await exists(from))) continue
        const later = await this.nearest(to, exists, options)
        this.#add(later.map(version => ({ from, to: version })))
      }
      this.#revision++
      this.#write(obsolete.filter(link => !added.has(textOf(link))).map(link => ({ type: 'delete', key: rowOf(link) })))
      return obsolete.length === prunedMax ? 0 : undefined
    } finally {
      this.#added = undefined
    }
  }
}

/** The prefix of the token that has made a pin a new version with this change. `undefined` for any other change or caller. */
export function customerOfUpdate({ before, after }: PinChange, { byName }: Pick<Tokens, 'byName'>): string | undefined {
  if (!after?.pinUpdate || after.pinUpdate === before?.pinUpdate) return undefined
  const newest = requestsBeyond(after, before).toSorted((one, other) => other.created - one.created)[0]
  const prefix = newest && byName.get(newest.user)?.prefix
  return prefix && newest.name.startsWith(prefix) ? prefix : undefined
}

function linksOf(pin: Pin | undefined): readonly Link[] {
  return pin?.pinUpdate ? [{ from: pin.pinUpdate, to: pin.cid }] : []
}

function textOf({ from, to }: Link): string {
  return `${from} ${to}`
}

function rowOf(link: Link): Uint8Array {
  return key(prefix, Buffer.from(textOf(link)))
}

/** The exclamation mark is the character after the space. */
function rangeFrom(cid: Cid): Range {
  return { gte: key(prefix, Buffer.from(`${cid} `)), lt: key(prefix, Buffer.from(`${cid}!`)) }
}
