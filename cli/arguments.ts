/**
 * Protects `-` and the arguments after `--` from yargs, which reads some of them as options and drops others. They are escaped with a NUL,
 * which no process argument can contain, and unescaped before a command sees them.
 */
import type { Argv } from 'yargs'

const escapePrefix = '\0'
/** A hidden flag that replaces `--`. Like `--`, it ends an option with several values. */
export const endOfOptions = 'end-of-options'

/** @param args the arguments after the program name */
export function escapeArguments(args: readonly string[]): readonly string[] {
  const options = optionsIn(args)
  const rest = args.slice(options.length + 1)
  return [
    ...options.map(arg => (arg === '-' ? `${escapePrefix}-` : arg)),
    ...(options.length < args.length
      ? [`--${endOfOptions}`, ...rest.map(arg => (arg.startsWith('-') ? `${escapePrefix}${arg}` : arg))]
      : [])
  ]
}

/** Rejoins a size that the shell has split into two arguments, as in `--space 200 GB`. */
export function withWholeSizes(args: readonly string[]): readonly string[] {
  const joined: string[] = []
  const options = optionsIn(args)
  for (const arg of options) {
    const followsNumber = /(^| )--(space|max-bytes|limit-rate)[ =][\d.]+$/.test(joined.slice(-2).join(' '))
    joined.push(followsNumber && /^([kmgtp]i?b?|b)(\/s)?$/i.test(arg) ? `${joined.pop()}${arg}` : arg)
  }
  return [...joined, ...args.slice(options.length)]
}

/** The value of `--wait` is optional, and yargs would take the following CID for it. `true` also suits commands whose `--wait` is a flag. */
export function withWaitValue(arg: string): string {
  return arg === '--wait' ? '--wait=true' : arg
}

/** The arguments before `--`. */
export function optionsIn(args: readonly string[]): readonly string[] {
  const end = args.indexOf('--')
  return end === -1 ? args : args.slice(0, end)
}

/** Unescapes a message of yargs. */
export function unescapeText(text: string): string {
  return text.replaceAll(escapePrefix, '')
}

/** Unescapes the values that yargs has parsed. */
export function unescapeValues(given: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  const one = (value: unknown) => (typeof value === 'string' ? unescapeText(value) : value)
  return Object.fromEntries(Object.entries(given).map(([name, value]) => [name, Array.isArray(value) ? value.map(one) : one(value)]))
}

/** For a command with both a positional argument and subcommands: yargs would take the argument for a misspelt subcommand. */
export function withPositional<T>(parser: Argv<T>): Argv<T> {
  // The type declarations of yargs lack this parameter.
  ;(parser as unknown as { recommendCommands(isOn: boolean): unknown }).recommendCommands(false)
  return parser
}
