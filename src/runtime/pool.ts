/** The one worker pool: it calls a function for each item of a list, with a limit on the calls that run at once. */

interface PoolOptions {
  /** The default, 4, suits the calls of a client to one peer. */
  readonly concurrency?: number
  /**
   * What becomes of the remaining items once a call has failed. A worker whose call has failed takes no more items in any case.
   * - `drop`, the default: they are not begun, and the error is thrown at once.
   * - `detach`: the other workers go on with them, but the error is thrown at once.
   * - `await`: the other workers go on with them, and the error is thrown when all have ended.
   */
  readonly afterError?: 'drop' | 'detach' | 'await'
}

/** Begins the items in their order. Running calls are never aborted: for that, `work` must use a signal of its own. */
export async function inParallel<Item>(
  items: readonly Item[],
  work: (item: Item, index: number) => Promise<unknown>,
  { concurrency = 4, afterError = 'drop' }: PoolOptions = {}
): Promise<void> {
  const waiting = items.entries()
  let isDropped = false
  const takeItems = async (): Promise<void> => {
    try {
      for (const [index, item] of waiting) {
        if (isDropped) return
        await work(item, index)
      }
    } catch (error) {
      isDropped = afterError === 'drop'
      throw error
    }
  }
  const workers = Array.from({ length: Math.min(concurrency, items.length) }, takeItems)
  if (afterError === 'await') await Promise.allSettled(workers)
  await Promise.all(workers)
}
