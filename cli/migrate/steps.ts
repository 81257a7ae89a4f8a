/**
 * The steps of a migration, in either direction. Each is noted in the journal when it is complete, and can be repeated until then.
 * From the stop of the old daemon to the start of the new one, no daemon on this machine acknowledges a change of an application.
 */
import { createReadStream, existsSync } from 'node:fs'
import { mkdir, rename, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { cannotStart } from '../../src/errors.ts'
import { syncFolder, writeAtomically } from '../../src/runtime/files.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import { counted } from '../../src/text/counted.ts'
import { configFileOf } from '../config/file.ts'
import { thisMachine } from '../install/machine.ts'
import { planInstallation } from '../install/plan.ts'
import { noteWrapped, Progress } from '../output.ts'
import { Agreement } from './agreement.ts'
import { retiredConfigOf, writeConverted } from './converted-config.ts'
import { openDaemon, startClosed } from './daemon-access.ts'
import type { Journal } from './journal.ts'
import { type Markers, markerOf } from './markers.ts'
import type { Participants } from './participants.ts'
import { formerConfig, type MigrationPlan } from './plan.ts'
import { giveToOwner, type Service, startProgram, stopDaemon } from './services.ts'

export interface Migration extends MigrationPlan {
  readonly participants: Participants
  /** Whether lists that differ are merged, and not waited for. */
  readonly keepsAll: boolean
  readonly signal: AbortSignal
}

/** After an interruption, the other machines may have left the old cluster, so it is waited for only this long. */
const resumedMs = 20_000
const importAttempts = 10

export async function migrate(migration: Migration): Promise<void> {
  const { journal, daemons } = migration
  const { isBack, flotilla, ipfsCluster } = journal.state
  for (const { name } of [flotilla, ipfsCluster]) if (daemons[name]?.isClosed) await stopDaemon({ name, unit: null }, daemons[name].pid)
  if (!journal.has('retired')) {
    await closeOldCluster(migration, isBack ? flotilla : ipfsCluster)
    await (isBack ? retireFlotilla(journal) : renameIfExists(configFileOf(ipfsCluster.folder), retiredConfigOf(ipfsCluster.folder)))
    await journal.save({ step: 'retired' })
  }
  if (!journal.has('confirmed')) await (isBack ? fillIpfsCluster(journal) : fillFlotilla(migration))
  await (isBack ? startIpfsCluster(migration) : startFlotilla(migration))
  await journal.save({ step: 'done' })
}

async function closeOldCluster(migration: Migration, old: Service): Promise<void> {
  const { journal, config, daemons, participants, keepsAll, signal } = migration
  const serving = daemons[old.name]?.isClosed === false ? daemons[old.name] : undefined
  if (serving && !journal.has('ready')) {
    await using daemon = openDaemon({ config, signal })
    await waitForAll(migration, daemon.markers)
  }
  // A daemon that has served applications since the list was saved may have changed it.
  if (serving) await journal.save({ list: undefined })
  noteWrapped(`- Restart ${old.name}, closed to applications`)
  await stopDaemon(old, serving?.pid)
  const isResumed = journal.has('agreed')
  const limit = isResumed ? deadline(resumedMs, signal) : signal
  if (isResumed && !existsSync(configFileOf(old.folder))) return
  await using daemon = await startClosed(old, { config, signal: limit, logFolder: journal.folder })
  if (!journal.has('ready')) await waitForAll(migration, daemon.markers)
  await journal.save({ peers: participants.all })
  const agreement = new Agreement(daemon.markers, journal, journal.state.peers)
  try {
    if (!isResumed) {
      noteWrapped('- Wait until all machines have the same pins')
      const isImporter = await agreement.agree({ keepsAll })
      await journal.save({ step: 'agreed', isImporter })
    }
    await agreement.leave()
  } catch (error) {
    if (!isResumed || signal.aborted) throw error
  }
}

/** Applications are served until the command runs on every machine. */
async function waitForAll({ journal, participants, converted, identity }: Migration, markers: Markers): Promise<void> {
  noteWrapped('- Wait until this command runs on all machines')
  const { self, flotilla } = journal.state
  const ready = (): Agreement => new Agreement(markers, journal, participants.all)
  let discoveredMs = Number.NEGATIVE_INFINITY
  try {
    await markers.until(async () => {
      if (performance.now() - discoveredMs > 2_000) {
        await participants.discover(markers)
        discoveredMs = performance.now()
      }
      await markers.set(ready().marker('ready', self))
      return ready().lacking('ready')
    })
  } catch (error) {
    // The others would otherwise close their daemons without this machine.
    await markers.client.unpin(ready().marker('ready', self), { signal: AbortSignal.timeout(5_000) }).catch(() => {})
    throw error
  }
  if (converted) await writeConverted(flotilla.folder, converted, identity)
  await journal.save({ step: 'ready', peers: participants.all })
}

/** All peers found the new cluster together, so that each pin keeps its holders. None opens its ports before the list is complete. */
async function fillFlotilla({ journal, config, signal }: Migration): Promise<void> {
  const { flotilla, peers, self, isImporter, list } = journal.state
  noteWrapped('- Start flotilla, closed to applications, and import the pins')
  const variables = {
    CLUSTER_RAFT_INITPEERSET: peers.map(({ id }) => id).join(),
    CLUSTER_PEERADDRESSES: peers.flatMap(({ id, addresses }) => (id === self ? [] : addresses)).join()
  }
  await using daemon = await startClosed(flotilla, { config, signal, logFolder: journal.folder, variables })
  const { markers } = daemon
  const { client } = markers
  const agreement = new Agreement(markers, journal, peers)
  const imported = agreement.marker('imported')
  if (!journal.has('imported')) {
    await markers.until(async () => {
      if (!agreement.isCoordinator) return (await markers.has(imported)) ? undefined : 'the import on another machine'
      const silent = (await Array.fromAsync(client.peers(markers.call))).filter(({ error }) => error !== '')
      return silent.map(({ id }) => peers.find(peer => peer.id === id)?.name || id).join(', ') || undefined
    })
    using line = new Progress({ logMs: 10_000 })
    if (isImporter)
      for await (const { pins } of client.importBytes(createReadStream(journal.pinsFile), { existing: 'keep', signal: markers.signal }))
        line.show(`${pins} of ${counted(list?.pins ?? 0, 'pin')} imported`)
    if (agreement.isCoordinator) await markers.set(imported)
    await journal.save({ step: 'imported' })
  }
  await agreement.confirm(imported, { isLast: false })
  const own = agreement.marker('confirmed', self)
  await markers.remove(own)
  await markers.read(() => Array.fromAsync(client.emptyTrash({ cids: [own, imported], ...markers.call })))
  await journal.save({ step: 'confirmed' })
}

async function startFlotilla({ journal, config, daemons, signal }: Migration): Promise<void> {
  const { flotilla } = journal.state
  const ended = new AbortController()
  if (daemons.flotilla?.isClosed !== false) noteWrapped('- Start flotilla')
  if (flotilla.unit !== null) for (const step of (await planInstallation(thisMachine(), { variables: {} })).steps) await step.apply()
  else if (daemons.flotilla?.isClosed !== false) {
    const started = await startProgram(flotilla, ['daemon'], { log: join(flotilla.folder, 'flotilla.log') })
    void started.ended.then(words => ended.abort(cannotStart(`flotilla has stopped: ${words}`)))
  }
  await using daemon = openDaemon({ config, signal: AbortSignal.any([signal, ended.signal]) })
  const { markers } = daemon
  await markers.until(() =>
    markers.client.allocation(markerOf(), { consistency: 'linearizable', ...markers.call }).then(
      () => undefined,
      // A peer that asks for a token is running, and only a peer with a leader knows that a CID is not pinned.
      error => (['not_pinned', 'unauthorized'].includes(error.code) ? undefined : `flotilla: ${error.message}`)
    )
  )
}

/** The data is kept, but out of the way, because a peer that started with it would remove the pins that ipfs-cluster has made since. */
async function retireFlotilla(journal: Journal): Promise<void> {
  const { folder } = journal.state.flotilla
  const former = join(folder, `former-${(await stat(journal.pinsFile)).mtime.toISOString()}`)
  await mkdir(former, { recursive: true })
  for (const name of ['service.json', 'membership.json', 'invitation.json', 'data'])
    await renameIfExists(join(folder, name), join(former, name))
}

/** All machines import the same bytes, so that with CRDT they have the same history, and an unpin on one removes the pin on all. */
async function fillIpfsCluster(journal: Journal): Promise<void> {
  const { ipfsCluster, peers, self } = journal.state
  const { folder } = ipfsCluster
  noteWrapped(`- Import ${counted(journal.state.list?.pins ?? 0, 'pin')} into ipfs-cluster`)
  await renameIfExists(retiredConfigOf(folder), configFileOf(folder))
  // With Raft, the import takes the members from this file.
  const peerstore = join(folder, 'peerstore')
  await writeAtomically(peerstore, peers.flatMap(({ id, addresses }) => (id === self ? [] : addresses.map(one => `${one}\n`))).join(''))
  await giveToOwner(peerstore)
  const options = { input: journal.pinsFile, log: join(journal.folder, 'ipfs-cluster.log') }
  for (let attempt = 1; ; attempt++) {
    const failure = await (await startProgram(ipfsCluster, ['state', 'import', '--force'], options)).ended
    if (failure === undefined) break
    // ipfs-cluster 1.1.6 closes its store while it still works on it, which now and then ends in this panic.
    if (attempt === importAttempts || !failure.includes('pebble: closed')) throw cannotStart(`the import has failed: ${failure}`)
  }
  await journal.save({ step: 'confirmed' })
}

async function startIpfsCluster({ journal, daemons, signal }: Migration): Promise<void> {
  const { ipfsCluster, self } = journal.state
  await using daemon = openDaemon({ config: await formerConfig(ipfsCluster), signal })
  let isRunning = daemons['ipfs-cluster'] !== undefined
  if (!isRunning) noteWrapped('- Start ipfs-cluster')
  const { markers } = daemon
  const marker = markerOf('started', self)
  // With Raft, ipfs-cluster ends if it finds no leader for 20 s, and the imports of the others may take longer.
  let failure = ''
  await markers.until(async () => {
    if (ipfsCluster.unit !== null) await thisMachine().run(['systemctl', 'enable', '--now', ipfsCluster.unit])
    else if (!isRunning) {
      const { ended } = await startProgram(ipfsCluster, ['daemon'], { log: join(journal.folder, 'ipfs-cluster.log') })
      isRunning = true
      void ended.then(async words => {
        failure = words ?? ''
        await sleep(1_000, undefined, { ref: false })
        isRunning = false
      })
    }
    return markers.client.pin(marker, { replicationMin: -1, replicationMax: -1, ...markers.call }).then(
      () => undefined,
      error => `ipfs-cluster: ${failure || error.message}`
    )
  })
  await markers.set(marker)
  await markers.remove(marker)
}

async function renameIfExists(from: string, to: string): Promise<void> {
  if (existsSync(from)) await rename(from, to)
  await syncFolder(join(from, '..'))
}
