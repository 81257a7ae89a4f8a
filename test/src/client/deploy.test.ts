/** The steps of a deploy when calls fail or answers are lost, and the addresses that it prints. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Name, nameJson } from '../../../src/api/names.ts'
import { type DeployClient, type DeploySource, deploy } from '../../../src/client/deploy.ts'
import { dnsRecords, gatewayAddresses } from '../../../src/client/name-addresses.ts'
import { ClusterError, refused } from '../../../src/errors.ts'
import { parseMultiaddr } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'

const [old, uploaded, other] = [testCid(1), testCid(2), testCid(3)]
const lost = new ClusterError({ code: 'outcome_unknown' }, 'the connection broke')
const created = '2026-05-11T10:17:41Z'

/** @param cids of its versions, the oldest first */
function nameWith(cids: readonly Cid[], fields = {}): Name {
  const versions = cids.map((cid, at) => ({ number: at + 1, cid, created, state: 'pinned' })).reverse()
  return nameJson.read({ label: 'books', id: 'k51', current: cids.length || null, versions, created, ...fields }, 'name')
}

/** A peer whose `setName` fails, and which then shows `after`. */
function failing(error: unknown, after: () => Name, changes: Partial<DeployClient> = {}) {
  const calls: string[] = []
  const client: DeployClient = {
    checkName: async () => nameWith([old]),
    caller: async () => ({ name: 'ann', may: 'pin', prefix: '', bytesMax: 100 }),
    async *setName() {
      yield* []
      throw error
    },
    name: async () => after(),
    async unpin(cid, { request, signal } = {}) {
      calls.push(`unpin ${cid} ${request}${signal?.aborted ? ' aborted' : ''}`)
      throw refused('gone')
    },
    ...changes
  }
  const source: DeploySource = {
    bytes: 100,
    async upload({ staging }) {
      calls.push(`upload ${staging?.id}`)
      return { name: '', cid: uploaded, size: 100, allocations: [] }
    }
  }
  return { client, source, calls }
}

test('nothing is uploaded if the name is refused, or the site exceeds the whole quota', async () => {
  const taken = failing(lost, assert.fail, { checkName: () => Promise.reject(refused('taken')) })
  await assert.rejects(deploy(taken.client, 'books', taken.source), { message: 'taken' })
  const full = failing(lost, assert.fail)
  await assert.rejects(deploy(full.client, 'books', { ...full.source, bytes: 101 }), {
    message: /allows 100 B, and this site has 1 B more/
  })
  assert.deepEqual([...taken.calls, ...full.calls], [])
})

test('after an abort the temporary request is removed, and no other', async () => {
  const stop = new AbortController()
  const reason = refused('interrupted')
  stop.abort(reason)
  const { client, source, calls } = failing(reason, () => nameWith([old]))
  await assert.rejects(deploy(client, 'books', source, { signal: stop.signal }), reason)
  assert.match(calls.join(), new RegExp(`^upload (\\w{16}),unpin ${uploaded} staged-\\1$`))
})

test('a deploy whose answer is lost succeeds only if the name shows its version', async () => {
  const switched = failing(lost, () => nameWith([old, uploaded]))
  assert.equal((await deploy(switched.client, 'books', switched.source)).name.current, 2)
  for (const after of [() => nameWith([old]), () => nameWith([old, other]), () => assert.fail('the peer is down')]) {
    const { client, source } = failing(lost, after)
    await assert.rejects(deploy(client, 'books', source), { code: 'outcome_unknown', message: /not known whether the name was switched/ })
  }
})

function peerWith(gateway: string | undefined, published?: string) {
  const services = { ...(gateway && { gateway: [parseMultiaddr(gateway)] }), ...(published && { public: [parseMultiaddr(published)] }) }
  return { addresses: [], services }
}

test('only addresses that the caller can reach are shown', () => {
  const books = nameWith([old])
  const [local, open] = ['/ip4/127.0.0.1/tcp/9098', '/ip4/0.0.0.0/tcp/9098']
  const published = '/dns/example.net/tcp/443/tls/http'
  const cases = [
    [peerWith(local), '127.0.0.1', ['http://k51.ipns.localhost:9098/', 'http://127.0.0.1:9098/ipns/k51/']],
    [peerWith(`${local}/https`), 'localhost', ['https://127.0.0.1:9098/ipns/k51/']],
    [peerWith(local), 'api.example.org', []],
    [peerWith(undefined), '127.0.0.1', []],
    [peerWith(open), '[2001:db8::1]', ['http://[2001:db8::1]:9098/ipns/k51/']],
    [peerWith(open, published), 'api.example.org', ['https://example.net/ipns/k51/']]
  ] as const
  for (const [peer, host, expected] of cases) assert.deepEqual(gatewayAddresses(books, peer, host), expected)
  assert.deepEqual(gatewayAddresses(nameWith([]), peerWith(local), 'localhost'), [])
  // The name of a secp256k1 key is too long for a host.
  const id = 'k'.repeat(65)
  assert.deepEqual(gatewayAddresses(nameWith([old], { id }), peerWith(local), 'localhost'), [`http://127.0.0.1:9098/ipns/${id}/`])
})

test('DNS records lead to the public address of the gateway, and never to themselves', () => {
  const records = (name: Name, published?: string) =>
    dnsRecords(name, 'books.example', peerWith(undefined, published)).map(record => Object.values(record).join(' '))
  const books = nameWith([old])
  const link = '_dnslink.books.example. TXT dnslink=/ipns/k51'
  assert.deepEqual(records(books, '/dns/example.net/tcp/443/tls/http'), ['books.example. CNAME example.net.', link])
  assert.deepEqual(records(books, '/ip4/192.0.2.1/tcp/80/http'), ['books.example. A 192.0.2.1', link])
  assert.deepEqual(records(books, '/dns/books.example/tcp/443/tls/http'), ['books.example. A ', link])
  assert.deepEqual(records(nameWith([old], { id: '', tracking: { source: '/ipns/books.example' } })), ['books.example. A '])
})
