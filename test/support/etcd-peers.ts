/** Peers that agree by a real etcd, with real stores, connected in memory. The state machine of each is a pinset. */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { EtcdConsensus } from '../../cluster/consensus/etcd/etcd-consensus.ts'
import type { EtcdSettings } from '../../cluster/consensus/etcd/settings.ts'
import { tables } from '../../cluster/features/features.ts'
import { Invitations } from '../../cluster/peers/invitations.ts'
import { Pinset } from '../../cluster/state/pinset.ts'
import { KeySpaces } from '../../cluster/state/store/key-spaces.ts'
import { openStore } from '../../cluster/state/store/open-store.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { openLog } from '../../src/runtime/log.ts'
import type { MadeInvitation, PeerId } from '../../src/types.ts'
import { EtcdServers } from './etcd.ts'
import { seededRandom } from './long-run.ts'
import { MemoryNetwork } from './memory-rpc.ts'
import { newcomer, peerId } from './newcomer.ts'
import { timeOf } from './pin-parts.ts'
import { until } from './until.ts'

const nextRandom = seededRandom()

export interface EtcdPeer {
  readonly id: PeerId
  readonly consensus: EtcdConsensus
  readonly pinset: Pinset
  readonly state: KeySpaces
  readonly invitations: Invitations
  /** Ends the peer. */
  kill(): Promise<void>
}

export class EtcdPeers implements AsyncDisposable {
  readonly servers: EtcdServers
  readonly network = new MemoryNetwork()
  readonly peers = new Map<number, EtcdPeer>()
  readonly fatal: unknown[] = []
  invitesOnly = false
  /** The tables of the peers that are started from now on. */
  tables = tables
  readonly #folder: string

  private constructor(servers: EtcdServers, folder: string) {
    this.servers = servers
    this.#folder = folder
  }

  static async open(options: Parameters<typeof EtcdServers.start>[0] = {}): Promise<EtcdPeers> {
    return new EtcdPeers(await EtcdServers.start(options), await mkdtemp(join(tmpdir(), 'flotilla-etcd-peers-')))
  }

  /** Folder of the store of a peer. */
  folderOf(number: number): string {
    return join(this.#folder, String(number))
  }

  async start(
    number: number,
    {
      etcd = this.servers.settings,
      firstEndpoint = number,
      invitation,
      timeoutMs = 8_000,
      signal,
      onWait
    }: {
      etcd?: EtcdSettings
      /** Index of the endpoint that it tries first. */
      firstEndpoint?: number
      invitation?: MadeInvitation
      timeoutMs?: number
      signal?: AbortSignal
      onWait?: (reason: string) => void
    } = {}
  ): Promise<EtcdPeer> {
    const id = peerId(number)
    const store = await openStore(this.folderOf(number), { engine: 'leveldb' })
    const state = await KeySpaces.open(store)
    const pinset = new Pinset({ state, store, tables: this.tables })
    await pinset.start()
    const rpc = this.network.open(id)
    const invitations = new Invitations({
      self: id,
      consensus: {
        propose: (data, options) => consensus.propose(data, options),
        readBarrier: options => consensus.readBarrier(options),
        get members() {
          return consensus.members
        }
      },
      pinset,
      nowMs: () => Date.now(),
      time: timeOf(() => Date.now()),
      isAlive: peer => rpc.isConnected(peer),
      isInvitationNeeded: () => this.invitesOnly,
      isSecretEnough: () => false,
      requireState: () => {}
    })
    const consensus: EtcdConsensus = new EtcdConsensus(
      {
        store,
        state,
        rpc,
        machine: pinset,
        clock: systemClock,
        log: openLog({ level: 'silent', name: `p${number}` }),
        random: below => (below === etcd.endpoints.length ? firstEndpoint % below : Math.floor(nextRandom() * below)),
        admissions: invitations,
        onFatal: error => this.fatal.push(error)
      },
      { etcd, proposals: { timeoutMs, countMax: 5_000, bytesMax: 16 << 20 }, self: newcomer(number) }
    )
    const kill = async () => {
      this.peers.delete(number)
      this.network.close(id)
      await consensus[Symbol.asyncDispose]()
      await store[Symbol.asyncDispose]()
    }
    const peer: EtcdPeer = { id, consensus, pinset, state, invitations, kill }
    this.peers.set(number, peer)
    try {
      await consensus.start({ token: invitation?.token.reveal(), onWait, signal })
    } catch (error) {
      await kill()
      throw error
    }
    return peer
  }

  /** Starts peers, and waits until each has its lease. A change that is proposed before that is refused. */
  async startReady(...numbers: number[]): Promise<void> {
    for (const number of numbers) {
      const { consensus } = await this.start(number)
      await until(`peer ${number} is ready`, () => consensus.isReady)
    }
  }

  get(number: number): EtcdPeer {
    const peer = this.peers.get(number)
    if (peer === undefined) throw new Error(`peer ${number} is not running`)
    return peer
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const peer of [...this.peers.values()]) await peer.kill()
    await this.servers[Symbol.asyncDispose]()
    await rm(this.#folder, { recursive: true, force: true })
  }
}
