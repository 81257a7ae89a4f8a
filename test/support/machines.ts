/**
 * Machines on a network of their own: a network namespace for each, and one more with the bridge between them, so that no packet reaches
 * the network of this machine. Their REST APIs are Unix sockets, which work from everywhere.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { changesFromVariables } from '../../cli/config/parse.ts'
import { initFolder } from '../../cli/folder/peer-folder.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { bin } from './command.ts'
import { DaemonProcess } from './daemon-process.ts'

/** Why there can be no such machines here, in words for people; `undefined` if there can. */
export function whyNoMachines(): string | undefined {
  const name = `flotilla-${process.pid}-try`
  const { status, stderr, error } = spawnSync('ip', ['netns', 'add', name], { encoding: 'utf8' })
  if (status === 0) {
    spawnSync('ip', ['netns', 'del', name])
    return undefined
  }
  return `network namespaces cannot be made here: ${error?.message ?? stderr.trim()}`
}

let count = 0

export class Machines implements AsyncDisposable {
  readonly folder: string
  readonly #prefix = `flotilla-${process.pid}-${count++}`
  readonly #machines: Machine[] = []

  private constructor(folder: string) {
    this.folder = folder
  }

  static async open(): Promise<Machines> {
    const machines = new Machines(await mkdtemp(join(tmpdir(), 'flotilla-machines-')))
    ip('netns', 'add', machines.#bridge)
    ip('-n', machines.#bridge, 'link', 'add', 'bridge', 'type', 'bridge')
    ip('-n', machines.#bridge, 'link', 'set', 'bridge', 'up')
    return machines
  }

  /** @param address with the length of its network, such as `10.5.0.1/24`. Without one the machine has no card yet */
  add(address?: string): Machine {
    const number = this.#machines.length
    const namespace = `${this.#prefix}-${number}`
    ip('netns', 'add', namespace)
    ip('-n', namespace, 'link', 'set', 'lo', 'up')
    const machine = new Machine({ namespace, bridge: this.#bridge, number, folder: join(this.folder, String(number)) })
    this.#machines.push(machine)
    if (address !== undefined) machine.plug(address)
    return machine
  }

  get #bridge(): string {
    return `${this.#prefix}-bridge`
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const machine of this.#machines) await machine[Symbol.asyncDispose]()
    for (const { namespace } of this.#machines) {
      spawnSync('ip', ['netns', 'del', namespace])
      await rm(join('/etc/netns', namespace), { recursive: true, force: true })
    }
    spawnSync('ip', ['netns', 'del', this.#bridge])
    await rm(this.folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 })
  }
}

interface MachineSettings {
  readonly namespace: string
  readonly bridge: string
  readonly number: number
  readonly folder: string
}

export class Machine implements AsyncDisposable {
  readonly namespace: string
  readonly folder: string
  readonly #settings: MachineSettings
  readonly #rest: string
  #cards = 0
  #daemon: DaemonProcess | undefined

  constructor(settings: MachineSettings) {
    this.#settings = settings
    this.namespace = settings.namespace
    this.folder = settings.folder
    this.#rest = `/unix${settings.folder}.sock`
  }

  /** Gives the machine a card on the bridge. A new one takes the place of the one before. */
  plug(address: string): void {
    const { namespace, bridge, number } = this.#settings
    if (this.#cards > 0) ip('-n', namespace, 'link', 'del', 'eth0')
    const cable = `c${number}-${this.#cards++}`
    ip('-n', bridge, 'link', 'add', cable, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace)
    ip('-n', bridge, 'link', 'set', cable, 'master', 'bridge', 'up')
    ip('-n', namespace, 'addr', 'add', address, 'dev', 'eth0', ...(address.includes(':') ? ['nodad'] : []))
    ip('-n', namespace, 'link', 'set', 'eth0', 'up')
  }

  /** Sets the hosts file of the machine. It holds at once, also for a daemon that runs, if there was one at its start. */
  resolve(hosts: Readonly<Record<string, readonly string[]>>): void {
    mkdirSync(join('/etc/netns', this.namespace), { recursive: true })
    const lines = Object.entries(hosts).flatMap(([name, addresses]) => addresses.map(address => `${address} ${name}`))
    writeFileSync(join('/etc/netns', this.namespace, 'hosts'), ['127.0.0.1 localhost', ...lines, ''].join('\n'))
  }

  /** Programs that start from now on ask the name server at this address. */
  askNames(address: string): void {
    mkdirSync(join('/etc/netns', this.namespace), { recursive: true })
    writeFileSync(join('/etc/netns', this.namespace, 'resolv.conf'), `nameserver ${address}\n`)
  }

  /** Starts `flotilla daemon`, with the default address for other peers, and returns before it is ready. */
  async start(variables: Readonly<Record<string, string>>, ...words: readonly string[]): Promise<void> {
    await initFolder(this.folder, changesFromVariables(variables), { force: true, variables: {} })
    this.startPrepared(variables, ...words)
  }

  /** Runs a command to its end. @returns its output */
  flotilla(words: readonly string[], input = ''): string {
    const env = { ...process.env, FLOTILLA_PATH: this.folder, FLOTILLA_HOST: this.#rest }
    return execFileSync('ip', ['netns', 'exec', this.namespace, process.execPath, bin, ...words], {
      env,
      input,
      encoding: 'utf8',
      stdio: 'pipe'
    })
  }

  /** Like {@link start}, with the folder as it is. */
  startPrepared(variables: Readonly<Record<string, string>>, ...words: readonly string[]): void {
    const env = {
      ...process.env,
      FLOTILLA_PATH: this.folder,
      CLUSTER_PEERNAME: `machine-${this.#settings.number}`,
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: this.#rest,
      ...variables
    }
    this.#daemon = new DaemonProcess(['ip', 'netns', 'exec', this.namespace, process.execPath, bin, 'daemon', ...words], { env })
  }

  get daemon(): DaemonProcess {
    if (this.#daemon === undefined) throw new Error('no daemon was started')
    return this.#daemon
  }

  client(): FlotillaClient {
    return new FlotillaClient({ address: this.#rest })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#daemon?.kill()
  }
}

function ip(...words: readonly string[]): void {
  execFileSync('ip', words, { stdio: ['ignore', 'ignore', 'pipe'] })
}
