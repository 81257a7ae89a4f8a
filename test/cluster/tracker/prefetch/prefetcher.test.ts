import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode, prepare } from '@ipld/dag-pb'
import { Prefetcher, type PrefetcherParts, roundMs } from '../../../../cluster/tracker/prefetch/prefetcher.ts'
import type { MemberBlocks } from '../../../../cluster/tracker/prefetch/stream.ts'
import { Queue } from '../../../../cluster/tracker/queue/queue.ts'
import { blockCid, rawCid } from '../../../../src/blocks/cids.ts'
import { linksOf } from '../../../../src/blocks/links.ts'
import type { Block } from '../../../../src/blocks/types.ts'
import { Tasks } from '../../../../src/runtime/lifetime.ts'
import { openLog } from '../../../../src/runtime/log.ts'
import { otherVersionOf } from '../../../../src/text/codec.ts'
import type { Cid, PeerId } from '../../../../src/types.ts'
import { blockOf, Dags } from '../../../support/dags.ts'
import { ManualClock } from '../../../support/manual-clock.ts'

const mib = 1 << 20

/** A prefetcher whose Kubo takes 100 ms for a round, and waits for ever for a block that `dags` lacks. */
function world({ isFar, areNear = false, ...changes }: Partial<PrefetcherParts> & { isFar?: boolean; areNear?: boolean } = {}) {
  const clock = new ManualClock()
  const dags = new Dags()
  const stored = new Set<Cid>()
  const seen = { rounds: 0, running: 0, wants: 0, wantsMax: 0, asked: [] as Cid[], read: 0, streamed: [] as Cid[] }
  const waiting: Cid[] = []
  const postponed: Cid[] = []
  const unwanted = new Set<Cid>()
  const sizeOf = (cid: Cid) => dags.blocks.get(cid)?.length ?? 0
  const blocksOf = (cids: readonly Cid[]) =>
    cids.filter(cid => stored.has(cid)).map(cid => ({ cid, bytes: dags.blocks.get(cid) as Uint8Array }))
  const members: MemberBlocks = {
    async *readBlocks(wanted, options) {
      await clock.sleep(100, options)
      yield* dags.read(wanted, options)
      for (const { cid } of wanted) if (!dags.blocks.has(cid)) yield { cid, kind: 'absent', reason: 'no peer has it' }
    },
    async *findBlocks(cids) {
      seen.read += blocksOf(cids).length
      for (const block of blocksOf(cids)) yield { cid: block.cid, links: linksOf(block) }
    },
    async writeBlocks(blocks) {
      for (const { cid } of blocks) stored.add(cid)
      seen.streamed.push(...blocks.map(({ cid }) => cid))
      return []
    },
    areNear: () => areNear,
    farHolder: (_, options) => clock.sleep(450, options).then(() => (isFar ? ('far' as PeerId) : undefined))
  }
  const prefetcher = new Prefetcher({
    isDenied: () => false,
    pinTimeoutMs: 120_000,
    kubo: {
      async *read(cids, { ahead = 0 }) {
        for (const root of cids)
          for (const block of dags.below(root).take(ahead + 1)) {
            if (!stored.has(block.cid)) break
            seen.read++
            yield block
          }
      },
      async *sizes(cids) {
        yield* blocksOf(cids)
      },
      sizeOf: async cids => cids.reduce((sum, cid) => sum + sizeOf(cid), 0),
      async fetch(names, options) {
        const byHash = new Map(dags.blocks.keys().map(cid => [rawCid(cid), cid]))
        const cids = names.map(name => byHash.get(rawCid(blockCid(name))) ?? name)
        seen.asked.push(...names)
        seen.rounds++
        seen.running++
        seen.wantsMax = Math.max(seen.wantsMax, (seen.wants += cids.length))
        try {
          await clock.sleep(100, options)
          for (const cid of cids) if (dags.blocks.has(cid)) stored.add(cid)
          if (!cids.every(cid => stored.has(cid))) await clock.sleep(1e9, options)
        } finally {
          seen.running--
          seen.wants -= cids.length
        }
      }
    },
    localBlocks: { sizeOf: async cid => (stored.has(cid) ? sizeOf(cid) : null) },
    ...(isFar !== undefined && { members: () => members }),
    spareBytes: () => 1e12,
    upcoming: ({ count }) => waiting.splice(0, count),
    postpone: cid => void postponed.push(cid),
    isRootLate: () => false,
    isWanted: cid => !unwanted.has(cid),
    tasks: new Tasks((_, error) => assert.ifError(error)),
    clock,
    log: openLog({ level: 'silent', name: 'test' }),
    ...changes
  })
  /** Stores the first blocks of a DAG, in the order of `pin/add`. */
  const store = (root: Cid, count: number) => {
    const cids = [root]
    for (let at = 0; at < Math.min(count, cids.length); at++) {
      const cid = cids[at] as Cid
      const bytes = dags.blocks.get(cid)
      if (bytes === undefined || changes.isDenied?.(cid)) continue
      stored.add(cid)
      cids.push(...linksOf({ cid, bytes }))
    }
  }
  /** Begins a fetch of which `pin/add` reports so much after half a second. */
  const begin = async (root: Cid, nodes: number, bytes = nodes * 1_000) => {
    const fetch = prefetcher.beside(root, { size: () => null })
    await clock.advance(500)
    store(blockCid(root), nodes)
    fetch.onProgress({ nodes, bytes })
    return fetch
  }
  return { clock, dags, stored, seen, waiting, postponed, unwanted, prefetcher, members, store, begin }
}

