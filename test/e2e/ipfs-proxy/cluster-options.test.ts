/** What scripts for the proxy of ipfs-cluster and applications with a customer's token send, in front of a real Kubo. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { TestDaemon } from '../../support/daemon.ts'
import { TestKubo } from '../../support/kubo.ts'
import { collect } from '../../support/stream.ts'

// Covers: proxy/kubo, proxy/options

const opened = new AsyncDisposableStack()
after(() => opened.disposeAsync())
const kubo = opened.use(await TestKubo.start())
const daemon = opened.use(await TestDaemon.start(kubo.address))
const client = opened.use(daemon.client())
const { token } = await client.addToken('shop', { may: 'pin', prefix: 'shop/' })

async function call(path: string, content?: string) {
  const form = new FormData()
  form.append('file', new Blob([content ?? '']))
  const request = { method: 'POST', headers: { authorization: `Bearer ${token.reveal()}` }, body: content ? form : null }
  const response = await fetch(`http://127.0.0.1:${daemon.port}/api/v0/${path}`, request)
  return { status: response.status, text: await response.text() }
}

test('a wrong or unsupported option of add is refused before anything is pinned', async () => {
  for (const option of ['expire-in=soon', 'replication-min=x', 'layout=trickle', 'format=car', 'no-pin=true', 'shard=true'])
    assert.match((await call(`add?${option}`, option)).text, new RegExp(option.split('=')[0] ?? ''))
  for (const options of [`name=${'n'.repeat(8_200)}`, Array.from({ length: 1_000 }, (_, at) => `meta-${at}=1`).join('&')])
    assert.match((await call(`add?${options}`, 'long')).text, /shorten them to 8192/)
  assert.deepEqual(await collect(client.allocations()), [])
})

test('the pin options of add apply', async () => {
  const { Hash } = JSON.parse((await call('add?name=report&expire-in=5h&replication=1&meta-of=me', 'text')).text)
  const [{ name, metadata, replicationMin, expireAt } = assert.fail()] = await client.requests(Hash)
  assert.deepEqual([name, { ...metadata }, replicationMin, Number(expireAt) > Date.now()], ['shop/report', { of: 'me' }, 1, true])
})

test('files/stat tells the size of a CID, and nothing about MFS', async () => {
  const { Hash } = JSON.parse((await call('add', 'layer')).text)
  assert.equal(JSON.parse((await call(`files/stat?arg=/ipfs/${Hash}`)).text).Size, 5)
  for (const path of ['/', '/ipfs/', '/ipfs/.', `/ipfs/${Hash}/../..`, `/ipfs/${Hash}/%2e%2e/%2e%2e`, `/ipfs/${Hash}&arg=/`])
    assert.equal((await call(`files/stat?arg=${path}`)).status, 403, path)
})
