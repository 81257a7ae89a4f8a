import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { parseConfig } from '../../../cli/config/parse.ts'
import { serverSettings, servesMembersPort } from '../../../cli/daemon/server-settings.ts'

test('the secret alone opens the REST API at the port of the peers only where it also lets a peer in', () => {
  const serves = (json: object) => servesMembersPort(parseConfig(JSON.stringify(json), { file: 'service.json', variables: {} }).config)
  const flotilla = { admission: 'invitation' }
  const users = { basic_auth_credentials: { ann: 'hunter2' } }
  assert.equal(serves({}), true)
  assert.equal(serves({ flotilla }), false)
  assert.equal(serves({ flotilla, api: { restapi: users } }), true)
  assert.equal(serves({ api: { ipfsproxy: {} } }), false)
})

test('a limit for requests also limits their heads, as Node asks for it', () => {
  const limits = (restapi: object) => {
    const { config } = parseConfig(JSON.stringify({ api: { restapi } }), { file: 'service.json', variables: {} })
    const { readTimeoutMs, readHeaderTimeoutMs } = serverSettings(config, '/').rest ?? {}
    const server = createServer({ requestTimeout: readTimeoutMs, headersTimeout: readHeaderTimeoutMs })
    return [server.requestTimeout, server.headersTimeout]
  }
  assert.deepEqual(limits({ read_timeout: '3s' }), [3_000, 3_000])
  assert.deepEqual(limits({ read_timeout: '9s' }), [9_000, 5_000])
  assert.deepEqual(limits({}), [0, 5_000])
})
