/** `flotilla health`: prints problems, and into a pipe nothing if there are none. Details are in `health metrics` and `graph`. */

import { backupStatusJson } from '../../../src/api/json/backup-status.ts'
import { problemJson } from '../../../src/api/json/problems.ts'
import { isFault, messageOf, peerUnreachable } from '../../../src/errors.ts'
import { socketAddressOf, urlOf } from '../../../src/text/address.ts'
import type { BackupTargetStatus, Overview, Problem, Shortage } from '../../../src/types.ts'
import { command } from '../../command.ts'
import { configFileOf, loadConfig } from '../../config/file.ts'
import { type CommonOptions, connect } from '../../connection.ts'
import { localPeer } from '../../folder/installed-folder.ts'
import { lockOwnerOf } from '../../folder/lock.ts'
import { Failed, formatUtc, noteLine, printJson, printLine, roughly } from '../../output.ts'
import { probe, probeTimeoutMs } from '../../probe.ts'
import { outsideCopies } from '../follower-copies.ts'
import { graphCommand } from './graph.ts'
import { describeHeld } from './held.ts'
import { alertsCommand, metricsCommand } from './metrics.ts'
import { restrictedView } from './restricted-view.ts'
import { shortageOf } from './shortage.ts'
import { describeTransfers } from './transfers.ts'

export const healthCommand = command({
  builder: parser =>
    parser
      .option('all', {
        type: 'boolean',
        default: false,
        global: false,
        describe: 'Show advice and notes even if they scroll problems off the terminal'
      })
      .option('alive', {
        type: 'boolean',
        default: false,
        global: false,
        describe: 'Check only that the peer of this folder answers, without a password: for the health check of a container'
      })
      .option('notify', {
        type: 'boolean',
        default: false,
        global: false,
        describe: 'Only send a test message to flotilla.notify_url, from the configuration in this folder'
      })
      .command(metricsCommand)
      .command(alertsCommand)
      .command(graphCommand),
  async handler(options) {
    if (options.alive) return mustAnswer(options)
    if (options.notify) return (await import('./notify.ts')).sendTest(options)
    await using client = connect(options)
    const first = await client.overview()
    const own = await restrictedView(client, first)
    const overview = own?.overview ?? first
    const { problems, problemDetails = [] } = overview
    const isIncomplete = own !== undefined && !own.isComplete
    // A healthy cluster that is busy is no reason for cron to send a mail.
    const showsTransfers = options.json || process.stderr.isTTY || problems.length > 0
    const notes = [
      ...(showsTransfers ? describeTransfers(overview) : []),
      ...(overview.notes ?? []),
      ...(overview.held ? [describeHeld(overview.held, overview.peers)] : []),
      ...(own && (isIncomplete || (process.stdout.isTTY && !options.json)) ? [own.summary] : [])
    ]
    if (options.json)
      printJson({
        healthy: problems.length > 0 ? false : isIncomplete ? null : true,
        problems,
        ...(problemDetails.length > 0 && { details: problemDetails.map(problemJson.write) }),
        ...(overview.backup?.last && { backup: backupStatusJson.write(overview.backup) }),
        ...(notes.length > 0 && { notes })
      })
    else {
      notes.push(...describeBackup(overview), ...(await outsideCopies(client)))
      if (process.stdout.isTTY && own === undefined) await showScreen(overview, await shortageOf(client, overview), notes, options)
      else {
        for (const [at, problem] of problems.entries()) printLine(`${problem}${ageOf(problemDetails[at])}`)
        // Not on stdout, which is empty if all is well.
        notes.forEach(noteLine)
      }
    }
    if (problems.length > 0) throw new Failed('unhealthy')
  }
})

async function showScreen(
  overview: Overview,
  shortage: Shortage | null,
  notes: readonly string[],
  { all }: { all: boolean }
): Promise<void> {
  const { Screen } = await import('./screen.ts')
  const [whole, brief] = [new Screen(overview, shortage), new Screen(overview, shortage)]
  for (const screen of [whole, brief]) screen.addProblems()
  whole.addNotes(notes)
  brief.addText(brief.noteCount(notes))
  // Advice must not push a problem off the screen.
  process.stdout.write(String(all || overview.problems.length === 0 || whole.fits() ? whole : brief))
}

/** A cluster without backups says so only on a terminal: cron would mail it with every check. */
function describeBackup({ backup, pins }: Overview): readonly string[] {
  if (backup === undefined) return []
  const { completeAt, ageMs, last, dueAt, targets = [] } = backup
  const unwatched = last !== null && dueAt === null ? ' No further backups are expected.' : ''
  if (completeAt !== null && ageMs !== null)
    return [
      `The last complete backup is ${roughly(ageMs)} old (${formatUtc(completeAt)}).${unwatched}`,
      ...(targets.length > 1 ? targets.map(describeTarget) : [])
    ]
  return process.stderr.isTTY && pins > 0 && dueAt === null ? ['There is no complete backup: "flotilla backup create" makes one.'] : []
}

function describeTarget({ id, target, completeAt }: BackupTargetStatus): string {
  return `  target ${id} (${target}): ${completeAt === null ? 'none' : formatUtc(completeAt)}`
}

function ageOf(problem: Problem | undefined): string {
  return problem === undefined ? '' : ` (since ${formatUtc(problem.since)})`
}

/** Calls the REST API at the address in the configuration. If there is none, it checks that the process of the peer runs. */
async function mustAnswer({ host, json }: CommonOptions): Promise<void> {
  const { folder, variables } = await localPeer()
  const { config } = await loadConfig(configFileOf(folder), variables)
  const { restapi } = config.api
  const [listened] = restapi?.httpListenMultiaddress ?? []
  if (host !== undefined) {
    await using client = connect({ host })
    await client.version({ signal: AbortSignal.timeout(probeTimeoutMs) }).catch(error => {
      if (!isFault(error, 'unauthorized')) throw error
    })
  } else if (listened !== undefined) {
    await probe({ address: listened, speaksHttps: restapi?.sslCertFile !== '' }, '/health').catch(error => {
      throw peerUnreachable(`the peer does not answer at ${urlOf(socketAddressOf(listened))}: ${messageOf(error)}`, error)
    })
  } else if ((await lockOwnerOf(folder)) === undefined) {
    throw peerUnreachable(`no process runs the peer of ${folder}`)
  }
  if (json) printJson({ alive: true })
}
