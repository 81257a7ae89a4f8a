import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import { cborLink } from '../../../src/blocks/car.ts'
import { blockCidOf, rawCid, withCodec } from '../../../src/blocks/cids.ts'
import { Frontier, type Root } from '../../../src/blocks/frontier.ts'
import { linksOf } from '../../../src/blocks/links.ts'
import type { Block, BlockSource } from '../../../src/blocks/types.ts'
import { type WalkOptions, walk } from '../../../src/blocks/walk.ts'
import { otherVersionOf } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { blockOf, Dags, MemorySink } from '../../support/dags.ts'
import fc from '../../support/fast-check.ts'
import { ManualClock } from '../../support/manual-clock.ts'

/** For each root what is missing, as `kind cid`. */
async function missingOf(roots: readonly (Cid | Root)[], options: WalkOptions): Promise<readonly (readonly string[])[]> {
  const given = roots.map(root => (typeof root === 'string' ? { cid: root } : root))
  const outcomes = await Array.fromAsync(walk(given, options))
  assert.equal(outcomes.length, given.length)
  const byRoot = new Map(outcomes.map(({ root, missing }) => [root, missing.map(({ kind, cid }) => `${kind} ${cid}`).toSorted()]))
  return given.map(root => byRoot.get(root) ?? assert.fail('a root has no outcome'))
}

function changed(dags: Dags, change: (block: Block, number: number) => Block, more: Partial<BlockSource> = {}): BlockSource {
  return {
    name: 'a faulty source',
    ...more,
    async *read(wanted, { ahead }) {
      let number = 0
      for await (const block of dags.read(wanted, { ahead: more.sendsDags ? Number.POSITIVE_INFINITY : ahead }))
        yield change(block, number++)
    }
  }
}

test('each root gets exactly its missing blocks, whatever is shared, known already, streamed or cut off', async () => {
  const shape = fc.record({
    links: fc.array(fc.array(fc.nat(), { maxLength: 4 }), { minLength: 1, maxLength: 60, size: 'max' }),
    roots: fc.array(fc.record({ at: fc.nat(), isDirect: fc.boolean() }), { minLength: 1, maxLength: 8 }),
    lost: fc.array(fc.nat(), { maxLength: 3 }),
    known: fc.array(fc.nat(), { maxLength: 20 }),
    sendsDags: fc.boolean(),
    cutAfter: fc.integer({ min: 1, max: 30 })
  })
  const check = fc.property(shape, async ({ links, roots, lost, known, sendsDags, cutAfter }) => {
    const [dags, sink, cids] = [new Dags(), new MemorySink(), [] as Cid[]]
    const pick = (at: number) => cids[at % cids.length] as Cid
    for (const some of links) cids.push(cids.length === 0 || some.length === 0 ? dags.leaf() : dags.node(some.map(pick)))
    const blockAt = (cid: Cid) => ({ cid, bytes: dags.blocks.get(cid) as Uint8Array })
    const linksAt = new Map(cids.map(cid => [cid, linksOf(blockAt(cid))]))
    for (const cid of known.map(pick)) sink.stored.set(cid, { ...blockAt(cid), links: linksAt.get(cid) ?? [] })
    for (const cid of lost.map(pick)) dags.blocks.delete(cid)
    const had = new Set(sink.stored.keys())
    const needed = new Set<Cid>()
    const given = roots.map(({ at, isDirect }): Root => ({ cid: pick(at), mode: isDirect ? 'direct' : 'recursive' }))
    const expected = given.map(({ cid: root, mode }) => {
      const reached = new Set([root])
      const isThere = (cid: Cid) => had.has(cid) || dags.blocks.has(cid)
      for (const cid of reached) if (isThere(cid) && mode !== 'direct') for (const link of linksAt.get(cid) ?? []) reached.add(link)
      for (const cid of reached) if (isThere(cid)) needed.add(cid)
      return [...reached].flatMap(cid => (isThere(cid) ? [] : `absent ${cid}`)).toSorted()
    })
    const source = changed(dags, (block, number) => (number === cutAfter ? assert.fail('cut off') : block), { sendsDags })

    assert.deepEqual(await missingOf(given, { sources: [source], sink }), expected)
    assert.deepEqual(new Set(sink.stored.keys()), had.union(needed))
    if (given.every(({ mode }) => mode === 'recursive')) assert.equal(sink.puts, needed.difference(had).size)
  })
  await fc.assert(check, { numRuns: 400 })
})

