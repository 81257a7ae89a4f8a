/** `flotilla backup prune`: its plan, the question, and the result. */
import { invalid } from '../../../src/errors.ts'
import { unlessAborted } from '../../../src/runtime/lifetime.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Snapshot } from '../../backup/repository/catalog.ts'
import { dropRule } from '../../backup/repository/drops.ts'
import type { PruneOptions, PrunePlan } from '../../backup/repository/prune.ts'
import { parsePolicy } from '../../backup/repository/retention.ts'
import { command } from '../../command.ts'
import { canAsk, confirm, yesOption } from '../../confirm.ts'
import { formatUtc, noteLine, printJson, printLine, printLines, sizeOrDash, tableOf } from '../../output.ts'
import { Reporter } from './reporter.ts'
import { openRepository, snapshotJson, withTarget } from './repository.ts'

export const pruneCommand = command({
  command: 'prune <target>',
  describe: 'Remove old snapshots, and the blocks that only they have used',
  builder: parser =>
    withTarget(parser)
      .option('keep', {
        type: 'string',
        array: true,
        nargs: 1,
        describe: 'A number of latest snapshots, or rules like last=3,daily=7,weekly=4,monthly=12; also hourly and yearly'
      })
      .option('remove', { type: 'string', array: true, nargs: 1, describe: 'A snapshot to remove, regardless of --keep' })
      .option('compact', {
        type: 'boolean',
        default: false,
        describe: 'Leave no unused block. Otherwise only packs that are less than half used are rewritten'
      })
      .option('dry-run', { type: 'boolean', default: false, describe: 'Show what would be removed, and change nothing' })
      .option('yes', yesOption)
      .example('$0 backup prune /mnt/backup --keep daily=7,monthly=12', 'the last snapshot of each of 7 days and 12 months')
      .epilogue(
        'Periods are in UTC, and count only if they have a snapshot. Each cluster and each prefix is counted separately. ' +
          'Snapshots that are not complete never push out complete ones. The last one before a large drop of pins stays until --remove names it.'
      ),
  async handler({ target, keep, remove = [], compact, dryRun, yes, json, host }) {
    if (keep === undefined && remove.length === 0 && !compact)
      throw invalid('what should stay? Add --keep, such as --keep 7 or --keep daily=7,monthly=12')
    const policy = keep && parsePolicy(keep)
    if (!yes && !dryRun && !canAsk()) throw invalid('this cannot be undone: add --yes to do it, or --dry-run to see what it removes')
    const reporter = new Reporter('prune', { host, target })
    const pruning = pruneAndPrint(target, { policy, remove, isCompact: compact }, { dryRun, yes, json })
    // A person who mistypes an id or answers no sees the error, and needs no alarm.
    const isUnattended = yes && !dryRun && remove.length === 0
    const plan = await (isUnattended ? pruning.catch(reporter.fail) : pruning)
    const damaged = [...plan.kept.keys()].filter(({ state }) => state === 'damaged')
    if (!dryRun) await reporter.report({ damagedSnapshots: damaged.length, heldSnapshots: heldBy(plan).length })
  }
})

async function pruneAndPrint(
  target: string,
  options: PruneOptions,
  { dryRun, yes, json }: Readonly<Record<'dryRun' | 'yes' | 'json', boolean>>
): Promise<PrunePlan> {
  await using session = await openRepository(target, dryRun ? 'list' : 'prune', options)
  const { repository } = session
  const { planPrune } = await import('../../backup/repository/prune.ts')
  await using blocks = await repository.openBlocks()
  const plan = await planPrune(repository, blocks, options)
  if (!json) printPlan(plan, repository.snapshots)
  const { removed, unused, rewritten, freedBytes } = plan
  const totals = `${counted(removed.length, 'snapshot')} and ${sizeOrDash(freedBytes)}`
  const isEmpty = removed.length + unused.length + rewritten.length === 0
  if (!dryRun) {
    if (!yes && !isEmpty) await unlessAborted(confirm(`Remove ${totals}? This cannot be undone.`), repository.options.signal)
    await plan.run()
  }
  const packs = `${counted(unused.length, 'pack')} unused, ${rewritten.length} rewritten`
  if (json) printJson(planJson(plan, dryRun))
  else
    printLine(
      isEmpty ? 'There is nothing to remove.' : dryRun ? `This would remove ${totals} (${packs}).` : `Removed ${totals} (${packs}).`
    )
  for (const { id } of heldBy(plan))
    noteLine(`The snapshot ${id} stays, because a large share of the pins went after it. If that was intended, give --remove ${id}.`)
  return plan
}

/** The snapshots that stay only because of a large drop. */
function heldBy({ kept }: PrunePlan): readonly Snapshot[] {
  return [...kept].flatMap(([snapshot, rules]) => (rules.join() === dropRule ? snapshot : []))
}

function printPlan({ kept, resumableBytes }: PrunePlan, snapshots: readonly Snapshot[]): void {
  const hasPrefixes = snapshots.some(({ prefix }) => prefix !== '')
  const rows = snapshots.map(snapshot => {
    const rules = kept.get(snapshot)
    const action = rules === undefined ? 'remove' : `keep${rules.length > 0 ? ': ' : ''}${rules.join(', ')}`
    return [snapshot.id, formatUtc(snapshot.time), snapshot.pins, ...(hasPrefixes ? [snapshot.prefix || '-'] : []), snapshot.state, action]
  })
  if (rows.length > 0) printLines(tableOf(['SNAPSHOT', 'TIME', 'PINS', ...(hasPrefixes ? ['PREFIX'] : []), 'STATE', 'PLAN'], rows))
  if (resumableBytes > 0)
    noteLine(`${sizeOrDash(resumableBytes)} of an interrupted create stay, so that the next one can resume; --compact removes them.`)
}

function planJson({ kept, removed, unused, rewritten, freedBytes, resumableBytes }: PrunePlan, isDryRun: boolean) {
  return {
    is_dry_run: isDryRun,
    kept: [...kept].map(([snapshot, rules]) => ({ ...snapshotJson(snapshot), rules })),
    removed: removed.map(snapshotJson),
    unused_packs: unused.length,
    rewritten_packs: rewritten.length,
    freed_bytes: freedBytes,
    resumable_bytes: resumableBytes
  }
}
