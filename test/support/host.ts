/** A machine of an operator, simulated by a home folder, ports and a shell of its own. It has no Kubo. */
import { mkdir } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { FlotillaClient } from '../../src/client/node-client.ts'
import type { Outcome } from './command.ts'
import { DaemonProcess, ownDaemon } from './daemon-process.ts'
import { runScript } from './script.ts'

export class TestHost implements AsyncDisposable {
  readonly name: string
  readonly folder: string
  readonly #variables: Readonly<Record<string, string>>
  readonly #workFolder: string
  #daemon: DaemonProcess | undefined

  private constructor(name: string, { workFolder, folder, port }: { workFolder: string; folder: string; port: number }) {
    const at = (offset: number) => `/ip4/127.0.0.1/tcp/${port + offset}`
    this.name = name
    this.folder = join(folder, '.flotilla')
    this.#workFolder = workFolder
    this.#variables = {
      HOME: folder,
      PATH: [join(workFolder, 'bin'), process.env.PATH].join(delimiter),
      CLUSTER_PEERNAME: name,
      CLUSTER_LISTENMULTIADDRESS: at(2),
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: at(0),
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: at(1),
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: at(3),
      // Nothing listens at this address.
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: at(5),
      FLOTILLA_HOST: at(0)
    }
  }

  /** @param workFolder working folder of the operator, the same for all hosts */
  static async open(name: string, { workFolder, port }: { workFolder: string; port: number }): Promise<TestHost> {
    const folder = join(workFolder, `home-${name}`)
    await mkdir(folder)
    await mkdir(join(workFolder, 'bin'), { recursive: true })
    return new TestHost(name, { workFolder, folder, port })
  }

  /** Runs a script of the shell. */
  run(script: string, { stdin = '', variables = {} }: { stdin?: string; variables?: Record<string, string> } = {}): Promise<Outcome> {
    return runScript(script, { cwd: this.#workFolder, env: { ...this.#variables, ...variables }, stdin })
  }

  /**
   * Starts `flotilla daemon` with these arguments, and waits until it is ready. An object contains environment variables.
   * @throws Error with the output if the daemon ends
   */
  async start(...given: (string | Readonly<Record<string, string>>)[]): Promise<void> {
    const words = given.filter(item => typeof item === 'string')
    this.#daemon = new DaemonProcess([...ownDaemon, ...words], {
      cwd: this.#workFolder,
      env: Object.assign({}, this.#variables, ...given.filter(item => typeof item !== 'string'))
    })
    await this.#daemon.logs('ready')
  }

  /** The output of the current daemon. */
  get log(): string {
    return this.#daemon?.output ?? ''
  }

  get pid(): number {
    return this.#daemon?.pid ?? 0
  }

  /** Multiaddress for other peers, without the peer id. */
  get address(): string {
    return this.#variables.CLUSTER_LISTENMULTIADDRESS ?? ''
  }

  /** Waits for the end of the daemon. @returns the exit code; `null` after a signal, or if there was no daemon */
  async ended(): Promise<number | null> {
    return (await this.#daemon?.ended()) ?? null
  }

  client(): FlotillaClient {
    return new FlotillaClient({ address: this.#variables.FLOTILLA_HOST ?? '' })
  }

  async stop(): Promise<void> {
    await this.#daemon?.stop()
  }

  async kill(): Promise<void> {
    await this.#daemon?.kill()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill()
  }
}
