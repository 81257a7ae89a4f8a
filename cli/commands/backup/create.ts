/** `flotilla backup create`: its options, its summary, and its report to the cluster. */
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { ClusterError, invalid } from '../../../src/errors.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import { counted } from '../../../src/text/counted.ts'
import type { BackupReport } from '../../../src/types.ts'
import type { Created, CreateOptions, Unsaved } from '../../backup/create.ts'
import { type PassphraseOptions, readPassphrase } from '../../backup/passphrase.ts'
import { failureOf, identifyTarget, RefusedRun, reportBackup } from '../../backup/report.ts'
import { Failed, formatUtc, incompleteExitCode, noteLine, printJson, printLines, shellWord, sizeOrDash } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { describeWaived, omissions, openRepository, snapshotJson, unconfirmedWarning } from './repository.ts'
import { LeftOutPins, toItsEnd, withTransfer } from './transfer.ts'

export const createCommand = peerCommand({
  command: 'create <target>',
  describe: 'Save the content, the pins, tokens, names, published pinsets and deny rules',
  builder: parser =>
    withTransfer(parser)
      .option('without-keys', {
        type: 'boolean',
        describe: 'Leave out the private keys; names and published pinsets then change in a restore'
      })
      .option('only-pins', { type: 'boolean', describe: 'Save only the pins and their content, for which a token that may read is enough' })
      .option('change-passphrase', { type: 'boolean', describe: 'Accept a new passphrase; earlier snapshots keep theirs' })
      .option('new-target', { type: 'boolean', describe: 'Accept that a target which had a backup is empty, as after replacing its disk' })
      .option('max-drop', {
        type: 'string',
        nargs: 1,
        describe: 'If the number of pins drops by more than this, prune keeps the previous snapshot; 100% turns that off [default: 20%]',
        coerce: parseMaxDrop
      })
      .example('$0 backup create /mnt/backup --passphrase-file pass.txt', 'stores only new blocks; resumes after an interruption')
      .example('$0 backup create s3://bucket/ann --prefix ann/', 'the pins of one customer')
      .epilogue(
        'Content is not encrypted. The exit code is 3 if the snapshot was made, but lacks content that the cluster has had, the private keys, or the tokens and names. ' +
          'It is also 3 if the cluster has no majority: the snapshot then has the state of one peer, and may lack the latest changes.'
      ),
  async handler({ target, json, maxDrop, prefix = '', withoutKeys, onlyPins, ...options }, client) {
    const waived = onlyPins ? 'state' : withoutKeys ? 'keys' : undefined
    const caller = await client.caller()
    if (caller.prefix !== '') {
      const way = `"flotilla state export" saves its pins, and the operator can save its content with --prefix ${shellWord(caller.prefix)}`
      throw new ClusterError({ code: 'unauthorized', isKnown: true }, `a token with a prefix cannot read blocks: ${way}`)
    }
    const run = { scope: 'whole', target, startedAt: systemClock.wallMs() } as const
    const report = async (outcome: Omit<BackupReport, 'scope' | 'target' | 'durationMs'>) => {
      const note =
        prefix === '' && !onlyPins && caller.may === 'administer' ? await reportBackup(client, { ...run, ...outcome }) : undefined
      if (note !== undefined) noteLine(note)
    }
    const { created, unsaved } = await create(client, target, { ...options, prefix, waived, dropShareMax: maxDrop }).catch(async error => {
      await report({ isComplete: false, pins: 0, missingPins: 0, failure: failureOf(error) })
      throw error
    })
    const { snapshot, state, repaired, changes, drop, damagedSnapshots } = created
    const { isComplete, pins, missingPins } = snapshot
    for (const note of state.notes) noteLine(note)
    if (drop) noteLine(`${counted(drop.pins, 'pin')} went since the snapshot ${drop.id}, so a prune keeps it until --remove names it.`)
    // A report needs a majority, and an unconfirmed snapshot must not silence the alarm about overdue backups.
    if (state.isWhole && !snapshot.isUnconfirmed) await report({ isComplete, pins, missingPins, damagedSnapshots })
    const { targetId } = identifyTarget(target)
    if (!json) printLines([...summaryOf(created, targetId)])
    else
      printJson({
        ...snapshotJson(snapshot),
        target_id: targetId,
        changes: changes ? { since: changes.previous.id, came: changes.came, went: changes.went } : null,
        drop: drop ?? null,
        has_state: state.isWhole,
        notes: state.notes,
        unsaved: unsaved.listed,
        repaired: repaired.map(({ snapshot, damagedPins }) => ({ id: snapshot.id, damaged_pins: damagedPins }))
      })
    if (!snapshot.isComplete) throw new Failed(undefined, { exitCode: incompleteExitCode })
  }
})

