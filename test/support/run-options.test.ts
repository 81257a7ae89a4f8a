import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from './check-process.ts'
import { inShard, readRunOptions } from './run-options.ts'

const read = (args: readonly string[], cwd = root) => readRunOptions(args, { root, cwd })

test('a file, a folder and a glob are found from where the command was typed, or from the root', () => {
  const typed = ['./test/package.test.ts', 'test/src/', join(root, 'test/cli'), 'test/e2e/k*', './test/e2e/k*', '.']
  assert.deepEqual(read(typed).patterns, ['test/package.test.ts', 'test/src/**', 'test/cli/**', 'test/e2e/k*', 'test/e2e/k*', '**'])
  assert.deepEqual(read(['src', 'test/e2e/k*', './k*'], join(root, 'test')).patterns, ['test/src/**', 'test/e2e/k*', 'test/k*'])
})

test('an unknown option, a broken pattern and an impossible shard are refused', () => {
  assert.throws(() => read(['--watch']), /Unknown option '--watch'/)
  assert.throws(() => read(['-t', '(']), /Invalid regular expression/)
  for (const shard of ['0/2', '3/2', '2']) assert.throws(() => read(['--shard', shard]), /a share such as 2\/4/)
})

test('options that contradict each other are refused', () => {
  assert.throws(() => read(['--branch', 'test/cli']), /--branch chooses the files itself/)
  assert.throws(() => read(['--since', 'HEAD']), /--since needs --branch/)
  assert.throws(() => read(['--record', '-t', 'pin']), /--test-name-pattern changes the times/)
})

test('each file is in exactly one shard, together with its group', () => {
  const files = [{ name: 'a', group: 'x' }, { name: 'b' }, { name: 'c', group: 'x' }, { name: 'd' }, { name: 'e' }]
  const shards = [1, 2, 3].map(number => inShard(files, { number, count: 3 }).map(({ name }) => name))
  assert.deepEqual(shards, [['a', 'c', 'e'], ['b'], ['d']])
})
