import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inParallel } from '../../../src/runtime/pool.ts'
import { ManualClock } from '../../support/manual-clock.ts'

/** Runs four items on two workers. The first takes 10 ms, and the others 100 ms. @returns what has happened when */
async function timeline(afterError?: 'drop' | 'detach' | 'await'): Promise<readonly string[]> {
  const clock = new ManualClock()
  const events: string[] = []
  const note = (event: string) => events.push(`${event} ${clock.monotonicMs()}`)
  const work = async (item: string, index: number) => {
    note(item)
    await clock.sleep(index === 0 ? 10 : 100)
    if (afterError && index === 0) throw new Error('failed')
  }
  inParallel(['a', 'b', 'c', 'd'], work, { concurrency: 2, ...(afterError && { afterError }) }).then(
    () => note('done'),
    error => note(error.message)
  )
  await clock.advance(1_000)
  return events
}

test('items begin in their order, each as soon as a worker is free', async () => {
  assert.deepEqual(await timeline(), ['a 0', 'b 0', 'c 10', 'd 100', 'done 200'])
})

test('after an error, the remaining items are dropped, detached or awaited', async () => {
  assert.deepEqual(await timeline('drop'), ['a 0', 'b 0', 'failed 10'])
  assert.deepEqual(await timeline('detach'), ['a 0', 'b 0', 'failed 10', 'c 100', 'd 200'])
  assert.deepEqual(await timeline('await'), ['a 0', 'b 0', 'c 100', 'd 200', 'failed 300'])
})