test('3,000 small pins take a few calls, and none once the sink has them', async () => {
  const [dags, sink] = [new Dags(), new MemorySink()]
  const roots = Array.from({ length: 3_000 }, () => dags.leaf())
  await missingOf(roots, { sources: [dags], sink })
  assert.deepEqual([dags.calls, sink.puts], [3, 3_000])
  await missingOf(roots, { sources: [dags], sink })
  assert.equal(dags.calls, 3)
})

test('a chain is read ahead, and its next version costs little more than what is new', async () => {
  const [dags, sink] = [new Dags(), new MemorySink()]
  const old = dags.chain(2_000)
  assert.deepEqual(await missingOf([old], { sources: [dags], sink }), [[]])
  assert.ok(dags.calls < 15, `${dags.calls} calls`)
  dags.sentBlocks = 0
  await missingOf([dags.chain(100, old)], { sources: [dags], sink })
  assert.ok(dags.sentBlocks < 200, `${dags.sentBlocks} blocks`)
  assert.equal(sink.puts, 2_101)
})

test('blocks that link twice to the next are walked once', async () => {
  const dags = new Dags()
  let top = dags.leaf()
  for (let level = 0; level < 60; level++) top = dags.node([dags.node([top]), dags.node([top])])
  assert.deepEqual(await missingOf([top], { sources: [dags], sink: new MemorySink() }), [[]])
})

test('wrong bytes never reach the sink, and the next source is asked', async () => {
  const dags = new Dags()
  const bad = dags.leaf()
  const root = dags.node([dags.leaf(), bad])
  const flipping = changed(dags, block => (block.cid === bad ? { cid: bad, bytes: Buffer.from('other') } : block))
  const sink = new MemorySink()
  assert.deepEqual(await missingOf([root], { sources: [flipping], sink }), [[`damaged ${bad}`]])
  assert.ok(!sink.stored.has(bad))
  assert.deepEqual(await missingOf([root], { sources: [flipping, dags], sink }), [[]])
})

test('a block that was met as raw does not hide its links, and neither does an inline one or version 0', async () => {
  const dags = new Dags()
  const [lost, alsoLost] = [blockOf(Buffer.of(1)).cid, blockOf(Buffer.of(2)).cid]
  const node = dags.node([lost])
  dags.add({ cid: rawCid(node), bytes: dags.blocks.get(node) as Uint8Array })
  const bytes = encode([cborLink(alsoLost)])
  const inline = blockCidOf(withCodec(0x71, Uint8Array.of(0, bytes.length, ...bytes)))
  const v0 = otherVersionOf(dags.add(blockOf(Buffer.of(), 0x70))) as Cid
  const outcomes = await missingOf([dags.node([rawCid(node), dags.node([node])]), inline, v0], { sources: [dags], sink: new MemorySink() })
  assert.deepEqual(outcomes, [[`absent ${lost}`], [`absent ${alsoLost}`], []])
})

test('a block of an unknown codec is not whole', async () => {
  const dags = new Dags()
  const cid = dags.add(blockOf(Buffer.from('ethereum'), 0x7b))
  assert.deepEqual(await missingOf([cid], { sources: [dags], sink: new MemorySink() }), [[`unsupported ${cid}`]])
})

