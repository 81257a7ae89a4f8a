/**
 * Pins, changes, updates and cancels content that exists only in this cluster, while garbage is collected in all its Kubos again and again.
 * Afterwards every block of every agreed pin must be on its holders.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'
import { until } from './until.ts'

export interface Site {
  readonly id: string
  /** URLs: the IPFS proxy, the REST API, and the Kubo behind them. */
  readonly proxy: string
  readonly rest: string
  readonly kubo: string
}

/** A document whose content changes by updates. */
interface Document {
  cid: Cid
  /** Number of running calls with the current CID. An update waits for them. */
  users: number
  isMoving: boolean
}

const documentsMax = 12
const workers = 4
/**
 * `blocks` are the sizes of documents in blocks of 1 KiB. Kubo walks through the largest for about `cancelMsMax`, so that cancels interrupt it.
 * `pauseMs` lies between two collections, and is the longest pause of a worker.
 */
const scales = {
  full: { blocks: [100, 1_000, 8_000], cancelMsMax: 400, pauseMs: 50 },
  light: { blocks: [10, 60, 400], cancelMsMax: 50, pauseMs: 300 }
} as const
const settleMs = 120_000

export class PinStorm {
  readonly #sites: readonly [Site, ...Site[]]
  readonly #random: Random
  readonly #scale: (typeof scales)[keyof typeof scales]
  readonly #documents: Document[] = []
  /** Both versions of the documents whose updates have failed. An update may fail after it has removed the old pin. */
  readonly #undecided: (readonly [from: Cid, to: Cid])[] = []
  readonly #stop = new AbortController()
  readonly #running: Promise<void>[] = []
  #names = 0
  /** Number of successful calls by kind. */
  readonly done = new Map<string, number>()
  collections = 0

  constructor(sites: readonly [Site, ...Site[]], random: Random, { isLight }: { readonly isLight: boolean }) {
    this.#scale = isLight ? scales.light : scales.full
    this.#sites = sites
    this.#random = random
  }

