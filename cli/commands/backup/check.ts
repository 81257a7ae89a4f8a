/** `flotilla backup check`: what it reads, and its report. */
import { createHash, randomBytes } from 'node:crypto'
import { invalid } from '../../../src/errors.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Cid } from '../../../src/types.ts'
import type { Snapshot } from '../../backup/repository/catalog.ts'
import type { CheckOptions, CheckResult } from '../../backup/repository/check.ts'
import { command } from '../../command.ts'
import { Failed, incompleteExitCode, printJson, printLine, printLines, sizeOrDash } from '../../output.ts'
import { Reporter } from './reporter.ts'
import { openRepository, unconfirmedWarning, withTarget } from './repository.ts'

export const checkCommand = command({
  command: 'check <target>',
  describe: 'Verify a backup, name what is damaged, and mark it for the next create to repair',
  builder: parser =>
    withTarget(parser)
      .option('read-data', {
        type: 'boolean',
        default: true,
        describe: 'Verify each block against its CID; --no-read-data reads only the index'
      })
      .option('share', {
        type: 'string',
        describe: 'Read only a share of the packs: 5% of them at random, or the second of seven fixed groups with 2/7'
      })
      .example('$0 backup check /mnt/backup', 'reads every block')
      .example('$0 backup check /mnt/backup --share $(date +%u)/7', 'reads all data once a week')
      .epilogue(
        'The exit code is 1 if a snapshot is damaged, or if new damage was found, and 3 if the latest snapshot is incomplete. --json prints each finding, then a summary.'
      ),
  async handler({ target, readData, share, json, host }) {
    const isInShare = share === undefined ? undefined : parseShare(share)
    // Recorded damage may have been a passing read error, which only another reading clears.
    const reads: CheckOptions['reads'] = (pack, { isDamaged }) => (isInShare ? isDamaged || isInShare(pack) : readData)
    const reporter = new Reporter('check', { host, target })
    const { result, isLatestIncomplete } = await checkAndPrint(target, { reads, json }).catch(reporter.fail)
    const damagedSnapshots = Object.values(result.verdicts).filter(verdict => verdict !== 0).length
    await reporter.report({ damagedSnapshots, failure: isBad(result) && !result.isRecorded ? 'unrecorded' : undefined })
    if (isBad(result)) throw new Failed()
    if (isLatestIncomplete) throw new Failed(undefined, { exitCode: incompleteExitCode })
  }
})

async function checkAndPrint(
  target: string,
  { reads, json }: Pick<CheckOptions, 'reads'> & { readonly json: boolean }
): Promise<{ readonly result: CheckResult; readonly isLatestIncomplete: boolean }> {
  await using session = await openRepository(target, 'check')
  const { checkRepository } = await import('../../backup/repository/check.ts')
  const findings = new Findings(json)
  const result = await checkRepository(session.repository, { reads, onDamagedBlock: findings.addBlock, onDamagedPin: findings.addPin })
  const { snapshots } = session.repository
  const isLatestIncomplete = snapshots.at(-1)?.isComplete === false
  if (json) printJson({ ...resultJson(result), is_ok: !isBad(result) && !isLatestIncomplete })
  else printLines([...findings.lines(), ...summaryOf(result, snapshots)])
  return { result, isLatestIncomplete }
}

/** @returns whether a pack is in the share @throws ClusterError `invalid` */
export function parseShare(text: string): (pack: string) => boolean {
  const numberOf = (name: string) => createHash('sha256').update(name).digest().readUInt32BE()
  const [, percent, group, groups] = (/^\s*(?:(\d+(?:\.\d+)?) ?%|(\d{1,6})\/(\d{1,6}))\s*$/.exec(text) ?? []).map(Number)
  if (group && groups && group <= groups) return pack => numberOf(pack) % groups === group - 1
  if (!percent || percent > 100) throw invalid(`--share takes a percentage like 5%, or a group like 2/7, not "${text}"`)
  const salt = randomBytes(8).toString('hex')
  return pack => numberOf(`${salt}${pack}`) < (percent / 100) * 2 ** 32
}

/** At most this many blocks, and this many pins, are listed. */
const linesMax = 100

class Findings {
  readonly #isJson: boolean
  readonly #pins = new Map<Cid, { readonly name: string; readonly blocks: readonly Cid[]; readonly snapshots: string[] }>()
  #blocks = 0
  #hasMorePins = false

  constructor(isJson: boolean) {
    this.#isJson = isJson
  }

