/** How soon a change of pins is in a signed list. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { SigningKey } from '../../../cluster/published/keys.ts'
import { Publisher, type PublisherParts } from '../../../cluster/publishing/publisher.ts'
import { openLog } from '../../../src/runtime/log.ts'
import { testCid } from '../../support/cids.ts'
import { examplePin } from '../../support/pins.ts'

test('a change waits neither because the last list took long, nor for the network to take the name', async () => {
  let nowMs = 0
  let changed = (_changes: unknown) => {}
  const madeAt: number[] = []
  const list = { root: testCid('list'), signedAt: 0, waiting: 0 }
  const named = Promise.withResolvers<void>()
  const stop = new AbortController()
  const sleep = async (ms: number) => {
    await turn()
    nowMs += ms
    stop.signal.throwIfAborted()
  }
  const parts = {
    pinset: {
      publications: new Map([['books', { name: 'books', prefix: '', metadata: {}, seed: SigningKey.newSeed(), list }]]),
      onChange: (listener: typeof changed) => void (changed = listener),
      onReplaced: () => {}
    },
    maker: {
      async *make() {
        // All of a million pins are read.
        if (madeAt.length === 0) nowMs += 600_000
        madeAt.push(nowMs)
        yield [list.root, new Uint8Array()]
        changed([{ cid: examplePin.cid, after: examplePin }])
        return { root: list.root, waiting: new Set() }
      }
    },
    blocks: { import: (blocks: AsyncIterable<unknown>) => Array.fromAsync(blocks), putName: () => named.promise },
    catalogue: { tidy: () => {} },
    keeper: { expect: async () => {}, settle: () => {} },
    isLeader: () => true,
    nowMs: () => nowMs,
    clock: { monotonicMs: () => nowMs, sleep },
    log: openLog({ level: 'silent', name: 'publisher' })
  } as unknown as PublisherParts
  const publisher = new Publisher(parts, { renewMs: 20_000 })
  using _following = publisher.start()
  const running = publisher.run(stop.signal)
  for (let turns = 0; turns < 1_000 && madeAt.length < 2; turns++) await turn()
  stop.abort()
  named.resolve()
  await assert.rejects(running)
  const [first = 0, second = Number.POSITIVE_INFINITY] = madeAt
  assert.ok(second - first <= 31_000, `the second list came after ${second - first} ms`)
})
