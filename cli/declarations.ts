/** Reads what a command declares to yargs, without parsing anything or running it. */
import type { Argv, Options } from 'yargs'
import type { Command } from './command.ts'
import type { CommonOptions } from './connection.ts'

/** An option or a positional argument. With `path`, a shell completes its value with the names of files or folders. */
export type Parameter = Options & { readonly path?: 'file' | 'folder' }

export interface Declarations {
  readonly commands: Command[]
  readonly positionals: (readonly [string, Parameter])[]
  readonly options: (readonly [string, Parameter])[]
  /** Inherited options that mean nothing to this command. */
  readonly hidden: string[]
  readonly examples: (readonly [string, string])[]
  readonly epilogues: string[]
  /** The command does nothing without one of its subcommands. */
  isGroup: boolean
}

/** Options that yargs adds by itself. */
export const builtInOptions: readonly (readonly [string, Parameter])[] = [
  ['help', { type: 'boolean', describe: 'Show help' }],
  ['version', { type: 'boolean', describe: 'Show the version of this program' }]
]

/** Calls the builder with a stand-in for yargs, whose methods record their arguments. */
export async function declarationsOf({ builder }: Pick<Command, 'builder'>): Promise<Declarations> {
  const found: Declarations = { commands: [], positionals: [], options: [], hidden: [], examples: [], epilogues: [], isGroup: false }
  const recorders: Readonly<Record<string, (...given: never[]) => unknown>> = {
    command: (commands: Command | Command[]) => found.commands.push(...[commands].flat()),
    positional: (name: string, parameter: Parameter) => found.positionals.push([name, parameter]),
    option: (name: string, parameter: Parameter) => found.options.push([name, parameter]),
    options: (all: Record<string, Parameter>) => found.options.push(...Object.entries(all)),
    demandCommand: () => (found.isGroup = true),
    hide: (name: string) => found.hidden.push(name),
    example: (call: string, effect: string) => found.examples.push([call, effect]),
    epilogue: (text: string) => found.epilogues.push(text)
  }
  const method =
    (name: string) =>
    (...given: never[]) => {
      recorders[name]?.(...given)
      return parser
    }
  // An asynchronous builder resolves to the parser, which must not look like a promise itself.
  const parser: object = new Proxy({}, { get: (_, name) => (typeof name === 'string' && name !== 'then' ? method(name) : undefined) })
  if (typeof builder === 'function') await builder(parser as Argv<CommonOptions>)
  return found
}

/** The name of a command, followed by its aliases. */
export function commandNamesOf({ command = [], aliases = [] }: Pick<Command, 'command' | 'aliases'>): readonly string[] {
  return [command, aliases].flat().map(usage => usage.replace(/ .*/, ''))
}

/** `--replication-min`, followed by its aliases. */
export function flagsOf([name, { alias = [] }]: readonly [string, Parameter]): readonly string[] {
  return [name, alias].flat().map(flagOf)
}

export function flagOf(name: string): string {
  return name.length === 1 ? `-${name}` : `--${name}`
}
