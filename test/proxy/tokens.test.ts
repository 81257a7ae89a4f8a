/**
 * What callers may do, at every port: each route and each command, asked without a token, with a wrong one, one that has expired, one that was
 * removed, one with fewer rights, and one for other pins. Routes and commands are read from the program, so a new one is asked too.
 */
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { suite, test } from 'node:test'
import { readable, tokenRefusal } from '../../proxy/kubo/access/token-rights.ts'
import { table } from '../../proxy/kubo/commands/table.ts'
import type { RestRoute } from '../../proxy/rest/route.ts'
import { routes } from '../../proxy/rest/routes.ts'
import type { TokenOptions } from '../../src/api/customers.ts'
import { allows, rights } from '../../src/api/rights.ts'
import { requestsOf } from '../../src/pin-requests.ts'
import { testCid } from '../support/cids.ts'
import { call, openTestIpfsProxy, type Scripted, ScriptedKubo, says } from '../support/ipfs-proxy.ts'
import { endFeeds } from '../support/overrides.ts'
import { peerIds } from '../support/peer-ids.ts'
import { TestService } from '../support/pinning.ts'
import { openTestServer } from '../support/rest.ts'
import { answering, type TestCluster, testCluster } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'

const [cid, other, third] = [testCid(1), testCid(2), testCid(3)]
const secret = 'known to b alone'

async function tokenOf(cluster: TestCluster, name: string, options: TokenOptions = {}): Promise<string> {
  return (await cluster.addToken(name, options)).token.reveal()
}

/** A cluster in which the owner of `b/` has pinned, and tokens of every kind. */
async function opened() {
  const clock = { aheadMs: 0 }
  const cluster = await testCluster({ wallMs: () => Date.now() + clock.aheadMs })
  endFeeds(cluster)
  const [expired, removed] = [await tokenOf(cluster, 'expired', { may: 'administer', forMs: 1_000 }), await tokenOf(cluster, 'removed')]
  clock.aheadMs = 2_000
  await cluster.removeToken('removed')
  const byRight = await Promise.all(rights.map(async may => [may, await tokenOf(cluster, may, { may })] as const))
  const [a, b] = [await tokenOf(cluster, 'a', { prefix: 'a/' }), await tokenOf(cluster, 'b', { prefix: 'b/' })]
  const ofB = cluster.access.holder(b, '')
  assert.ok('api' in ofB)
  for (const one of [cid, other]) await ofB.api.pin(one, { name: `b/${secret}`, metadata: { secret } })
  await cluster.pin(third, { name: secret, metadata: { secret } })
  await cluster.settled()
  return { cluster, clock, byRight, a, b, wrong: { 'no token of the cluster': 'flotilla_00', expired, removed } }
}

const sent = (token: string) => ({ authorization: `Bearer ${token}` })

