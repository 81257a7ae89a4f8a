/** The exported client with the values that an ordinary program has, on a real Kubo. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { after, before, test } from 'node:test'
import { CID } from 'multiformats/cid'
import type { FlotillaClient } from '../../src/index.ts'
import { TestDaemon } from '../support/daemon.ts'
import { TestKubo } from '../support/kubo.ts'

// Covers: src/client

const opened = new AsyncDisposableStack()
const hello = 'QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN'
let client: FlotillaClient

before(async () => {
  const kubo = opened.use(await TestKubo.start())
  client = opened.use(opened.use(await TestDaemon.start(kubo.address)).client())
})
after(() => opened.disposeAsync())

test('a string, bytes, a file and a stream give the CID of "ipfs add"', async () => {
  const bytes = new TextEncoder().encode('hello\n')
  const forms = {
    string: 'hello\n',
    bytes,
    'a part of a buffer': Buffer.from('..hello\n..').subarray(2, 8),
    ArrayBuffer: bytes.buffer,
    Blob: new Blob([bytes]),
    File: new File([bytes], 'hello.txt'),
    'a stream of Node.js': Readable.from(['hel', Buffer.from('lo\n')]),
    'a stream of the web': new Blob([bytes]).stream()
  }
  for (const [form, content] of Object.entries(forms)) assert.equal((await client.upload(content)).cid, hello, form)
  assert.equal((await client.upload([{ path: 'a', content: 'hello\n' }]))[0]?.cid, hello)
  assert.equal((await client.upload('')).cid, 'QmbFMke1KXqnYyBBWxB74N4c5SBnJMVAiMNRcGu6x1AwQH')
})

test('a stream that fails, and a value that is no content, pin nothing', async () => {
  const failing = async function* (): AsyncIterable<string> {
    yield 'a half'
    throw new Error('the source has failed')
  }
  await assert.rejects(client.upload(failing(), { name: 'wrong' }), /the source has failed/)
  for (const wrong of [undefined, 7, { a: 1 }, [{ path: 'a', content: undefined }], Readable.from([{ a: 1 }])])
    await assert.rejects(client.upload(wrong as never, { name: 'wrong' }), { code: 'invalid' })
  assert.deepEqual(await Array.fromAsync(client.allocations({ name: 'wrong' })), [])
})

test('calls take a CID object, and refuse a text that would reach another route', async () => {
  const text = (await client.upload('an object', { wait: 'committed' })).cid
  const cid = CID.parse(text)
  assert.equal((await client.pin(cid, { name: 'object' })).cid, text)
  const { done, pinned } = await client.waitForCopies(cid, { until: 'all' })
  assert.deepEqual([done, pinned], [true, 1])
  const lists = [client.statuses({ cids: [cid] }), client.pinSizes([cid]), client.requestsFor([cid])]
  for (const list of lists) assert.equal((await Array.fromAsync<unknown>(list)).length, 1)
  assert.equal((await client.requests(cid)).length, 1)
  await client.unpin(cid)
  await assert.rejects(client.allocation(cid), { fault: { code: 'not_pinned', cid: text } })
  await assert.rejects(client.waitForCopies(cid), { code: 'not_pinned' })
  for (const call of [() => client.pin('recover'), () => client.status('page')]) await assert.rejects(call, /is not a CID/)
})

test('statuses, pages of pins and sizes keep their content in JSON', async () => {
  const { cid } = await client.upload('as JSON', { name: 'json' })
  const { id } = await client.id()
  const results = [await client.status(cid), await client.findPins({ search: 'json' }), await Array.fromAsync(client.repositories())]
  const [status, page, [sizes]] = JSON.parse(JSON.stringify(results))
  assert.deepEqual([status.peers[id].status, page.pins[0].copies[id].status], ['pinned', 'pinned'])
  assert.match(sizes.repoBytes, /^[1-9]\d+$/)
})
