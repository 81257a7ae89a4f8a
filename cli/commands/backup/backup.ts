/** `flotilla backup`, and `backup ls`. The code of the repository is loaded only by a command that needs it. */

import { invalid } from '../../../src/errors.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Snapshot } from '../../backup/repository/catalog.ts'
import { command, group } from '../../command.ts'
import { formatUtc, noteLine, printJson, printLines, sizeOrDash, tableOf } from '../../output.ts'
import { checkCommand } from './check.ts'
import { createCommand } from './create.ts'
import { eraseCommand } from './erase.ts'
import { expectCommand } from './expect.ts'
import { getCommand, listFiles } from './files.ts'
import { diffCommand, listPins, prefixOption } from './pins.ts'
import { pruneCommand } from './prune.ts'
import { describeWaived, omissions, openRepository, snapshotJson, unconfirmedWarning, withTarget } from './repository.ts'
import { restoreCommand } from './restore.ts'

const listCommand = command({
  command: ['ls <target> [what]', 'list <target> [what]'],
  describe: 'List the snapshots of a backup, the pins of a snapshot, or the files below a CID',
  builder: parser =>
    withTarget(parser)
      .hide('host')
      .positional('what', {
        type: 'string',
        describe: 'For pins: the id of a snapshot, latest, or a time. For files: a CID or a name, and optionally a path in it'
      })
      .option('prefix', prefixOption)
      .option('recursive', { type: 'boolean', alias: 'r', default: false, describe: 'Also list the files in subfolders' })
      .epilogue(
        'STATE is "complete" if everything was saved and no damage is known; "incomplete" if create could not save everything, or had no majority; "damaged" if ' +
          'saved pins lack blocks; "unverified" if something was lost since the last check; "unreadable" if its own files are damaged.'
      ),
  async handler({ what, ...options }) {
    // Ids and times begin with a digit, and CIDs with a letter.
    const isSnapshot = what !== undefined && /^(\d|latest$)/.test(what)
    if (options.prefix !== undefined && !isSnapshot) throw invalid('--prefix selects pins: name a snapshot, or "latest"')
    if (options.recursive && (isSnapshot || what === undefined)) throw invalid('--recursive lists files: name a pin')
    if (what === undefined) await listSnapshots(options)
    else if (isSnapshot) await listPins(what, options)
    else await listFiles({ ...options, path: what })
  }
})

export const backupCommand = group('backup', [
  createCommand,
  restoreCommand,
  listCommand,
  diffCommand,
  getCommand,
  checkCommand,
  pruneCommand,
  eraseCommand,
  expectCommand
])

async function listSnapshots({ target, json }: { readonly target: string; readonly json: boolean }): Promise<void> {
  await using session = await openRepository(target, 'list')
  const { snapshots } = session.repository
  if (json) return void snapshots.map(snapshotJson).forEach(printJson)
  if (snapshots.length === 0) return noteLine('The backup has no snapshot yet.')
  const hasPrefixes = snapshots.some(({ prefix }) => prefix !== '')
  // Clusters with the same id differ in their origin.
  const clusterOf = ({ origins: [origin], cluster }: Snapshot) => (origin ?? cluster).slice(-8)
  const hasClusters = new Set(snapshots.map(clusterOf)).size > 1
  const rowOf = (snapshot: Snapshot) => [
    snapshot.id,
    formatUtc(snapshot.time),
    snapshot.pins,
    sizeOrDash(snapshot.written.bytes),
    ...(hasClusters ? [clusterOf(snapshot)] : []),
    ...(hasPrefixes ? [snapshot.prefix || '-'] : []),
    `${describeState(snapshot)}${describeLimits(snapshot)}`
  ]
  const head = ['SNAPSHOT', 'TIME', 'PINS', 'NEW DATA', ...(hasClusters ? ['CLUSTER'] : []), ...(hasPrefixes ? ['PREFIX'] : []), 'STATE']
  printLines(tableOf(head, snapshots.map(rowOf)))
  if (snapshots.some(({ state }) => state !== 'complete' && state !== 'incomplete'))
    noteLine('flotilla backup check names what is damaged, and the next flotilla backup create repairs what the cluster still has.')
}

function describeLimits({ erasedPins, isUnconfirmed }: Snapshot): string {
  const erased = erasedPins > 0 ? `, except for erased content in ${counted(erasedPins, 'pin')}` : ''
  return isUnconfirmed ? `${erased}; ${unconfirmedWarning}` : erased
}

function describeState(snapshot: Snapshot): string {
  const { state, verdict, missingPins, neverHadPins, lacks } = snapshot
  if (state === 'damaged') return `damaged: ${counted(Number(verdict), 'pin')}`
  if (state === 'complete')
    return `complete${describeWaived(snapshot)}${neverHadPins > 0 ? `; ${counted(neverHadPins, 'pin')} never arrived` : ''}`
  const missing = [...(missingPins > 0 ? [counted(missingPins, 'pin')] : []), ...(lacks ? [`without ${omissions[lacks]}`] : [])]
  return state === 'incomplete' && missing.length > 0 ? `incomplete: ${missing.join(', ')}` : state
}
