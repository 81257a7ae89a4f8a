/** The course of a soak: a cluster of the last release under load is upgraded, maintained and killed at random, then lost and restored. */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { bin } from '../support/command.ts'
import { freeBase } from '../support/ports.ts'
import { released, releasedProgram } from '../support/releases.ts'
import { bulkCids, bulkPinsMax, changeInBulk } from './bulk.ts'
import { Cluster, type Machine } from './cluster.ts'
import { Customers, owners } from './customers.ts'
import { flipByte, kill, sicken } from './faults.ts'
import { bytesOf, type Ledger } from './ledger.ts'
import { type CommandOptions, flotilla, Kubo, Service } from './programs.ts'
import { startProxies } from './proxies.ts'
import type { Resources } from './resources.ts'
import { type Run, waitFor } from './run.ts'
import { Site } from './site.ts'

interface Settings {
  readonly minutes: number
  readonly losesContent: boolean
}

/** The follower follows the pins of this customer. */
const [publisher] = owners

export async function soak(run: Run, resources: Resources, { minutes, losesContent }: Settings): Promise<void> {
  await using opened = new AsyncDisposableStack()
  const base = await freeBase(3)
  const ports = [base, base + 10, base + 20]
  const proxies = opened.use(await startProxies(join(run.folder, 'data'), ports))
  const cluster = opened.use(new Cluster(run, { proxies, ports }))
  const [origin, volunteer] = await Promise.all([Kubo.start(run, 'origin-kubo'), Kubo.start(run, 'follower-kubo')])
  await run.fault(async begin => {
    begin('a cluster of the last release is founded')
    await cluster.found(await releasedProgram(released))
  })
  const { link } = await cluster.client.publish('library', { prefix: `${publisher}/`, addresses: [proxies.url('gateway')] })
  const follower = new Service(run, 'follower', {
    command: [bin, 'follow', link, '--name', 'library', '--space', '800MB', '--kubo', volunteer.repository.address],
    variables: { FLOTILLA_FOLLOW_PATH: join(run.folder, 'data/follower'), NODE_EXTRA_CA_CERTS: proxies.authorityFile }
  })
  const outsiders = [follower, volunteer.service, origin.service]
  const endOutsiders = async () => void (await Promise.all(outsiders.map(service => service.end('SIGKILL'))))
  opened.defer(endOutsiders)
  follower.start()
  const customers = new Customers(run, { cluster, origin })
  const site = new Site(run, cluster)
  await customers.start()
  opened.defer(() => run.end())

  const [beganMs, lengthMs] = [performance.now(), minutes * 60_000]
  const sleepUntil = (timeMs: number) => sleep(Math.max(0, timeMs - performance.now()))
  // From a quarter of the time on, the first peer is not killed, so that a leak can show in it.
  const sparedFromMs = beganMs + lengthMs / 4
  const spared = () => (performance.now() > sparedFromMs ? cluster.machines[0]?.peer : undefined)
  run.every(5_000, async () => cluster.machines.map(machine => resources.sample(machine)))
  run.every(60_000, async () => run.say(summaryOf(run)))
  run.every(minutes < 10 ? 25_000 : 45_000, random => kill(run, { cluster, others: [follower, volunteer.service], spared, random }))

  const stay = () => sleep(lengthMs / 30)
  await stay()
  await cluster.upgrade(stay)
  await site.start()
  const backup = await startBackups(run, cluster)
  const pauseMs = Math.min(lengthMs / 8, 120_000)
  run.every(pauseMs, random => sicken(run, cluster, random))
  // A scrub of the bulk pins takes longer than the soak waits for a repair.
  run.every(pauseMs, async random => run.hasBulkPins || flipByte(run, { cluster, customers }, random))
  // Both would otherwise keep what was removed for days.
  run.every(60_000, () => cluster.insist('trash', 'empty', '--until', '1m', '--yes'))
  run.every(60_000, () => flotilla(run, ['follow', 'tidy', 'library'], { variables: follower.variables }))
  const random = run.random.fork()
  let bulk = bulkCids(Math.min(bulkPinsMax, 300 * minutes))
  for (const cid of bulk) customers.ledger.cids.add(cid)
  do {
    // A restart would empty the caches again.
    if (spared() && bulk.length > 0) {
      run.hasBulkPins = true
      await run.calm()
      await run.check(changeInBulk(run, cluster, bulk))
      run.hasBulkPins = false
      bulk = []
    }
    const nextMs = performance.now() + Math.min(lengthMs / 3, 600_000)
    await run.check(cluster.drainAndBalance(random.any(cluster.machines) as Machine))
    await cluster.replace(random.between(1, 2))
    await sleepUntil(Math.min(nextMs, bulk.length > 0 ? sparedFromMs + 1_000 : beganMs + lengthMs))
  } while (performance.now() < beganMs + lengthMs)
  await run.end()

  run.say('the load has ended')
  await run.calm()
  await run.check(cluster.hasAllCopies())
  await run.check(cluster.isSpread())
  await run.check(followerHasAll(volunteer, customers.ledger))
  // Nobody else can make up for a loss from here on.
  await endOutsiders()
  await run.check(backup(['create']))
  await run.check(backup(['check']))
  if (losesContent) await loseContent(run, cluster, customers.ledger)
  const verify = async (where: string) => {
    await run.check(customers.verify(where))
    await run.check(site.verify(where))
    await run.check(waitFor(`${where} is healthy`, async () => (await cluster.client.overview()).problems.join(' ')))
  }
  await verify('the cluster')
  await run.check(hasNoLeftovers(cluster, customers.ledger))

  await run.fault(async begin => {
    begin('all machines are lost, and the backup is restored into a new cluster')
    await cluster.destroyMachines()
    await cluster.found(bin)
  })
  await run.calm()
  await backup(['restore', '--yes'], { cache: 'new cache' })
  await run.check(cluster.hasAllCopies())
  await verify('the restored cluster')
}

