/** The callbacks of one kind of event. They are called in the order in which they were added, and must not throw. */
export class Listeners<Arguments extends readonly unknown[] = []> {
  readonly #all = new Set<(...event: Arguments) => void>()

  /** Lets a sender skip the work of an event that nothing listens to. */
  get isEmpty(): boolean {
    return this.#all.size === 0
  }

  /** Calls `listener` until the result is disposed. */
  add(listener: (...event: Arguments) => void): Disposable {
    this.#all.add(listener)
    return { [Symbol.dispose]: () => this.#all.delete(listener) }
  }

  /** A listener that an earlier one adds or disposes does not get this event. */
  notify(...event: Arguments): void {
    for (const listener of [...this.#all]) if (this.#all.has(listener)) listener(...event)
  }
}
