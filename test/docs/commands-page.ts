/** The reference page of the commands, printed from their definitions: `docs/reference/commands.md`. */
import type { Argv, CommandModule, Options } from 'yargs'
import type { CommonOptions } from '../../cli/connection.ts'
import { withCommands } from '../../cli/main.ts'
import { rowsOf } from './table.ts'

/** What a command has declared to yargs. */
interface Help {
  readonly commands: CommandModule<CommonOptions, never>[]
  readonly positionals: (readonly [string, Options])[]
  readonly options: (readonly [string, Options])[]
  readonly hidden: string[]
  readonly examples: (readonly [string, string])[]
  readonly epilogues: string[]
}

/** Calls `define` with a stand-in for yargs, whose methods note their arguments. */
async function helpOf(define: (parser: Argv<CommonOptions>) => unknown): Promise<Help> {
  const help: Help = { commands: [], positionals: [], options: [], hidden: [], examples: [], epilogues: [] }
  const noted: Readonly<Record<string, unknown[]>> = {
    command: help.commands,
    hide: help.hidden,
    epilogue: help.epilogues
  }
  const pairs: Readonly<Record<string, unknown[]>> = { positional: help.positionals, option: help.options, example: help.examples }
  const parser: object = new Proxy(
    {},
    {
      get: (_, method) => {
        // A definition may be a promise of the parser, which must not look like a promise itself.
        if (typeof method !== 'string' || method === 'then') return undefined
        return (...given: readonly unknown[]) => {
          noted[method]?.push(...[given[0]].flat())
          pairs[method]?.push(given)
          return parser
        }
      }
    }
  )
  await define(parser as Argv<CommonOptions>)
  return help
}

export async function commandsPage(): Promise<string> {
  const main = await helpOf(parser => withCommands(parser))
  const sections = await Promise.all(main.commands.map(command => sectionsOf(command, [])))
  return `${[
    '# Commands',
    'Printed from the help of the commands; a test holds it to the code. `flotilla COMMAND --help` shows the same.',
    'Options of all commands; `--host` is for those that contact a running peer:',
    optionTable(main),
    main.epilogues.map(sentence).join('\n\n'),
    '`-` as an argument reads a list from stdin, or a file for `add`. `--` ends the options.',
    ...sections.flat()
  ].join('\n\n')}\n`
}

/** The section of a command, followed by those of its own commands. */
async function sectionsOf(
  { command, describe, builder }: CommandModule<CommonOptions, never>,
  above: readonly string[]
): Promise<readonly string[]> {
  const [usage = '', ...others] = [command ?? []].flat()
  const [name = ''] = usage.split(' ')
  const path = [...above, name]
  const help = await helpOf(parser => (typeof builder === 'function' ? builder(parser) : parser))
  const inner = await Promise.all(help.commands.map(command => sectionsOf(command, path)))
  const alias = others.map(other => `Also \`${['flotilla', ...above, other.split(' ')[0]].join(' ')}\`.`)
  const isGroup = help.commands.length > 0 && help.options.length === 0
  return [
    `${'#'.repeat(path.length + 1)} ${path.join(' ')}`,
    [`${sentence(`${describe}`)}.`, ...alias].join(' '),
    ...(isGroup ? [] : [`\`\`\`\n${['flotilla', ...above, usage].join(' ')}${help.options.length > 0 ? ' [options]' : ''}\n\`\`\``]),
    ...(help.positionals.length + help.options.length > 0 ? [optionTable(help)] : []),
    ...(help.epilogues.length > 0 ? [help.epilogues.map(sentence).join('\n\n')] : []),
    ...(help.examples.length > 0 ? ['Examples:', help.examples.map(exampleOf).join('\n')] : []),
    ...inner.flat()
  ]
}

function optionTable({ positionals, options, hidden }: Help): string {
  const shown = options.filter(([name, { hidden: isHidden }]) => !isHidden && !hidden.includes(name))
  return rowsOf(
    ['argument or option', 'meaning'],
    [
      ...positionals.map(([name, { describe = '' }]) => [`\`${name}\``, sentence(describe)]),
      ...shown.map(([name, option]) => [[name, ...[option.alias ?? []].flat()].map(flagOf).join(', '), meaningOf(option)])
    ]
  )
}

function flagOf(name: string): string {
  return `\`${name.length === 1 ? '-' : '--'}${name}\``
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
