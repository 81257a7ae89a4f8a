/** `flotilla backup ls` for the pins of a snapshot, and `flotilla backup diff`. */
import type { Json } from '../../../src/api/json/fields.ts'
import { refused } from '../../../src/errors.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Snapshot } from '../../backup/repository/catalog.ts'
import type { Difference, SavedPin } from '../../backup/saved-pins.ts'
import { command } from '../../command.ts'
import { formatUtc, noteLine, printJson, printLine } from '../../output.ts'
import { openRepository, withTarget } from './repository.ts'

export const prefixOption = {
  type: 'string',
  alias: 'name-prefix',
  nargs: 1,
  describe: 'Only pins whose names begin with this text'
} as const

interface PinsCall {
  readonly target: string
  readonly prefix?: string | undefined
  readonly json: boolean
}

export async function listPins(named: string, { target, prefix, json }: PinsCall): Promise<void> {
  const { savedPins, snapshotNamed } = await import('../../backup/saved-pins.ts')
  await using session = await openRepository(target, 'list')
  const { repository } = session
  const snapshot = snapshotNamed(repository.snapshots, named)
  let count = 0
  for await (const saved of savedPins(repository, snapshot, prefix)) {
    count++
    if (json) printJson(savedJson(saved))
    else printLine(lineOf(saved))
  }
  noteLine(`${counted(count, 'pin')} in ${described(snapshot)}.`)
  if (snapshot.verdict !== 0) noteLine(`The snapshot is ${snapshot.state}: flotilla backup check names the pins that lack blocks.`)
}

export const diffCommand = command({
  command: 'diff <target> [earlier] [later]',
  describe: 'List the pins that were added, removed or changed between two snapshots',
  builder: parser =>
    withTarget(parser)
      .hide('host')
      .positional('earlier', {
        type: 'string',
        describe: 'A snapshot by its id, or the last one up to a time [default: the one before the latest]'
      })
      .positional('later', { type: 'string', describe: 'Another snapshot [default: the latest of the same cluster and prefix]' })
      .option('prefix', prefixOption)
      .example('$0 backup diff /mnt/backup 7d', 'what has changed in a week')
      .epilogue('A line begins with + (added), - (removed) or M (changed). The exit code is 0 also if the snapshots differ.'),
  async handler({ target, prefix, json, ...named }) {
    const { differences, savedPins } = await import('../../backup/saved-pins.ts')
    await using session = await openRepository(target, 'list')
    const { repository } = session
    const [earlier, later] = await comparedSnapshots(repository.snapshots, named)
    const counts = { added: 0, removed: 0, changed: 0 }
    for await (const difference of differences(savedPins(repository, earlier, prefix), savedPins(repository, later, prefix))) {
      counts[difference.change]++
      if (json) printJson(differenceJson(difference))
      else printLine(differenceLine(difference))
    }
    noteLine(
      `From ${described(earlier)} to ${described(later)}: ${counts.added} added, ${counts.removed} removed, ${counts.changed} changed.`
    )
  }
})

async function comparedSnapshots(
  snapshots: readonly Snapshot[],
  { earlier, later }: { readonly earlier?: string | undefined; readonly later?: string | undefined }
): Promise<readonly [Snapshot, Snapshot]> {
  const [{ snapshotNamed }, { isSameCluster }] = await Promise.all([
    import('../../backup/saved-pins.ts'),
    import('../../backup/choose-snapshot.ts')
  ])
  const named = snapshotNamed(snapshots, earlier ?? 'latest')
  if (later !== undefined) return [named, snapshotNamed(snapshots, later)]
  const series = snapshots.filter(other => other.prefix === named.prefix && isSameCluster(other, named))
  const [first, last] = [earlier === undefined ? series.at(-2) : named, series.at(-1)]
  if (first === undefined || last === undefined || first === last)
    throw refused(`${named.id} is the ${series.length === 1 ? 'only' : 'latest'} snapshot of its cluster and prefix: name two snapshots`)
  return [first, last]
}

function described({ id, time, prefix }: Snapshot): string {
  return `${id} (${formatUtc(time)}${prefix === '' ? '' : `, only ${prefix}`})`
}

function lineOf(saved: SavedPin): string {
  const { cid, isDirect, missing } = saved
  return [cid, namesOf(saved), isDirect && 'direct', missing !== undefined && `NOT saved whole: ${missing}`].filter(Boolean).join('  ')
}

function namesOf({ names }: SavedPin): string {
  return names.map(name => JSON.stringify(name)).join(', ')
}

function differenceLine(difference: Difference): string {
  if (difference.change !== 'changed') return `${difference.change === 'added' ? '+' : '-'} ${lineOf(difference.saved)}`
  const { saved, before, fields } = difference
  return `M ${lineOf(saved)}  changed: ${fields.map(field => (field === 'names' ? `names (were ${namesOf(before)})` : field)).join(', ')}`
}

function savedJson({ cid, names, pin, missing }: SavedPin): Json {
  return { cid, names, mode: pin.mode, missing: missing ?? null }
}

function differenceJson(difference: Difference): Json {
  const details = difference.change === 'changed' && { fields: difference.fields, before: savedJson(difference.before) }
  return { change: difference.change, ...savedJson(difference.saved), ...details }
}
