/** Old versions, with their links and their stalls, on a real pinset and store. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { prefixRange } from '../../../../cluster/state/store/keys.ts'
import type { CopyRecord } from '../../../../cluster/tracker/records.ts'
import { OldVersions } from '../../../../cluster/tracker/versions/old-versions.ts'
import { type HolderCopy, StalledVersions } from '../../../../cluster/tracker/versions/stalled-versions.ts'
import { VersionLinks } from '../../../../cluster/tracker/versions/version-links.ts'
import type { Cid, PeerId, Pin } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { examplePin } from '../../../support/pins.ts'
import { PinsetWorld } from '../../../support/pinset-world.ts'

const [v1, v2, v3] = [testCid(1), testCid(2), testCid(3)]
const { signal } = new AbortController()
const record: CopyRecord = {
  isOurs: true,
  isPinned: true,
  isDamaged: false,
  mode: 'recursive',
  version: 1,
  generation: 1,
  timestamp: 0,
  error: ''
}
const pinOf = (cid: Cid, pinUpdate: Cid | null): Pin => ({ ...examplePin, cid, pinUpdate })

/** A peer whose Kubo has `v1`, which is not pinned. */
class Holder {
  readonly world: PinsetWorld
  readonly inKubo = new Set([v1])
  readonly completeElsewhere = new Set<Cid>()
  readonly abandoned: Cid[] = []
  copy: Omit<HolderCopy, 'peer'> = { status: 'pin_error', progress: null }
  wallMs = 0
  links!: VersionLinks
  versions!: OldVersions
  subscription!: Disposable

  constructor(world: PinsetWorld) {
    this.world = world
    this.start()
  }

  start(): void {
    const { store, pinset } = this.world
    const copiesOf = async () => [{ peer: 'other' as PeerId, ...this.copy }]
    this.links = new VersionLinks({ store, pinset, isRecorded: async cid => this.inKubo.has(cid), signal })
    this.subscription = this.links.start()
    this.versions = new OldVersions({
      links: this.links,
      stalled: new StalledVersions({ store, pinset, copiesOf, clock: { wallMs: () => this.wallMs } }),
      pinset,
      records: { get: async cid => (this.inKubo.has(cid) ? record : undefined) },
      kubo: { hasPin: async ({ cid }) => this.inKubo.has(cid) },
      isCompleteElsewhere: async ({ cid }) => this.completeElsewhere.has(cid),
      review() {},
      onAbandoned: ({ successor }) => void this.abandoned.push(successor)
    })
  }

  async restart(meanwhile?: () => Promise<void>): Promise<void> {
    this.subscription[Symbol.dispose]()
    await meanwhile?.()
    await this.links.worker.tearDown?.()
    this.start()
  }

  async unpin(cid: Cid): Promise<void> {
    await this.world.apply({ type: 'unpin', cid, basedOn: (await this.world.pinset.get(cid))?.version ?? 0 })
  }

  async keeps(cid = v1): Promise<boolean> {
    return this.versions.isNeeded(cid, await this.versions.successorsOf(cid, {}), {})
  }

  async keepsAfterDays(days: number): Promise<boolean> {
    for (let day = 0; day < days; day++) {
      await this.keeps()
      this.wallMs += 86_400_000
    }
    return this.keeps()
  }

  /** @returns the number of links that are left */
  async prune(): Promise<number> {
    await this.links.worker.work(signal)
    await this.world.store.write([], { sync: false })
    return (await Array.fromAsync(this.world.store.rows(prefixRange('j/v/l/')))).length
  }
}

async function holderWith(...pins: Pin[]): Promise<Holder> {
  const holder = new Holder(await PinsetWorld.open())
  after(() => holder.world[Symbol.asyncDispose]())
  await holder.world.merge(...pins)
  return holder
}

test('an old version stays until each new one is in this Kubo or on its holders, also after thousands of other updates', async () => {
  const holder = await holderWith(pinOf(v2, v1), pinOf(v3, v1))
  await holder.world.merge(...Array.from({ length: 3_000 }, (_, at) => pinOf(testCid(`new ${at}`), testCid(`old ${at}`))))
  holder.inKubo.add(v3)
  assert.equal(await holder.keeps(), true)
  holder.completeElsewhere.add(v2)
  assert.equal(await holder.keeps(), false)
})

test('a chain leads through a removed version, also after a restart and after its links were pruned', async () => {
  const holder = await holderWith(pinOf(v2, v1), pinOf(v3, v2))
  await holder.unpin(v2)
  await holder.restart()
  assert.deepEqual([await holder.keeps(), await holder.prune(), await holder.keeps()], [true, 1, true])
  await holder.unpin(v3)
  assert.deepEqual([await holder.keeps(), await holder.prune()], [false, 0])
})

test('only the last complete version of a chain stays, unless it is denied, and a rollback is no endless chain', async () => {
  const holder = await holderWith(pinOf(v1, v2), pinOf(v2, v1), pinOf(v3, v2))
  holder.inKubo.add(v2)
  for (const cid of [v1, v2]) await holder.unpin(cid)
  assert.deepEqual([await holder.keeps(v1), await holder.keeps(v2)], [false, true])
  holder.versions.markDenied(v2)
  assert.deepEqual([await holder.keeps(v1), await holder.keeps(v2)], [true, false])
})

test('missed links are read from the pins, which a clean restart does not need', async t => {
  const holder = await holderWith(pinOf(v3, null))
  const { mock } = t.mock.method(holder.world.pinset, 'list')
  await holder.restart()
  await holder.restart()
  assert.deepEqual([await holder.keeps(), mock.callCount()], [false, 0])
  await holder.restart(() => holder.world.merge(pinOf(v2, v1)))
  assert.deepEqual([await holder.keeps(), await holder.keeps(), mock.callCount()], [true, true, 1])
})

test('a new version is abandoned after seven days of failures, across restarts; pinning it again starts the count again', async () => {
  const holder = await holderWith(pinOf(v2, v1))
  assert.equal(await holder.keepsAfterDays(6), true)
  await holder.world.merge({ ...pinOf(v2, v1), timestamp: examplePin.timestamp + 1 })
  assert.equal(await holder.keepsAfterDays(6), true)
  await holder.restart()
  assert.deepEqual([await holder.keepsAfterDays(1), holder.abandoned], [false, [v2]])
})

test('a new version is not abandoned while it gets blocks, is queued or has a silent holder, nor by a jump of the clock', async () => {
  const holder = await holderWith(pinOf(v2, v1))
  for (const nodes of [1, 2, 3]) {
    holder.copy = { status: 'pin_error', progress: { nodes, bytes: null } }
    assert.equal(await holder.keepsAfterDays(5), true)
  }
  for (const status of ['pin_queued', 'pinning', 'cluster_error'] as const) {
    holder.copy = { status, progress: null }
    assert.equal(await holder.keepsAfterDays(10), true)
  }
  holder.copy = { status: 'pin_error', progress: { nodes: 3, bytes: null } }
  holder.wallMs *= 100
  assert.equal(await holder.keeps(), true)
  assert.equal(await holder.keepsAfterDays(1), false, 'a retry that counts the same blocks makes no progress')
})
