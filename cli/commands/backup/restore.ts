/** `flotilla backup restore`: its options and its summary. */
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { ClusterError, invalid, refused } from '../../../src/errors.ts'
import { parseCid } from '../../../src/text/codec.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Restored, Unrestored } from '../../backup/restore.ts'
import type { RestoreSize } from '../../backup/restore-size.ts'
import { restoreStateOptions, type StateOutcome } from '../../backup/saved-state.ts'
import { canAsk, confirm, yesOption } from '../../confirm.ts'
import { parsePastTime } from '../../option-values.ts'
import { Failed, formatUtc, incompleteExitCode, noteLine, printJson, printLines, sizeOrDash } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { omissions, openRepository, unconfirmedWarning } from './repository.ts'
import { LeftOutPins, toItsEnd, withTransfer } from './transfer.ts'

/** The options that choose a snapshot, or what is taken from it. */
const snapshotOptions = ['cid', 'prefix', 'at', 'snapshot', 'expired', 'pin-incomplete', 'bring-back-removed'] as const

export const restoreCommand = peerCommand({
  command: 'restore <target>',
  describe: 'Restore a snapshot into an empty or a running cluster; nothing is removed',
  builder: parser =>
    withTransfer(parser)
      .option('cid', {
        type: 'string',
        array: true,
        nargs: 1,
        describe: 'Only this pin, from the latest snapshot that has it; can be repeated'
      })
      .option('lost', { type: 'boolean', describe: 'Only the content of the pins that have no reachable copy, from any snapshot' })
      .option('expired', { type: 'boolean', describe: 'Also restore pins whose expiry has passed; they come back without one' })
      .option('at', { type: 'string', nargs: 1, describe: 'The latest snapshot up to this time, date or age, such as 2026-05-11 or 3d' })
      .option('snapshot', { type: 'string', nargs: 1, describe: 'The snapshot with this id [default: the latest]' })
      .option('dry-run', {
        type: 'boolean',
        default: false,
        describe: 'Show what would be restored, according to the index, and change nothing'
      })
      .option('pin-incomplete', {
        type: 'boolean',
        default: false,
        describe: 'Also create pins whose content the backup lacks, so that the Kubos search the network for it'
      })
      .option('remainders', { type: 'boolean', describe: 'Pin what "backup erase" has left of a pin, under its new CID' })
      .options(restoreStateOptions)
      .option('yes', { ...yesOption, describe: 'Confirm that the saved cluster is gone, so that this one may take over its IPNS names' })
      .example('$0 backup restore /mnt/backup --passphrase-file pass.txt', 'everything; resumes after an interruption')
      .example('$0 backup restore /mnt/backup --prefix ann/ --at 2026-05-11', 'what one customer had on that day')
      .epilogue('A pin counts as restored when a Kubo has pinned all of it. If some are not, they are listed, and the exit code is 3.'),
  async handler(options, client) {
    const { target, json, prefix = '', snapshot: id, dryRun: isTrial, pinIncomplete: pinsIncomplete } = options
    if (id !== undefined && options.at !== undefined) throw invalid('--at and --snapshot exclude each other: give one of them')
    const excluded = options.lost ? snapshotOptions.find(name => options[name]) : undefined
    if (excluded) throw invalid(`--lost and --${excluded} exclude each other: --lost restores only content, for pins that the cluster has`)
    const at = options.at === undefined ? undefined : parsePastTime('--at', options.at, 'end')
    const cids = (options.cid ?? []).map(parseCid)
    if ((await client.caller()).may !== 'administer')
      throw new ClusterError(
        { code: 'unauthorized', isKnown: true },
        'a restore needs a token that may administer: ask the operator of the cluster'
      )
    const [{ chooseSnapshot }, { restoreLost, restoreSnapshot }, { Meter }] = await Promise.all([
      import('../../backup/choose-snapshot.ts'),
      import('../../backup/restore.ts'),
      import('../../backup/meter.ts')
    ])
    await using session = await openRepository(target, 'restore')
    const { repository } = session
    const { clock, signal } = repository.options
    const say = (lines: readonly string[]): void => (json ? lines.forEach(noteLine) : printLines(lines))
    const snapshot = options.lost
      ? undefined
      : await toItsEnd(signal, () => chooseSnapshot(repository, { ...options, id, at, prefix, cids }, note => say([note])))
    if (snapshot) say([`Snapshot ${snapshot.id} of ${formatUtc(snapshot.time)}, with ${counted(snapshot.pins, 'pin')}.`])
    if (snapshot?.isUnconfirmed) say([`This snapshot ${unconfirmedWarning}.`])
    const meter = new Meter(clock, { bytesPerSecond: options.limitRate })
    const leftOut = new LeftOutPins<Unrestored['kind']>('not restored')
    const states: StateOutcome[] = []
    const onState = (outcome: StateOutcome) => {
      states.push(outcome)
      say(outcome.lines)
    }
    let size: RestoreSize | undefined
    const onSize = (measured: RestoreSize) => say([describeSize((size = measured))])
    const asked = {
      ...options,
      withExpired: options.expired,
      onSize,
      prefix,
      cids,
      isTrial,
      pinsIncomplete,
      meter,
      onUnrestored: leftOut.add,
      onState,
      onKeys: options.yes || isTrial ? undefined : (origins: readonly string[]) => confirmTakeover(client, origins)
    }
    const restored = await toItsEnd(signal, () =>
      snapshot ? restoreSnapshot(client, repository, snapshot, asked) : restoreLost(client, repository, asked)
    )
    const missing = leftOut.count('incomplete') + leftOut.count('failed')
    const lacksNamedPin = cids.length > 0 && leftOut.count('expired') + leftOut.count('never_had') > 0
    const lack = cids.length > 0 || (snapshot?.lacks === 'keys' && options.withoutKeys) ? undefined : snapshot?.lacks
    if (lack) say([`This snapshot is incomplete: it lacks ${omissions[lack]}.`])
    const isComplete = missing === 0 && !lacksNamedPin && !lack && states.every(({ isWhole }) => isWhole)
    if (!json) printLines([...summaryOf(restored, { leftOut, sent: meter, isTrial, pinsIncomplete, isLost: !snapshot })])
    else
      printJson({
        snapshot: snapshot?.id ?? null,
        is_complete: isComplete,
        is_unconfirmed: snapshot?.isUnconfirmed ?? false,
        is_dry_run: isTrial,
        restored_pins: restored.pins,
        added_pins: restored.added,
        missing_pins: missing,
        expired_pins: leftOut.count('expired'),
        never_had_pins: leftOut.count('never_had'),
        denied_pins: leftOut.count('denied'),
        content_blocks: size?.blocks ?? 0,
        content_bytes: size?.bytes ?? 0,
        free_bytes: size?.freeBytes ?? null,
        sent_blocks: meter.blocks,
        sent_bytes: meter.bytes,
        unrestored: leftOut.listed,
        state: states.flatMap(({ outcomes }) => outcomes)
      })
    if (!isComplete) throw new Failed(undefined, { exitCode: incompleteExitCode })
  }
})

