import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Report } from '../../../cluster/reports/report.ts'
import { ReportSender } from '../../../cluster/reports/report-sender.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { PeerId } from '../../../src/types.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { MemoryNetwork } from '../../support/memory-rpc.ts'
import { silent } from '../../support/network.ts'
import { peerId } from '../../support/newcomer.ts'

test('a report that says nothing new is sent every six seconds, and at the next interval if it has news or there is a new member', async () => {
  const others = [2, 3].map(peerId)
  let nowMs = 0
  let waits: { readonly ms: number; readonly end: () => void }[] = []
  const clock: Pick<Clock, 'monotonicMs' | 'sleep'> = {
    monotonicMs: () => nowMs,
    sleep: (ms, { signal } = {}) =>
      new Promise((resolve, reject) => {
        const wait = { ms, end: resolve }
        waits.push(wait)
        signal?.addEventListener('abort', () => {
          waits = waits.filter(other => other !== wait)
          reject(signal.reason)
        })
      })
  }
  let sent = 0
  let pinned = 1
  const report = () =>
    ({ name: 'a', version: '1', counts: { pinned }, wallMs: nowMs, recordsAgeMs: nowMs, shortage: { ageMs: nowMs } }) as unknown as Report
  using reporter = new ReportSender(
    {
      rpc: {
        self: peerId(1),
        send: () => {
          sent++
          return true
        },
        receive: () => {},
        onConnection: () => ({ [Symbol.dispose]: () => {} })
      },
      sections: () => [],
      monitor: { retain: () => {} },
      clock: clock as Clock,
      log: silent,
      report,
      onReport: () => {},
      members: () => [peerId(1), ...others] as PeerId[]
    },
    { intervalMs: 2_000 }
  )
  /** @returns how many members got a report */
  const next = async () => {
    const before = sent
    const [wait] = waits.splice(0, 1)
    nowMs += wait?.ms ?? 0
    wait?.end()
    await new Promise(resolve => setImmediate(resolve))
    return sent - before
  }
  reporter.start()
  assert.deepEqual([await next(), await next(), await next(), await next(), await next()], [2, 0, 0, 2, 0])
  pinned++
  assert.deepEqual([await next(), await next()], [2, 0])
  reporter.schedule()
  assert.equal(await next(), 2)
  others.push(peerId(4))
  assert.deepEqual([await next(), await next()], [3, 0])
  pinned++
  sent = 0
  reporter.sendNow()
  assert.equal(sent, 3, 'an urgent report waits for no timer')
})

test('a peer that starts after its members have connected gets their reports without waiting for an interval', async () => {
  const [network, clock] = [new MemoryNetwork(), new ManualClock()]
  const members = [1, 2].map(peerId)
  const counts = { queued: 0, pinning: 0, failed: 0, unpinning: 0, pinned: 0 }
  const report = {
    name: 'a',
    version: '1',
    ipfsId: null,
    ipfsAddresses: [],
    freeBytes: 7,
    kuboError: '',
    counts,
    applied: 0,
    stateHash: ''
  }
  const heard: PeerId[] = []
  const open = (id: PeerId) => {
    const rpc = network.open(id)
    rpc.setMembers(members.map(id => ({ id })))
    const parts = { rpc, clock, log: silent, monitor: { retain() {} }, sections: () => [], members: () => members }
    return new ReportSender({ ...parts, report: () => report, onReport: from => heard.push(from) }, { intervalMs: 2_000 })
  }
  const deliver = async () => {
    for (let hop = 0; hop < 2; hop++) await new Promise(resolve => setImmediate(resolve))
  }
  using running = open(peerId(1))
  running.start()
  using starting = open(peerId(2))
  await deliver()
  assert.equal(heard.length, 0, 'the report for the new connection came too early')

  starting.start()
  await deliver()

  assert.deepEqual(heard, [peerId(1)])
})
