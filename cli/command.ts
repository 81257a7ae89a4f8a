/** Defines commands for yargs, with the types of their options inferred from the builder. */
import type { ArgumentsCamelCase, Argv, CommandModule } from 'yargs'
import type { CommonOptions } from './connection.ts'

/** The options of a command are known only inside its definition, so that different commands fit into one list. */
export type Command = CommandModule<CommonOptions, CommonOptions>

export interface Definition<Options> {
  /** Top-level commands get their name and description from `main.ts`, which lists them without loading them. */
  readonly command?: string | readonly string[]
  /** `false` leaves the command out of the help, because another one has taken its place. */
  readonly describe?: string | false
  readonly builder?: (parser: Argv<CommonOptions>) => Argv<Options>
  readonly handler: (options: ArgumentsCamelCase<Options>) => void | Promise<void>
}

export function command<Options = CommonOptions>(definition: Definition<Options>): Command {
  // yargs passes the handler what the builder has declared.
  return definition as unknown as Command
}

/** A command that only groups subcommands, such as `flotilla pin`. */
export function group(name: string, subcommands: readonly Command[]): Command {
  return command({
    builder: parser => parser.command([...subcommands]).demandCommand(1, `which command? See flotilla ${name} --help`),
    handler: () => {}
  })
}
