import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withJsonValue } from '../../../cli/config/json-edit.ts'
import fc from '../../support/fast-check.ts'

test('one value changes, and all else stays as it is written', () => {
  const text = '{\n    "b": 1.0,\n    "a": {"7": [1, {"x": 2}], "1": "\\"}"},\n\t"c": 1e3\n}\n'
  assert.equal(withJsonValue(text, ['a', '1'], 'new'), text.replace('"\\"}"', '"new"'))
  assert.equal(withJsonValue(text, ['b'], null), text.replace('1.0', 'null'))
  assert.equal(withJsonValue(text, ['a', 'd'], 1), text.replace('"\\"}"', '"\\"}", "d": 1'))
  assert.equal(withJsonValue(text, ['d', 'e'], 1), text.replace('1e3', '1e3,\n\t"d": {"e":1}'))
  assert.equal(withJsonValue(text, ['b'], undefined), text.replace('"b": 1.0,\n    ', ''))
  assert.equal(withJsonValue(text, ['d', 'e'], undefined), text)
})

test('of two equal names the last one changes, because that is the one that is read', () => {
  assert.equal(withJsonValue('{"a": {"b": 1}, "a": {"b": 2, "b": 3}}', ['a', 'b'], 4), '{"a": {"b": 1}, "a": {"b": 2, "b": 4}}')
})

test('it means what was asked for, whatever the object is; and what was added and removed leaves no trace', async () => {
  // Without a lone backslash: once V8 of Node 24 has read that name, it takes the name \" for it.
  const name = fc.constantFrom('a', 'b', 'c', '1', '"', '}', 'é')
  const leaf = fc.oneof(fc.string(), fc.integer(), fc.boolean(), fc.constant(null), fc.constant({}), fc.array(fc.string()))
  const object = fc.dictionary(name, fc.oneof(leaf, fc.dictionary(name, leaf)))
  await fc.assert(
    fc.property(object, fc.array(name, { minLength: 1, maxLength: 3 }), fc.constantFrom(undefined, 0, 2, '\t'), (json, path, space) => {
      const text = JSON.stringify(json, null, space)
      const changed = withJsonValue(text, path, 'new')
      const wanted = JSON.parse(text)
      const isNew = put(wanted, path, 'new')
      assert.deepEqual(JSON.parse(changed), wanted)
      if (isNew) assert.equal(withJsonValue(changed, path, undefined), text)
      assert.equal(valueAt(JSON.parse(withJsonValue(text, path, undefined)), path), undefined)
    })
  )
})

/** @returns whether no object on the way was there and empty, or in the place of something else, or had the name */
function put(target: Record<string, unknown>, [first = '', ...rest]: readonly string[], value: unknown): boolean {
  const before = target[first]
  if (rest.length === 0 || !isObject(before)) {
    target[first] = rest.reduceRight((inner, name) => ({ [name]: inner }), value)
    return before === undefined
  }
  const isEmpty = Object.keys(before).length === 0
  return put(before, rest, value) && !isEmpty
}

function valueAt(json: unknown, path: readonly string[]): unknown {
  return path.reduce((value, name) => (isObject(value) ? value[name] : undefined), json)
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
