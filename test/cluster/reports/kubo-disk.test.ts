import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskFinder } from '../../../cluster/reports/disk-finder.ts'
import { ext4 } from '../../../cluster/reports/disk-usage.ts'
import { Informer } from '../../../cluster/reports/informer.ts'
import { KuboDisk } from '../../../cluster/reports/kubo-disk.ts'
import { hasReached } from '../../../cluster/reports/member-space.ts'
import { Tasks } from '../../../src/runtime/lifetime.ts'
import { openLog } from '../../../src/runtime/log.ts'
import fc from '../../support/fast-check.ts'
import { ManualClock } from '../../support/manual-clock.ts'

const [gb, xfs] = [1e9, 0x58465342]
const largeBytes = 262_158
const noSpace = 'open /ipfs/blocks/.temp/temp-1: no space left on device'

interface Machine {
  readonly fileSystem?: number
  /** The folders at which the peer sees the disk of `$IPFS_PATH`. */
  readonly mountedAt?: readonly string[]
  /** The path of the blocks in Kubo's configuration, if the peer may enter Kubo's folders. */
  readonly blocks?: string | undefined
  /** The free bytes at `$IPFS_PATH`, if that is another disk than that of the blocks. */
  readonly homeBytes?: number | undefined
  readonly hasIpfsPath?: boolean
}

/** The blocks are on a disk of 100 GB with the inodes of a default ext4. A count and a sample each take a second. */
function world({ fileSystem = ext4, mountedAt = ['/ipfs'], blocks, homeBytes, hasIpfsPath = true }: Machine = {}) {
  const clock = new ManualClock()
  const state = {
    ...{ objects: 0, bytesEach: 400, largeObjects: 0, othersBytes: 0, othersFiles: 0, maxBytes: 90 * gb, homeBytes },
    ...{
      miscountBytes: 0,
      marginBytes: 0,
      noiseBytes: 0,
      counts: 0,
      samples: 0,
      isListable: true,
      failure: '',
      api: '/ip4/127.0.0.1/tcp/5001'
    }
  }
  const objects = () => state.objects + state.largeObjects
  const contentBytes = () => state.objects * state.bytesEach + state.largeObjects * largeBytes
  const onDisk = (bytes: number) => 4_096 * Math.ceil(bytes / 4_096)
  const freeBytes = () => 100 * gb - state.othersBytes - state.objects * onDisk(state.bytesEach) - state.largeObjects * onDisk(largeBytes)
  const files = Math.round((100 * gb) / 16_384)
  const kubo = {
    id: async () => ({ id: null, addresses: [], error: '' }),
    space: async () => ({ repoBytes: Math.max(0, contentBytes() + state.miscountBytes), maxBytes: state.maxBytes }),
    disk: async () => ({ freeBytes: state.homeBytes ?? freeBytes(), fileSystem, folder: hasIpfsPath ? '/ipfs' : undefined }),
    async countBlocks() {
      state.counts++
      await clock.sleep(1_000)
      return { objects: objects(), folder: '/ipfs' }
    }
  }
  const blocksFolder = blocks === 'blocks' ? '/ipfs/blocks' : blocks
  async function statfs(folder: string) {
    const withFree = (bytes: number) => ({ type: fileSystem, bsize: 1, blocks: 100 * gb, bfree: bytes, bavail: bytes, files })
    const ofBlocks = { ...withFree(freeBytes()), ffree: files - objects() - state.othersFiles }
    if (folder === blocksFolder) return ofBlocks
    if (mountedAt.includes(folder)) return state.homeBytes === undefined ? ofBlocks : { ...withFree(state.homeBytes), ffree: files }
    if (folder === '/peer') return { ...withFree(7 * gb), ffree: 1 }
    throw new Error('ENOENT')
  }
  async function sizeOf(folder: string) {
    if (folder !== blocksFolder) return { bytes: 0, marginBytes: 0, files: 0 }
    if (!state.isListable) throw new Error('EACCES')
    state.samples++
    await clock.sleep(1_000)
    return { bytes: contentBytes() + state.noiseBytes, marginBytes: state.marginBytes, files: objects() }
  }
  const layout = () => ({ blocks: blocks ?? 'blocks', others: ['datastore'], apiAddresses: ['/ip4/0.0.0.0/tcp/5001'] })
  const readText = async () => (blocks === undefined ? Promise.reject(new Error('EACCES')) : state.api)
  const finder = new DiskFinder({ statfs, readText, layout }, { ownFolder: '/peer' })
  const tasks = new Tasks((_, error) => assert.ifError(error))
  const disk = new KuboDisk({ kubo, finder, sizeOf, hasFiles: () => true, failure: () => state.failure, onChange() {}, tasks, clock })
  const read = async () => disk.read(await kubo.disk(), await kubo.space())
  /** The reading after the measurements that are due have ended. */
  const settled = async (changes: Partial<typeof state> = {}) => {
    Object.assign(state, changes)
    for (let round = 0; round < 2; round++) await read().then(() => clock.advance(200_000))
    return await read()
  }
  /** Such as `50 % inodes`. */
  const shown = async (changes: Partial<typeof state> = {}) => {
    const { resource, usedShare = 0, isEstimate } = (await settled(changes)).scarcity ?? {}
    return resource ? `${isEstimate ? 'about ' : ''}${Math.round(100 * usedShare)} % ${resource}` : 'bytes'
  }
  const informer = new Informer({ kubo, disk, reservedBytes: () => 0, clock, log }, { intervalMs: 1_000 })
  const isNearlyFull = () => informer.refresh(tasks).then(() => hasReached('nearly full', informer.reportSection))
  const trueShare = () => Math.max(contentBytes() / state.maxBytes, 1 - freeBytes() / (100 * gb), objects() / files)
  const writableBytes = async () => finder.freeBytes(await kubo.disk())
  return { disk, state, clock, read, settled, shown, isNearlyFull, trueShare, writableBytes }
}