  async start(): Promise<void> {
    for (const size of this.#scale.blocks) this.#documents.push(await this.#upload(size))
    for (const { kubo } of this.#sites) this.#running.push(this.#collect(kubo))
    for (let worker = 0; worker < workers; worker++) this.#running.push(this.#work(this.#random.fork()))
  }

  /** Ends all calls, runs a last collection, and checks every block. @returns a sentence for each missing block */
  async verify(): Promise<readonly string[]> {
    this.#stop.abort()
    await Promise.all(this.#running)
    const missing: string[] = []
    await using client = new FlotillaClient({ address: this.#sites[0].rest })
    const agreed: Cid[] = []
    // These CIDs contain their content, and have no blocks.
    for await (const { cid } of client.allocations()) if (!cid.startsWith('bafkqa')) agreed.push(cid)
    for (const { cid } of this.#documents) if (!agreed.includes(cid)) missing.push(`${cid} is not agreed any more`)
    for (const [from, to] of this.#undecided)
      if (!agreed.includes(from) && !agreed.includes(to)) missing.push(`neither ${from} nor its update ${to} is agreed`)
    const statusesOf = async (cid: Cid) =>
      [...(await client.status(cid)).peers.values()].map(({ status, error }) => `${status} ${error}`.trim())
    const endMs = performance.now() + settleMs
    // One after the other: each question asks all Kubos, which still have to work.
    for (const cid of agreed) {
      const isThere = async () => (await statusesOf(cid)).every(status => status === 'pinned' || status === 'remote')
      await until(`${cid} is on its holders`, isThere, Math.max(1_000, endMs - performance.now())).catch(async () =>
        missing.push(`${cid}: ${(await statusesOf(cid)).join('; ')}`)
      )
    }
    await Promise.all(this.#sites.map(({ kubo }) => post(`${kubo}/api/v0/repo/gc?quiet=true`)))
    for (const cid of agreed) {
      const { allocations } = await client.allocation(cid)
      for (const { id, kubo } of this.#sites) {
        if (allocations.length > 0 && !allocations.includes(id as never)) continue
        const { status, text } = await post(`${kubo}/api/v0/dag/stat?arg=${cid}&progress=false&offline=true`)
        if (status !== 200 || /"Message"/.test(text)) missing.push(`${cid} on ${id}: ${text.trim()}`)
      }
    }
    return missing
  }

  async #collect(kubo: string): Promise<void> {
    while (!this.#stop.signal.aborted) {
      await post(`${kubo}/api/v0/repo/gc?quiet=true`).catch(() => {}) // the Kubo may be restarting
      this.collections++
      await sleep(this.#scale.pauseMs)
    }
  }

  async #work(random: Random): Promise<void> {
    const acts = {
      again: () => this.#again(random),
      change: () => this.#change(random),
      cancel: () => this.#cancel(random),
      update: () => this.#update(random),
      add: () => this.#add(random)
    }
    while (!this.#stop.signal.aborted) {
      const kind = random.pick(['again', 'again', 'change', 'change', 'cancel', 'cancel', 'update', 'add'] as const)
      // Errors are ignored, because only the agreed pins are checked at the end.
      const isDone = await acts[kind]().catch(() => false)
      if (isDone) this.done.set(kind, (this.done.get(kind) ?? 0) + 1)
      await sleep(random.between(0, this.#scale.pauseMs))
    }
  }

  async #add(random: Random): Promise<boolean> {
    if (this.#documents.length >= documentsMax) return false
    this.#documents.push(await this.#upload(random.pick(this.#scale.blocks)))
    return true
  }

  /** Pins an existing pin again, as some scripts do. */
  #again(random: Random): Promise<boolean> {
    return this.#with(random, async ({ cid }) => {
      const { status } = await post(`${random.pick(this.#sites).proxy}/api/v0/pin/add?arg=${cid}&name=${random.pick(['', 'again'])}`)
      return status === 200
    })
  }

  /** Changes name, metadata and replication factors, and thereby the holders. */
  #change(random: Random): Promise<boolean> {
    return this.#with(random, async ({ cid }) => {
      await using client = new FlotillaClient({ address: random.pick(this.#sites).rest })
      const replication = random.pick([-1, 1, 2, this.#sites.length])
      const metadata = { change: String(this.#names++) }
      await client.pin(cid, { name: metadata.change, metadata, replicationMin: replication, replicationMax: replication })
      return true
    })
  }

  /** Disconnects during a call, or gives it a short timeout. */
  #cancel(random: Random): Promise<boolean> {
    return this.#with(random, async ({ cid }) => {
      const ms = random.between(1, this.#scale.cancelMsMax)
      const { proxy } = random.pick(this.#sites)
      if (random.chance(0.5)) await post(`${proxy}/api/v0/pin/add?arg=${cid}&timeout=${ms}ms&flotilla-wait=all`)
      else await post(`${proxy}/api/v0/pin/add?arg=${cid}&flotilla-wait=all`, { signal: AbortSignal.timeout(ms) }).catch(() => {})
      return true
    })
  }

  async #update(random: Random): Promise<boolean> {
    const document = random.any(this.#documents)
    if (document === undefined || document.isMoving) return false
    document.isMoving = true
    try {
      while (document.users > 0) await sleep(10)
      const { proxy, kubo } = random.pick(this.#sites)
      // Adds the new version to one Kubo, pins it there, and then updates the pin of the cluster.
      const cid = await added(`${kubo}/api/v0/add`, bytesOf(random, random.pick(this.#scale.blocks) * 1_024))
      const answer = await post(`${proxy}/api/v0/pin/update?arg=${document.cid}&arg=${cid}`).catch(() => undefined)
      if (answer?.status !== 200) {
        // No call uses it again, because pinning a version that is gone would wait for its blocks.
        this.#documents.splice(this.#documents.indexOf(document), 1)
        this.#undecided.push([document.cid, cid])
        return false
      }
      document.cid = cid
      return true
    } finally {
      document.isMoving = false
    }
  }

  async #with(random: Random, act: (document: Document) => Promise<boolean>): Promise<boolean> {
    const document = random.any(this.#documents)
    if (document === undefined || document.isMoving) return false
    document.users++
    try {
      return await act(document)
    } finally {
      document.users--
    }
  }

  async #upload(size: number): Promise<Document> {
    const { proxy } = this.#random.pick(this.#sites)
    return { cid: await uploaded(proxy, this.#random, size * 1_024), users: 0, isMoving: false }
  }
}

/** Adds random content in blocks of 1 KiB. @param length in bytes, a multiple of four */
export function uploaded(proxy: string, random: Random, length: number): Promise<Cid> {
  return added(`${proxy}/api/v0/add`, bytesOf(random, length))
}

/** @param length a multiple of four */
function bytesOf(random: Random, length: number): Uint8Array<ArrayBuffer> {
  const words = new Uint32Array(length / 4)
  for (let at = 0; at < words.length; at++) words[at] = random.next()
  return new Uint8Array(words.buffer)
}

async function added(url: string, content: Uint8Array<ArrayBuffer>): Promise<Cid> {
  const form = new FormData()
  form.append('file', new Blob([content]))
  const { text } = await post(`${url}?cid-version=1&chunker=size-1024&quieter=true`, { body: form })
  const last = text.trimEnd().split('\n').at(-1)
  const root = last && JSON.parse(last).Hash
  if (!root) throw new Error(`${url} names no root: ${text}`)
  return parseCid(root)
}

async function post(url: string, init: RequestInit = {}): Promise<{ status: number; text: string }> {
  const answer = await fetch(url, { method: 'POST', ...init })
  return { status: answer.status, text: await answer.text() }
}
