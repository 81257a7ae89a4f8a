/** `flotilla add`: sends files and folders to the Kubo of the answering peer, and pins them in the cluster. */

import { addedFileJson } from '../../../src/api/json/add.ts'
import { sideBySide } from '../../../src/runtime/root-window.ts'
import { counted } from '../../../src/text/counted.ts'
import { pinnedButNotCopied } from '../../../src/text/stored-upload.ts'
import type { Pin } from '../../../src/types.ts'
import { clearProgress, noteLine, Progress, printJson, printLine } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { allocationsOf, pinOptionsOf, withPinOptions } from '../pin/options.ts'
import { CopiesDisplay, waitForCopies, waitOption, warnIfNotAllocated } from '../pin/wait.ts'
import { Upload } from './upload.ts'
import { namesOf, UploadForm } from './upload-form.ts'

/** Interval of the progress display. */
const progressMs = 200
/** Waits for copies at a time. Each takes a connection. */
const waitsMax = 32

const uploadWaitOption = {
  choices: [...waitOption.choices, 'committed'] as const,
  coerce: (given: string | false) => (given === false || given === 'committed' ? 'committed' : waitOption.coerce(given)),
  describe: 'Print the number of copies, and with available or all wait for those too. --no-wait returns before a second copy exists'
}

export const addCommand = peerCommand({
  builder: parser =>
    withPinOptions(
      parser
        .positional('paths', {
          type: 'string',
          path: 'file',
          array: true,
          demandOption: true,
          describe: 'Files, folders or URLs, or - for a file on stdin; each becomes a pin with the same options'
        })
        .option('recursive', { type: 'boolean', alias: 'r', default: false, describe: 'Upload folders with everything in them' })
        .option('hidden', {
          type: 'boolean',
          alias: 'H',
          default: false,
          describe: 'Include files whose names begin with a dot'
        })
        .option('wrap-with-directory', {
          type: 'boolean',
          alias: 'w',
          default: false,
          describe: 'Put everything into one folder, which keeps the names and is the only pin'
        }),
      'Name of the pin [default: that of the file or folder]'
    )
      .option('cid-version', {
        choices: [0, 1] as const,
        describe: 'Version of the CIDs: 0 (Qm…) or 1 (bafy…) [default: as for "ipfs add"]'
      })
      .option('wait', uploadWaitOption)
      .option('quieter', { type: 'boolean', alias: 'Q', default: false, describe: 'Print only the CID of the last pin' })
      .example('$0 add -r letters', 'a folder as one pin, named letters. After a change, the same command adds a new version')
      .example('$0 add -w a.txt b.txt', 'two files in a folder')
      .epilogue(
        'It sends only what the cluster lacks, so running it again continues an interrupted upload. It succeeds once the content survives the loss of any one machine. If it fails, nothing of it is pinned; if you stop it while it waits for copies, the pins stay. Symbolic links in folders are uploaded as links.'
      ),
  async handler(options, client) {
    const wanted = pinOptionsOf(options)
    const form = await UploadForm.of(options.paths, options)
    const asked = { ...wanted, ...(await allocationsOf(client, options)) }
    const { wrapWithDirectory, cidVersion } = options
    const wait = options.wait === 'committed' ? undefined : options.wait
    const isQuiet = options.json || options.quieter
    const pinned: Pick<Pin, 'cid' | 'allocations'>[] = []
    using line = new Progress()
    using copies = new CopiesDisplay()
    const upload = new Upload(client, form, options)
    using timer = setInterval(() => line.show(upload.progress), progressMs)
    const names = (options.name === undefined ? namesOf(options.paths) : [options.name]).filter(name => name !== '')
    for await (const file of upload.send(names, {
      ...asked,
      isWrapped: wrapWithDirectory,
      cidVersion,
      usesImportSettings: true,
      isNamedAfterFiles: options.name === undefined,
      showsCopies: process.stderr.isTTY,
      ...(options.wait === 'committed' && { wait: options.wait })
    })) {
      if (file.copies !== undefined) {
        clearInterval(timer)
        copies.show(file.copies)
      }
      if (file.cid === null) continue
      clearProgress()
      if (wrapWithDirectory ? file.name === '' : !file.name.includes('/')) pinned.push({ cid: file.cid, allocations: file.allocations })
      if (options.json) printJson(addedFileJson.write(file))
      if (isQuiet) continue
      printLine(file.name === '' || file.name === file.cid ? file.cid : `${file.cid}  ${file.name}`)
    }
    clearInterval(timer)
    clearProgress()
    // After the list of files, which would scroll it out of sight.
    if (form.hiddenLeftOut > 0) noteLine(`${counted(form.hiddenLeftOut, 'hidden name')} left out: --hidden adds them`)
    if (!isQuiet && upload.knownBytes > 0) noteLine(upload.summary)
    for (const pin of pinned) warnIfNotAllocated(pin, asked)
    const waits = sideBySide({
      items: () => (wait ? pinned : []),
      run: ({ cid }, turn) =>
        waitForCopies(client, { cid }, { waitFor: wait ?? 'min', isQuiet, turn }).then(
          copies => `${cid}  pinned by ${counted(copies.pinned, 'peer')}`,
          error => Promise.reject(pinnedButNotCopied(error, cid))
        ),
      rootsMax: waitsMax
    })
    for await (const text of waits) if (!isQuiet) printLine(text)
    if (options.quieter && !options.json) printLine(pinned.at(-1)?.cid)
  }
})
