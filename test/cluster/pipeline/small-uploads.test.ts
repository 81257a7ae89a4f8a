import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { SmallUploads } from '../../../cluster/pipeline/small-uploads.ts'
import type { Candidate } from '../../../cluster/placement/allocator.ts'
import { Tasks } from '../../../src/runtime/lifetime.ts'
import { openLog } from '../../../src/runtime/log.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import { blockOf, Dags } from '../../support/dags.ts'
import { peerId } from '../../support/newcomer.ts'
import { examplePin } from '../../support/pins.ts'

const [self, second, third, fourth] = [1, 2, 3, 4].map(peerId) as [PeerId, PeerId, PeerId, PeerId]

function world({
  states = {},
  isNear = false,
  members = [self, second, third, fourth],
  answer = async () => {}
}: {
  isNear?: boolean
  members?: readonly PeerId[]
  states?: Record<string, Partial<Candidate>>
  answer?: () => Promise<void>
} = {}) {
  const dags = new Dags()
  const offers: [PeerId, readonly Cid[]][] = []
  const readSignals: (AbortSignal | undefined)[] = []
  const uploads = new SmallUploads({
    self,
    batches: {
      async get(cid, { signal }) {
        readSignals.push(signal)
        return { cid, bytes: dags.blocks.get(cid) ?? assert.fail('Kubo does not answer') }
      }
    },
    kubos: {
      offer(peer, contents) {
        offers.push([peer, contents.flatMap(({ blocks }) => blocks.map(({ cid }) => cid))])
        return answer()
      }
    },
    candidates: () => members.map(id => ({ id, isAlive: true, freeBytes: 1e9, ...states[id] })),
    areMembersNear: () => isNear,
    takesOffers: peer => peer !== fourth,
    tasks: new Tasks((_, error) => assert.ifError(error)),
    log: openLog({ level: 'silent', name: 'test' })
  })
  const offer = async (cid: Cid, allocations: PeerId[], before?: PeerId[]) => {
    const pin = { ...examplePin, cid, mode: 'recursive', allocations } as const
    using reading = isNear ? uploads.readAhead(cid, {}) : undefined
    uploads.offer(pin, before && { ...pin, allocations: before }, reading && (await reading.content))
    await turn()
    return offers.splice(0)
  }
  return { dags, offer, uploads, readSignals }
}

test('all blocks go to the new holders that can take them, the root first', async () => {
  const { dags, offer } = world()
  const root = dags.chain(3)
  const peersOf = async (...call: Parameters<typeof offer>) => (await offer(...call)).map(([peer]) => peer)

  assert.deepEqual(await offer(root, [self, second]), [[second, [...dags.below(root)].map(({ cid }) => cid)]])
  assert.deepEqual(await peersOf(root, []), [second, third])
  assert.deepEqual(await peersOf(root, [second, third], [second]), [third])
})

test('a full member gets nothing, and neither does any of larger content', async () => {
  const { dags, offer } = world({ states: { [second]: { freeBytes: 0 } } })
  assert.deepEqual(await offer(dags.chain(1), [second]), [])
  assert.deepEqual(await offer(dags.chain(17), [third]), [])
})

test('a member that does not answer is sent at most eight uploads of unknown size', async () => {
  const hang = Promise.withResolvers<void>()
  const { dags, offer } = world({ answer: () => hang.promise })
  const root = dags.chain(1)
  let sent = 0
  for (let count = 0; count < 10; count++) sent += (await offer(root, [second])).length
  assert.equal(sent, 8)

  hang.reject(new Error('the stream broke off'))
  await turn()

  assert.equal((await offer(root, [second])).length, 1)
})

test('a set is one offer for each holder, without the roots that are large or cannot be read', async () => {
  const { dags, offer, uploads } = world()
  const [known, unreadable] = [blockOf(Buffer.from('known')), blockOf(Buffer.from('unreadable'))]
  const stored = dags.leaf()
  uploads.expectRoot(known)
  assert.deepEqual([uploads.isSmall(known.cid), uploads.isSmall(stored)], [true, false])

  const offers = await Promise.all([
    offer(unreadable.cid, [second]),
    offer(known.cid, [second, third]),
    offer(dags.chain(17), [second]),
    offer(stored, [second])
  ])

  assert.deepEqual(
    new Map(offers.flat()),
    new Map([
      [second, [known.cid, stored]],
      [third, [known.cid]]
    ])
  )
})

test('near members are offered a file of up to 1 MiB, and others none above 256 KiB', async () => {
  for (const [isNear, leaves, leafBytes, offered] of [
    [true, 4, 256 << 10, 5],
    [true, 16, 1_000, undefined],
    [true, 5, 256 << 10, undefined],
    [false, 2, 256 << 10, undefined]
  ] as const) {
    const { dags, offer } = world({ isNear })
    const root = dags.node(Array.from({ length: leaves }, () => dags.leaf(leafBytes)))
    const [[, cids] = []] = await offer(root, [self, second])
    assert.equal(cids?.length, offered, `${leaves} leaves of ${leafBytes} bytes`)
  }
})

test('a member that does not answer is sent at most 2 MiB of larger files, and four uploads are read ahead at a time', async () => {
  const { dags, offer, uploads } = world({ isNear: true, answer: () => new Promise(() => {}) })
  const root = dags.node([dags.leaf(400 << 10), dags.leaf(400 << 10)])
  let sent = 0
  for (let count = 0; count < 5; count++) sent += (await offer(root, [second])).length
  assert.equal(sent, 2)

  using readings = new DisposableStack()
  const isReadAhead = () => readings.use(uploads.readAhead(root, {})) !== undefined
  assert.deepEqual(Array.from({ length: 5 }, isReadAhead), [true, true, true, true, false])
})

test('the reading ahead ends with its upload', () => {
  const { dags, uploads, readSignals } = world({ isNear: true })
  const reading = uploads.readAhead(dags.leaf(), {})
  assert.equal(readSignals[0]?.aborted, false)
  reading?.[Symbol.dispose]()
  assert.equal(readSignals[0]?.aborted, true)
})

test('a file of 1 MiB is offered to eight holders, and left to Bitswap with twelve', async () => {
  const others = Array.from({ length: 12 }, (_, at) => peerId(10 + at))
  const { dags, offer } = world({ isNear: true, members: [self, ...others] })
  const root = dags.node(Array.from({ length: 4 }, () => dags.leaf(256 << 10)))
  assert.equal((await offer(root, others.slice(0, 8))).length, 8)
  assert.equal((await offer(root, others)).length, 0)
})
