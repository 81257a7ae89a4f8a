/** What may come next on a command line. It reads only the declarations of the commands: no handler runs, and no peer is contacted. */
import { withWaitValue } from '../arguments.ts'
import type { Command } from '../command.ts'
import { builtInOptions, commandNamesOf, declarationsOf, flagsOf, type Parameter } from '../declarations.ts'

export interface Candidates {
  /** The shell adds the names of files or folders. */
  readonly path?: Parameter['path']
  /** After `--option=`, only the values. */
  readonly words: readonly (readonly [word: string, description: string])[]
}

/** @param line the command as it was typed, from the name of the program up to the cursor */
export async function candidatesFor(root: Pick<Command, 'builder'>, line: string): Promise<Candidates> {
  const words = wordsOf(line)
  const typed = words.pop() ?? ''
  let declared = await declarationsOf(root)
  let options = [...declared.options, ...builtInOptions]
  const optionFor = (flag: string) => options.find(option => flagsOf(option).includes(flag))?.[1]
  let position = 0
  let isAfterOptions = false
  let awaited: Parameter | undefined
  for (const word of words.slice(1).map(withWaitValue)) {
    if (awaited !== undefined) awaited = undefined
    else if (/^\d*[<>]/.test(word)) awaited = { path: 'file' }
    else if (word === '--') isAfterOptions = true
    else if (!isAfterOptions && /^-./.test(word)) awaited = [optionFor(word)].find(option => option?.type !== 'boolean')
    else {
      const command = position === 0 ? declared.commands.find(command => commandNamesOf(command).includes(word)) : undefined
      if (command === undefined) position++
      else {
        declared = await declarationsOf(command)
        const { hidden } = declared
        options = [...declared.options, ...options.filter(([name, { global }]) => global !== false && !hidden.includes(name))]
      }
    }
  }
  if (awaited !== undefined) return valuesOf(awaited, typed)
  if (!isAfterOptions && typed.startsWith('-')) {
    const [, flag, value = ''] = /^([^=]+)=(.*)$/s.exec(typed) ?? []
    return flag === undefined ? { words: matching(options.flatMap(flagWords), typed) } : valuesOf(optionFor(flag), value)
  }
  const last = declared.positionals.at(-1)?.[1]
  const values = valuesOf(declared.positionals[position]?.[1] ?? (last?.array ? last : undefined), typed)
  const commands =
    position === 0
      ? declared.commands
          .filter(({ describe }) => describe)
          .map(command => [commandNamesOf(command)[0] ?? '', command.describe || ''] as const)
      : []
  return { ...values, words: [...matching(commands, typed), ...values.words] }
}

/** Splits at blanks outside of quotes, and around redirections. The last word is the one at the cursor, and may be empty. */
function wordsOf(line: string): string[] {
  const found = [...line.matchAll(/\d*[<>]+|(?:[^\s'"\\<>]|\\.?|'[^']*'?|"(?:[^"\\]|\\.?)*"?)+/gs)]
  const last = found.at(-1)
  const isInWord = last !== undefined && last.index + last[0].length === line.length && !/^\d*[<>]/.test(last[0])
  return [...found.map(([word]) => word), ...(isInWord ? [] : [''])]
}

/** Aliases are left out, so that a unique beginning is completed at once. */
function flagWords([name, { hidden, describe = '', default: initial }]: readonly [string, Parameter]): Candidates['words'] {
  return hidden ? [] : [[initial === true ? `--no-${name}` : `--${name}`, describe]]
}

function valuesOf({ choices = [], path }: Parameter = {}, typed: string): Candidates {
  const all = choices.map(choice => [String(choice), ''] as const)
  return { path, words: matching(all, typed) }
}

function matching(words: Candidates['words'], typed: string): Candidates['words'] {
  return words.filter(([word]) => word.startsWith(typed))
}
