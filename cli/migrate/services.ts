/** Finds, stops and starts the daemons of ipfs-cluster and flotilla on this machine, with systemd or without. It needs the `/proc` of Linux. */
import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { lchown, open, readdir, readFile, readlink, stat } from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { cannotStart, messageOf } from '../../src/errors.ts'
import { environment } from '../config/environment.ts'
import { isAlive } from '../folder/lock.ts'
import { thisMachine } from '../install/machine.ts'
import { Progress } from '../output.ts'

export interface Service {
  readonly name: 'ipfs-cluster' | 'flotilla'
  readonly folder: string
  /** The program, and its arguments before the command. */
  readonly program: readonly string[]
  /** The variables that configure it. */
  readonly variables: Readonly<Record<string, string>>
  /** The unit of systemd that runs it. */
  readonly unit: string | null
}

export interface RunningDaemon {
  readonly pid: number
  readonly executable: string
  readonly words: readonly string[]
  readonly variables: Service['variables']
  readonly unit: string | null
  /** It is closed to applications, and was left by a migration that was killed. */
  readonly isClosed: boolean
}

/** A daemon that has this variable is closed to applications. */
export const closedVariable = 'FLOTILLA_MIGRATION'

/** The daemons of ipfs-cluster that this user can see, by their folders. Those in containers are left out. */
export async function ipfsClusterDaemons(): Promise<ReadonlyMap<string, number>> {
  const found = new Map<string, number>()
  const link = (path: string): Promise<string> => readlink(`/proc/${path}`).catch(() => '')
  const root = await stat('/')
  for (const pid of (await readdir('/proc')).filter(name => /^\d+$/.test(name))) {
    if (!basename(await link(`${pid}/exe`)).startsWith('ipfs-cluster-service')) continue
    const itsRoot = await stat(`/proc/${pid}/root`).catch(() => undefined)
    if (itsRoot?.dev !== root.dev || itsRoot.ino !== root.ino) continue
    for (const descriptor of await readdir(`/proc/${pid}/fd`).catch(() => [])) {
      const file = await link(`${pid}/fd/${descriptor}`)
      if (basename(file) === 'cluster.lock') found.set(dirname(file), Number(pid))
    }
  }
  return found
}

export async function daemonOf(pid: number): Promise<RunningDaemon> {
  const read = async (name: string): Promise<readonly string[]> => (await readFile(`/proc/${pid}/${name}`, 'utf8')).split('\0')
  const variables = Object.fromEntries((await read('environ')).map(entry => entry.split(/=(.*)/s, 2)))
  const unit = /\/system\.slice\/(?:.*\/)?([^/]+\.service)$/m.exec((await read('cgroup')).join())?.[1]
  return {
    pid,
    executable: (await readlink(`/proc/${pid}/exe`)).replace(/ \(deleted\)$/, ''),
    words: await read('cmdline'),
    variables: clusterVariablesIn(variables),
    // A daemon that was started by hand is also in a unit, such as that of sshd or cron, which must not be stopped.
    unit: unit !== undefined && (await propertyOf(unit, 'MainPID')) === `${pid}` ? unit : null,
    isClosed: closedVariable in variables
  }
}

export function clusterVariablesIn(variables: Readonly<Record<string, string | undefined>>): Service['variables'] {
  return Object.fromEntries(
    Object.entries(variables).flatMap(([name, value]) => (name.startsWith('CLUSTER_') ? [[name, value ?? '']] : []))
  )
}

/** @returns `unit` if systemd knows it */
export async function existingUnit(unit: string): Promise<string | null> {
  return (await propertyOf(unit, 'LoadState')) === 'loaded' ? unit : null
}

/** Never kills the daemon, because ipfs-cluster keeps changes that it has acknowledged in memory until it stops. */
export async function stopDaemon({ name, unit }: Pick<Service, 'name' | 'unit'>, pid: number | undefined): Promise<void> {
  if (unit !== null) await thisMachine().run(['systemctl', 'disable', '--now', unit])
  if (pid === undefined || !isAlive(pid)) return
  process.kill(pid, 'SIGTERM')
  using line = new Progress({ logMs: 10_000 })
  while (isAlive(pid)) {
    line.show(`Waiting for ${name} (process ${pid}) to stop`)
    await sleep(20)
  }
}

/** A daemon runs as the owner of its folder, and so could not read a file that root has written there. */
export async function giveToOwner(file: string): Promise<void> {
  const { uid, gid } = await stat(dirname(file))
  if (process.getuid?.() === 0) await lchown(file, uid, gid)
}

interface RunOptions {
  readonly variables?: Service['variables']
  readonly input?: string
  /** The file to which the output is appended. */
  readonly log: string
}

export interface Started {
  readonly pid: number
  /** Resolves to `undefined` if the program has succeeded, and otherwise to its last words. */
  readonly ended: Promise<string | undefined>
}

/** Runs a command of the service as the owner of its folder. It outlives this process, and gets no signal from the terminal. */
export async function startProgram(service: Service, words: readonly string[], { variables, input, log }: RunOptions): Promise<Started> {
  const [program = '', ...before] = service.program
  const { uid, gid } = await stat(service.folder)
  await using output = await open(log, 'a', 0o600)
  await using source = input === undefined ? undefined : await open(input)
  const { size } = await output.stat()
  const inherited = Object.entries(environment()).filter(([name]) => !/^(CLUSTER|FLOTILLA)_/.test(name))
  const folder = { [service.name === 'flotilla' ? 'FLOTILLA_PATH' : 'IPFS_CLUSTER_PATH']: service.folder }
  const env = { ...Object.fromEntries(inherited), MALLOC_ARENA_MAX: '2', ...service.variables, ...folder, ...variables }
  const stdio: StdioOptions = [source?.fd ?? 'ignore', output.fd, output.fd]
  const options = { cwd: service.folder, env, stdio, detached: true, ...(process.getuid?.() === 0 && { uid, gid }) }
  const child: ChildProcess = spawn(program, [...before, ...words], options)
  const exited = new Promise<number | null>(resolve => child.once('exit', resolve))
  await once(child, 'spawn').catch(error => {
    throw cannotStart(`${program} cannot be started: ${messageOf(error)}`, error)
  })
  // Nothing waits for the end of a daemon.
  if (words[0] === 'daemon') child.unref()
  return { pid: child.pid ?? 0, ended: exited.then(code => (code === 0 ? undefined : lastWords(log, size))) }
}

async function lastWords(log: string, start: number): Promise<string> {
  await using file = await open(log)
  const { buffer, bytesRead } = await file.read({ position: Math.max(start, (await file.stat()).size - 16_384) })
  const lines = buffer.toString('utf8', 0, bytesRead).trim().split('\n')
  return `${lines.findLast(line => /^(panic|error|flotilla)\b/.test(line)) ?? lines.at(-1)} (see ${log})`
}

async function propertyOf(unit: string, property: string): Promise<string | undefined> {
  if (!existsSync('/run/systemd/system')) return undefined
  const child = spawn('systemctl', ['show', unit, `--property=${property}`, '--value'], { stdio: ['ignore', 'pipe', 'ignore'] })
  return (await child.stdout.setEncoding('utf8').toArray()).join('').trim()
}
