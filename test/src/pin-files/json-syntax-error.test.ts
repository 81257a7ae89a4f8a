import assert from 'node:assert/strict'
import { test } from 'node:test'
import { syntaxErrorPosition } from '../../../src/pin-files/json-syntax-error.ts'
import fc from '../../support/fast-check.ts'

test('valid JSON has no error position, and invalid JSON has one', async () => {
  // JSON with one letter taken out, put in or changed: sometimes still JSON, mostly not.
  const damaged = fc.tuple(
    fc.json(),
    fc.nat(),
    fc.nat(1),
    fc.constantFrom('', ',', '"', '}', ']', ':', '1', '-', 'e', '\\', '\n', 'x', '{', '[')
  )
  await fc.assert(
    fc.property(damaged, ([json, at, removed, added]) => {
      const position = at % (json.length + 1)
      const text = json.slice(0, position) + added + json.slice(position + removed)
      assert.equal(syntaxErrorPosition(text) === undefined, isJson(text), text)
    }),
    { numRuns: 3_000 }
  )
})

test('the position is where the syntax error begins', () => {
  const places: readonly (readonly [string, number, number])[] = [
    ['', 1, 1],
    ['{"a": 1,}', 1, 9],
    ['{\n  "a": 1\n  "b": 2\n}', 3, 3],
    ['{\n  "a": nul\n}', 2, 8],
    ['{"a": [1, 2}', 1, 12],
    ['{"a": 1', 1, 8],
    ['{"a": 1}\n\n x', 3, 2],
    ["{'a': 1}", 1, 2],
    ['{"a": "x', 1, 7],
    ['[01]', 1, 3]
  ]
  for (const [text, line, column] of places) assert.deepEqual(syntaxErrorPosition(text), { line, column }, text)
})

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}