function parseMaxDrop(text: string): number {
  const percent = Number(/^\s*(\d+(?:\.\d+)?) ?%\s*$/.exec(text)?.[1])
  if (percent <= 100) return percent / 100
  throw invalid(`--max-drop takes a percentage like 20%, not "${text}"`)
}

interface RunOptions extends PassphraseOptions, Pick<CreateOptions, 'prefix' | 'waived' | 'changePassphrase' | 'dropShareMax'> {
  readonly limitRate: number | undefined
  readonly newTarget: boolean | undefined
}

async function create(client: FlotillaClient, target: string, { limitRate, newTarget, ...options }: RunOptions) {
  const passphrase = options.waived ? undefined : await readPassphrase(options, { isNew: true })
  const onEmpty = newTarget ? undefined : await refusalIfKnown(client, target)
  const [{ createSnapshot }, { Meter }] = await Promise.all([import('../../backup/create.ts'), import('../../backup/meter.ts')])
  await using session = await openRepository(target, 'create', { onEmpty })
  const { repository } = session
  const { clock, signal } = repository.options
  if (repository.snapshots.length === 0) repository.options.onNote?.(`Beginning a new backup in ${repository.target.location}.`)
  const meter = new Meter(clock, { bytesPerSecond: limitRate })
  const unsaved = new LeftOutPins<Unsaved['kind']>('not saved')
  return {
    created: await toItsEnd(signal, () => createSnapshot(client, repository, { ...options, passphrase, meter, onUnsaved: unsaved.add })),
    unsaved
  }
}

/** The mount point of a disk that is not mounted looks like a new target. Only the cluster remembers that it had a backup. */
async function refusalIfKnown(client: FlotillaClient, target: string): Promise<(() => never) | undefined> {
  const { targetId } = identifyTarget(target)
  const savedAt = (await client.overview()).backup?.targets?.find(({ id }) => id === targetId)?.savedAt
  if (savedAt == null) return undefined
  return () => {
    const advice = 'check that its disk is mounted, or add --new-target to begin a new backup there'
    throw new RefusedRun('empty', `the target is empty, but it had a backup on ${formatUtc(savedAt)}: ${advice}`)
  }
}

function* summaryOf({ snapshot, state, repaired, changes }: Created, targetId: string): Iterable<string> {
  const { id, prefix, pins, missingPins, neverHadPins, written } = snapshot
  const saved = [`${counted(pins, 'pin')}${prefix === '' ? '' : ` under ${prefix}`}`, state.summary].filter(text => text !== '')
  yield `Saved ${saved.join(', ')}.`
  yield `Stored ${counted(written.blocks, 'new block')}, ${sizeOrDash(written.bytes)}, in the target ${targetId}.`
  if (changes) yield `Since ${formatUtc(changes.previous.time)}, ${counted(changes.came, 'pin')} came and ${changes.went} went.`
  if (neverHadPins > 0) yield `Listed without content, which the cluster never had: ${counted(neverHadPins, 'pin')}.`
  for (const { snapshot, damagedPins } of repaired)
    yield `The snapshot ${snapshot.id} ${damagedPins === 0 ? 'is repaired' : `still has ${counted(damagedPins, 'damaged pin')}`}.`
  if (snapshot.isComplete) yield `The snapshot ${id} is complete${describeWaived(snapshot)}.`
  if (snapshot.isUnconfirmed) yield `The snapshot ${id} ${unconfirmedWarning}.`
  if (missingPins > 0) yield `The snapshot ${id} is INCOMPLETE: it lacks content of ${counted(missingPins, 'pin')}.`
  if (snapshot.lacks) yield `The snapshot ${id} is INCOMPLETE: it lacks ${omissions[snapshot.lacks]}. ${remedies[snapshot.lacks]}.`
}

const remedies = {
  keys: 'Give --passphrase-file to save them encrypted, or --without-keys to do without them',
  state: 'Use a token that may administer, or give --only-pins to do without them'
} as const
