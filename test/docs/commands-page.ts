/** The reference page of the commands, printed from their definitions: `docs/reference/commands.md`. */
import type { Command } from '../../cli/command.ts'
import { commandNamesOf, type Declarations, declarationsOf, flagsOf } from '../../cli/declarations.ts'
import { meaningOf, usageLineOf } from '../../cli/help.ts'
import { allCommands } from '../../cli/main.ts'
import { rowsOf } from './table.ts'

export async function commandsPage(): Promise<string> {
  const main = await declarationsOf(allCommands)
  return `${[
    '# Commands',
    'This page is generated from the help. It describes a shared option once; `flotilla COMMAND --help` describes all of them, with examples.',
    rowsOf(
      ['task', 'commands'],
      Object.entries(allCommands.groups).map(([task, members]) => [
        task,
        members
          .map(command => commandNamesOf(command)[0])
          .map(name => `[${name}](#${name})`)
          .join(', ')
      ])
    ),
    'Options of all commands; `--host` is for those that contact a running peer:',
    listOf(parametersOf(main)),
    allCommands.notes,
    '`-` as an argument reads a list from stdin, or a file for `add`. `--` ends the options. Every `ls` is also `list`, and every `rm` but `publish rm` is also `remove`.',
    ...(await Array.fromAsync(sectionsOf(main.commands, [], new Map())))
  ].join('\n\n')}\n`
}

interface Described {
  readonly name: string
  readonly line: string
}

/** A link would be as long as a line that is shorter than this. */
const sharedLengthMin = 50

/** The section of each command, followed by those of its subcommands. @param firstUses the command under which each line was printed */
async function* sectionsOf(commands: readonly Command[], above: readonly string[], firstUses: Map<string, string>): AsyncIterable<string> {
  for (const command of commands.filter(({ describe }) => describe)) {
    const path = [...above, commandNamesOf(command)[0] ?? '']
    const help = await declarationsOf(command)
    const parameters = parametersOf(help)
    const own = parameters.filter(({ line }) => !firstUses.has(line))
    const shared = Map.groupBy(parameters, ({ line }) => firstUses.get(line))
    const links = [...shared].flatMap(([first, same]) => (first === undefined ? [] : [linkTo(first, same)]))
    for (const { line } of own) if (line.length >= sharedLengthMin) firstUses.set(line, path.join(' '))
    yield `${'#'.repeat(path.length + 1)} ${path.join(' ')}`
    if (help.positionals.length > 0) yield `\`${usageLineOf(above, command, help)}\``
    yield `${sentence(`${command.describe}`)}.`
    if (parameters.length > 0) yield listOf([...own, ...links])
    yield* help.epilogues.map(sentence)
    yield* sectionsOf(help.commands, path, firstUses)
  }
}

function parametersOf({ positionals, options }: Declarations): readonly Described[] {
  const described = (names: readonly string[], meaning: string): Described => ({
    name: code(names[0] ?? ''),
    line: `${names.map(code).join(', ')}: ${sentence(meaning)}`
  })
  return [
    ...positionals.map(([name, { describe = '' }]) => described([name], describe)),
    ...options.filter(([, { hidden }]) => !hidden).map(option => described(flagsOf(option), meaningOf(option[1], code)))
  ]
}

function linkTo(command: string, parameters: readonly Described[]): Pick<Described, 'line'> {
  return { line: `${parameters.map(({ name }) => name).join(', ')}: see [${command}](#${command.replaceAll(' ', '-')})` }
}

function listOf(items: readonly Pick<Described, 'line'>[]): string {
  return items.map(({ line }) => `- ${line}`).join('\n')
}

function code(text: string): string {
  return `\`${text}\``
}

/** A sentence of the help in Markdown, where `<` begins a tag. */
function sentence(text: string): string {
  return text.replaceAll('<', '\\<').replace(/\[([^[]*)\]$/, '($1)')
}
