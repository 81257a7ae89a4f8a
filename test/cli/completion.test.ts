/** Tab completion: what is offered for a line, and the scripts in real shells. */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { promisify } from 'node:util'
import { candidatesFor } from '../../cli/completion/candidates.ts'
import { allCommands } from '../../cli/main.ts'
import { bin } from '../support/command.ts'

// Covers: cli/completion, cli/main.ts

const run = promisify(execFile)

test('a line is completed with commands, options, choices or paths, by the position of the cursor', async () => {
  const offered = {
    st: 'status state',
    'pin r': 'rm requests recover',
    '--host 127.0.0.1:9094 --json peers  b': 'balance',
    '--host ': '',
    'pin list --ord': '--order',
    'pin ls --order ': 'oldest newest',
    'pin ls --name "a --order" ': '',
    'pin ls --name a\\ b --order=n': 'newest',
    'pin add --wait=': 'default min available all',
    'pin add --wait ': '',
    'pin add --name rm --mo': '--mode',
    'pin add -- --mo': '',
    'pin add - < ': 'file',
    'pin add - <ci': 'file',
    'pin add - < cids.txt --mo': '--mode',
    'peers balance --no': '--no-wait',
    'health --a': '--all --alive',
    'health graph --a': '',
    'up --h': '--help',
    'up --dir ': 'folder',
    'add --wait -r one ': 'file',
    'add --rmin -1 ': 'file',
    'add --name ': '',
    'name import ': '',
    'name import books ': 'file',
    'name import books books.key ': '',
    'backup create --passphrase-file=': 'file',
    'backup create --passphrase-file a ': 'folder',
    'publish ': 'ls rm',
    'publish books ': '',
    'completion ': 'bash zsh fish',
    'completion --c': '',
    'frobnicate ': '',
    "pin add --name 'open ": ''
  }
  for (const [line, expected] of Object.entries(offered)) {
    const { path, words } = await candidatesFor(allCommands, `flotilla ${line}`)
    assert.equal([path ?? [], words.map(([word]) => word)].flat().join(' '), expected, line)
  }
})

suite('in a real shell', () => {
  let folder = ''
  const work = () => join(folder, 'work')
  const options = () => ({
    cwd: work(),
    env: {
      PATH: `${folder}:${dirname(process.execPath)}:${process.env.PATH}`,
      HOME: folder,
      TERM: 'xterm',
      FLOTILLA_PATH: join(work(), 'peer')
    }
  })
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'flotilla-completion-'))
    await mkdir(join(work(), 'site'), { recursive: true })
    await writeFile(join(work(), 'some pins.csv'), '')
    await symlink(bin, join(folder, 'flotilla'))
  })
  after(() => rm(folder, { recursive: true, force: true }))
  const missing = (shell: string) => spawnSync(shell, ['--version']).error !== undefined && `${shell} is not on the PATH`
  const assertNothingRan = async () => assert.deepEqual(await readdir(work()), ['site', 'some pins.csv'])

  /** What is typed before Tab, and the last word afterwards. */
  const completed = {
    '--host 127.0.0.1:9094 pin exp': 'explain',
    'pin add --wait=al': '--wait=all',
    'state import --file so': 'some pins.csv',
    'up --dir=s': '--dir=site',
    'add --name so': 'so',
    'init --fo': '--force'
  }

  for (const [shell, start, setup] of [
    ['bash', 'bash --norc -i', ''],
    ['zsh', 'zsh -fi', 'bindkey -e; autoload compinit; compinit -uD; ']
  ] as const) {
    test(`Tab in ${shell} completes the line, and runs nothing`, { skip: missing(shell) }, async () => {
      const running = run('script', ['-qec', start, '/dev/null'], options())
      const log = join(folder, `${shell}.log`)
      // Ctrl-A goes to the start of the line, so that Enter records the line instead of running it.
      const lines = Object.keys(completed).map(line => `flotilla ${line}\t\x01record \n`)
      const keys = [`${setup}eval "$(flotilla completion ${shell})"; record() { echo "\${@: -1}" >> '${log}'; }\n`, ...lines, 'exit\n']
      running.child.stdin?.write(keys.join(''))
      await running
      assert.deepEqual((await readFile(log, 'utf8')).replaceAll('/', '').trimEnd().split('\n'), Object.values(completed))
      await assertNothingRan()
    })
  }

  test('fish is offered the same, and runs nothing', { skip: missing('fish') }, async () => {
    const calls = Object.keys(completed).map(line => `echo (complete -C 'flotilla ${line}')`)
    const { stdout } = await run('fish', ['-c', ['flotilla completion fish | source', ...calls].join('\n')], options())
    const expected = Object.values(completed).map(word => (word === 'so' ? '' : word))
    assert.deepEqual(stdout.replace(/\/?\t.*|\/$/gm, '').split('\n'), [...expected, ''])
    await assertNothingRan()
  })
})
