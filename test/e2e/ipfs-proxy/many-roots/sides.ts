/** One Kubo and a cluster of two members, which get the same calls, and the checks that they have the same pins. */
import assert from 'node:assert/strict'
import type { TestKubo } from '../../../support/kubo.ts'
import type { KuboWorld } from '../../../support/kubo-world.ts'
import { until } from '../../../support/until.ts'
import { firstPin } from '../case.ts'
import { type Answer, type Call, type Pins, pathOf, pinsAt, send } from './wire.ts'

/** What is right for the pins of a call that was ended early. Its last changes may come at any time, so no later call names its CIDs. */
export interface Outcome {
  readonly title: string
  readonly cids: readonly string[]
  /** @throws AssertionError if one Kubo cannot have these pins */
  readonly check: (pins: Pins) => void
}

export class Sides {
  readonly plain: TestKubo
  readonly #world: KuboWorld
  readonly #outcomes: Outcome[] = []
  /** Calls that both sides have refused, at once or in part. */
  failures = 0

  private constructor(world: KuboWorld) {
    this.plain = world.source
    this.#world = world
  }

  static async of(world: KuboWorld): Promise<Sides> {
    const sides = new Sides(world)
    for (const port of [world.source.rpc, sides.proxyPort(0), sides.proxyPort(1)])
      await send(port, { command: 'pin/rm', options: [], args: [firstPin] })
    // The cluster must not get its blocks from the other side.
    for (const kubo of world.kubos) await kubo.call(`swarm/disconnect?arg=/p2p/${world.source.id}`)
    return sides
  }

  /** The Kubo of the member that gets most calls. */
  get behind(): TestKubo {
    return this.#world.kubo(0)
  }

  restPort(member = 0): number {
    return Number(this.#world.peer(member).rest.split('/').at(-1))
  }

  proxyPort(member = 0): number {
    return this.restPort(member) + 1
  }

  /** Stores files on both sides without pins. @returns their CIDs */
  async store(texts: readonly string[], options: readonly string[] = []): Promise<readonly string[]> {
    const call: Call = {
      command: 'add',
      options: ['pin=false', ...options],
      parts: texts.map((content, at) => ({ filename: `${at}`, content }))
    }
    const [{ lines }] = await Promise.all([send(this.plain.rpc, call), send(this.behind.rpc, call)])
    return lines.map(line => JSON.parse(line).Hash)
  }

  /** Sends the calls to both sides, all at the same time, and compares the answers. */
  async compareAnswers(...calls: readonly Call[]): Promise<void> {
    const sendAll = (port: number): Promise<Answer[]> => Promise.all(calls.map(call => send(port, call)))
    const [expected, answers] = await Promise.all([sendAll(this.plain.rpc), sendAll(this.proxyPort())])
    const titled = (all: readonly Answer[]) => calls.map((call, at) => ({ path: pathOf(call), ...all[at] }))
    assert.deepEqual(titled(answers), titled(expected))
    this.failures += expected.filter(({ error }) => error !== undefined).length
  }

  /** As {@link compareAnswers}, and then compares the pins. */
  async compare(...calls: readonly Call[]): Promise<void> {
    await this.compareAnswers(...calls)
    const expected = await this.settledPins()
    const pins = await pinsAt(this.proxyPort())
    const title = calls.map(pathOf).join(' beside ')
    assertSamePins(this.#withoutOutcomes(pins), expected, title)
    await this.#untilCopied(title)
  }

  /** The pins of the single Kubo that later calls may name. */
  async settledPins(): Promise<Pins> {
    return this.#withoutOutcomes(await pinsAt(this.plain.rpc))
  }

  /** Waits until the cluster has the outcome. It is checked again at the end. */
  async expect(outcome: Outcome): Promise<void> {
    this.#outcomes.push(outcome)
    await this.#untilCopied(outcome.title, outcome.check)
  }

  /** Removes all that `pin ls` shows. After a collection, each Kubo of the cluster must then have no more blocks than the single one. */
  async empty(): Promise<void> {
    for (const { title, check } of this.#outcomes) await this.#untilCopied(title, check)
    for (const port of [this.plain.rpc, this.proxyPort()]) {
      const { error } = await send(port, { command: 'pin/rm', options: [], args: [...(await pinsAt(port)).keys()] })
      assert.equal(error, undefined)
    }
    await this.#untilCopied('the removal of all pins', pins => assert.deepEqual([...pins.keys()], []))
    const blocksOf = async (kubo: TestKubo): Promise<readonly string[]> => {
      await kubo.call('repo/gc')
      return (await kubo.call('refs/local')).text.split('\n').filter(Boolean)
    }
    const rootOfMfs = await blocksOf(this.plain)
    assert.ok(rootOfMfs.length <= 1, String(rootOfMfs))
    for (const kubo of this.#world.kubos) assert.deepEqual(await blocksOf(kubo), rootOfMfs)
  }

  #withoutOutcomes(pins: Pins): Pins {
    const open = new Set(this.#outcomes.flatMap(({ cids }) => cids))
    return new Map([...pins].filter(([cid]) => !open.has(cid)))
  }

  /** Waits until each Kubo of the cluster has just the pins that the cluster lists. A peer does not pin a copy again to rename it. */
  async #untilCopied(title: string, check?: Outcome['check']): Promise<void> {
    let difference: unknown
    const isCopied = async (): Promise<boolean> => {
      const pins = await pinsAt(this.proxyPort())
      check?.(pins)
      for (const kubo of this.#world.kubos) assert.deepEqual([...(await pinsAt(kubo.rpc)).keys()], [...pins.keys()])
      return true
    }
    const remember = (error: unknown): boolean => {
      difference = error
      return false
    }
    await until(title, () => isCopied().catch(remember)).catch(() => assert.fail(`after ${title}: ${difference}`))
  }
}

/** Where Kubo has no name, the cluster may have one: a call without a name leaves it that of the existing pin. */
export function assertSamePins(pins: Pins, expected: Pins, title: string): void {
  const linesOf = (all: Pins) => [...all].map(([cid, { Type, Name }]) => `${cid} ${Type} ${expected.get(cid)?.Name ? Name : ''}`)
  assert.deepEqual([title, ...linesOf(pins)], [title, ...linesOf(expected)])
}
