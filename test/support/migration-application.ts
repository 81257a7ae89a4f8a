/** An application that pins and unpins at random at the REST API of each machine, and records what was acknowledged. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import { inline } from './cids.ts'
import type { Machine } from './go-cluster.ts'
import { seededRandom } from './long-run.ts'
import { until } from './until.ts'

export class RandomApplication implements AsyncDisposable {
  readonly #machines: readonly Machine[]
  readonly #login: string
  /** By CID. A call that has failed promises nothing, so its CID is `unknown`. */
  readonly #record = new Map<string, 'pinned' | 'unpinned' | 'unknown'>()
  readonly #acknowledged = new Map<Machine, number>()
  readonly #random = seededRandom()
  #loops: readonly Promise<number>[] = []
  #isRunning = false

  constructor(machines: readonly Machine[], login: string) {
    this.#machines = machines
    this.#login = login
  }

  call({ rest }: Machine, method: string, path: string, login = this.#login): Promise<Response> {
    const headers = { authorization: `Basic ${btoa(login)}` }
    return fetch(`${urlOf(socketAddressOf(rest))}${path}`, { method, headers, signal: AbortSignal.timeout(20_000) })
  }

  start(): void {
    this.#isRunning = true
    this.#loops = this.#machines.map(machine => this.#run(machine))
  }

  /** Waits until each of the machines has acknowledged this many further changes. */
  async changes(count: number, machines = this.#machines): Promise<void> {
    const before = new Map(this.#acknowledged)
    const hasEnough = (machine: Machine): boolean => (this.#acknowledged.get(machine) ?? 0) >= (before.get(machine) ?? 0) + count
    await until('the application makes changes', () => machines.every(hasEnough), 90_000)
  }

  /**
   * @param others the pins that the test has made
   * @returns the longest time between two acknowledged changes at one machine, in milliseconds
   */
  async stopAndCompare(others: readonly string[]): Promise<number> {
    this.#isRunning = false
    const gapsMs = await Promise.all(this.#loops)
    const expected = [...others, ...[...this.#record].flatMap(([cid, state]) => (state === 'pinned' ? [cid] : []))]
    for (const machine of this.#machines) {
      let difference = {}
      const isEqual = async (): Promise<boolean> => {
        const lines = (await (await this.call(machine, 'GET', '/allocations')).text()).split('\n').filter(Boolean)
        const listed = new Set(lines.map(line => JSON.parse(line).cid as string).filter(cid => this.#record.get(cid) !== 'unknown'))
        const [lost, surplus] = [new Set(expected).difference(listed), listed.difference(new Set(expected))]
        difference = { lost: [...lost], surplus: [...surplus] }
        return lost.size + surplus.size === 0
      }
      await until('the pins equal the record', isEqual, 90_000).catch(() => assert.fail(`${machine.name}: ${JSON.stringify(difference)}`))
    }
    return Math.round(Math.max(...gapsMs))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isRunning = false
    await Promise.all(this.#loops)
  }

  /** Each CID is pinned once and unpinned at most once, so that the order of the calls at different machines does not matter. */
  async #run(machine: Machine): Promise<number> {
    let [lastMs, gapMs] = [performance.now(), 0]
    while (this.#isRunning) {
      const pinned = [...this.#record].filter(([, state]) => state === 'pinned')
      const [old] = (this.#random() < 0.4 && pinned[Math.floor(this.#random() * pinned.length)]) || []
      const cid = old ?? inline(`change ${this.#record.size}`)
      this.#record.set(cid, 'unknown')
      const outcome = await this.call(machine, old ? 'DELETE' : 'POST', `/pins/${cid}`)
        .then(
          async answer => (await answer.text()) && answer.status,
          error => error.cause?.code
        )
        .catch(() => undefined)
      // These calls have changed nothing. Without this, a refusal would leave few pins whose state is known.
      if (outcome === 'ECONNREFUSED' || outcome === 404) this.#record.set(cid, old ? 'pinned' : 'unpinned')
      if (outcome === 200) {
        this.#record.set(cid, old ? 'unpinned' : 'pinned')
        this.#acknowledged.set(machine, (this.#acknowledged.get(machine) ?? 0) + 1)
        gapMs = Math.max(gapMs, performance.now() - lastMs)
        lastMs = performance.now()
      }
      await sleep(100)
    }
    return gapMs
  }
}
