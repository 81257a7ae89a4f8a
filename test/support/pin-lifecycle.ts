/**
 * Makes random calls through all APIs of a cluster, and compares the result with a model, which repeats the tables of
 * docs/reference/pins.md. In between, daemons are killed, garbage is collected, and pins are made directly in a Kubo.
 */
import assert from 'node:assert/strict'
import { optionsOf } from '../../src/pin-requests.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, Pin, PinMode, PinOptions } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'
import type { LocalCluster } from './local-cluster.ts'
import { examplePin } from './pins.ts'
import { until } from './until.ts'

type Expected = Pick<Pin, 'name' | 'mode' | 'replicationMin' | 'replicationMax' | 'metadata' | 'expireAt'>

interface Document {
  readonly cid: Cid
  readonly content: Blob
  /** Whether blocks are in a Kubo without a pin for all of them, so that garbage collection would remove them. */
  isLoose: boolean
}

const documentCount = 6
/** Number of blocks of 1 KiB. */
const blocks = 40
const settleMs = 60_000
const years = [2040, 2050, 2060].map(year => Date.UTC(year, 0))
const everywhere = { replicationMin: -1, replicationMax: -1 }

export class PinLifecycle {
  readonly #cluster: LocalCluster
  readonly #random: Random
  readonly #documents: Document[] = []
  readonly #agreed = new Map<Cid, Expected>()
  /** Pins that were made directly in a Kubo, with their names. */
  readonly #byHand = new Map<number, Map<Cid, string>>()
  #down: number | null = null
  #names = 0
  /** All calls, to explain a failure. */
  readonly history: string[] = []
  hasMadeEveryCall = false

  constructor(cluster: LocalCluster, random: Random) {
    this.#cluster = cluster
    this.#random = random
    for (const number of cluster.peers.keys()) this.#byHand.set(number, new Map())
  }

