/** Three real members of etcd, each in a network of its own, and what can be done to them. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { until } from '../support/until.ts'
import { addressOf, namespaceOf } from './bridge.ts'

const run = promisify(execFile)
const ports = { clients: 2379, members: 2380 }
/** An odd number, as elsewhere. */
export const members = 3
const readyMs = 30_000

export type Engine = 'raft' | 'etcd'

export class ChaosEtcd {
  /** Of their networks, behind those of the peers. */
  readonly numbers: readonly number[]
  readonly #dir: string
  readonly #children = new Map<number, ChildProcess>()

  private constructor(dir: string, numbers: readonly number[]) {
    this.#dir = dir
    this.numbers = numbers
  }

  static async start(dir: string, numbers: readonly number[]): Promise<ChaosEtcd> {
    const etcd = new ChaosEtcd(dir, numbers)
    await Promise.all(numbers.map(number => etcd.begin(number)))
    await etcd.leader()
    return etcd
  }

  get port(): number {
    return ports.clients
  }

  get endpoints(): readonly string[] {
    return this.numbers.map(number => `http://${addressOf(number)}:${ports.clients}`)
  }

  /** Starts a member, also one that was killed. */
  async begin(number: number): Promise<void> {
    const folder = join(this.#dir, `etcd-${number}`)
    const urlOf = (of: number, port: number) => `http://${addressOf(of)}:${port}`
    const options = {
      '--name': `etcd-${number}`,
      '--data-dir': join(folder, 'data'),
      '--listen-client-urls': urlOf(number, ports.clients),
      '--advertise-client-urls': urlOf(number, ports.clients),
      '--listen-peer-urls': urlOf(number, ports.members),
      '--initial-advertise-peer-urls': urlOf(number, ports.members),
      '--initial-cluster': this.numbers.map(other => `etcd-${other}=${urlOf(other, ports.members)}`).join()
    }
    await mkdir(folder, { recursive: true })
    const log = openSync(join(folder, 'log'), 'a')
    const args = [`--net=/run/netns/${namespaceOf(number)}`, 'etcd', ...Object.entries(options).flat()]
    this.#children.set(number, spawn('nsenter', args, { stdio: ['ignore', log, log] }))
    closeSync(log)
  }

  /** kill -9. Returns when the process is gone. */
  async kill(number: number): Promise<void> {
    const child = this.#children.get(number)
    this.#children.delete(number)
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    const ended = new Promise(resolve => child.once('exit', resolve))
    child.kill('SIGKILL')
    await ended
  }

  /** @throws Error where there is none for half a minute */
  async leader(): Promise<number> {
    return (await this.election()).leader
  }

  /**
   * Waits for a leader. Polling is slow on busy processors, so `leaderlessMs` is the last moment at which there certainly was none, or that
   * of this call: a duration that is measured from it is never too short.
   */
  election(): Promise<{ readonly leader: number; readonly leaderlessMs: number }> {
    let leaderlessMs = performance.now()
    const poll = async () => {
      const askedMs = performance.now()
      const numbers = [...this.#children.keys()]
      const answers = await Promise.all(numbers.map(number => this.#status(number)))
      const leader = numbers[answers.findIndex(answer => answer !== undefined && answer.leader === answer.member)]
      if (leader !== undefined) return { leader, leaderlessMs }
      if (!answers.includes(undefined)) leaderlessMs = askedMs
    }
    return until('etcd has a leader', poll, readyMs)
  }

  /** Compacts all revisions up to the current one. */
  async compact(): Promise<void> {
    const answers = await Promise.all(this.numbers.map(number => this.#status(number)))
    await this.#ctl(this.endpoints, 'compact', String(Math.max(...answers.map(answer => answer?.revision ?? 0))))
  }

  async #status(number: number): Promise<{ leader: number; member: number; revision: number } | undefined> {
    try {
      const endpoint = this.endpoints[this.numbers.indexOf(number)] ?? ''
      const [{ Status }] = JSON.parse(await this.#ctl([endpoint], 'endpoint', 'status', '-w', 'json'))
      return { leader: Status.leader, member: Status.header.member_id, revision: Status.header.revision }
    } catch {
      return undefined // it does not answer now
    }
  }

  async #ctl(endpoints: readonly string[], ...args: string[]): Promise<string> {
    const env = { ...process.env, ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: endpoints.join(), ETCDCTL_COMMAND_TIMEOUT: '1s' }
    return (await run('etcdctl', args, { env })).stdout
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.numbers.map(number => this.kill(number)))
  }
}
