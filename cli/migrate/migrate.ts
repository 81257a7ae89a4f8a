/** `flotilla migrate`: replaces ipfs-cluster by flotilla on this machine, or the reverse, together with the same command on the others. */
import { mkdir } from 'node:fs/promises'
import { ClusterError, invalid, messageOf, refused } from '../../src/errors.ts'
import { command } from '../command.ts'
import { whyIgnored } from '../config/parse.ts'
import { canAsk, confirm, yesOption } from '../confirm.ts'
import { makePrivateFolder } from '../files.ts'
import { lockFolder } from '../folder/lock.ts'
import { noteLine, noteWrapped, printJson, printLine, printLines, section, wrap } from '../output.ts'
import { onStopSignal } from '../stop-signals.ts'
import { openDaemon } from './daemon-access.ts'
import type { Journal, Participant } from './journal.ts'
import { Participants } from './participants.ts'
import { type MigrationPlan, planMigration } from './plan.ts'
import type { Service } from './services.ts'
import { migrate } from './steps.ts'

export const migrateCommand = command({
  builder: parser =>
    parser
      .option('back', { type: 'boolean', default: false, describe: 'Return from flotilla to ipfs-cluster' })
      .option('ipfs-cluster-path', {
        type: 'string',
        path: 'folder',
        describe: 'Folder of ipfs-cluster [default: $IPFS_CLUSTER_PATH, ~/.ipfs-cluster, or that of the running daemon]'
      })
      .option('without', {
        type: 'string',
        array: true,
        nargs: 1,
        default: [],
        describe: 'Name or id of a peer that is gone for good; changes that only it has are lost. Can be repeated'
      })
      .option('keep-all', {
        type: 'boolean',
        default: false,
        describe: 'If the lists of ipfs-cluster never become equal, keep every pin of any list, which may undo unpins'
      })
      .option('dry-run', { type: 'boolean', default: false, describe: 'Check the machine and show the plan, but change nothing' })
      .option('yes', yesOption)
      .hide('host')
      .example('sudo $0 migrate', 'on each machine, in any order')
      .example('sudo $0 migrate --back', 'likewise, with the pins that flotilla has by then')
      .epilogue('Applications are served until the command runs on all machines. Run it again to continue after an interruption.'),
  async handler({ back: isBack, ipfsClusterPath, without, keepAll, dryRun, yes, json }) {
    if (isBack && keepAll) throw invalid('the lists of flotilla become equal by themselves: leave out --keep-all')
    const plan = await planMigration({ isBack, named: ipfsClusterPath })
    const { journal } = plan
    const [from, to] = servicesOf(journal)
    const stop = new AbortController()
    const participants = await participantsOf(plan, without, stop.signal)
    const notes = notesOf(plan)
    const report = { dry_run: dryRun, from: from.folder, to: to.folder, peers: participants.all.map(({ id }) => id), notes: [...notes] }
    if (journal.has('done')) return json ? printJson(report) : printLine(outcomeOf(journal))
    if (!json) printLines(describe(journal, participants.all, notes))
    if (dryRun) return json ? printJson(report) : printLine('Nothing was changed.')
    if (!yes && !journal.has('ready')) {
      if (!canAsk()) throw invalid('a script has to confirm this plan with --yes')
      await confirm(`Replace ${from.name} by ${to.name}?`)
    }
    await makePrivateFolder(journal.state.flotilla.folder)
    await mkdir(journal.folder, { recursive: true, mode: 0o700 })
    await using _lock = await lockFolder(journal.folder)
    await journal.save({})
    using _signals = onStopSignal(name => stop.abort(refused(`stopped by ${name}`)))
    await migrate({ ...plan, participants, keepsAll: keepAll, signal: stop.signal }).catch(error => {
      const isServing = !journal.has('ready') && plan.daemons[from.name]?.isClosed === false
      const advice = isServing ? `${from.name} still runs` : 'this machine may refuse applications until you run this command again'
      const cause = stop.signal.aborted ? stop.signal.reason : error
      throw new ClusterError({ code: 'refused' }, `${messageOf(cause)}; ${advice}`, { cause })
    })
    if (json) return printJson(report)
    printLine(outcomeOf(journal))
    if (to.unit === null) noteWrapped('It runs in the background, and does not start with this machine.')
    if (!isBack) noteLine('"flotilla health" says if Kubo needs a restart.')
  }
})

function servicesOf({ state: { isBack, flotilla, ipfsCluster } }: Journal): readonly [from: Service, to: Service] {
  return isBack ? [flotilla, ipfsCluster] : [ipfsCluster, flotilla]
}

/** Asking the daemon also checks the login. */
async function participantsOf(plan: MigrationPlan, without: readonly string[], signal: AbortSignal): Promise<Participants> {
  const { journal, config, converted, daemons } = plan
  const trustedPeers = converted?.trustedPeers ?? []
  const participants = new Participants({ state: journal.state, configured: config.cluster.peerAddresses, trustedPeers, without })
  participants.requireSelf(config.cluster.peername)
  if (journal.has('ready')) return participants
  await using daemon = daemons[servicesOf(journal)[0].name]?.isClosed === false ? openDaemon({ config, signal }) : undefined
  await participants.discover(daemon?.markers)
  return participants
}

function notesOf({ journal, converted }: MigrationPlan): readonly string[] {
  if (journal.state.isBack)
    return ['ipfs-cluster gets the pins, and keeps its own configuration. Tokens, names, deny rules and the trash have no effect there.']
  if (converted === undefined) return []
  const { ignored, doubts, config } = converted
  return [
    ...(config.flotilla.admission === 'invitation' ? ['In place of trusted_peers, a new peer needs an invitation.'] : []),
    ...ignored.map(key => `${key} has no effect: ${whyIgnored(key)}.`),
    ...doubts
  ]
}

function describe(journal: Journal, peers: readonly Participant[], notes: readonly string[]): readonly string[] {
  const [from, to] = servicesOf(journal)
  const named = ({ name, folder, unit }: Service): string => `${name} in ${folder}${unit === null ? '' : ` (${unit})`}`
  const steps = [
    '1. Wait until this command runs for each of these peers. None may be missing.',
    `2. Close ${from.name} to applications, and wait until all have the same pins.`,
    `3. Import the pins into ${to.name}, and start it. Kubo keeps running.`
  ]
  return [
    ...section('Migrate', [
      ['from', named(from)],
      ['to', named(to)],
      ...peers.map(({ id, name }, at) => [at === 0 ? 'peers' : '', `${id}  ${name}`.trim()])
    ]),
    '',
    ...[...(journal.has('ready') ? ['This continues an interrupted migration.'] : steps), ...notes.flatMap(note => ['', note])].flatMap(
      line => (line ? wrap(line, 80) : '')
    ),
    ''
  ]
}

function outcomeOf(journal: Journal): string {
  const [from, to] = servicesOf(journal)
  return `${to.name} has replaced ${from.name} on this machine.`
}