test('a slow tree is fetched in a few rounds, and fetches with many blocks or bytes a second are left alone', async () => {
  const { clock, dags, stored, seen, begin } = world({ isFar: true })
  const root = dags.tree(30, 2)
  using _manyBlocks = await begin(root, 300)
  using _manyBytes = await begin(root, 80, 20 * mib)
  await clock.advance(5_000)
  assert.equal(stored.size, 300)

  using _slow = await begin(root, 40)
  await clock.advance(1_000)

  assert.equal(stored.size, dags.blocks.size)
  assert.ok(seen.rounds <= 8)
})

test('a fetch that began fast is prefetched after three slow samples in a row', async () => {
  const { clock, dags, seen, begin } = world()
  let nodes = 300
  using fetch = await begin(dags.tree(2_000, 1), nodes)
  for (const more of [100, 100, 300, 100, 100, 100]) {
    await clock.advance(500)
    assert.equal(seen.rounds, 0)
    nodes += more
    fetch.onProgress({ nodes, bytes: nodes * 1_000 })
  }
  await clock.advance(500)
  assert.ok(seen.rounds > 0)
})

test('all prefetches together ask for at most 600 blocks', async () => {
  const { clock, dags, stored, seen, waiting, prefetcher, store } = world()
  const roots = Array.from({ length: 4 }, () => dags.tree(1_000, 1))
  waiting.push(...Array.from({ length: 600 }, () => dags.leaf()))
  const fetches = roots.map(root => prefetcher.beside(root, { size: () => null }))
  await clock.advance(500)
  for (const root of roots) store(root, 10)
  for (const fetch of fetches) fetch.onProgress({ nodes: 10, bytes: 10_000 })
  prefetcher.lookAhead()
  await clock.advance(10_000)

  assert.equal(stored.size, dags.blocks.size)
  assert.equal(seen.wantsMax, 600)
})

test('a prefetch waits for a pin/add that has fallen far behind, and ends with it', async () => {
  const { clock, dags, stored, seen, begin } = world()
  const fetch = await begin(dags.tree(100, 2), 10)
  await clock.advance(10_000)
  const lead = stored.size
  assert.ok(lead > 2_000 && lead < 3_000)

  fetch.onProgress({ nodes: 500, bytes: 1 })
  await clock.advance(50)
  assert.ok(seen.running > 0)
  fetch[Symbol.dispose]()
  await clock.advance(10_000)
  assert.deepEqual([seen.running, stored.size], [0, lead])
})

