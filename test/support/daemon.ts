/** A single `flotilla daemon` with a cluster of its own, in front of a Kubo that the test provides. */
import { mkdtemp, readdir, readFile, readlink, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ConfigChanges } from '../../cli/config/config.ts'
import { initFolder } from '../../cli/folder/peer-folder.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import { type Command, DaemonProcess, ownDaemon } from './daemon-process.ts'
import { fitConfigTo } from './releases.ts'
import { settled } from './settled.ts'

export class TestDaemon implements AsyncDisposable {
  readonly folder: string
  /** Port of the IPFS proxy. */
  readonly port: number
  /** Multiaddress of the IPFS proxy. */
  readonly proxy: string
  readonly rest: string
  readonly #process: DaemonProcess
  readonly #login: string | undefined

  private constructor(
    process: DaemonProcess,
    { folder, kubo, rest, login }: { folder: string; kubo: string; rest: string; login: string | undefined }
  ) {
    this.#login = login
    this.#process = process
    this.folder = folder
    this.proxy = kubo
    this.rest = rest
    this.port = Number(/\/tcp\/(\d+)/.exec(kubo)?.[1])
  }

  /**
   * @param kubo multiaddress of Kubo's API
   * @param how.variables environment variables of the daemon
   * @param how.command starts the daemon
   * @param how.login `user:password` for {@link client}
   */
  static async start(
    kubo: string,
    changes: ConfigChanges = {},
    { variables = {}, command = ownDaemon, login }: { variables?: Readonly<Record<string, string>>; command?: Command; login?: string } = {}
  ): Promise<TestDaemon> {
    const folder = await mkdtemp(join(tmpdir(), 'flotilla-peer-'))
    const anyPort = [parseMultiaddr('/ip4/127.0.0.1/tcp/0')]
    const address = parseMultiaddr(kubo)
    await initFolder(
      folder,
      {
        cluster: { peername: 'alone', listenMultiaddress: anyPort },
        api: {
          restapi: { httpListenMultiaddress: anyPort },
          ipfsproxy: { listenMultiaddress: anyPort, nodeMultiaddress: address }
        },
        ipfsConnector: { ipfshttp: { nodeMultiaddress: address } },
        ...changes
      },
      { force: false, variables: {} }
    )
    await fitConfigTo(command, folder)
    const child = new DaemonProcess(command, {
      // The port of the pinning service is a variable, because a test may replace the whole section "api".
      env: { ...process.env, CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: String(anyPort), ...variables, FLOTILLA_PATH: folder }
    })
    try {
      const { rest, kubo } = JSON.parse(await child.logs('ready')) as { rest: readonly string[]; kubo: readonly string[] }
      const daemon = new TestDaemon(child, { folder, kubo: kubo[0] ?? '', rest: rest[0] ?? '', login })
      await settled([daemon])
      return daemon
    } catch (error) {
      await child.kill()
      await rm(folder, { recursive: true, force: true })
      throw error
    }
  }

  client(): FlotillaClient {
    return new FlotillaClient({ address: this.rest, basicAuth: this.#login })
  }

  get pid(): number {
    return this.#process.pid
  }

  get isRunning(): boolean {
    return this.#process.isRunning
  }

  /** The log so far, at most the last megabyte. */
  get log(): string {
    return this.#process.output
  }

  /** Number of open sockets. */
  async sockets(): Promise<number> {
    return socketsOf(this.pid)
  }

  /** Resident memory in KiB. */
  async memory(): Promise<number> {
    return memoryOf(this.pid)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#process.stop()
    await rm(this.folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 })
  }
}

/** Reads `/proc`, so it works only on Linux. */
async function socketsOf(pid: number): Promise<number> {
  const names = await readdir(`/proc/${pid}/fd`)
  const targets = await Promise.all(names.map(name => readlink(`/proc/${pid}/fd/${name}`).catch(() => '')))
  return targets.filter(target => target.startsWith('socket:')).length
}

async function memoryOf(pid: number): Promise<number> {
  return Number(/VmRSS:\s+(\d+)/.exec(await readFile(`/proc/${pid}/status`, 'utf8'))?.[1])
}
