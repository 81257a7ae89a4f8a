/** Groups items into arrays of `size`. The last may be shorter, and none is empty. A function gives a size that changes meanwhile. */
export async function* batches<T>(
  items: AsyncIterable<T> | Iterable<T>,
  size: number | (() => number)
): AsyncGenerator<T[], void, undefined> {
  let batch: T[] = []
  for await (const item of items) {
    if (batch.push(item) < (typeof size === 'number' ? size : size())) continue
    yield batch
    batch = []
  }
  if (batch.length > 0) yield batch
}

/** Like {@link batches}, with a turn of the event loop between two of them: for work that would never wait otherwise. */
export async function* slices<T>(items: Iterable<T>, size: number): AsyncGenerator<T[], void, undefined> {
  let batch: T[] = []
  for (const item of items) {
    if (batch.length === size) {
      yield batch
      batch = []
      await new Promise(resolve => setImmediate(resolve))
    }
    batch.push(item)
  }
  if (batch.length > 0) yield batch
}
