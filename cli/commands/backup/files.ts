/** `flotilla backup ls` for the files below a CID, and `flotilla backup get`. */
import { lstat } from 'node:fs/promises'
import { invalid, refused } from '../../../src/errors.ts'
import { writeAtomically } from '../../../src/runtime/files.ts'
import { counted } from '../../../src/text/counted.ts'
import { parsePath } from '../../../src/text/ipfs-path.ts'
import { typedTarget } from '../../../src/text/typed-cid.ts'
import type { Cid, IpfsPath } from '../../../src/types.ts'
import type { ReaderOptions } from '../../backup/files/block-reader.ts'
import type { Entry, FileTree, Link, UnreadableEntry } from '../../backup/files/file-tree.ts'
import type { StoredBlocks } from '../../backup/repository/stored-blocks.ts'
import { command } from '../../command.ts'
import { inHome } from '../../config/environment.ts'
import { deliver, Failed, incompleteExitCode, noteLine, printJson, printLine, sizeOrDash } from '../../output.ts'
import { isStdout } from '../../state/export-target.ts'
import { openRepository, type Session, withTarget } from './repository.ts'

interface FilesCall {
  readonly target: string
  readonly path: Cid | IpfsPath
  readonly json: boolean
}

export const getCommand = command({
  command: 'get <target> <content>',
  describe: 'Write verified files or a CAR from a backup, without a cluster',
  builder: parser =>
    withTarget(parser)
      .hide('host')
      .positional('content', { type: 'string', demandOption: true, describe: 'A CID in any snapshot, or CID/path' })
      .option('output-dir', {
        type: 'string',
        alias: 'o',
        path: 'folder',
        nargs: 1,
        describe: 'Folder that gets the file, or the entries of the folder'
      })
      .option('car', { type: 'string', path: 'file', nargs: 1, describe: 'Write the blocks to this new file instead; - is stdout' })
      .example('$0 backup get /mnt/backup CID/1921/may.pdf -o letters', 'writes letters/may.pdf')
      .example('$0 backup get /mnt/backup CID --car - | ipfs dag import', 'pins it in any Kubo')
      .epilogue(
        'Nothing is overwritten. A file that is damaged, or exists with other content, is named and left out, and the exit code is 3.'
      ),
  async handler({ content, outputDir: output, car, target, json }) {
    const call = { target, path: typedTarget(content), json }
    if (output && output !== '-' && car === undefined) await writeFiles(inHome(output), call)
    else if (car && output === undefined) await writeCar(inHome(car), call)
    else throw invalid('give either -o FOLDER for files, or --car FILE')
  }
})

export async function listFiles({ recursive, ...call }: FilesCall & { readonly recursive: boolean }): Promise<void> {
  const { shownCid } = await import('../../backup/files/file-tree.ts')
  await using opened = await openPath(call, 'entries')
  const { tree, link } = opened
  let isWhole = true
  const list = async (entries: AsyncIterable<Entry | UnreadableEntry> | readonly Entry[], folder: string): Promise<void> => {
    for await (const entry of entries) {
      const path = `${folder}${entry.name}`
      isWhole &&= entry.type !== 'unreadable'
      printEntry({ ...entry, cid: shownCid(entry) }, path, call)
      if (recursive && entry.type === 'folder') await list(tree.entries(entry), `${path}/`)
    }
  }
  const root = await tree.open(link)
  await list(root.type === 'folder' ? tree.entries(root) : [root], '')
  if (!isWhole) throw new Failed(undefined, { exitCode: incompleteExitCode })
}

function printEntry(entry: Entry | UnreadableEntry, path: string, { json }: FilesCall): void {
  const { cid, type } = entry
  const size = type === 'file' ? entry.size : null
  const target = type === 'symlink' ? new TextDecoder().decode(entry.data) : undefined
  const reason = type === 'unreadable' ? entry.reason : undefined
  const ending = { file: '', folder: '/', symlink: ` -> ${target}`, unreadable: `  UNREADABLE: ${reason}` }[type]
  if (json) printJson({ path, type, cid, size, target, reason })
  else printLine(`${cid}  ${sizeOrDash(size).padStart(8)}  ${path}${ending}`)
}

async function writeFiles(output: string, call: FilesCall): Promise<void> {
  const { Extraction } = await import('../../backup/files/extraction.ts')
  await using opened = await openPath(call, 'content')
  const { tree, link, repository } = opened
  const extraction = new Extraction(tree, {
    onProgress: ({ written, unchanged, bytes }) =>
      repository.options.onProgress(`${counted(written + unchanged, 'file')}, ${sizeOrDash(bytes)}`),
    onFailed(failure) {
      if (call.json) printJson({ type: 'failure', ...failure })
      else noteLine(`not written: ${failure.path} (${failure.cid}): ${failure.reason}`)
    }
  })
  const counts = await extraction.run(await tree.open(link), output)
  const { written, unchanged, failed, bytes } = counts
  const others = `${unchanged > 0 ? ` Already there: ${unchanged}.` : ''}${failed > 0 ? ` NOT written: ${failed}.` : ''}`
  if (call.json) printJson({ type: 'summary', ...counts })
  else printLine(`Verified ${sizeOrDash(bytes)}, and wrote ${counted(written, 'file')} to ${output}.${others}`)
  if (failed > 0) throw new Failed(undefined, { exitCode: incompleteExitCode })
}

async function writeCar(file: string, call: FilesCall): Promise<void> {
  if (isStdout(file) && (process.stdout.isTTY || call.json)) throw invalid('a CAR on stdout needs a pipe, and no --json: name a file')
  if (!isStdout(file) && (await lstat(file).catch(() => undefined))) throw refused(`${file} exists: name a new file`)
  const [{ carOf }, { cannotWrite, isSystemError }] = await Promise.all([
    import('../../backup/files/car-export.ts'),
    import('../../backup/files/extraction.ts')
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
  const { namespace, root, segments } = parsePath(path)
  if (namespace === 'ipns') throw invalid('a backup is read by CID, not by name: flotilla backup ls TARGET latest lists its pins')
  const { FileTree, resolveEntry } = await import('../../backup/files/file-tree.ts')
  await using stack = new AsyncDisposableStack()
  const session = stack.use(await openRepository(target, 'restore'))
  const { signal } = session.repository.options
  const blocks = stack.use(await session.repository.openBlocks())
  const link = await resolveEntry(blocks, root, segments, { signal })
  return Object.assign(stack.move(), { repository: session.repository, blocks, link, tree: new FileTree(blocks, { ahead, signal }) })
}
