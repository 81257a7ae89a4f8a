/** The long waits of a relayed read. `read-router.test.ts` has the rest, over real connections. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Exchange } from '../../../../proxy/kubo/http/exchange.ts'
import type { Continuation } from '../../../../proxy/kubo/reads/content-read.ts'
import { HolderRead, ownKubo } from '../../../../proxy/kubo/reads/holder-read.ts'
import { ReadTimeout } from '../../../../proxy/kubo/reads/read-timeout.ts'
import type { HttpCall } from '../../../../src/runtime/http-call.ts'
import type { PeerId } from '../../../../src/types.ts'
import { VirtualTime } from '../../../support/virtual-time.ts'

/** A text is sent, and a number is a pause in seconds. */
type Script = readonly (string | number)[]

const day = 86_400

function answerOf(script: Script, trailers: readonly string[] = []) {
  async function* content() {
    for (const step of script)
      if (typeof step === 'string') yield Buffer.from(step)
      else await new Promise(resolve => setTimeout(resolve, step * 1_000))
  }
  return { head: async () => ({ status: 200, headers: [] }), content, trailers, [Symbol.dispose]() {} } as unknown as HttpCall
}

interface Read {
  readonly holder: () => HttpCall
  readonly own?: Script
  readonly continuation?: Continuation
  readonly timeoutMs?: number
}

/** @returns what the client gets, and the second of virtual time at which that ends */
async function read({ holder, own = [day], continuation = 'bytes', timeoutMs }: Read) {
  using _time = new VirtualTime(() => assert.fail())
  const beganMs = performance.now()
  const holders = ['holder' as PeerId]
  const parts = { ask: async (source: string) => (source === ownKubo ? answerOf(own) : holder()), findHolders: async () => holders }
  const options = { holders, target: '/api/v0/get', read: { continuation }, timeout: new ReadTimeout(timeoutMs ?? null), cors: [] }
  const { signal } = new AbortController()
  let text = ''
  const response = {
    begin() {},
    write: (bytes: Buffer) => Boolean((text += bytes)),
    forward: (bytes: Buffer) => Boolean((text += bytes)),
    end: (trailers: string[][] = []) => (text += `<end${trailers.map(([, value]) => ` ${value}`).join('')}>`),
    abort: () => (text += '<broken>')
  }
  assert.ok(await new HolderRead(parts, options).serve({ response, signal } as unknown as Exchange))
  return [text, Math.round((performance.now() - beganMs) / 1_000)]
}

const failing = () => answerOf(['a'], ['X-Stream-Error', 'bad block'])

test("after a holder's error, this Kubo gets two minutes for each block, or the rest of the timeout, and then the error stands", async () => {
  assert.deepEqual(await read({ holder: failing, own: [100, 'a', 100, 'b'] }), ['ab<end>', 200])
  assert.deepEqual(await read({ holder: failing }), ['a<end bad block>', 120])
  assert.deepEqual(await read({ holder: failing, timeoutMs: 30_000 }), ['a<end bad block>', 30])
})

test('a silent holder is awaited as long as Kubo would wait, but only for two minutes if no other can continue its answer', async () => {
  const holder = () => answerOf(['a', 3_600, 'b'])
  assert.deepEqual(await read({ holder }), ['ab<end>', 3_600])
  assert.deepEqual(await read({ holder, continuation: 'none' }), ['a<broken>', 120])
  assert.deepEqual(await read({ holder, timeoutMs: 62_000 }), ['a<end context deadline exceeded>', 62])
})
