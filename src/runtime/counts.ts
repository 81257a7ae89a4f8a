/** A count for each key. A key whose count returns to zero is removed, so the map holds only the keys that are in use. */
export class Counts<Key> extends Map<Key, number> {
  of(key: Key): number {
    return this.get(key) ?? 0
  }

  add(key: Key, amount: number): void {
    const count = this.of(key) + amount
    if (count === 0) this.delete(key)
    else this.set(key, count)
  }

  /** Adds one until the result is disposed of. */
  hold(key: Key): Disposable {
    this.add(key, 1)
    return { [Symbol.dispose]: () => this.add(key, -1) }
  }
}
