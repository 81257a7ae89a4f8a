/** `flotilla daemon`: runs a peer until it gets a signal, leaves the cluster or fails. */

import { mkdir } from 'node:fs/promises'
import { flushCompileCache } from 'node:module'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import type { Peer } from '../../cluster/peer.ts'
import { cannotStart, messageOf } from '../../src/errors.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { diskFaultOf } from '../../src/runtime/disk-fault.ts'
import { aborted } from '../../src/runtime/lifetime.ts'
import { type Log, openLog } from '../../src/runtime/log.ts'
import { isLocalOnly } from '../../src/text/address.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import type { Multiaddr } from '../../src/types.ts'
import { command } from '../command.ts'
import type { Config } from '../config/config.ts'
import { environment, isInContainer, withoutQuotes } from '../config/environment.ts'
import { configFileOf, loadConfig, peerFolder } from '../config/file.ts'
import { whyIgnored } from '../config/parse.ts'
import { removeCopiedVariables } from '../folder/copied-variables.ts'
import { joinTargetOf } from '../folder/invitation-file.ts'
import { lockFolder } from '../folder/lock.ts'
import { openMembershipFile } from '../folder/membership-file.ts'
import { identityOf } from '../folder/peer-folder.ts'
import { onStopSignal } from '../stop-signals.ts'
import { untilSpace } from './disk-space.ts'
import { foreignPins } from './foreign-pins.ts'
import { type PeerSettings, peerSettings } from './peer-settings.ts'
import { SecretFile } from './secret-file.ts'
import { type ServerSettings, serverSettings, servesMembersPort } from './server-settings.ts'
import { Timing } from './timing.ts'
import { isBug, UncaughtErrors } from './uncaught-errors.ts'
import { Webhook } from './webhook.ts'

export const daemonCommand = command({
  builder: parser =>
    parser
      .option('bootstrap', {
        type: 'string',
        array: true,
        default: [],
        describe: 'Address of any member of the cluster to join, with or without /p2p/<id>; a member looks for the others there'
      })
      .hide('host')
      .example('$0 daemon', 'a new peer founds a cluster; a member rejoins its own')
      .example('$0 daemon --bootstrap /ip4/10.0.0.1/tcp/9096', 'join the cluster of the peer at this address')
      .epilogue(
        'The folder is $FLOTILLA_PATH, else $IPFS_CLUSTER_PATH, else ~/.flotilla; "flotilla init" creates it. Logs are JSON lines on stdout. ' +
          'On SIGTERM and Ctrl-C it finishes running requests, and exits. Under nohup it outlives its terminal.'
      ),
  // Addresses are parsed first, so that a usage error is reported before anything is read or locked.
  handler: async ({ bootstrap }) => runDaemon({ bootstrap: bootstrap.flatMap(addressesIn) })
})

/** An empty text has no addresses: scripts pass on a variable that may be unset. */
function addressesIn(words: string): readonly Multiaddr[] {
  return words.split(/[\s,;]+/).flatMap(word => (word === '' ? [] : [parseMultiaddr(withoutQuotes(word))]))
}

