/** Who is let in, by password and by token, on a server with routes of all kinds. */
import assert from 'node:assert/strict'
import { mock, suite, test } from 'node:test'
import { SignJWT } from 'jose'
import { defaultCors } from '../../../proxy/http/cors.ts'
import { testCid } from '../../support/cids.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'

const users = { ann: 'hunter2', ben: 'other', ghost: '' }
const basic = (text: string) => `Basic ${Buffer.from(text).toString('base64')}`
const signed = (user: string, password: string, change: (token: SignJWT) => SignJWT = token => token, alg = 'HS256') =>
  change(new SignJWT().setProtectedHeader({ alg, typ: 'JWT' }).setIssuer(user)).sign(Buffer.from(password))
const ago = (seconds: number) => Math.floor(Date.now() / 1_000) - seconds

async function ask(url: string, authorization: string | undefined, method = 'GET', headers: Record<string, string> = {}) {
  const answer = await fetch(url, { method, headers: { ...headers, ...(authorization && { authorization }) } })
  const text = await answer.text()
  return { status: answer.status, message: answer.status === 401 ? JSON.parse(text).message : undefined, headers: answer.headers, text }
}

const routes = [
  ['GET', '/id'],
  ['GET', '/version'],
  ['GET', '/peers'],
  ['DELETE', '/peers/self'],
  ['GET', '/invitations'],
  ['POST', '/invitations'],
  ['DELETE', '/invitations/x'],
  ['GET', '/allocations'],
  ['GET', `/allocations/${testCid(1)}`],
  ['GET', '/pins'],
  ['GET', `/pins/${testCid(1)}`],
  ['POST', `/pins/${testCid(1)}`],
  ['DELETE', `/pins/${testCid(1)}`],
  ['POST', `/pins/ipfs/${testCid(1)}`],
  ['POST', '/pins/recover'],
  ['POST', `/pins/${testCid(1)}/recover`],
  ['GET', `/pins/${testCid(1)}/progress`],
  ['POST', '/add'],
  ['POST', '/ipfs/gc'],
  ['GET', '/ipfs/repositories'],
  ['GET', '/monitor/metrics'],
  ['GET', '/monitor/metrics/ping'],
  ['GET', '/health/overview'],
  ['GET', '/health/alerts'],
  ['GET', '/health/graph'],
  ['GET', '/health/bandwidth'],
  ['GET', '/state/export'],
  ['POST', '/state/import'],
  ['POST', '/state/import/trial'],
  ['POST', '/token'],
  ['GET', '/nothing']
] as const

test('each route refuses missing credentials, a wrong password, a wrong token and an expired one', async () => {
  const cluster = await testCluster()
  const leave = mock.method(cluster, 'leave')
  await using server = await openTestServer(cluster, { basicAuth: users })
  const over = await signed('ann', 'hunter2', token => token.setExpirationTime(ago(5)))
  const table = [
    [undefined, 'unauthorized: no auth provided'],
    [basic('ann:wrong'), 'unauthorized: access denied'],
    [`Bearer ${await signed('ann', 'wrong')}`, 'unauthorized: invalid token'],
    [`Bearer ${over}`, 'unauthorized: invalid token']
  ] as const
  await Promise.all(
    routes.flatMap(([method, path]) =>
      table.map(async ([shown, message]) => {
        const answer = await ask(server.url + path, shown, method)
        assert.deepEqual([answer.status, answer.message], [401, message], `${method} ${path} ${message}`)
      })
    )
  )
  assert.deepEqual([(await cluster.pinset()).size, leave.mock.callCount()], [0, 0])
  assert.equal((await ask(`${server.url}/health`, undefined)).status, 204)
})

suite('tokens', () => {
  test('POST /token gives a user a token, which is valid until the password changes', async () => {
    await using server = await openTestServer(await testCluster(), { basicAuth: users })
    const { token } = JSON.parse((await ask(`${server.url}/token`, basic('ann:hunter2'), 'POST')).text)
    for (let time = 0; time < 2; time++) assert.equal((await ask(`${server.url}/id`, `bearer ${token}`)).status, 200)
    const again = JSON.parse((await ask(`${server.url}/token`, `Bearer ${token}`, 'POST')).text)
    assert.deepEqual(JSON.parse(Buffer.from(again.token.split('.')[1], 'base64url').toString()), { iss: 'ann' })
    await using changed = await openTestServer(await testCluster(), { basicAuth: { ann: 'hunter3' } })
    assert.equal((await ask(`${changed.url}/id`, `Bearer ${token}`)).status, 401)
    await using open = await openTestServer(await testCluster())
    assert.equal((await ask(`${open.url}/token`, undefined, 'POST')).status, 401)
  })

  test('of other algorithms, users, times and of none at all are refused', async () => {
    await using server = await openTestServer(await testCluster(), { basicAuth: users })
    const status = async (token: string) => (await ask(`${server.url}/id`, `Bearer ${token}`)).status
    assert.equal(await status(await signed('ann', 'hunter2', token => token, 'HS512')), 200)
    const unsigned = `${Buffer.from('{"alg":"none"}').toString('base64url')}.${Buffer.from('{"iss":"ann"}').toString('base64url')}.`
    const wrong = [
      unsigned,
      'a.b.c',
      await signed('nobody', 'hunter2'),
      await signed('ben', 'hunter2'),
      await signed('ann', 'hunter2', token => token.setNotBefore(ago(-60))),
      await signed('ann', 'hunter2', token => token.setIssuedAt(ago(-60)))
    ]
    assert.deepEqual(await Promise.all(wrong.map(status)), [401, 401, 401, 401, 401, 401])
  })

  test('an expired one is refused although it was cached as valid', async t => {
    t.mock.timers.enable({ apis: ['Date'], now: Date.now() })
    await using server = await openTestServer(await testCluster(), { basicAuth: users })
    const soon = Math.floor(Date.now() / 1_000) + 2
    const token = await signed('ann', 'hunter2', token => token.setExpirationTime(soon))
    assert.equal((await ask(`${server.url}/id`, `Bearer ${token}`)).status, 200)
    t.mock.timers.setTime(soon * 1_000)
    assert.equal((await ask(`${server.url}/id`, `Bearer ${token}`)).status, 401)
  })
})

test('a page of an allowed origin can read that it has to show a password', async () => {
  await using server = await openTestServer(await testCluster(), { basicAuth: users, cors: { ...defaultCors, allowedOrigins: ['*'] } })
  const { status, headers } = await ask(`${server.url}/id`, undefined, 'GET', { origin: 'http://example.com' })
  assert.deepEqual([status, headers.get('access-control-allow-origin')], [401, '*'])
  assert.match(headers.get('www-authenticate') ?? '', /^Bearer .*, Basic /)
  // The browser would add a password that it remembers, for any page.
  const statusWith = async (login: string) => (await ask(`${server.url}/id`, login, 'GET', { origin: 'http://example.com' })).status
  assert.deepEqual([await statusWith(basic('ann:hunter2')), await statusWith(`Bearer ${await signed('ann', 'hunter2')}`)], [403, 200])
})
