import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Report } from '../../../cluster/reports/report.ts'
import { ReportSender } from '../../../cluster/reports/report-sender.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { PeerId } from '../../../src/types.ts'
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
