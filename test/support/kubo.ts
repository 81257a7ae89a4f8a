/** A real, private Kubo with ports of its own. A second one can have the same content and identity. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { ensureKubo } from '../../cli/up/kubo-binary.ts'
import { prepareKubo, setSetting } from '../../cli/up/local-kubo.ts'
import { applySync, syncChoiceKey } from '../../src/kubo/datastore.ts'
import { recommendedSettings } from '../../src/kubo/recommended-settings.ts'
import { killOnExit } from './kill-on-exit.ts'
import { freePorts } from './ports.ts'
import { sendSignal } from './send-signal.ts'
import { until } from './until.ts'

export type KuboConfig = Record<string, Record<string, unknown>>

export interface KuboOptions {
  /** Where the folder of its repository is made. */
  readonly within?: string | undefined
  /** A stopped Kubo whose repository is copied, with its identity, blocks and pins. */
  readonly like?: Pick<TestKubo, 'folder'> | undefined
  /** Changes the configuration before the start. It has the recommended settings, which {@link useDefaultSettings} removes. */
  readonly configure?: ((config: KuboConfig) => void) | undefined
  /** `Authorization` header, for a Kubo with `API.Authorizations`. */
  readonly authorization?: string | undefined
  /** Options of `ipfs daemon`. */
  readonly flags?: readonly string[] | undefined
}

/** For `configure`: Kubo gets its own defaults in place of the recommended settings, except those that keep it off the local network. */
export function useDefaultSettings(config: KuboConfig): void {
  for (const { key, kind } of recommendedSettings) if (kind !== 'network') setSetting(config, key, undefined)
}

/** As `flotilla up` does, but without syncing: no test cuts the power. */
export async function prepareTestKubo(
  binary: string,
  folder: string,
  ports: Parameters<typeof prepareKubo>[2],
  configure?: KuboOptions['configure']
): Promise<void> {
  await prepareKubo(binary, folder, ports)
  const file = join(folder, 'config')
  const config = JSON.parse(await readFile(file, 'utf8')) as KuboConfig
  setSetting(config, syncChoiceKey, false)
  applySync(config)
  configure?.(config)
  await writeFile(file, JSON.stringify(config, null, 2))
}

let program: Promise<string> | undefined

/** The path of Kubo. It is looked up once, because each lookup starts the program. */
export function kuboProgram(): Promise<string> {
  program ??= ensureKubo({ say: line => console.log(line) })
  return program
}

export class TestKubo implements AsyncDisposable {
  readonly folder: string
  readonly rpc: number
  readonly swarm: number
  readonly gateway: number
  /** Peer id, known after the first start. */
  id = ''
  readonly #binary: string
  readonly #flags: readonly string[]
  readonly #headers: Readonly<Record<string, string>>
  #process: ChildProcess | undefined

  private constructor(
    folder: string,
    { binary, authorization, flags = [] }: { binary: string } & Pick<KuboOptions, 'authorization' | 'flags'>,
    [rpc, gateway, swarm]: readonly [number, number, number]
  ) {
    this.folder = folder
    this.#binary = binary
    this.#flags = flags
    this.#headers = authorization === undefined ? {} : { authorization }
    this.rpc = rpc
    this.gateway = gateway
    this.swarm = swarm
  }

  static async start(options: KuboOptions = {}): Promise<TestKubo> {
    const kubo = await TestKubo.prepare(options)
    try {
      await kuboStarted(kubo)
      return kubo
    } catch (error) {
      await kubo[Symbol.asyncDispose]()
      throw error
    }
  }

  /** Makes a repository without starting the daemon. */
  static async prepare({ like, configure, authorization, flags, within = tmpdir() }: KuboOptions = {}): Promise<TestKubo> {
    const binary = await kuboProgram()
    const folder = await mkdtemp(join(within, 'flotilla-kubo-'))
    if (like) await cp(like.folder, folder, { recursive: true, filter: path => !path.endsWith('repo.lock') && !path.endsWith('/api') })
    const kubo = new TestKubo(folder, { binary, authorization, flags }, await freePorts())
    await prepareTestKubo(binary, folder, kubo, configure)
    return kubo
  }

  /** Without a slash at its end. */
  get url(): string {
    return `http://127.0.0.1:${this.rpc}`
  }

  get address(): string {
    return `/ip4/127.0.0.1/tcp/${this.rpc}`
  }

  get pid(): number {
    return this.#process?.pid ?? 0
  }

  async run(headers = this.#headers): Promise<void> {
    let complaint = ''
    const child = killOnExit(
      spawn(this.#binary, ['daemon', ...this.#flags], {
        env: { ...process.env, IPFS_PATH: this.folder },
        stdio: ['ignore', 'ignore', 'pipe']
      })
    )
    this.#process = child
    child.stderr?.on('data', chunk => (complaint = `${complaint}${chunk}`.slice(-2_000)))
    const id = async () => {
      if (child.exitCode !== null || child.signalCode !== null) throw new Error(`Kubo ended with ${child.exitCode}: ${complaint}`)
      const answer = await fetch(`${this.url}/api/v0/id`, { method: 'POST', headers, signal: AbortSignal.timeout(60_000) }).catch(
        () => undefined
      )
      return answer?.ok ? ((await answer.json()) as { ID: string }).ID : undefined
    }
    this.id = await until('Kubo answers', id, 60_000)
  }

  freeze(): void {
    if (this.#process) sendSignal(this.#process, 'SIGSTOP')
  }

  thaw(): void {
    this.#process?.kill('SIGCONT')
  }

  async kill(): Promise<void> {
    await this.#end('SIGKILL')
  }

  async stop(): Promise<void> {
    await this.#end('SIGTERM')
  }

  /** Removes all content of a stopped Kubo, but not its identity. */
  empty(): Promise<void> {
    return emptyRepository(this.#binary, this.folder)
  }

  /** Sends a POST request, and reads the whole answer. */
  async call(path: string, body?: FormData): Promise<{ status: number; text: string }> {
    const answer = await fetch(`${this.url}/api/v0/${path}`, { method: 'POST', headers: this.#headers, ...(body ? { body } : {}) })
    return { status: answer.status, text: await answer.text() }
  }

  /** Commands that run in this Kubo now, without the one that lists them. */
  async running(): Promise<readonly string[]> {
    const { text } = await this.call('diag/cmds')
    const commands = JSON.parse(text) as readonly { readonly Active: boolean; readonly Command: string }[]
    return commands.filter(({ Active, Command }) => Active && Command !== 'diag/cmds').map(({ Command }) => Command)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.thaw()
    await this.#end('SIGKILL')
    await rm(this.folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 })
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    const child = this.#process
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    const ended = new Promise(resolve => child.once('exit', resolve))
    child.kill(signal)
    await ended
  }
}

/** Makes the repository of a stopped Kubo again, with the same identity and configuration. */
export async function emptyRepository(binary: string, folder: string): Promise<void> {
  const kept = await readFile(join(folder, 'config'))
  await rm(folder, { recursive: true })
  await mkdir(folder)
  const copy = join(folder, 'config-before')
  await writeFile(copy, kept)
  await promisify(execFile)(binary, ['init', copy], { env: { ...process.env, IPFS_PATH: folder } })
}

async function kuboStarted(kubo: TestKubo): Promise<void> {
  await kubo.run()
  // The API answers before Kubo has made the first pins of a new repository.
  await until('Kubo answers pin ls', async () => (await kubo.call('pin/ls')).status === 200)
}
