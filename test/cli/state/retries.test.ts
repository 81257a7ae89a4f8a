/** Requests to a server that limits its rate or fails for a while. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withRetries } from '../../../cli/state/retries.ts'

type Answer = readonly [status: number, headers?: Record<string, string>]

/** The last answer is given for ever. @returns the final status, and the waits before it in seconds */
async function outcomeOf(answers: readonly Answer[], { isProbe = false } = {}): Promise<readonly [number, readonly number[]]> {
  const waits: number[] = []
  const request = async () => {
    const [statusCode, headers = {}] = answers[waits.length] ?? answers.at(-1) ?? [0]
    return { statusCode, headers, body: { dump: async () => {} } }
  }
  const sleep = async (ms: number) => waits.push(ms / 1_000)
  return [(await withRetries(request, { server: 'the service', isProbe, onWait: () => {}, sleep })).statusCode, waits]
}

test('Retry-After is obeyed in seconds and as a date, and without it the waits grow', async () => {
  const dates = { 'retry-after': 'Mon, 11 May 2026 10:19:00 GMT', date: 'Mon, 11 May 2026 10:17:00 GMT' }
  const answers: readonly Answer[] = [[429, { 'retry-after': '90' }], [503, dates], [500], [429, { 'retry-after': 'soon' }], [200]]
  assert.deepEqual(await outcomeOf(answers), [200, [90, 120, 4, 8]])
})

test('what cannot pass is not repeated', async () => {
  for (const status of [401, 404, 501]) assert.deepEqual(await outcomeOf([[status]]), [status, []])
  assert.deepEqual(await outcomeOf([[500]], { isProbe: true }), [500, []])
})

test('the waiting has an end, with the status', async () => {
  await assert.rejects(outcomeOf([[502]]), /the service answers 502 Bad Gateway to 10 attempts in a row: nothing was imported/)
  await assert.rejects(outcomeOf([[429, { 'retry-after': '86400' }]]), /429 Too Many Requests and asks to wait 1440 minutes/)
})
