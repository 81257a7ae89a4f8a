import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setSetting } from '../../../cli/up/local-kubo.ts'
import { SafetySettings } from '../../../cluster/reports/safety-settings.ts'
import fc from '../../support/fast-check.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { MemoryDisk } from '../../support/memory-store.ts'

function configWith({ hashes = false, hasCache = true, syncs = false } = {}) {
  const Spec = { type: 'mount', mounts: [{ mountpoint: '/blocks', type: 'flatfs', sync: syncs }] }
  return { Datastore: { HashOnRead: hashes, BlockKeyCacheSize: hasCache ? null : 0, Spec } }
}

const safe = configWith({ hashes: true, hasCache: false, syncs: true })
const allKeys = ['Datastore.HashOnRead', 'Datastore.BlockKeyCacheSize', 'Datastore.Spec']

/** A Kubo with its three configurations, and its peer. `test/e2e/default-kubos.test.ts` has the real ones. */
function open(file = configWith(), { hasMetrics = true, version = '0.43.1' } = {}) {
  const [clock, disk] = [new ManualClock(), new MemoryDisk()]
  const kubo = { file, memory: file, running: file, startSeconds: 1e9, calls: 0, freeBytes: 1e9, isReadOnly: false, writes: 0 }
  const announced: string[] = []
  const configuration = {
    inFile: async () => kubo.file,
    inMemory: async () => kubo.memory,
    async set(key: string, value: unknown) {
      kubo.writes++
      kubo.memory = structuredClone(kubo.file)
      setSetting(kubo.memory, key, value)
      if (!kubo.isReadOnly) kubo.file = kubo.memory
    },
    process: async () =>
      hasMetrics
        ? { startSeconds: kubo.startSeconds, ...(kubo.running.Datastore.BlockKeyCacheSize !== 0 && { hasKeyCache: true }) }
        : { calls: (kubo.calls += 10) }
  }
  const startPeer = () =>
    new SafetySettings({
      kubo: { configuration, repositoryDisk: async () => kubo },
      store: disk.open({ isOver: false }),
      clock,
      onWritten: keys => announced.push(...keys)
    })
  let peer = startPeer()
  return {
    kubo,
    announced,
    poll() {
      clock.jump(30_000)
      return peer.apply(null, { version })
    },
    restartPeer: () => void (peer = startPeer()),
    restartKubo() {
      Object.assign(kubo, { memory: kubo.file, running: kubo.file, startSeconds: 1e9 + clock.monotonicMs() / 1_000, calls: -9 })
      peer.suspectRestart()
    }
  }
}

// Evidence for: All machines lose power
test('whatever is edited or restarted, settings are lacking exactly while the running Kubo lacks one', async () => {
  const configs = fc.oneof(
    fc.constant(safe),
    fc.record({ hashes: fc.boolean(), hasCache: fc.boolean(), syncs: fc.boolean() }).map(configWith)
  )
  const actions = fc.constantFrom('edit', 'edit by the API', 'restart Kubo', 'restart the peer', 'restart Kubo, then edit')
  const steps = fc.array(fc.record({ action: actions, config: configs }), { maxLength: 12 })
  await fc.assert(
    fc.property(configs, steps, async (first, steps) => {
      const { kubo, poll, restartKubo, restartPeer } = open(first)
      const check = async () => {
        assert.equal((await poll()).lacking.length === 0, JSON.stringify(kubo.running) === JSON.stringify(safe))
        assert.deepEqual(kubo.file, safe)
      }
      await check()
      for (const { action, config } of steps) {
        if (action.startsWith('restart Kubo')) restartKubo()
        if (action === 'restart the peer') restartPeer()
        if (action.includes('edit')) kubo.file = config
        if (action === 'edit by the API') kubo.memory = config
        // The peer may write before Kubo starts again, or may not.
        if (action === 'edit' && config.Datastore.HashOnRead) restartKubo()
        await check()
      }
    })
  )
})

test('settings that were made through the API before the peer first ran do not count while Kubo has its key cache', async () => {
  const { kubo, poll } = open()
  Object.assign(kubo, { file: safe, memory: safe })
  assert.deepEqual(await poll(), { lacking: allKeys.slice(0, 2) })
})

test('a step of the clock is no restart, and without metrics the number of calls shows one', async () => {
  for (const hasMetrics of [true, false]) {
    const { kubo, poll, restartKubo } = open(configWith({ hashes: true, hasCache: false }), { hasMetrics })
    for (const stepSeconds of [0, 0, 5]) {
      kubo.startSeconds += stepSeconds
      assert.deepEqual(await poll(), { lacking: ['Datastore.Spec'] })
    }
    restartKubo()
    assert.deepEqual(await poll(), { lacking: [] })
  }
})

test('nothing is written on a full disk, and a write without effect is named and not repeated', async () => {
  const { kubo, poll, announced } = open()
  kubo.freeBytes = 4_096
  assert.match(String((await poll()).unwritten?.reason), /disk of Kubo is full/)
  assert.equal(kubo.writes, 0)
  Object.assign(kubo, { freeBytes: 1e9, isReadOnly: true })
  await poll()
  assert.deepEqual((await poll()).unwritten, { keys: allKeys, reason: 'Kubo cannot write its configuration file' })
  assert.deepEqual([kubo.writes, announced], [3, []])
})

test('an opt-out turns syncing off, and a Kubo before 0.33 needs no key that it does not know', async () => {
  const file = configWith({ hashes: true, syncs: true })
  setSetting(file, 'Datastore.Spec.flotillaSync', false)
  const { kubo, poll, restartKubo, announced } = open(file, { version: '0.32.1' })
  assert.deepEqual(await poll(), { lacking: [] })
  restartKubo()
  assert.deepEqual([await poll(), announced, kubo.running.Datastore.Spec.mounts[0]?.sync], [{ lacking: [] }, ['Datastore.Spec'], false])
})
