/** The lists of pins and copies of a cluster, kept up to date by its feed alone, as a program or a page would do it. */

import type { Change, FeedOptions } from '../../src/api/feed.ts'
import type { FlotillaClient } from '../../src/client/node-client.ts'
import type { FeedNews } from '../../src/client/resuming-feed.ts'
import { ClusterError, isFault } from '../../src/errors.ts'
import { AbortScope } from '../../src/runtime/lifetime.ts'
import type { Cid, Pin, Status } from '../../src/types.ts'

export class FeedCopy implements AsyncDisposable {
  readonly pins = new Map<Cid, Pin>()
  /** By CID and peer. */
  readonly copies = new Map<string, Status>()
  readonly resets: string[] = []
  readonly interruptions: string[] = []
  /** The latest of each other kind. */
  readonly latest = new Map<string, Change | FeedNews>()
  failure: unknown
  place = ''
  /** A peer did not answer for the last list of copies. The feed cannot know that, so the reader has to read the list again. */
  #isIncomplete = false
  readonly #client: FlotillaClient
  readonly #stop = new AbortController()
  readonly #reading: Promise<void>

  constructor(client: FlotillaClient, options: FeedOptions = {}) {
    this.#client = client
    this.#reading = this.#read(options).catch(error => {
      if (!this.#stop.signal.aborted) this.failure = error
    })
  }

  async #read(options: FeedOptions): Promise<void> {
    const { signal } = this.#stop
    for await (const change of this.#client.changes({ ...options, signal })) {
      this.latest.set(change.kind, change)
      switch (change.kind) {
        case 'reset':
          this.resets.push(`${change.lists.join(' and ')}${change.peer === null ? '' : ` of ${change.peer}`}: ${change.reason}`)
          if (change.lists.includes('pins')) await repeated(signal => this.#readPins(signal), signal)
          if (change.lists.includes('copies')) await repeated(signal => this.#readCopies(signal), signal)
          break
        case 'pin':
          if (change.pin === null) this.pins.delete(change.cid)
          else this.pins.set(change.cid, change.pin)
          break
        case 'copy':
          this.copies.set(`${change.cid} ${change.peer}`, change.copy.status)
          break
        case 'interrupted':
          this.interruptions.push(change.reason)
          break
        case 'place':
          this.place = change.place
          if (this.#isIncomplete && change.missing.length === 0) await repeated(signal => this.#readCopies(signal), signal)
          break
        default:
      }
    }
  }

  async #readPins(signal: AbortSignal): Promise<void> {
    this.pins.clear()
    for await (const pin of this.#client.allocations({ consistency: 'linearizable', signal })) this.pins.set(pin.cid, pin)
  }

  async #readCopies(signal: AbortSignal): Promise<void> {
    this.#isIncomplete = false
    for await (const { cid, peers } of this.#client.statuses({ signal })) {
      for (const [peer, { status }] of peers) {
        this.copies.set(`${cid} ${peer}`, status)
        this.#isIncomplete ||= status === 'cluster_error'
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the test ends'))
    await this.#reading
  }
}

/** The lists of tests are short. The client itself waits a minute for a peer that freezes in the middle of one. */
const listMs = 20_000

/** Reads a list once more if its peer fails meanwhile. */
async function repeated(read: (signal: AbortSignal) => Promise<void>, stop: AbortSignal): Promise<void> {
  using limit = new AbortScope([stop], { ms: listMs, reason: () => new ClusterError({ code: 'timeout' }, 'the list takes too long') })
  try {
    await read(limit.signal)
  } catch (error) {
    if (!isFault(error, 'timeout') && !isFault(error, 'peer_unreachable')) throw error
    await read(stop)
  }
}
