/**
 * The followers of published lists, as they have reported. Each peer knows all of them: whoever gets a report passes it on when others ask
 * (`exchange.ts`). Nothing is on disk, because followers report again within minutes.
 *
 * A follower's word is not enough: his copies count while he can show random blocks of them.
 */
import { keyBytes } from '../published/messages.ts'

/** A follower of one list. Times are Unix milliseconds, by the clock of the peer that he called. */
export interface Follower {
  readonly ipns: string
  /** His public key, in hexadecimal digits. */
  readonly id: string
  /** Number of his last report that changed something. */
  readonly number: number
  readonly kuboId: string
  readonly space: number
  readonly room: number
  readonly heldHash: Uint8Array
  readonly whole: Uint8Array
  readonly coming: Uint8Array
  readonly reportedAt: number
  /** When he first reported. */
  readonly joinedAt: number
  /** When he last showed all blocks that he was asked for; 0: never. */
  readonly provenAt: number
  /** When he last could not. */
  readonly failedAt: number
}

/** What a peer has learnt, in order, so that others can ask for what is new. */
export interface Learnt {
  readonly follower: Follower
  readonly change: number
}

/** A follower who does not report for this long is forgotten, with his copies. */
export const forgottenMs = 3 * 86_400_000
const followersMax = 20_000
/** Of all reported pins together. */
const bytesMax = 256 << 20

export class Followers {
  readonly #nowMs: () => number
  readonly #settleMs: number
  readonly #startedAt: number
  readonly #known = new Map<string, Learnt>()
  #bytes = 0
  #change = 0

  /** @param options.settleMs the time in which all followers report */
  constructor({ nowMs, settleMs }: { readonly nowMs: () => number; readonly settleMs: number }) {
    this.#nowMs = nowMs
    this.#settleMs = settleMs
    this.#startedAt = nowMs()
  }

  /**
   * Whether this peer has started so lately that it may not know all followers of a list yet.
   *
   * @param createdAt when the list was first published, in Unix milliseconds
   */
  isSettling(createdAt: number): boolean {
    return createdAt < this.#startedAt && this.#nowMs() < this.#startedAt + this.#settleMs
  }

  /** Grows with every change. */
  get change(): number {
    return this.#change
  }

  get(ipns: string, id: string): Follower | undefined {
    return this.#known.get(`${ipns} ${id}`)?.follower
  }

  /** Those who have reported lately, and have not left. */
  *of(ipns: string): Iterable<Follower> {
    const oldest = this.#nowMs() - forgottenMs
    for (const { follower } of this.#known.values())
      if (follower.ipns === ipns && follower.reportedAt >= oldest && !hasLeft(follower)) yield follower
  }

  /** What was learnt after `change`, the oldest first. */
  since(change: number): readonly Learnt[] {
    return [...this.#known.values()].filter(learnt => learnt.change > change).sort((one, other) => one.change - other.change)
  }

  /** Takes what is newer than the present entry. @returns `false` if it is not, or if there is no room for another follower */
  learn(follower: Follower): boolean {
    const name = `${follower.ipns} ${follower.id}`
    const before = this.#known.get(name)?.follower
    if (before !== undefined && !isNewer(follower, before)) return false
    const bytes = this.#bytes + sizeOf(follower) - (before ? sizeOf(before) : 0)
    if (bytes > bytesMax || (before === undefined && this.#known.size >= followersMax)) {
      if (!this.#forgetOld()) return false
      return this.learn(follower)
    }
    this.#bytes = bytes
    // Behind all others, because it is the newest.
    this.#known.delete(name)
    this.#known.set(name, { follower, change: ++this.#change })
    return true
  }

  /** Forgets lists that are no longer published. */
  keepOnly(names: ReadonlySet<string>): void {
    for (const [name, { follower }] of this.#known) if (!names.has(follower.ipns)) this.#forget(name, follower)
  }

  /** Makes room: followers who are away for long, and those who have never shown a block. @returns whether there were any */
  #forgetOld(): boolean {
    const nowMs = this.#nowMs()
    const before = this.#known.size
    for (const [name, { follower }] of this.#known) {
      const isStranger = follower.provenAt === 0 && follower.reportedAt < nowMs - strangerMs
      if (follower.reportedAt < nowMs - forgottenMs || isStranger) this.#forget(name, follower)
    }
    return this.#known.size < before
  }

  #forget(name: string, follower: Follower): void {
    this.#known.delete(name)
    this.#bytes -= sizeOf(follower)
  }
}

const strangerMs = 600_000

/** A follower asks each minute. After this silence nobody knows whether his copies are still there. */
const silentMs = 3_600_000

/** Whether he has not reported for an hour. */
export function isSilent({ reportedAt }: Pick<Follower, 'reportedAt'>, nowMs: number): boolean {
  return reportedAt < nowMs - silentMs
}

/** Whether he has shown blocks, and has not failed since. */
export function isProven({ provenAt, failedAt }: Pick<Follower, 'provenAt' | 'failedAt'>): boolean {
  return provenAt > failedAt
}

/** Whether others should leave pins to him: not if he has failed, or has shown nothing for a day. */
export function isReckonedWith({ provenAt, failedAt, joinedAt, reportedAt }: Follower): boolean {
  return provenAt > failedAt || (failedAt === 0 && reportedAt - joinedAt < 86_400_000)
}

/** His last report stays known, so that no older one counts again. */
function hasLeft({ space, whole, coming }: Follower): boolean {
  return space === 0 && whole.length === 0 && coming.length === 0
}

function isNewer(one: Follower, other: Follower): boolean {
  if (one.number !== other.number) return one.number > other.number
  return one.reportedAt > other.reportedAt || one.provenAt > other.provenAt || one.failedAt > other.failedAt
}

function sizeOf({ whole, coming }: Pick<Follower, 'whole' | 'coming'>): number {
  return whole.length + coming.length + 100 * keyBytes
}