  async begin(): Promise<void> {
    for (let number = 0; number < documentCount; number++) {
      const bytes = new Uint8Array(blocks * 1_024).map(() => this.#random.below(256))
      const content = new Blob([bytes])
      const cid = await this.#put(0, content)
      this.#documents.push({ cid, content, isLoose: true })
    }
  }

  async step(): Promise<void> {
    const acts = {
      upload: () => this.#upload(),
      'pin through the proxy': () => this.#pinThroughProxy(),
      'pin through REST': () => this.#pinThroughRest(),
      update: () => this.#update(),
      import: () => this.#import(),
      unpin: () => this.#unpin(),
      'a pin that fails': () => this.#fail(),
      'by hand': () => this.#pinByHand(),
      collect: () => this.#collect(),
      kill: () => this.#kill()
    }
    const often = ['upload', 'pin through the proxy', 'pin through REST', 'collect', 'collect'] as const
    const kind = this.#random.pick([...often, ...(Object.keys(acts) as (keyof typeof acts)[])])
    this.history.push(kind)
    this.hasMadeEveryCall = Object.keys(acts).every(one => this.history.includes(one))
    await acts[kind]()
    await this.#requireAgreement()
  }

  /** Waits until the cluster is idle, and checks that each Kubo has exactly its pins, with all blocks. */
  async end(): Promise<void> {
    await this.#settle()
    await this.#collectAll()
    await using client = this.#cluster.client(0)
    for (const [number, { id }] of this.#cluster.peers.entries()) {
      const wanted = new Set(this.#byHand.get(number)?.keys())
      for await (const { cid, allocations } of client.allocations())
        if (allocations.length === 0 || allocations.includes(id as never)) wanted.add(cid)
      for (const cid of wanted) {
        // Of a direct pin, only the root must exist.
        const look = this.#agreed.get(cid)?.mode === 'direct' ? 'block/stat' : 'dag/stat'
        const { status, text } = await this.#kubo(number, `${look}?arg=${cid}&progress=false&offline=true`)
        assert.ok(status === 200 && !text.includes('"Message"'), `${cid} has lost blocks on peer ${number}: ${text}`)
      }
      await until(
        `Kubo ${number} has no pin too many`,
        async () => [...(await this.#pinsOf(number)).keys()].every(cid => wanted.has(cid)),
        settleMs
      )
      const names = await this.#pinsOf(number)
      for (const [cid, name] of this.#byHand.get(number) ?? [])
        assert.equal(names.get(cid), name, `${cid}, pinned by hand in Kubo ${number}`)
    }
  }

  // Calls, each with its effect on the model.

  async #upload(): Promise<void> {
    const document = this.#random.pick(this.#documents as [Document, ...Document[]])
    const name = this.#random.chance(0.5) ? this.#name() : undefined
    const named = name === undefined ? '' : `&pin-name=${name}`
    const through = this.#through()
    const { status, text } = await this.#proxy(`add?cid-version=1&chunker=size-1024&quieter=true${named}`, document.content, through)
    this.history.push(`  ${document.cid} ${named}: ${status} ${text.trim()}`)
    assert.equal(status, 200, text)
    const before = this.#agreed.get(document.cid) ?? this.#fresh()
    this.#agreed.set(document.cid, { ...before, ...(name !== undefined && { name }), expireAt: null, mode: 'recursive' })
    document.isLoose = true
  }

  async #pinThroughProxy(): Promise<void> {
    const document = await this.#ready()
    const name = this.#random.chance(0.5) ? this.#name() : ''
    const { status, text } = await this.#proxy(`pin/add?arg=${document.cid}&name=${name}`)
    this.history.push(`  ${document.cid} name=${name}: ${status} ${text.trim()}`)
    assert.equal(status, 200, text)
    const before = this.#agreed.get(document.cid) ?? this.#fresh()
    this.#agreed.set(document.cid, { ...before, name, expireAt: null, mode: 'recursive' })
  }

  async #pinThroughRest(): Promise<void> {
    const document = await this.#ready()
    const before = this.#agreed.get(document.cid)
    const mode: PinMode = before?.mode !== 'recursive' && this.#random.chance(0.3) ? 'direct' : 'recursive'
    const options: PinOptions = { ...this.#options(), mode }
    this.history.push(`  ${document.cid} ${JSON.stringify(options)}`)
    await using client = this.#cluster.client(this.#through())
    await client.pin(document.cid, options)
    this.#agreed.set(document.cid, { ...this.#fresh(), ...options })
    if (mode === 'recursive' && before?.mode === 'direct') document.isLoose = true
  }

  async #update(): Promise<void> {
    const from = this.#random.any(this.#documents.filter(({ cid }) => this.#agreed.get(cid)?.mode === 'recursive'))
    const to = await this.#ready()
    const before = from && this.#agreed.get(from.cid)
    if (from === undefined || before === undefined || from === to) return
    const keeps = this.#random.chance(0.5)
    const { status, text } = await this.#proxy(`pin/update?arg=${from.cid}&arg=${to.cid}&unpin=${!keeps}`)
    this.history.push(`  ${from.cid} to ${to.cid}, keeps ${keeps}: ${status} ${text.trim()}`)
    // Kubo refuses the same case.
    const isRefused = this.#agreed.get(to.cid)?.mode === 'recursive'
    assert.equal(status, isRefused ? 500 : 200, text)
    if (isRefused) return
    this.#agreed.set(to.cid, before)
    if (!keeps) this.#agreed.delete(from.cid)
  }

  async #import(): Promise<void> {
    const document = await this.#ready()
    const options = this.#options()
    const existing = this.#random.pick(['replace', 'replace-all', 'keep'] as const)
    this.history.push(`  ${document.cid} ${existing} ${JSON.stringify(options)}`)
    const before = this.#agreed.get(document.cid)
    const given = { ...this.#fresh(), ...options }
    // Without direct pins: one in a file would replace a recursive pin, whose blocks could then be collected.
    await using client = this.#cluster.client(this.#through())
    for await (const _ of client.importPins(
      (async function* () {
        yield { ...examplePin, ...given, cid: document.cid }
      })(),
      { existing }
    ));
    if (before === undefined || existing === 'replace-all') this.#agreed.set(document.cid, given)
    else if (existing === 'replace') {
      const ends = [before.expireAt, given.expireAt]
      this.#agreed.set(document.cid, { ...given, expireAt: ends.includes(null) ? null : Math.max(...ends.map(Number)) })
    }
    if (before?.mode === 'direct' && existing !== 'keep') document.isLoose = true
  }

  async #unpin(): Promise<void> {
    const cid = this.#random.any([...this.#agreed.keys()])
    if (cid === undefined) return
    const isThroughProxy = this.#random.chance(0.5)
    this.history.push(`  ${cid}, ${isThroughProxy ? 'proxy' : 'REST'}`)
    if (isThroughProxy) assert.equal((await this.#proxy(`pin/rm?arg=${cid}`)).status, 200)
    else {
      await using client = this.#cluster.client(this.#through())
      await client.unpin(cid)
    }
    this.#agreed.delete(cid)
  }

  /** Pins content that does not exist, sometimes over an existing pin, which must stay. */
  async #fail(): Promise<void> {
    const cid = parseCid((await this.#hashOf(new Blob([`nowhere ${this.#names++}`]))).trim())
    const options = this.#random.chance(0.5) ? this.#options() : undefined
    this.history.push(`  ${cid} ${JSON.stringify(options)}`)
    await using client = this.#cluster.client(this.#through())
    if (options) {
      await client.pin(cid, options)
      this.#agreed.set(cid, { ...this.#fresh(), ...options })
    }
    const { status, text } = await this.#proxy(`pin/add?arg=${cid}&name=other&timeout=300ms`)
    assert.ok(status !== 200 || text.includes('"Message"'), `${cid} is pinned: ${text}`)
    // Without a leader, the pin is removed only after the answer.
    await until('what was there is back', () =>
      this.#requireAgreement().then(
        () => true,
        () => false
      )
    ).catch(() => this.#requireAgreement())
    // A Kubo that fetches blocks garbage collection, which would block the other calls.
    if (options) await client.unpin(cid)
    this.#agreed.delete(cid)
  }

  /** Pins directly in a Kubo that does not have the pin. */
  async #pinByHand(): Promise<void> {
    const number = this.#random.below(this.#cluster.peers.length)
    const document = await this.#ready(number)
    const isPinned = (await this.#kubo(number, `pin/ls?arg=${document.cid}&type=all`)).status === 200
    this.history.push(`  ${document.cid} in Kubo ${number}${isPinned ? ': is pinned there' : ''}`)
    if (isPinned || this.#agreed.has(document.cid)) return
    const name = this.#name()
    assert.equal((await this.#kubo(number, `pin/add?arg=${document.cid}&name=${name}`)).status, 200)
    this.#byHand.get(number)?.set(document.cid, name)
  }

  async #collect(): Promise<void> {
    // Content that exists in only one Kubo must be fetched first, as users know.
    if (this.#documents.some(({ cid, isLoose }) => isLoose && this.#agreed.has(cid))) await this.#settle()
    await this.#collectAll()
  }

  async #kill(): Promise<void> {
    await this.#restart()
    this.#down = this.#random.below(this.#cluster.peers.length)
    this.history.push(`  peer ${this.#down}`)
    await this.#cluster.kill(this.#down)
  }

  // Parts of the calls.

  async #restart(): Promise<void> {
    const number = this.#down
    if (number === null) return
    this.#cluster.restart(number)
    await using client = this.#cluster.client(number)
    const answers = async () => {
      for await (const _ of client.allocations({ consistency: 'linearizable' }));
      return true
    }
    await until(`peer ${number} is back`, () => answers().catch(() => false), settleMs)
    this.#down = null
  }

  /** Waits until all peers run, and every pin is on its holders. */
  async #settle(): Promise<void> {
    await this.#restart()
    await using client = this.#cluster.client(0)
    for (const cid of this.#agreed.keys()) {
      let seen = ''
      const isThere = async () => {
        const { peers } = await client.status(cid)
        seen = [...peers.values()].map(({ status, error }) => `${status} ${error}`.trim()).join('; ')
        return [...peers.values()].every(({ status }) => status === 'pinned' || status === 'remote')
      }
      await until(`${cid} is on its holders`, isThere, settleMs).catch(error => assert.fail(`${error.message}: ${seen}`))
    }
    for (const document of this.#documents) if (this.#agreed.has(document.cid)) document.isLoose = false
  }

  async #collectAll(): Promise<void> {
    await Promise.all(this.#cluster.peers.map((_, number) => this.#kubo(number, 'repo/gc?quiet=true')))
    for (const document of this.#documents) if (!this.#agreed.has(document.cid)) document.isLoose = false
  }

  /** A document that can be pinned. If no pin keeps all of it, it is added to a Kubo first. */
  async #ready(where = this.#random.below(this.#cluster.peers.length)): Promise<Document> {
    const document = this.#random.pick(this.#documents as [Document, ...Document[]])
    if (this.#agreed.get(document.cid)?.mode !== 'recursive') {
      await this.#put(where, document.content)
      document.isLoose = true
    }
    return document
  }

  async #requireAgreement(): Promise<void> {
    await using client = this.#cluster.client(this.#through())
    const found = new Map<Cid, Expected>()
    for await (const pin of client.allocations({ consistency: 'linearizable' })) {
      const { origins: _none, ...options } = optionsOf(pin)
      found.set(pin.cid, options as Expected)
    }
    const sorted = (pins: ReadonlyMap<Cid, Expected>) => Object.fromEntries([...pins].sort(([a], [b]) => (a < b ? -1 : 1)))
    assert.deepEqual(sorted(found), sorted(this.#agreed))
  }

  #fresh(): Expected {
    return { name: '', mode: 'recursive', metadata: {}, expireAt: null, ...everywhere }
  }

  #options(): PinOptions & Pick<Expected, 'name' | 'metadata' | 'expireAt' | 'replicationMin' | 'replicationMax'> {
    const factor = this.#random.pick([-1, 1, 2])
    return {
      name: this.#random.chance(0.5) ? this.#name() : '',
      metadata: this.#random.chance(0.5) ? { key: this.#name() } : {},
      expireAt: this.#random.chance(0.5) ? (this.#random.any(years) ?? null) : null,
      replicationMin: factor,
      replicationMax: factor
    }
  }

  #name(): string {
    return `name-${this.#names++}`
  }

  #through(): number {
    const running = [...this.#cluster.peers.keys()].filter(number => number !== this.#down)
    return this.#random.any(running) ?? 0
  }

  #proxy(path: string, content?: Blob, through = this.#through()): Promise<{ status: number; text: string }> {
    const [, host, port] = /^\/ip4\/([^/]+)\/tcp\/(\d+)/.exec(this.#cluster.peer(through).door) ?? []
    return post(`http://${host}:${port}/api/v0/${path}`, content)
  }

  #kubo(number: number, path: string, content?: Blob): Promise<{ status: number; text: string }> {
    return post(`${this.#cluster.peer(number).kubo}/api/v0/${path}`, content)
  }

  async #put(number: number, content: Blob): Promise<Cid> {
    const { text } = await this.#kubo(number, 'add?cid-version=1&chunker=size-1024&quieter=true&pin=false', content)
    return parseCid(JSON.parse(text).Hash)
  }

  async #hashOf(content: Blob): Promise<string> {
    const { text } = await this.#kubo(0, 'add?cid-version=1&only-hash=true&quieter=true', content)
    return JSON.parse(text).Hash
  }

  /** Pins of a Kubo with their names. */
  async #pinsOf(number: number): Promise<ReadonlyMap<Cid, string>> {
    const found = new Map<Cid, string>()
    for (const type of ['recursive', 'direct']) {
      const { text } = await this.#kubo(number, `pin/ls?type=${type}&names=true`)
      const { Keys } = JSON.parse(text) as { Keys?: Record<string, { Name?: string }> }
      for (const [cid, { Name = '' }] of Object.entries(Keys ?? {})) if (cid !== emptyFolder) found.set(parseCid(cid), Name)
    }
    return found
  }
}

/** Every new repository has a pin of the empty folder. */
const emptyFolder = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'

async function post(url: string, content?: Blob): Promise<{ status: number; text: string }> {
  const body = content && new FormData()
  if (content) body?.append('file', content)
  const answer = await fetch(url, { method: 'POST', signal: AbortSignal.timeout(settleMs), ...(body && { body }) })
  return { status: answer.status, text: await answer.text() }
}
