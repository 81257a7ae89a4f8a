/** Settings for the whole cluster, on real peers in memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseConfig } from '../../../../cli/config/parse.ts'
import { policySettings } from '../../../../cli/daemon/policy-settings.ts'
import { keyChangesOf, withChanges } from '../../../../cluster/features/config/config-edits.ts'
import { ignoredSettings } from '../../../../cluster/features/config/config-health.ts'
import { readConfig } from '../../../../cluster/features/config/config-table.ts'
import { awaitPolicy } from '../../../../cluster/features/config/policy-wait.ts'
import type { ClusterApi } from '../../../../src/api/cluster-api.ts'
import type { ConfigEdit } from '../../../../src/api/config.ts'
import { FlotillaClient } from '../../../../src/client/node-client.ts'
import { systemClock } from '../../../../src/runtime/clock.ts'
import { testCid } from '../../../support/cids.ts'
import { runner } from '../../../support/command.ts'
import { openTestIpfsProxy, ScriptedKubo } from '../../../support/ipfs-proxy.ts'
import { openTestServer } from '../../../support/rest.ts'
import { collect, streamOf } from '../../../support/stream.ts'
import { testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const copies = (count: number) => ({ replication_factor_min: `${count}`, replication_factor_max: `${count}` })
const requireToken = { set: { require_token: 'true' } }
const withUsers = (users: object) => ({ api: { restapi: { basic_auth_credentials: users } } })

async function agreedOn(peer: ClusterApi): Promise<readonly string[]> {
  return (await peer.config()).settings.filter(({ source }) => source === 'cluster').map(({ key, value }) => `${key}=${value}`)
}

async function notesOf(peer: ClusterApi, pattern: RegExp): Promise<readonly string[]> {
  return ((await peer.overview()).notes ?? []).filter(note => pattern.test(note))
}

test('factors win over the file of another peer until they are unset, and leave existing pins alone', async () => {
  const cluster = await testCluster({ peers: 3, files: [{}, { cluster: { replication_factor_min: 1, replication_factor_max: 1 } }] })
  const { peer } = cluster.member(1)
  await peer.pin(testCid(1))
  assert.match((await notesOf(cluster, /differ/)).join(), /replication_factor_min: -1 on peer-0, peer-2; 1 on peer-1\./)
  await cluster.changeConfig({ set: copies(2) })
  await peer.pin(testCid(2))
  assert.deepEqual(await notesOf(cluster, /differ/), [])
  await cluster.changeConfig({ unset: Object.keys(copies(2)) })
  await peer.pin(testCid(3))
  const holders = await Array.fromAsync([1, 2, 3], async number => (await peer.allocation(testCid(number))).allocations.length)
  assert.deepEqual(holders, [1, 2, 1])
})

test('tags and the delays apply without a restart', async () => {
  const files = ['a', 'a', 'b'].map(zone => ({
    cluster: { disable_repinning: true },
    flotilla: { unpin_delay: '7d', config_format: 3 },
    informer: { tags: { tags: { zone } } }
  }))
  const cluster = await testCluster({ peers: 3, files })
  const set = { ...copies(2), allocate_by: 'tag:zone', unpin_delay: '1h', repin_delay: '1s', disable_repinning: 'false' }
  await cluster.changeConfig({ set })
  const alone = cluster.member(2)
  for (let number = 0; number < 12; number++) assert.ok((await cluster.pin(testCid(number))).allocations.includes(alone.peer.peerId))
  await cluster.settled()
  await cluster.unpin(testCid(0))
  const [removal = assert.fail()] = await collect(cluster.trash())
  assert.equal(Number(removal.heldUntil) - removal.removedAt, 3_600_000)
  // A copy that was never reported would fail over, whatever the settings for repinning say.
  for (const number of [0, 1])
    await until('the copies are reported', async () => {
      const reported = (await cluster.member(number).peer.overview()).peers.find(({ id }) => id === alone.peer.peerId)
      return reported !== undefined && reported.pinned >= 11 && reported.queued + reported.pinning === 0
    })
  await alone.stop()
  // The only peer of its zone stays a holder beside its replacement.
  const otherHolders = async () => (await cluster.allocation(testCid(1))).allocations.filter(id => id !== alone.peer.peerId)
  await until('the copy is replaced', async () => (await otherHolders()).length === 2)
  assert.match((await cluster.changeConfig({ unset: ['unpin_delay'] })).notes.join(), /peer-2 did not confirm/)
})

test('an open IPFS proxy follows pin_wait', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start({})
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const levels: unknown[] = []
  cluster.follow = (_, options) => {
    levels.push(options?.awaitsAvailable ? 'available' : options?.until)
    return streamOf([])
  }
  for (const [number, level] of ['all', 'available', 'min'].entries()) {
    await cluster.changeConfig({ set: { pin_wait: level } })
    await (await fetch(`${proxy.url}/api/v0/pin/add?arg=${testCid(number)}`, { method: 'POST' })).text()
  }
  assert.deepEqual(levels, ['all', 'available', 'min'])
})

test('pin_wait=available makes calls without a level wait for every holder that is up, also at the REST API', async () => {
  const cluster = await testCluster({ peers: 3 })
  await using server = await openTestServer(cluster)
  const { cid } = await cluster.pin(testCid(1), { replicationMin: 1, replicationMax: 3 })
  await cluster.settled()
  const wanted = async (query = '') => {
    const lines = (await (await fetch(`${server.url}/pins/${cid}/progress${query}`)).text()).trim().split('\n')
    return JSON.parse(lines.at(-1) ?? '').wanted
  }
  await cluster.changeConfig({ set: { pin_wait: 'all' } })
  assert.deepEqual([await wanted(), await wanted('?available=true')], [2, 3])
  await cluster.changeConfig({ set: { pin_wait: 'available' } })
  assert.deepEqual([await wanted(), await wanted('?until=min')], [3, 2])
  await cluster.member(2).stop()
  assert.equal(await wanted(), 2)
})

test('a bad change is refused as a whole, and simultaneous changes cannot cross the factors', async () => {
  const cluster = await testCluster({ peers: 2 })
  const refusals: readonly [ConfigEdit, RegExp][] = [
    [{ set: { repin_delay: '1ms' } }, /repin_delay is "1ms", expected a duration/],
    [{ set: { allocate_by: '' } }, /has no value/],
    [{ set: { secret: 'a' } }, /not a key that can be set/],
    [{ unset: ['constructor'] }, /not a key that can be set/],
    [{ unset: ['flotilla.pin_wait'] }, /given twice/],
    [{ set: { replication_factor_min: '2' } }, /give both/],
    [{ set: copies(0) }, /expected both -1/],
    [requireToken, /lock every administrator out/]
  ]
  for (const [{ set, unset }, message] of refusals)
    await assert.rejects(cluster.changeConfig({ set: { pin_wait: 'all', ...set }, unset }), message)
  assert.deepEqual(await agreedOn(cluster), [])
  await cluster.changeConfig({ set: { replication_factor_min: '1', replication_factor_max: '4' } })
  await assert.rejects(cluster.changeConfig({ unset: ['replication_factor_max'] }), /give both/)
  const outcomes = await Promise.allSettled([
    cluster.changeConfig({ set: { replication_factor_min: '3' } }),
    cluster.member(1).peer.changeConfig({ set: { replication_factor_max: '2' } })
  ])
  assert.deepEqual(outcomes.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
})

test('the last valid token of an administrator stays while tokens are required', async () => {
  let aheadMs = 0
  const cluster = await testCluster({ wallMs: () => Date.now() + aheadMs })
  await cluster.addToken('pinner', { may: 'pin' })
  await cluster.addToken('old', { may: 'administer', forMs: 3_600_000 })
  aheadMs = 7_200_000
  await assert.rejects(cluster.changeConfig(requireToken), /lock every administrator out/)
  await cluster.addToken('ann', { may: 'administer', forMs: 3_600_000 })
  await cluster.changeConfig(requireToken)
  assert.equal((await notesOf(cluster, /last token that may administer expires/)).length, 1)
  await assert.rejects(cluster.removeToken('ann'), /is the last token/)
  await assert.rejects(cluster.changeToken('ann', { may: 'pin' }), /is the last token/)
  await assert.rejects(collect(cluster.removeCustomer('ann')), /prefix/)
  await cluster.addToken('bob', { may: 'administer' })
  await cluster.removeToken('ann')
})

test('unset is refused if the files would lock everybody out', async () => {
  const cluster = await testCluster({ files: [{ flotilla: { require_token: true } }] })
  await cluster.changeConfig({ set: { require_token: 'false' } })
  await assert.rejects(cluster.changeConfig({ unset: ['require_token'] }), /the files of the peers ask for a token/)
})

test('health names the members with other logins, and a password counts as a way in', async () => {
  const files = [withUsers({ ann: 'a', bob: 'b' }), withUsers({ bob: 'b', ann: 'a' }), {}]
  const cluster = await testCluster({ peers: 3, files })
  const note =
    'Members differ in the logins of api.restapi.basic_auth_credentials: some on peer-0, peer-1; none on peer-2. Change them in their files.'
  await until('the logins are compared', async () => (await notesOf(cluster, /differ/)).join() === note)
  await cluster.member(2).peer.changeConfig(requireToken)
})

test('only an administrator changes settings, an event names it, and an open feed without a login ends', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const clientOf = async (name: string, options: Parameters<ClusterApi['addToken']>[1]) =>
    new FlotillaClient({ address: server.url, token: (await cluster.addToken(name, options)).token.reveal() })
  await using admin = await clientOf('ann', { may: 'administer' })
  await using pinner = await clientOf('pinner', { may: 'pin' })
  await using customer = await clientOf('acme', { prefix: 'acme/' })
  await assert.rejects(customer.config(), { code: 'unauthorized' })
  for (const client of [pinner, customer]) await assert.rejects(client.changeConfig(requireToken), { code: 'unauthorized' })
  const feed = cluster.access.user({ name: '', address: '', port: 'rest' }).api.feed()[Symbol.asyncIterator]()
  await feed.next()
  await admin.changeConfig(requireToken)
  await admin.pin(testCid(1))
  await assert.rejects(feed.next(), /now needs a token/)
  const event = (await collect(admin.events())).find(({ text }) => text.includes('flotilla.require_token was set to true'))
  assert.equal(event?.author?.name, 'ann')
})

test('a backup has the settings, and their restore does not lock its caller out', async () => {
  const [saved, fresh] = [await testCluster(), await testCluster()]
  await saved.addToken('ann', { may: 'administer' })
  await saved.changeConfig({ set: { require_token: 'true', scrub_interval: '7d' } })
  const pages = await collect(saved.saveState())
  const restoreAs = async (name: string) =>
    (await Array.fromAsync(pages, page => fresh.restoreState(page, { author: { name, address: '' } }))).flat()
  assert.match((await restoreAs('')).map(({ detail }) => detail).join(), /was left out, because .* would lock you out/)
  assert.deepEqual(await agreedOn(fresh), [])
  await restoreAs('ann')
  assert.deepEqual(await agreedOn(fresh), ['flotilla.require_token=true', 'flotilla.scrub_interval=168h0m0s'])
})

test('a restore adds the keys that a new cluster has not set, never lets the secret admit peers, and brings back no key that was unset', async () => {
  const [saved, fresh] = [await testCluster(), await testCluster()]
  await saved.changeConfig({ set: { admission: 'secret', pin_wait: 'all', scrub_interval: '7d' } })
  const pages = await collect(saved.saveState())
  await saved.changeConfig({ unset: ['pin_wait'] })
  await fresh.changeConfig({ set: { scrub_interval: '1d' } })
  await fresh.invite()
  for (const page of pages) for (const cluster of [saved, fresh]) await cluster.restoreState(page)
  assert.deepEqual(await agreedOn(fresh), ['flotilla.admission=invitation', 'flotilla.pin_wait=all', 'flotilla.scrub_interval=24h0m0s'])
  assert.deepEqual(await agreedOn(saved), ['flotilla.admission=secret', 'flotilla.scrub_interval=168h0m0s'])
})

test('the commands show each value with its source', async () => {
  await using server = await openTestServer(await testCluster({ files: [{ flotilla: { pin_wait: 'all' } }] }))
  const run = runner(server.url)
  assert.match((await run('config', 'set', 'replication_factor_min=1', 'replication_factor_max=2')).err, /Existing pins keep theirs/)
  assert.match((await run('config', 'ls')).out, /factor_max +2 +cluster\n.*require_token +false +default\n.*pin_wait +all +service.json/s)
  assert.equal((await run('config', 'get', 'replication_factor_max')).out, '2\n')
  assert.equal((await run('config', 'set', 'pin_wait', 'all')).code, 2)
})

test('keys and values of a later version are kept and ignored, and a member that ignores some is a problem', () => {
  const { keys } = policySettings(parseConfig('{}', { file: 'service.json', variables: {} }).config, {})
  const later = { 'flotilla.later': '1', 'flotilla.pin_wait': 'most' }
  const { policy, ignored } = readConfig(withChanges(later, keyChangesOf(requireToken, keys, later), keys), keys)
  assert.deepEqual([policy, ignored], [{ isTokenRequired: true }, Object.keys(later)])
  const [problem] = [ignoredSettings({ name: 'old' } as never, { version: '0.8.0', config: { ignored } } as never)].flat()
  assert.match(problem?.text ?? '', /old has version 0.8.0, which ignores .* flotilla.later/)
})

test('a start ends after a read barrier; without a majority, only a peer with a state goes on', async () => {
  const start = async ({ hasState, majorityMs }: { hasState: boolean; majorityMs: number }) => {
    const seen = { nowMs: 0, barriers: 0 }
    const sleep = async () => {
      seen.nowMs += 1_000
    }
    const consensus = {
      status: () => ({ isAvailable: seen.nowMs >= majorityMs, removedAt: null }) as never,
      readBarrier: async () => void seen.barriers++
    }
    await awaitPolicy(
      { consensus, hasState: () => hasState, log: { warn() {} }, clock: { ...systemClock, sleep, monotonicMs: () => seen.nowMs } },
      { untilMs: 5_000 }
    )
    return seen
  }
  assert.deepEqual(await start({ hasState: true, majorityMs: 2_000 }), { nowMs: 2_000, barriers: 1 })
  assert.deepEqual(await start({ hasState: true, majorityMs: 60_000 }), { nowMs: 5_000, barriers: 0 })
  assert.deepEqual(await start({ hasState: false, majorityMs: 60_000 }), { nowMs: 60_000, barriers: 1 })
})
