/** `flotilla name import|export`. A key travels in a file or a pipe, and never in an argument, a message or to a terminal. */
import { createReadStream } from 'node:fs'
import { lstat } from 'node:fs/promises'
import { keyFileBytesMax } from '../../../src/api/names.ts'
import { invalid, reasonOf, refused } from '../../../src/errors.ts'
import { writeAtomically } from '../../../src/runtime/files.ts'
import { codeOf } from '../../files.ts'
import { deliver, noteLine, printJson, printLine, shellWord } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { isStdout } from '../../state/export-target.ts'
import { labelOf, nameArgument, settingsOf, wholeNumber, withNameFlags } from './settings.ts'
import { printSummary } from './summary.ts'

const daySeconds = 86_400
/** The errors of the system name the path. */
const reasons = {
  ENOENT: 'there is no such file or folder',
  EACCES: 'this user may not',
  EISDIR: 'it is a folder',
  ENAMETOOLONG: 'there is no such file'
}

export const importCommand = peerCommand({
  command: 'import <name> <file>',
  describe: 'Move an existing IPNS name into the cluster',
  builder: parser =>
    withNameFlags(
      parser
        .positional('name', nameArgument)
        .positional('file', {
          type: 'string',
          path: 'file',
          demandOption: true,
          describe: 'A key file from "ipfs key export"; - reads it from stdin'
        })
        .option('sequence', { type: 'number', describe: 'The last sequence number that the key has signed [default: it is looked up]' })
    )
      .example('$0 name import books books.key', 'after "ipfs key export books" on the old machine')
      .epilogue(
        'The name has no version until the next deploy or "name set". Remove the key from the old Kubo, or it may publish over your records.'
      ),
  async handler(options, client) {
    const label = labelOf(options.name)
    const settings = { ...settingsOf(options), sequence: wholeNumber('--sequence', options.sequence) }
    const key = await readKey(options.file)
    if (process.stderr.isTTY) noteLine('looking for the last record of the name, for up to a minute')
    const name = await client.importName(label, key, settings)
    await printSummary(client, { name, title: `imported, at sequence number ${name.sequence}`, domains: name.domains }, options)
    if (options.sequence === undefined && Math.abs((name.sequence ?? 0) - Date.now() / 1_000) < daySeconds)
      noteLine(
        'A number this high is normal: if no record of a name is found, its numbers start at the Unix time, above those of any Kubo.'
      )
    if (name.current === null) noteLine(`It has no version yet: flotilla name set ${shellWord(name.label)} CID, or flotilla deploy`)
    noteLine('Remove the key from the old Kubo with "ipfs key rm", or that Kubo may take the name back. Keep the key file secret.')
  }
})

export const exportCommand = peerCommand({
  command: 'export <name> [file]',
  describe: 'Write the private key of a name to a file, for "ipfs key import"',
  builder: parser =>
    parser
      .positional('name', nameArgument)
      .positional('file', {
        type: 'string',
        path: 'file',
        describe: 'A new file, which only you can read; - writes to a pipe [default: NAME.key]'
      })
      .epilogue('Anyone with the key can change the name. The cluster keeps publishing it until "name rm".'),
  async handler(options, client) {
    const label = labelOf(options.name)
    const { file = `${label.replace(/[^\w.-]/g, '-')}.key` } = options
    const exists = refused(`${file} exists, and may be another key: name a new file`)
    if (isStdout(file) && process.stdout.isTTY) throw invalid('a key is not printed to a terminal: name a file, or use a pipe')
    if (!isStdout(file) && (await lstat(file).catch(() => undefined))) throw exists
    const key = (await client.exportName(label)).reveal()
    if (isStdout(file)) return await deliver(key, 'the key was not exported: name a file')
    await writeAtomically(file, key, { replace: false }).catch(error => {
      throw codeOf(error) === 'EEXIST' ? exists : refused(`cannot write to ${file}: ${reasonOf(error, reasons)}`)
    })
    if (options.json) printJson({ file })
    else printLine(`${file} has the key of ${label}. Anyone who reads it can change the name.`)
  }
})

/** @throws ClusterError `invalid` */
async function readKey(file: string): Promise<Uint8Array> {
  if (file === '-' && process.stdin.isTTY) throw invalid('a key is not read from a terminal: name its file, or use a pipe')
  let key = Buffer.alloc(0)
  try {
    for await (const chunk of file === '-' ? process.stdin : createReadStream(file)) {
      key = Buffer.concat([key, chunk])
      if (key.length > keyFileBytesMax) break
    }
  } catch (error) {
    // The text may be the key itself, which is longer, and has no dot.
    const named = file.length < 40 || file.includes('.') ? ` ${file}` : ''
    throw invalid(`the key file${named} cannot be read: ${reasonOf(error, reasons)}`)
  }
  if (key.length === 0 || key.length > keyFileBytesMax)
    throw invalid(`the key file is ${key.length === 0 ? 'empty' : 'too long'}: expected the file that "ipfs key export" writes`)
  return key
}
