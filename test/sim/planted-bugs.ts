/** Tests that a simulation finds its planted bugs. The table in its README records a seed for each, so that one run is enough. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import type { TestContext } from 'node:test'
import type { Loader, Run } from './runs.ts'

const seedsMax = 500

export class PlantedBugs {
  /** The recorded seed of each bug. */
  readonly seeds: ReadonlyMap<string, number>
  readonly #pageUrl: URL
  readonly #loadWorld: Loader<Run>['loadWorld']

  constructor(pageUrl: URL, loadWorld: Loader<Run>['loadWorld']) {
    this.#pageUrl = pageUrl
    this.#loadWorld = loadWorld
    const rows = readFileSync(pageUrl, 'utf8').matchAll(/^\| ([a-z-]+) \| (\d+) \|/gm)
    this.seeds = new Map(rows.map(([, name = '', seed]) => [name, Number(seed)]))
  }

  /** A change of the product may change what happens in a seed. Then another seed has to find the bug, and `WRITE_PAGES=1` records it. */
  async requireFound(name: string, t: TestContext): Promise<void> {
    const { seed, invariant, message } = await this.#find(name)
    assert.notEqual(invariant, 'no unexpected error', message)
    const [page, row] = [readFileSync(this.#pageUrl, 'utf8'), `| ${name} | ${seed} | ${invariant} |`]
    if (page.includes(row)) return
    const correct = await this.#loadWorld()
    assert.equal((await correct.simulate(seed)).failure, null, `seed ${seed} also fails without the planted bug`)
    if (process.env.WRITE_PAGES === '1') writeFileSync(this.#pageUrl, page.replace(new RegExp(`^\\| ${name} \\|.*`, 'm'), row))
    else t.diagnostic(`update README.md, by WRITE_PAGES=1: ${row}`)
  }

  async #find(name: string): Promise<{ seed: number; invariant: string; message: string }> {
    const planted = await this.#loadWorld(name)
    for (const seed of new Set([this.seeds.get(name) ?? 1, ...Array.from({ length: seedsMax }, (_, at) => at + 1)])) {
      const { failure } = await planted.simulate(seed)
      if (failure !== null) return { seed, ...failure }
    }
    return assert.fail(`not found in ${seedsMax} seeds`)
  }
}
