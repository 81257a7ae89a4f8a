import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type FetchOptions, fetchPipelined, type Pipelines } from '../../../cluster/tracker/pipelined-fetch.ts'
import { testCid } from '../../support/cids.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { peerIds } from '../../support/peer-ids.ts'

/** Each `pin/add` reports twice a second, with `blocks` more blocks. */
async function fetchWith({ blocks = 4, blockBytes = 1 << 18, reports = 10, hasSource = true, isAnnounced = false, hasPin = false }) {
  const clock = new ManualClock()
  const steps: string[] = []
  const shown: number[] = []
  const pipelines: Pipelines = {
    takeAnnounced: () => undefined,
    findSource: async () => {
      steps.push('search')
      return hasSource ? peerIds[0] : undefined
    },
    follow: async (_source, _root, { onProgress }) => {
      steps.push('follow')
      onProgress({ nodes: 30, bytes: 30 * blockBytes })
    }
  }
  const pinAdd = async ({ signal, onProgress }: FetchOptions) => {
    for (let nodes = blocks; nodes <= reports * blocks; nodes += blocks) {
      await clock.sleep(500, { signal })
      onProgress({ nodes, bytes: nodes * blockBytes })
    }
    steps.push('pinned')
  }
  const options: FetchOptions = { signal: new AbortController().signal, onProgress: ({ nodes }) => shown.push(nodes) }
  const parts = { pipelines, pinAdd, hasPin: async () => hasPin, clock }
  await clock.settle(fetchPipelined(parts, testCid(1), isAnnounced ? peerIds[0] : undefined, options))
  return { steps, shown }
}

test('a slow pin/add gives way to a pipeline once, runs again afterwards, and its progress never goes back', async () => {
  const { steps, shown } = await fetchWith({})
  assert.deepEqual(steps, ['search', 'follow', 'pinned'])
  assert.deepEqual([...new Set(shown)], [4, 30, 32, 36, 40])
})

test('a pin that Kubo has completed despite the abort is not made again', async () => {
  assert.deepEqual((await fetchWith({ hasPin: true })).steps, ['search', 'follow'])
})

test('pin/add waits for the pipeline of an upload', async () => {
  assert.deepEqual((await fetchWith({ isAnnounced: true, blocks: 100 })).steps, ['follow', 'pinned'])
})

test('fast fetches, small blocks and dead content ask no member', async () => {
  for (const fetch of [{ blocks: 100 }, { blockBytes: 1_000 }, { blockBytes: 0 }])
    assert.deepEqual((await fetchWith(fetch)).steps, ['pinned'])
})

test('a long fetch from outside the cluster is not interrupted, and asks the members ever more rarely', async () => {
  assert.deepEqual((await fetchWith({ hasSource: false, reports: 2_000 })).steps, [...Array(9).fill('search'), 'pinned'])
})
