/** Tokens in a cluster: real consensus over a network in memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Callers } from '../../../../cluster/features/customers/callers.ts'
import { Tokens } from '../../../../cluster/features/customers/tokens.ts'
import { Owners } from '../../../../cluster/pins/owners.ts'
import { Pins } from '../../../../cluster/pins/pins.ts'
import type { ClusterApi } from '../../../../src/api/cluster-api.ts'
import { ClusterError, isFault } from '../../../../src/errors.ts'
import { systemClock } from '../../../../src/runtime/clock.ts'
import type { Cid } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { type TestPeer, TestPeers } from '../../../support/consensus.ts'
import { three } from '../../../support/consensus-pins.ts'
import { idleTracker, pinHooks, withoutFeatures } from '../../../support/pin-hooks.ts'
import { timeOf, uploads } from '../../../support/pin-parts.ts'
import { quotasOver } from '../../../support/quotas.ts'

/** What a peer needs for tokens. Its Kubo has everything, and each CID has a thousand bytes. */
function withTokens(peer: TestPeer, { nowMs = (): number => 1_000_000 } = {}) {
  const { id: self, consensus, pinset, rpc } = peer
  const quotas = quotasOver(pinset)
  const parts = { self, consensus, pinset, quotas, rpc, clock: systemClock, nowMs, requireState: () => {}, emit: () => {} }
  const tokens = new Tokens({ ...parts, time: timeOf(nowMs) })
  tokens.start()
  const pins = new Pins(
    {
      ...withoutFeatures,
      hooks: pinHooks({ quotas }),
      ...parts,
      resolve: () => assert.fail(),
      candidates: () => [],
      agreedTimeMs: nowMs,
      time: timeOf(nowMs),
      uploads,
      tracker: idleTracker
    },
    { replicationMin: -1, replicationMax: -1 }
  )
  // The part of `ClusterApi` that pins need.
  const api = {
    pin: pins.pin.bind(pins),
    unpin: pins.unpin.bind(pins),
    async allocation(cid: Cid) {
      return (await pinset.get(cid)) ?? Promise.reject(new ClusterError({ code: 'not_pinned', cid }, 'not pinned'))
    }
  } as unknown as ClusterApi
  const callers = new Callers({
    isOldVersionOf: async () => false,
    isCutOff: () => false,
    onSecret: () => {},
    policy: () => ({}),
    isTokenRequired: () => false,
    beginUpload: () => assert.fail('nothing is uploaded here'),
    ...{
      api,
      owners: new Owners(() => pinset.tokens),
      nowMs,
      time: timeOf(nowMs),
      requireState: () => {},
      nameProblemsUnder: () => [],
      isKuboUp: () => true,
      pinsUnder: () => assert.fail('unused'),
      shortages: {} as never,
      allowanceOf: () => assert.fail('unused'),
      onUse: name => tokens.noteUse(name)
    },
    tokens: () => pinset.tokens
  })
  const holder = (token: string) => callers.holder(token, '10.0.0.1')
  return { tokens, holder, quotas }
}

function apiOf(caller: ReturnType<Callers['holder']>): ClusterApi {
  assert.ok('api' in caller, String(caller))
  return caller.api
}

test('a token works on every peer, and on none as soon as it is removed', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const all = [1, 2, 3].map(number => withTokens(peers.get(number)))
  const [first, second, last] = all as [(typeof all)[0], (typeof all)[0], (typeof all)[0]]
  const token = (await first.tokens.add('site', { prefix: 'site/', author: { name: 'ann', address: '' } })).token.reveal()
  assert.match(token, /^flotilla_[0-9a-f]{40}$/)
  assert.equal((await apiOf(last.holder(token)).pin(testCid(1))).name, 'site/')
  const [listed] = await second.tokens.list()
  assert.deepEqual([listed?.createdBy, listed?.pins, typeof listed?.lastUsedAt], ['ann', 1, 'number'])
  for (let round = 0; round < 10; round++) {
    const made = (await first.tokens.add(`round-${round}`)).token.reveal()
    assert.deepEqual(await second.tokens.remove(`round-${round}`), { unconfirmed: [] })
    for (const { holder } of all) assert.ok(isFault(holder(made), 'unauthorized'))
  }
  await assert.rejects(first.tokens.add('site'), /there is a token site already/)
  await assert.rejects(first.tokens.remove('other'), /there is no token other/)
})

test('removing a token names the peers that did not confirm it', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const away = [1, 2, 3].find(number => number !== peers.leader()) ?? 0
  const asked = withTokens(peers.get(peers.leader() ?? 0))
  const { tokens: _other } = withTokens(peers.get([1, 2, 3].find(number => number !== peers.leader() && number !== away) ?? 0))
  await asked.tokens.add('site')
  await peers.get(away).kill()
  assert.equal((await asked.tokens.remove('site')).unconfirmed.length, 1)
})

test('a limit holds though all peers take pins at the same moment', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const all = [1, 2, 3].map(number => withTokens(peers.get(number)))
  const token = (await all[0]!.tokens.add('site', { prefix: 'site/', pinsMax: 10 })).token.reveal()
  const made = await Promise.allSettled(Array.from({ length: 30 }, (_, at) => apiOf(all[at % 3]!.holder(token)).pin(testCid(at))))
  assert.equal(made.filter(({ status }) => status === 'fulfilled').length, 10)
  for (const one of made) if (one.status === 'rejected') assert.match(String(one.reason), /allows 10 pins/)
  assert.equal(peers.get(1).pinset.count, 10)
})

test('a token ends by the time of the cluster', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  let now = 1_000_000
  const { tokens, holder } = withTokens(peers.get(1), { nowMs: () => now })
  const token = (await tokens.add('site', { forMs: 60_000 })).token.reveal()
  assert.ok('api' in holder(token))
  now += 60_000
  assert.match(String(holder(token)), /the token site has expired/)
})