const log = openLog({ level: 'silent', name: 'test' })

test('a member is nearly full from about 90 %, whatever its limit, its count, the place of its blocks and its earlier files', async () => {
  const entered = fc.record({
    blocks: fc.constantFrom('blocks', '/mnt/blocks'),
    homeBytes: fc.constantFrom(undefined, gb, 99 * gb),
    hasIpfsPath: fc.boolean()
  })
  const machines = fc.oneof(entered, fc.constantFrom<Machine>({}, { mountedAt: ['/peer'] }, { mountedAt: [] }))
  const percents = fc.constantFrom(0, 1, 30, 60, 76, 86, 94, 97)
  const steps = fc.record({ percent: percents, isTiny: fc.boolean(), miscountBytes: fc.constantFrom(0, -20 * gb, 60 * gb) })
  const limits = fc.constantFrom(50 * gb, 90 * gb, 300 * gb, 2 ** 64)
  const property = fc.asyncProperty(machines, limits, fc.array(steps, { minLength: 1 }), async (machine: Machine, maxBytes, history) => {
    const { settled, isNearlyFull, trueShare } = world(machine)
    for (const { percent, isTiny, miscountBytes } of history) {
      const objects = isTiny ? percent * 61_000 : 0
      const largeObjects = isTiny ? 0 : Math.round(((percent / 100) * Math.min(maxBytes, 98 * gb)) / largeBytes)
      // Only the files can show that Kubo's count is wrong.
      await settled({ objects, largeObjects, maxBytes, miscountBytes: machine.blocks ? miscountBytes : 0 })
      assert.equal(await isNearlyFull(), trueShare() > 0.9)
    }
  })
  await fc.assert(property)
})

test('large files after many tiny ones do not count as tiny ones, also before Kubo has counted again', async () => {
  const { state, shown, isNearlyFull } = world({ mountedAt: [] })
  assert.equal(await shown({ objects: 200_000 }), 'about 3 % inodes')
  for (state.largeObjects = 1_000; state.largeObjects < 200_000; state.largeObjects *= 2) assert.equal(await isNearlyFull(), false)
})

