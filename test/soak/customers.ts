/** Customers who upload, pin and unpin at all three APIs, through the reverse proxy, and keep the ledger. */
import { CID } from 'multiformats/cid'
import { identity } from 'multiformats/hashes/identity'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { isFault } from '../../src/errors.ts'
import { cidOf, parseCid, parseMultiaddr } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'
import { type Cluster, copies } from './cluster.ts'
import { bytesOf, type Content, type Entry, Ledger } from './ledger.ts'
import type { Kubo } from './programs.ts'
import { places, type Run, routed } from './run.ts'

export const owners = ['ann', 'bob', 'cem'] as const
/** The bound of the live set. */
const requestsOfOwner = 100
/** A call with an unknown outcome could overtake the next one. After this time, three times `propose_timeout`, it no longer can. */
const settledMs = 30_000
/** These promise that nothing has changed (docs/reference/pins.md). */
const refusals = ['no_leader', 'not_enough_peers', 'invalid', 'refused', 'overloaded'] as const

/** Some of the first pins stay to the end, through the upgrade and every replacement. */
const isArchived = ({ content: { number } }: Entry) => number < 400 && number % 10 === 0

interface Customer {
  readonly name: string
  readonly token: string
  readonly client: FlotillaClient
  /** The machine that `client` calls; `undefined` for the reverse proxy. */
  readonly place: number | undefined
  /** The same customer at another address. */
  at(place: number | undefined): Customer
}

type Call = (customer: Customer, entry: Entry, signal: AbortSignal) => Promise<unknown>

export class Customers {
  readonly ledger = new Ledger()
  readonly #customers: Customer[] = []
  readonly #run: Run
  readonly #cluster: Cluster
  /** The customers' own Kubo, from which the cluster fetches what they pin by CID. */
  readonly #origin: Kubo
  #made = 0

  constructor(run: Run, { cluster, origin }: { readonly cluster: Cluster; readonly origin: Kubo }) {
    this.#run = run
    this.#cluster = cluster
    this.#origin = origin
  }

