/** `flotilla get`: writes the files of a pin, from whichever members have them. */
import { invalid, refused } from '../../../src/errors.ts'
import { inHome } from '../../config/environment.ts'
import { deliver, Progress } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { namedContent, nameFormats } from '../../pin-names.ts'
import { onStopSignal } from '../../stop-signals.ts'
import { outputDirOption, overwriteNote, writeFiles } from './file-output.ts'

/** A log has no progress line, and gets an ordinary line this often. */
const loggedProgressMs = 30_000

export const getCommand = peerCommand({
  builder: parser =>
    parser
      .positional('pin', { type: 'string', demandOption: true, describe: `A name or a CID, and optionally a path in it. ${nameFormats}` })
      .option('output-dir', { ...outputDirOption, describe: `${outputDirOption.describe}; - writes a file to stdout` })
      .example('$0 get letters', 'writes the newest version to ./letters')
      .example('$0 get letters@1/1921/may.pdf', 'writes one file of the oldest version to ./may.pdf')
      .example('$0 get letters@1 -o old', 'writes the entries of that version into ./old')
      .epilogue(`Every block is checked against its CID, and a file gets its name only when it is whole. ${overwriteNote}`),
  async handler({ pin, outputDir, json }, client) {
    if (outputDir === '') throw invalid('--output-dir is empty: leave it out to write into the current folder')
    if (outputDir === '-' && json) throw invalid('give either -o - or --json, not both')
    const { root, segments, name } = await namedContent(client, pin)
    const [{ FileTree, resolveEntry, withPinName }, { clusterSource }] = await Promise.all([
      import('../../../src/files/file-tree.ts'),
      import('../../../src/files/cluster-source.ts')
    ])
    const stop = new AbortController()
    using _signals = onStopSignal(() => stop.abort(refused('interrupted: run it again to get the rest')))
    const source = clusterSource(client, root)
    const tree = new FileTree(source, { ahead: 'content', signal: stop.signal })
    const link = await resolveEntry(source, root, segments, stop)
    const entry = await tree.open(withPinName(link, { segments, name }))
    if (outputDir === '-') {
      if (entry.type !== 'file') throw refused(`"${pin}" is a ${entry.type}, and only a file can be written to stdout`)
      for await (const bytes of tree.content(entry)) await deliver(bytes, 'the file is incomplete: check the program that reads it')
      return
    }
    using line = new Progress({ logMs: loggedProgressMs })
    await writeFiles(tree, entry, { output: outputDir && inHome(outputDir), json, onProgress: text => line.show(text) })
  }
})