export function summaryOf({ counts, findings }: Run): string {
  return [...Array.from(counts, ([what, count]) => `${what} ${count}`).sort(), `findings ${findings.length}`].join(', ')
}

/** Backs up, checks and prunes again and again, with a token of its own. @returns a function that runs `flotilla backup` on the target */
async function startBackups(run: Run, cluster: Cluster) {
  let made = 0
  const token = await run.insist('a token for backups', () => cluster.client.addToken(`backup-${made++}`, { may: 'administer' }))
  const passphrase = { FLOTILLA_BACKUP_PASSPHRASE: randomBytes(16).toString('hex') }
  const secrets = { FLOTILLA_TOKEN: token.token.reveal(), ...passphrase }
  for (const secret of Object.values(secrets)) run.secrets.add(secret)
  type Options = Pick<CommandOptions, 'killer' | 'signal' | 'mayBeIncomplete'> & { readonly cache?: string }
  const backup = async ([verb = '', ...words]: readonly string[], { cache = 'cache', ...options }: Options = {}) => {
    // A new cluster does not know the token yet.
    const variables = { ...(verb === 'restore' ? passphrase : secrets), XDG_CACHE_HOME: join(run.folder, 'data', cache) }
    const out = await cluster.command(['backup', verb, join(run.folder, 'data/backup'), ...words], { ...options, variables })
    if (out !== undefined) run.count(`backup ${verb}`)
    return out
  }
  await run.insist('the first backup', signal => backup(['create'], { signal }))
  run.every(40_000, async killer => {
    await run.attempt('backup create', signal => backup(['create'], { killer, signal }))
    // These need no cluster, so no fault excuses them.
    await backup(['check'], { killer, mayBeIncomplete: true })
    await backup(['prune', '--keep', '2', '--yes'], { killer })
  })
  return backup
}

function followerHasAll(kubo: Kubo, ledger: Ledger): Promise<void> {
  const lacking = new Set(ledger.of(publisher).filter(({ state }) => state === 'pinned'))
  return waitFor('the follower has every published pin', async () => {
    const pins = await kubo.pins()
    for (const entry of lacking)
      if (pins.has(entry.content.cid) && (await kubo.has(entry.content.cid, bytesOf(entry.content)))) lacking.delete(entry)
    return lacking.size > 0 && `it lacks ${lacking.size}, such as ${[...lacking][0]?.content.cid}`
  })
}

/** A copy that is never removed would fill a disk in the end. */
async function hasNoLeftovers(cluster: Cluster, ledger: Ledger): Promise<void> {
  await cluster.insist('trash', 'empty', '--all', '--yes')
  const removed = ledger.cids.difference(ledger.mayStay).difference(new Set(ledger.entries.values().map(({ content }) => content.cid)))
  const leftIn = async ({ kubo }: Machine) => Array.from(removed.intersection(await kubo.pins()), cid => `${kubo.service.name} has ${cid}`)
  await waitFor('all that was removed is unpinned', async () => (await Promise.all(cluster.machines.map(leftIn))).flat().join(', '))
}

/** Deletes an acknowledged file from every Kubo, to show that the soak notices. */
async function loseContent(run: Run, cluster: Cluster, ledger: Ledger): Promise<void> {
  const { cid } = ledger.entries.values().find(({ state, content }) => state === 'pinned' && content.size > 100)?.content ?? {}
  run.say(`${cid} is deleted on purpose`)
  for (const path of [`pin/rm?arg=${cid}`, 'repo/gc']) await Promise.all(cluster.machines.map(({ kubo }) => kubo.repository.call(path)))
}
