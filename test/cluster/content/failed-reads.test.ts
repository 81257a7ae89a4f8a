/** The bounds on what failed reads cost. Every DAG here is endless and intact, and a round of reads takes a second. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FailedReads } from '../../../cluster/content/failed-reads.ts'
import { KuboError } from '../../../src/kubo/kubo-error.ts'
import { Tasks } from '../../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import { startCheckQueue } from '../../support/check-queue.ts'
import { inline } from '../../support/cids.ts'
import { ManualClock } from '../../support/manual-clock.ts'

const self = 'self' as PeerId

function open() {
  const clock = new ManualClock()
  const tasks = new Tasks((_, error) => assert.fail(String(error)))
  const rounds: Cid[] = []
  const reads = new FailedReads({
    rpc: { self, call: () => assert.fail(), handle() {} },
    kubo: {
      resolve: () => Promise.reject(new KuboError(500, 'no link named so')),
      checker: {
        async *badBlocks({ cid }, { onProgress, signal = tasks.signal } = {}) {
          for (;;) {
            rounds.push(cid)
            await clock.sleep(1_000, { signal })
            await onProgress?.({ nodes: 0, bytes: 0 })
            yield* []
          }
        }
      }
    },
    seemsWhole: async () => true,
    isIntact: async () => true,
    reportDamage: () => assert.fail(),
    replace: () => assert.fail(),
    checks: startCheckQueue({ tasks, clock }),
    tasks,
    clock
  })
  reads.start()
  async function report(count: number, pathOf: (number: number) => string): Promise<void> {
    for (let number = 0; number < count; number++) {
      reads.report(self, pathOf(number))
      await clock.advance(1)
    }
  }
  return { clock, rounds, report, [Symbol.asyncDispose]: () => tasks[Symbol.asyncDispose]() }
}

test('many failed reads take a tenth of the time, in turns, and their checks end', async () => {
  await using world = open()
  await world.report(300, number => inline(`${number}`))
  await world.clock.advance(195_000)
  assert.deepEqual([world.rounds.length, new Set(world.rounds).size], [20, 2])
  await world.clock.advance(86_400_000)
  assert.equal(world.rounds.length, 99 * 16 + 512)
})

test('names that a folder lacks share one short check of it', async () => {
  await using world = open()
  await world.report(50, number => `/ipfs/${inline('folder')}/${number}`)
  await world.clock.advance(86_400_000)
  assert.equal(world.rounds.length, 4)
})
