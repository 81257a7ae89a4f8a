/** The script leaves out no command. These tests start no process. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Command } from '../../../cli/command.ts'
import { commandNamesOf, declarationsOf } from '../../../cli/declarations.ts'
import { allCommands } from '../../../cli/main.ts'
import { nameCommands, table } from '../../../proxy/kubo/commands/table.ts'
import { script } from './script.ts'
import { type Step, wordsOf } from './steps.ts'

const steps = script.flatMap(chapter => chapter.steps.flat())

test('every flotilla command has a step that succeeds, and one that fails', async () => {
  const commands = await commandsBelow(allCommands)
  // A command comes before its subcommands, so the last match is the longest.
  const commandOf = ({ kind, line }: Step) =>
    kind === 'command' || kind === 'start' ? commands.findLast(name => `${wordsOf(line).join(' ')} `.startsWith(`${name} `)) : undefined

  assert.ok(commands.includes('ipfs gc pause'))
  assert.deepEqual(gapsOf(commands, commandOf), [])
})

test('every command that the IPFS proxy answers has a step that succeeds, and one that fails', () => {
  const commandOf = (step: Step) => (step.kind === 'call' && step.port === 'proxy' ? step.line.split('?')[0] : undefined)

  assert.deepEqual(gapsOf(Object.keys({ ...table, ...nameCommands }), commandOf), [])
})

function gapsOf(commands: readonly string[], commandOf: (step: Step) => string | undefined): readonly string[] {
  const stepsOf = Map.groupBy(steps, commandOf)
  return commands.flatMap(command => [
    ...(stepsOf.get(command)?.some(({ fails }) => !fails) ? [] : [`${command} has no step that succeeds`]),
    ...(stepsOf.get(command)?.some(({ fails }) => fails) ? [] : [`${command} has no step that fails`])
  ])
}

/** The commands that do something by themselves, such as `health` and `pin add`, but not `pin`. */
async function commandsBelow(parent: Pick<Command, 'builder'>): Promise<readonly string[]> {
  const found: string[] = []
  for (const command of (await declarationsOf(parent)).commands) {
    const [name = ''] = commandNamesOf(command)
    if (!(await declarationsOf(command)).isGroup) found.push(name)
    for (const below of await commandsBelow(command)) found.push(`${name} ${below}`)
  }
  return found
}