suite('the REST API', () => {
  const values: Readonly<Record<string, string>> = { cid, peer: peerIds[1], name: 'freespace', id: 'id 1', request: 'base', owner: 'b' }
  const pathOf = ({ path }: RestRoute, known = values) =>
    path.replace(/:(\w+)/g, (_, name) => known[name] ?? assert.fail(`this test needs a value for ${path}`)).replace('*', known.cid ?? '')
  const ask = async (url: string, route: RestRoute, headers: Readonly<Record<string, string>>, known = values) => {
    const body = route.body ? { body: `{"peer_id":"${peerIds[1]}"}` } : {}
    const answer = await fetch(`${url}${pathOf(route, known)}${route.method === 'POST' ? '?name=x&duty=full' : ''}`, {
      method: route.method,
      headers,
      ...body
    })
    return { status: answer.status, text: await answer.text() }
  }
  const isRefused = (status: number) => status === 401 || status === 403

  test('a route asks for the right that it names, and for a token that is valid', async () => {
    const { cluster, byRight, wrong } = await opened()
    await using server = await openTestServer(cluster)
    await Promise.all(
      routes.map(async route => {
        const what = `${route.method} ${route.path}`
        assert.equal(isRefused((await ask(server.url, route, {})).status), false, `${what} without a token, at a port without passwords`)
        for (const [kind, token] of Object.entries(wrong))
          assert.equal(
            (await ask(server.url, route, sent(token))).status === 401,
            route.right !== null,
            `${what} with a token that is ${kind}`
          )
      })
    )
    for (const [may, token] of byRight)
      for (const route of routes) {
        const { status } = await ask(server.url, route, sent(token))
        assert.equal(
          status === 403,
          route.right !== null && !allows(may, route.right),
          `${route.method} ${route.path} to ${may}: ${status}`
        )
      }
  })

  test('with the setting for it, a port without passwords answers nobody without a token', async () => {
    const { cluster, byRight } = await opened()
    await using server = await openTestServer(cluster, { isTokenRequired: true })
    for (const route of routes) assert.equal((await ask(server.url, route, {})).status === 401, route.right !== null, route.path)
    for (const [, token] of byRight) assert.equal((await fetch(`${server.url}/version`, { headers: sent(token) })).status, 200)
  })

  test('no route shows or changes what belongs to others', async () => {
    const { cluster, a, b } = await opened()
    await using server = await openTestServer(cluster)
    const before = JSON.stringify((await Array.fromAsync(cluster.allocations())).map(requestsOf))
    const seen: string[] = []
    for (const route of routes)
      for (const asked of [values, { ...values, cid: third }, { ...values, cid: testCid(9) }]) {
        const { status, text } = await ask(server.url, route, sent(a), asked)
        assert.ok(!text.includes(secret), `${route.method} ${route.path} shows a token the pins of others: ${text}`)
        assert.ok(status !== 500, `${route.method} ${route.path}: ${text}`)
        if (status === 200) seen.push(route.path)
      }
    const left = (await Array.fromAsync(cluster.allocations())).map(pin => requestsOf(pin).filter(({ name }) => !name.startsWith('a/')))
    assert.equal(JSON.stringify(left.filter(requests => requests.length > 0)), before)
    assert.ok(seen.includes('/pins/:cid'))
    // The test would see it.
    const shown = await ask(server.url, routes.find(({ path }) => path === '/allocations') ?? assert.fail(), sent(b))
    assert.ok(shown.text.includes(secret))
  })

  test('the token is also the password of any user, and the login of a port with passwords', async () => {
    const { cluster, a } = await opened()
    await using server = await openTestServer(cluster, { basicAuth: { ann: 'hunter2' } })
    const statusOf = async (user: string) =>
      (await fetch(`${server.url}/version`, { headers: { authorization: `Basic ${btoa(user)}` } })).status
    assert.deepEqual([await statusOf(`anybody:${a}`), await statusOf('ann:hunter2'), await statusOf('ann:other')], [200, 200, 401])
    assert.equal((await fetch(`${server.url}/version`, { headers: sent(a) })).status, 200)
  })

  test('a pin has the name of the user or the token that made it', async () => {
    const { cluster, byRight, a } = await opened()
    await using server = await openTestServer(cluster, { basicAuth: { ann: 'hunter2' } })
    const madeBy = async (authorization: string) => {
      const answer = await fetch(`${server.url}/pins/${testCid(8)}`, { method: 'POST', headers: { authorization } })
      return ((await answer.json()) as { created_by?: string }).created_by
    }
    assert.equal(await madeBy(`Basic ${btoa('ann:hunter2')}`), 'ann')
    assert.equal(await madeBy(`Bearer ${byRight[1]?.[1]}`), 'pin')
    assert.equal(await madeBy(`Bearer ${a}`), 'a')
  })
})

