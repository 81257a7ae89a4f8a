/** The command line is one product: its help lists every command, and an option means the same wherever it appears. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { test } from 'node:test'
import type { Command } from '../../cli/command.ts'
import { commandNamesOf, type Declarations, declarationsOf, flagsOf } from '../../cli/declarations.ts'
import { helpOf } from '../../cli/help.ts'
import { allCommands, commandLine } from '../../cli/main.ts'
import { start } from '../support/command.ts'

interface Found extends Declarations {
  readonly path: string
  readonly names: readonly string[]
}

async function commandsBelow(parent: Pick<Command, 'builder'>, above = ''): Promise<Found[]> {
  const found: Found[] = []
  for (const command of (await declarationsOf(parent)).commands) {
    const names = commandNamesOf(command)
    const path = `${above}${names[0]}`
    found.push({ path, names, ...(await declarationsOf(command)) }, ...(await commandsBelow(command, `${path} `)))
  }
  return found
}

const commands = await commandsBelow(allCommands)
const options = commands.flatMap(({ path, options }) => options.map(option => ({ ...option[1], path, flags: flagsOf(option) })))

test('the help says what flotilla is, and lists each command once under a task, on two screens', async () => {
  const { code, out } = await start(['--help'])
  const lines = out.trimEnd().split('\n')
  assert.deepEqual([code, lines[0]], [0, 'flotilla keeps, serves and backs up IPFS content behind the Kubo API.'])
  assert.ok(lines.length <= 51 && lines.every(line => line.length <= 80), out)
  // What yargs accepts, and not the list from which the help is made. This is not in its types.
  const parser = commandLine([], '') as unknown as { getInternalMethods(): { getCommandInstance(): { getCommands(): string[] } } }
  const groups = out.split('\n\n').filter(block => /^[A-Z][a-z ]+:\n/.test(block) && !block.startsWith('Options:'))
  const listed = groups.flatMap(group => group.split('\n').slice(1)).map(line => /^ {2}([a-z]+) +[A-Z]/.exec(line)?.[1] ?? line)
  const unlisted = ['list', 'version']
  assert.deepEqual([...listed, ...unlisted].toSorted(), parser.getInternalMethods().getCommandInstance().getCommands().toSorted())
  assert.deepEqual([groups[0]?.split('\n').length, listed.slice(0, 4)], [13, ['status', 'add', 'ls', 'get']])
})

test('the help of a command has its own options and examples first, loses no word, and fits the width', async () => {
  for (const { path, options, examples } of commands) {
    const calls = examples.map(([call]) => `  ${call.replaceAll('$0', 'flotilla')}`)
    for (const columns of [60, 80, 160]) {
      const lines = await helpOf(allCommands, path.split(' '), columns)
      assert.deepEqual(
        lines.filter(line => line.length > columns && !calls.includes(line)),
        [],
        path
      )
      const own = lines.slice(0, lines.indexOf('Common options:') + 1)
      for (const call of calls) assert.ok(own.includes(call), call)
      const text = own.join(' ').replace(/ +/g, ' ')
      for (const [name, { hidden, describe = '' }] of options)
        assert.ok(hidden || (text.includes(`--${name}`) && text.includes(describe)), `${path} --${name}`)
    }
  }
  assert.ok((await helpOf(allCommands, ['pin', 'add'], 160)).some(line => line.length > 140))
})

test('a usage error names an option once, as it was typed, and without its value', async () => {
  for (const [call, message] of [
    ['pin add x --no-status', 'unknown option --no-status: see flotilla pin add --help'],
    ['id --dry-run', 'unknown option --dry-run: see flotilla id --help'],
    ['id --basic-auth=ann:hunter2', 'unknown option --basic-auth: see flotilla id --help'],
    ['id --no-host', 'unknown option --no-host: --host takes a value'],
    ['id -x', 'unknown option -x: see flotilla id --help'],
    ['deploy site', '--name is required: see flotilla deploy --help'],
    ['name set books', '<cid> is missing: see flotilla name set --help'],
    ['status x --filter error', '--filter and <cid> exclude each other: give one of them']
  ] as const) {
    const parser = commandLine(call.split(' '), '').middleware(() => assert.fail('the command would run'))
    await assert.rejects(async () => parser.parseAsync(), { message })
  }
  assert.deepEqual(await start(['backup', 'ls', 'x', '--prefix']), { code: 2, out: '', err: 'flotilla: --prefix needs a value\n' })
})

test('an option has the same spellings in every command', () => {
  // The prefix of a token, a pinset or a backup is no filter; `events --before` is a cursor.
  const others = ['token add --prefix', 'publish --prefix', 'backup create --prefix', 'backup restore --prefix', 'events --before']
  // Only the harmless ones have a short form. ipfs-cluster has `-f` for the import and for the export.
  others.push('init --force', 'state import --force', 'state export --file')
  // These commands also have a spelling that means only one thing.
  others.push('state import --keep-existing', 'deploy --name', 'name track --name')
  const compared = options.filter(({ path, flags }) => !others.includes(`${path} ${flags[0]}`))
  for (const one of compared) {
    for (const other of compared.filter(({ flags }) => flags.some(flag => one.flags.includes(flag))))
      assert.deepEqual(one.flags.toSorted(), other.flags.toSorted(), `${one.path} and ${other.path}`)
  }
})

test('no option is a synonym of a common one', () => {
  const synonyms =
    /^--(trial|simulate|preview|assume-yes|confirm|no-confirm|format|output|count|max-results|copies|replicas|.*-(ms|seconds))$/
  assert.deepEqual(
    options.filter(({ flags }) => flags.some(flag => synonyms.test(flag))),
    []
  )
})

test('ls is also list, and rm also remove', () => {
  for (const { path, names } of commands) {
    if (names[0] === 'ls') assert.deepEqual(names, ['ls', 'list'], path)
    // "publish remove" publishes a pinset of that name.
    if (names[0] === 'rm' && path !== 'publish rm') assert.deepEqual(names, ['rm', 'remove'], path)
  }
})

test('an option or argument that names a file or a folder is completed as one', () => {
  for (const { path, options, positionals } of commands) {
    for (const [name, parameter] of [...options, ...positionals])
      if (/(^|-)(file|dir|folder|paths?)$/.test(name)) assert.ok(parameter.path, `${path}: ${name}`)
  }
})

test('the commands that messages advise exist, with their options', () => {
  const root = resolve(import.meta.dirname, '../..')
  const advised = globSync('{src,cluster,proxy,cli}/**/*.ts', { cwd: root }).flatMap(file =>
    [...readFileSync(resolve(root, file), 'utf8').matchAll(/(?:"|command: ['`])flotilla ([a-z][^"'`\n]*)/g)].map(([, call = '']) => call)
  )
  assert.ok(advised.length > 50)
  for (const call of advised) {
    const command = commands.findLast(({ path }) => `${call.replace('$', ' $')} `.startsWith(`${path} `)) ?? assert.fail(call)
    const isGroup = command.commands.length > 0 && command.positionals.length === 0
    if (isGroup) assert.doesNotMatch(call.slice(command.path.length), /^ [a-z]/, call)
    const known = [...command.options.flatMap(flagsOf), '--host', '--json', '--help']
    const withoutSubshells = call.replace(/\$\(.*?\)/g, '')
    for (const [flag] of withoutSubshells.matchAll(/--[a-z-]+/g)) assert.ok(known.includes(flag.replace('--no-', '--')), call)
  }
})
