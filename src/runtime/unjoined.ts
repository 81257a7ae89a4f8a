/** Reads a stream of Node without copying. Its own iterator joins the chunks that wait into a new buffer, which doubles the garbage. */
import type { Readable } from 'node:stream'

const waitingBytesMax = 1 << 20

/** Yields the chunks that have arrived since the last time, with backpressure. The stream is destroyed if the reader stops early. */
export async function* unjoined(stream: Readable): AsyncGenerator<readonly Buffer[], void, undefined> {
  const waiting: Buffer[] = []
  let waitingBytes = 0
  let wake = () => {}
  const onEvent = () => wake()
  stream.on('end', onEvent).on('error', onEvent).on('close', onEvent)
  stream.on('data', (chunk: Buffer) => {
    waiting.push(chunk)
    if ((waitingBytes += chunk.length) >= waitingBytesMax) stream.pause()
    wake()
  })
  try {
    for (;;) {
      if (waiting.length > 0) {
        waitingBytes = 0
        stream.resume()
        yield waiting.splice(0)
      } else if (stream.readableEnded) return
      else if (stream.destroyed) throw stream.errored ?? new Error('the stream was closed before its end')
      else await new Promise<void>(resolve => (wake = resolve))
    }
  } finally {
    if (!stream.readableEnded) stream.destroy()
  }
}
