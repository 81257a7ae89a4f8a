/** `flotilla health`: prints problems, and nothing if the cluster is healthy. Details are in `health metrics`, `alerts` and `graph`. */

import { get, type IncomingMessage } from 'node:http'
import { get as getSecurely } from 'node:https'
import { backupStatusJson } from '../../../src/api/json/backup-status.ts'
import { problemJson } from '../../../src/api/json/problems.ts'
import { ClusterError, isFault, messageOf } from '../../../src/errors.ts'
import { socketAddressOf, urlOf } from '../../../src/text/address.ts'
import type { BackupTargetStatus, Multiaddr, Overview, Problem } from '../../../src/types.ts'
import { command } from '../../command.ts'
import { configFileOf, loadConfig, peerFolder } from '../../config/file.ts'
import { type CommonOptions, connect } from '../../connection.ts'
import { lockOwnerOf } from '../../folder/lock.ts'
import { Failed, momentOf, noteLine, printJson, printLine, roughly } from '../../output.ts'
import { outsideCopies } from '../follower-copies.ts'
import { graphCommand } from './graph.ts'
import { describeHeld } from './held.ts'
import { alertsCommand, metricsCommand } from './metrics.ts'
import { restrictedView } from './restricted-view.ts'
import { describeTransfers } from './transfers.ts'

export const healthCommand = command({
  builder: parser =>
    parser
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
      ...(overview.held ? [describeHeld(overview.held)] : []),
      ...(isIncomplete ? [own.summary] : [])
    ]
    if (options.json)
      printJson({
        healthy: problems.length > 0 ? false : isIncomplete ? null : true,
        problems,
        ...(problemDetails.length > 0 && { details: problemDetails.map(problemJson.write) }),
        ...(overview.backup?.last && { backup: backupStatusJson.write(overview.backup) }),
        ...(notes.length > 0 && { notes })
      })
    else for (const [at, problem] of problems.entries()) printLine(`${problem}${ageOf(problemDetails[at])}`)
    // Not on stdout, which is empty if all is well.
    if (!options.json) for (const line of [...notes, ...describeBackup(overview), ...(await outsideCopies(client))]) noteLine(line)
    if (problems.length > 0) throw new Failed('unhealthy')
  }
})

/** A cluster without backups says so only on a terminal: cron would mail it with every check. */
function describeBackup({ backup, pins }: Overview): readonly string[] {
  if (backup === undefined) return []
  const { completeAt, ageMs, last, dueAt, targets = [] } = backup
  const unwatched = last !== null && dueAt === null ? ' No further backups are expected.' : ''
  if (completeAt !== null && ageMs !== null)
    return [
      `The last complete backup is ${roughly(ageMs)} old (${momentOf(completeAt)}).${unwatched}`,
      ...(targets.length > 1 ? targets.map(describeTarget) : [])
    ]
  return process.stderr.isTTY && pins > 0 && dueAt === null ? ['There is no complete backup: "flotilla backup create" makes one.'] : []
}

function describeTarget({ id, target, completeAt }: BackupTargetStatus): string {
  return `  target ${id} (${target}): ${completeAt === null ? 'none' : momentOf(completeAt)}`
}

function ageOf(problem: Problem | undefined): string {
  return problem === undefined ? '' : ` (since ${momentOf(problem.since)})`
}

/** Calls the REST API at the address in the configuration. If there is none, it checks that the process of the peer runs. */
async function mustAnswer({ host, json }: CommonOptions): Promise<void> {
  const folder = peerFolder()
  const { config } = await loadConfig(configFileOf(folder))
  const { restapi } = config.api
  const [listened] = restapi?.httpListenMultiaddress ?? []
  if (host !== undefined) {
    await using client = connect({ host })
    await client.version({ signal: AbortSignal.timeout(answerMs) }).catch(error => {
      if (!isFault(error, 'unauthorized')) throw error
    })
  } else if (listened !== undefined) {
    await probeHealth(listened, { speaksHttps: restapi?.sslCertFile !== '' })
  } else if ((await lockOwnerOf(folder)) === undefined) {
    throw new ClusterError({ code: 'peer_unreachable', peer: null }, `no process runs the peer of ${folder}`)
  }
  if (json) printJson({ alive: true })
}

/**
 * Calls `GET /health`, which needs no password. The certificate is not checked, because it is for public names and not for this address.
 */
async function probeHealth(listened: Multiaddr, { speaksHttps }: { readonly speaksHttps: boolean }): Promise<void> {
  const address = socketAddressOf(listened)
  const where = 'path' in address ? { socketPath: address.path } : { host: address.host, port: address.port }
  const options = { ...where, path: '/health', agent: false, signal: AbortSignal.timeout(answerMs) }
  await new Promise<void>((resolve, reject) => {
    const onResponse = (answer: IncomingMessage) => {
      answer.resume()
      resolve()
    }
    const request = speaksHttps ? getSecurely({ ...options, rejectUnauthorized: false }, onResponse) : get(options, onResponse)
    request.on('error', reject)
  }).catch(error => {
    const message = `the peer does not answer at ${urlOf(address)}: ${messageOf(error)}`
    throw new ClusterError({ code: 'peer_unreachable', peer: null }, message, { cause: error })
  })
}

/** Shorter than the usual limit for health checks of containers. */
const answerMs = 4_000
