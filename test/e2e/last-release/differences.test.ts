/** What the comparison lets pass, and what it does not. These tests start no process. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { complaintsOf, differencesOf } from './differences.ts'
import { masked } from './masks.ts'

function compared(old: readonly string[], current: readonly string[]) {
  const transcriptOf = (lines: readonly string[]) => new Map([['a step', { lines, hasFailed: false, messages: '' }]])
  return differencesOf({ old: transcriptOf(old), new: transcriptOf(current) })
}

test('a difference has only the lines that differ', () => {
  assert.deepEqual(compared(['exit 0', 'out a', 'out b', 'out c'], ['exit 3', 'out a', 'out c', 'out d']), [
    { step: 'a step', old: ['exit 0', 'out b'], new: ['exit 3', 'out d'] }
  ])
})

test('new JSON fields pass at any depth', () => {
  assert.deepEqual(compared(['out {"a":1,"list":[{"b":2}]}'], ['out {"list":[{"b":2,"c":3}],"a":1,"error":""}']), [])
})

for (const [what, old, current] of [
  ['a new column', 'out peer-0  1', 'out peer-0  1  2'],
  ['a lost field', 'out {"a":1,"b":null}', 'out {"a":1}'],
  ['a changed type', 'out {"a":1}', 'out {"a":"1"}'],
  ['a further item', 'body {"Pins":["a"]}', 'body {"Pins":["a","b"]}'],
  ['a further key of metadata', 'pin {"metadata":{"a":"1"}}', 'pin {"metadata":{"a":"1","b":"2"}}'],
  ['a further pin in a map', 'body {"Keys":{}}', 'body {"Keys":{"Qm":{}}}'],
  ['an error that appears', 'body {"Cid":"a"}', 'body {"Cid":"a","PinErrorMsg":"failed"}']
] as const)
  test(`${what} is a difference`, () => assert.equal(compared([old], [current]).length, 1))

test('lines in another order are a difference', () => {
  assert.equal(compared(['out a', 'out b'], ['out b', 'out a']).length, 1)
})

test('a listed difference passes only while it occurs exactly so', () => {
  const listed = { step: 'a step', old: ['exit 0'], new: ['exit 1'], type: 'correction', reason: 'It had failed.' } as const

  assert.deepEqual(complaintsOf(compared(['exit 0'], ['exit 1']), [listed]), [])
  assert.deepEqual(complaintsOf(compared(['exit 0'], ['exit 2']), [listed]), [
    'a step\n  old: exit 0\n  new: exit 2',
    'Listed as intended, but does not occur: a step\n  old: exit 0\n  new: exit 1'
  ])
})

test('a masked time keeps its distance from now, and a fixed one stays', () => {
  const maskedTime = (time: string) => masked(time, { values: new Map(), portNames: new Map() })

  assert.equal(maskedTime(new Date(Date.now() + 7_200_000).toISOString()), '<ISO time +2h>')
  assert.equal(maskedTime('2090-01-01T00:00:00Z'), '2090-01-01T00:00:00Z')
})
