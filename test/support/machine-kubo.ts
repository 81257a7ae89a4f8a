/** A real Kubo on a machine of its own. Its RPC is also a Unix socket, which works from outside. */
import { randomUUID } from 'node:crypto'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { ensureKubo } from '../../cli/up/kubo-binary.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { DaemonProcess } from './daemon-process.ts'
import { prepareTestKubo } from './kubo.ts'
import type { Machine } from './machines.ts'

export class MachineKubo implements AsyncDisposable {
  readonly #machine: Machine
  readonly #binary: string
  #process: DaemonProcess | undefined

  private constructor(machine: Machine, binary: string) {
    this.#machine = machine
    this.#binary = binary
  }

  /** @param options.routing type of Kubo's routing. Default: none */
  static async start(
    machine: Machine,
    address: string,
    { routing, changes }: { readonly routing?: 'dhtserver' | 'dhtclient'; readonly changes?: object } = {}
  ): Promise<MachineKubo> {
    const kubo = new MachineKubo(machine, await ensureKubo({ say: line => console.log(line) }))
    await prepareTestKubo(kubo.#binary, kubo.#folder, { rpc: 5001, gateway: 8080, swarm: 4001 })
    await kubo.#run(address, { ...(routing && { Routing: { Type: routing } }), ...changes })
    return kubo
  }

  /** Kills the process, and starts it with this address. */
  async restart(address: string): Promise<void> {
    await this.#process?.kill()
    await rm(this.#socket, { force: true })
    await this.#run(address)
  }

  get #folder(): string {
    return `${this.#machine.folder}-kubo`
  }

  get #socket(): string {
    return `${this.#folder}.sock`
  }

  async #run(address: string, changes: object = {}): Promise<void> {
    const file = join(this.#folder, 'config')
    const config = JSON.parse(await readFile(file, 'utf8'))
    const api = ['/ip4/127.0.0.1/tcp/5001', `/unix${this.#socket}`]
    config.Addresses = { ...config.Addresses, API: api, Swarm: [`/ip${address.includes(':') ? 6 : 4}/${address}/tcp/4001`] }
    await writeFile(file, JSON.stringify({ ...config, ...changes }))
    const env = { ...process.env, IPFS_PATH: this.#folder }
    this.#process = new DaemonProcess(['ip', 'netns', 'exec', this.#machine.namespace, this.#binary, 'daemon'], { env })
    await this.#process.says('Daemon is ready')
  }

  async call(path: string, body?: { readonly type: string; readonly bytes: string }): Promise<string> {
    const { promise, resolve, reject } = Promise.withResolvers<string>()
    const headers = body && { 'content-type': body.type }
    request(
      { socketPath: this.#socket, method: 'POST', path: `/api/v0/${path}`, headers },
      answer => void text(answer).then(resolve, reject)
    )
      .on('error', reject)
      .end(body?.bytes)
    return promise
  }

  /** @returns the CID of new content that only this Kubo has */
  async add(): Promise<Cid> {
    const bytes = `--x\r\ncontent-disposition: form-data; name="file"; filename="f"\r\n\r\n${randomUUID()}\r\n--x--\r\n`
    const answer = await this.call('add?pin=false&cid-version=1', { type: 'multipart/form-data; boundary=x', bytes })
    return parseCid((JSON.parse(answer) as { Hash: string }).Hash)
  }

  async pins(): Promise<ReadonlySet<string>> {
    return new Set(Object.keys((JSON.parse(await this.call('pin/ls?type=recursive')) as { Keys: object }).Keys))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#process?.kill()
  }
}