test('an upload asks for the right to pin', async () => {
  const { cluster, byRight, wrong } = await opened()
  await using kubo = await ScriptedKubo.start({ add: says({ Name: 'x', Hash: cid, Size: '9' }), 'pin/rm': says({ Pins: [cid] }) })
  await using server = await openTestServer(cluster, { kubo: { node: kubo.api, authorization: null, pinTimeoutMs: 120_000 } })
  const statusOf = async (headers: Readonly<Record<string, string>>) => {
    const body = new FormData()
    body.append('file', new Blob(['x']), 'x')
    return (await fetch(`${server.url}/add`, { method: 'POST', body, headers })).status
  }
  assert.equal(await statusOf({}), 200)
  for (const [kind, token] of Object.entries(wrong)) assert.equal(await statusOf(sent(token)), 401, kind)
  for (const [may, token] of byRight) assert.equal(await statusOf(sent(token)), allows(may, 'pin') ? 200 : 403, may)
})

test('running calls end when their token is removed or loses its right, or when a token becomes necessary, and no others do', async () => {
  const cluster = await testCluster()
  const running = new Set<string>()
  const endless: Scripted = (request, response, query) => {
    const name = query.get('arg') ?? 'upload'
    running.add(name)
    request.resume().socket.once('close', () => running.delete(name))
    // As Kubo does when its form is cut off.
    if (name === 'upload') request.once('end', () => response.destroy())
  }
  await using kubo = await ScriptedKubo.start({ 'log/tail': endless, add: endless })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  await using server = await openTestServer(cluster, { kubo: { node: kubo.api, authorization: null, pinTimeoutMs: 120_000 } })
  const tail = (name: string, headers = {}) => void call(proxy, `log/tail?arg=${name}`, { headers }).catch(() => {})
  for (const name of ['kept', 'removed', 'lowered']) tail(name, sent(await tokenOf(cluster, name, { may: 'administer' })))
  tail('anonymous')
  const headers = { ...sent(await tokenOf(cluster, 'upload')), 'content-type': 'multipart/form-data; boundary=b' }
  const upload = request(`${server.url}/add`, { method: 'POST', headers }).on('error', () => {})
  upload.write('--b\r\nContent-Disposition: form-data; name="file"; filename="x"\r\n\r\nthe beginning')
  await until('all calls run', () => running.size === 5)

  for (const name of ['removed', 'upload']) await cluster.removeToken(name)
  await cluster.changeToken('lowered', { may: 'read' })
  await until('three have ended', () => running.size <= 2)
  assert.deepEqual([...running].sort(), ['anonymous', 'kept'])
  await cluster.changeConfig({ set: { require_token: 'true' } })
  await until('the call without a token has ended', () => running.size <= 1)
  assert.deepEqual([...running], ['kept'])
})

test('each route of the pinning service asks for a token that is valid, and for the right to pin if it changes something', async () => {
  const { cluster, byRight, wrong } = await opened()
  await using service = await TestService.open(cluster)
  const calls = [
    ['GET', '/pins', 'read'],
    ['POST', '/pins', 'pin'],
    ['GET', `/pins/${third}`, 'read'],
    ['POST', `/pins/${third}`, 'pin'],
    ['DELETE', `/pins/${third}`, 'pin']
  ] as const
  const statusOf = async ([method, path]: (typeof calls)[number], token: string) => {
    const body = method === 'POST' ? { body: JSON.stringify({ cid: third }) } : {}
    return (await fetch(`${service.url}${path}`, { method, headers: sent(token), ...body })).status
  }
  // At once, because each answer to a wrong token is delayed.
  const refused = calls.flatMap(one =>
    Object.entries(wrong).map(async ([kind, token]) => assert.equal(await statusOf(one, token), 401, `${one} with a token that is ${kind}`))
  )
  await Promise.all(refused)
  for (const one of calls) {
    for (const [may, token] of byRight) {
      await cluster.pin(third)
      const status = await statusOf(one, token)
      assert.equal(status === 401 || status === 403, !allows(may, one[2]), `${one} to ${may}: ${status}`)
    }
  }
})

