/** Typed endpoints: the bytes that they send, validation, the local shortcut and the time limit. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import { z } from 'zod'
import { binaryCid, empty, endpoint, pairs, tuple } from '../../../cluster/net/endpoint.ts'
import type { CallHandler } from '../../../cluster/net/rpc.ts'
import { aborted } from '../../../src/runtime/lifetime.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import type { PeerId } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'

const [self, other] = ['self', 'other'] as [PeerId, PeerId]
const cid = testCid(1)
const sizes = endpoint('test/sizes', {
  request: tuple({ cids: z.array(binaryCid).max(2), after: binaryCid.nullable(), waitMs: z.number() }),
  response: pairs(binaryCid, z.number()),
  timeoutMs: ({ waitMs }) => 1_000 + waitMs
})
const request = { cids: [cid], after: null, waitMs: 500 }
const requestBytes = encode([[cidBytes(cid)], null, 500])
const response = new Map([[cid, 7]])
const responseBytes = encode([[cidBytes(cid), 7]])

/** An `Rpc` whose calls all go to `remote`. */
function fakeRpc(remote: (payload: Uint8Array, signal: AbortSignal) => Promise<Uint8Array>) {
  const served = new Map<string, { handler: CallHandler; open: boolean | undefined }>()
  return {
    self,
    served,
    handle: (name: string, handler: CallHandler, { open }: { open?: boolean } = {}) => void served.set(name, { handler, open }),
    call: (_to: PeerId, _name: string, payload: Uint8Array, options?: { signal?: AbortSignal | undefined }) =>
      remote(payload, options?.signal ?? assert.fail('a call has a signal'))
  }
}

const hanging = fakeRpc(async (_payload, signal) => Promise.reject(await aborted(signal).then(() => signal.reason)))

test('a call sends its fields as an array, and decodes the response', async () => {
  const rpc = fakeRpc(async payload => {
    assert.deepEqual(payload, requestBytes)
    return responseBytes
  })
  assert.deepEqual(await sizes.call(rpc, other, request), response)
})

test('a handler gets the decoded request and its sender, and never a malformed request', async () => {
  const rpc = fakeRpc(() => assert.fail())
  const received: unknown[] = []
  sizes.serve(rpc, (request, { from }) => {
    received.push([request, from])
    return response
  })
  const call = (payload: Uint8Array) =>
    rpc.served.get('test/sizes')?.handler(other, payload, { signal: new AbortController().signal }) ?? assert.fail()
  assert.deepEqual(await call(requestBytes), responseBytes)
  const tooMany = [cid, cid, cid].map(cidBytes)
  for (const malformed of [null, [[], null], [[], null, 1, 2], [tooMany, null, 1], [[], new Uint8Array([1]), 1]])
    await assert.rejects(call(encode(malformed)))
  assert.deepEqual(received, [[request, other]])
})

test('only an open endpoint is served to peers that are not members', () => {
  const rpc = fakeRpc(() => assert.fail())
  sizes.serve(rpc, () => response)
  endpoint('test/open', { request: empty, response: empty, timeoutMs: null, isOpen: true }).serve(rpc, () => null)
  assert.deepEqual([rpc.served.get('test/sizes')?.open, rpc.served.get('test/open')?.open], [false, true])
})

test('a call to this peer runs its own handler without the network', async () => {
  const [rpc, neighbour] = [fakeRpc(() => assert.fail()), fakeRpc(() => assert.fail())]
  await assert.rejects(sizes.call(rpc, self, request), /does not serve test\/sizes/)
  sizes.serve(rpc, () => response)
  sizes.serve(neighbour, () => new Map())
  assert.equal(await sizes.call(rpc, self, request), response)
})

test('a call ends at its time limit, which may depend on the request', async t => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const signals: AbortSignal[] = []
  const rpc = fakeRpc((payload, signal) => {
    signals.push(signal)
    return hanging.call(other, '', payload, { signal })
  })
  const call = sizes.call(rpc, other, request)
  t.mock.timers.tick(1_499)
  assert.equal(signals[0]?.aborted, false)
  t.mock.timers.tick(1)
  await assert.rejects(call, { name: 'TimeoutError' })
})

test('a failed call and a malformed response give the fallback, but an abort does not', async () => {
  const fallback = () => 'unknown'
  for (const rpc of [fakeRpc(() => Promise.reject(new Error('down'))), fakeRpc(async () => encode('nonsense'))])
    assert.equal(await sizes.callOr(rpc, other, request, { fallback }), 'unknown')
  const abort = new AbortController()
  const call = sizes.callOr(hanging, other, request, { signal: abort.signal, fallback })
  abort.abort(new Error('gave up'))
  await assert.rejects(call, /gave up/)
})
