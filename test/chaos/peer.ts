/** One real `flotilla daemon` in a network of its own, and what can be done to its process. */
import { type ChildProcess, spawn } from 'node:child_process'
import { appendFileSync, closeSync, openSync, readFileSync, statSync } from 'node:fs'
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises'
import { getPriority, setPriority } from 'node:os'
import { join } from 'node:path'
import { initFolder } from '../../cli/folder/peer-folder.ts'
import { createIdentity, type PeerIdentity, writeIdentity } from '../../cluster/net/identity.ts'
import { Secret } from '../../src/secret.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import type { Multiaddr } from '../../src/types.ts'
import { bin } from '../support/command.ts'
import { addressOf, namespaceOf } from './bridge.ts'

/** Calls under way may take three seconds. */
const stopMs = 10_000
/** As long as a client waits. */
const leaveMs = 15_000
/** A thread that is less nice by this much weighs as much as three others. */
const startingNiceness = -5

export interface NewPeer {
  readonly number: number
  readonly folder: string
  readonly identity: PeerIdentity
}

export interface Build {
  /** One of the planted bugs. */
  readonly mutation: string | undefined
}

/** A process that ended, and was not killed by the harness. */
export interface Death {
  readonly peer: number
  readonly how: string
}

export class ChaosPeer {
  readonly number: number
  readonly id: string
  readonly folder: string
  /** Of the REST API. */
  readonly url: string
  /** Of the IPFS proxy. */
  readonly proxy: string
  readonly #build: Build
  readonly #onDeath: (death: Death) => void
  #child: ChildProcess | undefined
  #ended: Promise<void> = Promise.resolve()
  #isFrozen = false
  #startedMs = 0
  #bootstrap: readonly Multiaddr[] = []
  /** It founds nothing, though it may have been a founder once. */
  #joins = false

  constructor({ number, folder, identity }: NewPeer, { build, onDeath }: { build: Build; onDeath: (death: Death) => void }) {
    this.number = number
    this.id = identity.id
    this.folder = folder
    this.url = `http://${addressOf(number)}:9094`
    this.proxy = `http://${addressOf(number)}:9095`
    this.#build = build
    this.#onDeath = onDeath
  }

  get name(): string {
    return namespaceOf(this.number)
  }

  get isRunning(): boolean {
    return this.#child !== undefined
  }

  get isFrozen(): boolean {
    return this.#isFrozen
  }

  get logFile(): string {
    return join(this.folder, 'log')
  }

  /** Members to join through; a member ignores them. */
  joinThrough(members: readonly ChaosPeer[]): void {
    this.#bootstrap = members.map(({ number }) => peerAddress(number))
    this.#joins = true
  }

  /** As {@link joinThrough}, for one that was removed. */
  async joinInvited(invitation: { readonly cluster_id: string; readonly token: string }, members: readonly ChaosPeer[]): Promise<void> {
    const addresses = members.map(({ number }) => peerAddress(number))
    await writeFile(join(this.folder, 'invitation.json'), JSON.stringify({ ...invitation, addresses }))
    this.#bootstrap = []
    this.#joins = true
  }

  start(): void {
    if (this.#child !== undefined) return
    const log = openSync(this.logFile, 'a')
    const preload = (file: string, query: string) => `--import=${new URL(`./${file}?${query}`, import.meta.url).href}`
    const imports = [
      preload('clock-shift.js', `file=${encodeURIComponent(this.#shiftFile)}`),
      ...(this.#build.mutation === undefined ? [] : [preload('faulty-build.ts', `mutation=${this.#build.mutation}`)])
    ]
    const args = [process.execPath, ...imports, bin, 'daemon']
    const bootstrap = this.#bootstrap.length > 0 ? ['--bootstrap', this.#bootstrap.join()] : []
    const joins = this.#joins ? { CLUSTER_RAFT_INITPEERSET: '' } : {}
    const child = spawn('nsenter', [`--net=/run/netns/${this.name}`, ...args, ...bootstrap], {
      env: { ...process.env, ...joins, FLOTILLA_PATH: this.folder },
      stdio: ['ignore', log, log]
    })
    closeSync(log)
    this.#child = child
    this.#isFrozen = false
    this.#startedMs = performance.now()
    this.#ended = new Promise(resolve => {
      child.once('exit', (code, signal) => {
        // `kill`, `stop` and `leave` clear `#child` first.
        if (this.#child === child) {
          this.#child = undefined
          this.#onDeath({ peer: this.number, how: signal ?? `exit code ${code}` })
        }
        resolve()
      })
    })
  }

