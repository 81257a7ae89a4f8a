/**
 * The only reader of environment variables, so that the same rules apply to all. It strips what shells and env files add, such as quotes and
 * line ends; `kinds.ts` parses the rest.
 */
import { homedir } from 'node:os'
import { resolve } from 'node:path'
import { cannotStart } from '../../src/errors.ts'
import { textOfFile } from '../../src/text/encoding.ts'

export type Variables = Readonly<Record<string, string | undefined>>

/** Returns the raw variables, which are passed on to other programs. Read values with {@link textIn}. */
export function environment(): Variables {
  return process.env
}

/**
 * The value of a variable, by {@link contentOf}.
 * @returns `undefined` if it is unset or blank: Docker Compose passes an unset variable as an empty one
 */
export function textIn(variables: Variables, name: string): string | undefined {
  const text = contentOf(variables[name] ?? '')
  return text.trim() === '' ? undefined : text
}

/** Whether the program was started by the entry point of the image. There, variables are the configuration, and the file only adds to them. */
export function isInContainer(variables: Variables): boolean {
  return textIn(variables, 'FLOTILLA_IN_CONTAINER') !== undefined
}

/** Whether a variable is set but blank, as after a failed command substitution. */
export function isEmptyIn(variables: Variables, name: string): boolean {
  return variables[name] !== undefined && textIn(variables, name) === undefined
}

/**
 * Decodes UTF-8, or UTF-16 with a byte-order mark, which some editors and shells of Windows write.
 * @throws Error if the encoding is another one
 */
export function decodeText(bytes: Uint8Array): string {
  try {
    return textOfFile(bytes, { fatal: true })
  } catch (error) {
    throw new Error('it is not UTF-8: an editor has saved it in another encoding, such as ANSI. Save it as UTF-8', { cause: error })
  }
}

/**
 * Strips a byte-order mark and line ends, which come from a file or from `echo`, and enclosing quotes, which `docker run --env-file` keeps.
 * Leading and trailing spaces stay, because they may belong to a password.
 */
export function contentOf(text: string): string {
  return withoutQuotes(text.replace(/^\ufeff/, '').replace(/^[\r\n]+|[\r\n]+$/g, ''))
}

/** Removes quotes around the whole text. If there are more quotes of the kind, the outer ones may belong to different parts, and stay. */
export function withoutQuotes(text: string): string {
  const [, quote = '', inner = ''] = /^(["'])(.*)\1$/s.exec(text.trim()) ?? []
  return quote === '' || inner.includes(quote) ? text : inner
}

/** The absolute path in a variable; `undefined` if there is none. @throws ClusterError `cannot_start` */
export function pathIn(variables: Variables, name: string): string | undefined {
  const text = textIn(variables, name)?.trim()
  if (text === undefined) return undefined
  const path = inHome(text)
  if (/^[~$%]/.test(path))
    throw cannotStart(`the variable ${name} begins with ${path[0]}: only a shell could complete it, write the whole path`)
  return resolve(path)
}

/** Expands a leading `~` or `$HOME`, which only a shell does by itself: env files and JSON do not. */
export function inHome(path: string): string {
  return path.replace(/^(~|\$HOME|\$\{HOME\})(?=\/|$)/, () => homedir())
}
