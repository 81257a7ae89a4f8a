/** What days do to a follower with a real Kubo. Its clock is set forward. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { CID } from 'multiformats/cid'
import { identity } from 'multiformats/hashes/identity'
import { startFollower } from '../../cluster/features/followers/volunteer/follower.ts'
import { linkIn } from '../../src/api/followers.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { openLog } from '../../src/runtime/log.ts'
import { cidOf, parseCid } from '../../src/text/codec.ts'
import { inline, testCid } from '../support/cids.ts'
import { TestKubo } from '../support/kubo.ts'
import { TestPublisher } from '../support/publisher.ts'
import { until } from '../support/until.ts'

// Covers: cli/follow

const dayMs = 86_400_000

test('a follower keeps its pins of earlier days while its Kubo is stopped, and pins again what it has lost', async () => {
  await using kubo = await TestKubo.start()
  await using publisher = await TestPublisher.open(kubo)
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-follower-'))
  const [kept, lost, slow] = [inline('kept'), inline('lost'), testCid('on its way')]
  // Says that it is a folder, and is none: Kubo fails at once.
  const broken = cidOf(CID.createV1(0x70, identity.digest(Buffer.from('no folder'))))
  await publisher.publish(new Map([kept, lost, slow, broken].map(cid => [cid, 100])), 1)
  let aheadMs = 0
  const clock = { ...systemClock, wallMs: () => Date.now() + aheadMs, monotonicMs: () => performance.now() + aheadMs }
  const { ipns = '', addresses = [] } = linkIn(publisher.link) ?? {}
  const follow = { name: 'books', ipns, addresses, space: 1e9, isPaused: false, hours: null, except: [], confirmedAt: 0, end: null }
  const log = openLog({ level: 'silent', name: 'follower' })
  await using follower = await startFollower(
    { follows: () => [follow], onEnded: async () => {}, clock, log, onFatal: assert.ifError },
    { folder: folder.path, kubo: { api: kubo.address, authorization: null } }
  )
  const counts = () => `${follower.status[0]?.pins} whole, ${follower.status[0]?.missing} missing`
  const twoDaysLater = async () => {
    aheadMs += 2 * dayMs
    const laterMs = clock.wallMs() + 2_000
    await until('the follower has polled a few times', () => (follower.status[0]?.heardAt ?? 0) > laterMs, 30_000)
  }
  const isPinned = async (cid: string) => (await kubo.call('pin/ls?type=recursive')).text.includes(cid)
  await until('the follower holds two', () => counts() === '2 whole, 2 missing', 30_000)
  for (let attempt = 0; attempt < 10 && counts() === '2 whole, 2 missing'; attempt++) await twoDaysLater()
  assert.equal(counts(), '2 whole, 1 missing', 'only the pin that fails again and again is given up')

  await kubo.call(`pin/rm?arg=${lost}`)
  await kubo.stop()
  await until('the follower misses Kubo', () => follower.kuboError, 30_000)
  await twoDaysLater()
  assert.equal(counts(), '2 whole, 1 missing')
  await kubo.run()
  await until('the lost pin is back', () => isPinned(lost), 30_000)
  await twoDaysLater()
  assert.deepEqual([counts(), await isPinned(kept), await isPinned(lost)], ['2 whole, 1 missing', true, true])
})

test('a follower takes a new version that fits only because it shares blocks, and keeps the old one for a day', async () => {
  await using kubo = await TestKubo.start()
  await using source = await TestKubo.start()
  await using publisher = await TestPublisher.open(kubo)
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-follower-'))
  await kubo.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${source.swarm}/p2p/${source.id}`)
  let sequence = 0
  const release = async (packages: Buffer<ArrayBuffer>, index: string) => {
    const form = new FormData()
    form.append('file', new Blob([packages]), 'packages')
    form.append('file', new Blob([index]), 'index')
    const { text } = await source.call('add?wrap-with-directory=true&progress=false', form)
    const { Hash, Size } = JSON.parse(text.trim().split('\n').at(-1) ?? '') as { Hash: string; Size: string }
    await publisher.publish(new Map([[parseCid(Hash), Number(Size)]]), ++sequence)
    return Hash
  }
  let aheadMs = 0
  const clock = { ...systemClock, wallMs: () => Date.now() + aheadMs, monotonicMs: () => performance.now() + aheadMs }
  const { ipns = '', addresses = [] } = linkIn(publisher.link) ?? {}
  const follow = { name: 'mirror', ipns, addresses, space: 1.2e6, isPaused: false, hours: null, except: [], confirmedAt: 0, end: null }
  const log = openLog({ level: 'silent', name: 'follower' })
  await using follower = await startFollower(
    { follows: () => [follow], onEnded: async () => {}, clock, log, onFatal: assert.ifError },
    { folder: folder.path, kubo: { api: kubo.address, authorization: null } }
  )
  const isPinned = async (cid: string) => (await kubo.call('pin/ls?type=recursive')).text.includes(cid)
  const holds = (pins: number) => until(`${pins} whole pins`, () => follower.status.find(list => list.pins === pins), 30_000)
  const packages = randomBytes(1e6)
  const monday = await release(packages, 'monday')
  await holds(1)

  const tuesday = await release(packages, 'tuesday')
  const { bytes } = await holds(2)
  assert.ok(bytes > 1e6 && bytes < 1.001e6, `${bytes} bytes are counted`)
  assert.deepEqual([await isPinned(monday), await isPinned(tuesday)], [true, true])

  const unrelated = await release(randomBytes(1e6), 'wednesday')
  await until('it says why it waits', () => follower.status[0]?.notHeld?.waitsForDelisted && follower.status[0].delisted?.pins === 2)
  assert.deepEqual([await isPinned(tuesday), await isPinned(unrelated)], [true, false])
  aheadMs += 2 * dayMs
  await until(
    'it has only the last one',
    async () => (await isPinned(unrelated)) && !(await isPinned(monday)) && !(await isPinned(tuesday)),
    30_000
  )
})
