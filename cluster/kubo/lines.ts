/** Reads JSON documents, one on each line. */

/** Kubo sends no longer lines. */
const lineMax = 4 << 20

/** Splits text that arrives in pieces into documents. */
export class LineSplitter {
  #rest = ''

  /** @returns the documents that `piece` completes @throws SyntaxError */
  push(piece: string): readonly unknown[] {
    const parts = (this.#rest + piece).split('\n')
    this.#rest = parts.pop() ?? ''
    if (this.#rest.length > lineMax) throw new SyntaxError('a line without an end')
    return parts.filter(part => part !== '').map(part => JSON.parse(part))
  }

  /** @returns the last document, if no line break ended it @throws SyntaxError */
  end(): readonly unknown[] {
    return this.#rest.trim() === '' ? [] : [JSON.parse(this.#rest)]
  }
}

/** Reads the documents of a byte stream. */
export async function* lines(body: AsyncIterable<Buffer>): AsyncIterable<unknown> {
  const decoder = new TextDecoder()
  const splitter = new LineSplitter()
  for await (const chunk of body) yield* splitter.push(decoder.decode(chunk, { stream: true }))
  yield* splitter.end()
}