suite('two token owners who pin the same CID', () => {
  test('each has it under a name of their own, at each port, until they remove it', async () => {
    const { cluster, a, b } = await opened()
    await using rest = await openTestServer(cluster)
    await using service = await TestService.open(cluster)
    await using kubo = await ScriptedKubo.start({ version: says({ Version: '0.43.1' }), 'pin/rm': says({ Pins: [cid] }) })
    await using proxy = await openTestIpfsProxy(cluster, kubo)
    const viaRest = async (token: string, method = 'GET', path = `/allocations/${cid}`) => {
      const answer = await fetch(`${rest.url}${path}`, { method, headers: sent(token) })
      return (await answer.json()) as { name?: string; metadata?: Record<string, string> }
    }
    const viaKubo = async (token: string, path = 'pin/ls?names=true&type=recursive') =>
      JSON.parse((await call(proxy, path, { headers: sent(token) })).text)
    const viaService = async (token: string) => (await service.with(token).list({ cid })).results.map(({ pin }) => pin.name)
    const seen = async (token: string) => [
      (await viaRest(token)).name,
      (await viaKubo(token)).Keys?.[cid]?.Name,
      (await viaService(token))[0]
    ]

    await viaKubo(a, `pin/add?arg=${cid}`)
    assert.deepEqual(await seen(a), ['a/', 'a/', 'a/'])
    assert.deepEqual(await seen(b), [`b/${secret}`, `b/${secret}`, `b/${secret}`])
    // Renamed at one port.
    await viaRest(a, 'POST', `/pins/${cid}?name=mine&meta-app=1`)
    assert.deepEqual(await seen(a), ['a/mine', 'a/mine', 'a/mine'])
    assert.equal((await viaRest(a)).metadata?.app, '1')
    // A client without a token pins it too, and neither loses its pin.
    await cluster.pin(cid, { name: 'by hand' })
    assert.deepEqual([(await seen(a))[0], (await seen(b))[0]], ['a/mine', `b/${secret}`])
    await cluster.pin(cid, { ...(await cluster.pinset()).get(cid), version: (await cluster.pinset()).get(cid)?.version })

    assert.deepEqual(await viaKubo(a, `pin/rm?arg=${cid}`), { Pins: [cid] })
    assert.deepEqual(await seen(b), [`b/${secret}`, `b/${secret}`, `b/${secret}`])
    assert.equal((await viaRest(a)).name, undefined)
    assert.ok(!kubo.calls.some(call => call.startsWith('pin/rm')), 'Kubo itself removes nothing for a token')
    // Again: it is not this token's pin, and stays.
    assert.equal((await call(proxy, `pin/rm?arg=${cid}`, { headers: sent(a) })).status, 500)
    assert.ok((await cluster.pinset()).has(cid))

    // The last one takes the pin away.
    await viaRest(a, 'POST', `/pins/${other}`)
    await viaRest(b, 'DELETE', `/pins/${other}`)
    assert.equal((await viaRest(a, 'GET', `/allocations/${other}`)).name, 'a/')
    await viaRest(a, 'DELETE', `/pins/${other}`)
    assert.ok(!(await cluster.pinset()).has(other))
  })

  test('the pinning service finds a request by the name that its client gave', async () => {
    const { cluster, a, b } = await opened()
    await using service = await TestService.open(cluster)
    const [ofA, ofB] = [service.with(a), service.with(b)]
    const { status, body } = await ofA.add({ cid, name: 'holidays', meta: { app: '1' } })
    assert.deepEqual([status, body.pin.name], [202, 'a/holidays'])
    assert.deepEqual(
      (await ofA.list({ name: 'holidays' })).results.map(({ requestid }) => requestid),
      [body.requestid]
    )
    assert.deepEqual([(await ofB.get(body.requestid)).status, await ofB.remove(body.requestid)], [404, 404])
    assert.equal((await ofA.replace(body.requestid, { cid: testCid(5), name: 'holidays' })).status, 202)
    assert.deepEqual(
      (await ofA.list()).results.map(({ pin }) => pin.cid),
      [testCid(5)]
    )
    assert.equal((await ofB.list()).count, 2)
    assert.equal((await service.with('flotilla_00').get(body.requestid)).status, 401)
  })

  test('an expiry ends the pin of the token that set it, and no other', async () => {
    const { cluster, clock, a } = await opened()
    const caller = cluster.access.holder(a, '')
    assert.ok('api' in caller)
    const { api } = caller
    const soon = Date.now() + 60_000
    assert.equal((await api.pin(cid, { expireAt: soon })).expireAt, soon)
    assert.equal((await api.pin(testCid(7), { expireAt: soon })).expireAt, soon)
    assert.deepEqual([(await cluster.pinset()).get(cid)?.expireAt, (await cluster.pinset()).get(testCid(7))?.expireAt], [null, soon])
    clock.aheadMs = 60_001
    await assert.rejects(api.allocation(cid), /not part of the pinset/)
  })

  test('limits count the pins of the prefix, and a change of a pin needs no quota', async () => {
    const { cluster } = await opened()
    const token = await tokenOf(cluster, 'small', { prefix: 'small/', pinsMax: 2, bytesMax: 2_500 })
    const caller = cluster.access.holder(token, '')
    assert.ok('api' in caller)
    const { api } = caller
    const { faults } = cluster.member(0).kubo
    for (const [at, size] of [1_000, 1_000, 1_000, 1_600, 2_501].entries())
      faults.set(`dag/stat ${testCid(11 + at)}`, answering({ UniqueBlocks: 1, TotalSize: size }))
    await api.pin(testCid(11))
    await api.pin(testCid(12))
    await api.pin(testCid(12), { name: 'again' })
    await assert.rejects(api.pin(testCid(13)), /allows 2 pins, and has 2/)
    await api.unpin(testCid(11))
    await assert.rejects(api.pin(testCid(14)), /allows 2\.5 kB, and its pins have 1\.0 kB, and this one has 1\.6 kB: remove some/)
    await assert.rejects(api.pin(testCid(15)), /this one has 2\.5 kB: ask for a higher limit/)
    const [listed] = (await cluster.tokens()).filter(({ name }) => name === 'small')
    assert.deepEqual([listed?.pins, listed?.bytes], [1, 1_000])
  })
})

