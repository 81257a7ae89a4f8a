/** The newest entries of the log in memory, up to a limit, so that replication seldom reads from disk. */
import type { Entry } from './types.ts'

/** Fills the slots of evicted entries until the array is shortened. Shifting a long array for each entry would copy it every time. */
const evicted: Entry = { index: 0, term: 0, type: 'empty' }

export class Tail {
  readonly #bytesMax: number
  /** Contiguous from position `#head` on. */
  #entries: Entry[] = []
  #head = 0
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  push(entry: Entry): void {
    this.#entries.push(entry)
    this.#bytes += memoryOf(entry)
  }

  get(index: number): Entry | undefined {
    const first = this.#entries[this.#head]
    return first === undefined || index < first.index ? undefined : this.#entries[this.#head + index - first.index]
  }

  /** Entries from `from` to `to`, both included; empty if `from` is not in memory. */
  slice(from: number, to: number): readonly Entry[] {
    const first = this.#entries[this.#head]
    if (first === undefined || from < first.index) return []
    const offset = this.#head - first.index
    return this.#entries.slice(offset + from, offset + to + 1)
  }

  /** Entries from `from` on that fit into `bytesMax`, at least one if `from` is in memory. */
  page(from: number, bytesMax: number): readonly Entry[] {
    let to = from
    let bytes = 0
    for (let entry = this.get(to); entry !== undefined; entry = this.get(++to)) {
      bytes += entryBytes(entry)
      if (bytes > bytesMax && to > from) break
    }
    return this.slice(from, to - 1)
  }

  truncateFrom(index: number): void {
    for (let last = this.#entries.at(-1); last !== undefined && last !== evicted && last.index >= index; last = this.#entries.at(-1)) {
      this.#entries.pop()
      this.#bytes -= memoryOf(last)
    }
  }

  clear(): void {
    this.#entries = []
    this.#head = this.#bytes = 0
  }

  /** Evicts the oldest entries until the limit is met. Entries after `durable` stay, because they exist nowhere else. */
  evict(durable: number): void {
    while (this.#bytes > this.#bytesMax) {
      const oldest = this.#entries[this.#head]
      if (oldest === undefined || oldest.index > durable) break
      this.#bytes -= memoryOf(oldest)
      this.#entries[this.#head++] = evicted
    }
    // Copying only when half of the array is unused keeps the amortized cost constant.
    if (this.#head * 2 > this.#entries.length) {
      this.#entries = this.#entries.slice(this.#head)
      this.#head = 0
    }
  }
}

/** Bytes that an entry counts for in the limits on sending: its data, and a little for the rest. */
export function entryBytes(entry: Entry): number {
  return 32 + (entry.type === 'normal' ? entry.data.length : entry.type === 'configuration' ? 256 * entry.configuration.members.length : 0)
}

/** Estimated memory of an entry: its data, its encoded form, and the overhead of an object and two buffers. */
function memoryOf(entry: Entry): number {
  return 600 + 2 * entryBytes(entry)
}
