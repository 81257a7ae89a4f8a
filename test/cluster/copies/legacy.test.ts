/** The calls of 0.2.0, with the CBOR that it sends and reads written out. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decode, encode } from 'cborg'
import { cidBytes } from '../../../src/text/codec.ts'
import type { PeerId } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { CopiesWorld, copy, intact } from '../../support/copies-world.ts'

const [old, current] = ['peer-a', 'peer-b'] as [PeerId, PeerId]

function two() {
  const world = new CopiesWorld([old, current])
  const call = async (method: string, request: unknown) => decode(await world.peer(old).rpc.call(current, method, encode(request)))
  return { world, peer: world.peer(current), call }
}

test('a peer of 0.2.0 gets the answers that it expects', async () => {
  const { world, peer, call } = two()
  const [lost, pinned] = ['a', 'b'].map(name => Uint8Array.from(cidBytes(world.add(inline(name)).cid)))
  peer.lack(inline('a'), { ...intact, isPinned: false })
  peer.size = 77
  const pinning = { status: 'pinning', error: '', attemptCount: 0, priorityPin: false, timestamp: 1, progress: null }
  assert.deepEqual(await call('pins/copy', [pinned, 1, '', 0, false]), copy('pinned'))
  assert.deepEqual(await call('pins/copy', [pinned, 2, '', 0, false]), 'not_applied')
  assert.deepEqual(await call('pins/page', [pinned, lost]), [1, pinning])
  const [statuses, sizes] = await call('pins/shown', [
    [pinned, 1],
    [lost, 1]
  ])
  assert.deepEqual(
    [decode(statuses), sizes],
    [
      [1, pinning],
      [77, null]
    ]
  )
  assert.deepEqual(await call('pins/unsettled', ['pinning', 'of a later version']), [true, [[lost, pinning]], 5, ''])
  assert.deepEqual(await call('pins/unsettled', ['pin_error']), [true, [], 5, ''])
  assert.deepEqual(await call('pins/lacking', null), [5, [[lost, true]], null])
  assert.deepEqual(await call('pins/lacking', lost), [5, [], null])
})

test('pins/lacking pages through more missing pins than a peer lists at once', async () => {
  const { world, peer, call } = two()
  for (let number = 0; number < 3_000; number++) {
    const { cid } = world.add(inline(`${number}`))
    if (number % 4 !== 0) peer.lack(cid)
  }
  const listed: Uint8Array[] = []
  let after: Uint8Array | null = null
  do {
    const [, pins, next] = await call('pins/lacking', after)
    listed.push(...pins.map(([cid]: [Uint8Array]) => cid))
    after = next
  } while (after !== null)
  assert.deepEqual(listed, Array.from(peer.operations.keys(), cid => Uint8Array.from(cidBytes(cid))).sort(Buffer.compare))
})
