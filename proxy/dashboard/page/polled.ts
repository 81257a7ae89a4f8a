/** Keeps the data of a page current. Of readings that overlap only the latest counts, so an old answer never replaces a newer one. */
import { messageOf } from '../../../src/errors.ts'
import { sanitize } from '../../../src/status/format.ts'
import { asSentence } from './components.ts'
import { live } from './live.ts'
import { poll } from './page.ts'

type Read<Value> = (signal: AbortSignal) => Promise<Value>

interface PolledOptions<Value> {
  readonly intervalMs: number
  /** Whether to read at this interval. */
  readonly isDue: () => boolean
  readonly read: Read<Value>
  /** Gets the result before the page is drawn again; `undefined` if the reading has failed. */
  readonly onRead: (value: Value | undefined) => void
}

export interface Polled<Value> {
  /** Why the last reading has failed, as a sentence. It is empty after a success. */
  readonly failure: string
  /** Reads at once. @param read replaces the usual reading this one time */
  refresh(read?: Read<Value>): Promise<void>
  end(): void
}

export function polled<Value>({ intervalMs, isDue, read: usualRead, onRead }: PolledOptions<Value>): Polled<Value> {
  let failure = ''
  let reading: AbortController | undefined
  const refresh = async (read: Read<Value> = usualRead): Promise<void> => {
    reading?.abort(new Error('a newer reading has begun'))
    reading = new AbortController()
    const { signal } = reading
    const outcome = await read(signal).then(
      value => ({ value, failure: '' }),
      error => ({ value: undefined, failure: asSentence(sanitize(messageOf(error), 600)) })
    )
    if (signal.aborted) return
    failure = outcome.failure
    onRead(outcome.value)
    live.onChange()
  }
  const stopPolling = poll(intervalMs, async () => (isDue() ? refresh() : undefined))
  return {
    get failure() {
      return failure
    },
    refresh,
    end() {
      stopPolling()
      reading?.abort(new Error('another page is open'))
    }
  }
}
