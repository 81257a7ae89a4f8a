/**
 * The followers of published lists, from their reports. Each peer knows all of them, through `follower-sync.ts`. Nothing is persisted,
 * because followers report again within minutes.
 *
 * A follower's claim is not enough: its copies count only while it passes challenges for random blocks.
 */
import { z } from 'zod'
import { bytes, type Decoded, tuple } from '../../../net/endpoint.ts'
import { keyBytes } from '../format/messages.ts'

/** A follower of one list; see `Report`. Times are Unix milliseconds, by the clock of the peer that it called. */
export type Follower = Decoded<typeof followerShape>

const amount = z.number().nonnegative()
/** Members send a follower to each other as a list, so the order of these fields is fixed. */
export const followerShape = tuple({
  ipns: z.string(),
  /** Its public key, in hex. */
  id: z.string(),
  /** Number of its last report that changed something. */
  number: amount,
  kuboId: z.string(),
  space: amount,
  headroom: amount,
  heldHash: bytes,
  complete: bytes,
  fetching: bytes,
  reportedAt: amount,
  /** When it first reported. */
  joinedAt: amount,
  /** When it last passed a challenge; 0: never. */
  provenAt: amount,
  /** When it last failed a challenge. */
  failedAt: amount
})

/** A follower with the number of its last change, so that other members can ask for what is new. */
export interface Entry {
  readonly follower: Follower
  readonly change: number
}

/** A follower that does not report for this long is forgotten, with its copies. */
const forgottenMs = 3 * 86_400_000
const followersMax = 20_000
/** Memory for the reported pins of all followers. */
const bytesMax = 256 << 20

export class Followers {
  readonly #nowMs: () => number
  readonly #settleMs: number
  readonly #startedAt: number
  readonly #entries = new Map<string, Entry>()
  #bytes = 0
  #change = 0

  /** @param options.settleMs the time in which all followers report */
  constructor({ nowMs, settleMs }: { readonly nowMs: () => number; readonly settleMs: number }) {
    this.#nowMs = nowMs
    this.#settleMs = settleMs
    this.#startedAt = nowMs()
  }

  /**
   * Whether this peer started so recently that it may not know all followers of a list yet.
   *
   * @param createdAt when the list was first published, in Unix milliseconds
   */
  isSettling(createdAt: number): boolean {
    return createdAt < this.#startedAt && this.#nowMs() < this.#startedAt + this.#settleMs
  }

  /** Incremented by every change. */
  get change(): number {
    return this.#change
  }

  get(ipns: string, id: string): Follower | undefined {
    return this.#entries.get(`${ipns} ${id}`)?.follower
  }

  /** The followers that have reported recently, and have not left. */
  *of(ipns: string): Iterable<Follower> {
    const oldest = this.#nowMs() - forgottenMs
    for (const { follower } of this.#entries.values())
      if (follower.ipns === ipns && follower.reportedAt >= oldest && !hasLeft(follower)) yield follower
  }

  /** The entries that changed after `change`, oldest first. */
  since(change: number): readonly Entry[] {
    return [...this.#entries.values()].filter(entry => entry.change > change).sort((one, other) => one.change - other.change)
  }

  /** Stores the entry if it is newer than the current one. @returns `false` if it is not, or if the table is full */
  learn(follower: Follower): boolean {
    const name = `${follower.ipns} ${follower.id}`
    const before = this.#entries.get(name)?.follower
    if (before !== undefined && !isNewer(follower, before)) return false
    const bytes = this.#bytes + sizeOf(follower) - (before ? sizeOf(before) : 0)
    if (bytes > bytesMax || (before === undefined && this.#entries.size >= followersMax)) {
      if (!this.#evict()) return false
      return this.learn(follower)
    }
    this.#bytes = bytes
    // The entry moves to the end of the map, because it is the newest.
    this.#entries.delete(name)
    this.#entries.set(name, { follower, change: ++this.#change })
    return true
  }

  /** Forgets lists that are no longer published. */
  keepOnly(names: ReadonlySet<string>): void {
    for (const [name, { follower }] of this.#entries) if (!names.has(follower.ipns)) this.#forget(name, follower)
  }

  /** Evicts followers that are long gone, and idle ones that never passed a challenge. @returns whether there were any */
  #evict(): boolean {
    const nowMs = this.#nowMs()
    const before = this.#entries.size
    for (const [name, { follower }] of this.#entries) {
      const isUnproven = follower.provenAt === 0 && follower.reportedAt < nowMs - unprovenMs
      if (follower.reportedAt < nowMs - forgottenMs || isUnproven) this.#forget(name, follower)
    }
    return this.#entries.size < before
  }

  #forget(name: string, follower: Follower): void {
    this.#entries.delete(name)
    this.#bytes -= sizeOf(follower)
  }
}

const unprovenMs = 600_000

/** A follower reports every minute. After this long without a report, its copies may be gone. */
const silentMs = 3_600_000

/** Whether it has not reported for an hour. */
export function isSilent({ reportedAt }: Pick<Follower, 'reportedAt'>, nowMs: number): boolean {
  return reportedAt < nowMs - silentMs
}

/** Whether it has passed a challenge, and has not failed one since. */
export function isProven({ provenAt, failedAt }: Pick<Follower, 'provenAt' | 'failedAt'>): boolean {
  return provenAt > failedAt
}

/** Whether other followers should rely on its copies: not if it has failed a challenge, or passed none on its first day. */
export function isReliable({ provenAt, failedAt, joinedAt, reportedAt }: Follower): boolean {
  return provenAt > failedAt || (failedAt === 0 && reportedAt - joinedAt < 86_400_000)
}

/** Whether a follower has left. Its last report stays in the table, so that no older one can be replayed. */
function hasLeft({ space, complete, fetching }: Follower): boolean {
  return space === 0 && complete.length === 0 && fetching.length === 0
}

function isNewer(one: Follower, other: Follower): boolean {
  if (one.number !== other.number) return one.number > other.number
  return one.reportedAt > other.reportedAt || one.provenAt > other.provenAt || one.failedAt > other.failedAt
}

function sizeOf({ complete, fetching }: Pick<Follower, 'complete' | 'fetching'>): number {
  return complete.length + fetching.length + 100 * keyBytes
}
