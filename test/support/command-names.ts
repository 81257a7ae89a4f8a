import type { Command } from '../../cli/command.ts'
import { commandNamesOf, declarationsOf } from '../../cli/declarations.ts'

/** The commands that do something by themselves, such as `health` and `pin add`, but not `pin`. A command comes before its subcommands. */
export async function commandsBelow(parent: Pick<Command, 'builder'>): Promise<readonly string[]> {
  const found: string[] = []
  for (const command of (await declarationsOf(parent)).commands) {
    const [name = ''] = commandNamesOf(command)
    if (!(await declarationsOf(command)).isGroup) found.push(name)
    for (const below of await commandsBelow(command)) found.push(`${name} ${below}`)
  }
  return found
}
