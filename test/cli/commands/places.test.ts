/** What the commands say about the places of copies, on three peers of which the last is off-site. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { fetchState, openState } from '../../../cli/backup/saved-state.ts'
import { chosenPeersOf } from '../../../src/pin-requests.ts'
import { testCid } from '../../support/cids.ts'
import { start } from '../../support/command.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { openTestServer } from '../../support/rest.ts'
import { streamOf } from '../../support/stream.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const on = (...numbers: number[]) => ({
  replicationMin: numbers.length,
  replicationMax: numbers.length,
  userAllocations: numbers.flatMap(number => peerIds[number] ?? [])
})

async function open() {
  const files = ['office', 'office', 'remote'].map(region => ({
    informer: { tags: { tags: { region } } },
    allocator: { balanced: { allocate_by: ['tag:region'] } },
    flotilla: { repin_delay: '1s' }
  }))
  const cluster = await testCluster({ peers: 3, files })
  const server = await openTestServer(cluster)
  after(() => server[Symbol.asyncDispose]())
  const run = (...words: string[]) => start([...words, '--host', server.url])
  const says = (text: string) => until(text, async () => (await run('status')).out.includes(text))
  return { cluster, run, says }
}

test('status says what can fail by the copies that exist, leaves out dead pins, and lists the weakest', async () => {
  const { cluster, run, says } = await open()
  cluster.hold(testCid(9))
  await cluster.pin(testCid(9), on(0))
  await cluster.pin(testCid(1), on(0, 1, 2))
  await says('Any 2 machines, or any one region, can fail without losing a pin.')
  await cluster.pin(testCid(2), on(0, 2))
  await cluster.pin(testCid(3), on(0, 1))
  await says('Any one machine can fail without losing a pin, but some pins have all their copies in one region.')
  const tolerance = { machines: 1, domains: [{ tag: 'region', failures: 0 }], weakest: 1 }
  assert.deepEqual(JSON.parse((await run('status', '--json')).out).tolerance, tolerance)
  assert.equal(JSON.parse((await run('status', '--filter', 'weakest', '--json')).out).cid, testCid(3))

  cluster.hold(testCid(4))
  cluster.member(0).kubo.pins.set(testCid(4), { mode: 'recursive', name: '' })
  await cluster.pin(testCid(4), on(0, 1, 2))
  await says('Some pins have no second copy')
  assert.equal(JSON.parse((await run('status', '--weakest', '--json')).out).cid, testCid(4))
})

test('peers plan --stop names the pins that would be unreadable, counts the voters, and ignores dead pins', async () => {
  const { cluster, run } = await open()
  cluster.hold(testCid(9))
  await cluster.pin(testCid(9), on(1))
  await cluster.pin(testCid(1), on(1, 2))
  await cluster.pin(testCid(2), on(2))
  await cluster.settled()
  const plan = async (...names: string[]) => {
    const { code, out, err } = await run('peers', 'plan', '--stop', ...names)
    return `${code} ${out}${err}`
  }
  await until('the peers have reported', async () => (await plan('peer-1')).startsWith('0'))
  assert.match(await plan('peer-1'), /^0 peer-1 may be stopped now.\nNo pin .*\nChanges would go on, with 2 of 3 voters/)
  assert.match(await plan('peer-2'), new RegExp(`^3 .*\n1 pin would be unreadable: ${testCid(2)}\nChanges would go on`))
  assert.match(await plan('peer-0', 'peer-1'), /^3 .*\nNo pin .*\nPins could not be changed, with 1 of 3 voters/)
  assert.match(await plan('peer-1,peer-2'), /^3 .*\n2 pins would be unreadable/)
  assert.match(await plan('peer-7'), /^[12] .*no peer has the name/)
  assert.match(await plan(), /^[12] .*--stop/)
})

test('only complete pins that nobody has placed are spread, as the plan says, and none while repinning is disabled', async () => {
  const { cluster } = await open()
  const notes = (text: string) => until(text, async () => (await cluster.overview()).notes?.some(note => note.includes(text)))
  await cluster.changeConfig({ set: { disable_repinning: 'true' } })
  const byHand = await cluster.pin(testCid(1), on(0, 1))
  await Array.fromAsync(cluster.importPins(streamOf([{ ...byHand, cid: testCid(2), metadata: {}, timestamp: 1_000 }])))
  await notes('2 pins could be spread better, but cluster.disable_repinning is set')
  await until('new pins are known to be unmarked', async () => ((await cluster.planBalance()).movesSince ?? 0) < Date.now() - 1_000)
  cluster.hold(testCid(3))
  for (const cid of [testCid(3), testCid(4)]) await cluster.pin(cid, { ...on(0, 1), isPlacedByHand: false })
  await notes('4 pins could be spread better')
  const gains = async () => (await cluster.plan()).flatMap(({ peerName, gains }) => (gains > 0 ? `${peerName} ${gains}` : []))
  assert.deepEqual(await gains(), [])

  await cluster.changeConfig({ set: { disable_repinning: 'false' } })
  const hasMoved = async (number: number) => {
    const { allocations } = await cluster.allocation(testCid(number))
    return allocations.length === 2 && allocations.includes(peerIds[2])
  }
  await until('the complete pin has moved', () => hasMoved(4))
  await notes('2 pins could be spread better, but pins that were placed by hand stay')
  for (const number of [1, 2, 3]) assert.deepEqual((await cluster.allocation(testCid(number))).allocations, byHand.allocations)
  assert.deepEqual(await gains(), ['peer-2 1'])
  cluster.release(testCid(3))
  await until('the other pin has moved', () => hasMoved(3))

  await cluster.changeConfig({ set: { spread_older_pins: 'true' } })
  await until('the imported pin has moved', () => hasMoved(2))
  assert.deepEqual((await cluster.allocation(testCid(1))).allocations, byHand.allocations)
})

test('a pin is spread after the state of its cluster was restored, also with a prefix', async () => {
  const saved = await testCluster()
  const fetched = async () => (await fetchState(saved, { prefix: 'ann/' })).document
  await until('the saved cluster marks its pins', async () => (await fetched())?.marks_since !== undefined)
  const pin = await saved.pin(testCid(1), { name: 'ann/a' })
  const { cluster } = await open()
  await (await openState(await fetched(), { prefix: 'ann/' })).restoreBefore(cluster)
  await Array.fromAsync(cluster.importPins(streamOf([{ ...pin, replicationMin: 2, replicationMax: 2, allocations: peerIds.slice(0, 2) }])))
  await until('it has an off-site holder', async () => (await cluster.allocation(pin.cid)).allocations.includes(peerIds[2]))
})

test('the saved settings apply before the first pin of a restore, and are reported once, with the names', async () => {
  const [saved, next] = [await testCluster(), await testCluster()]
  await saved.changeConfig({ set: { allocate_by: 'tag:region' } })
  await until('the saved cluster has its own origin', async () => (await fetchState(saved, {})).origins[0] !== saved.clusterId)
  const state = await openState((await fetchState(saved, {})).document, {})
  assert.deepEqual((await state.restoreBefore(next)).lines, [])
  assert.match((await next.config()).settings.find(({ key }) => key.endsWith('allocate_by'))?.value ?? '', /tag:region/)
  assert.deepEqual((await state.restoreAfter(next, { isRestored: async () => true })).lines, ['Restored: 1 settings row.'])
})

test('a restore that must leave the settings out says so before the first pin', async () => {
  const [saved, next] = [await testCluster(), await testCluster()]
  await saved.addToken('admin', { may: 'administer' })
  await saved.changeConfig({ set: { require_token: 'true' } })
  await until('the saved cluster has its own origin', async () => (await fetchState(saved, {})).origins[0] !== saved.clusterId)
  const state = await openState((await fetchState(saved, {})).document, {})
  assert.match((await state.restoreBefore(next)).lines.join(), /Pins are placed without the saved settings.* would lock you out/)
  assert.equal((await state.restoreAfter(next, { isRestored: async () => true })).isWhole, false)
})

test('a new version that cannot go to a chosen peer remembers it, and moves there later', async () => {
  const { cluster } = await open()
  await cluster.setDuty(peerIds[1], 'cordoned')
  await cluster.pin(testCid(1), on(0, 1))
  const updated = await cluster.pin(testCid(2), { pinUpdate: testCid(1) })
  assert.deepEqual([updated.allocations.includes(peerIds[1]), chosenPeersOf(updated)], [false, peerIds.slice(0, 2).sort()])
  await cluster.setDuty(peerIds[1], 'full')
  await until('it has moved', async () => (await cluster.allocation(testCid(2))).allocations.join() === peerIds.slice(0, 2).sort().join())
})

test('a former holder may not be stopped while the new one is silent', async () => {
  const { cluster } = await open()
  await cluster.changeConfig({ set: { disable_repinning: 'true' } })
  await cluster.pin(testCid(1), on(1))
  await cluster.settled()
  cluster.hold(testCid(1))
  await cluster.pin(testCid(1), on(2))
  await cluster.member(2).stop()
  assert.deepEqual((await cluster.planStop([peerIds[1]])).named, [testCid(1)])
  assert.deepEqual((await cluster.planStop([peerIds[0]])).named, [])
})
