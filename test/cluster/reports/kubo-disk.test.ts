import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ext4 } from '../../../cluster/reports/disk-usage.ts'
import { KuboDisk } from '../../../cluster/reports/kubo-disk.ts'
import { Tasks } from '../../../src/runtime/lifetime.ts'
import { ManualClock } from '../../support/manual-clock.ts'

const [gb, xfs] = [1e9, 0x58465342]

/** A disk of 100 GB with the inodes of a default ext4. */
function world({ fileSystem = ext4, mountedAt = ['/ipfs'] } = {}) {
  const clock = new ManualClock()
  const state = { objects: 0, bytesEach: 400, othersBytes: 0, othersFiles: 0, maxBytes: 90 * gb, counts: 0, failure: '' }
  const repoBytes = () => state.objects * state.bytesEach
  const freeBytes = () => 100 * gb - state.othersBytes - state.objects * 4_096 * Math.ceil(state.bytesEach / 4_096)
  const files = Math.round((100 * gb) / 16_384)
  const disk = new KuboDisk(
    {
      kubo: {
        async size() {
          state.counts++
          await clock.sleep(1_000)
          return { repoBytes: BigInt(repoBytes()), maxBytes: 0n, objects: BigInt(state.objects) }
        }
      },
      async statfs(folder) {
        const blocks = { type: fileSystem, bsize: 1, blocks: 100 * gb, bfree: freeBytes(), bavail: freeBytes() }
        if (mountedAt.includes(folder)) return { ...blocks, files, ffree: files - state.objects - state.othersFiles }
        if (folder === '/peer') return { ...blocks, bfree: 7 * gb, bavail: 7 * gb, files, ffree: 1 }
        throw new Error('ENOENT')
      },
      hasFiles: () => true,
      failure: () => state.failure,
      onChange() {},
      tasks: new Tasks((_, error) => assert.ifError(error)),
      clock
    },
    { ownFolder: '/peer' }
  )
  const read = () =>
    disk.read({ freeBytes: freeBytes(), fileSystem, folder: '/ipfs' }, { repoBytes: repoBytes(), maxBytes: state.maxBytes })
  /** Such as `50 % inodes`, once a count that is due has ended. */
  const shown = async (changes: Partial<typeof state> = {}) => {
    Object.assign(state, changes)
    await read()
    await clock.advance(200_000)
    const { resource, usedShare = 0, isEstimate } = (await read())?.scarcity ?? {}
    return resource ? `${isEstimate ? 'about ' : ''}${Math.round(100 * usedShare)} % ${resource}` : 'bytes'
  }
  return { disk, state, clock, read, shown }
}

test("the disk is found at Kubo's folder or at the peer's, but another disk is not taken for it", async () => {
  for (const mountedAt of [['/ipfs'], ['/peer']]) assert.equal(await world({ mountedAt }).shown({ objects: 3e6 }), '49 % inodes')
  assert.equal(await world({ mountedAt: [] }).shown({ objects: 3e6 }), 'about 49 % inodes')
})

test("large files change nothing and cost no count, and neither do other programs' files make an empty Kubo full", async () => {
  const large = world()
  assert.deepEqual([await large.shown({ objects: 300_000, bytesEach: 262_158 }), large.state.counts], ['bytes', 0])
  assert.equal(await world().shown({ objects: 100, othersBytes: 93 * gb, othersFiles: 5e6, maxBytes: 5 * gb }), 'bytes')
})

test('the last inodes are a reserve, whoever has used the others', async () => {
  const { shown, read } = world()
  assert.equal(await shown({ objects: 100, othersFiles: 6.08e6 }), '99 % inodes')
  assert.equal((await read())?.inodes, 'exhausted')
})

test('Kubo counts for a hundredth of the time at most, and not while its size stays', async () => {
  const { state, clock, read } = world()
  for (let second = 0; second < 300; second++) {
    state.objects += 10_000
    await read()
    await clock.advance(1_000)
  }
  assert.equal(state.counts, 3)
  for (let hour = 0; hour < 5; hour++) await read().then(() => clock.advance(3_600_000))
  assert.equal(state.counts, 4)
})

test('an assumed number of inodes warns, never makes a member full, and is dropped once more files have fitted', async () => {
  const { shown } = world({ mountedAt: [] })
  assert.equal(await shown({ objects: 6.1e6 }), 'about 92 % inodes')
  assert.equal(await shown({ objects: 7e6 }), 'about 31 % blocks')
})

test('a write that fails while bytes are free shows the limit, until more has fitted', async () => {
  const { disk, shown } = world({ fileSystem: xfs, mountedAt: [] })
  assert.equal(await shown({ objects: 2e6 }), 'about 9 % blocks')
  disk.onOutOfSpace()
  assert.equal(await shown(), 'about 97 % inodes')
  assert.equal(await shown({ objects: 1e6 }), 'about 50 % inodes')
  assert.equal(await shown({ objects: 2.1e6 }), 'about 9 % blocks')

  const failure = 'open /ipfs/blocks/.temp/temp-1: no space left on device'
  assert.equal(await shown({ failure }), 'about 97 % inodes')
  assert.equal(await shown({ objects: 1.05e6 }), 'about 50 % inodes', 'the error outlasts the collection')
})
