import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type CutOffReason, type Refusal, RequestSlots, requestsMax, type SlotSettings } from '../../../proxy/gateway/slots.ts'
import type { Reader } from '../../../src/api/call-options.ts'
import { ManualClock } from '../../support/manual-clock.ts'

class TestRequest implements Reader {
  outcome: Refusal | 'admitted' | 'gone' | 'waiting' | 'cut off' = 'waiting'
  isAwaited = false
  isTrickling = false
  end = () => {}
  #taken = 0

  get takenBytes(): number {
    return this.isTrickling ? this.#taken++ : this.#taken
  }

  giveUp(): void {
    this.outcome = 'cut off'
  }

  onDone(run: () => void): void {
    this.end = run
  }
}

function start(settings: Partial<SlotSettings> = {}) {
  const clock = new ManualClock()
  const cutOff: CutOffReason[] = []
  const slots = new RequestSlots(
    { clock, onCutOff: reason => cutOff.push(reason) },
    { clientRequestsMax: 128, clientRequestsPerSecond: 0, ...settings }
  )
  /** Clients whose name begins with `local` have no limit. */
  const send = async (key: string, count = 1, state: Partial<TestRequest> = {}) => {
    const requests = Array.from({ length: count }, () => Object.assign(new TestRequest(), state))
    for (const request of requests)
      void slots.take({ key, isLimited: !key.startsWith('local') }, request).then(outcome => (request.outcome = outcome))
    await clock.advance(0)
    return requests
  }
  return { clock, slots, cutOff, send }
}

/** Numbers of requests by their outcome. */
function tally(requests: readonly TestRequest[]): Record<string, number> {
  const groups = Object.groupBy(requests, ({ outcome }) => (typeof outcome === 'string' ? outcome : outcome.reason))
  return Object.fromEntries(Object.entries(groups).map(([outcome, group]) => [outcome, group.length]))
}

test('requests beyond the limit of a client wait for its own slots, then are refused; other clients go on', async () => {
  const { clock, slots, send } = start({ clientRequestsMax: 2 })
  const requests = await send('a', 5)
  assert.deepEqual(tally(requests), { admitted: 2, waiting: 3 })
  assert.deepEqual(tally([...(await send('b', 2)), ...(await send('local', 50))]), { admitted: 52 })
  requests[2]?.end()
  requests[0]?.end()
  await clock.advance(9_900)
  assert.deepEqual(
    requests.slice(2).map(({ outcome }) => outcome),
    ['gone', 'admitted', 'waiting']
  )
  await clock.advance(100)
  assert.deepEqual(requests[4]?.outcome, { reason: 'client_requests', retryAfterSeconds: 1 })
  assert.deepEqual([slots.open, slots.waiting], [54, 0])
})

test('a client that asks for thousands of blocks, some at a time, is slowed to the rate and never refused', async () => {
  const { clock, send } = start({ clientRequestsPerSecond: 100 })
  for (let sent = 0; sent < 3_000; sent += 50) {
    const requests = await send('a', 50)
    await clock.advanceUntil('all have an answer', () => tally(requests).waiting === undefined)
    assert.deepEqual(tally(requests), { admitted: 50 })
    for (const request of requests) request.end()
  }
  // The first thousand are the burst.
  assert.equal(clock.monotonicMs(), 20_000)
})

test('what the rate would not let through in ten seconds is refused at once, with the time to wait', async () => {
  const { clock, send } = start({ clientRequestsPerSecond: 2 })
  for (const request of await send('a', 20)) request.end()
  const requests = await send('a', 25)
  assert.deepEqual(tally(requests), { waiting: 20, client_rate: 5 })
  assert.deepEqual(requests.at(-1)?.outcome, { reason: 'client_rate', retryAfterSeconds: 11 })
  await clock.advance(5_050)
  assert.equal(tally(requests).admitted, 10)
})

test('a free slot goes to the client with the fewest, and who gets none is told that the gateway is busy', async () => {
  const { clock, send } = start()
  const many = await send('local', requestsMax + 10)
  const one = await send('b')
  many[0]?.end()
  await clock.advance(10_000)
  assert.deepEqual([tally(one), tally(many)], [{ admitted: 1 }, { admitted: requestsMax, busy: 10 }])
})

test('stalled readers lose their slots only while others wait, the longest stalled first', async () => {
  const { clock, cutOff, send } = start()
  const reading = await send('local', requestsMax - 3, { isAwaited: true, isTrickling: true })
  const [later, first, waitsForKubo] = await send('local', 3)
  assert.ok(later && first && waitsForKubo)
  first.isAwaited = true
  await clock.advance(1_000)
  later.isAwaited = true
  await clock.advance(60_000)
  assert.deepEqual(cutOff, [])

  const newcomer = await send('b')
  await clock.advance(100)
  assert.deepEqual([tally(newcomer), first.outcome, later.outcome], [{ admitted: 1 }, 'cut off', 'admitted'])
  const more = await send('c', 2)
  await clock.advance(10_000)
  assert.deepEqual([tally(more), cutOff], [{ admitted: 1, busy: 1 }, ['stalled', 'stalled']])
  assert.deepEqual(tally([...reading, waitsForKubo]), { admitted: requestsMax - 2 })
})

test('two clients that read a byte now and then cannot keep all slots, but young responses are not cut off', async () => {
  const { clock, cutOff, send } = start()
  const slow = { isAwaited: true, isTrickling: true }
  const [a, b] = [await send('a', 128, slow), await send('b', 128, slow)]
  const others = await send('c', 6)
  await clock.advance(4_900)
  assert.deepEqual(tally(others), { waiting: 6 })
  await clock.advance(100)
  assert.deepEqual([tally(others), tally(a), tally(b)], [{ admitted: 6 }, ...Array(2).fill({ admitted: 125, 'cut off': 3 })])
  // They do not take them back from each other.
  await send('a', 3, slow)
  await clock.advance(10_000)
  assert.deepEqual(cutOff, Array(6).fill('share'))
})

test('the queue is bounded, and a full one drops requests of the longest line', async () => {
  const { slots, send } = start()
  const a = await send('a', 500)
  assert.deepEqual(tally(a), { admitted: 128, waiting: 256, client_requests: 116 })
  await send('local', 1_000)
  assert.deepEqual([tally(await send('b')), slots.waiting], [{ waiting: 1 }, 512])
})

test('without requests there is no timer', async () => {
  const { clock, send } = start()
  const [request] = await send('a')
  request?.end()
  await clock.advance(100)
  assert.deepEqual(clock.pendingMs, [])
})
