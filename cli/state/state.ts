/**
 * `flotilla state`: exports and imports all agreed pins in the format of ipfs-cluster, through a running peer or in the folder of a stopped
 * one.
 */

import type { Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { FlotillaClient } from '../../src/client/node-client.ts'
import { ClusterError, isFault, reworded } from '../../src/errors.ts'
import { exportBytes } from '../../src/pin-files/lines.ts'
import { counted } from '../../src/text/counted.ts'
import type { Pin, StateExport } from '../../src/types.ts'
import { command, group } from '../command.ts'
import { connect } from '../connection.ts'
import { contentsToJson, describeContents } from '../folder/folder-contents.ts'
import { openStopped, salvageStopped } from '../folder/stopped-folder.ts'
import { noteLine, Progress, printJson, printLine, printLines } from '../output.ts'
import { exportTarget, isStdout, type WriteExport } from './export-target.ts'
import { importCommand } from './import.ts'

const exportCommand = command({
  command: 'export',
  describe: 'Write all pins, one JSON document per line',
  builder: parser =>
    parser
      .option('file', {
        type: 'string',
        alias: 'f',
        path: 'file',
        nargs: 1,
        describe: 'File to write atomically; - is stdout [default: stdout]'
      })
      .option('offline', { type: 'boolean', default: false, describe: 'Read the folder of a stopped peer' })
      .option('salvage', { type: 'boolean', default: false, describe: 'As --offline, for a damaged folder: pins may be missing or wrong' })
      .option('consistency', {
        choices: ['local', 'linearizable'] as const,
        default: 'linearizable' as const,
        describe: 'local: the pins that the contacted peer knows; linearizable: all changes up to now, which needs a majority'
      })
      .example('$0 state export --file pins.ndjson', 'save the list of pins')
      .example('$0 state export --offline > pins.ndjson', 'the same, from the folder of a stopped or crashed peer')
      .epilogue(
        'An export has only the pins and their options: no content, tokens, names, published pinsets or deny rules. For those, use "flotilla backup create".'
      ),
  async handler(options) {
    const { file } = options
    const target = file === undefined || isStdout(file) ? null : await exportTarget(file)
    if (options.salvage) {
      await write({ index: 0, pins: salvageStopped() }, { ...options, target })
      return noteLine('pins may be missing or wrong: compare them with "ipfs pin ls --type=recursive" of the Kubos')
    }
    if (options.offline) {
      await using stopped = await openStopped()
      await write(await stopped.peer.transfer.export(), { ...options, target })
      const { skipped } = await stopped.peer.contents()
      if (skipped.length > 0) noteLine(`${skipped.length} entries of the log cannot be read: see flotilla state info`)
      return
    }
    await using client = connect(options)
    const exported = await client.exportState({ consistency: options.consistency }).catch(error => {
      if (options.consistency === 'local' || !(isFault(error, 'no_leader') || isFault(error, 'timeout'))) throw error
      throw reworded(error, message => `${message}. "--consistency local" exports what this peer has`)
    })
    await write(exported, { ...options, target })
    const lacking = await lackingInExport(client)
    if (lacking !== undefined) noteLine(lacking)
    if (await hasDenyRules(client)) noteLine('deny rules are not in the export: "flotilla deny ls --json" lists them')
  }
})

/** What a restore from this export would not bring back. The export is already written, so these calls may fail without an error. */
async function lackingInExport(client: FlotillaClient): Promise<string | undefined> {
  const caller = await client.caller().catch(() => undefined)
  if (caller === undefined) return undefined
  if (caller.prefix !== '')
    return `the export has only pins whose names begin with ${caller.prefix}: for a backup, use a token without a prefix`
  const lists = await Promise.all([client.tokens(), client.publications()]).catch(() => undefined)
  if (lists?.every(list => list.length === 0)) return undefined
  const what = lists
    ? `${counted(lists[0].length, 'token')} and ${counted(lists[1].length, 'published pinset')}`
    : 'tokens and published pinsets'
  return `not in the export: ${what}. "flotilla backup create" saves them`
}

/** `false` also if the caller may not know. */
async function hasDenyRules(client: FlotillaClient): Promise<boolean> {
  try {
    for await (const _ of client.denyRules()) return true
  } catch (error) {
    if (!(error instanceof ClusterError)) throw error
  }
  return false
}

async function write(
  { index, pins }: StateExport,
  { file, target, json }: { readonly file: string | undefined; readonly json: boolean; readonly target: WriteExport | null }
): Promise<void> {
  let count = 0
  const counting = async function* (): AsyncIterable<Pin> {
    using line = new Progress()
    for await (const pin of pins) {
      if (++count % 1_000 === 0) line.show(`${count} pins`)
      yield pin
    }
  }
  const bytes = exportBytes(counting())
  if (target === null) {
    await pipeline(bytes, process.stdout as Writable, { end: false })
    noteLine(`${counted(count, 'pin')} as of index ${index}`)
    return
  }
  await target(bytes)
  if (json) printJson({ file, index, pins: count })
  else printLine(`${counted(count, 'pin')} as of index ${index} written to ${file}`)
}

const infoCommand = command({
  command: 'info',
  describe: 'Show the folder of a stopped peer: log, members, number of pins, state hash',
  builder: parser => parser.hide('host'),
  async handler({ json }) {
    await using stopped = await openStopped()
    const contents = await stopped.peer.contents()
    if (json) printJson(contentsToJson(contents))
    else printLines(describeContents(contents))
  }
})

export const stateCommand = group('state', [exportCommand, importCommand, infoCommand])
