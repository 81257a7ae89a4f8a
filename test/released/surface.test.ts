/** Programs and scripts that were written against the last release find all that it offered. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from './declarations.ts'
import { commandsIn, exportsIn, lossesOf, openApiIn } from './surface.ts'

/** Each has an upgrade step in the changelog. Empty this at a release. */
const intended = [
  'flotilla state export > --consistency > default was "local", and is "linearizable"',
  'flotilla backup check > --read-data > default was false, and is true',
  'POST /peers/{peer}/duty > responses > 409 is gone'
]

for (const [what, file, read] of [
  ['OpenAPI operation or schema', 'openapi.json', openApiIn],
  ['command or flag', 'commands.json', commandsIn],
  ['exported value or method of the client', 'exports.json', exportsIn]
] as const) {
  test(`no ${what} of the last release is lost or changed`, async () => {
    const recorded: unknown = JSON.parse(readFileSync(join(import.meta.dirname, 'recorded', file), 'utf8'))
    assert.deepEqual(
      lossesOf(recorded, await read(root)).filter(loss => !intended.includes(loss)),
      []
    )
  })
}

test('the comparison allows additions and another order, and names losses and changes', () => {
  const recorded = { limit: { type: 'integer' }, order: { enum: ['name', 'age'] }, local: {} }
  assert.deepEqual(lossesOf(recorded, { ...recorded, order: { enum: ['size', 'age', 'name'], required: true }, owner: {} }), [])
  assert.deepEqual(lossesOf(recorded, { limit: { type: 'string' }, order: { enum: ['name'] } }), [
    'limit > type was "integer", and is "string"',
    'order > enum has lost "age"',
    'local is gone'
  ])
})
