import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Pipeline, type PipelineParts } from '../../../cluster/pipeline/pipeline.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import { ManualClock } from '../../support/manual-clock.ts'

test("the first batch goes to a receiver in the source's region, although a distant one was invited before it", () => {
  const regions = { source: 'office', far: 'remote', near: 'office' }
  const called: PeerId[] = []
  const call = (to: PeerId) => new Promise(() => called.push(to))
  const pipeline = new Pipeline({
    rpc: { self: 'source', call },
    candidates: () => Object.entries(regions).map(([id, region]) => ({ id, location: [region] })),
    tasks: { run: (_name: string, work: () => unknown) => work(), signal: new AbortController().signal },
    clock: new ManualClock()
  } as unknown as PipelineParts)
  pipeline.invite('far' as PeerId)
  pipeline.invite('near' as PeerId)

  pipeline.add(['bafkqaaa' as Cid])

  assert.deepEqual(called, ['near'])
})
