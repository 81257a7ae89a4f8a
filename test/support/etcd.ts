/** Real members of etcd on this machine. Tests that need them are skipped where the program is missing. */
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process'
import { subscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import type { ClientHttp2Stream, OutgoingHttpHeaders } from 'node:http2'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { EtcdSettings } from '../../cluster/consensus/etcd/settings.ts'
import { EtcdLinks } from './etcd-links.ts'
import { holdTime } from './idle-time.ts'
import { killOnExit } from './kill-on-exit.ts'
import { freeBase } from './ports.ts'
import { sendSignal } from './send-signal.ts'
import { until } from './until.ts'

const run = promisify(execFile)

/** The reason to skip a test; `false` if etcd is there. */
export const withoutEtcd: string | false = (() => {
  try {
    execFileSync('etcd', ['--version'], { stdio: 'ignore' })
    execFileSync('etcdctl', ['version'], { stdio: 'ignore', env: { ...process.env, ETCDCTL_API: '3' } })
    return false
  } catch {
    return 'etcd or etcdctl is not installed'
  }
})()

const isTimeVirtual = process.env.TEST_CLOCK === 'virtual'
/** etcd ends a lease in real time. Peers on virtual time renew it later than that on a busy machine, so theirs must outlast the test. */
export const leaseSettings: { readonly lease?: string } = isTimeVirtual ? { lease: '1h' } : {}

// Virtual time waits for the answer to each call, because a peer that gets none for a second takes etcd for unreachable.
if (isTimeVirtual)
  subscribe('http2.client.stream.start', message => {
    const { stream, headers } = message as { stream: ClientHttp2Stream; headers: OutgoingHttpHeaders }
    if (!/^\/etcdserverpb\.(?!Watch)/.test(String(headers[':path']))) return
    const held = holdTime()
    stream.once('close', () => held[Symbol.dispose]())
  })

/** What can be wrong with one member: it does not reach the others, its process stands still, or its clients do not reach it. */
export const memberFaults = ['cut off', 'frozen', 'unreachable'] as const
export type MemberFault = (typeof memberFaults)[number]

/** Behind a relay, a member listens so many ports above the one that others know. */
const relayOffset = 2

interface Member {
  readonly name: string
  readonly client: number
  readonly peer: number
  process: ChildProcess | undefined
}

export class EtcdServers implements AsyncDisposable {
  readonly #folder: string
  readonly #members: Member[]
  #links: EtcdLinks | undefined
  readonly #words: readonly string[]
  readonly #scheme: string

  private constructor(folder: string, members: Member[], { words, scheme }: { words: readonly string[]; scheme: string }) {
    this.#folder = folder
    this.#members = members
    this.#words = words
    this.#scheme = scheme
  }

  /**
   * @param options.words more options for each member
   * @param options.hasRelays needed for {@link fail}
   */
  static async start({
    members = 1,
    words = [],
    scheme = 'http',
    hasRelays = false
  }: {
    members?: number
    words?: readonly string[]
    scheme?: 'http' | 'https'
    hasRelays?: boolean
  } = {}): Promise<EtcdServers> {
    const folder = await mkdtemp(join(tmpdir(), 'flotilla-etcd-'))
    const base = await freeBase(members)
    const all = Array.from({ length: members }, (_, at): Member => {
      const client = base + 10 * at
      return { name: `e${at}`, client, peer: client + 1, process: undefined }
    })
    const servers = new EtcdServers(folder, all, { words, scheme })
    if (hasRelays) servers.#links = new EtcdLinks()
    for (const member of all) await servers.#relay(member)
    await Promise.all(all.map((_, at) => servers.begin(at)))
    return servers
  }

  get endpoints(): readonly string[] {
    return this.#members.map(({ client }) => `${this.#scheme}://127.0.0.1:${client}`)
  }

  /** Processes of the members that were started. */
  get pids(): readonly number[] {
    return this.#members.flatMap(({ process }) => process?.pid ?? [])
  }

  get settings(): EtcdSettings {
    return {
      endpoints: this.endpoints,
      prefix: 'flotilla/',
      caFile: null,
      certFile: null,
      keyFile: null,
      user: '',
      password: null,
      leaseMs: isTimeVirtual ? 3_600_000 : 2_000
    }
  }

  /** Starts a member, also one that was killed. @param words more options for this time */
  async begin(at: number, words: readonly string[] = []): Promise<void> {
    const member = this.#member(at)
    const { name, client, peer } = member
    const [clients, peers] = [`${this.#scheme}://127.0.0.1:${client}`, `http://127.0.0.1:${peer}`]
    const cluster = this.#members.map(one => `${one.name}=http://127.0.0.1:${one.peer}`).join()
    const offset = this.#links ? relayOffset : 0
    const options = {
      '--name': name,
      '--data-dir': this.folderOf(at),
      '--listen-client-urls': `${this.#scheme}://127.0.0.1:${client + offset}`,
      '--advertise-client-urls': clients,
      '--listen-peer-urls': `http://127.0.0.1:${peer + offset}`,
      '--initial-advertise-peer-urls': peers,
      '--initial-cluster': cluster,
      '--log-level': 'error'
    }
    member.process = killOnExit(spawn('etcd', [...Object.entries(options).flat(), ...this.#words, ...words], { stdio: 'ignore' }))
    await until('etcd listens', () => isListening(client + offset), 20_000)
  }

  /** Starts one more member, without a vote. @returns its endpoint */
  async addLearner(): Promise<string> {
    const client = await freeBase(1)
    const at = this.#members.length
    const member: Member = { name: `e${at}`, client, peer: client + 1, process: undefined }
    const add = () => this.ctl('member', 'add', member.name, '--learner', '--peer-urls', `http://127.0.0.1:${member.peer}`)
    // etcd refuses until its members have been connected for five seconds.
    await until('etcd takes a learner', () => add().catch(() => undefined), 30_000)
    this.#members.push(member)
    await this.#relay(member)
    await this.begin(at, ['--initial-cluster-state', 'existing'])
    const endpoint = `${this.#scheme}://127.0.0.1:${client}`
    await until(
      'the learner answers',
      () =>
        this.ctlAt([endpoint], 'get', 'any', '--consistency', 's').then(
          () => true,
          () => false
        ),
      30_000
    )
    return endpoint
  }

  /** @returns what ends the fault */
  async fail(at: number, fault: MemberFault): Promise<() => Promise<void>> {
    if (fault === 'frozen') {
      await this.kill(at, 'SIGSTOP')
      return () => this.kill(at, 'SIGCONT')
    }
    if (this.#links === undefined) throw new Error('the members have no relays')
    const { client, peer } = this.#member(at)
    const heal = this.#links.cut(fault === 'cut off' ? peer : client)
    return async () => heal()
  }

  /** Returns once each member answers a linearizable read. */
  async whole(): Promise<void> {
    for (const endpoint of this.endpoints)
      await until(
        `${endpoint} works`,
        () =>
          this.ctlAt([endpoint], 'get', 'any').then(
            () => true,
            () => false
          ),
        30_000
      )
  }

  /** Where a member listens for the others. */
  peerUrl(at: number): string {
    return `http://127.0.0.1:${this.#member(at).peer}`
  }

  folderOf(at: number): string {
    return join(this.#folder, `e${at}`)
  }

  async kill(at: number, signal: 'SIGKILL' | 'SIGSTOP' | 'SIGCONT' = 'SIGKILL'): Promise<void> {
    const { process: child } = this.#member(at)
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    sendSignal(child, signal)
    if (signal === 'SIGKILL') await once(child, 'exit')
  }

  /** Replaces the folder of the only member, which does not run, by what `etcdctl snapshot save` has written. */
  async restore(at: number, backup: string): Promise<void> {
    const [{ name }, url] = [this.#member(at), this.peerUrl(at)]
    await rm(this.folderOf(at), { recursive: true })
    const options = ['--name', name, '--data-dir', this.folderOf(at), '--initial-cluster', `${name}=${url}`]
    const words = ['snapshot', 'restore', backup, ...options, '--initial-advertise-peer-urls', url]
    // A program of its own since etcd 3.5, and only there since 3.6.
    await run('etcdutl', words).catch(error => {
      if (error.code !== 'ENOENT') throw error
      return this.ctl(...words)
    })
  }

  async leader(): Promise<number> {
    return until('a leader of etcd', async () => {
      const found = JSON.parse(await this.ctl('endpoint', 'status', '-w', 'json')) as {
        Status: { header: { member_id: number }; leader: number }
      }[]
      const at = found.findIndex(({ Status: { header, leader } }) => leader !== 0 && leader === header.member_id)
      return at === -1 ? undefined : { at }
    }).then(({ at }) => at)
  }

  ctl(...words: string[]): Promise<string> {
    return this.ctlAt(this.endpoints, ...words)
  }

  async ctlAt(endpoints: readonly string[], ...words: string[]): Promise<string> {
    const env = { ...process.env, ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: endpoints.join() }
    return (await run('etcdctl', words, { env, maxBuffer: 64 << 20 })).stdout
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const at of this.#members.keys()) {
      await this.kill(at, 'SIGCONT')
      await this.kill(at)
    }
    await this.#links?.[Symbol.asyncDispose]()
    await rm(this.#folder, { recursive: true, force: true })
  }

  async #relay({ client, peer }: Member): Promise<void> {
    for (const port of [client, peer]) await this.#links?.open({ port, target: port + relayOffset })
  }

  #member(at: number): Member {
    const member = this.#members[at]
    if (member === undefined) throw new Error(`there is no member ${at}`)
    return member
  }
}

async function isListening(port: number): Promise<boolean> {
  const { connect } = await import('node:net')
  return new Promise(resolve => {
    const socket = connect(port, '127.0.0.1')
    const end = (is: boolean) => {
      socket.destroy()
      resolve(is)
    }
    socket.once('connect', () => end(true))
    socket.once('error', () => end(false))
  })
}
