import assert from 'node:assert/strict'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { testFile } from './checks.ts'
import { processesOf } from './test-groups.ts'
import { allTestFiles } from './test-kinds.ts'
import { readTimes, recordTimes } from './test-times.ts'

test('the time of each test file is committed', { skip: process.env.TEST_RECORDS_TIMES === '1' && 'this run records them' }, () => {
  const times = readTimes()
  const missing = allTestFiles().filter(file => !times.has(file))
  assert.deepEqual(missing, [], `run: npm test -- --record ${missing.join(' ')}`)
})

test('recording replaces the times of files that have passed, keeps the others, and drops deleted files', () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'flotilla-times-'))
  const path = join(folder.path, 'times.tsv')
  writeFileSync(path, `header\r\n${['deleted', 'failed', 'other', 'passed'].map(file => `${file}\t9.00\t8.00\r\n`).join('')}`)
  const resultOf = (file: string) => {
    return { check: testFile(file), seconds: 2, cpuSeconds: 1, hasPassed: file !== 'failed', output: '', predecessors: [] }
  }

  recordTimes(['failed', 'new', 'passed', 'lint'].map(resultOf), ['failed', 'new', 'other', 'passed'], path)

  const [before, after] = [
    { seconds: 9, cpuSeconds: 8 },
    { seconds: 2, cpuSeconds: 1 }
  ]
  assert.deepEqual(Object.fromEntries(readTimes(path)), { failed: before, new: after, other: before, passed: after })
  writeFileSync(path, 'header\n<<<<<<< HEAD\n')
  assert.throws(() => readTimes(path), /correct or delete "<<<<<<< HEAD"/)
})

test('files of one kind share processes of bounded length, and the first and longest processes start first', () => {
  const seconds = { a1: 70, a2: 70, a3: 70, a4: 1, b1: 400, b2: 2, c1: 1 }
  const times = new Map(Object.entries(seconds).map(([file, seconds]) => [file, { seconds, cpuSeconds: 0 }]))
  const options = { times, kindOf: (file: string) => file.charAt(0), isFirst: (file: string) => file === 'c1', keepsTogether: true }

  assert.deepEqual(processesOf([...times.keys()], options), [['c1'], ['b1'], ['a1', 'a2'], ['a3', 'a4'], ['b2']])
  assert.deepEqual(processesOf(['a1', 'a2'], options), [['a1', 'a2']])
  assert.deepEqual(processesOf(['a1', 'a2'], { ...options, keepsTogether: false }), [['a1'], ['a2']])
})
