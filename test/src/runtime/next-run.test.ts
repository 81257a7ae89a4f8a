import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NextRun } from '../../../src/runtime/next-run.ts'

test('callers that come during a run share the next one, which begins once that has ended, even with an error', async () => {
  const [begun, first] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()]
  const runs: (readonly string[])[] = []
  const job = new NextRun(async (items: readonly string[]) => {
    begun.resolve()
    return runs.push(items) === 1 ? first.promise : items.join()
  })
  const failing = job.join(['a'])
  await begun.promise
  const later = [job.join(['b']), job.join(['c'])]
  await new Promise(resolve => setImmediate(resolve))
  assert.deepEqual(runs, [['a']])
  first.reject(new Error('the first run has failed'))
  await assert.rejects(failing, /first run/)
  assert.deepEqual(await Promise.all(later), ['b,c', 'b,c'])
})
