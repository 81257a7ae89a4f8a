/** Random actions in the dashboard and beside it, after each of which its list must agree with the REST API. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import type { Cid, ShownPin } from '../../../src/types.ts'
import type { DashboardTab } from '../../support/dashboard.ts'
import type { KuboWorld } from '../../support/kubo-world.ts'
import { seededRandom } from '../../support/long-run.ts'
import { settled } from '../../support/settled.ts'
import { until } from '../../support/until.ts'

/** Few enough for a phone to show all their rows, and for each to be uploaded, unpinned and restored many times. */
const contents = ['one', 'two', 'three', 'four']
const names = ['a.txt', 'b.txt', 'c.txt']
/** A peer dies or returns at every n-th step. A start costs more than all other actions together. */
const faultEvery = 5
const stepsInTab = 4

type Row = readonly [cid: string, name: string, copies: string]

export class RandomActions {
  readonly #world: KuboWorld
  readonly #tabs: readonly DashboardTab[]
  readonly #random = seededRandom()
  readonly #cids = new Map<string, Cid>()
  readonly #log: string[] = []
  #down: number | undefined

  /** @param tabs they show the Pins page of a cluster of three without pins */
  constructor(world: KuboWorld, tabs: readonly DashboardTab[]) {
    this.#world = world
    this.#tabs = tabs
  }

  async run(steps: number): Promise<void> {
    for (const content of contents) {
      const form = new FormData()
      form.append('file', new Blob([content]))
      this.#cids.set(content, JSON.parse((await this.#world.source.call('add?only-hash=true', form)).text).Hash)
    }
    try {
      for (let step = 1; step <= steps; step++) {
        // A tab learns of the other's changes only by polling, so they do not take turns often.
        const tab = this.#tabs[Math.floor(step / stepsInTab) % this.#tabs.length] ?? assert.fail()
        await this.#agree(tab)
        if (step % faultEvery === 0) await this.#killOrStart()
        else await this.#act(tab)
        await this.#agree(tab)
      }
      if (this.#down !== undefined) await this.#killOrStart()
      for (const tab of this.#tabs) await this.#agree(tab)
    } catch (cause) {
      throw new Error(`${cause}\nafter these actions:\n${this.#log.join('\n')}`, { cause })
    }
  }

  get #client(): FlotillaClient {
    return this.#world.peer(this.#down === 0 ? 1 : 0).client
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[Math.floor(this.#random() * items.length)] ?? assert.fail()
  }

  async #nameOf(cid: Cid): Promise<string | undefined> {
    return (await Array.fromAsync(this.#client.allocations({ consistency: 'linearizable' }))).find(pin => pin.cid === cid)?.name
  }

  async #act(tab: DashboardTab): Promise<void> {
    const [content, name] = [this.#pick(contents), this.#pick(names)]
    const cid = this.#cids.get(content) ?? assert.fail()
    const before = await this.#nameOf(cid)
    const action = before === undefined ? 'upload' : this.#pick(['upload', 'unpin', 'unpin and undo', 'unpin and upload', 'REST'] as const)
    this.#log.push(`${action}: ${content}, ${name}, in tab ${this.#tabs.indexOf(tab)}`)
    if (action === 'REST') return void (await (name === before ? this.#client.unpin(cid) : this.#client.pin(cid, { name })))
    if (action.startsWith('unpin')) {
      const row = tab.page.getByRole('row').filter({ has: tab.page.locator(`a[href$="${cid}"]`) })
      await row.getByRole('checkbox').check()
      await tab.press(/^Unpin$/)
      await until('it is unpinned', async () => (await this.#nameOf(cid)) === undefined)
      await tab.see(`${before} is unpinned.`)
      if (action !== 'unpin and undo') await tab.page.locator('#toasts').getByRole('button', { name: 'Close' }).click()
    }
    if (action === 'unpin and undo') {
      await tab.press('Undo')
      await until('it is back', async () => (await this.#nameOf(cid)) === before)
    }
    if (!action.endsWith('upload')) return
    const answered = tab.page.waitForResponse(answer => answer.request().method() === 'POST' && answer.url().includes('/add'))
    await tab.drop(name, content)
    await (await answered).finished()
    assert.equal(await this.#nameOf(cid), action === 'upload' ? (before ?? name) : name)
  }

  async #killOrStart(): Promise<void> {
    const world = this.#world
    if (this.#down === undefined) {
      // The peer that serves the tabs dies first, because a failover is the harder case.
      this.#down = this.#log.some(line => line.startsWith('kill')) ? this.#pick([0, 1, 2]) : 0
      this.#log.push(`kill peer-${this.#down}`)
      await world.kill(this.#down)
      const others = world.daemons.filter((_, number) => number !== this.#down)
      for (const { client } of others)
        await until('the others go on without it', async () => {
          const { leader, peers } = await client.overview()
          const lost = peers.find(({ role }) => role === 'unreachable')
          return lost && leader !== null && leader !== lost.id
        })
    } else {
      this.#log.push(`start peer-${this.#down}`)
      await world.start(this.#down)
      this.#down = undefined
      await settled(world.daemons)
    }
  }

  /** Waits until the cluster has all copies that it can have, and the tab shows just that. */
  async #agree(tab: DashboardTab): Promise<void> {
    const copies = this.#down === undefined ? 3 : 2
    const isComplete = (pin: ShownPin) => [...pin.copies.values()].filter(({ status }) => status === 'pinned').length === copies
    await Array.fromAsync(this.#client.allocations({ consistency: 'linearizable' }))
    const { pins } = await until('the copies are made', async () => {
      const page = await this.#client.findPins({})
      return page.pins.every(isComplete) && page
    }).then(page => page || assert.fail())
    const rows = pins.map(({ cid, name }): Row => [cid, name, copies === 3 ? 'Safe, 3 copies' : '2 of 3 copies'])
    const expected = { rows, count: pins.length, falseSafes: 0 }
    let shown: unknown
    const agrees = async () => {
      shown = await tab.page.evaluate(`({
        rows: [...document.querySelectorAll('[role=row]')]
          .sort((one, other) => one.ariaRowIndex - other.ariaRowIndex)
          .map(row => [row.querySelector('a')?.hash.slice(7), row.querySelector('a')?.textContent, row.querySelector('.state')?.textContent]),
        count: Number(/^(\\d+) pin/.exec(document.querySelector('h1')?.textContent)?.[1] ?? 0),
        falseSafes: [...document.querySelectorAll('a[href^="#/pins/"]')].filter(link =>
          /Safe/.test(link.closest('li, .row').textContent) && !${JSON.stringify(copies === 3 ? pins.map(({ cid }) => cid) : [])}.includes(link.hash.slice(7))
        ).length
      })`)
      return isDeepStrictEqual(shown, expected)
    }
    await until('the page agrees', agrees).catch(() => assert.deepEqual(shown, expected))
  }
}
