/** A state whose rows are agreed one by one is the same as one that applies a log. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { balanceTable } from '../../../cluster/features/balance/balance-table.ts'
import { tables } from '../../../cluster/features/features.ts'
import { encodeOperation, type PinOperation, type SingleChange, tableOperation } from '../../../cluster/state/operations.ts'
import { Pinset } from '../../../cluster/state/pinset.ts'
import { recordOf } from '../../../cluster/state/record.ts'
import { removalNote } from '../../../cluster/state/tables/invitations.ts'
import type { AgreedToken } from '../../../cluster/state/tables/tokens.ts'
import { lastPinOf } from '../../../cluster/state/tables/tokens.ts'
import type { PeerId } from '../../../src/types.ts'
import { AgreedRows } from '../../support/agreed-rows.ts'
import { inline } from '../../support/cids.ts'
import { examplePin } from '../../support/pins.ts'
import { PinsetWorld } from '../../support/pinset-world.ts'

const cids = Array.from({ length: 12 }, (_, at) => inline(`row ${at}`))
const peers = ['Qa', 'Qb', 'Qc'] as unknown as readonly PeerId[]
const token: AgreedToken = {
  ...{ name: 'site', hash: 'ab'.repeat(32), may: 'pin', prefix: 'site/', expireAt: null, pinsMax: 2, bytesMax: null },
  ...{ createdAt: 1_000, createdBy: 'ann' }
}

/** A copy of the rows that may be behind. */
class Copy {
  readonly world: PinsetWorld
  #next = 0
  index = 0

  constructor(world: PinsetWorld) {
    this.world = world
  }

