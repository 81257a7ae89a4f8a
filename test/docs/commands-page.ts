/** The reference page of the commands, printed from their definitions: `docs/reference/commands.md`. */
import type { Options } from 'yargs'
import type { Command } from '../../cli/command.ts'
import { type Declarations, declarationsOf, flagsOf, namesOf } from '../../cli/declarations.ts'
import { allCommands, commandGroups, commonNotes } from '../../cli/main.ts'
import { rowsOf } from './table.ts'

export async function commandsPage(): Promise<string> {
  const main = await declarationsOf(allCommands)
  const sections = await Promise.all(main.commands.map(command => sectionsOf(command, [])))
  return `${[
    '# Commands',
    'Printed from the help of the commands; a test holds it to the code. `flotilla COMMAND --help` shows the same.',
    rowsOf(
      ['task', 'commands'],
      Object.entries(commandGroups).map(([task, members]) => [
        task,
        members
          .flatMap(namesOf)
          .map(name => `[${name}](#${name})`)
          .join(', ')
      ])
    ),
    'Options of all commands; `--host` is for those that contact a running peer:',
    optionTable(main),
    commonNotes,
    '`-` as an argument reads a list from stdin, or a file for `add`. `--` ends the options.',
    ...sections.flat()
  ].join('\n\n')}\n`
}

/** The section of a command, followed by those of its own commands. */
async function sectionsOf(definition: Command, above: readonly string[]): Promise<readonly string[]> {
  const { command, describe } = definition
  const [usage = '', ...others] = [command ?? []].flat()
  const [name = ''] = usage.split(' ')
  const path = [...above, name]
  const help = await declarationsOf(definition)
  const inner = await Promise.all(help.commands.map(command => sectionsOf(command, path)))
  const alias = others.map(other => `Also \`${['flotilla', ...above, other.split(' ')[0]].join(' ')}\`.`)
  const isGroup = help.commands.length > 0 && help.options.length === 0
  return [
    `${'#'.repeat(path.length + 1)} ${path.join(' ')}`,
    [`${sentence(`${describe}`)}.`, ...alias].join(' '),
    ...(isGroup
      ? []
      : [
          `\`\`\`\n${['flotilla', ...above, usage].join(' ')}${help.options.some(([, { hidden }]) => !hidden) ? ' [options]' : ''}\n\`\`\``
        ]),
    ...(help.positionals.length + help.options.length > 0 ? [optionTable(help)] : []),
    ...(help.epilogues.length > 0 ? [help.epilogues.map(sentence).join('\n\n')] : []),
    ...(help.examples.length > 0 ? ['Examples:', help.examples.map(exampleOf).join('\n')] : []),
    ...inner.flat()
  ]
}

function optionTable({ positionals, options, hidden }: Declarations): string {
  const shown = options.filter(([name, { hidden: isHidden }]) => !isHidden && !hidden.includes(name))
  return rowsOf(
    ['argument or option', 'meaning'],
    [
      ...positionals.map(([name, { describe = '' }]) => [`\`${name}\``, sentence(describe)]),
      ...shown.map(([name, option]) => [
        flagsOf([name, option])
          .map(flag => `\`${flag}\``)
          .join(', '),
        meaningOf(option)
      ])
    ]
  )
}

function meaningOf({ describe = '', choices, default: initial, demandOption }: Options): string {
  const notes = [
    ...(choices === undefined ? [] : [`one of ${choices.map(choice => `\`${choice}\``).join(', ')}`]),
    ...(demandOption ? ['required'] : []),
    ...(initial === undefined || initial === false || `${initial}` === '' ? [] : [`default: \`${initial}\``])
  ]
  return `${sentence(describe)}${notes.length === 0 ? '' : ` (${notes.join('; ')})`}`
}

/** A sentence of the help in Markdown, where `<` begins a tag. */
function sentence(text: string): string {
  return text.replaceAll('<', '\\<').replace(/\[(default: .*)\]$/, '($1)')
}

function exampleOf([call, does]: readonly [string, string]): string {
  return `- \`${call.replaceAll('$0', 'flotilla')}\`: ${does}`
}
