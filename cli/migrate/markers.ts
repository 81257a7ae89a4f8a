/**
 * Marker pins, by which the machines of a migration tell each other how far they are. Pins need no further port, and ipfs-cluster and
 * flotilla replicate them alike.
 *
 * A marker has no name or metadata, because ipfs-cluster with Raft would copy those to the next pin of an application. Its CID is an inline
 * block that is not valid, so no Kubo can pin it, and none is left there.
 */
import { hash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClientCalls } from '../../src/client/client-calls.ts'
import { isFault, messageOf } from '../../src/errors.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import { cidFromBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { Progress } from '../output.ts'

/** CIDv1, dag-cbor, and the first half of an identity hash of 32 bytes. Base32 writes these 20 bytes as whole characters. */
const head = Buffer.concat([Buffer.of(1, 0x71, 0, 32), Buffer.from('flotilla migrate')])
const textOfHead = markerOf().slice(0, 1 + (head.length * 8) / 5)
const pollMs = 100
const callMs = 20_000

export function markerOf(...words: readonly (string | number)[]): Cid {
  return cidFromBytes(Buffer.concat([head, hash('sha256', words.join(' '), 'buffer').subarray(0, 16)]))
}

export function isMarker(cid: Cid): boolean {
  return cid.startsWith(textOfHead)
}

/** The markers at the daemon of this machine. That daemon may be starting or without a leader, so the waits repeat a call that fails. */
export class Markers {
  readonly client: ClientCalls
  readonly signal: AbortSignal

  constructor(client: ClientCalls, signal: AbortSignal) {
    this.client = client
    this.signal = signal
  }

  /** The options of a single call. */
  get call(): { readonly signal: AbortSignal } {
    return { signal: deadline(callMs, this.signal) }
  }

  has(marker: Cid): Promise<boolean> {
    return this.client.allocation(marker, this.call).then(
      () => true,
      error => (isFault(error, 'not_pinned') ? false : Promise.reject(error))
    )
  }

  /** Returns once this machine's daemon lists the marker. With Raft, it has then applied every earlier change. */
  async set(marker: Cid): Promise<void> {
    let isSent = false
    await this.until(async () => {
      if (await this.has(marker)) return undefined
      if (!isSent) await this.client.pin(marker, { replicationMin: -1, replicationMax: -1, ...this.call })
      isSent = true
      return (await this.has(marker)) ? undefined : 'the daemon to apply a change'
    })
  }

  async remove(marker: Cid): Promise<void> {
    await this.read(async () => (await this.has(marker)) && this.client.unpin(marker, this.call))
  }

  /** Repeats `call` until the daemon answers it. */
  async read<T>(call: () => Promise<T>): Promise<T> {
    const results: T[] = []
    await this.until(async () => void results.push(await call()))
    return results[0] as T // The wait ends only with a result.
  }

  /** @param missing returns what is still waited for, or `undefined` to end the wait */
  async until(missing: () => Promise<string | undefined>): Promise<void> {
    using line = new Progress({ logMs: 10_000 })
    const startMs = performance.now()
    for (;;) {
      const awaited = await missing().catch(error => {
        if (isFault(error, 'unauthorized')) throw error
        return `the daemon: ${messageOf(error)}`
      })
      if (awaited === undefined) return
      this.signal.throwIfAborted()
      // The later sentences of a daemon's error give advice for an outage, such as "flotilla recover", which would harm a migration.
      const [firstSentence] = awaited.split('. ')
      if (performance.now() - startMs > 1_000) line.show(`Waiting for ${firstSentence}`)
      await sleep(pollMs)
    }
  }
}
