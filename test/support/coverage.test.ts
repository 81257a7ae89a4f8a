import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempDisposableSync, realpathSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { coverageOf } from './coverage.ts'

const program = `/** A comment … */
type Word = 'a' | '…'
export const word = process.argv[2] as Word
if (word === 'a') {
  console.log(1)
} else {
  console.log(2)
}
function unused(): void {
  console.log(3)
}
`

test('coverage joins processes, leaves out types and comments, and counts a file that was never loaded', () => {
  using folder = mkdtempDisposableSync(join(realpathSync(tmpdir()), 'flotilla-coverage-'))
  const [root, recordings] = [folder.path, join(folder.path, 'recordings')]
  mkdirSync(join(root, 'src'))
  writeFileSync(join(root, 'src/main.ts'), program)
  writeFileSync(join(root, 'src/unloaded.ts'), 'export const one = 1\n')
  const linesAfter = (word: string) => {
    execFileSync(process.execPath, ['src/main.ts', word], { cwd: root, env: { NODE_V8_COVERAGE: recordings } })
    return coverageOf({ root, recordings }).map(({ lines }) => lines.map(line => `${line.isCovered ? '+' : '-'}${line.number}`).join(' '))
  }

  assert.deepEqual(linesAfter('a'), ['+3 +4 +5 -6 -7 -9 -10', '-1'])
  assert.deepEqual(linesAfter('b'), ['+3 +4 +5 +6 +7 -9 -10', '-1'])
})
