/** Passes of the real scrubber and checker over blocks in memory. A round of reads takes a second of the manual clock. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import { CopyChecker, type CopyCheckerParts } from '../../../../cluster/kubo/copy-checker.ts'
import { prefixRange } from '../../../../cluster/state/store/keys.ts'
import { leafMarksMax, ScrubMarks } from '../../../../cluster/tracker/scrub/scrub-marks.ts'
import { Scrubber } from '../../../../cluster/tracker/scrub/scrubber.ts'
import { cborLink } from '../../../../src/blocks/car.ts'
import { blockCidOf, rawCid, withCodec } from '../../../../src/blocks/cids.ts'
import { KuboError } from '../../../../src/kubo/kubo-error.ts'
import { Tasks } from '../../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../../src/types.ts'
import { startCheckQueue } from '../../../support/check-queue.ts'
import { inline } from '../../../support/cids.ts'
import { Dags } from '../../../support/dags.ts'
import { detectorParts, heldRecord } from '../../../support/detector-parts.ts'

const hourMs = 3_600_000
const wrongBytes = Buffer.from('wrong')
const times = <T>(length: number, make: () => T): T[] => Array.from({ length }, make)

async function scrubbing(dags: Dags, roots: readonly Cid[]) {
  const parts = await detectorParts(roots)
  const { clock } = parts
  const kubo: CopyCheckerParts = {
    measure: () => assert.fail(),
    batches: {
      getOversized: () => assert.fail(),
      async *readEach(cids, { signal }) {
        if (cids.length === 0) return
        world.rounds.push(cids)
        await clock.sleep(1_000, { signal })
        if (world.isTimingOut(cids)) throw new KuboError(504, 'Gateway Time-out')
        for (const cid of cids) {
          const bytes = dags.blocks.get(cid)
          yield bytes ? { cid, bytes } : { cid, fault: 'absent', message: '' }
        }
      }
    }
  }
  const start = (): { scrubber: Scrubber; tasks: Tasks } => {
    const tasks = new Tasks((_, error) => assert.fail(String(error)))
    const onDamaged = async (cid: Cid, damage: string) => void world.damaged.set(cid, damage)
    const scrubber = new Scrubber(
      {
        ...parts,
        tasks,
        checks: startCheckQueue({ tasks, clock }),
        kubo: { sizeOf: async () => 0, checker: new CopyChecker(kubo) },
        onDamaged,
        scrubIntervalMs: () => world.intervalMs
      },
      { recoverIntervalMs: 60_000 }
    )
    scrubber.passes.start()
    return { scrubber, tasks }
  }
  const world = {
    ...parts,
    ...start(),
    rounds: [] as (readonly Cid[])[],
    damaged: new Map<Cid, string>(),
    intervalMs: 24 * hourMs,
    isTimingOut: (_: readonly Cid[]): boolean => false,
    untilEnd: (): Promise<boolean> => clock.advanceUntil('the pass ends', () => world.scrubber.status.scrubEndAgeMs === 0),
    async restart(): Promise<void> {
      await world.tasks[Symbol.asyncDispose]()
      Object.assign(world, start())
    },
    [Symbol.asyncDispose]: (): Promise<void> => world.tasks[Symbol.asyncDispose]()
  }
  return world
}

test('a pass reads each block of 600 versions once, and leaves no marks', async () => {
  const dags = new Dags()
  const shared = [dags.tree(10, 2), dags.leaf()]
  const versions = times(600, () => dags.node([...shared, dags.leaf()]))
  await using world = await scrubbing(dags, versions)
  await world.untilEnd()
  assert.deepEqual(world.rounds.flat().sort(), [...dags.blocks.keys()].sort())
  assert.deepEqual([world.damaged.size, await Array.fromAsync(world.store.rows(prefixRange('j/i/')))], [0, []])
})

test('every pin that shares a bad block is damaged, and no other', async () => {
  const dags = new Dags()
  const [changed, emptied, missing, good] = [dags.leaf(), dags.tree(2, 1), dags.tree(2, 1), dags.tree(2, 1)]
  const versionsOf = (block: Cid, folder = dags.node([good, block])) => times(150, () => dags.node([folder]))
  const damageOf = (block: Cid, kind: string) => versionsOf(block).map(root => [root, `block ${block} is ${kind}`] as const)
  const expected = new Map([...damageOf(changed, 'corrupt'), ...damageOf(emptied, 'corrupt'), ...damageOf(missing, 'missing')])
  dags.blocks.set(changed, wrongBytes).set(emptied, new Uint8Array()).delete(missing)
  await using world = await scrubbing(dags, [...expected.keys(), ...versionsOf(good)])
  await world.untilEnd()
  assert.deepEqual(world.damaged, expected)
})

test('within one pin, a pass works a tenth of the time, shows its progress, and continues after a restart', async () => {
  const dags = new Dags()
  await using world = await scrubbing(dags, [dags.tree(50, 2)])
  await world.clock.advance(65_000)
  const bytes = world.rounds.flat().reduce((sum, cid) => sum + (dags.blocks.get(cid)?.length ?? 0), 0)
  assert.deepEqual([world.rounds.length, world.scrubber.status], [7, { scrubbing: { pins: 0, pinsLeft: 1, bytes } }])
  await world.restart()
  await world.untilEnd()
  assert.equal(new Set(world.rounds.flat()).size, dags.blocks.size)
  assert.equal(world.rounds.flat().length, dags.blocks.size + 1 + 25, 'the root and the unfinished folders are read again')
  assert.equal(world.scrubber.ageMs, world.clock.monotonicMs())
})

test('a job that keeps asking for a throttled pass gets one, and the next a day after its end, also across restarts', async () => {
  const dags = new Dags()
  await using world = await scrubbing(dags, [dags.tree(10, 2)])
  world.intervalMs = 30 * 24 * hourMs
  await world.untilEnd()
  const roundsOfPass = world.rounds.splice(0).length
  const askFor = async (times: number, everyMs: number) => {
    for (let call = 0; call < times; call++) {
      world.scrubber.passes.requestThrottled()
      await world.clock.advance(everyMs)
    }
  }
  await world.clock.advance(60_000)
  await askFor(5, 1_000)
  assert.deepEqual([world.rounds.length, roundsOfPass > 1], [1, true], 'it rests after its first round')
  await askFor(100, 5_000)
  await world.restart()
  await askFor(23, hourMs)
  assert.equal(world.rounds.length, roundsOfPass)
  await askFor(3, hourMs)
  assert.equal(world.rounds.length, 2 * roundsOfPass)
})

test('small pins are read together, not again after a restart, and in the same batches after an unpin', async () => {
  const dags = new Dags()
  const roots = times(1_000, () => dags.leaf())
  await using world = await scrubbing(dags, roots)
  await world.clock.advance(30_500)
  await world.restart()
  await world.untilEnd()
  const batches = new Set(world.rounds.map(String))
  assert.ok(batches.size < 20)
  assert.equal(world.rounds.length, batches.size + 1, 'only the interrupted round is repeated')
  await using fewer = await scrubbing(
    dags,
    roots.filter(cid => cid !== world.rounds[0]?.[0])
  )
  await fewer.untilEnd()
  assert.ok(fewer.rounds.filter(round => !batches.has(String(round))).length <= 2)
})

for (const [what, ask] of [
  ['a verification', (scrubber: Scrubber, cid: Cid) => void scrubber.verify({ cid, mode: 'recursive' })],
  ['a requested pass', (scrubber: Scrubber) => scrubber.passes.request()]
] as const)
  test(`${what} trusts nothing that the running pass has read, and reports the first bad block at once`, async () => {
    const dags = new Dags()
    const leaf = dags.leaf()
    const root = dags.node([leaf, dags.chain(100)])
    await using world = await scrubbing(dags, [root])
    await world.clock.advance(35_000)
    dags.blocks.set(leaf, wrongBytes)
    ask(world.scrubber, root)
    await world.clock.advance(2_000)
    assert.deepEqual([...world.damaged], [[root, `block ${leaf} is corrupt`]])
  })

test('the next pass reads all again, and follows a changed interval, also after a restart', async () => {
  const dags = new Dags()
  await using world = await scrubbing(dags, [dags.tree(2, 1)])
  await world.untilEnd()
  await world.restart()
  await world.clock.advance(2 * hourMs)
  assert.deepEqual([world.rounds.length, world.scrubber.status], [2, { scrubEndAgeMs: 2 * hourMs }])
  world.intervalMs = hourMs
  await world.untilEnd()
  assert.equal(world.rounds.length, 4)
})

test('a large pin outlasts many failures, and a pin that always fails puts only itself in doubt', async () => {
  const dags = new Dags()
  const link = encode([cborLink(inline('leaf'))])
  const inlineFolder = blockCidOf(withCodec(0x71, Uint8Array.of(0, link.length, ...link)))
  const hopeless = dags.leaf()
  const [large, failing] = [dags.tree(50, 2), dags.node([inlineFolder, dags.node([hopeless])])]
  await using world = await scrubbing(dags, [large, failing])
  world.isTimingOut = cids => cids.includes(hopeless) || world.rounds.length % 8 === 0
  await world.untilEnd()
  assert.deepEqual([world.scrubber.isUnchecked(large), world.scrubber.isUnchecked(failing), world.damaged.size], [false, true, 0])
})

test('folders with too many links for one round are all checked', async () => {
  const dags = new Dags()
  const files = times(9_000, () => dags.leaf())
  const folders = times(8, () => dags.node(files))
  await using world = await scrubbing(dags, [dags.node(folders)])
  await world.untilEnd()
  assert.deepEqual([world.rounds.at(-1)?.slice(-2), world.damaged.size], [folders.slice(6), 0])
})

test('a mark counts for one pass and one codec, and leaves get none beyond the limit', async () => {
  await using parts = await detectorParts([])
  const dags = new Dags()
  const [leaf, folder] = [dags.leaf(), dags.tree(1, 1)]
  const marks = new ScrubMarks(parts.store, { pass: 1, count: leafMarksMax })
  await marks.add({ leaves: [leaf], parents: [folder] })
  assert.deepEqual(await marks.has([folder, rawCid(folder), leaf]), [true, false, false])
  assert.deepEqual(await new ScrubMarks(parts.store, { pass: 2, count: 1 }).has([folder]), [false])
})

/** Starts the check after a start once the first pass has ended. No other pass is due during a test. */
async function started(dags: Dags, roots: readonly Cid[]) {
  const world = await scrubbing(dags, roots)
  await world.untilEnd()
  world.rounds.length = 0
  world.scrubber.startCheck.request()
  return world
}

