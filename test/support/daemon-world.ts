/** Daemons whose Kubos have every pin at once, without fetching. */
import assert from 'node:assert/strict'
import { isFault } from '../../src/errors.ts'
import type { Cid, PeerId, Pin, PinOptions } from '../../src/types.ts'
import { inline } from './cids.ts'
import type { Command } from './daemon-process.ts'
import { type Daemon, Daemons } from './daemons.ts'
import { FakeKubo } from './fake-kubo.ts'
import { settled } from './settled.ts'
import { until } from './until.ts'

export const pins = 12

interface LaunchOptions {
  readonly command?: Command
  /** For this start only. */
  readonly variables?: Readonly<Record<string, string>>
}

export class DaemonWorld implements AsyncDisposable {
  readonly kubos: readonly FakeKubo[]
  readonly peers: Daemon[] = []
  readonly #daemons: Daemons
  readonly #variables: Readonly<Record<string, string>>

  private constructor(
    daemons: Daemons,
    { kubos, variables }: { readonly kubos: readonly FakeKubo[]; readonly variables: Readonly<Record<string, string>> }
  ) {
    this.#daemons = daemons
    this.kubos = kubos
    this.#variables = variables
  }

  /**
   * Starts three peers, with pins of two copies each. Kubos with the same name are one Kubo, shared by several members.
   * @param options.spare names of Kubos for peers that the test starts later; `variables`: for all daemons
   */
  static async open({
    kubos: names = ['kubo-0', 'kubo-1', 'kubo-2'],
    spare = [],
    variables = {}
  }: {
    kubos?: readonly string[]
    spare?: readonly string[]
    variables?: Readonly<Record<string, string>>
  } = {}): Promise<DaemonWorld> {
    const byName = new Map(
      await Promise.all([...new Set([...names, ...spare])].map(async id => [id, await FakeKubo.start({ id })] as const))
    )
    const kubos = [...names, ...spare].flatMap(name => byName.get(name) ?? [])
    const world = new DaemonWorld(await Daemons.open({ peers: kubos.length }), { kubos, variables })
    try {
      for (const number of names.keys()) await world.start(number)
      const { client } = world.peer(0)
      await settled(world.peers)
      for (let number = 0; number < pins; number++) await client.pin(inline(`placement ${number}`))
      await settled(world.peers)
      return world
    } catch (error) {
      await world[Symbol.asyncDispose]()
      throw error
    }
  }

  peer(number: number): Daemon {
    const peer = this.peers[number]
    assert.ok(peer)
    return peer
  }

  async start(number: number, options: LaunchOptions = {}): Promise<void> {
    await (await this.launch(number, options)).process.logs('ready')
  }

  /** Starts a peer, and returns before it is ready. */
  async launch(number: number, { variables, ...options }: LaunchOptions = {}): Promise<Daemon> {
    const all = {
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: this.kubos[number]?.api ?? '',
      CLUSTER_REPLICATIONFACTORMIN: '2',
      CLUSTER_REPLICATIONFACTORMAX: '2',
      ...this.#variables,
      ...variables
    }
    this.peers[number] = await this.#daemons.start(number, all, options)
    return this.peer(number)
  }

  /** Pins on all members. If a stall costs the majority, the peer soon says to try again, and this does so. */
  pinEverywhere(through: number, cid: Cid, options: PinOptions = {}): Promise<Pin> {
    const attempt = async () => {
      try {
        return await this.peer(through).client.pin(cid, { ...options, replicationMin: -1, replicationMax: -1 })
      } catch (error) {
        if (isFault(error, 'no_leader') || isFault(error, 'outcome_unknown')) return undefined
        throw error
      }
    }
    return until('a majority agrees on the pin', attempt, 60_000)
  }

  folderOf(number: number): string {
    return this.#daemons.folderOf(number)
  }

  /** The number of the leader, as peer `asked` reports it. */
  async leader(asked = 0): Promise<number> {
    const { name } = await until('a leader', async () => {
      const { leader, peers } = await this.peer(asked).client.overview()
      return peers.find(({ id }) => id === leader)
    })
    return Number(name.replace('peer-', ''))
  }

  async kill(number: number): Promise<void> {
    await this.peer(number).process.kill()
  }

  async reaches(number: number, voters: number): Promise<void> {
    const { client } = this.peer(number)
    await until(`peer ${number} reaches ${voters}`, async () => (await client.overview()).votersReached === voters, 30_000)
  }

  async idOf(number: number): Promise<PeerId> {
    return (await this.peer(number).client.id()).id
  }

  /** Every pin with its version and holders, as peer `number` reports them. The version changes with each log entry about the pin. */
  async placements(number: number): Promise<readonly string[]> {
    const found: string[] = []
    for await (const { cid, version, allocations } of this.peer(number).client.allocations())
      found.push(`${cid} ${version} ${allocations.join(' ')}`)
    return found
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#daemons[Symbol.asyncDispose]()
    for (const kubo of new Set(this.kubos)) await kubo[Symbol.asyncDispose]()
  }
}
