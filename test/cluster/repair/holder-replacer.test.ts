/** What happens to a holder that cannot make its copy, by cause. Each letter is a member. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FailureCause } from '../../../cluster/repair/failure-rules.ts'
import { type HolderFailure, HolderReplacer } from '../../../cluster/repair/holder-replacer.ts'
import { chosenPeersOf, withChosenPeers } from '../../../src/pin-requests.ts'
import type { MachineDuty, PeerId, Pin } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { examplePin } from '../../support/pins.ts'
import { streamOf } from '../../support/stream.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const hourMs = 3_600_000
const idsOf = (letters: string) => [...letters] as PeerId[]

function cluster({
  members = 'abc',
  holders = 'ab',
  chosen = '',
  lost = '',
  roomy = '',
  duty = 'full' as MachineDuty,
  isRepinning = true
} = {}) {
  const clock = new ManualClock()
  const metadata = withChosenPeers({}, idsOf(chosen))
  let pin: Pin = { ...examplePin, replicationMin: 2, replicationMax: 2, allocations: idsOf(holders), metadata }
  const replacer = new HolderReplacer({
    pins: {
      async setHolders(_cid, holdersOf) {
        const allocations = holdersOf(pin)
        if (allocations) pin = { ...pin, allocations, version: pin.version + 1 }
        return allocations !== undefined
      }
    },
    candidates: () =>
      idsOf(members).map(id => ({ id, isAlive: true, freeBytes: roomy.includes(id) ? 1_000 : 1, isLost: lost.includes(id) })),
    dutyOf: () => duty,
    isRepinningEnabled: () => isRepinning,
    clock
  })
  const fail = async (cause: FailureCause, peers: string, details: Partial<HolderFailure> = {}) => {
    await replacer.replace(pin, { cause, peers: idsOf(peers), ...details })
    return pin.allocations.join('')
  }
  return { clock, fail }
}

for (const [title, situation, failed, afterSickFailingFull] of [
  ['a holder is replaced', {}, 'b', 'ac ac ac'],
  ['a holder stays if no member can replace it', { members: 'ab' }, 'b', 'ab ab ab'],
  ['disable_repinning keeps only a failing holder', { isRepinning: false }, 'b', 'ac ab ac'],
  ['a holder in maintenance stays, unless it is full', { duty: 'maintenance' }, 'b', 'ab ab ac'],
  ['the new holder of an optional move gets no replacement', { members: 'abcd', holders: 'abc' }, 'c', 'abc abc ab'],
  ['a chosen peer stays beside its stand-in, unless it is full', { chosen: 'ab' }, 'b', 'abc abc ac'],
  ['another chosen peer is the first stand-in', { members: 'abcdefgh', chosen: 'abg' }, 'b', 'abg abg ag'],
  ['a chosen peer gets no second stand-in', { members: 'abcd', holders: 'abc', chosen: 'ab' }, 'b', 'abc abc ac'],
  ['a stand-in is replaced', { members: 'abcd', holders: 'abc', chosen: 'ab' }, 'c', 'abd abd abd'],
  ['a stand-in stays if no member can replace it', { holders: 'abc', chosen: 'ab' }, 'c', 'abc abc abc'],
  ['a lost stand-in does not count', { members: 'abcd', holders: 'abc', chosen: 'ab', lost: 'c' }, 'b', 'abcd abcd acd']
] as const) {
  test(title, async () => {
    const holders = await Promise.all((['sick', 'failing', 'full'] as const).map(cause => cluster(situation).fail(cause, failed)))
    assert.equal(holders.join(' '), afterSickFailingFull)
  })
}

test('a copy goes only to a member that has room for it, or has it already', async () => {
  const copy = { bytes: 100 }
  for (const roomy of 'cde') {
    assert.equal(await cluster({ members: 'abcde', roomy }).fail('full', 'b', { copy }), `a${roomy}`)
    assert.equal(await cluster({ members: 'abcde' }).fail('full', 'b', { copy: { ...copy, having: idsOf(roomy) } }), `a${roomy}`)
  }
  assert.equal(await cluster({ members: 'abcde' }).fail('full', 'b', { copy }), 'ab')
})

test('a member that has failed gets a failing copy only after an hour, and then after two, but that of a sick holder at once', async () => {
  const { clock, fail } = cluster({ holders: 'ac' })
  assert.deepEqual([await fail('failing', 'c'), await fail('failing', 'b')], ['ab', 'ab'])
  clock.jump(hourMs)
  assert.equal(await fail('failing', 'b'), 'ac')
  clock.jump(24 * hourMs)
  assert.equal(await fail('failing', 'c'), 'ab')
  clock.jump(hourMs)
  assert.deepEqual([await fail('failing', 'b'), await fail('sick', 'b')], ['ab', 'ac'])
})

test('a failed optional move does not delay a repair', async () => {
  const { fail } = cluster({ holders: 'abc' })
  assert.deepEqual([await fail('optional move', 'c'), await fail('failing', 'b')], ['ab', 'ac'])
})

test('a lost holder that is still listed does not keep a sick one from being replaced', async () => {
  const { fail } = cluster({ members: 'abcd', holders: 'abc', lost: 'b' })
  assert.match(await fail('sick', 'bc'), /d/)
})

test('members that have not failed come first', async () => {
  for (const [failed, other] of ['cd', 'dc']) {
    const { fail } = cluster({ members: 'abcd', holders: `ab${failed}` })
    await fail('optional move', `${failed}`)
    assert.equal(await fail('sick', 'b'), `a${other}`)
  }
})

test('a stand-in goes once the chosen peer has its copy, also with disable_repinning and the mark of an earlier release', async () => {
  const peers = await testCluster({ peers: 3 })
  await peers.changeConfig({ set: { disable_repinning: 'true' } })
  const cid = testCid(1)
  const chosen = peerIds.slice(0, 2).sort()
  const { faults } = peers.member(1).kubo
  faults.set(`pin/add ${cid}`, { type: 'error', message: 'no space left on device' })
  const pin = { ...examplePin, cid, replicationMin: 2, replicationMax: 2, allocations: chosen, metadata: { 'flotilla/placed': 'true' } }
  await Array.fromAsync(peers.importPins(streamOf([pin])))
  await until('the third peer stands in', () => peers.member(2).kubo.pins.has(cid))
  assert.deepEqual(chosenPeersOf({ ...(await peers.allocation(cid)), allocations: [] }), chosen)

  faults.clear()
  await peers.recover(cid)
  await until('the stand-in is taken off', async () => (await peers.allocation(cid)).allocations.join() === chosen.join())
})
