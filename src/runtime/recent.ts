/**
 * A bounded cache of the latest entries: at most `max`, and at least half as many. Reading does not refresh an entry.
 *
 * It has two maps, and drops the older one as a whole. Deleting single entries from one large map would make V8 copy it again and again.
 */
export class Recent<K, V extends NonNullable<unknown> | null> {
  readonly #half: number
  #young = new Map<K, V>()
  /** May contain older values of keys in the young map. */
  #old = new Map<K, V>()
  /** By how much the weights of the young entries exceed their number. */
  #extraWeight = 0

  /** @param max 2 or more */
  constructor(max: number) {
    this.#half = Math.floor(max / 2)
  }

  get(key: K): V | undefined {
    const young = this.#young.get(key)
    return young === undefined ? this.#old.get(key) : young
  }

  /** @param weight how many entries this one counts as; far less than `max` */
  set(key: K, value: V, weight = 1): void {
    if (this.#young.size + this.#extraWeight >= this.#half && (weight > 1 || !this.#young.has(key))) {
      this.#old = this.#young
      this.#young = new Map()
      this.#extraWeight = 0
    }
    this.#extraWeight += weight - 1
    this.#young.set(key, value)
  }

  *values(): Iterable<V> {
    for (const [key, value] of this.#old) if (!this.#young.has(key)) yield value
    yield* this.#young.values()
  }

  delete(key: K): void {
    this.#young.delete(key)
    this.#old.delete(key)
  }
}
