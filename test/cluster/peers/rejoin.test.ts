import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Rejoin } from '../../../cluster/peers/rejoin.ts'
import { openLog } from '../../../src/runtime/log.ts'

test('a folder that runs beside its successor stops asking, so that it does not take over at a restart of that one', async () => {
  let nowMs = 0
  const rejoin = new Rejoin({
    network: {} as never,
    consensus: { status: () => ({ isAvailable: false, removedAt: 7 }), rejoin: async () => 'superseded' } as never,
    onRejoined: () => assert.fail(),
    clock: { monotonicMs: () => nowMs },
    log: openLog({ level: 'silent', name: 'peer' })
  })
  const pauses = []
  for (nowMs of [0, 14_000, 15_000]) pauses.push(await rejoin.worker.work(new AbortController().signal))

  assert.deepEqual([pauses, rejoin.isSuperseded], [[undefined, undefined, 'done'], true])
})
