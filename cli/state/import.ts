/**
 * `flotilla state import`: imports pins from a file, a pipe, another cluster or a Kubo, through a running peer or into the folder of a
 * stopped one.
 */

import { importProgressJson } from '../../src/api/json/import.ts'
import { ClusterError, invalid } from '../../src/errors.ts'
import { skippedAbove } from '../../src/pin-files/pin-files.ts'
import { withoutLogin } from '../../src/secret.ts'
import { counted } from '../../src/text/counted.ts'
import type { ImportOptions, ImportProgress } from '../../src/types.ts'
import { command } from '../command.ts'
import { environment, textIn } from '../config/environment.ts'
import { type CommonOptions, connect } from '../connection.ts'
import { openStopped } from '../folder/stopped-folder.ts'
import { warnIfIndirect } from '../input-items.ts'
import { parseDurationOption } from '../option-values.ts'
import { Failed, incompleteExitCode, noteLine, Progress, printJson, printLine } from '../output.ts'
import { remotePins } from './import-remote.ts'
import { type ImportSource, importSource, type SourceNotes } from './import-source.ts'
import type { Rescue } from './rescue.ts'

interface ImportCall extends CommonOptions {
  readonly path?: string | undefined
  readonly file?: string | undefined
  readonly from?: string | undefined
  readonly contentFrom?: readonly string[] | undefined
  readonly contentTimeout?: string | undefined
  readonly dryRun?: boolean | undefined
  readonly offline: boolean
  readonly keepExisting: boolean
  readonly replaceAll?: boolean | undefined
  readonly replicationMin?: number | undefined
  readonly replicationMax?: number | undefined
}

export const importCommand = command({
  command: 'import [path]',
  describe: 'Import pins from a file, a running cluster, a Kubo or a pinning service',
  builder: parser =>
    parser
      .positional('path', { type: 'string', path: 'file', describe: 'File to read; - is stdin [default: stdin]' })
      .option('file', { type: 'string', path: 'file', nargs: 1, hidden: true })
      // In ipfs-cluster this skips the question whether to replace all pins. An import here removes none, and asks nothing.
      .option('force', { type: 'boolean', alias: 'f', hidden: true })
      .option('from', {
        type: 'string',
        nargs: 1,
        describe:
          'Address to read the pins from: REST API of flotilla or ipfs-cluster, RPC API of a Kubo (http://10.0.0.1:5001), or pinning service. ' +
          'Login: FLOTILLA_FROM_AUTH=user:password, or a token'
      })
      .option('content-from', {
        type: 'string',
        array: true,
        nargs: 1,
        describe: 'URL of an HTTP gateway from which this command fetches the content; can be repeated'
      })
      .option('content-timeout', {
        type: 'string',
        nargs: 1,
        describe: 'How long to wait for a gateway that does not respond [default: 30s]'
      })
      .option('dry-run', { type: 'boolean', default: false, describe: 'Show what would change, and change nothing' })
      .option('offline', {
        type: 'boolean',
        default: false,
        describe: 'Import into the folder of a stopped peer that is new, or the only member of its cluster'
      })
      .option('keep-existing', { type: 'boolean', alias: 'keep', default: false, describe: 'Do not change existing pins' })
      .option('replace-all', {
        type: 'boolean',
        default: false,
        describe: 'Take the expiry of existing pins from the file even if it is earlier'
      })
      .option('replication-min', {
        type: 'number',
        alias: 'rmin',
        describe: 'Minimum number of copies for all pins, instead of their own; needs --rmax'
      })
      .option('replication-max', {
        type: 'number',
        alias: 'rmax',
        describe: 'Maximum number of copies for all pins, instead of their own; needs --rmin'
      })
      .example('$0 state import pins.ndjson', 'pins that are not in the file stay; can be run again if it was interrupted')
      .example('ipfs-cluster-service state export | $0 state import', 'move from ipfs-cluster')
      .example('$0 state import --from http://127.0.0.1:5001', 'the pins of a Kubo, with their names')
      .example(
        '$0 state import --file pins.csv --content-from https://gateway.example',
        'the pins with their content, from a hosting service that is shutting down'
      )
      .epilogue(
        'A file can be an export, JSON, a list with one CID a line, the output of "ipfs pin ls --names", a list of Pinata or Storacha, or a table with the columns cid and name; ' +
          'also compressed by gzip. All of it is checked before the first pin is imported. ' +
          'An existing pin gets the fields that its JSON states, and the factors of --rmin and --rmax; it keeps the others.'
      ),
  async handler(options) {
    const wanted = importOptionsOf(options)
    await using rescue = await rescueOf(options)
    await rescue?.requireGateway()
    await using source = await sourceOf(options)
    if (source.notes.isList && options.replaceAll) throw invalid('a list of CIDs has no expiry times: leave out --replace-all')
    // The names in a list are those of another node or service, so only the options of the command change existing pins.
    const setsFactors = wanted.replicationMin !== undefined && !options.keepExisting
    const asked: ImportOptions = source.notes.isList ? { ...wanted, existing: 'keep', setsFactors } : wanted
    printWarnings(source.notes)
    // This warning comes last however the import ends, because a person who misses it may close the account at the service.
    using last = new DisposableStack()
    last.defer(() => warnOfMissingPages(source.notes))
    if (options.offline) {
      await using stopped = await openStopped()
      const isNew = stopped.peer.isEmpty
      if (!options.dryRun) await stopped.peer.found()
      await showProgress(
        isNew && options.dryRun ? dryRunOnEmpty(source.notes) : stopped.peer.transfer.import(source.pins, asked),
        source,
        options
      )
      if (isNew && !source.notes.isPartial)
        noteLine('an export has no tokens and no published pinsets: if the old cluster had any, make them again')
      return requireAllPages(source.notes)
    }
    await using client = connect(options)
    if (rescue !== undefined && !options.dryRun) await rescue.run(client, source, { ...asked, json: options.json })
    else await showProgress(source.bytes ? client.importBytes(source.bytes, asked) : client.importPins(source.pins, asked), source, options)
    return requireAllPages(source.notes)
  }
})