  /**
   * If the process was started after `sinceMs`, raises the priority of its main thread until the result is disposed. All machines of a round
   * share the processors, which the clients saturate. At equal priority, a start waits in the run queue several times as long as it runs,
   * which it would not on a machine of its own.
   */
  prioritizeStart(sinceMs: number): Disposable | undefined {
    const child = this.#child
    if (child?.pid === undefined || this.#startedMs < sinceMs) return undefined
    const { pid } = child
    const usual = getPriority(pid)
    setPriority(pid, usual + startingNiceness)
    return {
      [Symbol.dispose]: () => {
        if (this.#child === child) setPriority(pid, usual)
      }
    }
  }

  /** kill -9. Returns when the process is gone. */
  async kill(): Promise<void> {
    this.#signal('SIGKILL', { isTheEnd: true })
    await this.#ended
  }

  /** SIGTERM. Returns when the process is gone, of itself or by force. */
  async stop(): Promise<void> {
    const child = this.#child
    this.#signal('SIGTERM', { isTheEnd: true })
    const force = setTimeout(() => child?.kill('SIGKILL'), stopMs)
    await this.#ended
    clearTimeout(force)
  }

  /** Waits for the process to end after `request` has asked it to leave. Kills it if it does not. */
  async leave(request: () => Promise<boolean>): Promise<void> {
    const child = this.#child
    this.#child = undefined
    const force = setTimeout(() => child?.kill('SIGKILL'), leaveMs)
    if (!(await request())) child?.kill('SIGKILL')
    await this.#ended
    clearTimeout(force)
  }

  /** The peer then comes back as a new member, under its old name. The folder stays, because it may be a mount point. */
  async deleteData(): Promise<void> {
    const data = join(this.folder, 'data')
    for (const name of await readdir(data)) await rm(join(data, name), { recursive: true })
  }

  freeze(): void {
    this.#isFrozen = true
    this.#signal('SIGSTOP')
  }

  thaw(): void {
    this.#isFrozen = false
    this.#signal('SIGCONT')
  }

  /** Its wall clock is wrong by so much from now on. */
  async shiftClock(ms: number): Promise<void> {
    await writeFile(this.#shiftFile, String(ms))
    this.#signal('SIGUSR2')
  }

  /** A line of the harness among those of the peer. */
  note(text: string): void {
    appendFileSync(this.logFile, `${JSON.stringify({ chaos: text, time: Date.now() })}\n`)
  }

  /** What it has logged so far, in bytes: where {@link logged} begins to search. */
  get logBytes(): number {
    return statSync(this.logFile).size
  }

  /** Whether it has logged `text` after the first `from` bytes. */
  logged(text: string, from: number): boolean {
    return readFileSync(this.logFile).includes(text, from)
  }

  get #shiftFile(): string {
    return join(this.folder, 'clock-shift')
  }

  #signal(signal: NodeJS.Signals, { isTheEnd = false } = {}): void {
    const child = this.#child
    if (isTheEnd) this.#child = undefined
    child?.kill(signal)
  }
}

/** Folders for peers. The first `founders` of them found a cluster together. With `etcd`, its endpoints, they agree there. */
export async function makeFolders(
  dir: string,
  {
    founders,
    spare,
    trailingLogs,
    etcd
  }: { founders: number; spare: number; trailingLogs: number | undefined; etcd: readonly string[] | undefined }
): Promise<NewPeer[]> {
  const peers: NewPeer[] = []
  for (let number = 0; number < founders + spare; number++) {
    const folder = join(dir, namespaceOf(number))
    await mkdir(join(folder, 'data'), { recursive: true })
    const identity = await createIdentity()
    await writeIdentity(join(folder, 'identity.json'), identity)
    await writeFile(join(folder, 'clock-shift'), '0')
    peers.push({ number, folder, identity })
  }
  const founding = peers.slice(0, founders)
  const founderAddresses = founding.map(({ number, identity }) => parseMultiaddr(`${peerAddress(number)}/p2p/${identity.id}`))
  for (const { number, folder } of peers) {
    const isFounder = number < founders
    await initFolder(
      folder,
      {
        cluster: {
          peername: namespaceOf(number),
          secret: new Secret(new Uint8Array(32).fill(7)),
          listenMultiaddress: [peerAddress(number)],
          // The rounds decide who meets whom.
          mdnsIntervalMs: 0,
          peerAddresses: isFounder ? founderAddresses.filter((_, other) => other !== number) : []
        },
        consensus: {
          ...(etcd && { etcd: { endpoints: etcd } }),
          raft: {
            initPeerset: isFounder ? founding.map(({ identity }) => identity.id) : [],
            ...(trailingLogs !== undefined && { trailingLogs })
          }
        },
        api: {
          restapi: { httpListenMultiaddress: [parseMultiaddr('/ip4/0.0.0.0/tcp/9094')] },
          ipfsproxy: { listenMultiaddress: [parseMultiaddr('/ip4/0.0.0.0/tcp/9095')] }
        },
        flotilla: { store: 'leveldb', logLevel: 'debug', trustedNetworks: ['0.0.0.0/0'] }
      },
      { force: false, variables: {} }
    )
  }
  return peers
}

function peerAddress(number: number): Multiaddr {
  return parseMultiaddr(`/ip4/${addressOf(number)}/tcp/9096`)
}
