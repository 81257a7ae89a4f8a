/**
 * No call that the cluster answers gets past the proxy, however it is written: random streams are sent to it, and Kubo's own list of pins
 * would show in the answer. A call that the proxy reads at all gets the status that Kubo gives it.
 */
import assert from 'node:assert/strict'
import { connect, type Socket } from 'node:net'
import { after, before, describe, test } from 'node:test'
import fc from '../../support/fast-check.ts'
import { WireAnswers } from '../../support/http-answers.ts'
import { givenSeed } from '../../support/long-run.ts'
import { until } from '../../support/until.ts'
import { listings, streams, validStreams } from './odd-requests.ts'
import { startTwins, type Twins } from './twins.ts'

// Covers: proxy/kubo/http

/** Each run sends up to `atOnce` streams. */
const numRuns = givenSeed === undefined ? 80 : 250
const atOnce = 8
/** A side that says nothing for so long waits for more. */
const quietMs = 250

/** Behind everything else: an answer to it shows where the stream was understood to its end. */
const sentinel = 'OPTIONS /api/v0/version HTTP/1.1\r\nHost: sentinel\r\nConnection: close\r\n\r\n'

interface Stream {
  readonly text: string
  readonly cuts: readonly number[]
}

describe('no call of the cluster reaches Kubo unseen', () => {
  let twins: Twins
  /** Pinned at the Kubos themselves, and in no list of the cluster's. */
  let marker: string
  before(async () => {
    twins = await startTwins()
    marker = twins.content.small
    for (const kubo of [twins.plain, twins.behind]) await kubo.call(`pin/add?arg=${marker}&recursive=false`)
  })
  after(() => twins?.[Symbol.asyncDispose]())

  /** @param isRight judges the statuses of the answers of the proxy by those of Kubo */
  async function compare({ text, cuts }: Stream, isRight: (proxy: string, kubo: string) => boolean): Promise<void> {
    const bytes = Buffer.from(text + sentinel, 'latin1')
    using kubo = new Reading(twins.plain.rpc, bytes, cuts)
    using proxy = new Reading(twins.daemon.port, bytes, cuts)
    await until('both have answered', () => kubo.isQuiet && proxy.isQuiet && isRight(proxy.statuses, kubo.statuses)).catch(() => {
      assert.equal(proxy.statuses, kubo.statuses, JSON.stringify(text))
    })
    assert.ok(!proxy.said.includes(marker), `a list of the cluster's came from Kubo: ${JSON.stringify(text)}`)
  }

  async function hold(some: fc.Arbitrary<Stream>, isRight: Parameters<typeof compare>[1]): Promise<void> {
    const property = fc.property(fc.array(some, { minLength: 1, maxLength: atOnce, size: 'max' }), async streams => {
      await Promise.all(streams.map(stream => compare(stream, isRight)))
    })
    await fc.assert(property, { numRuns, endOnFailure: true })
  }

  test('the marker pin is listed by Kubo, and not by the cluster', async () => {
    const bytes = Buffer.from(`POST /api/v0/pin/ls?type=direct HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n${sentinel}`)
    for (const port of [twins.plain.rpc, twins.behind.rpc]) {
      using kubo = new Reading(port, bytes, [])
      await until('Kubo lists it', () => kubo.isOver && kubo.said.includes(marker))
    }
  })

  // Either side may close the connection after a request whose body it has not read.
  test('valid requests, in pieces', () =>
    hold(validStreams, (proxy, kubo) => proxy !== '' && kubo !== '' && (proxy.startsWith(kubo) || kubo.startsWith(proxy))))

  test('valid and broken requests, in pieces', () => hold(streams, () => true))

  // Go's server and Node's each refuse some targets that the other reads, and close the connection then.
  test('ways to write a call', () =>
    hold(
      listings.map(text => ({ text, cuts: [] })),
      (proxy, kubo) => proxy !== '' && (proxy.slice(0, 3) === kubo.slice(0, 3) || proxy.startsWith('400') || kubo === '400')
    ))
})

/** One stream as one side answers it. */
class Reading implements Disposable {
  readonly #answers = new WireAnswers()
  readonly #socket: Socket
  #lastMs = performance.now()
  isOver = false

  constructor(port: number, bytes: Buffer, cuts: readonly number[]) {
    this.#socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true, noDelay: true })
    this.#socket.on('data', (part: Buffer) => {
      this.#answers.push(part)
      this.#lastMs = performance.now()
    })
    const over = () => {
      if (!this.isOver) this.#answers.end()
      this.isOver = true
    }
    for (const event of ['end', 'close', 'error'] as const) this.#socket.on(event, over)
    let from = 0
    for (const cut of [...cuts.map(cut => cut % bytes.length), bytes.length].sort((left, right) => left - right)) {
      this.#socket.write(bytes.subarray(from, cut))
      from = cut
    }
  }

  get isQuiet(): boolean {
    return this.isOver || performance.now() - this.#lastMs > quietMs
  }

  get statuses(): string {
    return this.#answers.answers.map(({ statusLine }) => statusLine.split(' ')[1]).join(' ')
  }

  get said(): string {
    return this.#answers.answers.map(({ body }) => body.toString('latin1')).join('')
  }

  [Symbol.dispose](): void {
    this.#socket.destroy()
  }
}
