/**
 * Carries `-` and the words after `--` through yargs, which takes some of them for options and drops others. They get a mark in front, which
 * no argument of a process can contain, and lose it before a command sees them.
 */
import type { Argv } from 'yargs'

const mark = '\0'
/** Stands for `--`, because it ends an option with several values, as `--` does. */
export const endOfOptions = 'end-of-options'

/** @param words the arguments after the name of the program */
export function marked(words: readonly string[]): readonly string[] {
  const options = optionsIn(words)
  const rest = words.slice(options.length + 1)
  return [
    ...options.map(word => (word === '-' ? `${mark}-` : word)),
    ...(options.length < words.length ? [`--${endOfOptions}`, ...rest.map(word => (word.startsWith('-') ? `${mark}${word}` : word))] : [])
  ]
}

/** Joins `--space 200 GB`, as sizes are printed, which the shell has split into two words. */
export function withWholeSizes(words: readonly string[]): readonly string[] {
  const joined: string[] = []
  const options = optionsIn(words)
  for (const word of options) {
    const followsNumber = /(^| )--(space|max-bytes)[ =][\d.]+$/.test(joined.slice(-2).join(' '))
    joined.push(followsNumber && /^([kmgtp]i?b?|b)$/i.test(word) ? `${joined.pop()}${word}` : word)
  }
  return [...joined, ...words.slice(options.length)]
}

/** The words before `--`. */
export function optionsIn(words: readonly string[]): readonly string[] {
  const end = words.indexOf('--')
  return end === -1 ? words : words.slice(0, end)
}

/** Removes the marks from a text of yargs. */
export function unmarked(text: string): string {
  return text.replaceAll(mark, '')
}

/** Removes the marks from the values that yargs has found. */
export function unmarkedValues(given: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  const one = (value: unknown) => (typeof value === 'string' ? unmarked(value) : value)
  return Object.fromEntries(Object.entries(given).map(([name, value]) => [name, Array.isArray(value) ? value.map(one) : one(value)]))
}

/** For a command that takes a word of its own beside its commands: yargs would take the word for a misspelt command. */
export function withOwnWord<T>(parser: Argv<T>): Argv<T> {
  // Its types do not know the parameter.
  ;(parser as unknown as { recommendCommands(isOn: boolean): unknown }).recommendCommands(false)
  return parser
}
