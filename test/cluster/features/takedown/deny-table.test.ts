import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import { denyRuleAgainst, denyRuleOf, denyTable } from '../../../../cluster/features/takedown/deny-table.ts'
import { decodeOperation, type PinOperation, tableOperation } from '../../../../cluster/state/operations.ts'
import { numberKey } from '../../../../cluster/state/store/keys.ts'
import { cidBytes, multihashOf, otherVersionOf, parseCid } from '../../../../src/text/codec.ts'
import type { Cid } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { examplePin } from '../../../support/pins.ts'
import { engineOf, PinsetWorld } from '../../../support/pinset-world.ts'

const file = parseCid('QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG')
const folder = parseCid('bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi')
const rule = { cid: file, reason: 'complaint 7', createdAt: 5, createdBy: 'ann' }
const added: PinOperation = tableOperation(denyTable, { multihash: multihashOf(file), rule })
const lifted: PinOperation = tableOperation(denyTable, { multihash: multihashOf(file), rule: null })
const stamp = numberKey('', 5, new Uint8Array(6))
const removal = {
  stamp,
  by: 'ann',
  address: '',
  port: '',
  reason: 'denied',
  heldUntil: null,
  count: 1,
  record: null,
  deniedCid: file
} as const

for (const engine of ['raft', 'etcd'])
  test(`on ${engine}, a rule covers both versions of its CID and of a pin that it took down, also after a snapshot, until it is lifted`, async () => {
    await using world = await PinsetWorld.open()
    await using other = await PinsetWorld.open()
    const apply = engineOf(world, engine)
    await apply({ type: 'pin', pin: { ...examplePin, cid: folder, version: 0 }, basedOn: 0 })
    await apply(added)
    await apply({ type: 'unpin', cid: folder, basedOn: 1, removal })
    const against = (cid: Cid | undefined, mode: 'direct' | 'recursive' = 'recursive') =>
      denyRuleAgainst(world.pinset, { cid: cid as Cid, mode })

    for (const cid of [file, otherVersionOf(file), folder, otherVersionOf(folder)]) assert.deepEqual(await against(cid), rule)
    assert.deepEqual([await against(folder, 'direct'), await against(testCid(1))], [undefined, undefined])
    const missing = (await Array.fromAsync(world.pinset.missingIn(other.state))).flat()
    assert.equal(missing.length, 2, 'an older backup of etcd gets the rule and the row of the trash')
    ;(await other.pinset.adopt(world.state))()
    assert.deepEqual(denyRuleOf(other.pinset, file), rule)

    await apply(lifted)
    await world.start(world.store)
    assert.deepEqual([await against(file), await against(folder)], [undefined, undefined])
  })

test('a rule whose CID has another multihash than its row is skipped by every peer', () => {
  assert.equal(decodeOperation(encode([16, multihashOf(folder), [cidBytes(file), 'why', 5, 'ann']]), [denyTable]).type, 'unreadable')
})