/** Returns after a signal to stop, or when the peer has left. @throws if the peer cannot start or go on */
async function runDaemon({ bootstrap }: { bootstrap: readonly Multiaddr[] }): Promise<void> {
  const folder = peerFolder()
  const { config, ignored, doubts, lacksSecret } = await loadConfig(configFileOf(folder))
  if (lacksSecret && !config.cluster.listenMultiaddress.every(isLocalOnly))
    throw cannotStart(
      `${configFileOf(folder)} has no cluster.secret, so anybody could join: set it to the output of "openssl rand -hex 32", the same for all peers, or to "" for an open network`
    )
  const identity = await identityOf(folder)
  const invitedBy = bootstrap.length === 0 ? await joinTargetOf(folder) : undefined
  const log = openLog({ level: config.flotilla.logLevel, name: config.cluster.peername })
  if (ignored.length > 0)
    log.warn({ keys: Object.fromEntries(ignored.map(key => [key, whyIgnored(key)])) }, 'keys of the configuration without effect')
  for (const reason of doubts) log.warn({ reason }, 'a value of the configuration may be a mistake')
  if (config.cluster.secret === null) log.warn({}, 'cluster.secret is empty: anybody who reaches this peer can join the cluster')
  const stop = new AbortController()
  onStopSignal(name => {
    log.info({ signal: name }, 'stopping')
    stop.abort(new Error(`stopped by ${name}`))
  })
  using uncaught = new UncaughtErrors(log as unknown as Log)
  const servers = serverSettings(config, folder)
  const dataFolder = join(folder, 'data')
  const run: PeerRun = { config, log: log as unknown as Log, servers, dataFolder, uncaught }
  const timing = new Timing(config)
  using _reload = timing.reloadOnSignal(configFileOf(folder), log)
  const lock = await retryOnFullDisk(run, folder, stop, async () => {
    await using opened = new AsyncDisposableStack()
    const locked = opened.use(await lockFolder(folder))
    await mkdir(dataFolder, { recursive: true, mode: 0o700 })
    opened.move()
    return locked
  })
  if (lock === undefined) return
  await using _locked = lock
  if (isInContainer(environment())) await removeCopiedVariables(folder, { variables: environment(), log: run.log })
  const secrets = new SecretFile(configFileOf(folder), config, environment())
  const wayToPins = await foreignPins(folder)
  const membership = await openMembershipFile(folder, identity.id)
  const settings = () => peerSettings(config, { folder, identity, bootstrap, invitedBy, membership, timing, secrets, wayToPins })
  let restartsMs: readonly number[] = []
  const supervise = async () => {
    for (;;) {
      try {
        if ((await runPeer(run, settings(), stop)) === 'stop') return
      } catch (error) {
        restartsMs = [...restartsMs.filter(atMs => performance.now() - atMs < restartWindowMs), performance.now()]
        if (!isBug(error) || restartsMs.length > restartsMax) throw error
        log.error({ reason: messageOf(error) }, 'restarting after an internal error')
      }
    }
  }
  try {
    await retryOnFullDisk(run, dataFolder, stop, supervise)
  } catch (error) {
    await lock.giveBack()
    throw error
  }
  log.info({}, 'stopped')
}

/** A bug restarts the peer within its process, up to this often in the window. One more ends the process. */
const restartsMax = 3
const restartWindowMs = 600_000

interface PeerRun {
  readonly config: Config
  readonly log: Log
  readonly servers: ServerSettings
  readonly dataFolder: string
  readonly uncaught: UncaughtErrors
}

/**
 * Runs `work`. If the disk of `folder` is full, waits for free space and runs it again. Reopening the store after such a write error is
 * safe: both engines then rewrite their write-ahead log to new files, and sync them.
 *
 * @returns `undefined` if `stop` came first
 */
async function retryOnFullDisk<T>(
  { log, servers }: PeerRun,
  folder: string,
  stop: AbortController,
  work: () => Promise<T>
): Promise<T | undefined> {
  for (;;) {
    try {
      return await work()
    } catch (error) {
      if (diskFaultOf(error) !== 'full') throw error
      log.warn({ folder, reason: messageOf(error) }, 'the disk is full: this peer steps aside, and resumes when space is available')
    }
    const reason = () => fullDisk(folder)
    try {
      const { startupServer } = await import('./startup-server.ts')
      await using _server = startupServer(servers, { reason, log })
      await untilSpace(folder, stop)
    } catch (error) {
      if (stop.signal.aborted) return undefined
      throw error
    }
    log.info({ folder }, 'disk space is available again')
  }
}

/**
 * Runs until `stop`, or until the peer has left or rejoined.
 *
 * @throws the error that ended it, or that kept it from starting
 */
