/**
 * What passes at the start works later: for every key of the servers, each value that is accepted is given to real servers, which then have to
 * answer. The keys are those of the table, so a new key is tried without a change here.
 */
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { test } from 'node:test'
import { configKeys } from '../../../cli/config/config.ts'
import { parseConfig, put } from '../../../cli/config/parse.ts'
import { serverSettings } from '../../../cli/daemon/server-settings.ts'
import { openServers } from '../../../proxy/servers.ts'
import { openLog } from '../../../src/runtime/log.ts'
import { socketAddressOf, urlOf } from '../../../src/text/address.ts'
import { testCid } from '../../support/cids.ts'
import { FakeKubo } from '../../support/fake-kubo.ts'
import { partsOf, type TestCluster, testCluster } from '../../support/test-cluster.ts'

const words = [
  'a',
  'a b',
  ' a',
  'a,b',
  'a\nb',
  'a\u0000',
  'Łódź',
  'é',
  '*',
  'a:b',
  'https://a/',
  'bearer:a',
  'bearer:ł',
  'bearer:a\nb',
  'x'.repeat(5_000)
]
const headerNames = [
  'X-A',
  'X A',
  'Łódź',
  '',
  'Content-Length',
  'Transfer-Encoding',
  'Trailer',
  'Connection',
  'Date',
  'Vary',
  'Content-Type',
  '__proto__'
]
const values: readonly unknown[] = [
  ...[0, 1, 4_096, 2 ** 31, 2 ** 53 - 1, -1, 0.5],
  ...['0s', '1ns', '1ms', '9000h'],
  ...[true, false],
  ...words,
  ...words.map(word => ({ [word]: 'b' })),
  ...words.map(word => ({ a: word })),
  ...words.map(word => ({ 'X-A': [word, word] })),
  ...headerNames.map(name => JSON.parse(`{${JSON.stringify(name)}: ["1"]}`)),
  ...words.map(word => ({ a: { AuthSecret: word, AllowedPaths: ['/'] } }))
]
const anywhere = '/ip4/127.0.0.1/tcp/0'
const keys = configKeys.filter(
  ({ row: { path, isInert, isTemporary } }) =>
    /^(api|flotilla)\./.test(path) &&
    !isInert &&
    !isTemporary &&
    // Where others are: their addresses, and how to talk to them.
    !/(multiaddress|_file|node_https)$/.test(path)
)

/** The status and the body of an answer, with the headers that a page would send. */
function ask(url: string, { method = 'GET', user = 'a:b', origin = 'https://a' } = {}): Promise<{ status: number; body: string }> {
  return new Promise((resolve, reject) => {
    const headers = { authorization: `Basic ${Buffer.from(user).toString('base64')}`, origin }
    const call = request(url, { method, headers, agent: false }, answer => {
      let body = ''
      answer.on('data', chunk => (body += chunk))
      answer.on('error', reject).on('end', () => resolve({ status: answer.statusCode ?? 0, body }))
    })
    call.on('error', reject).end()
  })
}

/** What is wrong with the answers of the servers of this configuration; `undefined` if nothing is. */
async function fault(config: ReturnType<typeof parseConfig>['config'], api: TestCluster): Promise<string | undefined> {
  try {
    await using servers = await openServers(
      { ...partsOf(api), log: openLog({ level: 'silent', name: 'test' }) },
      { ...serverSettings(config, '/'), gateway: null }
    )
    const [user = 'a', password = 'b'] = Object.entries(config.api.restapi?.basicAuthCredentials?.reveal() ?? {})[0] ?? []
    const login = { user: `${user}:${password}` }
    const calls = [
      ...servers.rest.flatMap(address => [['/id', address, login] as const, ['/allocations', address, login] as const]),
      ...servers.pinning.map(address => ['/pins', address, {}] as const),
      ...servers.kubo.map(address => ['/api/v0/version', address, { method: 'POST', origin: urlOf(socketAddressOf(address)) }] as const)
    ]
    const answers = await Promise.all(calls.map(([path, address, how]) => ask(`${urlOf(socketAddressOf(address))}${path}`, how)))
    for (const { status, body } of answers) {
      if (status === 200) JSON.parse(body)
      else if (status >= 500) return `${status} ${body}`
    }
  } catch (error) {
    return String(error)
  }
  return undefined
}

test('the servers answer with every value that they accept', async () => {
  await using kubo = await FakeKubo.start()
  const api = await testCluster()
  await api.pin(testCid(1), {})
  const servers = {
    restapi: { http_listen_multiaddress: anywhere, cors_allowed_origins: ['https://a'] },
    pinsvcapi: { http_listen_multiaddress: anywhere, cors_allowed_origins: ['https://a'] },
    ipfsproxy: { listen_multiaddress: anywhere }
  }
  const wrong: string[] = []
  let accepted = 0
  for (const { row } of keys) {
    for (const value of values) {
      // Only the servers that the key is about: a server without a section stays closed.
      const own = Object.entries(servers).filter(([name]) => row.path.startsWith(`api.${name}.`) || row.path.startsWith('flotilla.'))
      const file = { api: structuredClone(Object.fromEntries(own)), ipfs_connector: { ipfshttp: { node_multiaddress: kubo.api } } }
      put(file, row.path.split('.'), value)
      let config: ReturnType<typeof parseConfig>['config']
      try {
        config = parseConfig(JSON.stringify(file), { file: 'service.json', variables: {} }).config
      } catch {
        continue
      }
      accepted++
      const found = await fault(config, api)
      if (found !== undefined) wrong.push(`${row.path} ${JSON.stringify(value).slice(0, 100)}: ${found}`)
    }
  }
  assert.deepEqual(wrong, [])
  assert.ok(accepted > 100, `${accepted} values`)
})
