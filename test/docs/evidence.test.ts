/** Each guarantee and each scenario has a test, which names it in a comment. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const root = resolve(import.meta.dirname, '../..')
const text = (path: string) => readFileSync(join(root, path), 'utf8')

const captures = (path: string, pattern: RegExp) => [...text(path).matchAll(pattern)].map(([, captured = '']) => captured)

/** The bold words that begin a paragraph, an item of a list or a row of a table. */
const promiseName = /^(?:- |\d\. |\| )?\*\*(.+?)[.,]?\*\*/gm
const promised = new Set(['README.md', 'docs/reference/guarantees.md', 'test/scenarios.md'].flatMap(page => captures(page, promiseName)))
/** Only a comment above a test or its loop counts, so one that outlives its test is no evidence. */
const evidenceComment = /^ *\/\/ Evidence for: (.+)(?=(?:\n *(?:\/\/|for |if ).*)*\n *(?:await t\.)?(?:test|suite|describe)\()/gm
const tested = new Set(
  globSync('test/**/*.ts', { cwd: root })
    .flatMap(file => captures(file, evidenceComment))
    .flatMap(names => names.split('; '))
)

test('every guarantee and scenario has a test', () => {
  assert.deepEqual([...promised.difference(tested)], [])
})

test('every guarantee and scenario that a test names exists', () => {
  assert.deepEqual([...tested.difference(promised)], [])
})