function importOptionsOf({ keepExisting, replaceAll, replicationMin, replicationMax, dryRun = false }: ImportCall): ImportOptions {
  if (keepExisting && replaceAll) throw invalid('--keep-existing and --replace-all exclude each other: give one of them')
  for (const factor of [replicationMin, replicationMax]) {
    if (factor !== undefined && (!Number.isSafeInteger(factor) || factor < -1 || factor === 0)) {
      throw invalid('a replication factor (--rmin, --rmax) is a whole number from 1, or -1 for every peer')
    }
  }
  if ((replicationMin === undefined) !== (replicationMax === undefined)) {
    throw invalid('--rmin and --rmax go together: give both or none')
  }
  return {
    existing: keepExisting ? 'keep' : replaceAll ? 'replace-all' : 'replace',
    isTrial: dryRun,
    ...(replicationMin !== undefined && { replicationMin }),
    ...(replicationMax !== undefined && { replicationMax })
  }
}

async function rescueOf({ contentFrom = [], contentTimeout, offline }: ImportCall): Promise<Rescue | undefined> {
  if (contentFrom.length === 0) {
    if (contentTimeout !== undefined) throw invalid('--content-timeout needs --content-from')
    return undefined
  }
  if (offline) throw invalid('--content-from needs a running cluster: leave out --offline')
  const timeoutMs = parseDurationOption(contentTimeout ?? '30s')
  if (timeoutMs < 100 || timeoutMs > 86_400_000) throw invalid('--content-timeout is between 100ms and 24h')
  const { Rescue } = await import('./rescue.ts')
  return new Rescue(contentFrom, { timeoutMs })
}

function sourceOf({ path, file = path, from }: ImportCall): Promise<ImportSource> {
  if (path !== undefined && path !== file) throw invalid('two files are given: import one after the other')
  if (from !== undefined) {
    if (file !== undefined) throw invalid('--file and --from are two sources: give one of them')
    return importSource({ name: withoutLogin(from), bytes: remotePins(from, textIn(environment(), 'FLOTILLA_FROM_AUTH')) })
  }
  if (file !== undefined && file !== '-') return importSource({ name: file })
  if (process.stdin.isTTY) noteLine('reading pins from stdin, until Ctrl-D')
  return importSource({ name: 'stdin', bytes: process.stdin })
}

