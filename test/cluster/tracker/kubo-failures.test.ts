import assert from 'node:assert/strict'
import { test } from 'node:test'
import { codeOfError } from '../../../cluster/kubo/copy-errors.ts'
import { KuboFailures } from '../../../cluster/tracker/kubo-failures.ts'
import { KuboError } from '../../../src/kubo/kubo-error.ts'
import { MemoryDisk } from '../../support/memory-store.ts'

const { signal } = new AbortController()

function open() {
  const state = { nowMs: 0, probes: 0, probeError: '' as string | undefined }
  const probeWrite = async () => (++state.probes && state.probeError) as string | undefined
  const failures = new KuboFailures({
    kubo: { batches: { probeWrite } },
    store: new MemoryDisk().open({ isOver: false }),
    errorCodeOf: () => undefined,
    onKuboChange() {},
    onWritesFail() {},
    tasks: { signal },
    clock: { monotonicMs: () => state.nowMs }
  })
  const fail = async () => codeOfError(await failures.diagnose(new KuboError(500, 'pin: unknown'), { isRetry: false }))
  return { state, failures, fail }
}

test('any number of pins with bad content cost one probe, and do not mark a Kubo that can write', async () => {
  const { state, failures, fail } = open()
  for (let pin = 0; pin < 50; pin++) assert.equal(await fail(), 'other')
  assert.deepEqual([failures.current, state.probes], [undefined, 1])
})

test('a failed probe counts until one succeeds, whatever else happens', async () => {
  const { state, failures, fail } = open()
  const isExcludedAfter = async (probeError: string | undefined) => {
    Object.assign(state, { probeError, nowMs: state.nowMs + 86_400_000 })
    await failures.worker.work(signal)
    return failures.current?.isExcluded
  }
  state.probeError = 'no such file or directory'
  assert.equal(await fail(), 'write_failed')
  failures.onArrived()
  failures.onKuboBack()
  assert.deepEqual([await isExcludedAfter(undefined), await isExcludedAfter('again'), await isExcludedAfter('')], [true, true, undefined])
})

test('a Kubo whose copies others had to make gets no pins for an hour, and is reported until it has made one', async () => {
  const { state, failures } = open()
  const isExcluded = () => failures.current?.isExcluded
  for (const expected of [undefined, undefined, true]) {
    await failures.onReplaced('unknown')
    assert.equal(isExcluded(), expected)
  }
  state.nowMs += 3_600_000
  assert.equal(isExcluded(), false)
  await failures.onReplaced('unknown')
  assert.equal(isExcluded(), true)
  failures.onArrived()
  await failures.onReplaced('unknown')
  assert.equal(isExcluded(), undefined)
})
