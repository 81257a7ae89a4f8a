/** A planted bug replaces source text of the product. This test notices that the text has changed, without running a simulation. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { mutations as chaos } from './chaos/mutations.ts'
import { type Mutation, mutations as raft } from './sim/mutations.ts'
import { mutations as copies } from './sim-copies/mutations.ts'

for (const [folder, mutations] of Object.entries({ chaos, sim: raft, 'sim-copies': copies })) {
  test(`the source text of every bug in test/${folder}/mutations.ts occurs exactly once in its file`, () => {
    const stale = mutations.filter(mutation => occurrencesOf(mutation) !== 1)
    assert.deepEqual(stale, [])
  })
}

function occurrencesOf({ file, line }: Mutation): number {
  return readFileSync(new URL(`../cluster/${file}.ts`, import.meta.url), 'utf8').split(line).length - 1
}
