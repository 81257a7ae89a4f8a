/**
 * Counts the old versions that Kubos keep for unfinished new versions (`tracker/versions`) towards the quota of their former owners.
 *
 * A row on disk says only which owner has replaced which CID by which. The size of the old one, and whether it still waits, are asked of
 * the members' Kubos, because the size that a root states may be false, and a measured size outlasts its blocks. The rows are local, not
 * agreed. An owner never pays for the versions that others have made of the same CID.
 */

import { ownRequests, requestsOf } from '../../../src/pin-requests.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { Counts } from '../../../src/runtime/counts.ts'
import { type Abortable, deadline, type Tasks } from '../../../src/runtime/lifetime.ts'
import { Mutexes } from '../../../src/runtime/mutexes.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import type { Cid, PeerId, Pin, PinMode } from '../../../src/types.ts'
import { findMax } from '../../copies/endpoints.ts'
import type { KnownPeer } from '../../copies/enough-copies.ts'
import type { HeldContent } from '../../copies/holder-sizes.ts'
import type { CopyVerifier } from '../../copies/verify.ts'
import type { KuboPin } from '../../kubo/kubo-pin.ts'
import type { Owners } from '../../pins/owners.ts'
import type { PinChange } from '../../state/draft.ts'
import { requestsBeyond } from '../../state/indexes/request-rows.ts'
import { nothing } from '../../state/pin-rows.ts'
import type { Pinset } from '../../state/pinset.ts'
import { key, prefixRange } from '../../state/store/keys.ts'
import type { Store, WriteOp } from '../../state/store/store.ts'
import { customerOfUpdate, type Link, type VersionLinks } from '../../tracker/versions/version-links.ts'

export interface KeptVersionsParts {
  readonly pinset: Pick<Pinset, 'get' | 'tokens' | 'onChange'>
  readonly store: Pick<Store, 'rows' | 'write'>
  readonly links: Pick<VersionLinks, 'nearest' | 'retain'>
  readonly owners: Pick<Owners, 'prefixesOf'>
  readonly members: () => readonly Pick<KnownPeer, 'id' | 'isAlive'>[]
  readonly verifier: Pick<CopyVerifier, 'find'>
  /** The measured bytes of copies on the peers in their `allocations`; `null` where none of those has measured them yet. */
  readonly measure: (copies: readonly HeldContent[], options: Abortable) => Promise<readonly (number | null)[]>
  readonly tasks: Pick<Tasks, 'run'>
}

/** A removed pin of an owner whose copy stays. */
export interface KeptVersion {
  readonly bytes: number
  /** The agreed new versions that no Kubo has yet. There is at least one. */
  readonly awaited: readonly Cid[]
}

interface OldVersion {
  readonly cid: Cid
  /** The new versions that the owner has made of it. */
  readonly next: Set<Cid>
  /** What the Kubos had of it at the last question; `null` if they must be asked. */
  bytes: number | null
}

/** The old versions of one prefix. */
interface Account {
  readonly prefix: string
  readonly versions: Map<Cid, OldVersion>
  /** The CIDs that have lost a request under the prefix, and have not been checked for new versions yet. */
  readonly removed: Set<Cid>
}

/** An old version, the new ones that it had when its review began, and the pins to which those lead. */
interface Review {
  readonly version: OldVersion
  readonly next: readonly Cid[]
  readonly successors: readonly Pin[]
}

const rowPrefix = 'j/v/o/'
/** Time limit for one question to the members, for which a pin may be waiting. */
const askMs = 1_000

