/** Daemons of one cluster, which can be killed, frozen and started again. They have no Kubo, unless the test provides one. */
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { initFolder } from '../../cli/folder/peer-folder.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import { type Command, DaemonProcess, ownDaemon } from './daemon-process.ts'
import { freeBase } from './ports.ts'
import { fitConfigTo } from './releases.ts'

export interface Daemon {
  readonly process: DaemonProcess
  readonly client: FlotillaClient
  /** Multiaddress of the REST API. */
  readonly rest: string
  /** URL of the IPFS proxy. */
  readonly proxy: string
  /** URL of the pinning service. */
  readonly pinning: string
  /** Host and port of the metrics, if the test turns them on. */
  readonly metrics: string
  /** Host and port of the gateway, if it is open. */
  readonly gateway: string
}

export class Daemons implements AsyncDisposable {
  readonly #folder: string
  readonly #port: number
  readonly #command: Command
  readonly #secret = randomBytes(32).toString('hex')
  readonly #running: Daemon[] = []

  private constructor(folder: string, port: number, command: Command) {
    this.#folder = folder
    this.#port = port
    this.#command = command
  }

  /** @param options.command starts a daemon */
  static async open({ peers, command = ownDaemon }: { peers: number; command?: Command }): Promise<Daemons> {
    return new Daemons(await mkdtemp(join(tmpdir(), 'flotilla-daemons-')), await freeBase(peers), command)
  }

  folderOf(number: number): string {
    return join(this.#folder, String(number))
  }

  /**
   * Starts a peer. Peer 0 founds the cluster, the others join through it.
   * @param special more environment variables
   * @param options.gateway address of Kubo's gateway; the peer then opens its own
   * @param options.command starts this daemon, such as one of another version
   */
  async start(
    number: number,
    special: Readonly<Record<string, string>> = {},
    { gateway, command = this.#command }: { readonly gateway?: string; readonly command?: Command } = {}
  ): Promise<Daemon> {
    const at = (peer: number, offset: number) => `/ip4/127.0.0.1/tcp/${this.#port + 10 * peer + offset}`
    const variables = {
      FLOTILLA_PATH: this.folderOf(number),
      CLUSTER_SECRET: this.#secret,
      CLUSTER_PEERNAME: `peer-${number}`,
      CLUSTER_LISTENMULTIADDRESS: at(number, 2),
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: at(number, 0),
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: at(number, 1),
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: at(number, 3),
      CLUSTER_METRICS_PROMETHEUSENDPOINT: at(number, 8),
      ...special
    }
    const changes = gateway
      ? { api: { gateway: { httpListenMultiaddress: [parseMultiaddr(at(number, 4))], nodeMultiaddress: [parseMultiaddr(gateway)] } } }
      : {}
    await initFolder(variables.FLOTILLA_PATH, changes, { force: true, variables: {} })
    await fitConfigTo(command, variables.FLOTILLA_PATH)
    const words = number === 0 ? [] : ['--bootstrap', at(0, 2)]
    const daemon = {
      process: new DaemonProcess([...command, ...words], { env: { ...process.env, ...variables } }),
      client: new FlotillaClient({ address: at(number, 0) }),
      rest: at(number, 0),
      proxy: `http://127.0.0.1:${this.#port + 10 * number + 1}`,
      pinning: `http://127.0.0.1:${this.#port + 10 * number + 3}`,
      gateway: `127.0.0.1:${this.#port + 10 * number + 4}`,
      metrics: `127.0.0.1:${this.#port + 10 * number + 8}`
    }
    this.#running.push(daemon)
    return daemon
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { client } of this.#running) await client[Symbol.asyncDispose]()
    await Promise.all(this.#running.map(({ process }) => process.discard()))
    await rm(this.#folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 })
  }
}