test('tiny files after many large ones are noticed, although they hardly change the count of bytes', async () => {
  const { shown } = world({ mountedAt: [] })
  await shown({ largeObjects: 100_000 })
  assert.equal(await shown({ objects: 5.6e6, bytesEach: 20 }), 'about 92 % inodes')
})

test('on a disk that the peer sees, tiny files count as they arrive, and not only after the next measurement', async () => {
  for (const machine of [{ blocks: 'blocks' }, {}]) {
    const { state, shown, isNearlyFull } = world(machine)
    assert.equal(await shown({ objects: 3e6, othersFiles: 1_000 }), '49 % inodes')
    state.objects = 5.6e6
    assert.equal(await isNearlyFull(), true)
  }
})

test('a wrong count is corrected only beyond the margin of the sample, and the correction follows later writes and a recount', async () => {
  const { state, read, settled } = world({ blocks: 'blocks' })
  const usedBytes = 100_000 * largeBytes
  assert.equal((await settled({ largeObjects: 100_000, noiseBytes: 3 * gb, marginBytes: 4 * gb })).repoBytes, usedBytes)
  assert.equal((await settled({ noiseBytes: 0, miscountBytes: 20 * gb })).repoBytes, usedBytes)
  state.largeObjects *= 2
  assert.equal((await read()).repoBytes, 2 * usedBytes)
  await settled()
  assert.equal((await settled({ miscountBytes: 0 })).repoBytes, 2 * usedBytes)
  assert.equal(state.counts, 0)
})

test('the files of an unchanged repository are sampled once an hour', async () => {
  const { state, clock, read } = world({ blocks: 'blocks' })
  for (let minute = 0; minute < 150; minute++) await read().then(() => clock.advance(60_000))
  assert.equal(state.samples, 3)
})

test('Kubo counts its blocks if the peer may enter their folder, but not list it', async () => {
  assert.equal(await world({ blocks: 'blocks' }).shown({ objects: 3e6, isListable: false }), '49 % inodes')
})

test('the folder of another Kubo is not measured', async () => {
  const { state, settled } = world({ blocks: 'blocks' })
  const { isSizeUnchecked } = await settled({ api: '/ip4/127.0.0.1/tcp/5002' })
  assert.deepEqual([isSizeUnchecked, state.samples], [true, 0])
})

test("writes go by the disk of the blocks, until that of Kubo's database is full", async () => {
  const { state, settled, writableBytes } = world({ blocks: '/mnt/blocks', homeBytes: gb })
  await settled()
  assert.equal(await writableBytes(), 100 * gb)
  state.othersBytes = 100 * gb
  assert.equal(await writableBytes(), 0)
  Object.assign(state, { othersBytes: 0, homeBytes: 1e6 })
  assert.equal(await writableBytes(), 1e6)
})

test('a failed write shows the end of a disk that the peer cannot see, but not the error that a database repeats', async () => {
  const { disk, shown } = world({ homeBytes: 99 * gb })
  assert.equal(await shown({ largeObjects: 20_000 }), 'bytes')
  disk.onWriteError('write /ipfs/datastore/000036.log: no space left on device')
  assert.equal(await shown(), 'bytes')
  disk.onWriteError(noSpace)
  assert.equal(await shown(), 'about 97 % blocks')
  assert.equal(await shown({ largeObjects: 10_000, objects: 100_000 }), 'about 51 % blocks', 'more files, but fewer bytes')
  assert.equal(await shown({ largeObjects: 21_000 }), 'bytes')
})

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
  assert.equal((await read()).inodes, 'exhausted')
})

test('Kubo counts for a hundredth of the time at most while it grows slowly, and not while its size stays', async () => {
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
  disk.onWriteError(noSpace)
  assert.equal(await shown(), 'about 97 % inodes')
  assert.equal(await shown({ objects: 1e6 }), 'about 50 % inodes')
  assert.equal(await shown({ objects: 2.1e6 }), 'about 9 % blocks')

  assert.equal(await shown({ failure: noSpace }), 'about 97 % inodes')
  assert.equal(await shown({ objects: 1.05e6 }), 'about 50 % inodes', 'the error outlasts the collection')
})