test('a block that is nowhere ends the prefetch after a few rounds, and a denied block is not asked for, nor any below it', async () => {
  let denied: Cid | undefined
  const { clock, dags, stored, seen, begin } = world({ isDenied: cid => cid === denied })
  const [below, lost] = [dags.leaf(), dags.leaf()]
  denied = dags.node([below])
  dags.blocks.delete(lost)
  using _fetch = await begin(dags.node([denied, dags.node([lost, dags.leaf()]), dags.tree(100, 1)]), 4)
  await clock.advance(5 * roundMs)

  assert.equal(seen.running, 0)
  assert.deepEqual(
    [...dags.blocks.keys()].filter(cid => !stored.has(cid)),
    [below, denied]
  )
})

test('a late round ends well before a short pin_timeout, because the blocks of pin/add may wait behind it', async () => {
  const { clock, dags, seen, begin } = world({ pinTimeoutMs: 3_000 })
  const head = dags.chain(10)
  dags.blocks.delete(([...dags.below(head)][4] as Block).cid)
  using _fetch = await begin(head, 4)

  await clock.advance(1_400)
  assert.equal(seen.running, 1)
  await clock.advance(600)
  assert.equal(seen.running, 0)
})

test('nothing is prefetched into a Kubo that is nearly full, or while the budget is used up', async () => {
  const full = world({ spareBytes: () => 500 * mib })
  using _intoFull = await full.begin(full.dags.tree(50, 1), 10)
  full.waiting.push(full.dags.leaf())
  full.prefetcher.lookAhead()
  await full.clock.advance(1_000)
  // The backlog waits until there is space, or until that is known.
  assert.deepEqual([full.seen.rounds, full.waiting.length], [0, 1])

  const { clock, dags, stored, begin } = world({ bytesPerSecond: 10_000 })
  using fetch = await begin(dags.tree(50, 1), 20, 20_000)
  await clock.advance(2_000)
  assert.equal(stored.size, 20)
  fetch.onProgress({ nodes: 21, bytes: 21_000 })
  await clock.advance(1_000)
  assert.equal(stored.size, 51)
})

test('a chain is streamed from the members, and without members Bitswap soon leaves it to pin/add', async () => {
  for (const [members, blocks] of [
    [{ isFar: false }, 1_001],
    [{}, 32]
  ] as const) {
    const { clock, dags, stored, begin } = world(members)
    using _fetch = await begin(dags.chain(1_000), 10)
    await clock.advance(10_000)
    assert.equal(stored.size, blocks)
  }
})

test('a prefetch that has given up is tried again while pin/add advances, less and less often', async () => {
  for (const obstacle of ['a late round', 'no space for the stream', 'no member has it']) {
    let spareBytes = 1e12
    let streams = 0
    const { clock, dags, stored, store, begin, members } = world({
      spareBytes: () => spareBytes,
      members: () => {
        streams++
        if (obstacle === 'no space for the stream' && streams === 1) spareBytes = 0
        return obstacle === 'no member has it' ? { ...members, async *readBlocks() {} } : members
      }
    })
    const head = dags.chain(1_000)
    const late = [...dags.below(head)][5] as Block
    if (obstacle === 'a late round') dags.blocks.delete(late.cid)
    using fetch = await begin(head, 4)
    await clock.advance(roundMs + 500)
    assert.ok(stored.size < 50, obstacle)

    dags.blocks.set(late.cid, late.bytes)
    spareBytes = 1e12
    for (let nodes = 6; nodes < 100; nodes++) {
      store(head, nodes)
      fetch.onProgress({ nodes, bytes: 1_000 * nodes })
      await clock.advance(1_000)
    }
    if (obstacle === 'no member has it') assert.equal(streams, 6)
    else assert.equal(stored.size, 1_001, obstacle)
  }
})

