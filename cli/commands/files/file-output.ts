/** What `ls` and `get` do with files, from a cluster or from a backup. */
import type { Entry, FileTree } from '../../../src/files/file-tree.ts'
import { type ListedFile, listedFileJson } from '../../../src/files/listed-file.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Cid } from '../../../src/types.ts'
import { Failed, incompleteExitCode, noteLine, printEach, printJson, printLine, sizeOrDash, visible } from '../../output.ts'

export const outputDirOption = {
  type: 'string',
  alias: 'o',
  path: 'folder',
  nargs: 1,
  describe: 'Folder that gets the file, or the entries of the folder'
} as const

export const overwriteNote =
  'Nothing is overwritten. A file that is damaged, or exists with other content, is named and left out, and the exit code is 3.'

interface ListFormat {
  readonly json: boolean
  readonly long: boolean
  /** A pin that is one file has no name but that of the pin. */
  readonly rootName?: { readonly root: Cid; readonly name: string } | undefined
}

interface WriteOptions {
  /** Without it, the entry itself is written into the current folder. */
  readonly output: string | undefined
  readonly json: boolean
  readonly onProgress: (text: string) => void
}

const progressMs = 200

/** @throws Failed at the end if an entry is unreadable */
export async function printFiles(files: AsyncIterable<ListedFile>, { json, long, rootName }: ListFormat): Promise<void> {
  let isWhole = true
  await printEach(files, file => {
    const { cid, type, size, target, reason } = file
    isWhole &&= type !== 'unreadable'
    const path = rootName?.root === file.path ? rootName.name : file.path
    if (json) return JSON.stringify(listedFileJson.write({ ...file, path }))
    const ending = { file: '', folder: '/', symlink: ` -> ${target}`, unreadable: `  UNREADABLE: ${reason}` }[type]
    return visible(`${long ? `${cid}  ` : ''}${sizeOrDash(size).padStart(8)}  ${path}${ending}`)
  })
  if (!isWhole) throw new Failed(undefined, { exitCode: incompleteExitCode })
}

/** @throws Failed at the end if a file was left out */
export async function writeFiles(tree: FileTree, entry: Entry, { output, json, onProgress }: WriteOptions): Promise<void> {
  const { Extraction } = await import('../../extraction.ts')
  const total =
    entry.type === 'file' ? sizeOrDash(entry.size) : `about ${sizeOrDash(entry.links.reduce((sum, { bytes = 0 }) => sum + bytes, 0))}`
  let dueMs = 0
  const extraction = new Extraction(tree, {
    onProgress({ written, unchanged, bytes }) {
      if (performance.now() < dueMs) return
      dueMs = performance.now() + progressMs
      onProgress(`${counted(written + unchanged, 'file')}, ${sizeOrDash(bytes)} of ${total}`)
    },
    onFailed(failure) {
      if (json) printJson({ type: 'failure', ...failure })
      else noteLine(`not written: ${failure.path} (${failure.cid}): ${failure.reason}`)
    }
  })
  const counts = await extraction.run(entry, output)
  const { written, unchanged, failed, bytes } = counts
  const others = `${unchanged > 0 ? ` Already there: ${unchanged}.` : ''}${failed > 0 ? ` NOT written: ${failed}.` : ''}`
  if (json) printJson({ type: 'summary', ...counts })
  else printLine(`Verified ${sizeOrDash(bytes)}, and wrote ${counted(written, 'file')} to ${output ?? `./${entry.name}`}.${others}`)
  if (failed > 0) throw new Failed(undefined, { exitCode: incompleteExitCode })
}