test('a silent source is aborted and dropped, and what it may have is not called absent', async () => {
  const [dags, clock, signals, dropped] = [new Dags(), new ManualClock(), [] as AbortSignal[], [] as string[]]
  const lost = blockOf(Buffer.of(1)).cid
  const silent: BlockSource = {
    name: 'silent',
    async *read(_wanted, { signal }) {
      signals.push(signal as AbortSignal)
      yield await new Promise<never>(() => {})
    }
  }
  const options = { sources: [silent, dags], sink: new MemorySink(), clock, onDropped: ({ name }: BlockSource) => dropped.push(name) }
  assert.deepEqual(await clock.settle(missingOf([dags.chain(5, lost)], options)), [[`unreachable ${lost}`]])
  assert.deepEqual([signals.map(({ aborted }) => aborted), dropped, clock.pendingMs], [[true], ['silent'], []])
})

test('a slow sink does not make a source silent', async () => {
  const [dags, clock, sink] = [new Dags(), new ManualClock(), new MemorySink()]
  const slow = { look: sink.look.bind(sink), put: () => clock.sleep(200_000) }
  assert.deepEqual(await clock.settle(missingOf([dags.tree(2, 1)], { sources: [dags], sink: slow, clock })), [[]])
})

test('an error of the sink, or of a required source, ends the walk', async () => {
  const dags = new Dags()
  const roots = [dags.tree(3, 2)]
  const full = Object.assign(new MemorySink(), { put: () => assert.fail('the disk is full') })
  await assert.rejects(missingOf(roots, { sources: [dags], sink: full }), /the disk is full/)
  const broken = changed(dags, () => assert.fail('it is down'), { isRequired: true })
  await assert.rejects(missingOf(roots, { sources: [broken], sink: new MemorySink() }), /it is down/)
})

test('a source that never stops sending what nobody wants is cut off', async () => {
  const dags = new Dags()
  const junk = blockOf(Buffer.alloc(1_000))
  let sent = 0
  const endless: BlockSource = {
    name: 'endless',
    async *read() {
      while (++sent < 10_000) yield junk
    }
  }
  assert.deepEqual(await missingOf([dags.leaf()], { sources: [endless, dags], sink: new MemorySink() }), [[]])
  assert.ok(sent < 300, `${sent} blocks`)
})

test('roots are read only as they are needed, and a caller that stops ends their stream', async () => {
  const dags = new Dags()
  const state = { read: 0, isClosed: false }
  function* roots() {
    try {
      while (++state.read < 50_000) yield { cid: dags.node([dags.leaf()]) }
    } finally {
      state.isClosed = true
    }
  }
  for await (const _ of walk(roots(), { sources: [dags], sink: new MemorySink() })) break
  assert.ok(state.isClosed && state.read <= 4_000, `${state.read} roots`)
})

test('a long chain does not stay in memory, and still reports a block that is missing in its middle', () => {
  const frontier = new Frontier<Root>()
  const cidAt = (at: number) => `bafyrei${at}` as Cid
  const lost = { cid: 'bafkreilost' as Cid, kind: 'absent', reason: '' } as const
  let [open] = frontier.add({ cid: cidAt(0) })
  let depthMax = 0
  for (let at = 1; open !== undefined; at++) {
    frontier.expand(open, at === 100_000 ? [] : at === 30_000 ? [cidAt(at), lost.cid] : [cidAt(at)])
    const [next, beside] = frontier.take(2)
    if (beside !== undefined) frontier.fail(beside, lost)
    open = next
    let depth = 0
    for (let above: unknown = at % 10_000 === 9_999 && open; above; depth++) above = (above as { parents?: unknown[] }).parents?.[0]
    depthMax = Math.max(depthMax, depth)
  }
  assert.deepEqual(frontier.decided, [{ root: { cid: cidAt(0) }, missing: [lost] }])
  assert.ok(depthMax > 1_000 && depthMax < 25_000, `${depthMax} blocks`)
})
