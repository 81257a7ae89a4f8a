/** `flotilla backup erase`: its plan, the question, and the result. */

import { requireDeniable } from '../../../src/deny-refusals.ts'
import { invalid } from '../../../src/errors.ts'
import { unlessAborted } from '../../../src/runtime/lifetime.ts'
import { isPath } from '../../../src/text/codec.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Cid, IpfsPath } from '../../../src/types.ts'
import type { Erased, ErasurePlan } from '../../backup/repository/erase.ts'
import { command } from '../../command.ts'
import { canAsk, confirm, yesOption } from '../../confirm.ts'
import { Failed, incompleteExitCode, noteLine, printJson, printLine, printLines, sizeOrDash, tableOf } from '../../output.ts'
import { reportedTargets } from '../deny/add.ts'
import { openRepository, withTarget } from './repository.ts'

const shownMax = 100

export const eraseCommand = command({
  command: 'erase <target> <cids..>',
  describe: 'Delete content from all snapshots, as after a takedown, and keep the snapshots',
  builder: parser =>
    withTarget(parser)
      .hide('host')
      .positional('cids', {
        type: 'string',
        array: true,
        demandOption: true,
        describe: 'CIDs of files or folders; - reads a list from stdin'
      })
      .option('dry-run', { type: 'boolean', default: false, describe: 'List the pins that contain the CIDs, and change nothing' })
      .option('yes', yesOption)
      .example('$0 deny ls --json | $0 backup erase /mnt/backup - --yes', 'everything that is denied')
      .epilogue(
        'Blocks that other files share stay. If it is interrupted, run it again. The exit code is 3 if damaged packs or old versions in a bucket may still have the blocks.'
      ),
  async handler({ target, dryRun, yes, json, ...options }) {
    await using input = await reportedTargets(options.cids)
    const cids = await Array.fromAsync(input.items, erasable)
    if (!yes && !dryRun && !canAsk(input)) throw invalid('this cannot be undone: add --yes to do it, or --dry-run to see what it erases')
    await using session = await openRepository(target, dryRun ? 'list' : 'prune', { remove: [] })
    const { repository } = session
    const { planErasure } = await import('../../backup/repository/erase.ts')
    const plan = await planErasure(repository, cids)
    const isAsked = !yes && !dryRun
    if (isAsked || !json) for (const line of describePlan(plan)) (isAsked ? noteLine : printLine)(line)
    const question = `Erase ${counted(cids.length, 'CID')}, and rewrite every pack with an unused block? This cannot be undone.`
    if (isAsked) await unlessAborted(confirm(question, input), repository.options.signal)
    const erased = dryRun ? undefined : await plan.run()
    const { freedBytes = 0, damagedPacks = [], hasOldVersions = false } = erased ?? {}
    const pins = plan.pins.map(pin => ({ ...pin }))
    if (json)
      printJson({
        is_dry_run: dryRun,
        pins,
        snapshots: plan.snapshots,
        freed_bytes: freedBytes,
        damaged_packs: damagedPacks,
        has_old_versions: hasOldVersions
      })
    else printLines(erased ? describeResult(erased) : ['Nothing was changed.'])
    if (damagedPacks.length > 0 || hasOldVersions) throw new Failed(undefined, { exitCode: incompleteExitCode })
  }
})

function erasable(target: Cid | IpfsPath): Cid {
  if (isPath(target)) throw invalid(`${target} is a path: give the CID to which it leads, as "flotilla deny ls" lists it`)
  requireDeniable(target)
  return target
}

function* describePlan({ pins, snapshots }: ErasurePlan): Iterable<string> {
  if (pins.length === 0) return yield 'No snapshot has a pin with this content.'
  yield `The content is in ${counted(pins.length, 'pin')} of ${counted(snapshots.length, 'snapshot')}:`
  const rows = pins.slice(0, shownMax).map(({ cid, remainder, name }) => [cid, remainder ?? '(nothing)', name])
  yield* tableOf(['PIN', 'REMAINDER', 'NAME'], rows)
  if (pins.length > shownMax) yield `and ${pins.length - shownMax} more: --json lists all`
  if (pins.some(({ remainder }) => remainder !== null))
    yield 'The snapshots keep each remainder, which has the other files. "flotilla backup restore --remainders" pins them.'
}

function describeResult({ freedBytes, damagedPacks, hasOldVersions }: Erased): readonly string[] {
  if (damagedPacks.length === 0 && hasOldVersions) return ['The bucket STILL HAS the content in old versions of its packs: expire them.']
  if (damagedPacks.length === 0) return [`No pack has the content now. Freed ${sizeOrDash(freedBytes)}; all snapshots stay.`]
  return [
    ...damagedPacks
      .slice(0, shownMax)
      .map(name => `packs/${name}.car is damaged, so it was not rewritten, and MAY STILL HAVE the content.`),
    'Repair the damaged snapshots with flotilla backup create, or remove them with flotilla backup prune --remove. Then run this again.'
  ]
}
