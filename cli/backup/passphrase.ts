/** The passphrase of the keys in a backup: from a file, a variable or the keyboard. Never an argument, which every process list shows. */
import { readFile } from 'node:fs/promises'
import { createInterface } from 'node:readline'
import { Writable } from 'node:stream'
import { invalid, messageOf, refused, tryParse } from '../../src/errors.ts'
import { Secret } from '../../src/secret.ts'
import { contentOf, decodeText, environment, isEmptyIn, pathIn, textIn, type Variables } from '../config/environment.ts'
import { canAsk } from '../confirm.ts'
import { codeOf } from '../files.ts'

const variable = 'FLOTILLA_BACKUP_PASSPHRASE'
const fileVariable = 'FLOTILLA_BACKUP_PASSPHRASE_FILE'
const lengthMin = 12

/** For yargs. */
export const passphraseOptions = {
  'passphrase-file': {
    type: 'string',
    path: 'file',
    requiresArg: true,
    describe: `File with the passphrase of the private keys; or set ${fileVariable}, or ${variable}`
  },
  'ask-passphrase': { type: 'boolean', describe: 'Ask for the passphrase on the terminal' }
} as const

export interface PassphraseOptions {
  readonly passphraseFile?: string | undefined
  readonly askPassphrase?: boolean | undefined
}

/**
 * @param isNew keys are about to be encrypted with it: it must be long enough, and is typed twice
 * @returns `undefined` if none is given
 * @throws ClusterError `invalid`, whose message contains no secret
 */
export async function readPassphrase(
  options: PassphraseOptions,
  { isNew, variables = environment() }: { readonly isNew: boolean; readonly variables?: Variables }
): Promise<Secret<string> | undefined> {
  const text = options.askPassphrase ? await typed(isNew) : await given(options, variables)
  if (text === undefined) return undefined
  if (text.trim() === '') throw invalid('the passphrase is empty')
  if (isNew && text.length < lengthMin)
    throw invalid(`the passphrase is too short: use at least ${lengthMin} characters, such as the output of "openssl rand -hex 16"`)
  return new Secret(text)
}

async function given({ passphraseFile }: PassphraseOptions, variables: Variables): Promise<string | undefined> {
  const text = passphraseFile === undefined ? textIn(variables, variable) : undefined
  if (text !== undefined) return text
  const file = passphraseFile ?? pathIn(variables, fileVariable)
  if (file === undefined) {
    const empty = [variable, fileVariable].find(name => isEmptyIn(variables, name))
    if (empty !== undefined) throw invalid(`${empty} is set, but empty: give it a value, or unset it`)
    return undefined
  }
  const bytes = await readFile(file).catch(error => {
    // The error of the system names the path, and that may be the passphrase itself.
    const code = codeOf(error)
    throw invalid(`the file with the passphrase cannot be read: ${code === 'ENOENT' ? 'there is no such file' : code || messageOf(error)}`)
  })
  const decoded = tryParse(() => decodeText(bytes))
  if (decoded !== undefined) return contentOf(decoded)
  throw invalid('the file with the passphrase is not UTF-8 text: save it as that, or for a random one use "openssl rand -hex 16"')
}

async function typed(isNew: boolean): Promise<string> {
  if (!canAsk()) throw invalid('--ask-passphrase needs a terminal: in a script, give --passphrase-file')
  // In terminal mode, readline turns the echo off and writes it to its output.
  using lines = createInterface({ input: process.stdin, output: new Writable({ write: (_, __, done) => done() }), terminal: true })
  const answers = lines[Symbol.asyncIterator]()
  const ask = async (question: string) => {
    process.stderr.write(question)
    const { done, value } = await answers.next()
    process.stderr.write('\n')
    if (done) throw refused('nothing was changed')
    // As from a file or a variable, so that all three give the same passphrase.
    return contentOf(value)
  }
  const text = await ask('Passphrase of the private keys: ')
  if (isNew && text !== (await ask('The same again: '))) throw invalid('the two passphrases differ')
  return text
}
