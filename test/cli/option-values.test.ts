/** Times as people type and copy them, in a time zone whose clocks change. */
import assert from 'node:assert/strict'
import { afterEach, beforeEach, suite, test } from 'node:test'
import { parseDurationOption, parseExpiry, parsePastTime, parseRate, parseSize, parseValidity } from '../../cli/option-values.ts'
import { formatUtc } from '../../cli/output.ts'
import { ClusterError } from '../../src/errors.ts'

const refusal = (sentence: RegExp) => (error: unknown) =>
  error instanceof ClusterError && error.code === 'invalid' && sentence.test(error.message)

suite('in a time zone whose clocks change', () => {
  const { TZ } = process.env
  beforeEach(() => {
    process.env.TZ = 'Europe/Berlin'
  })
  afterEach(() => {
    if (TZ === undefined) delete process.env.TZ
    else process.env.TZ = TZ
  })

  test('a date is a whole day there: a pin lasts until its end, a list has all of it', () => {
    // The day has 23 hours.
    assert.deepEqual(parseExpiry('--expire-in', '2917-03-28'), { expireAt: Date.parse('2917-03-28T21:59:59Z') })
    assert.equal(parsePastTime('--after', '2027-03-28', 'start'), Date.parse('2027-03-27T23:00:00Z'))
    assert.equal(parsePastTime('--before', ' 2027-03-28 ', 'end'), Date.parse('2027-03-28T21:59:59.999Z'))
  })

  test('a time has its own zone, and that of the machine if it names none', () => {
    const times = [
      ['2027-05-11T10:17:41Z', '10:17:41'],
      ['2027-05-11 10:17:41 UTC', '10:17:41'],
      ['2027-05-11 10:17 +03:00', '07:17:00'],
      ['2027-05-11 10:17', '08:17:00']
    ] as const
    for (const [text, time] of times) assert.equal(parsePastTime('--after', text, 'start'), Date.parse(`2027-05-11T${time}Z`), text)
  })
})

test('durations have weeks and days', () => {
  const hours = {
    '1d': 24,
    '1 day': 24,
    '2 Weeks 12 h': 348,
    '30min': 0.5,
    '2w': 336,
    '1w1d': 192,
    '1.5d': 36,
    '1d12h30m': 36.5,
    ' 90m ': 1.5
  }
  for (const [text, count] of Object.entries(hours)) {
    assert.deepEqual(parseExpiry('--expire-in', text), { expireInMs: count * 3_600_000 }, text)
  }
})

test('months and years are those of the calendar, and a validity may end on a day', t => {
  t.mock.timers.enable({ apis: ['Date'], now: new Date(2027, 0, 31, 12) })
  const ends = {
    '1 month': [2027, 1, 28],
    '3 months': [2027, 3, 30],
    '6mo': [2027, 6, 31],
    '1y': [2028, 0, 31],
    '2 Years': [2029, 0, 31]
  } as const
  for (const [text, [year, month, day]] of Object.entries(ends))
    assert.equal(Date.now() + parseValidity('--for', text), new Date(year, month, day, 12).getTime(), text)
  assert.equal(parsePastTime('--after', '2 months', 'start'), new Date(2026, 10, 30, 12).getTime())
  assert.equal(Date.now() + parseValidity('--for', '2027-05-11'), new Date(2027, 4, 11, 23, 59, 59).getTime())
  assert.equal(parseValidity('--for', '3m'), 180_000)
  assert.throws(() => parseValidity('--for', '3M'), refusal(/is not a duration/))
  assert.throws(() => parseValidity('--for', '2027-01-30'), refusal(/^--for "2027-01-30" is in the past/))
})

test('a dot in a size that can only be meant between thousands is refused', () => {
  for (const text of ['500.000', '1.000GB']) assert.throws(() => parseSize('--max-bytes', text), refusal(/can mean two sizes/), text)
  assert.equal(parseSize('--max-bytes', '1.25 GB'), 1_250_000_000)
})

test('a time that cannot be meant is refused', () => {
  const wrong = [
    ['soon', /^"soon" is not a duration: expected text like 12h, 3d or 2w, or a date/],
    ['1d2', /is not a duration/],
    ['2027-02-30', /is not a duration/],
    ['2020-01-01', /^--expire-in "2020-01-01" is in the past/],
    ['-5m', /is too short/],
    ['99999999h', /is after the year 9999/]
  ] as const
  for (const [text, sentence] of wrong) assert.throws(() => parseExpiry('--expire-in', text), refusal(sentence), text)
  assert.throws(() => parsePastTime('--after', 'noon', 'start'), refusal(/^--after takes a time like .* not "noon"$/))
})

test('a printed time includes its whole second as an upper limit, and a zone needs no colon', () => {
  const ms = Date.parse('2026-05-11T10:17:41.250Z')
  for (const text of [formatUtc(ms), '2026-05-11 10:17:41 +0000', '2026-05-11T08:47:41-0130'])
    assert.deepEqual([parsePastTime('--since', text, 'start'), parsePastTime('--at', text, 'end')], [ms - 250, ms + 749], text)
  assert.equal(parsePastTime('--at', '2026-05-11T10:17:41.000Z', 'end'), ms - 250)
})

test('a rate that looks like bits is taken as bytes, with a note', () => {
  const notes: string[] = []
  for (const text of ['100MB', '100MB/s', '100Mb/s'])
    assert.equal(
      parseRate('--limit-rate', text, note => notes.push(note)),
      100_000_000
    )
  assert.deepEqual(notes, ['--limit-rate "100Mb/s" is taken as bytes a second. If you mean bits, write 12.5MB.'])
})

test('only an option that takes a date suggests one', () => {
  assert.throws(() => parseDurationOption('soon'), refusal(/3d or 2w$/))
  assert.throws(() => parseExpiry('--expire-in', 'soon'), refusal(/or a date like/))
})
