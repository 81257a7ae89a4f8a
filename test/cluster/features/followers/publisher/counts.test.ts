/** Which copies of followers are shown to people, and which of them other followers rely on. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inflateRawSync } from 'node:zlib'
import { encodeRoot, encodeShard, hashOfCid, keyOf, linkOf } from '../../../../../cluster/features/followers/format/list-format.ts'
import { bytesOfKeys, readCopies } from '../../../../../cluster/features/followers/format/messages.ts'
import { PinList } from '../../../../../cluster/features/followers/format/pin-list.ts'
import { countFollowerCopies } from '../../../../../cluster/features/followers/publisher/counts.ts'
import type { Follower } from '../../../../../cluster/features/followers/publisher/followers.ts'
import { SigningKey } from '../../../../../cluster/features/ipns/keys.ts'
import { TimeSlicer } from '../../../../../src/runtime/time-slicer.ts'
import { cidBytes } from '../../../../../src/text/codec.ts'
import { testCid } from '../../../../support/cids.ts'

const hourMs = 3_600_000
const nowMs = 100 * 24 * hourMs
const key = new SigningKey(SigningKey.newSeed())

test('copies of a follower that is silent for an hour are not shown, and others still rely on them', async () => {
  const pins = [1, 2, 3]
    .map(number => ({ cid: testCid(number), size: 1_000, name: '', cidHash: hashOfCid(cidBytes(testCid(number))) }))
    .sort((one, other) => Buffer.compare(one.cidHash, other.cidHash))
  const shard = encodeShard(pins)
  const root = encodeRoot({ title: 'x', addresses: [], bits: 0, shards: [{ link: linkOf(shard), pins: 3, bytes: 3_000 }] })
  const blocks = new Map([root, shard].map(block => [linkOf(block), block]))
  const list = await PinList.read(linkOf(root), { block: async cid => blocks.get(cid) ?? assert.fail(cid), slicer: new TimeSlicer() })
  const follower = (id: string, reportedAt: number, some: Partial<Follower> = {}): Follower => ({
    ...{ ipns: key.ipnsName, id, number: 1, kuboId: id, space: 10_000, headroom: 0, heldHash: new Uint8Array() },
    complete: bytesOfKeys(pins.map(({ cidHash }) => keyOf(cidHash)).sort((one, other) => one - other)),
    fetching: new Uint8Array(),
    ...{ reportedAt, joinedAt: 0, provenAt: reportedAt, failedAt: 0, ...some }
  })
  const copiesOf = async (followers: readonly Follower[]) => {
    const { proven, least, alone, announced } = await countFollowerCopies(followers, { list, key, slicer: new TimeSlicer(), nowMs })
    return { proven: [...proven], least, alone, expected: [...inflateRawSync(readCopies(key.ipnsName, announced).counts)] }
  }
  const present = follower('a', nowMs - 60_000)
  const silent = follower('b', nowMs - 2 * hourMs)
  const failed = follower('c', nowMs, { provenAt: 1, failedAt: 2 })
  assert.deepEqual(await copiesOf([present, silent, failed]), { proven: [1, 1, 1], least: 1, alone: 0, expected: [2, 2, 2] })
  assert.deepEqual(await copiesOf([silent]), { proven: [0, 0, 0], least: 0, alone: 3, expected: [1, 1, 1] })
})
