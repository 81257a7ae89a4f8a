import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatUtc, roughly, sizeOrDash, tableOf, visible } from '../../cli/output.ts'
import { counted } from '../../src/text/counted.ts'
import { Random } from '../sim/random.ts'

test('a table is as wide as its cells, numbers and sizes stand to the right, and no line ends in blanks', () => {
  const rows = [
    ['peer-0', 5, '1.0 GB'],
    ['a', 12, '-']
  ]
  assert.deepEqual(tableOf(['NAME', 'LAG', 'FREE'], rows), ['NAME    LAG    FREE', 'peer-0    5  1.0 GB', 'a        12       -'])
  assert.deepEqual(tableOf(['NAME', 'LAG'], []), ['NAME  LAG'])
})

test('sizes are for people, also at the edges of their units', () => {
  const sizes = [null, 0, 999, 1_000, 1e6, 5e18].map(sizeOrDash)
  assert.deepEqual(sizes, ['-', '0 B', '999 B', '1.0 kB', '1.0 MB', '5000.0 PB'])
})

test('times are shown in their largest unit, moments in UTC, and none where nothing is known', () => {
  assert.deepEqual([999, 59_999, 60_000, 3_600_000, 172_799_999, 172_800_000].map(roughly), ['0s', '59s', '1m', '1h', '47h', '2d'])
  assert.deepEqual([formatUtc(0), formatUtc(Date.UTC(2026, 4, 11, 10, 17, 41))], ['-', '2026-05-11 10:17:41 UTC'])
})

test('one is singular, all else plural', () => {
  assert.deepEqual([counted(0, 'peer'), counted(1, 'peer'), counted(2, 'peer')], ['0 peers', '1 peer', '2 peers'])
})

test('what would act on a terminal is visible text, and ordinary writing stays as it is', () => {
  const signs = ['\n', '\r', '\t', '\0', '\x1b[31m', '\x7f', '\x9b', '\u2028', '\u2029', '\u200f', '\u202e', '\u2066', '\ud83d']
  const shown = [
    '\\n',
    '\\r',
    '\\t',
    '\\x00',
    '\\x1b[31m',
    '\\x7f',
    '\\x9b',
    '\\u2028',
    '\\u2029',
    '\\u200f',
    '\\u202e',
    '\\u2066',
    '\\ud83d'
  ]
  assert.deepEqual(signs.map(visible), shown)
  const ordinary = ['C:\\new', 'Zoë, e\u0301', '漢字かな', 'שלום', 'می\u200cخواهم', '👩\u200d👩\u200d👧 🏴󠁧󠁢󠁥󠁮󠁧󠁿 ❤️', 'a\u00a0b "c"']
  assert.deepEqual(ordinary.map(visible), ordinary)
})

test('any text is one line without signs that act, and a second pass changes nothing', () => {
  const seed = 17
  const random = new Random(seed)
  const acts = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/u
  for (let round = 0; round < 2_000; round++) {
    // Most signs that act are below U+2100, most others above.
    const codes = Array.from({ length: random.below(40) }, () => random.below(random.chance(0.7) ? 0x2100 : 0x110000))
    const text = String.fromCodePoint(...codes)
    const shown = visible(text)
    const what = `seed ${seed}, round ${round}: ${JSON.stringify(text)}`
    assert.ok(!acts.test(shown) && shown.isWellFormed(), what)
    assert.equal(visible(shown), shown, what)
    const kept = [...text].filter(sign => !acts.test(sign) && sign.isWellFormed())
    assert.ok(isWithin(kept, [...shown]), what)
    assert.equal(tableOf(['NAME'], [[text]]).length, 2, what)
  }
})

/** Whether all signs of `part` are in `whole`, in this order. */
function isWithin(part: readonly string[], whole: readonly string[]): boolean {
  let next = 0
  for (const sign of whole) if (sign === part[next]) next++
  return next === part.length
}
