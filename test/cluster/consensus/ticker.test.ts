/** Time of the core while nothing happens. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IdleHeartbeat } from '../../../cluster/consensus/idle-heartbeat.ts'
import { Ticker } from '../../../cluster/consensus/ticker.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { PeerId } from '../../../src/types.ts'
import { MemoryNetwork } from '../../support/memory-rpc.ts'
import { peerId } from '../../support/newcomer.ts'
import { until } from '../../support/until.ts'

const timing = { tickMs: 50, electionMs: 1_000, heartbeatMs: 250 }

function idleWorld() {
  let nowMs = 0
  let skipped = 0
  let timer: { ms: number; run: () => void } | undefined
  const clock: Pick<Clock, 'monotonicMs' | 'every'> = {
    monotonicMs: () => nowMs,
    every(ms, run) {
      timer = { ms, run }
      return { [Symbol.dispose]: () => {} }
    }
  }
  const core = { skip: (ticks: number) => void (skipped += ticks), isBetweenHeartbeats: false }
  const onTick = () => {
    ticks.beforeTick()
    ticks.adjust({ isIdle: true, isTick: true })
  }
  const ticks: Ticker = new Ticker({ clock: clock as Clock, core, onTick, idleMs: () => 500 }, timing)
  return {
    ticks,
    core,
    get intervalMs() {
      return timer?.ms
    },
    /** Ticks that were made up for since the last question. */
    taken() {
      const taken = skipped
      skipped = 0
      return taken
    },
    pass(ms: number) {
      nowMs += ms
    },
    ring: () => timer?.run()
  }
}

test('while nothing happens the timer is slow, and no tick is lost', () => {
  const world = idleWorld()
  for (let tick = 0; tick < 20; tick++) {
    assert.equal(world.intervalMs, 50)
    world.pass(50)
    world.ring()
  }
  assert.equal(world.taken(), 0)
  assert.equal(world.intervalMs, 500)
  world.pass(500)
  world.ring()
  assert.equal(world.taken(), 9, 'the tenth is that of the timer')
  // A message arrives between two timers.
  world.pass(200)
  world.ticks.update()
  assert.equal(world.taken(), 4)
  world.pass(300)
  world.ring()
  assert.equal(world.taken(), 5)
  world.pass(100)
  world.ticks.adjust({ isIdle: false, isTick: false })
  assert.deepEqual([world.taken(), world.intervalMs], [2, 50])
})

test("a leader's timer slows down only just after a heartbeat", () => {
  const world = idleWorld()
  world.core.isBetweenHeartbeats = true
  for (let tick = 0; tick < 23; tick++) world.ring()
  assert.equal(world.intervalMs, 50)
  world.core.isBetweenHeartbeats = false
  world.ring()
  assert.equal(world.intervalMs, 500)
})

test('a pause of the process counts as one interval', () => {
  const world = idleWorld()
  for (let tick = 0; tick < 20; tick++) world.ring()
  world.pass(60_000)
  world.ring()
  assert.equal(world.taken(), 9)
})

test('an idle leader sends heartbeats as rarely as all its followers allow, and twice as often if one announces no timeout', async () => {
  const network = new MemoryNetwork()
  const members = [1, 2, 3].map(number => ({ id: peerId(number) }))
  const peers = members.map(({ id }) => network.open(id))
  for (const rpc of peers) rpc.setMembers(members.map(({ id }) => ({ id, addresses: [] })))
  const rhythm = (at: number, electionMs: number) => {
    const made = new IdleHeartbeat({ rpc: peers[at]!, members: () => members }, { ...timing, electionMs })
    made.start()
    return made
  }
  const leader = rhythm(0, 1_000)
  assert.equal(leader.heartbeatMs, 500)
  rhythm(1, 2_000).announceTo(members[0]!.id as PeerId)
  await new Promise(resolve => setImmediate(resolve))
  assert.equal(leader.heartbeatMs, 500, 'the third is of an earlier version')
  rhythm(2, 700).announceTo(members[0]!.id as PeerId)
  await until('all have spoken', () => leader.heartbeatMs === 700)
  network.close(members[2]!.id)
  assert.equal(leader.heartbeatMs, 500)
})
