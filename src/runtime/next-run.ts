/** Runs a job for many callers, one run at a time. Callers share the run that has not begun, so no result is older than its call. */
export class NextRun<Result, Item = never> {
  readonly #run: (items: readonly Item[]) => Promise<Result>
  /** This resolves when the last run that was planned has ended. The callers of that run get its error. */
  #idle: Promise<unknown> = Promise.resolve()
  #next: { readonly items: Item[]; readonly result: Promise<Result> } | undefined

  /** @param run gets the items of all its callers */
  constructor(run: (items: readonly Item[]) => Promise<Result>) {
    this.#run = run
  }

  join(items: readonly Item[] = []): Promise<Result> {
    if (this.#next === undefined) {
      const all: Item[] = []
      const result = this.#idle.then(() => {
        this.#next = undefined
        return this.#run(all)
      })
      this.#next = { items: all, result }
      this.#idle = result.catch(() => {})
    }
    for (const item of items) this.#next.items.push(item)
    return this.#next.result
  }
}
