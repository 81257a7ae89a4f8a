/** Which failing copies move, and when. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CopyCount } from '../../../cluster/copies/copy-counts.ts'
import { FailingCopies } from '../../../cluster/repair/failing-copies.ts'
import { HolderReplacer } from '../../../cluster/repair/holder-replacer.ts'
import type { LocalStatus } from '../../../cluster/tracker/tracker-api.ts'
import type { MachineDuty, PeerId, Pin } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { CopiesWorld, copy } from '../../support/copies-world.ts'

const ids = [...'abcdef'] as PeerId[]
const [a, b] = ids as [PeerId, PeerId]
const cid = inline('failing')

/** `a` has the pin, and its other holder fails. */
function cluster(fields: Partial<Pin> = {}, duty: MachineDuty = 'full') {
  const world = new CopiesWorld(ids)
  let pin = world.add(cid, { replicationMin: 2, replicationMax: 2, allocations: [a, b], ...fields })
  const candidates = () => ids.map(id => ({ id, isAlive: true, freeBytes: 1 }))
  const replacer = new HolderReplacer({
    candidates,
    clock: world.clock,
    isRepinningEnabled: () => true,
    dutyOf: () => duty,
    pins: {
      async setHolders(_cid, holdersOf) {
        const allocations = holdersOf(pin)
        if (allocations) pin = world.add(cid, { ...pin, allocations, version: pin.version + 1 })
        return allocations !== undefined
      }
    }
  })
  const failing = new FailingCopies({ ...world.peer(a).parts, rpc: world.peer(a).rpc, candidates, replacer })
  const holder = () => pin.allocations[1] ?? b
  const count = (status: Partial<LocalStatus>, intact = 1) => {
    const failed = { ...copy('pin_error', 'unknown', 'other'), ...status }
    world.peer(holder()).lack(cid)
    world.peer(holder()).operations.set(cid, failed)
    failing.onCounted({ pin, intact, isMoving: false, lacking: [[holder(), failed]] } as unknown as CopyCount)
    failing.onCountEnd()
    return failing.due['last copy'].has(cid)
  }
  const failThrice = (status: Partial<LocalStatus> = {}) => [1, 2, 3].map(attemptCount => count({ ...status, attemptCount })).at(-1)
  return { world, failing, count, failThrice, holder, replace: () => failing.replace(pin, {}) }
}

test('only the failures count that happen while another member has the content', () => {
  const { count } = cluster()
  assert.deepEqual([count({ attemptCount: 1 }), count({ attemptCount: 5 }, 0), count({ attemptCount: 9 }, 0)], [false, false, false])
  assert.deepEqual(
    [9, 10, 11].map(attemptCount => count({ attemptCount })),
    [false, false, true]
  )
})

test('a fetch that gets further between its failures stays for hours, and one that is not retried moves after an hour', async () => {
  const { world, count } = cluster()
  for (let hour = 1; hour <= 9; hour++) {
    assert.equal(count({ attemptCount: 2 * hour, progress: { nodes: hour, bytes: null } }), false)
    await world.clock.advance(3_600_000)
  }
  assert.equal(count({ attemptCount: 18 }), true)
})

test('a copy stays if it was cancelled, is on every peer, or if its member is in maintenance', () => {
  assert.equal(cluster().failThrice(), true)
  assert.equal(cluster().failThrice({ errorCode: 'cancelled' }), false)
  assert.equal(cluster({ allocations: [], replicationMin: -1, replicationMax: -1 }).failThrice(), false)
  assert.equal(cluster({}, 'maintenance').failThrice(), false)
})

test('a chosen peer that keeps failing gets one stand-in, and stays a holder', async () => {
  const { world, failThrice, replace, holder } = cluster({ metadata: { 'flotilla/placed': 'true' } })
  assert.equal(failThrice(), true)
  await replace()
  assert.deepEqual([holder(), world.pins.get(cid)?.allocations.length], [b, 3])
  await world.clock.advance(86_400_000)
  assert.equal(failThrice(), false)
})

test('a copy that has arrived since the count stays', async () => {
  const { world, failThrice, replace, holder } = cluster()
  failThrice()
  world.peer(b).operations.clear()
  world.peer(b).records.clear()
  assert.deepEqual([await replace(), holder()], [undefined, b])
})

test('a pin that fails everywhere tries three other members, and no more until the next day', async () => {
  const { world, failThrice, replace, holder } = cluster()
  const holders = [holder()]
  for (let round = 0; round < 9; round++) if (failThrice() && (await replace())) holders.push(holder())
  assert.deepEqual([holders.length, new Set(holders).size], [4, 4])
  await world.clock.advance(86_400_000)
  assert.equal(failThrice(), true)
})
