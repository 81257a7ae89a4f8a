import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { mutated } from '../sim/mutated.ts'
import { mutations } from './mutations.ts'

test('every planted bug has exactly one line in the source', () => {
  for (const mutation of mutations) mutated(readFileSync(new URL(`../../cluster/${mutation.file}.ts`, import.meta.url), 'utf8'), mutation)
})