function printWarnings(notes: SourceNotes): void {
  const { pins, indirect, expired, expiredFirst, unusedColumns = [], unknownFields, unpinnedThere, bare = 0, failedThere = 0 } = notes
  if (unknownFields) noteLine(`fields that this version does not know were left out: ${unknownFields.join(', ')}`)
  if (unpinnedThere) noteLine(`${counted(unpinnedThere, 'pin')} left out, because the service lists them as unpinned or pending`)
  if (bare === pins) warnIfIndirect(bare)
  if (failedThere > 0)
    noteLine(`${counted(failedThere, 'pin')} had failed at the service: "flotilla status --filter error" shows whether they are found now`)
  if (notes.headerLine !== undefined) noteLine(skippedAbove(notes.headerLine))
  if (unusedColumns.length > 0) noteLine(`columns that were ignored: ${unusedColumns.join(', ')}`)
  if (indirect > 0) noteLine(`${counted(indirect, 'indirect pin')} left out: other pins of the list contain them`)
  if (expired > 0) noteLine(`${counted(expired, 'pin')} left out, because they have expired: ${some(expiredFirst, expired)}`)
  // With Raft, ipfs-cluster can give a pin the expiry of the one before it, and its owner does not know.
  if (notes.expiring > 0) {
    const which = `${counted(notes.expiring, 'pin')} with an expiry: ${some(notes.expiringFirst, notes.expiring)}`
    noteLine(`the input has ${which}. If that is not intended, run "flotilla pin edit --permanent CID"`)
  }
}

/** A script may close the account at the service after exit code 0. {@link warnOfMissingPages} gives the reason. */
function requireAllPages({ hasNextPage, servicePages }: SourceNotes): void {
  if (hasNextPage || (servicePages && servicePages.listed < servicePages.total))
    throw new Failed(undefined, { exitCode: incompleteExitCode })
}

function warnOfMissingPages({ hasNextPage, servicePages }: SourceNotes): void {
  if (hasNextPage) noteLine('the last page in the input has a next one, whose pins are missing: "flotilla state export" has all pins')
  if (servicePages === undefined) return
  const { listed, total, hasNext } = servicePages
  const way = 'Import the other pages too, or use --from with the address of its pinning service API'
  if (listed < total) noteLine(`NOT complete: the service has ${total} pins, and the input lacks ${total - listed} of them. ${way}`)
  else if (hasNext) noteLine(`the last page in the input names a next one, so the service may have more pins. ${way}`)
}

/** The progress of an import into an empty folder, for a dry run. */
async function* dryRunOnEmpty({ pins, expired, expiredFirst }: SourceNotes): AsyncGenerator<ImportProgress> {
  const added = pins - expired
  yield { pins: added, added, replaced: 0, unchanged: 0, ...(expired > 0 && { expired, expiredFirst }), done: true }
}

async function showProgress(
  steps: AsyncIterable<ImportProgress>,
  { share, notes }: ImportSource,
  call: ImportCall
): Promise<ImportProgress> {
  using line = new Progress()
  const started = performance.now()
  let last: ImportProgress = { pins: 0, added: 0, replaced: 0, unchanged: 0, done: true }
  try {
    for await (const step of steps) {
      last = step
      const perSecond = Math.round((step.pins * 1_000) / (performance.now() - started))
      line.show(`${Math.floor(100 * share())}%, ${counted(step.pins, 'pin')}, ${perSecond} a second`)
    }
  } catch (error) {
    throw withAdvice(error, last.pins, call)
  }
  if (call.json) printJson(importProgressJson.write({ ...last, ...(notes.unknownFields && { unknownFields: notes.unknownFields }) }))
  else printLine(`${summaryOf(last)}${call.dryRun ? ' (dry run: nothing was changed)' : ''}`)
  if (last.keptExpiry) noteLine(`the input shortens the life of ${counted(last.keptExpiry, 'pin')}, which was not done: add --replace-all`)
  return last
}

/** @param imported the pins that are known to be agreed */
function withAdvice(error: unknown, imported: number, { dryRun }: ImportCall): unknown {
  // Denied pins are reported after all others were imported.
  if (!(error instanceof ClusterError) || dryRun || (error.fault.code === 'refused' && error.fault.isDenied)) return error
  // ipfs-cluster imports only into a stopped peer, so its users stop the daemon first.
  const offline = imported === 0 && error.code === 'peer_unreachable' ? '; for a stopped peer, add --offline' : ''
  const way = `imported pins stay; solve the problem and run it again${offline}`
  return new ClusterError(error.fault, `${error.message} (after at least ${counted(imported, 'pin')}: ${way})`, { cause: error })
}

function summaryOf(progress: ImportProgress): string {
  const { pins, added, replaced, extended = 0, unchanged } = progress
  const gained = extended > 0 ? `, ${extended} with added requests` : ''
  return `${counted(pins, 'pin')}: ${added} added${gained}, ${replaced - extended} replaced, ${unchanged} as they were${leftOut(progress)}`
}

function leftOut({ expired = 0, expiredFirst = [] }: ImportProgress): string {
  if (expired === 0) return ''
  return `; ${expired} had expired: left out (${some(expiredFirst, expired)})`
}

function some(first: readonly string[], count: number): string {
  const more = count - first.length
  return `${first.join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}
