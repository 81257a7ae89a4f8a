/** Paging through a pinning service: no pin is lost, whatever times the pins have. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type HostedPage, hostedPins } from '../../../cli/state/hosted-pins.ts'
import { isFault } from '../../../src/errors.ts'
import fc from '../../support/fast-check.ts'

/** A service as the specification describes it, which gives fewer pins at a time than it is asked for. */
function service(times: readonly number[], { pageMax }: { pageMax: number }) {
  const pins = times.map((ms, place) => ({ requestid: String(place), ms, created: new Date(ms).toISOString() })).sort((a, b) => b.ms - a.ms)
  return async (query: string): Promise<HostedPage> => {
    const asked = new URLSearchParams(query)
    assert.equal(asked.get('status'), 'queued,pinning,pinned,failed')
    const found = pins.filter(({ ms }) => ms < Date.parse(asked.get('before') ?? '9999-01-01'))
    return { count: found.length, results: found.slice(0, pageMax) }
  }
}

async function requestsOf(pages: AsyncIterable<Uint8Array>): Promise<readonly string[]> {
  const texts = (await Array.fromAsync(pages)).map(bytes => JSON.parse(Buffer.from(bytes).toString()) as HostedPage)
  return texts.flatMap(({ results }) => results.map(({ requestid }) => requestid))
}

test('every pin is listed once, also if several have the same time', async () => {
  const times = fc.array(fc.integer({ min: 0, max: 12 }), { maxLength: 40 })
  const holds = fc.property(times, async times => {
    const most = Math.max(0, ...times.map(time => times.filter(other => other === time).length))
    const reported = await requestsOf(hostedPins(service(times, { pageMax: most + 1 })))
    assert.deepEqual([...reported].sort(), [...times.keys()].map(String).sort())
  })
  await fc.assert(holds, { seed: 5, numRuns: 300 })
})

test('a service that does not list all of its pins is named, and not taken for a short list', async () => {
  const sameTime = Array.from({ length: 30 }, () => 7)
  await assert.rejects(
    requestsOf(hostedPins(service(sameTime, { pageMax: 10 }))),
    error => isFault(error, 'peer_unreachable') && /listed 10 of its 30 pins/.test(error.message)
  )
})
