import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { PinLock } from '../../../cluster/kubo/pin-lock.ts'

const probe = { Command: 'pin/ls', Args: ['bafkqaaa'], Options: { type: 'recursive' } }
const list = { ...probe, Args: [] }
const walk = { Command: 'block/rm' }

function mayBeListing(commands: readonly object[], waitedMs = 0) {
  const logged = commands.map((command, ID) => ({ ...command, ID, Active: true }))
  const transport = { call: () => assert.fail(), bytes: () => assert.fail(), jsonIfAllowed: async () => logged as never }
  return new PinLock(transport, async () => {}).mayBeListing(waitedMs, {})
}

test("the tracker's periodic list, which waits for a hung disk too, does not hide that disk", async () => {
  assert.deepEqual([await mayBeListing([probe, list]), await mayBeListing([list, probe], 600_000)], [false, false])
  assert.deepEqual([await mayBeListing([list, probe]), await mayBeListing([walk, probe], 600_000)], [true, true])
})

test('a Kubo that is slow at every call is not taken for one that collects garbage', async () => {
  const isCollecting = (probeMs: number, heartbeatMs: number) => {
    const transport = { call: () => assert.fail(), bytes: () => sleep(probeMs, new Uint8Array()), jsonIfAllowed: () => assert.fail() }
    return new PinLock(transport, () => sleep(heartbeatMs)).isCollecting()
  }
  assert.deepEqual(await Promise.all([isCollecting(1_600, 200), isCollecting(1_600, 1)]), [false, true])
})
