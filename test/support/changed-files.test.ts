import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { changedFiles } from './changed-files.ts'

const skip = spawnSync('git', ['--version']).status !== 0 && 'Git is not installed'

test('the changes of a branch are its commits, its edits and its new files, and not what main has gained since', { skip }, () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'flotilla-changes-'))
  const env = { PATH: process.env.PATH, HOME: folder.path }
  const git = (...words: string[]) =>
    execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.org', ...words], { cwd: folder.path, env, stdio: 'pipe' })
  const commit = (...names: string[]) => {
    for (const name of names) writeFileSync(join(folder.path, name), name)
    git('add', '--all')
    git('commit', '--message', 'more')
  }
  git('init', '--initial-branch', 'main')
  commit('edited', 'moved', 'same')
  git('branch', 'work')
  commit('on main')
  git('switch', 'work')
  git('mv', 'moved', 'renamed')
  commit('café')
  for (const name of ['edited', 'new']) writeFileSync(join(folder.path, name), 'other')

  assert.deepEqual(changedFiles(undefined, folder.path), { since: 'main', files: ['café', 'edited', 'moved', 'renamed', 'new'] })
  assert.deepEqual(changedFiles('HEAD', folder.path).files, ['edited', 'new'])
  assert.throws(() => changedFiles('mian', folder.path), /no common commit with mian: name the start of the branch by --since/)
})