test('after a start, a few copies are read once, and a sound Kubo gets no scrub', async () => {
  const dags = new Dags()
  await using world = await started(
    dags,
    times(500, () => dags.leaf())
  )
  await world.clock.advance(hourMs)
  assert.ok(world.rounds.flat().length > 64 && world.rounds.flat().length <= 80)
})

test('the last copy before a start is checked first, in spite of newer ones, and its damage starts a scrub', async () => {
  const dags = new Dags()
  const [old, last, newer] = [times(300, () => dags.leaf()), dags.leaf(), times(100, () => dags.leaf())]
  await using world = await started(dags, [...old, last, ...newer])
  await world.records.update([last, ...newer], cid => ({ ...heldRecord, timestamp: world.clock.wallMs() + (cid === last ? -1 : 1) }))
  for (const cid of [...old, last]) dags.blocks.delete(cid)
  await world.clock.advance(hourMs)
  assert.deepEqual([world.rounds[0], world.damaged.size], [[last], 301])
})

test('after a start, only the end of a large copy is read', async () => {
  const dags = new Dags()
  const last = dags.leaf()
  await using world = await started(dags, [dags.node([...times(40, () => dags.tree(100, 1)), dags.node([last])])])
  await world.clock.advance(hourMs)
  assert.deepEqual([world.rounds.length, world.rounds.flat().includes(last)], [8, true])
})

test('a Kubo that fails in each check after a start is checked twice, however often it starts', async () => {
  const dags = new Dags()
  await using world = await started(dags, [dags.leaf()])
  world.isTimingOut = () => {
    world.scrubber.startCheck.request()
    return true
  }
  await world.clock.advance(12 * hourMs)
  assert.equal(world.rounds.length, 2)
})
