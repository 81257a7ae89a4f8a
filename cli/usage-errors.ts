/** Rewrites the errors of yargs, which exist only as English text, as one line that says how to correct the call. */

import { invalid } from '../src/errors.ts'
import { withoutLogin } from '../src/secret.ts'
import { optionsIn, unescapeText } from './arguments.ts'
import { flagOf } from './declarations.ts'

export interface FailedCall {
  readonly args: readonly string[]
  /** The commands that yargs has recognized, such as `pin` and `add`. */
  readonly commands?: readonly string[]
  /** The same with their arguments, such as `pin` and `add <targets..>`. */
  readonly fullCommands?: readonly string[]
}

export function usageError(message: string, call: FailedCall): Error {
  const line = unescapeText(message).replace(/\s*\n\s*/g, ' ')
  return invalid(withoutLogins(sentenceOf(line, call), call.args))
}

function sentenceOf(message: string, { args, commands = [], fullCommands = [] }: FailedCall): string {
  const seeHelp = ['see flotilla', ...commands, '--help'].join(' ')
  const usage = fullCommands.at(-1) ?? ''
  const spelled = (name: string) => (usage.split(/\W+/).includes(name, 1) ? `<${name}>` : flagOf(name))
  const unknownWords = (words: string) =>
    commands.length === 0
      ? `unknown command: ${words.split(', ')[0]}: ${seeHelp}`
      : `${words.replaceAll(', ', ' ')}: neither a command nor an argument here, ${seeHelp}`
  const rewrites: readonly (readonly [RegExp, (...parts: string[]) => string])[] = [
    [/^Not enough non-option arguments: got (\d+)/, count => `${usage.split(' ')[Number(count) + 1]} is missing: ${seeHelp}`],
    [/^Missing required arguments?: ([\w-]+)/, name => `${flagOf(name)} is required: ${seeHelp}`],
    [/^Not enough arguments following: (.*)/, name => `${flagOf(name)} needs a value`],
    [/^Unknown commands?: (.*)/, unknownWords],
    [/^Did you mean (.*)/, question => `unknown command: did you mean ${question}`],
    [/^Unknown arguments?: ([^,]*)/, name => `unknown option ${typedFlag(name, args)}: ${seeHelp}`],
    [
      /^Arguments (\S+) and (\S+) are mutually/,
      (one, other) => `${spelled(one)} and ${spelled(other)} exclude each other: give one of them`
    ],
    [
      /^Invalid values: Argument: (\S+), Given: (.*?), Choices: (.*?)(?: Argument:|$)/,
      (name, given, choices) => `${spelled(name)} takes one of ${choices}, not ${given}`
    ]
  ]
  for (const [pattern, rewrite] of rewrites) {
    const match = pattern.exec(message)
    if (match !== null) return rewrite(...match.slice(1))
  }
  return `${message.charAt(0).toLowerCase()}${message.slice(1)}`
}

/** yargs reports `--no-status` as `status`. The value is left out, because it may be a secret. */
function typedFlag(name: string, args: readonly string[]): string {
  const typed = optionsIn(args).map(arg => arg.replace(/=.*/s, ''))
  return typed.find(flag => flag === `--${name}` || flag === `--no-${name}`) ?? flagOf(name)
}

/** yargs echoes unknown arguments, and one of them may be a URL with a password. */
function withoutLogins(message: string, args: readonly string[]): string {
  const values = args.map(arg => arg.replace(/^--[\w-]+=/, '')).filter(value => withoutLogin(value) !== value)
  return values
    .flatMap(value => [value, value.toLowerCase()])
    .reduce((text, value) => text.replaceAll(value, () => withoutLogin(value)), message)
}
