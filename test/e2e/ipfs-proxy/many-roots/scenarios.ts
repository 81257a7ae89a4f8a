/** The ways in which the comparison sends calls: whole, twice, side by side, and interrupted. */
import assert from 'node:assert/strict'
import { testCid } from '../../../support/cids.ts'
import { multipart, multipartType, request } from '../../../support/http-bytes.ts'
import { until } from '../../../support/until.ts'
import { printingOptions, type RandomCalls, type UploadCommand } from './random-calls.ts'
import { assertSamePins, type Sides } from './sides.ts'
import { begin, bytesOf, type Call, type OpenCall, type Pins, pathOf, pinsAt, send } from './wire.ts'

export class Scenarios {
  readonly #sides: Sides
  readonly #random: RandomCalls

  constructor(sides: Sides, random: RandomCalls) {
    this.#sides = sides
    this.#random = random
  }

  /** Each command once or twice, with duplicates, with roots that are pinned already, and often with a bad one. */
  async wholeCalls(): Promise<void> {
    const random = this.#random
    const known = await this.#sides.store(Array.from({ length: 20 }, (_, at) => `known ${at}`))
    const pinned = async (): Promise<readonly string[]> => [...(await this.#sides.settledPins()).keys()]
    const bad = ['no-cid', `${known[0]}/missing`]
    const withArguments = (command: Call['command'], args: readonly string[]): Call => ({ command, options: random.options(command), args })
    const draws: readonly (() => Call | Promise<Call>)[] = [
      () => random.upload('add'),
      () => random.upload('add'),
      () => random.upload('block/put'),
      () => random.upload('dag/put'),
      () => this.#import(random.several(3, known)),
      () => withArguments('pin/add', random.spoiled(random.several(12, known), bad)),
      async () => withArguments('pin/update', [random.one([...(await pinned()), ...bad]), ...(await this.#newBlocks(1))]),
      async () => {
        const cids = (await pinned()).filter(() => random.chance(0.6))
        return withArguments('pin/rm', [...random.spoiled(cids, [...bad, this.#absent(), ...cids.slice(0, 2)]), random.one(known)])
      }
    ]
    for (const draw of draws) {
      const call = await draw()
      await this.#sides.compare(call)
      if (random.chance(0.3)) await this.#sides.compare(call)
    }
  }

  /** Uploads with the same roots beside a removal of others. They have no names, of which Kubo would keep the last. */
  async overlappingUploads(): Promise<void> {
    const random = this.#random
    const removed = await this.#newBlocks(3)
    await this.#sides.compare({ command: 'pin/add', options: [], args: removed })
    const upload = random.upload('add', { without: ['pin-name'] })
    const reversed = { ...upload, parts: upload.parts?.toReversed() ?? [] }
    await this.#sides.compare(upload, upload, reversed, { command: 'pin/rm', options: [], args: removed })
  }

  /**
   * The client leaves within the body, or once the answer has begun, and may repeat the call. One Kubo then has the roots up to some point,
   * and at least those that it has named. It takes the roots of an import in any order.
   */
  async interruptedUpload(command: UploadCommand | 'dag/import'): Promise<void> {
    const random = this.#random
    const sides = this.#sides
    const without = [...printingOptions, 'to-files', 'inline']
    const call =
      command === 'dag/import' ? await this.#import(await this.#newBlocks(6), without) : random.upload(command, { isNew: true, without })
    const { roots, hasFailed } = await this.#rootsOf(call)
    const bytes = bytesOf(call)
    const isWhole = hasFailed || random.chance(0.4)
    const open = begin(
      sides.proxyPort(),
      isWhole ? bytes : bytes.subarray(0, -20 - random.below(multipart(...(call.parts ?? [])).length / 2))
    )
    await until('Kubo has the call', async () => open.received() !== '' || (!isWhole && (await this.#runs(command))))
    await this.#leave(open, command)
    const isRepeated = random.chance(0.5)
    if (isRepeated) await sides.compareAnswers(call)
    const named = roots.filter(cid => isRepeated || open.received().includes(cid))
    const check = (pins: Pins): void => {
      const kept = roots.filter(cid => pins.has(cid))
      assert.deepEqual(
        named.filter(cid => !pins.has(cid)),
        []
      )
      if (command !== 'dag/import') assert.deepEqual(kept, roots.slice(0, kept.length))
    }
    await sides.expect({ title: `the interrupted${isRepeated ? ' and repeated' : ''} ${pathOf(call)}`, cids: roots, check })
  }

  /** The REST API pins all roots of an upload or none. */
  async interruptedRestUpload(): Promise<void> {
    const sides = this.#sides
    const { parts = [] } = this.#random.upload('add', { isNew: true })
    const body = multipart(...parts)
    const open = begin(
      sides.restPort(),
      request('POST /add', { headers: [multipartType], body }).subarray(0, -20 - this.#random.below(body.length / 2))
    )
    await until('Kubo has the call', () => open.received() !== '' || this.#runs('add'))
    await this.#leave(open, 'add')
    await sides.expect({ title: 'an interrupted upload at the REST API', cids: [], check() {} })
  }

  /**
   * Calls at both members wait for content that nobody has, with the same arguments behind it, and their clients leave in any order.
   * Meanwhile another client may pin some of those arguments. One Kubo never reaches the arguments behind the one that it waits for.
   */
  async overlappingFailures(): Promise<void> {
    const random = this.#random
    const sides = this.#sides
    const shared = await this.#newBlocks(5)
    const pin = (name: string, args: readonly string[]): Call => ({ command: 'pin/add', options: [`name=${name}`], args })
    await sides.compare(pin('before', shared.slice(0, 1)))
    const isStaggered = random.chance(0.6)
    const lists = Array.from({ length: 2 + random.below(2) }, () => [this.#absent(), ...random.shuffled(shared), this.#absent()])
    const untilOneIsAgreed = (...some: readonly (readonly string[])[]) =>
      until('a last argument is agreed', async () => {
        const pins = await pinsAt(sides.proxyPort())
        return some.some(args => pins.has(args.at(-1) ?? ''))
      })
    const opened: { readonly calls: readonly OpenCall[]; readonly first: string }[] = []
    for (const [at, args] of lists.entries()) {
      const calls = [sides.plain.rpc, sides.proxyPort(random.below(2))].map(port => begin(port, bytesOf(pin(`failing-${at}`, args))))
      opened.push({ calls, first: args[0] ?? '' })
      if (isStaggered) await untilOneIsAgreed(args)
      if (isStaggered && random.chance(0.3)) await sides.compareAnswers(pin(`beside-${at}`, random.several(2, shared)))
    }
    await untilOneIsAgreed(...lists)
    for (const { calls, first } of random.shuffled(opened)) {
      for (const call of calls) call.leave()
      if (isStaggered) await until('the call is rolled back', async () => !(await pinsAt(sides.proxyPort())).has(first))
    }
    const cids = lists.flat()
    const among = (pins: Pins): Pins => new Map([...pins].filter(([cid]) => cids.includes(cid)))
    const expected = among(await pinsAt(sides.plain.rpc))
    const title = `${lists.length} calls of pin/add that fail ${isStaggered ? 'one after another' : 'together'}`
    await sides.expect({ title, cids, check: pins => assertSamePins(among(pins), expected, title) })
  }

  /** Sends a call with new roots to the single Kubo. @returns the roots in the order of its answer */
  async #rootsOf(call: Call): Promise<{ readonly roots: readonly string[]; readonly hasFailed: boolean }> {
    const { rpc } = this.#sides.plain
    const before = await pinsAt(rpc)
    const { lines, error } = await send(rpc, call)
    const after = await pinsAt(rpc)
    const words = new Set(lines.join().match(/\w+/g))
    return { roots: [...words].filter(cid => after.has(cid) && !before.has(cid)), hasFailed: error !== undefined }
  }

  async #runs(command: string): Promise<boolean> {
    return (await this.#sides.behind.running()).includes(command)
  }

  async #leave(open: OpenCall, command: string): Promise<void> {
    open.leave()
    await until('Kubo has ended the call', async () => !(await this.#runs(command)))
  }

  async #import(cids: readonly string[], without: readonly string[] = []): Promise<Call> {
    const archiveOf = async (cid: string, at: number) => {
      const answer = await fetch(`${this.#sides.plain.url}/api/v0/dag/export?arg=${cid}`, { method: 'POST' })
      return { filename: `archive-${at}`, content: Buffer.from(await answer.arrayBuffer()) }
    }
    return { command: 'dag/import', options: this.#random.options('dag/import', without), parts: await Promise.all(cids.map(archiveOf)) }
  }

  #newBlocks(count: number): Promise<readonly string[]> {
    const texts = Array.from({ length: count }, () => this.#random.newText())
    return this.#sides.store(texts, [`cid-version=${this.#random.below(2)}`])
  }

  #absent(): string {
    return testCid(`absent ${this.#random.newText()}`)
  }
}