async function runPeer(
  { config, log, servers, uncaught }: PeerRun,
  settings: PeerSettings,
  stop: AbortController
): Promise<'stop' | 'restart'> {
  const ended = new AbortController()
  let failure: unknown
  let killTimer: NodeJS.Timeout | undefined
  const onFatal = (error: unknown) => {
    if (failure !== undefined) return
    failure = error
    log.fatal({ err: error, reason: messageOf(error) }, 'this peer cannot continue')
    ended.abort(error)
    killTimer = setTimeout(() => {
      log.fatal({}, 'this peer does not stop in time, so its process is ended')
      process.exit(1)
    }, config.flotilla.closeTimeoutMs + endMs)
  }
  const onLeft = () => {
    log.info({}, 'left the cluster')
    ended.abort(new Error('this peer has left the cluster'))
  }
  let hasRejoined = false
  const onRejoined = () => {
    log.info({}, 'rejoined the cluster')
    hasRejoined = true
    ended.abort(new Error('this peer restarts'))
  }
  const signal = AbortSignal.any([stop.signal, ended.signal])
  using _bugs = uncaught.watch(onFatal)
  try {
    // These imports take most of the startup time, so they come after the configuration has been validated.
    const { startupServer } = await import('./startup-server.ts')
    let why = (): string => starting
    const onWait = (reason: string) => {
      why = () => `this peer waits to join a cluster: ${reason}`
    }
    await using waiting = startupServer(servers, { reason: () => why(), log, startsWithinMs: startupGraceMs })
    const [{ startPeer, systemIo }, { openServers }] = await Promise.all([
      import('../../cluster/peer.ts'),
      import('../../proxy/servers.ts')
    ])
    // Node.js would write the cache only at a regular exit, so every start until then would compile the peer again.
    flushCompileCache()
    const { notifyUrl } = config.flotilla
    const notify = notifyUrl ? new Webhook(notifyUrl) : undefined
    const parts = {
      io: systemIo,
      clock: systemClock,
      log,
      onFatal,
      onLeft,
      onRejoined,
      onWait,
      strayError: () => uncaught.sentence,
      notify
    }
    await using peer = await startPeer(parts, settings, { signal })
    why = peer.whyNotReady
    await peer.awaitPolicy({ signal })
    await waiting[Symbol.asyncDispose]()
    const isStillServed = (): boolean => servesMembersPort(config, peer.access.policy().admission)
    await using opened = await openServers(
      {
        api: peer,
        access: peer.access,
        content: peer.content,
        failover: peer.failover,
        uploads: peer.uploads,
        copiedBytes: () => peer.copiedBytes(),
        log,
        trashSize: () => peer.trashSize(),
        repairedBlocks: () => peer.repairedBlocks(),
        pinRequests: () => peer.pinRequests(),
        canTakePins: options => peer.canTakePins(options),
        observeConsensus: observer => peer.observeConsensus(observer),
        onCertificate: certificate => peer.noteCertificate(certificate),
        serveHttp: servesMembersPort(config)
          ? accept => peer.serveHttp(socket => (isStillServed() ? accept(closedUnless(isStillServed, socket)) : socket.destroy()))
          : undefined
      },
      servers
    )
    const { rest, kubo, pinning, gateway } = opened
    peer.offer(opened.services)
    log.info({ peer: peer.peerId, cluster: peer.clusterId, rest, kubo, pinning, gateway }, 'ready')
    if (settings.wayToPins && (await peer.overview()).pins === 0) log.warn({}, settings.wayToPins)
    await aborted(signal)
    if (config.cluster.leaveOnShutdown && failure === undefined && !hasRejoined) await leave(peer, log)
  } catch (error) {
    // An error after `stop` is expected.
    if (!signal.aborted) throw error
  } finally {
    clearTimeout(killTimer)
  }
  if (failure !== undefined) throw failure
  return hasRejoined && !stop.signal.aborted ? 'restart' : 'stop'
}

/** Time that a failed peer gets to shut down, in addition to `close_timeout`. */
const endMs = 30_000
/** A peer that is not ready by then opens its REST port to report what it waits for. */
const startupGraceMs = 8_000
const starting = 'this peer is starting: its log says what it waits for'

function fullDisk(folder: string): string {
  return `the disk of ${folder} is full, or a quota is used up, so this peer has stepped aside: free some space there, and it resumes by itself`
}

/** Leaves as `leave_on_shutdown` asks. If the cluster refuses, because a majority or the last copy of a pin would be lost, this peer stays a member. */
async function leave(peer: Peer, log: Log): Promise<void> {
  try {
    await peer.leave({ signal: AbortSignal.timeout(leaveMs) })
  } catch (error) {
    log.warn({ reason: messageOf(error) }, 'this peer stays a member')
  }
}

/** Limit for leaving at a shutdown. Pins that other peers have taken over by then stay with them. */
const leaveMs = 20_000

/** Closes the socket once it is no longer served, because a client could otherwise keep it open for ever. */
function closedUnless(isServed: () => boolean, socket: Duplex): Duplex {
  const check = setInterval(() => isServed() || socket.destroy(), 1_000).unref()
  return socket.once('close', () => clearInterval(check))
}