export class KeptVersions {
  readonly worker: Worker = { name: 'kept versions', intervalMs: 600_000, dutyCycle: 0.01, work: signal => this.#prune({ signal }) }
  readonly #parts: KeptVersionsParts
  readonly #accounts = new Map<string, Account>()
  /** The number of rows that name each CID, as the old or as the new version. */
  readonly #rowCounts = new Counts<Cid>()
  readonly #locks = new Mutexes<string>()

  constructor(parts: KeptVersionsParts) {
    this.#parts = parts
  }

  /** Reads the rows, and subscribes to the pinset until the result is disposed of. Call it before anything is applied. */
  async start(): Promise<Disposable> {
    const { pinset, store, links } = this.#parts
    for await (const [row] of store.rows(prefixRange(rowPrefix), { keysOnly: true })) {
      const text = Buffer.from(row.subarray(rowPrefix.length)).toString()
      const [from, to, ...prefixWords] = text.split(' ') as [Cid, Cid, ...string[]] // `rowOf` has made the row
      this.#remember(this.#accountOf(prefixWords.join(' ')), { from, to })
    }
    // A peer that has no copy of an old version would otherwise forget its links.
    links.retain(cid => this.#rowCounts.has(cid))
    return pinset.onChange(changes => this.#note(changes))
  }

  /** Whether `cid` is an old version of the owner of `prefix`, and waits for a new version that this owner has made. */
  async isWaiting(prefix: string, cid: Cid, options: Abortable): Promise<boolean> {
    const account = this.#accounts.get(prefix)
    if (account === undefined || !(account.versions.has(cid) || account.removed.has(cid))) return false
    using _lock = await this.#locks.lock(prefix, options)
    await this.#checkRemoved(account, options)
    const version = account.versions.get(cid)
    return version !== undefined && (await this.#review(account, [version], options)).length > 0
  }

  /** An upper bound for the bytes of {@link of}. It asks the members only about versions that have changed. */
  async bytesMaxOf(prefix: string, options: Abortable): Promise<number> {
    const account = this.#accounts.get(prefix)
    if (account === undefined) return 0
    using _lock = await this.#locks.lock(prefix, options)
    await this.#checkRemoved(account, options)
    const unknown = [...account.versions.values()].filter(({ bytes }) => bytes === null)
    await this.#measure(unknown, options)
    return account.versions.values().reduce((sum, { bytes }) => sum + (bytes ?? 0), 0)
  }

  /** The old versions that are kept for `prefix` now. The rows of those that no longer wait are deleted. */
  async of(prefix: string, options: Abortable): Promise<readonly KeptVersion[]> {
    const account = this.#accounts.get(prefix)
    if (account === undefined) return []
    using _lock = await this.#locks.lock(prefix, options)
    await this.#checkRemoved(account, options)
    const kept: KeptVersion[] = []
    for await (const page of batches([...account.versions.values()], findMax)) kept.push(...(await this.#review(account, page, options)))
    return kept
  }

  #note(changes: readonly PinChange[]): void {
    const { pinset, owners, tasks } = this.#parts
    if (pinset.tokens.byName.size === 0) return
    const toCheck = new Set<Account>()
    for (const change of changes) {
      const customer = customerOfUpdate(change, pinset.tokens)
      const from = change.after?.pinUpdate
      // The customer may remove its new version first, while another owner's request keeps that and the link to it.
      if (customer !== undefined && from)
        for (const prefix of owners.prefixesOf(customer)) this.#add(this.#accountOf(prefix), { from, to: change.cid })
      for (const prefix of removedNames(change).flatMap(name => owners.prefixesOf(name))) {
        const account = this.#accountOf(prefix)
        if (account.removed.size === 0) toCheck.add(account)
        account.removed.add(change.cid)
      }
    }
    for (const account of toCheck)
      tasks.run('removed versions', async signal => {
        using _lock = await this.#locks.lock(account.prefix, { signal })
        await this.#checkRemoved(account, { signal })
      })
  }

  /** Adds the removed pins of which the owner has a new version, such as one that an operator has made for it. */
  async #checkRemoved(account: Account, options: Abortable): Promise<void> {
    const { prefix, versions, removed } = account
    for (const from of removed) {
      const successors = this.#isOfOtherCustomer(prefix, from) ? [] : await this.#successorsOf(from, options)
      for (const pin of successors) if (isOwn(pin, prefix)) this.#add(account, { from, to: pin.cid })
      const known = versions.get(from)
      if (known) known.bytes = null
      removed.delete(from)
    }
  }

  /** Whether `cid` is the old version of a prefix that does not overlap with `prefix`, as that of its reseller would. */
  #isOfOtherCustomer(prefix: string, cid: Cid): boolean {
    const overlaps = (other: string): boolean => other.startsWith(prefix) || prefix.startsWith(other)
    return this.#rowCounts.has(cid) && this.#accounts.values().some(other => other.versions.has(cid) && !overlaps(other.prefix))
  }

  async #review(account: Account, versions: readonly OldVersion[], options: Abortable): Promise<readonly KeptVersion[]> {
    const reviews: Review[] = []
    for (const version of versions) {
      const next = [...version.next]
      const successors = await Promise.all(next.map(cid => this.#agreedFrom(cid, options)))
      reviews.push({ version, next, successors: successors.flat().filter(({ cid }) => cid !== version.cid) })
    }
    const allSuccessors = reviews.flatMap(({ successors }) => successors)
    const { peersByCid: complete } = await this.#find(allSuccessors, options)
    const awaitedOf = ({ successors }: Review): readonly Cid[] => successors.flatMap(({ cid }) => (complete.has(cid) ? [] : [cid]))
    const open: Review[] = []
    for (const review of reviews) {
      if (review.successors.length > 0 && awaitedOf(review).length === 0) this.#delete(account, review)
      else if (!isOwn(await this.#parts.pinset.get(review.version.cid), account.prefix)) open.push(review)
    }
    const unowned = open.map(({ version }) => version)
    await this.#measure(unowned, options)
    // While there is a copy, a removed new version may be restored, and the copy then waits for it again.
    for (const review of open) if (review.successors.length === 0 && review.version.bytes === 0) this.#delete(account, review)
    return open.flatMap(review =>
      review.successors.length === 0 ? [] : [{ bytes: review.version.bytes ?? 0, awaited: awaitedOf(review) }]
    )
  }

  /** The pin of `cid`, or else those of its nearest later versions. */
  async #agreedFrom(cid: Cid, options: Abortable): Promise<readonly Pin[]> {
    const pin = await this.#parts.pinset.get(cid)
    return pin === undefined ? this.#successorsOf(cid, options) : [pin]
  }

  async #successorsOf(cid: Cid, options: Abortable): Promise<readonly Pin[]> {
    const { pinset, links } = this.#parts
    const nearest = await links.nearest(cid, async version => (await pinset.get(version)) !== undefined, options)
    return (await Promise.all(nearest.map(version => pinset.get(version)))).flatMap(pin => pin ?? [])
  }

  /** Notes the bytes that the Kubos have of `versions`. Without an answer, the last figure stays. */
  async #measure(versions: readonly OldVersion[], { signal }: Abortable): Promise<void> {
    let absent = versions
    let haveAllAnswered = true
    for (const mode of ['recursive', 'direct'] satisfies PinMode[]) {
      const pins = absent.map(({ cid }) => ({ cid, mode }))
      const { peersByCid, isComplete } = await this.#find(pins, { signal })
      const present = absent.filter(({ cid }) => peersByCid.has(cid))
      for await (const page of batches(present, findMax)) {
        const copies = page.map(({ cid }): HeldContent => ({ cid, mode, type: 'pin', allocations: peersByCid.get(cid) ?? [] }))
        const sizes = await this.#parts.measure(copies, { signal: deadline(askMs, signal) }).catch(() => signal?.throwIfAborted())
        for (const [at, version] of page.entries()) version.bytes = sizes?.[at] ?? (version.bytes || null)
      }
      absent = absent.filter(({ cid }) => !peersByCid.has(cid))
      haveAllAnswered &&= isComplete
    }
    for (const version of absent) version.bytes = haveAllAnswered ? 0 : (version.bytes ?? 0)
  }

  /** The members whose Kubos have each of `pins`. `isComplete`: all members have answered. */
  async #find(
    pins: readonly KuboPin[],
    { signal }: Abortable
  ): Promise<{ readonly peersByCid: ReadonlyMap<Cid, readonly PeerId[]>; readonly isComplete: boolean }> {
    const { members, verifier } = this.#parts
    const peersByCid = new Map<Cid, readonly PeerId[]>()
    let isComplete = true
    for await (const page of batches(pins, findMax)) {
      const asked = page.map(({ cid, mode }) => ({ cid, mode }))
      const ask = (peer: PeerId) => verifier.find(peer, asked, { signal: deadline(askMs, signal) }).catch(() => signal?.throwIfAborted())
      const answers = await Promise.all(members().map(async ({ id, isAlive }) => ({ id, findings: isAlive ? await ask(id) : undefined })))
      isComplete &&= answers.every(({ findings }) => findings !== undefined)
      for (const [at, { cid }] of page.entries()) {
        const peers = answers.flatMap(({ id, findings }) => (findings && findings[at] !== 'no' ? [id] : []))
        if (peers.length > 0) peersByCid.set(cid, peers)
      }
    }
    return { peersByCid, isComplete }
  }

  async #prune(options: Abortable): Promise<void> {
    for (const prefix of [...this.#accounts.keys()]) await this.of(prefix, options)
  }

  #accountOf(prefix: string): Account {
    return this.#accounts.getOrInsertComputed(prefix, () => ({ prefix, versions: new Map(), removed: new Set() }))
  }

  #remember({ versions }: Account, link: Link): void {
    const version = versions.getOrInsertComputed(link.from, () => ({ cid: link.from, next: new Set(), bytes: null }))
    if (!version.next.has(link.to)) this.#countRow(link, 1)
    version.next.add(link.to)
  }

  #add(account: Account, link: Link): void {
    this.#remember(account, link)
    this.#write({ type: 'put', key: rowOf(account, link), value: nothing })
  }

