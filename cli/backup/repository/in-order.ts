/** Runs up to `concurrency` calls of `work` ahead of the reader, and yields their results in order. None runs on after the loop has ended. */
export async function* inOrder<T, R>(items: Iterable<T>, concurrency: number, work: (item: T) => Promise<R>): AsyncGenerator<R> {
  const running: Promise<R>[] = []
  try {
    for (const item of items) {
      const result = work(item)
      // It is awaited in its turn.
      result.catch(() => {})
      if (running.push(result) >= concurrency) yield await (running.shift() as Promise<R>) // not empty
    }
    for (let result = running.shift(); result !== undefined; result = running.shift()) yield await result
  } finally {
    await Promise.allSettled(running)
  }
}
