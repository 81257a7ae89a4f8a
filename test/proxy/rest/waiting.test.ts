/** The REST port of a peer that cannot serve. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openStartupServer } from '../../../proxy/rest/server.ts'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import { isFault } from '../../../src/errors.ts'
import { openLog } from '../../../src/runtime/log.ts'
import { socketAddressOf, urlOf } from '../../../src/text/address.ts'
import { testCid } from '../../support/cids.ts'
import { restSettings } from '../../support/rest.ts'

const log = openLog({ level: 'silent', name: 'test' })

test('every call gets the current reason of the wait, also one with a body, and only with the password', async () => {
  let reason = 'the disk is full'
  const settings = { ...restSettings, basicAuth: { ann: 'one' } }
  await using server = await openStartupServer({ log }, settings, { reason: () => reason, isStarting: false })
  const url = urlOf(socketAddressOf(server.addresses[0] ?? ''))
  await using client = new FlotillaClient({ address: url, basicAuth: 'ann:one' })
  const saysWhy = (error: unknown) => isFault(error, 'not_ready') && error.message === reason
  await assert.rejects(client.pin(testCid(1)), saysWhy)
  reason = 'it is still full'
  await assert.rejects(client.overview(), saysWhy)
  const headers = { authorization: `Basic ${btoa('ann:one')}` }
  const upload = await fetch(`${url}/add`, { method: 'POST', headers, body: new Uint8Array(200_000) })
  assert.deepEqual([upload.status, JSON.parse(await upload.text()).message], [503, reason])
  assert.equal((await fetch(`${url}/pins`)).status, 401)
  await using withToken = new FlotillaClient({ address: url, token: 'flotilla_0123' })
  await assert.rejects(withToken.overview(), error => isFault(error, 'not_ready') && /cannot check tokens yet/.test(error.message))
  assert.equal((await fetch(`${url}/health`)).status, 503, 'a balancer sends its clients elsewhere')
})

test('a peer that starts counts as running, because those that it waits for may be sent to it only then', async () => {
  await using server = await openStartupServer({ log }, restSettings, { reason: () => 'it waits for others', isStarting: true })
  const url = urlOf(socketAddressOf(server.addresses[0] ?? ''))
  assert.equal((await fetch(`${url}/health`)).status, 204)
  assert.equal((await fetch(`${url}/id`)).status, 503)
})
