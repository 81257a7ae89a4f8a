/** Merges several streams in the order in which items come. Reads at most one item ahead from each. */
export async function* merged<Key, T>(keys: readonly Key[], open: (key: Key) => AsyncGenerator<T, void, undefined>): AsyncIterable<T> {
  const streams = keys.map(open)
  const step = async (stream: AsyncGenerator<T, void, undefined>) => ({ stream, next: await stream.next() })
  const waiting = new Map(streams.map(stream => [stream, step(stream)]))
  try {
    while (waiting.size > 0) {
      const { stream, next } = await Promise.race(waiting.values())
      if (next.done) waiting.delete(stream)
      else {
        waiting.set(stream, step(stream))
        yield next.value
      }
    }
  } finally {
    for (const step of waiting.values()) step.catch(() => {})
    await Promise.allSettled(streams.map(stream => stream.return()))
  }
}
