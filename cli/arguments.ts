/**
 * Protects `-` and the arguments after `--` from yargs, which reads some of them as options and drops others. They are escaped with a NUL,
 * which no process argument can contain, and unescaped before a command sees them.
 */
import type { Argv } from 'yargs'

const mark = '\0'
/** A hidden flag that replaces `--`. Like `--`, it ends an option with several values. */
export const endOfOptions = 'end-of-options'

/** @param args the arguments after the program name */
export function marked(words: readonly string[]): readonly string[] {
  const options = optionsIn(words)
  const rest = words.slice(options.length + 1)
  return [
    ...options.map(word => (word === '-' ? `${mark}-` : word)),
    ...(options.length < words.length ? [`--${endOfOptions}`, ...rest.map(word => (word.startsWith('-') ? `${mark}${word}` : word))] : [])
  ]
}

/** Rejoins a size that the shell has split into two arguments, as in `--space 200 GB`. */
export function withWholeSizes(words: readonly string[]): readonly string[] {
  const joined: string[] = []
  const options = optionsIn(words)
  for (const word of options) {
    const followsNumber = /(^| )--(space|max-bytes)[ =][\d.]+$/.test(joined.slice(-2).join(' '))
    joined.push(followsNumber && /^([kmgtp]i?b?|b)$/i.test(word) ? `${joined.pop()}${word}` : word)
  }
  return [...joined, ...words.slice(options.length)]
}

/** The arguments before `--`. */
export function optionsIn(words: readonly string[]): readonly string[] {
  const end = words.indexOf('--')
  return end === -1 ? words : words.slice(0, end)
}

/** Unescapes a message of yargs. */
export function unmarked(text: string): string {
  return text.replaceAll(mark, '')
}

/** Unescapes the values that yargs has parsed. */
export function unmarkedValues(given: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  const one = (value: unknown) => (typeof value === 'string' ? unmarked(value) : value)
  return Object.fromEntries(Object.entries(given).map(([name, value]) => [name, Array.isArray(value) ? value.map(one) : one(value)]))
}

/** For a command with both a positional argument and subcommands: yargs would take the argument for a misspelt subcommand. */
export function withOwnWord<T>(parser: Argv<T>): Argv<T> {
  // The type declarations of yargs lack this parameter.
  ;(parser as unknown as { recommendCommands(isOn: boolean): unknown }).recommendCommands(false)
  return parser
}
