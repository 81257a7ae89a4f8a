/** Callbacks by key. A change costs nothing for the watchers of other keys. */
export class Watchers<K> {
  readonly #byKey = new Map<K, Set<() => void>>()

  /** Disposing the result unsubscribes, also from within a callback. */
  watch(key: K, watcher: () => void): Disposable {
    const watchers = this.#byKey.getOrInsertComputed(key, () => new Set())
    watchers.add(watcher)
    return {
      [Symbol.dispose]: () => {
        watchers.delete(watcher)
        if (watchers.size === 0 && this.#byKey.get(key) === watchers) this.#byKey.delete(key)
      }
    }
  }

  has(key: K): boolean {
    return this.#byKey.has(key)
  }

  notifyAll(): void {
    for (const key of [...this.#byKey.keys()]) this.notify(key)
  }

  /** Calls the watchers of `key`. They must not throw. */
  notify(key: K): void {
    for (const watcher of this.#byKey.get(key) ?? []) watcher()
  }
}
