/** Joins the texts of one tick of the event loop into one write, for example of a response. */
export class TextBatcher {
  readonly #write: (chunk: string) => void
  #pending = ''
  #isScheduled = false

  constructor(write: (chunk: string) => void) {
    this.#write = write
  }

  /** The text is written after this tick at the latest. @returns the number of characters that wait */
  add(text: string): number {
    this.#pending += text
    if (this.#isScheduled) return this.#pending.length
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.flush()
    })
    return this.#pending.length
  }

  flush(): void {
    if (this.#pending !== '') this.#write(this.#pending)
    this.#pending = ''
  }
}
