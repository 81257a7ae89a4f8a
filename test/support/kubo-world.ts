/** A cluster in front of real Kubos, and one more Kubo with the content, which belongs to no member. */

import { randomBytes } from 'node:crypto'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, PeerId, PinStatus } from '../../src/types.ts'
import { type Daemon, Daemons } from './daemons.ts'
import { type KuboConfig, TestKubo } from './kubo.ts'
import { settled } from './settled.ts'

export interface KuboWorldOptions {
  readonly peers?: number
  /** Environment variables of all daemons. */
  readonly variables?: Readonly<Record<string, string>>
  /** More variables of one of them. */
  readonly ownVariables?: (number: number) => Readonly<Record<string, string>>
  /** Peers open their gateway ports. */
  readonly hasGateways?: boolean
  /** Changes the configuration of a member's Kubo before its start. */
  readonly configure?: (config: KuboConfig, number: number) => void
  /** Options of `ipfs daemon` for the Kubos of the members. */
  readonly flags?: readonly string[]
  /** Where the repository of a member's Kubo is made. */
  readonly within?: (number: number) => string | undefined
}

export class KuboWorld implements AsyncDisposable {
  readonly kubos: TestKubo[] = []
  readonly daemons: Daemon[] = []
  readonly source: TestKubo
  readonly #all: Daemons
  readonly #options: KuboWorldOptions

  private constructor(all: Daemons, source: TestKubo, options: KuboWorldOptions) {
    this.#all = all
    this.source = source
    this.#options = options
  }

  static async open(options: KuboWorldOptions = {}): Promise<KuboWorld> {
    const { peers = 5 } = options
    const world = new KuboWorld(await Daemons.open({ peers: peers + 1 }), await TestKubo.start(), options)
    try {
      await Promise.all(Array.from({ length: peers }, (_, number) => world.startKubo(number)))
      for (let number = 0; number < peers; number++) await world.start(number)
      await settled(world.daemons)
      return world
    } catch (error) {
      await world[Symbol.asyncDispose]()
      throw error
    }
  }

  peer(number: number): Daemon {
    const daemon = this.daemons[number]
    if (daemon === undefined) throw new Error(`there is no peer ${number}`)
    return daemon
  }

  kubo(number: number): TestKubo {
    const kubo = this.kubos[number]
    if (kubo === undefined) throw new Error(`there is no Kubo ${number}`)
    return kubo
  }

  async startKubo(number: number): Promise<void> {
    const { configure, within, flags } = this.#options
    const kubo = await TestKubo.start({ configure: config => configure?.(config, number), within: within?.(number), flags })
    this.kubos[number] = kubo
    await kubo.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${this.source.swarm}/p2p/${this.source.id}`)
  }

  /** @param special more environment variables, for this time only */
  async start(number: number, special: Readonly<Record<string, string>> = {}): Promise<void> {
    const { variables, ownVariables, hasGateways } = this.#options
    const gateway = hasGateways ? { gateway: `/ip4/127.0.0.1/tcp/${this.kubo(number).gateway}` } : {}
    this.daemons[number] = await this.#all.start(
      number,
      { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: this.kubo(number).address, ...variables, ...ownVariables?.(number), ...special },
      gateway
    )
    await this.peer(number).process.logs('ready')
  }

  /** Call it before damaging a block that something else than the check after a start is meant to find. */
  async untilStartChecked(): Promise<void> {
    for (const { process } of this.daemons) await process.logs('copies were checked after a start')
  }

  folderOf(number: number): string {
    return this.#all.folderOf(number)
  }

  async kill(number: number): Promise<void> {
    await this.peer(number).process.kill()
  }

  /** Adds new files to the source only. */
  async content(count: number, { bytes = 40 }: { readonly bytes?: number } = {}): Promise<readonly Cid[]> {
    const form = new FormData()
    for (let number = 0; number < count; number++) {
      // Equal blocks would be stored once.
      form.append('file', new Blob([randomBytes(bytes)]), `${number}`)
    }
    const { text } = await this.source.call('add?pin=false&cid-version=1&raw-leaves=false&progress=false', form)
    return text
      .trim()
      .split('\n')
      .map(line => parseCid((JSON.parse(line) as { Hash: string }).Hash))
  }

  /** Numbers of the members whose Kubos have the pin. Kubos that do not answer are left out. */
  async holders(cid: Cid): Promise<readonly number[]> {
    const has = await Promise.all(
      this.kubos.map(async kubo => {
        try {
          const limit = { method: 'POST', signal: AbortSignal.timeout(5_000) }
          return (await fetch(`${kubo.url}/api/v0/pin/ls?arg=${cid}&type=recursive`, limit)).status === 200
        } catch {
          return false
        }
      })
    )
    return has.flatMap((isHeld, number) => (isHeld ? [number] : []))
  }

  async idOf(number: number): Promise<PeerId> {
    return (await this.peer(number).client.id()).id
  }

  /** The status of the copy at peer `name`, as `asked` reports it. */
  async copy(
    asked: number,
    cid: Cid,
    name: string
  ): Promise<PinStatus['peers'] extends ReadonlyMap<PeerId, infer One> ? One | undefined : never> {
    const { peers } = await this.peer(asked).client.status(cid)
    return [...peers.values()].find(({ peerName }) => peerName === name)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const kubo of this.kubos) kubo.thaw()
    await this.#all[Symbol.asyncDispose]()
    await Promise.all([this.source, ...this.kubos].map(kubo => kubo[Symbol.asyncDispose]()))
  }
}