  readonly addBlock: NonNullable<CheckOptions['onDamagedBlock']> = ({ cid, pack }) => {
    if (this.#isJson) printJson({ type: 'block', cid, pack })
    else if (++this.#blocks <= linesMax) printLine(`damaged block ${cid} in packs/${pack}.car`)
  }

  readonly addPin: NonNullable<CheckOptions['onDamagedPin']> = ({ snapshot, root: { cid, name }, blocks }) => {
    if (this.#isJson) return printJson({ type: 'pin', cid, name, snapshot: snapshot.id, blocks })
    if (!this.#pins.has(cid) && this.#pins.size < linesMax) this.#pins.set(cid, { name, blocks, snapshots: [] })
    if (this.#pins.get(cid)?.snapshots.push(snapshot.id) === undefined) this.#hasMorePins = true
  };

  /** What has not been printed yet. */
  *lines(): Iterable<string> {
    if (this.#blocks > linesMax) yield `and ${counted(this.#blocks - linesMax, 'more block')}: --json lists all`
    for (const [cid, { name, blocks, snapshots }] of this.#pins) {
      yield `damaged pin ${cid}${name === '' ? '' : ` "${name}"`}`
      for (const block of blocks) yield `  lacks ${block}`
      yield `  in ${snapshots.length > 2 ? `${snapshots.length} snapshots from ${snapshots[0]} to ${snapshots.at(-1)}` : snapshots.join(' and ')}`
    }
    if (this.#hasMorePins) yield 'and more pins: --json lists all'
  }
}

function isBad({ verdicts, damagedPacks }: CheckResult): boolean {
  return Object.values(verdicts).some(verdict => verdict !== 0) || damagedPacks.some(({ isNew }) => isNew)
}

function* summaryOf(result: CheckResult, snapshots: readonly Snapshot[]): Iterable<string> {
  const { verdicts, blocks, packs, read, rebuiltIndexes, damagedPacks, isRecorded } = result
  const bad = Object.entries(verdicts).filter(([, verdict]) => verdict !== 0)
  for (const { name, isMissing } of damagedPacks.slice(0, linesMax)) yield `packs/${name}.car is ${isMissing ? 'missing' : 'damaged'}`
  if (damagedPacks.length > linesMax) yield `and ${counted(damagedPacks.length - linesMax, 'more pack')}`
  for (const [id, verdict] of bad)
    yield verdict === 'unreadable'
      ? `snapshot ${id} cannot be read: if the storage works and another check says the same, remove it with flotilla backup prune --remove ${id}`
      : `snapshot ${id} has ${counted(verdict, 'damaged pin')}`
  if (rebuiltIndexes > 0) yield `The index of ${counted(rebuiltIndexes, 'pack')} was lost or damaged, and was made again from the data.`
  const data = read.packs === 0 ? 'No data was read' : `Read ${counted(read.packs, 'pack')}, ${sizeOrDash(read.bytes)}`
  yield `Checked ${counted(snapshots.length, 'snapshot')} with ${counted(blocks, 'block')} in ${counted(packs, 'pack')}. ${data}.`
  if (!isRecorded) yield 'The result could not be written to the target, so ls and create do not know it: check again where you can write.'
  else if (bad.some(([, verdict]) => verdict !== 'unreadable'))
    yield 'The next flotilla backup create stores again what the cluster still has.'
  if (bad.length > 0) return
  if (damagedPacks.length > 0) yield 'No snapshot needs the damaged bytes; flotilla backup prune removes them.'
  else if (read.packs === packs) yield 'No damage was found.'
  else yield `Nothing is missing or cut short. The bytes of ${counted(packs - read.packs, 'pack')} were not verified.`
  for (const { id, isUnconfirmed } of snapshots) if (isUnconfirmed) yield `The snapshot ${id} ${unconfirmedWarning}.`
  const incomplete = snapshots.filter(({ isComplete, isUnconfirmed, missingPins, lacks }) =>
    isUnconfirmed ? missingPins > 0 || lacks : !isComplete
  ).length
  if (incomplete > 0) yield `${counted(incomplete, 'snapshot')} did not get everything when made: see flotilla backup ls.`
}

function resultJson(result: CheckResult) {
  const { verdicts, blocks, packs, read, rebuiltIndexes, damagedPacks, isRecorded } = result
  return {
    type: 'summary',
    snapshots: Object.entries(verdicts).map(([id, verdict]) => ({ id, damaged_pins: verdict === 'unreadable' ? null : verdict })),
    blocks,
    packs,
    read_packs: read.packs,
    read_bytes: read.bytes,
    rebuilt_indexes: rebuiltIndexes,
    damaged_packs: damagedPacks.map(({ name }) => name),
    is_recorded: isRecorded
  }
}