  async start(): Promise<void> {
    for (const name of owners) {
      const limits = { prefix: `${name}/`, pinsMax: 10 * requestsOfOwner, bytesMax: 1e10 }
      const token = (await this.#cluster.client.addToken(name, limits)).token.reveal()
      this.#run.secrets.add(token)
      const clientAt = (place?: number) => new FlotillaClient({ address: this.#cluster.proxies.url('rest', place), token })
      const [balanced, direct] = [clientAt(), places.map(clientAt)]
      const at = (place?: number): Customer => ({ name, token, place, at, client: direct[place ?? -1] ?? balanced })
      this.#customers.push(at())
    }
    for (const customer of [...this.#customers, ...this.#customers])
      this.#run.every(800, random => this.#run.write(() => this.#step(customer, random)))
  }

  /** Compares the pins of each customer with the ledger, and reads all their bytes: from the gateway, and from the disks of the Kubos. */
  async verify(where: string): Promise<void> {
    for (const { name, client } of this.#customers) {
      const listed = await Array.fromAsync(client.allocations({ consistency: 'linearizable' }), ({ cid }) => cid)
      for (const difference of this.ledger.reconcile(name, new Set(listed))) this.#run.fail(`${where}: ${difference}`)
    }
    const kubos = await Promise.all(this.#cluster.machines.map(async ({ kubo }) => ({ kubo, pins: await kubo.pins() })))
    const contents = new Set(this.ledger.entries.values().map(({ content }) => content))
    let bytes = 0
    for (const content of contents) {
      const { cid, size } = content
      const found = await Promise.all(kubos.map(({ kubo, pins }) => pins.has(cid) && kubo.has(cid, bytesOf(content))))
      const whole = found.filter(Boolean).length
      if (whole < copies) this.#run.fail(`${where}: the acknowledged content ${cid} has ${whole} whole copies`)
      if (whole > 0) await this.read(content)
      bytes += size
    }
    this.#run.say(`${where}: read ${contents.size} CIDs with ${bytes} bytes, for ${this.ledger.entries.size} requests`)
  }

  /** Runs `work` on an acknowledged file that has blocks on disk, if there is one. It stays pinned meanwhile. */
  async withStoredFile(random: Random, work: (content: Content) => Promise<void>): Promise<void> {
    const entry = random.any(
      [...this.ledger.entries].filter(({ state, isBusy, content }) => state === 'pinned' && !isBusy && content.size > 100)
    )
    if (entry === undefined) return
    entry.isBusy = true
    await work(entry.content).finally(() => (entry.isBusy = false))
  }

  async #step(customer: Customer, random: Random): Promise<void> {
    const own = this.ledger.of(customer.name)
    const idleMs = (entry: Entry) => (entry.isBusy ? 0 : performance.now() - entry.changedMs)
    const isRemovable = (entry: Entry) => !isArchived(entry) && idleMs(entry) > (entry.state === 'unknown' ? settledMs : 5_000)
    if (own.length >= requestsOfOwner || random.chance(0.1)) {
      const entry = random.any(own.filter(isRemovable))
      return entry && this.#remove(customer, entry, random)
    }
    const shared = random.any([...this.ledger.entries].filter(entry => entry.state === 'pinned' && idleMs(entry) > 0))
    if (shared && random.chance(0.2)) {
      // Its owner must not remove it meanwhile, or the content would rightly be gone.
      shared.isBusy = true
      await this.#add(customer, shared.content, random.pick(this.#pins))
      shared.isBusy = false
      return
    }
    const number = this.#made++
    // Most are small, so that there are many changes at little cost.
    if (random.chance(0.4)) {
      const cid = cidOf(CID.createV1(0x55, identity.digest(bytesOf({ number, size: 20 }))))
      return void (await this.#add(customer, { number, size: 20, cid }, random.pick(this.#pins)))
    }
    const usualSize = random.chance(0.2) ? random.between(300_000, 2_000_000) : random.between(100, 50_000)
    const size = random.chance(0.02) ? random.between(6_000_000, 24_000_000) : usualSize
    const isUpload = random.chance(0.7)
    const added = await this.#origin.call(`add?cid-version=1&only-hash=${isUpload}`, formOf({ number, size }))
    const content = { number, size, cid: parseCid(JSON.parse(String(added)).Hash) }
    // Until it has its second copy, content is rightly unreadable while one machine is down.
    const isPinned = await this.#add(customer, content, random.pick(isUpload ? this.#uploads : this.#pins), { waits: true })
    // The customer deletes the original once the cluster says that it has the copies.
    if (isPinned && !isUpload) await this.#origin.call(`pin/rm?arg=${content.cid}`)
  }

  /** @returns whether it was acknowledged */
  async #add(customer: Customer, content: Content, [what, call]: readonly [string, Call], { waits = false } = {}): Promise<boolean> {
    const entry = this.ledger.open(customer.name, content)
    if (entry === undefined) return false
    const isUpload = this.#uploads.some(([upload]) => upload === what)
    const result = await this.#run.attempt(
      `${what} of ${content.cid} by ${customer.name}`,
      (signal, place) => call(customer.at(place), entry, signal),
      routed
    )
    if ('error' in result) {
      if (!isRefusal(result.error) && isUpload) this.ledger.mayStay.add(content.cid)
      this.ledger.close(entry, isRefusal(result.error) ? 'absent' : 'unknown')
      return false
    }
    this.#run.note(`${what} of ${content.cid} by ${customer.name}`)
    this.#run.count(what)
    const wait = (signal: AbortSignal, place?: number) => Array.fromAsync(customer.at(place).client.follow(content.cid, { signal }))
    try {
      if (waits) await this.#run.insist(`waiting for ${content.cid}`, wait, routed)
    } finally {
      this.ledger.close(entry, 'pinned')
    }
    return true
  }

  /** Reads the content a last time, so that no loss goes unseen. Sometimes another customer uploads it during the removal. */
  async #remove(customer: Customer, entry: Entry, random: Random): Promise<void> {
    const { content, state } = entry
    entry.isBusy = true
    if (state === 'pinned') await this.read(content)
    const other = content.size > 20 && random.chance(0.15) && random.any(this.#customers.filter(other => other !== customer))
    const upload = other && this.#add(other, content, random.pick(this.#uploads))
    const [what, call] = state === 'unknown' ? this.#unpins[0] : entry.requestId ? this.#deletion : random.pick(this.#unpins)
    const result = await this.#run.attempt(
      `${what} of ${content.cid} by ${customer.name}`,
      (signal, place) =>
        call(customer.at(place), entry, signal).catch(error => {
          if (!isFault(error, 'not_pinned')) throw error
          if (state === 'pinned') this.#run.fail(`the acknowledged pin ${content.cid} of ${customer.name} is gone`)
        }),
      routed
    )
    if ('value' in result) this.#run.note(`${what} of ${content.cid} by ${customer.name}`)
    if ('value' in result) this.#run.count(what)
    this.ledger.close(entry, 'value' in result ? 'absent' : isRefusal(result.error) ? state : 'unknown')
    await upload
  }

  async read(content: Content): Promise<void> {
    const { cid } = content
    const found = await this.#run.insist(
      `reading ${cid}`,
      (signal, place) => this.#cluster.proxies.read(`/ipfs/${cid}`, { place, signal }),
      routed
    )
    if (!found.equals(bytesOf(content))) this.#run.fail(`the gateway gives ${found.length} wrong bytes for ${cid}`)
    this.#run.count('reads')
  }

  readonly #uploads = [
    named('REST upload', async ({ client }, { content }, signal) => {
      const file = { path: 'file', content: new Blob([bytesOf(content)]) }
      requireCid(content.cid, (await client.upload([file], { name: nameOf(content), cidVersion: 1, signal })).at(-1)?.cid)
    }),
    named('ipfs add', async (customer, { content }, signal) => {
      const path = `/api/v0/add?cid-version=1&pin-name=${nameOf(content)}`
      requireCid(content.cid, (await this.#send(customer, 'ipfs', path, { body: formOf(content), signal })).Hash)
    })
  ] as const

  readonly #pins = [
    named('REST pin', ({ client }, { content }, signal) =>
      client.pin(content.cid, { name: nameOf(content), origins: [parseMultiaddr(this.#originAddress)], signal })
    ),
    named('remote pin', async (customer, entry, signal) => {
      const pin = { cid: entry.content.cid, name: nameOf(entry.content), origins: [this.#originAddress] }
      const body = new Blob([JSON.stringify(pin)], { type: 'application/json' })
      entry.requestId = String((await this.#send(customer, 'pinning', '/pins', { body, signal })).requestid)
    })
  ] as const

  readonly #unpins = [
    named('REST unpin', ({ client }, { content }, signal) => client.unpin(content.cid, { isAll: true, signal })),
    named('ipfs pin rm', async (customer, { content }, signal) =>
      requireCid(content.cid, String((await this.#send(customer, 'ipfs', `/api/v0/pin/rm?arg=${content.cid}`, { signal })).Pins))
    )
  ] as const

  readonly #deletion = named('remote unpin', (customer, { requestId }, signal) =>
    this.#send(customer, 'pinning', `/pins/${requestId}`, { method: 'DELETE', signal })
  )

  get #originAddress(): string {
    return `/ip4/127.0.0.1/tcp/${this.#origin.repository.swarm}/p2p/${this.#origin.repository.id}`
  }

  /** @returns the last line of the answer */
  async #send({ token, place }: Customer, port: 'ipfs' | 'pinning', path: string, request: RequestInit): Promise<Record<string, unknown>> {
    const headers = { authorization: `Bearer ${token}` }
    const answer = await fetch(`${this.#cluster.proxies.url(port, place)}${path}`, { method: 'POST', headers, ...request })
    const text = (await answer.text()).trim()
    if (!answer.ok) throw new Error(`status ${answer.status}: ${text.replace(/\s+/g, ' ').slice(0, 300)}`)
    return JSON.parse(text.split('\n').at(-1) || '{}')
  }
}

function named(what: string, call: Call): readonly [string, Call] {
  return [what, call]
}

function isRefusal(error: unknown): boolean {
  return refusals.some(code => isFault(error, code))
}

function requireCid(expected: Cid, named: unknown): void {
  if (named !== expected) throw new Error(`the answer names ${named}`)
}

function nameOf({ number }: Content): string {
  return `file-${number}`
}

function formOf(content: Pick<Content, 'number' | 'size'>): FormData {
  const form = new FormData()
  form.append('file', new Blob([bytesOf(content)]), 'file')
  return form
}
