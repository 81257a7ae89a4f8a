/**
 * Lays out the help of a command from its declarations. The layout of yargs puts inherited options first, and breaks examples into lines that
 * cannot be pasted.
 */
import { withWaitValue } from './arguments.ts'
import type { Command } from './command.ts'
import { builtInOptions, commandNamesOf, type Declarations, declarationsOf, flagsOf, type Parameter } from './declarations.ts'

export interface Program extends Pick<Command, 'builder'> {
  readonly summary: string
  /** The top-level commands by task. */
  readonly groups: Readonly<Record<string, readonly Command[]>>
  readonly notes: string
}

type Row = readonly [term: string, meaning: string]
type Lines = readonly string[]

/** Meanings that would have fewer columns beside their terms go below them. */
const meaningColumnsMin = 42
const belowIndent = ' '.repeat(6)

/** @param path the names or aliases that lead to a command; empty for the program itself */
export async function helpOf(program: Program, path: readonly string[], columns: number): Promise<Lines> {
  const blocks = path.length === 0 ? await programBlocks(program, columns) : await commandBlocks(program, path, columns)
  return blocks.flatMap(block => (block.length === 0 ? [] : ['', ...block])).slice(1)
}

/** `flotilla pin add <targets..> [options]` @param above the names of the commands above it */
export function usageLineOf(above: readonly string[], { command = [] }: Command, { options, isGroup }: Declarations): string {
  const rest = isGroup ? ['<command>'] : options.some(([, { hidden }]) => !hidden) ? ['[options]'] : []
  return ['flotilla', ...above, [command].flat()[0], ...rest].join(' ')
}

/** The description of an option, followed by its choices and its default. @param quote marks a value */
export function meaningOf(
  { describe = '', choices = [], default: initial, demandOption }: Parameter,
  quote = (text: string) => text
): string {
  const isExplained = choices.every(choice => describe.split(/\W+/).includes(String(choice)))
  const notes = [
    ...(isExplained ? [] : [`one of ${choices.map(choice => quote(String(choice))).join(', ')}`]),
    ...(demandOption ? ['required'] : []),
    ...(typeof initial === 'boolean' || String(initial ?? '') === '' ? [] : [`default: ${quote(String(initial))}`])
  ]
  return notes.length === 0 ? describe : `${describe} [${notes.join('; ')}]`
}

async function programBlocks(program: Program, columns: number): Promise<readonly Lines[]> {
  const { summary, groups, notes } = program
  const { options, commands } = await declarationsOf(program)
  const nameColumns = Math.max(...commands.flatMap(commandNamesOf).map(name => name.length))
  const rowOf = (command: Command): Row => [(commandNamesOf(command)[0] ?? '').padEnd(nameColumns), command.describe || '']
  return [
    wrapped(`${summary}\nUsage: flotilla <command> [options] (each command has its own --help)`, columns),
    ...Object.entries(groups).map(([task, members]) => list(task, members.map(rowOf), columns)),
    [...list('Options', [...options, ...builtInOptions].map(optionRow), columns), ...wrapped(notes, columns)]
  ]
}

async function commandBlocks(program: Program, path: readonly string[], columns: number): Promise<readonly Lines[]> {
  let own = await declarationsOf(program)
  let common = own.options
  let heading: readonly string[] = []
  const names: string[] = []
  for (const word of path) {
    const command = own.commands.find(one => commandNamesOf(one).includes(word))
    if (command === undefined) break
    own = await declarationsOf(command)
    common = common.filter(([name]) => !own.hidden.includes(name))
    heading = [usageLineOf(names, command, own), command.describe ? `${command.describe}.` : '']
    names.push(commandNamesOf(command)[0] ?? word)
  }
  const commandRows = own.commands
    .filter(({ describe }) => describe)
    .map((one): Row => [[...names, commandNamesOf(one).join(', ')].join(' '), one.describe || ''])
  const argumentRows = own.positionals.map(([name, { describe = '' }]): Row => [name, describe])
  return [
    ...heading.map(text => wrapped(text, columns)),
    list('Arguments', argumentRows, columns),
    list('Options', own.options.filter(([, { hidden }]) => !hidden).map(optionRow), columns),
    exampleLines(own, columns),
    list('Commands', commandRows, columns),
    ...own.epilogues.map(text => wrapped(text, columns)),
    list('Common options', common.map(optionRow), columns)
  ]
}

function optionRow([name, option]: readonly [string, Parameter]): Row {
  return [`${flagsOf([name, option]).join(', ')}${placeholderOf(`--${name}`, option)}`, meaningOf(option)]
}

function placeholderOf(flag: string, { type, path }: Parameter): string {
  if (type === 'boolean') return ''
  const isValueOptional = withWaitValue(flag) !== flag
  return isValueOptional ? '[=<value>]' : ` <${path ?? (type === 'number' ? 'n' : 'value')}>`
}

/** A call stays on one line however long it is, so that it can be pasted. */
function exampleLines({ examples }: Declarations, columns: number): Lines {
  const lines = examples.flatMap(([call, effect]) => [`  ${call.replaceAll('$0', 'flotilla')}`, ...wrapped(effect, columns, belowIndent)])
  return lines.length === 0 ? [] : ['Examples:', ...lines]
}

function list(title: string, rows: readonly Row[], columns: number): Lines {
  if (rows.length === 0) return []
  const termColumns = Math.max(...rows.map(([term]) => `  ${term}  `.length))
  const isBeside = columns - termColumns >= meaningColumnsMin
  const lines = rows.flatMap(([term, meaning]) => {
    if (!isBeside) return [`  ${term.trimEnd()}`, ...wrapped(meaning, columns, belowIndent)]
    const [first = '', ...rest] = wrapped(meaning, columns, ' '.repeat(termColumns))
    return [`  ${term}`.padEnd(termColumns) + first.trimStart(), ...rest]
  })
  return [`${title}:`, ...lines]
}

/** Breaks only at spaces, so a long address stays whole. */
function wrapped(text: string, columns: number, indent = ''): Lines {
  const line = new RegExp(`\\S.{0,${Math.max(0, columns - indent.length - 1)}}(?= |$)|\\S+`, 'gm')
  return (text.match(line) ?? []).map(words => indent + words)
}
