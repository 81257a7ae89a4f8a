/** Merges several streams in the order in which their items come. */
import { Wakeup } from './worker.ts'

type Stream<T> = AsyncGenerator<T, void, undefined>

/**
 * Reads at most one item ahead from each stream. It does not use `Promise.race`, with which a slow stream would keep the items of all others in memory.
 * @param options.awaitsEnd whether a reader that leaves early waits until all streams have ended
 */
export async function* merged<Key, T>(keys: readonly Key[], open: (key: Key) => Stream<T>, { awaitsEnd = true } = {}): AsyncIterable<T> {
  const streams = keys.map(open)
  const ready: { readonly stream: Stream<T>; readonly next: Promise<IteratorResult<T, void>> }[] = []
  const wakeup = new Wakeup()
  const pull = (stream: Stream<T>): void => {
    const next = stream.next()
    const settle = (): void => {
      ready.push({ stream, next })
      wakeup.wake()
    }
    next.then(settle, settle)
  }
  streams.forEach(pull)
  try {
    for (let left = streams.length; left > 0;) {
      if (ready.length === 0) await wakeup.reset()
      for (const { stream, next } of ready.splice(0)) {
        const { done, value } = await next
        if (done) left--
        else {
          yield value
          pull(stream)
        }
      }
    }
  } finally {
    const ended = Promise.allSettled(streams.map(stream => stream.return()))
    if (awaitsEnd) await ended
  }
}
