/** A cluster started by `flotilla up`, with real daemons, Kubos and sockets. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { lockOwnerOf } from '../../cli/folder/lock.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { bin } from './command.ts'
import { type Command, DaemonProcess, ownDaemon } from './daemon-process.ts'
import { killOnExit } from './kill-on-exit.ts'
import { kuboProgram } from './kubo.ts'
import { freeBase } from './ports.ts'
import { type SettledOptions, settled } from './settled.ts'
import { until } from './until.ts'

const run = promisify(execFile)

export interface LocalPeer {
  readonly name: string
  readonly id: string
  readonly role: string
  readonly pid: number
  readonly rest: string
  /** The IPFS proxy, under the key that `up --json` prints. */
  readonly door: string
  readonly pinning: string
  readonly kubo: string
  readonly gateway: string | null
  readonly dir: string
  readonly kuboDir: string
}

export class LocalCluster implements AsyncDisposable {
  readonly peers: readonly LocalPeer[]
  readonly dir: string
  readonly basePort: number
  /** The stderr output of `up`. */
  readonly complaint: () => string
  readonly #up: ChildProcess
  readonly #restarted: DaemonProcess[] = []

  private constructor(peers: readonly LocalPeer[], up: ChildProcess, rest: Pick<LocalCluster, 'dir' | 'basePort' | 'complaint'>) {
    this.peers = peers
    this.#up = up
    this.dir = rest.dir
    this.basePort = rest.basePort
    this.complaint = rest.complaint
  }

  static async start({
    peers = 3,
    dir,
    basePort,
    program = bin,
    consensus,
    ipfs,
    choosesNode = false
  }: {
    peers?: number
    dir?: string
    basePort?: number
    program?: string
    consensus?: 'raft' | 'etcd'
    /** The value of `--ipfs`, in place of the Kubo of the tests. */
    ipfs?: string
    /** Lets `up` choose between a Kubo and the built-in node. Otherwise it gets the Kubo of the tests. */
    choosesNode?: boolean
  } = {}): Promise<LocalCluster> {
    const folder = dir ?? (await mkdtemp(join(tmpdir(), 'flotilla-e2e-')))
    const port = basePort ?? (await freeBase(peers))
    const words = ['up', '--json', '--peers', String(peers), '--dir', folder, '--base-port', String(port)]
    if (consensus) words.push('--consensus', consensus)
    if (!choosesNode) words.push('--ipfs', ipfs ?? (await kuboProgram()))
    const up = killOnExit(spawn(process.execPath, [program, ...words], { stdio: ['ignore', 'pipe', 'pipe'] }))
    let output = ''
    let complaint = ''
    up.stdout?.on('data', chunk => (output += chunk))
    up.stderr?.on('data', chunk => (complaint += chunk))
    await until(
      'the cluster is ready',
      () => {
        if (up.exitCode !== null) throw new Error(`up ended with ${up.exitCode}: ${complaint}`)
        return output.includes('\n')
      },
      90_000
    )
    const { peers: ready } = JSON.parse(output)
    if (!Array.isArray(ready)) {
      if (up.exitCode === null) await once(up, 'exit')
      throw new Error(`up did not become ready: ${output}${complaint}`)
    }
    return new LocalCluster(ready, up, { dir: folder, basePort: port, complaint: () => complaint })
  }

  client(number: number): FlotillaClient {
    return new FlotillaClient({ address: this.peer(number).rest })
  }

  settled(options?: SettledOptions): Promise<void> {
    const members = this.peers.map((_, number) => ({ client: () => this.client(number) }))
    return settled(members, options)
  }

  /** The CIDs that a peer lists as pinned in the cluster. */
  async agreed(number: number): Promise<Set<string>> {
    await using client = this.client(number)
    const found = new Set<string>()
    for await (const { cid } of client.allocations()) found.add(cid)
    return found
  }

  peer(number: number): LocalPeer {
    const peer = this.peers[number]
    if (peer === undefined) throw new Error(`there is no peer ${number}`)
    return peer
  }

  /** Number of the current leader, as peer `asked` reports it. */
  async leader(asked = 0): Promise<number> {
    await using client = this.client(asked)
    const number = await until('a leader', async () => {
      const { leader } = await client.overview()
      const number = this.peers.findIndex(({ id }) => id === leader)
      return number === -1 ? undefined : String(number)
    })
    return Number(number)
  }

  /** Sends SIGKILL to a peer, and waits until its folder is free: on a busy machine, a restart can be quicker than the end of a process. */
  async kill(number: number): Promise<void> {
    const pid = await this.pidOf(number)
    process.kill(pid, 'SIGKILL')
    await until(`peer ${number} ends`, async () => (await lockOwnerOf(this.peer(number).dir)) !== pid)
  }

  /** Sends SIGTERM to a peer, and waits until it has ended. */
  async terminate(number: number): Promise<void> {
    const pid = await this.pidOf(number)
    // The process of a restarted peer may go on after it, to run another.
    const restarted = this.#restarted.find(daemon => daemon.isRunning && daemon.pid === pid)
    process.kill(pid, 'SIGTERM')
    await until(`peer ${number} ends`, () => !(restarted?.isRunning ?? isRunning(pid)))
  }

  /** The log of a peer as `up` has started it. */
  log(number: number): Promise<string> {
    return readFile(join(this.peer(number).dir, 'log'), 'utf8')
  }

  /** The current process of a peer, which may have been restarted. */
  async pidOf(number: number): Promise<number> {
    const [pid = ''] = (await readFile(join(this.peer(number).dir, 'pid'), 'utf8')).split(' ')
    return Number(pid)
  }

  /** Starts the daemon of one peer again, by default with the program of this checkout. */
  restart(number: number, program?: string): void {
    const command: Command = program === undefined ? ownDaemon : [process.execPath, program, 'daemon']
    this.#restarted.push(new DaemonProcess(command, { env: { ...process.env, FLOTILLA_PATH: this.peer(number).dir } }))
  }

  /** Runs the `ipfs` program through the IPFS proxy of a peer. */
  async ipfs(number: number, ...words: string[]): Promise<string> {
    const { stdout } = await run(process.env.KUBO_BIN ?? 'ipfs', ['--api', this.peer(number).door, ...words], {
      env: { ...process.env, IPFS_PATH: join(this.dir, 'client') }
    })
    return stdout
  }

  /** Whether the Kubo of the peer has the pin. */
  async hasPin(number: number, cid: string): Promise<boolean> {
    const answer = await fetch(`${this.peer(number).kubo}/api/v0/pin/ls?arg=${cid}&type=recursive`, { method: 'POST' })
    return answer.status === 200
  }

  /** Sends Ctrl-C. @returns the time until the end, in milliseconds */
  async stop(): Promise<number> {
    const started = performance.now()
    for (const daemon of this.#restarted) daemon.signal('SIGTERM')
    if (this.#up.exitCode === null && this.#up.signalCode === null) {
      const ended = new Promise(resolve => this.#up.on('exit', resolve))
      this.#up.kill('SIGINT')
      await ended
    }
    return performance.now() - started
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
    await Promise.all(this.#restarted.map(daemon => daemon.stop()))
    await rm(this.dir, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 })
  }
}

export function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}