test('of a known chain below new nodes, about as many blocks are sent as were new', async () => {
  const { clock, dags, stored, begin } = world({ isFar: true })
  const known = dags.chain(3_000)
  const head = dags.chain(300, known)
  for (const { cid } of dags.below(known)) stored.add(cid)
  using _fetch = await begin(head, 10)
  await clock.advance(10_000)
  assert.equal(stored.size, dags.blocks.size)
  assert.ok(dags.sentBlocks < 800)
})

test('a wide DAG below a chain goes on by Bitswap if no member has it', async () => {
  const members = () => ({ ...({} as MemberBlocks), readBlocks: () => assert.fail('the members cannot be asked') })
  const { clock, dags, stored, begin } = world({ members })
  using _fetch = await begin(dags.chain(10, dags.tree(300, 1)), 5)
  await clock.advance(5_000)
  assert.equal(stored.size, dags.blocks.size)
})

test('large blocks are streamed only from far members, from the end, and count as progress', async () => {
  const near = world({ isFar: false })
  using _near = await near.begin(near.dags.tree(20, 1), 4, mib)
  await near.clock.advance(5_000)
  assert.equal(near.stored.size, 4)

  const { clock, dags, seen, begin } = world({ isFar: true })
  const leaves = Array.from({ length: 20 }, () => dags.leaf(1_000))
  const root = dags.node(leaves)
  using fetch = await begin(root, 4, mib)
  await clock.advance(750)

  assert.deepEqual(seen.streamed, leaves.slice(3).toReversed())
  assert.deepEqual(fetch.onProgress({ nodes: 5, bytes: mib + 1_000 }), { nodes: 21, bytes: mib + 17_000 })
})

test('among near members, a slow fetch of large blocks has nothing read or asked for', async () => {
  const { clock, dags, seen, begin } = world({ isFar: false, areNear: true })
  using _fetch = await begin(dags.tree(20, 1), 4, mib)
  await clock.advance(5_000)
  assert.deepEqual([seen.read, seen.rounds], [0, 0])
})

test('a file is not streamed if pin/add has already asked for all its blocks', async () => {
  for (const [blocks, isStreamed] of [
    [32, false],
    [96, true]
  ] as const) {
    const { clock, dags, seen, prefetcher } = world({ isFar: true })
    const root = dags.tree(blocks, 1)
    using fetch = prefetcher.beside(root, { size: () => (blocks * mib) / 4 })
    await clock.advance(500)
    fetch.onProgress({ nodes: 4, bytes: mib })
    await clock.advance(1_000)
    assert.equal(seen.streamed.length > 0, isStreamed)
  }
})

test('a stream passes over the blocks that pin/add fetches meanwhile, and ends when Kubo runs out of space', async () => {
  const { clock, dags, stored, seen, begin } = world({ isFar: true, spareBytes: (): number => (seen.streamed.length < 128 ? 1e12 : 0) })
  const leaves = Array.from({ length: 400 }, () => dags.leaf(64 << 10))
  using _fetch = await begin(dags.node(leaves), 4, mib)
  await clock.advance(500)
  for (const cid of leaves.slice(200, 320)) stored.add(cid)
  await clock.advance(5_000)

  assert.deepEqual(seen.streamed.slice(0, 128), [...leaves.slice(112, 208), ...leaves.slice(368)].toReversed())
  assert.ok(seen.streamed.length < 140)
})

test('rounds that began at the small top of a large file give way to the stream at once, and go on if small blocks follow', async () => {
  for (const isFar of [true, false]) {
    const { clock, dags, stored, seen, begin } = world({ isFar })
    const leaves = Array.from({ length: 3_000 }, () => dags.leaf())
    using fetch = await begin(dags.node(leaves), 4)
    await clock.advance(450)
    assert.ok(seen.running > 0)
    fetch.onProgress({ nodes: 8, bytes: mib })
    await clock.advance(1)
    assert.equal(seen.running, 0)
    await clock.advance(1_000)
    assert.equal(seen.streamed.length > 0, isFar)

    fetch.onProgress({ nodes: 900, bytes: 2 * mib })
    await clock.advance(2_000)
    assert.equal(stored.size, dags.blocks.size)
  }
})