suite('the IPFS proxy', () => {
  const head = (name: string, query = '') => ({
    ...{ method: 'POST', target: `/api/v0/${name}${query}`, headers: [], text: '', hasUnknownExpectation: false }
  })
  const refusal = (may: (typeof rights)[number], prefix: string, name: string, query = '', kubo = '0.43.1') =>
    tokenRefusal({ author: { name: 'x', address: '' }, may, prefix }, head(name, query) as never, `/api/v0/${name}`, kubo)

  test('a command of the table asks for the right that it names, and those about all pins are not for a token with a prefix', () => {
    for (const may of rights)
      for (const prefix of may === 'administer' ? [''] : ['', 'a/'])
        for (const [name, { right, isAllowedWithPrefix }] of Object.entries(table)) {
          const isAllowed = allows(may, right) && (prefix === '' || isAllowedWithPrefix)
          assert.equal(refusal(may, prefix, name) === undefined, isAllowed, `${name} to ${may} under "${prefix}"`)
        }
  })

  test('all other commands of Kubo are refused, except those that read content', () => {
    const others = [
      'files/ls',
      'files/read',
      'config/show',
      'key/list',
      'shutdown',
      'repo/verify',
      'pin/verify',
      'pin/remote/ls',
      'refs/local',
      'block/rm'
    ]
    for (const name of [...others, 'swarm/peers', 'log/tail', 'new/command', 'filestore/ls', 'name/publish', 'p2p/listen', 'diag/profile'])
      for (const may of ['read', 'pin'] as const) assert.match(refusal(may, 'a/', name) ?? '', /does not allow/, name)
    for (const name of Object.keys(readable)) assert.equal(refusal('read', 'a/', name, `?arg=/ipfs/${cid}`), undefined)
  })

  test('the refusal names the path that a secret needs, except to a customer', () => {
    for (const [name, query] of [['files/ls'], ['repo/gc'], ['add', '?to-files=/x']] as const) {
      assert.match(refusal('pin', '', name, query) ?? '', new RegExp(`flotilla\\.door_access allows /api/v0/${name},`))
      assert.doesNotMatch(refusal('pin', 'a/', name, query) ?? '', /door_access/)
    }
  })

  test('files/stat reads content by its CID, and nothing of MFS', () => {
    for (const query of [
      '',
      '?arg=/',
      '?arg=/ipfs/',
      '?arg=/ipfs/secret',
      `?arg=/ipfs/${cid}/../../secret`,
      `?arg=/ipfs/${cid}/%2e%2e/%2e%2e`,
      `?arg=/ipfs/${cid}&arg=/secret`
    ])
      assert.match(refusal('read', 'a/', 'files/stat', query) ?? '', /does not allow files\/stat/, query)
  })

  test('an upload reaches nothing beside itself', () => {
    assert.equal(refusal('pin', 'a/', 'add', '?pin=false&cid-version=1'), undefined)
    for (const option of [
      ...['to-files=/x', 'to-files=false', 'to-files', 'of-a-newer-kubo=1', 'of-a-newer-kubo=false'],
      ...['nocopy=true', 'fscache=1', 'nocopy', 'nocopy=', 'nocopy=no', 'nocopy=false&nocopy=true', 'nocopy=false&%6Eocopy=T']
    ])
      assert.match(refusal('pin', 'a/', 'add', `?${option}`) ?? '', /the option/, option)
  })

  test('what clients send is allowed if it is switched off, or if Kubo does not act on it', () => {
    const calls = [
      ['add', 'trickle=False&only-hash=False&wrap-with-directory=False&pin=True&raw-leaves=False&nocopy=False'],
      ['add', 'fscache=false&nocopy=0&inline=false&inline-limit=32&silent=false'],
      ['add', 'ignore=a&ignore=b&ignore-rules-path=%2Frules&dereference-symlinks=true&repo-dir=%2Frepo'],
      ['add', 'preload=false&headers=%5Bobject+Object%5D&file-import-concurrency=5'],
      ['dag/put', 'format=cbor&input-enc=json'],
      ['get', 'arg=x&create=true'],
      ['ls', 'arg=x&long=true&human=true&sort-size=true&resolve-size=true'],
      ['dag/export', 'arg=x&local-only=true']
    ] as const
    for (const [name, query] of calls) assert.equal(refusal('pin', 'a/', name, `?${query}`), undefined, query)
  })

  test('a customer can neither store an oversized block, nor export from a Kubo that may crash by it', async () => {
    for (const name of ['block/put', 'dag/put', 'dag/import']) {
      assert.match(refusal('pin', 'a/', name, '?allow-big-block') ?? '', /the option allow-big-block/)
      assert.equal(refusal('pin', 'a/', name, '?allow-big-block=false') ?? refusal('pin', '', name, '?allow-big-block=true'), undefined)
    }
    assert.equal(refusal('read', '', 'dag/export', '?arg=x', '0.40.1'), undefined)
    const { cluster, a } = await opened()
    await using kubo = await ScriptedKubo.start({ version: says({ Version: '0.40.1' }), 'dag/export': says({}) })
    await using proxy = await openTestIpfsProxy(cluster, kubo)
    const exported = () => call(proxy, `dag/export?arg=${cid}`, { headers: sent(a) })
    await until('the proxy knows the version', async () => (await exported()).status === 403)
    assert.match((await exported()).text, /can crash a Kubo before 0.43.1/)
  })

  test('no odd call pins or unpins in Kubo alone, with or without a token', async () => {
    const { cluster, a, byRight } = await opened()
    const reached: string[] = []
    // As a Kubo that ignores all these options.
    const lenient =
      (name: string): Scripted =>
      (request, response) => {
        reached.push(name)
        request.resume().on('end', () => response.end(`${JSON.stringify({ Name: 'f', Hash: uploaded, Key: uploaded })}\n`))
      }
    const uploaded = testCid('uploaded')
    const names = ['add', 'add/x', 'block/put', 'pin/add', 'pin/rm', 'pin/update']
    await using kubo = await ScriptedKubo.start({
      ...Object.fromEntries(names.map(name => [name, lenient(name)])),
      version: says({ Version: '0.36.0' })
    })
    await using proxy = await openTestIpfsProxy(cluster, kubo)
    const body = '--b\r\nContent-Disposition: form-data; name="file"; filename="f"\r\n\r\ncontent\r\n--b--\r\n'
    const unreadable = [
      ['add?pin-name=a&pin-name=b', /key pin-name to have only a single value/],
      ['add?flotilla-wait=agreed&flotilla-wait=agreed', /key flotilla-wait/],
      ['add?only-hash=false&n=true', /key only-hash/],
      ['block/put?pin=true&cid-base=nope', /unsupported multibase/],
      [`pin/add?arg=${cid}&fast-provide-wait=soon`, /value "soon" to type "bool"/],
      [`pin/update?arg=${cid}&arg=${other}&fast-provide-dag=1&fast-provide-dag=1`, /key fast-provide-dag/],
      [`pin/rm?arg=${cid}&flotilla-wait=a&flotilla-wait=b`, /key flotilla-wait/],
      ['add', /no multipart boundary/, 'boundary = b']
    ] as const
    for (const login of [sent(a), sent(byRight[2]?.[1] ?? ''), {}]) {
      const send = (path: string, boundary = 'boundary=b') =>
        call(proxy, path, { body, headers: { ...login, 'content-type': `multipart/form-data; ${boundary}` } })
      reached.length = 0
      for (const [path, reason, boundary] of unreadable) {
        const { status, text } = await send(path, boundary)
        assert.deepEqual([status, reached], [400, []], path)
        assert.match(text, reason)
      }
      // Every Kubo runs these.
      for (const path of ['add?help=true', 'add?h', 'add/x', 'add?cid-base=b']) {
        assert.equal((await send(path)).status, 200, path)
        assert.ok((await cluster.pinset()).has(uploaded), path)
        await cluster.unpin(uploaded, { isAll: true })
      }
    }
  })

  test('a token with a prefix gets no answer of Kubo about pins, and Kubo never sees the token', async () => {
    const { cluster, a, byRight, wrong } = await opened()
    const headers: unknown[] = []
    await using kubo = await ScriptedKubo.start({
      ...{ 'pin/ls': says({ Cid: other, Type: 'indirect' }), version: says({ Version: '0.43.1' }), 'files/ls': says({ Entries: null }) },
      cat: (request, response) => {
        headers.push(request.headers.authorization)
        response.end('content')
      }
    })
    await using proxy = await openTestIpfsProxy(cluster, kubo)
    const as = (token: string, path: string) => call(proxy, path, { headers: sent(token) })
    assert.deepEqual(JSON.parse((await as(a, 'pin/ls')).text), {})
    assert.equal((await as(a, `pin/ls?arg=${cid}`)).status, 500)
    assert.deepEqual([(await as(a, `cat?arg=${cid}`)).text, headers], ['content', [undefined]])
    assert.equal((await as(a, 'files/ls')).status, 403)
    assert.equal((await as(byRight[2]?.[1] ?? '', 'files/ls')).status, 200)
    assert.equal((await call(proxy, 'files/ls')).status, 200, 'without a token, as ever')
    await Promise.all(Object.values(wrong).map(async token => assert.equal((await as(token, 'version')).status, 403)))
    await using closed = await openTestIpfsProxy(cluster, kubo, { isTokenRequired: true })
    assert.deepEqual([(await call(closed, 'version')).status, (await call(closed, 'version', { headers: sent(a) })).status], [403, 200])
  })
})
