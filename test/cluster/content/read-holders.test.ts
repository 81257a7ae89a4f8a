import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReadHolders, type ReadHoldersParts } from '../../../cluster/content/read-holders.ts'
import type { Threshold } from '../../../cluster/reports/member-space.ts'
import type { PeerId, Pin } from '../../../src/types.ts'

const pin = 'QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN'
const inner = 'QmecJwFibVave94QgR1xsvHAdoz6RwTbY1aN7XJpfAUXR2'
const [self, a, b, unfinished] = ['self', 'a', 'b', 'unfinished'] as [PeerId, PeerId, PeerId, PeerId]

function open({ readsFromHolders = true, ...parts }: Partial<ReadHoldersParts> & { readonly readsFromHolders?: boolean } = {}) {
  const distant = new Set<PeerId>()
  const reached: Threshold[] = []
  const holders = new ReadHolders(
    {
      self,
      locate: async cid => {
        const complete = (cid === pin ? [a, b] : [b]).map(peer => ({ peer, isComplete: true }))
        return { kind: 'found', extent: 'dag', holders: [...complete, { peer: unfinished, isComplete: false }] }
      },
      isDenied: () => false,
      pinset: { get: async cid => (cid === pin ? ({} as Pin) : undefined) },
      reads: { hasReached: async threshold => reached.includes(threshold) },
      denylist: { allows: async () => true },
      hashesOnRead: () => true,
      distances: { isDistant: member => distant.has(member) },
      ...parts
    },
    { readsFromHolders }
  )
  return { holders, reached, distant, of: (...paths: string[]) => holders.of(paths, {}) }
}

test('only holders with complete copies answer, and without the setting only for a member that is short of space', async () => {
  assert.deepEqual(await open().of(`/ipfs/${pin}/a`), [a, b])
  const { of, reached } = open({ readsFromHolders: false })
  reached.push('crowded')
  assert.deepEqual(await of(pin), [])
  reached.push('short')
  assert.deepEqual(await of(pin), [a, b])
})

test('a CID that is no root is looked up only once crowded', async () => {
  const { of, reached } = open()
  assert.deepEqual([await of(inner), await of(pin, inner)], [[], []])
  reached.push('crowded')
  assert.deepEqual([await of(inner), await of(pin, inner), await of('/ipns/example.com'), await of()], [[b], [b], [], []])
})

test('near holders come first, and the pins of distant ones are cached while there is room', async () => {
  const { of, reached, distant } = open()
  distant.add(a)
  assert.deepEqual(await of(pin), [b, a])
  distant.add(b)
  assert.deepEqual(await of(pin), [])
  reached.push('crowded')
  assert.deepEqual(await of(pin), [a, b])
})

test('until this member is nearly full, only holders that hash on read answer, and only what another Kubo can continue', async () => {
  const { of, holders, reached } = open({ hashesOnRead: member => member === b })
  const compressed = () => holders.of([pin], { canBeContinued: false })
  reached.push('crowded', 'short')
  assert.deepEqual([await of(pin), await compressed()], [[b], []])
  assert.deepEqual(await open({ hashesOnRead: () => false }).of(pin), [])
  reached.push('nearly full')
  assert.deepEqual(await of(pin), [b, a])
  assert.deepEqual(await compressed(), [b, a])
})

test('a holder that hashes on read answers in place of this Kubo, if only that keeps it from sending its own copy', async () => {
  assert.deepEqual(await open({ self: a, hashesOnRead: member => member === b }).of(pin), [b])
  const { of, reached } = open({ self: a, hashesOnRead: () => false })
  reached.push('crowded', 'short', 'nearly full')
  assert.deepEqual(await of(pin), [])
})

test('this Kubo answers what is denied, what it has itself, and whatever is unknown', async () => {
  const cases: readonly Partial<ReadHoldersParts>[] = [
    { isDenied: () => true },
    { denylist: { allows: async () => false } },
    { locate: () => Promise.reject(new Error('not ready')) },
    { locate: async () => ({ kind: 'found', extent: 'dag', holders: [self, a].map(peer => ({ peer, isComplete: true })) }) }
  ]
  for (const parts of cases) assert.deepEqual(await open(parts).of(pin), [])
})
