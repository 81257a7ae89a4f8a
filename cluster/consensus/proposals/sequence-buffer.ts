/**
 * Values by ascending sequence number, of which the oldest are usually removed first.
 *
 * Not a Map: with constant deletions V8 rehashes its table again and again, and each table refers to the next, for iterators. Once one
 * table is in the old generation, everything that is ever put into the map stays in memory until a full collection.
 */
export class SequenceBuffer<V extends NonNullable<unknown>> {
  readonly #values: (V | undefined)[] = []
  /** Number of the first element of the array. */
  #from = 1
  /** Elements at the beginning of the array that were taken. */
  #removed = 0
  #size = 0

  get size(): number {
    return this.#size
  }

  /** The number that the next value will get. */
  get next(): number {
    return this.#from + this.#values.length
  }

  /** The lowest number that has a value; {@link next} if there is none. */
  get first(): number {
    return this.#from + this.#removed
  }

  /** @returns the number of the value: 1, 2, 3, … */
  add(value: V): number {
    this.#size++
    return this.#from + this.#values.push(value) - 1
  }

  get(number: number): V | undefined {
    return this.#values[number - this.#from]
  }

  /** Removes a value. @returns the value; `undefined` if it was removed already */
  take(number: number): V | undefined {
    const offset = number - this.#from
    const value = this.#values[offset]
    if (value === undefined) return undefined
    this.#values[offset] = undefined
    this.#size--
    while (this.#removed < this.#values.length && this.#values[this.#removed] === undefined) this.#removed++
    // Moving only when half of the array is unused keeps the amortized cost constant.
    if (this.#removed * 2 > this.#values.length) {
      this.#values.splice(0, this.#removed)
      this.#from += this.#removed
      this.#removed = 0
    }
    return value
  }

  /** All values in the order of their numbers. */
  all(): readonly V[] {
    return this.#values.filter(value => value !== undefined)
  }
}
