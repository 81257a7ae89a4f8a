/** A bounded sample of a list whose length is unknown. It takes every `weight`th item, because the first pins are all of one codec. */
export class Sample<Item> {
  #items: Item[] = []
  #weight = 1
  #count = 0

  get items(): readonly Item[] {
    return this.#items
  }

  /** The number of items that each one of the sample stands for. */
  get weight(): number {
    return this.#weight
  }

  add(item: Item): void {
    if (this.#count++ % this.#weight !== 0 || this.#items.push(item) <= itemsMax) return
    this.#items = this.#items.filter((_, at) => at % 2 === 0)
    this.#weight *= 2
  }
}

const itemsMax = 1_000
