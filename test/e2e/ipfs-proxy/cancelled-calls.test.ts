/** A call that waits for a block ends inside Kubo when it is cancelled or refused. It would otherwise hold Kubo's pin lock. */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { after, before, describe, test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { type Daemon, Daemons } from '../../support/daemons.ts'
import { chunked, multipart, multipartType, request } from '../../support/http-bytes.ts'
import { TestKubo } from '../../support/kubo.ts'
import { until } from '../../support/until.ts'

// Covers: proxy/kubo, cluster/kubo

describe('a call that waits for a block', { timeout: 200_000 }, () => {
  const held = new AsyncDisposableStack()
  const absent = testCid(1)
  let kubo: TestKubo
  let peer: Daemon
  let token: string
  /** A whole archive, and one that lacks a block. */
  let archives: Buffer

  async function archiveOf(node: unknown): Promise<Buffer> {
    const body = new FormData()
    body.append('file', new Blob([JSON.stringify(node)]))
    const root = JSON.parse((await kubo.call('dag/put', body)).text).Cid['/']
    return Buffer.from(await (await fetch(`${kubo.url}/api/v0/dag/export?arg=${root}&local-only`, { method: 'POST' })).bytes())
  }

  const isWaiting = async (): Promise<boolean> => (await kubo.call('bitswap/wantlist')).text.includes(absent)
  const untilEnded = () =>
    until('the call has ended', async () => !(await kubo.running()).some(name => /import|add|cat/.test(name)) && !(await isWaiting()))

  async function cancel(port: 'rest' | 'proxy', bytes: Buffer): Promise<void> {
    const client = connect(Number(peer.rest.split('/').at(-1)) + Number(port === 'proxy'), '127.0.0.1').resume()
    client.write(bytes)
    await until('Kubo waits', isWaiting).finally(() => client.destroy())
    await untilEnded()
  }

  before(async () => {
    kubo = held.use(await TestKubo.start())
    peer = await held.use(await Daemons.open({ peers: 1 })).start(0, { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address })
    await peer.process.logs('ready')
    token = (await peer.client.addToken('shop', { may: 'pin', prefix: 'shop/', bytesMax: 1_000_000 })).token.reveal()
    const form = multipart({ content: await archiveOf({}) }, { content: await archiveOf({ next: { '/': absent } }) })
    // With so much behind the form, Kubo would never read to the end of the body, as when the last chunk comes late.
    archives = Buffer.concat([form, Buffer.alloc(10_000, 'x')])
  })
  after(() => held.disposeAsync())

  for (const [port, path] of [
    ['proxy', '/api/v0/dag/import'],
    ['rest', '/add?format=car']
  ] as const) {
    test(`${path} ends when its client leaves`, async () => {
      await cancel(port, request(`POST ${path}`, { headers: [multipartType], body: archives }))
      const headers = [multipartType, 'Transfer-Encoding: chunked', `Authorization: Bearer ${token}`]
      await cancel(port, request(`POST ${path}`, { headers, body: chunked(archives) }))
    })
  }

  test('dag/import is refused after the pin timeout, and names the block', async () => {
    await using daemons = await Daemons.open({ peers: 1 })
    const impatient = await daemons.start(0, { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address, CLUSTER_IPFSHTTP_PINTIMEOUT: '1s' })
    await impatient.process.logs('ready')
    const body = new FormData()
    body.append('file', new Blob([Buffer.from(await archiveOf({ next: { '/': absent } }))]))
    const answer = await fetch(`http://127.0.0.1:${Number(impatient.rest.split('/').at(-1)) + 1}/api/v0/dag/import`, {
      method: 'POST',
      body
    })
    assert.equal(answer.status, 500)
    assert.match(await answer.text(), new RegExp(`lacks block ${absent}`))
    await untilEnded()
  })

  test('cat and pin/add end when their clients leave', async () => {
    for (const command of ['cat', 'pin/add']) await cancel('proxy', request(`POST /api/v0/${command}?arg=${absent}`))
  })
})
