import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { RequestListener, ServerResponse } from 'node:http'
import { connect } from 'node:net'
import { Readable } from 'node:stream'
import { finished } from 'node:stream/promises'
import { test } from 'node:test'
import { requestsMax } from '../../../proxy/gateway/slots.ts'
import { testCid } from '../../support/cids.ts'
import { openPublicGateway } from '../../support/public-gateway.ts'
import { until } from '../../support/until.ts'

const site = `/ipfs/${testCid(1)}`
const from = (address: string) => ({ 'x-forwarded-for': address })
const chunk = Buffer.alloc(1 << 16)

/** `/slow` sends its first bytes and waits, `/endless` never stops sending. */
function scriptedKubo(slow: ServerResponse[] = []): RequestListener {
  return ({ url = '', headers }, response) => {
    if (url.endsWith('/slow')) slow.push(response.writeHead(200, { 'content-length': 10 })) && response.write('12345')
    else if (url.endsWith('/endless'))
      new Readable({
        read() {
          this.push(chunk)
        }
      }).pipe(response)
    else response.end(headers['x-forwarded-for'])
  }
}

test('a client at its limit gets 429 that a page can read, while others and followers go on', async () => {
  await using gateway = await openPublicGateway({ kubo: scriptedKubo(), section: { client_requests_max: 2 } })
  await Promise.all([gateway.open(`${site}/slow`, from('2001:db8::1')), gateway.open(`${site}/slow`, from('2001:db8::2'))])
  const third = gateway.ask(site, from('198.51.100.9, 2001:db8::3'))
  await until('it waits', async () => (await gateway.metric('waiting_requests')) === 1)
  assert.equal((await gateway.ask(site, from('2001:db8::3, 192.0.2.1'))).body, '192.0.2.1', 'only the believed address is passed on')
  assert.notEqual((await gateway.ask('/followers/v1', from('2001:db8::3'), 'POST')).status, 429)
  await gateway.clock.advance(10_000)
  const { status, headers, body } = await third
  assert.deepEqual([status, headers['retry-after'], headers['access-control-allow-origin']], [429, '1', '*'])
  assert.match(body, /your address has 2 other requests/)
  assert.equal(await gateway.metric('refusals_total{reason="client_requests"}'), 1)
  assert.match(gateway.warnings.join(), /"address":"2001:db8::3"/)
})

test('a local proxy that is not trusted is named in the log once, and its clients have no limit', async () => {
  await using gateway = await openPublicGateway({ kubo: scriptedKubo(), section: { client_requests_max: 1, trusted_proxies: [] } })
  await Promise.all([1, 2, 3].map(() => gateway.open(`${site}/slow`, from('192.0.2.1'))))
  assert.equal(gateway.warnings.length, 1)
  assert.match(gateway.warnings[0] ?? '', /"address":"127.0.0.1".*api\.gateway\.trusted_proxies/)
})

test('with all slots taken, a newcomer gets that of a stalled reader, whose response does not look complete; the next gets 503', async () => {
  await using gateway = await openPublicGateway({ kubo: scriptedKubo() })
  const stalled = await gateway.open(`${site}/endless`)
  for (let count = 1; count < requestsMax; count++) await gateway.open(`${site}/slow`)
  let bytes = 0
  await until('all buffers are full', async () => bytes === (bytes = await gateway.metric('sent_bytes_total{source="own"}')))
  await gateway.clock.advance(5_200)
  const newcomers = [gateway.open(`${site}/slow`, from('192.0.2.1')), gateway.open(`${site}/slow`, from('192.0.2.1'))]
  await until('they wait', async () => (await gateway.metric('waiting_requests')) === 2)
  await gateway.clock.advance(10_100)
  assert.deepEqual((await Promise.all(newcomers)).map(({ statusCode }) => statusCode).toSorted(), [200, 503])
  await assert.rejects(finished(stalled.resume()))
  assert.equal(await gateway.metric('cut_off_total{reason="stalled"}'), 1)
})

test('pipelined requests are answered in order, and free their slots if the client leaves before their turn', async () => {
  const slow: ServerResponse[] = []
  await using gateway = await openPublicGateway({ kubo: scriptedKubo(slow) })
  const socket = connect(gateway.port, '127.0.0.1').resume()
  await once(socket, 'connect')
  socket.write(`GET ${site}/slow HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`.repeat(20))
  await until('the first runs', async () => slow.length === 1 && (await gateway.metric('open_requests')) === 20)
  slow[0]?.end('67890')
  await until('the second runs', () => slow.length === 2)
  socket.destroy()
  await until('all slots are free', async () => (await gateway.metric('open_requests')) === 0)
  assert.equal(slow.length, 2)
})

test('requests are counted by status and source, and bytes while they flow', async () => {
  const slow: ServerResponse[] = []
  await using gateway = await openPublicGateway({ kubo: scriptedKubo(slow) })
  await gateway.ask('/other')
  const download = await gateway.open(`${site}/slow`)
  await once(download, 'readable')
  assert.deepEqual([await gateway.metric('sent_bytes_total{source="own"}'), await gateway.metric('open_requests')], [5, 1])
  slow[0]?.write('678', () => slow[0]?.destroy())
  await assert.rejects(finished(download.resume()))
  await until('it has ended', async () => (await gateway.metric('open_requests')) === 0)
  const expected = {
    'requests_total{status="4xx",source="none"}': 1,
    'requests_total{status="2xx",source="own"}': 1,
    'sent_bytes_total{source="own"}': 8,
    'first_byte_seconds_count{source="own"}': 1,
    'cut_off_total{reason="source"}': 1
  }
  for (const [name, value] of Object.entries(expected)) assert.equal(await gateway.metric(name), value, name)
})

test('there is no tunnel through a reverse proxy, in which a client could name itself', async () => {
  await using gateway = await openPublicGateway()
  const socket = connect(gateway.port, '127.0.0.1').end(
    'CONNECT a.example:80 HTTP/1.1\r\nHost: a.example\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n'
  )
  assert.deepEqual(await socket.toArray(), [])
})
