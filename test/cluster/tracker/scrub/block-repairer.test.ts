import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BlockFault, FaultyBlock } from '../../../../cluster/kubo/block-faults.ts'
import { BlockRepairer, type BlockRepairerParts, describeStuck } from '../../../../cluster/tracker/scrub/block-repairer.ts'
import { linksOf } from '../../../../src/blocks/links.ts'
import type { Block, WantedBlock } from '../../../../src/blocks/types.ts'
import type { Cid } from '../../../../src/types.ts'
import { Dags } from '../../../support/dags.ts'

/** A copy of a root above a branch with two leaves. The members have every block that is not in `nowhere`. */
function open({ isFollower = false, walkMs = 0, obstacle }: { isFollower?: boolean; walkMs?: number; obstacle?: string } = {}) {
  const dags = new Dags()
  const [one, two] = [dags.leaf(), dags.leaf()]
  const branch = dags.node([one, two])
  const root = dags.node([branch])
  const bad = new Map<Cid, BlockFault>()
  const [nowhere, denied, onNetwork] = [new Set<Cid>(), new Set<Cid>(), new Set<Cid>()]
  const state = { nowMs: 0, walks: 0, asked: [] as Cid[], status: '', keepsWrites: true }
  const blockOf = (cid: Cid) => [...dags.below(cid)][0] as Block
  const badBelow = (cid: Cid): readonly FaultyBlock[] => {
    const fault = bad.get(cid)
    return fault ? [{ cid, fault, message: '' }] : linksOf(blockOf(cid)).flatMap(badBelow)
  }
  const kubo: BlockRepairerParts['kubo'] = {
    links: async () => null,
    async complete() {
      for (const cid of onNetwork) if (bad.get(cid) === 'absent') bad.delete(cid)
    },
    checker: {
      async *badBlocks({ cid }) {
        assert.ok(++state.walks < 100, 'the repair does not end')
        state.nowMs += walkMs
        yield* badBelow(cid)
      }
    },
    replacer: {
      async replace(blocks) {
        if (state.keepsWrites) for (const { cid } of blocks) bad.delete(cid)
        return new Map()
      },
      // The real one passes the gate of Kubo's client.
      refetch: async cids => cids.filter(cid => !denied.has(cid) && onNetwork.has(cid) && bad.delete(cid)),
      obstacle: async () => obstacle,
      count() {}
    }
  }
  async function* readBlocks(wanted: readonly WantedBlock[]) {
    state.asked.push(...wanted.map(({ cid }) => cid))
    for (const { cid } of wanted) yield nowhere.has(cid) ? ({ cid, kind: 'damaged', reason: '' } as const) : blockOf(cid)
  }
  const members = isFollower ? undefined : () => ({ readBlocks })
  const repairer = new BlockRepairer({ kubo, members, isDenied: cid => denied.has(cid), clock: { monotonicMs: () => state.nowMs } })
  const { signal } = new AbortController()
  const repair = () =>
    repairer.repair({ cid: root, mode: 'recursive' }, { signal, onProgress() {}, onStuck: block => (state.status = describeStuck(block)) })
  return { root, branch, one, two, bad, nowhere, denied, onNetwork, state, repair }
}

test('a block that is bad everywhere is named, and the others are replaced all the same', async () => {
  const { root, branch, one, two, bad, nowhere, state, repair } = open()
  bad.set(root, 'unreadable').set(branch, 'absent').set(one, 'corrupt').set(two, 'corrupt')
  nowhere.add(one)
  await assert.rejects(repair(), /1 bad block was not replaced/)
  assert.deepEqual([...bad.keys()], [one])
  assert.match(state.status, new RegExp(`^block ${one} is corrupt; no member has it intact`))
})

test('a large copy is read again only after a long rest, or when its bad block has come', async () => {
  const { one, bad, nowhere, state, repair } = open({ walkMs: 3_600_000 })
  bad.set(one, 'corrupt')
  nowhere.add(one)
  for (let retry = 0; retry < 3; retry++) await assert.rejects(repair(), /not replaced/)
  assert.equal(state.walks, 1)
  state.nowMs += 50 * 3_600_000
  await assert.rejects(repair(), /not replaced/)
  nowhere.clear()
  await repair()
  assert.deepEqual([state.walks, bad.size], [3, 0])
})

test('a denied block comes neither from a member nor from the network', async () => {
  for (const fault of ['absent', 'corrupt'] as const) {
    const { one, bad, denied, onNetwork, state, repair } = open()
    bad.set(one, fault)
    denied.add(one)
    onNetwork.add(one)
    await assert.rejects(repair(), /not replaced/)
    assert.deepEqual([state.asked, bad.size], [[], 1])
  }
})

test('a Kubo that overwrites nothing is sent only its missing blocks', async () => {
  const { one, two, bad, state, repair } = open({ obstacle: 'put the file back' })
  bad.set(one, 'unreadable').set(two, 'absent')
  await assert.rejects(repair(), /not replaced/)
  assert.deepEqual(state.asked, [two])
  assert.match(state.status, /put the file back$/)
})

test('a follower gets its blocks from the network, and otherwise names the settings for that', async () => {
  const { branch, one, bad, onNetwork, state, repair } = open({ isFollower: true })
  bad.set(branch, 'corrupt').set(one, 'absent')
  await assert.rejects(repair(), /not replaced/)
  assert.match(state.status, /Datastore.HashOnRead/)
  onNetwork.add(branch).add(one)
  await repair()
  assert.equal(bad.size, 0)
})

test('a block that goes bad again at once ends the repair', async () => {
  const { root, bad, state, repair } = open()
  bad.set(root, 'corrupt')
  state.keepsWrites = false
  await assert.rejects(repair(), /bad again after it was replaced/)
})