/** Two clusters with the same keys would both sign the names, and the restored one wins. A rehearsal must not do that by default. */
async function confirmTakeover(client: FlotillaClient, [origin]: readonly string[]): Promise<void> {
  for await (const { origins, continues = [] } of client.saveState())
    if (origin === undefined || origins[0] === origin || continues.includes(origin)) return
    else break
  const what = 'this backup is of another cluster, and its private keys would take the IPNS names away from that one'
  if (!canAsk()) throw refused(`${what}: give --yes if it is gone for good, or --without-keys for a rehearsal`)
  noteLine(`${what}; a rehearsal needs --without-keys`)
  await confirm('Is that cluster gone for good?')
}

function describeSize({ pins, blocks, bytes, freeBytes }: RestoreSize): string {
  const free = freeBytes === null ? 'The free space of the Kubos is not known' : `The Kubos have ${sizeOrDash(freeBytes)} free`
  return `One copy of ${counted(pins, 'pin')} takes ${sizeOrDash(bytes)}, in ${counted(blocks, 'block')}. ${free}.`
}

interface Circumstances {
  readonly leftOut: LeftOutPins<Unrestored['kind']>
  readonly sent: { readonly blocks: number; readonly bytes: number }
  readonly isTrial: boolean
  readonly pinsIncomplete: boolean
  readonly isLost: boolean
}

function* summaryOf({ pins, added }: Restored, { leftOut, sent, isTrial, pinsIncomplete, isLost }: Circumstances): Iterable<string> {
  const counts = `${counted(pins, 'pin')}; ${added} new to the cluster`
  yield isTrial ? `Would restore ${counts}. Nothing was changed.` : `Whole and pinned in a Kubo: ${counts}.`
  if (!isTrial)
    yield `Sent ${counted(sent.blocks, 'block')}, ${sizeOrDash(sent.bytes)}. "flotilla status" shows how far the other copies are.`
  const way = pinsIncomplete ? 'They are pinned, so the Kubos search the network' : 'Try an earlier snapshot, or --pin-incomplete'
  const sentences = {
    expired: 'Left out, because expired: %. --expired restores such pins.',
    never_had: isLost
      ? 'Still waiting for content that the backup does not have: %.'
      : `${isTrial ? 'Would be pinned' : 'Pinned'} without content, which the saved cluster never had: %.`,
    denied: 'Left out, because taken down: %.',
    incomplete: `NOT restored, because blocks are missing or damaged: %. ${isLost ? 'Try another backup, or add the content again' : way}.`,
    failed: 'NOT restored, because no Kubo has pinned them: %. Solve the problem, and run this again.'
  }
  for (const kind of ['expired', 'never_had', 'denied', 'incomplete', 'failed'] as const)
    if (leftOut.count(kind) > 0) yield sentences[kind].replace('%', counted(leftOut.count(kind), 'pin'))
}
