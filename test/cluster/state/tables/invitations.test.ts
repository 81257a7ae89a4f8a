import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { tables } from '../../../../cluster/features/features.ts'
import { decodeOperation, decodeResult, encodeOperation, type PinOperation } from '../../../../cluster/state/operations.ts'
import { Pinset } from '../../../../cluster/state/pinset.ts'
import { type PeerAdmissionChange, removalNote } from '../../../../cluster/state/tables/invitations.ts'
import type { PeerId } from '../../../../src/types.ts'
import { peerId } from '../../../support/newcomer.ts'
import { PinsetWorld } from '../../../support/pinset-world.ts'

const [host, one, other] = [peerId(1), peerId(2), peerId(3)]
const hashOf = (token: string) => createHash('sha256').update(token).digest('hex')

const invite = (token: string, { peer = null, at = 1_000 }: { peer?: PeerId | null; at?: number } = {}): PinOperation => {
  return { type: 'admission', change: { verb: 'invite', hash: hashOf(token), at, expireAt: at + 1_000, by: host, peer } }
}
const admit = (token: string, peer: PeerId, at = 1_500): PinOperation => {
  return { type: 'admission', change: { verb: 'admit', hash: hashOf(token), peer, at } }
}
const revoke = (token: string): PinOperation => ({ type: 'admission', change: { verb: 'revoke', hash: hashOf(token) } })
const remove = (peer: PeerId): PinOperation => ({ type: 'note', note: removalNote(peer, 1_200) })

/** Applies each, and returns the results. */
async function outcomes(world: PinsetWorld, operations: readonly PinOperation[], batch = 1): Promise<readonly string[]> {
  const reported: string[] = []
  for (let from = 0; from < operations.length; from += batch) {
    const some = operations.slice(from, from + batch).map(operation => ({ index: ++world.index, data: encodeOperation(operation) }))
    const applied = await world.pinset.apply(some)
    await world.store.write(world.state.current.writes(applied.writes), { sync: false })
    applied.committed()
    for (const result of applied.results) {
      const outcome = decodeResult(result)
      reported.push(outcome.status === 'denied' ? outcome.denial : outcome.status)
    }
  }
  return reported
}

test('an invitation admits one peer, within its time, until it is revoked; however the log is cut into batches', async () => {
  const log: readonly (readonly [PinOperation, string])[] = [
    [invite('a'), 'done'],
    [admit('a', one), 'done'],
    [admit('a', other), 'used'],
    // Its answer may have got lost.
    [admit('a', one), 'done'],
    [revoke('a'), 'used'],
    [invite('b'), 'done'],
    [admit('b', other, 2_000), 'expired'],
    [revoke('b'), 'done'],
    [admit('b', other), 'unknown'],
    [invite('c', { peer: one }), 'done'],
    [admit('c', other), 'for_another'],
    [admit('c', one), 'done'],
    [admit('d', one), 'unknown']
  ]
  const states: unknown[] = []
  for (const batch of [1, 3, log.length]) {
    await using world = await PinsetWorld.open()
    const { hash } = world.pinset
    const reported = await outcomes(
      world,
      log.map(([operation]) => operation),
      batch
    )
    assert.deepEqual(
      reported,
      log.map(([, outcome]) => outcome)
    )
    assert.equal(world.pinset.hash, hash, 'peers of every version compare the pins alone')
    const again = new Pinset({ state: world.state, store: world.store, tables })
    await again.start()
    assert.deepEqual(again.admission, world.pinset.admission)
    states.push(again.admission)
  }
  assert.deepEqual(states[1], states[0])
  assert.deepEqual(states[2], states[0])
})

test('a removed peer is admitted by no invitation but one that names it and was made after the removal', async () => {
  await using world = await PinsetWorld.open()
  const log: readonly (readonly [PinOperation, string])[] = [
    [invite('before', { peer: one }), 'done'],
    [invite('its own'), 'done'],
    [admit('its own', one), 'done'],
    [remove(one), 'done'],
    [remove(one), 'done'],
    [invite('for anybody'), 'done'],
    [admit('for anybody', one), 'removed'],
    [admit('before', one), 'removed'],
    [admit('its own', one), 'removed'],
    [admit('no such', one), 'removed'],
    [admit('for anybody', other), 'done'],
    [invite('again', { peer: one }), 'done']
  ]
  assert.deepEqual(
    await outcomes(
      world,
      log.map(([operation]) => operation)
    ),
    log.map(([, outcome]) => outcome)
  )
  const restarted = new Pinset({ state: world.state, store: world.store, tables })
  await restarted.start()
  assert.deepEqual([...restarted.admission.removed.keys()], [one])
  assert.deepEqual(await outcomes(world, [admit('again', one)]), ['done'])
  await restarted.start()
  for (const { admission } of [world.pinset, restarted]) assert.equal(admission.removed.size, 0)
  assert.deepEqual(await outcomes(world, [remove(one), admit('again', one)]), ['done', 'removed'])
})

test('a thousand invitations are stored, and open ones are never evicted', async () => {
  await using world = await PinsetWorld.open()
  await outcomes(
    world,
    Array.from({ length: 1_000 }, (_, number) => invite(`${number}`)),
    1_000
  )
  assert.deepEqual(await outcomes(world, [invite('one more'), admit('7', one), invite('one more'), invite('another')]), [
    'full',
    'done',
    'done',
    'full'
  ])
  assert.deepEqual(await outcomes(world, [invite('later', { at: 3_000 })]), ['done'])
  const { invitations } = world.pinset.admission
  assert.deepEqual([invitations.size, invitations.has(hashOf('7')), invitations.has(hashOf('one more'))], [1_000, false, true])
})

test('changes of who may join come back from their bytes as they went in', () => {
  for (const operation of [invite('a'), invite('a', { peer: one }), admit('a', one), revoke('a')])
    assert.deepEqual(decodeOperation(encodeOperation(operation)), operation)
  const wrong = { verb: 'invite', hash: 'ab', at: 1, expireAt: 2, by: host, peer: null } as PeerAdmissionChange
  assert.throws(() => encodeOperation({ type: 'admission', change: wrong }), /needs a hash/)
})
