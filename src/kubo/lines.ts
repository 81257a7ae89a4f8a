/** Splits a response of Kubo into lines. Only the incomplete line is buffered. */
import { GrowingBytes } from '../runtime/growing-bytes.ts'

/** Kubo's longest lines list the names of a folder, and fit into this length. */
const lineBytesMax = 16 << 20

/** Takes chunks and gives back lines without their line ends. */
export class LineSplitter {
  readonly #rest = new GrowingBytes()

  /** Removes and returns the bytes after the last line end. */
  takeRest(): Buffer {
    return this.#rest.take()
  }

  /** @throws SyntaxError if a line is longer than the limit */
  *split(chunk: Buffer): Generator<Buffer, void, undefined> {
    let from = 0
    for (let end = chunk.indexOf(10); end !== -1; end = chunk.indexOf(10, from)) {
      const tail = chunk.subarray(from, end)
      from = end + 1
      if (this.#rest.length === 0) yield tail
      else {
        this.#rest.add(tail)
        yield this.#rest.take()
      }
    }
    if (from < chunk.length) this.#rest.add(chunk.subarray(from))
    if (this.#rest.length > lineBytesMax) throw new SyntaxError('Kubo sends a line without end')
  }
}

/** Yields the lines of a stream, including a last one without a line end. It reads no faster than the lines are taken. */
export async function* byteLinesOf(stream: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void, undefined> {
  const splitter = new LineSplitter()
  for await (const chunk of stream) yield* splitter.split(chunk)
  const rest = splitter.takeRest()
  if (rest.length > 0) yield rest
}
