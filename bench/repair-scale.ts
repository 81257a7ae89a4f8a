/**
 * `npm run bench -- repair-scale PINS`: real peers with a long list, of which 1 % is dead, and a stand-in for their Kubos. Each pin has three
 * holders. It measures the start, an idle peer, a sweep and the list of failed pins. Then a member dies: how soon are its pins counted
 * as short, and how soon after `repin_delay` does the first one move? No scrub is due meanwhile.
 *
 * Environment: MEMBERS (default 5); RUNNING, how many of them run and vote (all). If some do not, those count as dead from the start,
 * and DELAY is `repin_delay` in seconds (600), which should outlast the start.
 * IDLE, the seconds for which idle peers are measured (60); TMPDIR (/var/tmp).
 * TEMPLATES, a folder on the same disk that keeps the peers' folders for later runs, because ten million pins take 20 minutes to write.
 */
import { existsSync } from 'node:fs'
import { mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { initFolder } from '../cli/folder/peer-folder.ts'
import { createIdentity } from '../cluster/net/identity.ts'
import { cheapChecks } from '../cluster/tracker/reconciler.ts'
import { FlotillaClient } from '../src/client/node-client.ts'
import { parseMultiaddr } from '../src/text/codec.ts'
import { DaemonProcess } from '../test/support/daemon-process.ts'
import { installPackage } from '../test/support/package.ts'
import { until } from '../test/support/until.ts'
import { cpuMs, memoryMiB, settled } from './processes.ts'
import { copyFolder, writeFolders } from './repair-scale-folders.ts'
import { pinsHeldBy } from './repair-scale-list.ts'

const pins = Number(process.argv[2] ?? 300_000)
const memberCount = Number(process.env.MEMBERS ?? 5)
const runningCount = Number(process.env.RUNNING ?? memberCount)
const idleMs = 1_000 * Number(process.env.IDLE ?? 60)
const isPartial = runningCount < memberCount
const repinDelayMs = isPartial ? 1_000 * Number(process.env.DELAY ?? 600) : 15_000
const sweepIntervalMs = 720_000
const limitMs = 3_600_000
const portOffsets = { rest: 0, proxy: 1, peers: 2, pinning: 3, kubo: 5 } as const
const portOf = (number: number, port: keyof typeof portOffsets): number => 26_000 + 10 * number + portOffsets[port]
const addressOf = (number: number, port: keyof typeof portOffsets): string => `/ip4/127.0.0.1/tcp/${portOf(number, port)}`
const numbers = Array.from({ length: memberCount }, (_, number) => number)
const running = numbers.slice(0, runningCount)

await using opened = new AsyncDisposableStack()
const folder = await mkdtemp(join(process.env.TMPDIR ?? '/var/tmp', 'bench-repair-scale-'))
opened.defer(() => rm(folder, { recursive: true, force: true, maxRetries: 10 }))
const { program } = opened.use(await installPackage())
await prepare()
const clients = running.map(number => opened.use(new FlotillaClient({ address: addressOf(number, 'rest') })))
const client = clients[0] as FlotillaClient // one runs at least
const startMs = performance.now()
const peers = await start()
const { term: firstTerm, leader, peers: roster } = await client.overview()
const leaderNumber = Number(roster.find(({ id }) => id === leader)?.name.replace('peer-', ''))
if (!isPartial) await measureRest()
await measureRepair()

async function prepare(): Promise<void> {
  const template = join(process.env.TEMPLATES ?? folder, `${pins}-pins-${runningCount}-of-${memberCount}`)
  if (!existsSync(template)) await writeTemplate(template)
  for (const number of running) copyFolder(join(template, `peer-${number}`), join(folder, `peer-${number}`))
  const kubos: readonly string[] = JSON.parse(await readFile(join(template, 'kubos.json'), 'utf8'))
  const command = [process.execPath, join(import.meta.dirname, 'repair-scale-kubo.ts'), String(pins), ...kubos] as const
  await opened.use(new DaemonProcess(command, { env: process.env })).says('listening')
}

async function writeTemplate(template: string): Promise<void> {
  const draft = join(folder, 'draft')
  const members = []
  const kubos: string[] = []
  for (const number of numbers) {
    const { identity } = await initFolder(join(draft, `peer-${number}`), {}, { force: true, variables: {} })
    members.push({ id: identity.id, name: `peer-${number}`, addresses: [parseMultiaddr(addressOf(number, 'peers'))] })
    kubos.push(`${portOf(number, 'kubo')}:${(await createIdentity()).id}`)
  }
  say('writing the folders')
  const folders = running.map(number => join(draft, `peer-${number}`, 'data'))
  const indexMs = await writeFolders({ pins, members, folders }, join(draft, 'shared'))
  say(`indexing the pins took ${seconds(indexMs)} of processor time`)
  await writeFile(join(draft, 'kubos.json'), JSON.stringify(kubos))
  await rename(draft, template)
}

async function start(): Promise<readonly DaemonProcess[]> {
  const started = running.map(number => opened.use(new DaemonProcess([program, 'daemon'], { env: variablesOf(number) })))
  const after = async (what: string, work: Promise<unknown>) => work.then(() => say(`start: ${what} after ${since(startMs)}`))
  await after('all answer', Promise.all(started.map(peer => peer.says('"msg":"ready"', limitMs))))
  const checked = after('stores checked', Promise.all(started.map(peer => peer.says('"msg":"store checked"', limitMs))))
  const haveSwept = async () => (await client.overview()).peers.filter(({ recordsAgeMs }) => recordsAgeMs != null).length === runningCount
  await after('records compared with the Kubos', poll(haveSwept, 2_000))
  const sweptMs = performance.now()
  const short = await poll(async () => {
    const count = await client.shortage()
    return count && count.unreachable < (isPartial ? pins : 1) && count.short >= pins / 100 && count
  }, 500)
  say(`start: counted ${since(sweptMs)} later: ${JSON.stringify(short)}`)
  await checked
  return started
}

async function measureRest(): Promise<void> {
  const pids = peers.map(({ pid }) => pid)
  await settled(pids, 60_000)
  const idleShares = await cpuDuring(() => sleep(idleMs)).then(all => all.map(ms => ms / idleMs))
  say(
    `idle: ${idleShares.map(percent).join(', ')} of a core; ${pids.map(pid => memoryMiB(pid)).join(', ')} MiB; peer-${leaderNumber} leads`
  )

  const swept = clients[leaderNumber] ?? client
  const sweepStartMs = performance.now()
  const sweepMs = await cpuDuring(async () => {
    // `pin recover` would also scrub every copy.
    await fetch(`http://127.0.0.1:${portOf(leaderNumber, 'kubo')}/deny`)
    const ageMs = async () => (await swept.overview()).peers.find(({ id }) => id === leader)?.recordsAgeMs ?? Number.POSITIVE_INFINITY
    await poll(async () => (await ageMs()) < performance.now() - sweepStartMs, 1_000)
  }).then(all => all[leaderNumber] ?? 0)
  const intervalMs = sweepIntervalMs * Math.max(1, shareOf(leaderNumber) / cheapChecks.sweepPinsMax)
  const average = (idleShares[leaderNumber] ?? 0) + sweepMs / intervalMs
  say(`sweep at the leader: ${seconds(sweepMs)} of processor time every ${seconds(intervalMs)}, so ${percent(average)} of a core in all`)

  const listStartMs = performance.now()
  const failed = await Array.fromAsync(client.statuses({ filter: ['pin_error'] }), () => null)
  say(`${failed.length} failed pins listed in ${since(listStartMs)}`)
}

async function measureRepair(): Promise<void> {
  const victim = isPartial ? undefined : running.findLast(number => number !== 0 && number !== leaderNumber)
  // Settings cannot be changed while members have never answered.
  if (!isPartial) await client.changeConfig({ set: { repin_delay: `${repinDelayMs}ms` } })
  const silentMs = isPartial ? startMs : performance.now()
  if (victim !== undefined) {
    await peers[victim]?.kill()
    const lost = shareOf(victim)
    const count = await poll(async () => client.shortage().then(found => found && found.short >= 0.99 * lost && found), 200)
    say(`peer-${victim} has died with ${lost} copies. Counted ${since(silentMs)} later: ${JSON.stringify(count)}`)
  }
  await poll(async () => (await fetched()) > 0, 200)
  say(`first new copy ${since(silentMs + repinDelayMs)} after repin_delay`)
  const before = await fetched()
  await sleep(20_000)
  const alive = peers.filter(({ isRunning }) => isRunning)
  say(`then ${Math.round(((await fetched()) - before) / 20)} copies a second; ${alive.map(({ pid }) => memoryMiB(pid)).join(', ')} MiB`)
  const elections = (await client.overview()).term - firstTerm
  say(`peaks: ${alive.map(({ pid }) => memoryMiB(pid, 'VmHWM')).join(', ')} MiB; elections: ${elections}`)
  if (elections > 0) for (const [number, { output }] of peers.entries()) showLeaderChanges(number, output)
}

function showLeaderChanges(number: number, output: string): void {
  for (const line of output.split('\n')) if (/"role":"candidate"|is asked to lead/.test(line)) console.log(`peer-${number}: ${line}`)
}

function variablesOf(number: number): NodeJS.ProcessEnv {
  return {
    ...process.env,
    FLOTILLA_PATH: join(folder, `peer-${number}`),
    CLUSTER_SECRET: '5c'.repeat(32),
    CLUSTER_PEERNAME: `peer-${number}`,
    CLUSTER_MDNSINTERVAL: '0s',
    CLUSTER_FLOTILLA_REPINDELAY: isPartial ? `${repinDelayMs}ms` : '20d',
    CLUSTER_LISTENMULTIADDRESS: addressOf(number, 'peers'),
    CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: addressOf(number, 'rest'),
    CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: addressOf(number, 'proxy'),
    CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: addressOf(number, 'pinning'),
    CLUSTER_IPFSHTTP_NODEMULTIADDRESS: addressOf(number, 'kubo'),
    CLUSTER_IPFSPROXY_NODEMULTIADDRESS: addressOf(number, 'kubo')
  }
}

/** @returns the processor time of each peer, in milliseconds */
async function cpuDuring(work: () => Promise<unknown>): Promise<readonly number[]> {
  const before = peers.map(({ pid }) => cpuMs([pid]))
  await work()
  return peers.map(({ pid }, at) => cpuMs([pid]) - (before[at] ?? 0))
}

/** Asks rarely, because each question costs the peers time. */
function poll<T>(check: () => Promise<T | false | null>, intervalMs: number): Promise<T> {
  return until('the step', async () => (await check().catch(() => null)) || (await sleep(intervalMs)), limitMs) as Promise<T> // it is truthy
}

async function fetched(): Promise<number> {
  return Number(await (await fetch(`http://127.0.0.1:${portOf(0, 'kubo')}/fetched`)).text())
}

function shareOf(member: number): number {
  return pinsHeldBy(member, { pins, members: memberCount }).reduce(count => count + 1, 0)
}

function say(text: string): void {
  console.log(`${new Date().toISOString().slice(11, 19)} ${pins} pins: ${text}`)
}

function since(fromMs: number): string {
  return seconds(performance.now() - fromMs)
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`
}

function percent(share: number): string {
  return `${(100 * share).toFixed(1)} %`
}