  /** A new version that was made during the review keeps its row. */
  #delete(account: Account, { version, next }: Review): void {
    for (const to of next) {
      const link = { from: version.cid, to }
      version.next.delete(to)
      this.#countRow(link, -1)
      this.#write({ type: 'delete', key: rowOf(account, link) })
    }
    if (version.next.size === 0) account.versions.delete(version.cid)
  }

  #countRow({ from, to }: Link, sign: 1 | -1): void {
    for (const cid of [from, to]) this.#rowCounts.add(cid, sign)
  }

  #write(write: WriteOp): void {
    // A store that cannot write stops the peer.
    this.#parts.store.write([write], { sync: false }).catch(() => {})
  }
}

/** The names of the requests that a change may have removed. */
function removedNames({ before, after }: PinChange): readonly string[] {
  if (before === undefined) return []
  const names = requestsBeyond(before, after).map(({ name }) => name)
  return before.name === after?.name ? names : [before.name, ...names]
}

function isOwn(pin: Pin | undefined, prefix: string): boolean {
  return pin !== undefined && ownRequests(requestsOf(pin), prefix).length > 0
}

function rowOf({ prefix }: Account, { from, to }: Link): Uint8Array {
  return key(rowPrefix, Buffer.from(`${from} ${to} ${prefix}`))
}
