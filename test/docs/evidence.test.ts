/** Each guarantee and each scenario has a test, which names it in a comment. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const root = resolve(import.meta.dirname, '../..')
const text = (path: string) => readFileSync(join(root, path), 'utf8')

const captures = (path: string, pattern: RegExp) => [...text(path).matchAll(pattern)].map(([, captured = '']) => captured)

const promised = new Set(['docs/reference/guarantees.md', 'test/scenarios.md'].flatMap(page => captures(page, /^\*\*(.+?)\*\*/gm)))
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

test('each scenario is on its page once, in order', () => {
  const numbers = [...text('test/scenarios.md').matchAll(/^\*\*RS(\d+)\*\* /gm)].map(([, number]) => Number(number))
  assert.deepEqual(
    numbers,
    Array.from({ length: 64 }, (_, index) => index + 1)
  )
})

/** Bugs of other implementations that can be played on the core alone. */
const transcripts = [
  'E1 E2 E3 E7 E8 E9 E11 E12 E15 E16 D1 D2 D16 D19 D20 R1 R2 R3 R6 R7 R9 M1 M2 M3 M4 M5 M6 M8 M10 M12 M15 M17 M18 M21',
  'T1 T2 T3 T4 T5 T6 T8 S1 S2 S3 S4 S5 S10 F1 F2 F3 F4 F5 F6 F7 F10 C6'
]

test('each transcript is played by a test with its number, or the page says why not', () => {
  const played = globSync('test/cluster/raft/*.test.ts', { cwd: root }).map(text).join('\n')
  const missing = transcripts
    .join(' ')
    .split(' ')
    .filter(number => !new RegExp(`test\\(['"\`]${number}:`).test(played) && !text('test/scenarios.md').includes(`**${number}** `))
  assert.deepEqual(missing, [])
})