test('a stream keeps to the budget', async () => {
  const { clock, dags, seen, begin } = world({ isFar: true, bytesPerSecond: mib })
  using _fetch = await begin(dags.tree(40, 1, mib / 2), 4, mib / 2)
  await clock.advance(10_000)
  assert.ok(seen.streamed.length > 10 && seen.streamed.length <= 22)
})

test('a backlog is prefetched with its small DAGs, unless Kubo has it already', async () => {
  const { clock, dags, stored, seen, waiting, unwanted, prefetcher } = world()
  const small = Array.from({ length: 50 }, () => dags.tree(2, 2))
  const [large, direct] = [dags.tree(17, 1), dags.tree(2, 1)]
  const pins = [direct, large, ...small]
  unwanted.add(direct)
  for (const rounds of [3, 3]) {
    waiting.push(...pins)
    prefetcher.lookAhead()
    await clock.advance(1_000)
    assert.deepEqual([stored.size, seen.rounds], [50 * 7 + 2, rounds])
  }
})

for (const isHere of [false, true])
  test(`dead CIDs of a backlog are postponed and end their round early, if the others are ${isHere ? 'here' : 'elsewhere'}`, async () => {
    let isLate = false
    const { clock, dags, stored, seen, waiting, postponed, prefetcher } = world({ isRootLate: () => isLate })
    const dead = ['one', 'other'].map(text => blockOf(Buffer.from(text)).cid)
    waiting.push(...dead, ...Array.from({ length: 50 }, () => dags.leaf()))
    if (isHere) for (const cid of dags.blocks.keys()) stored.add(cid)
    prefetcher.lookAhead()
    await clock.advance(1_000)
    assert.equal(postponed.length, 0)

    isLate = true
    prefetcher.lookAhead()
    await clock.advance(1_000)
    assert.deepEqual([postponed, seen.running], [dead, 0])
  })

test('roots that still come at the end of their round get another, and are postponed if none comes in that', async () => {
  const { clock, stored, waiting, postponed, prefetcher } = world({ isRootLate: () => true })
  const roots = Array.from({ length: 50 }, (_, at) => blockOf(Buffer.from(`slow ${at}`)).cid)
  waiting.push(...roots)
  prefetcher.lookAhead()
  for (const cid of roots.slice(0, 20)) {
    stored.add(cid)
    await clock.advance(roundMs / 20)
  }
  assert.equal(postponed.length, 0)
  prefetcher.lookAhead()
  await clock.advance(roundMs)
  assert.deepEqual(postponed, roots.slice(20))
})

test('nothing more is prefetched of a waiting pin that is removed meanwhile', async () => {
  const { clock, dags, stored, waiting, unwanted, prefetcher } = world()
  const [kept, removed] = [dags.tree(2, 2), dags.tree(3, 2)]
  waiting.push(kept, removed)
  prefetcher.lookAhead()
  await clock.advance(50)
  unwanted.add(removed)
  await clock.advance(1_000)
  assert.equal(stored.size, 7 + 1)
})

test('a prefetch ends at the size that a list claims, also while pin/add sees none of it', async () => {
  const { clock, dags, stored, waiting, prefetcher, begin } = world({ bytesMax: () => 150_000 })
  using _fetch = await begin(dags.tree(2_000, 1, 1_000), 10)
  await clock.advance(5_000)
  assert.equal(stored.size, 1 + 600)

  stored.clear()
  waiting.push(dags.node([dags.node([dags.leaf()]), dags.leaf(200_000)]))
  prefetcher.lookAhead()
  await clock.advance(5_000)
  assert.equal(stored.size, 3)
})

