/** `flotilla backup ls` for the files below a CID, and `flotilla backup get`. */
import { lstat } from 'node:fs/promises'
import { invalid, refused } from '../../../src/errors.ts'
import type { ReaderOptions } from '../../../src/files/block-reader.ts'
import type { FileTree, Link } from '../../../src/files/file-tree.ts'
import { writeAtomically } from '../../../src/runtime/files.ts'
import { parsePath } from '../../../src/text/ipfs-path.ts'
import { typedTarget } from '../../../src/text/typed-cid.ts'
import type { StoredBlocks } from '../../backup/repository/stored-blocks.ts'
import { command } from '../../command.ts'
import { inHome } from '../../config/environment.ts'
import { deliver, printJson, printLine, sizeOrDash } from '../../output.ts'
import { isName, namedContent } from '../../pin-names.ts'
import { isStdout } from '../../state/export-target.ts'
import { outputDirOption, overwriteNote, printFiles, writeFiles } from '../files/file-output.ts'
import { openRepository, type Session, withTarget } from './repository.ts'

interface FilesCall {
  readonly target: string
  readonly path: string
  readonly json: boolean
}

export const getCommand = command({
  command: 'get <target> <content>',
  describe: 'Write verified files or a CAR from a backup, without a cluster',
  builder: parser =>
    withTarget(parser)
      .hide('host')
      .positional('content', {
        type: 'string',
        demandOption: true,
        describe: 'A CID in any snapshot or a name in the latest, and optionally a path in it'
      })
      .option('output-dir', outputDirOption)
      .option('car', { type: 'string', path: 'file', nargs: 1, describe: 'Write the blocks to this new file instead; - is stdout' })
      .example('$0 backup get /mnt/backup CID/1921/may.pdf -o letters', 'writes letters/may.pdf')
      .example('$0 backup get /mnt/backup CID --car - | ipfs dag import', 'pins it in any Kubo')
      .epilogue(overwriteNote),
  async handler({ content, outputDir: output, car, target, json }) {
    const call = { target, path: content, json }
    if (output && output !== '-' && car === undefined) await getFiles(inHome(output), call)
    else if (car && output === undefined) await writeCar(inHome(car), call)
    else throw invalid('give either -o FOLDER for files, or --car FILE')
  }
})

export async function listFiles({ recursive, ...call }: FilesCall & { readonly recursive: boolean }): Promise<void> {
  await using opened = await openPath(call, 'entries')
  await printFiles(opened.tree.list(opened.link, { recursive }), { json: call.json, long: true })
}

async function getFiles(output: string, call: FilesCall): Promise<void> {
  await using opened = await openPath(call, 'content')
  const { tree, link, repository } = opened
  await writeFiles(tree, await tree.open(link), { output, json: call.json, onProgress: repository.options.onProgress })
}

async function writeCar(file: string, call: FilesCall): Promise<void> {
  if (isStdout(file) && (process.stdout.isTTY || call.json)) throw invalid('a CAR on stdout needs a pipe, and no --json: name a file')
  if (!isStdout(file) && (await lstat(file).catch(() => undefined))) throw refused(`${file} exists: name a new file`)
  const [{ carOf }, { cannotWrite, isSystemError }] = await Promise.all([
    import('../../backup/files/car-export.ts'),
    import('../../extraction.ts')
  ])
  await using opened = await openPath(call, 'content')
  const { blocks, link, repository } = opened
  let bytes = 0
  const chunks = async function* () {
    for await (const chunk of carOf(blocks, link.cid, repository.options)) {
      bytes += chunk.length
      repository.options.onProgress(sizeOrDash(bytes))
      yield chunk
    }
  }
  if (isStdout(file)) {
    for await (const chunk of chunks()) await deliver(chunk, 'the CAR is incomplete: check the program that reads it')
    return
  }
  await writeAtomically(file, chunks()).catch(error => Promise.reject(isSystemError(error) ? cannotWrite(file, error) : error))
  if (call.json) printJson({ type: 'summary', cid: link.cid, bytes })
  else printLine(`Wrote ${link.cid} to ${file}: ${sizeOrDash(bytes)}, verified.`)
}

interface OpenPath extends Session {
  readonly blocks: StoredBlocks
  readonly tree: FileTree
  readonly link: Link
}

async function openPath({ target, path }: FilesCall, ahead: ReaderOptions['ahead']): Promise<OpenPath> {
  if (!isName(path) && parsePath(typedTarget(path)).namespace === 'ipns')
    throw invalid('a backup is read by CID, not by IPNS name: flotilla backup ls TARGET latest lists its pins')
  const [{ FileTree, resolveEntry, withPinName }, { backupSource }, { savedVersions }] = await Promise.all([
    import('../../../src/files/file-tree.ts'),
    import('../../backup/files/backup-source.ts'),
    import('../../backup/saved-pins.ts')
  ])
  await using stack = new AsyncDisposableStack()
  const session = stack.use(await openRepository(target, 'restore'))
  const { signal } = session.repository.options
  const blocks = stack.use(await session.repository.openBlocks())
  const { root, segments, name } = await namedContent(savedVersions(session.repository, path), path)
  const source = backupSource(blocks)
  const link = withPinName(await resolveEntry(source, root, segments, { signal }), { segments, name })
  return Object.assign(stack.move(), { repository: session.repository, blocks, link, tree: new FileTree(source, { ahead, signal }) })
}