  async applyRows(rows: AgreedRows, most = Number.POSITIVE_INFINITY): Promise<void> {
    const found = rows.changes.slice(this.#next, this.#next + most)
    // Never only a part of a change.
    while (found.length > 0 && rows.changes[this.#next + found.length]?.index === found.at(-1)?.index) found.pop()
    if (found.length === 0) return
    this.#next += found.length
    const { writes, committed } = await this.world.pinset.applyRows(found)
    await this.world.store.write(this.world.state.current.writes(writes), { sync: false })
    committed()
    this.index = found.at(-1)?.index ?? this.index
  }
}

for (const seed of [1, 2, 3]) {
  test(`any operations, planned on copies that are behind, have the results and the state of a log (seed ${seed})`, async () => {
    await using log = await PinsetWorld.open()
    await using first = await PinsetWorld.open()
    await using second = await PinsetWorld.open()
    const copies = [new Copy(first), new Copy(second)] as const
    const rows = new AgreedRows()
    let drawn = 0
    const below = (max: number) => createHash('sha256').update(`${seed} ${drawn++}`).digest().readUInt32BE() % max
    const one = <T>(of: readonly T[]) => of[below(of.length)] as T
    const kinds = new Map<string, number>()
    let conflicts = 0

    const single = async (): Promise<SingleChange> => {
      const cid = one(cids)
      const version = (await log.pinset.get(cid))?.version ?? 0
      const basedOn = below(5) === 0 ? Math.max(0, version - 1) : version
      const pin = { ...examplePin, cid, name: one(['', 'a', 'site/b']), metadata: { n: String(below(3)) } }
      return below(3) === 0 ? { type: 'unpin', cid, basedOn } : { type: 'pin', pin, basedOn }
    }
    const draw = async (): Promise<PinOperation> => {
      const hash = one(['11', '22', '33']).repeat(32)
      const at = 1_000 + drawn
      const id = Buffer.alloc(16, below(2))
      switch (below(11)) {
        case 0: {
          const records = [one(cids), one(cids)].map(cid => recordOf({ ...examplePin, cid, name: one(['a', 'c']) }))
          return { type: 'merge', records, existing: one(['keep', 'replace']) }
        }
        case 1:
          return { type: 'several', operations: [await single(), await single()], call: null }
        case 2:
          return { type: 'several', operations: [await single()], call: { id, body: Buffer.alloc(16, 7), at: 5, numbers: [below(4)] } }
        case 3:
          return below(2) === 0
            ? { type: 'token', change: { verb: 'add', token } }
            : { type: 'token', change: { verb: 'remove', name: 'site' } }
        case 4:
          return { type: 'machine', change: { peer: one(peers), machine: below(2) === 0 ? null : { duty: 'drained', until: null } } }
        case 5:
          return { type: 'note', note: removalNote(one(peers), at) }
        case 6:
          return {
            type: 'admission',
            change: { verb: 'invite', hash, at, expireAt: at + 9_000, by: one(peers), peer: one([null, ...peers]) }
          }
        case 7:
          return { type: 'admission', change: { verb: 'admit', hash, at, peer: one(peers) } }
        case 8: {
          const change = await single()
          return change.type === 'pin' ? { ...change, quota: { prefix: 'site/', lastPin: below(3) } } : change
        }
        case 9: {
          const revision = (log.pinset.table(balanceTable)?.revision ?? 0) + below(2)
          const moves = [{ cid: one(cids), from: one(peers), to: one(peers), bytes: at, holders: 2 }]
          const times = { startedAt: at, endedAt: null, movesSince: 0 }
          const rest = { state: 'running', reason: '', disks: [], cursor: one(cids), hasMoved: true, failed: 0, failedInRow: 0 } as const
          return tableOperation(balanceTable, { revision: Math.max(1, revision), moves, ...times, ...rest })
        }
        default:
          return single()
      }
    }

    for (let round = 0; round < 300; round++) {
      const operation = await draw()
      const copy = one(copies)
      const limited = operation.type === 'pin' && operation.quota !== undefined ? operation : undefined
      // The last pin under a limit has the index of its plan in one, and that of its change in the other: both count as right or wrong.
      const dataFor = ({ tokens }: Pinset) => {
        const lastPin = limited?.quota?.lastPin === 0 ? -1 : lastPinOf(tokens, 'site/')
        return encodeOperation(
          limited ? { ...limited, quota: { prefix: 'site/', lastPin: Math.max(lastPin, 0) + (lastPin < 0 ? 1e6 : 0) } } : operation
        )
      }
      await copy.applyRows(rows, limited ? undefined : below(4))
      const data = dataFor(copy.world.pinset)
      for (;;) {
        const plan = await copy.world.pinset.plan(data, copy.index + 1)
        // Without a change there is nothing that could fail, so the copy has to be up to date.
        const isOld = plan.writes.length === 0 && copy.index < (rows.changes.at(-1)?.index ?? 0)
        const index = isOld ? null : rows.take(plan)
        if (index !== null) {
          const { writes, committed, results } = await log.pinset.apply([{ index, data: dataFor(log.pinset) }])
          await log.store.write(log.state.current.writes(writes), { sync: false })
          committed()
          assert.deepEqual(Buffer.from(plan.result), Buffer.from(results[0]!), `${round}: ${operation.type}`)
          kinds.set(operation.type, (kinds.get(operation.type) ?? 0) + 1)
          break
        }
        conflicts++
        await copy.applyRows(rows)
      }
    }
    for (const copy of copies) await copy.applyRows(rows)

    // A newcomer reads what there is, in any order.
    const newcomer = log.pinset.within(second.state.spare)
    const { writes, committed } = await newcomer.applyRows(rows.all.toReversed())
    await second.store.write(second.state.spare.writes(writes), { sync: false })
    committed()
    const late = new Pinset({ state: second.state.spare, store: second.store, tables })
    await late.start()

    for (const pinset of [first.pinset, second.pinset, newcomer, late]) {
      const { hash, count, machines, tokens, admission } = pinset
      assert.deepEqual([hash, count], [log.pinset.hash, log.pinset.count])
      assert.deepEqual([machines, pinset.table(balanceTable)], [log.pinset.machines, log.pinset.table(balanceTable)])
      assert.deepEqual([...tokens.byName.keys()], [...log.pinset.tokens.byName.keys()])
      assert.deepEqual(new Set(admission.removed.keys()), new Set(log.pinset.admission.removed.keys()))
      assert.deepEqual(new Set(admission.invitations.keys()), new Set(log.pinset.admission.invitations.keys()))
    }
    assert.ok(kinds.size === 9 && conflicts > 10, `${[...kinds]}, ${conflicts} conflicts`)
  })
}

test('a row that this version does not know is an error, and no row is left out in silence', async () => {
  await using world = await PinsetWorld.open()
  await assert.rejects(world.pinset.applyRows([{ key: Buffer.from('j/1'), value: Buffer.from('x'), index: 1 }]), /upgrade this peer/)
  const key = Buffer.concat([Buffer.from('s/'), Buffer.from('not a cid')])
  await assert.rejects(world.pinset.applyRows([{ key, value: Buffer.from('x'), index: 1 }]))
})
