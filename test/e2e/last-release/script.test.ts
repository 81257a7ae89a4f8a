/** The script leaves out no command. These tests start no process. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { allCommands } from '../../../cli/main.ts'
import { nameCommands, table } from '../../../proxy/kubo/commands/table.ts'
import { commandsBelow } from '../../support/command-names.ts'
import { script } from './script.ts'
import { type Step, wordsOf } from './steps.ts'

const steps = script.flatMap(chapter => chapter.steps.flat())

test('every flotilla command has a step that succeeds, and one that fails', async () => {
  // The last release has no such command to compare it with.
  const commands = (await commandsBelow(allCommands)).filter(name => name !== 'migrate')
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