test('blocks are asked for in the version of the pin, so that Bitswap joins the wants with those of pin/add', async () => {
  const { clock, dags, seen, begin } = world()
  const node = (text: string, links: readonly Cid[] = []) =>
    dags.add(blockOf(encode(prepare({ Data: text, Links: links.map(Hash => ({ Hash })) })), 0x70))
  const [leaves, raw] = [['a', 'b', 'c', 'd'].map(text => otherVersionOf(node(text)) as Cid), dags.leaf()]
  using _fetch = await begin(otherVersionOf(node('root', [...leaves, raw])) as Cid, 4)
  await clock.advance(1_000)
  assert.deepEqual(seen.asked, [...leaves, raw])
})

test('a prefetch does not follow a pin/add that hurries through known blocks', async () => {
  const { clock, dags, seen, store, begin } = world()
  const root = dags.tree(100, 2)
  using fetch = await begin(root, 10)
  store(root, 10_101)
  await clock.advance(400)
  fetch.onProgress({ nodes: 8_000, bytes: 8 * mib })
  const before = seen.asked.length
  await clock.advance(5_000)
  assert.equal(seen.asked.length, before)
})

test('only four fetches have long lists of open blocks, also while they pause', async () => {
  const { clock, dags, stored, begin } = world()
  const leaves = Array.from({ length: 5_000 }, () => dags.leaf())
  const fetches = []
  for (let count = 0; count < 4; count++) fetches.push(await begin(dags.node(leaves), 10))
  await clock.advance(10_000)
  const before = stored.size

  using fifth = await begin(dags.tree(100, 1), 10)
  await clock.advance(1_000)
  assert.equal(stored.size, before + 10)
  fetches[0]?.[Symbol.dispose]()
  fifth.onProgress({ nodes: 11, bytes: 11_000 })
  await clock.advance(1_000)
  assert.equal(stored.size, before + 101)
})

test('large blocks that Kubo has are not read for a stream, and none begins while Bitswap is fast', async () => {
  const { clock, dags, stored, seen, begin } = world({ isFar: true })
  const leaves = Array.from({ length: 96 }, () => dags.leaf(64 << 10))
  for (const cid of leaves.slice(32)) stored.add(cid)
  using _resumed = await begin(dags.node(leaves), 4, mib)
  await clock.advance(1_000)
  assert.equal(stored.size, 97 - 13)
  assert.ok(seen.read < 16)

  const tuned = world({ isFar: true })
  using fetch = await tuned.begin(tuned.dags.tree(200, 1), 4, mib)
  await tuned.clock.advance(400)
  fetch.onProgress({ nodes: 50, bytes: 12 * mib })
  await tuned.clock.advance(5_000)
  assert.deepEqual(tuned.seen.streamed, [])
})

test('a suspension ends the prefetch of a backlog, and a Kubo that refuses it is left alone for a minute', async () => {
  const { clock, dags, stored, waiting, prefetcher } = world()
  waiting.push(dags.leaf())
  prefetcher.lookAhead()
  await clock.advance(50)
  prefetcher.interrupt()
  await clock.advance(1_000)
  assert.equal(stored.size, 0)

  let calls = 0
  const refusing = world({ localBlocks: { sizeOf: () => Promise.reject(new Error(`refused call ${++calls}`)) } })
  for (let second = 0; second < 90; second++) {
    refusing.waiting.push(dags.leaf())
    refusing.prefetcher.lookAhead()
    await refusing.clock.advance(1_000)
  }
  assert.equal(calls, 4)
})

test('the queue names each of the next 1,000 waiting pins once, and none while it is suspended', () => {
  const dags = new Dags()
  const queue = new Queue({ main: 0, long: 0, stalled: 0, lookup: 1, unpin: 0, awaited: 4 })
  const cids = Array.from({ length: 1_500 }, () => dags.leaf())
  for (const cid of cids) queue.add({ cid, lane: 'main', isPriority: false, isAwaited: false, owner: '', sinceMs: 0, run: async () => {} })
  const next = () => queue.upcoming({ least: 32, count: 600 })
  {
    using _suspension = queue.suspend()
    assert.deepEqual(next(), [])
  }
  assert.deepEqual([next(), next(), next()], [cids.slice(0, 600), cids.slice(600, 1_000), []])
})
