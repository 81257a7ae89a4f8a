/** The log, the store and etcd get the same bytes as from 0.3.0. That release's encoder wrote `recorded/operations.json`. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { decode, encode } from 'cborg'
import { tables } from '../../cluster/features/features.ts'
import { decodeOperation, decodeResult, encodeOperation, tableOperation } from '../../cluster/state/operations.ts'
import type { Pinset } from '../../cluster/state/pinset.ts'
import type { AgreedRow, Plan } from '../../cluster/state/state-machine.ts'
import { messageOf, tryParse } from '../../src/errors.ts'
import { Random } from '../sim/random.ts'
import { counterTable } from '../support/example-table.ts'
import { PinsetWorld } from '../support/pinset-world.ts'
import { isKnown, releasedProgram, releases } from '../support/releases.ts'
import { sampleOperations } from './operations.ts'

const recorded: Record<string, string> = JSON.parse(readFileSync(join(import.meta.dirname, 'recorded/operations.json'), 'utf8'))
const commit = releases['0.3.0']
const skip = (await isKnown(commit)) ? false : `the released commit ${commit} is not in this clone`
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

test('an operation of each of the types 1 to 19 has the bytes of 0.3.0, and is read back', () => {
  const types = new Set<number | undefined>()
  for (const [title, operation] of Object.entries(sampleOperations)) {
    const data = encodeOperation(operation)
    const read = decodeOperation(data, tables)
    assert.ok(read.type !== 'unreadable', title)
    assert.deepEqual([hex(data), hex(encodeOperation(read))], [recorded[title], recorded[title]], title)
    types.add(data[1])
  }
  assert.deepEqual(types, new Set(Array.from({ length: 19 }, (_, at) => at + 1)))
})

test('0.3.0 and this version apply, skip or stop at the same mutated operations, and write the same rows', { skip }, async t => {
  // A table that came later is meant to make a difference.
  await using world = await PinsetWorld.open(tables.filter(({ operation }) => operation.type <= 19))
  const old = await releasedPinset(world)
  const random = new Random(1)
  const counts = { read: 0, skipped: 0, newer: 0 }
  for (const [title, text] of Object.entries(recorded)) {
    const data = Buffer.from(text, 'hex')
    const index = ++world.index
    const mutants = Array.from({ length: sampleOperations[title]?.type === 'table' ? 500 : 150 }, () => mutatedOperation(data, random))
    const verdicts = new Set<string>()
    for (const mutant of [data, ...mutants]) {
      const effects = await effectsOf(world.pinset, { mutant, data, index })
      assert.deepEqual(effects, await effectsOf(old, { mutant, data, index }), `${title}, mutated to ${hex(mutant)}`)
      verdicts.add(effects.verdict)
      counts[effects.verdict]++
    }
    assert.equal(verdicts.size, 3, `the mutants of "${title}" have every verdict`)
    const [ours, theirs] = [await world.pinset.apply([{ index, data }]), await old.apply([{ index, data }])]
    assert.notEqual(decodeResult(ours.results[0] ?? assert.fail()).status, 'conflict', title)
    await world.store.write(world.state.current.writes(theirs.writes), { sync: false })
    theirs.committed()
    // This version goes on from the rows that 0.3.0 has stored.
    ;(await world.pinset.adopt(world.state))()
    assert.equal(world.pinset.hash, old.hash)
  }
  t.diagnostic(JSON.stringify(counts))
})

test('0.3.0 stops at a generic table in the log and in etcd, and opens a folder that has its rows', { skip }, async () => {
  await using world = await PinsetWorld.open([counterTable])
  await world.apply(tableOperation(counterTable, { key: 'stored', basedOn: 0, value: { count: 1 } }))
  const old = await releasedPinset(world)
  const data = encodeOperation(tableOperation(counterTable, { key: 'a', basedOn: 0, value: { count: 1 } }))
  await assert.rejects(old.apply([{ index: 1, data }]), /type 20, which this version does not know: upgrade this peer/)
  await assert.rejects(old.applyRows(rowsOf(await world.pinset.plan(data, 1), 1)), /does not know: upgrade this peer/)
})

/** The class of the release, on the same store. */
async function releasedPinset({ state }: PinsetWorld): Promise<Pinset> {
  const released = await import(join(await releasedProgram(commit), '../../cluster/state/pinset.ts'))
  const pinset: Pinset = new released.Pinset({ state })
  await pinset.start()
  return pinset
}

/** What `mutant` would do on Raft, with the original after it in the same batch, and on etcd. Nothing is committed. */
async function effectsOf(pinset: Pinset, { mutant, data, index }: { mutant: Uint8Array; data: Uint8Array; index: number }) {
  const applied = await pinset
    .apply([
      { index, data: mutant },
      { index: index + 1, data }
    ])
    .catch(messageOf)
  if (typeof applied === 'string') {
    assert.match(applied, /upgrade this peer/, hex(mutant))
    return { verdict: 'newer' } as const
  }
  // A batch is atomic, so only the order of the writes to one key matters. The sort keeps that.
  const writes = applied.writes.toSorted((one, other) => Buffer.compare(one.key, other.key))
  const raft = hex(encode([applied.results, writes]))
  if (applied.skipped?.length) return { verdict: 'skipped', raft } as const
  const plan = await pinset.plan(mutant, index)
  const mirrored = await pinset.applyRows(rowsOf(plan, index))
  return { verdict: 'read', raft, etcd: hex(encode([plan, mirrored.writes])) } as const
}

function rowsOf({ writes }: Plan, index: number): readonly AgreedRow[] {
  return writes.map(write => ({ key: write.key, value: write.type === 'put' ? write.value : null, index }))
}

/** Values of every type, and those at both sides of the limits of the formats. */
const replacements: readonly unknown[] = [
  ...[null, undefined, true, -2, -1, 0, 1, 2, 3, 4, 0.5, 2 ** 53 - 1, 2 ** 53, [], {}, 'a.example', 'k51', 'site'],
  ...[0, 64, 65, 200, 201, 300, 301, 500, 501, 1_000, 1_001].map(length => 'x'.repeat(length)),
  ...[0, 1, 32, 33].map(length => new Uint8Array(length))
]

function mutatedOperation(data: Uint8Array, random: Random): Uint8Array {
  const bytes = Uint8Array.from(data)
  if (random.chance(0.1)) return bytes.with(1, random.chance(0.5) ? random.below(20) : 20 + random.below(5))
  if (random.chance(0.03)) return bytes.subarray(0, random.below(bytes.length))
  if (random.chance(0.2)) return bytes.with(random.below(bytes.length), random.below(256))
  return encode(mutatedList(decode(bytes), random))
}

/** Changes one item, at any depth. */
function mutatedList(list: readonly unknown[], random: Random): readonly unknown[] {
  if (list.length === 0 || random.chance(0.05)) return [...list, random.any(replacements)]
  const at = random.below(list.length)
  const item = list[at]
  if (random.chance(0.05)) return list.toSpliced(at, 1)
  if (Array.isArray(item) && random.chance(0.9)) return list.with(at, mutatedList(item, random))
  const isEncodedList = item instanceof Uint8Array && Array.isArray(tryParse(() => decode(item)))
  return list.with(at, isEncodedList && random.chance(0.9) ? mutatedOperation(item, random) : random.any(replacements))
}
