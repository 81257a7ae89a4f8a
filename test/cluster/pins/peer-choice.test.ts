/** Whose choice of peers counts, how long, and who sees it: on three real peers in memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pinsUnder } from '../../../cli/backup/pins.ts'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import { newStagingId } from '../../../src/api/names.ts'
import { ClusterError } from '../../../src/errors.ts'
import { chosenPeersOf, requestsOf, withChosenPeers, withRequests } from '../../../src/pin-requests.ts'
import { testCid } from '../../support/cids.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { collect, streamOf } from '../../support/stream.ts'
import { testCluster } from '../../support/test-cluster.ts'

const [cid, next] = [testCid(1), testCid(2)]
const [first, second, third] = peerIds
const oneCopy = { replicationMin: 1, replicationMax: 1 }
const on = (peer: typeof first) => ({ ...oneCopy, userAllocations: [peer] })

async function open() {
  const operator = await testCluster({ peers: 3 })
  const customer = async (name: string): Promise<ClusterApi> => {
    const { token } = await operator.addToken(name, { prefix: `${name}/` })
    const caller = operator.access.holder(token.reveal(), '')
    assert.ok(!(caller instanceof ClusterError))
    return caller.api
  }
  const chosen = async (of = cid, api: ClusterApi = operator) => chosenPeersOf(await api.allocation(of))
  return { operator, ann: await customer('ann'), bob: await customer('bob'), chosen }
}

test("a customer's choice is suspended while another owner wants the pin, ends with its request, and returns from the trash", async () => {
  const { ann, bob, chosen } = await open()
  await ann.pin(cid, on(first))
  await bob.pin(cid, on(second))
  assert.deepEqual([await chosen(), await chosen(cid, ann)], [[], [first]])
  await ann.pin(cid, oneCopy)
  await bob.unpin(cid)
  assert.deepEqual(await chosen(), [first])
  await bob.pin(cid, oneCopy)
  await ann.unpin(cid)
  assert.deepEqual(await chosen(), [])
  await bob.unpin(cid)
  await collect(ann.restoreTrash({ cids: [cid] }))
  assert.deepEqual(await chosen(), [first])
})

for (const chooser of ['ann', 'operator'] as const)
  test(`no answer shows a customer the choice of ${chooser}`, async () => {
    const world = await open()
    const { operator, bob } = world
    await world[chooser].pin(cid, on(first))
    assert.match(JSON.stringify(await world[chooser].explain(cid)), /by hand/)
    const answers = [
      await bob.pin(cid, oneCopy),
      await bob.pin(cid, { ...oneCopy, service: { key: 'k', user: 'bob' } }),
      await bob.allocation(cid),
      await bob.status(cid),
      await bob.explain(cid),
      await bob.findPins(),
      await bob.requests(cid),
      await collect(bob.requested()),
      await collect((await bob.exportState()).pins),
      await collect(pinsUnder((await operator.exportState()).pins, 'bob/')),
      await bob.unpin(cid),
      await collect(bob.trash())
    ]
    for (const answer of answers) assert.doesNotMatch(JSON.stringify(answer), /flotilla.placed|by hand|chosen\\|choice|ann\//)
  })

test("a customer ends an operator's choice neither by choosing, nor by a failed call, nor by leaving", async () => {
  const { operator, ann, bob, chosen } = await open()
  await ann.pin(cid, on(first))
  await operator.pin(cid, { name: 'ann/moved', ...on(second) })
  const { allocations, replaced, version } = await ann.pin(cid, on(third))
  assert.deepEqual([allocations, await chosen(), await chosen(cid, ann)], [[second], [second], []])
  await ann.pin(cid, { rollBackTo: replaced ?? assert.fail(), version })
  await bob.pin(cid, oneCopy)
  await ann.unpin(cid)
  await bob.pin(cid, on(third))
  assert.deepEqual(await chosen(), [second])
})

test("an operator's own request places a customer's pin until it is removed", async () => {
  const { operator, ann, chosen } = await open()
  await ann.pin(cid, on(first))
  await operator.pin(cid, on(second))
  assert.deepEqual(await chosen(), [second])
  await operator.unpin(cid, { request: 'base' })
  assert.deepEqual(await chosen(), [first])
})

for (const [how, options] of Object.entries({
  'an update': { pinUpdate: cid },
  'a replacement at the pinning service': { ...oneCopy, service: { key: 'new', user: '', replaces: { cid, key: '' } } }
}))
  test(`${how} takes over the choice of its owner only`, async () => {
    const { ann, bob, chosen } = await open()
    await ann.pin(cid, on(first))
    await bob.pin(cid, oneCopy)
    await bob.pin(next, options)
    await ann.pin(testCid(3), options)
    assert.deepEqual([await chosen(next), await chosen(testCid(3))], [[], [first]])
  })

test('a name keeps its choice when the same content is set again, and for its next version', async () => {
  const { ann, chosen } = await open()
  const id = newStagingId()
  await ann.pin(cid, { ...on(third), staging: { label: 'site', id } })
  await collect(ann.setName('site', cid, { ...oneCopy, staging: id }))
  await collect(ann.setName('site', cid))
  await collect(ann.setName('site', next))
  assert.deepEqual([await chosen(), await chosen(next, ann)], [[third], [third]])
})

test('a mark of 0.6.0 stays in force, is shown to no customer, is not inherited by others, and ends with the oldest request', async () => {
  const { operator, ann, bob, chosen } = await open()
  await ann.pin(testCid(3), { ...oneCopy, timestamp: 1_000 })
  await bob.pin(testCid(3), oneCopy)
  const unmarked = await operator.allocation(testCid(3))
  await collect(operator.importPins(streamOf([{ ...unmarked, cid, metadata: { ...unmarked.metadata, 'flotilla/placed': first } }])))
  await ann.pin(cid, oneCopy)
  await bob.pin(next, { pinUpdate: cid })
  assert.deepEqual([await chosen(), await chosen(cid, ann), await chosen(cid, bob), await chosen(next)], [[first], [], [], []])
  await ann.unpin(cid)
  assert.deepEqual(await chosen(), [])
})

test('renaming the peers in the mark, as the replacement of a member does, renames them in the choice', async () => {
  const { operator, ann } = await open()
  await ann.pin(cid, on(first))
  const pin = await operator.allocation(cid)
  const renamed = { ...pin, metadata: withChosenPeers(pin.metadata, [second]) }
  assert.deepEqual(requestsOf(renamed)[0]?.choice, { peers: [second], by: 'ann/' })
  assert.deepEqual(withRequests(renamed, requestsOf(renamed)), renamed)
})
