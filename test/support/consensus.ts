/** Peers with real stores, connected in memory. The state machine of each is a pinset. */

import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Bootstrap, RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import type { SnapshotLimits } from '../../cluster/consensus/settings.ts'
import { tables } from '../../cluster/features/features.ts'
import { Invitations } from '../../cluster/peers/invitations.ts'
import { Pinset } from '../../cluster/state/pinset.ts'
import { KeySpaces } from '../../cluster/state/store/key-spaces.ts'
import { openStore } from '../../cluster/state/store/open-store.ts'
import type { Store } from '../../cluster/state/store/store.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { type Log, openLog } from '../../src/runtime/log.ts'
import type { MadeInvitation, PeerId } from '../../src/types.ts'
import { seededRandom } from './long-run.ts'
import { MemoryNetwork, type MemoryRpc } from './memory-rpc.ts'
import { newcomer, peerId } from './newcomer.ts'
import { timeOf } from './pin-parts.ts'

const nextRandom = seededRandom()

export interface TestPeer extends AsyncDisposable {
  readonly id: PeerId
  readonly rpc: MemoryRpc
  readonly store: Store
  readonly consensus: RaftConsensus
  readonly pinset: Pinset
  readonly invitations: Invitations
  /** Ends the peer like SIGKILL, without messages and without writing anything. */
  kill(): Promise<void>
}

const longLog = { entriesMax: 1e9, bytesMax: 1e9, ageMsMax: 1e9 }

export class TestPeers implements AsyncDisposable {
  readonly network = new MemoryNetwork()
  readonly peers = new Map<number, TestPeer>()
  readonly fatal: unknown[] = []
  /** Running peers follow its changes. */
  readonly timing = { tickMs: 10, electionMs: 150, heartbeatMs: 30 }
  /** Whether new peers need an invitation. */
  invitesOnly = false
  /** A leader calls this before it gives a peer a vote. */
  requireSupported: (peer: PeerId) => void = () => {}
  /** The tables of the peers that are started from now on. */
  tables = tables
  nowMs = 1_000_000
  /** For peers that are started from now on. */
  proposalTimeoutMs = 5_000
  readonly #folder: string

  private constructor(folder: string) {
    this.#folder = folder
  }

  static async open(): Promise<TestPeers> {
    return new TestPeers(await mkdtemp(join(tmpdir(), 'flotilla-consensus-')))
  }

  found(...numbers: number[]): Bootstrap {
    return { type: 'found', clusterId: 'test', members: numbers.map(newcomer) }
  }

  /** @param through members that are asked in turn until one answers */
  join(...through: number[]): Extract<Bootstrap, { type: 'join' }> {
    return {
      type: 'join',
      async *contacts() {
        for (;;) yield* through.map(peerId)
      }
    }
  }

  /** As {@link join}, with an invitation. */
  joinBy({ token }: MadeInvitation, ...through: number[]): Bootstrap {
    return { ...this.join(...through), token: token.reveal() }
  }

  /** Folder of the store of a peer. */
  folderOf(number: number): string {
    return join(this.#folder, String(number))
  }

  async start(
    number: number,
    bootstrap: Bootstrap,
    {
      store,
      signal,
      snapshots = {},
      restartWaitMs,
      origin = randomBytes(8).toString('hex'),
      log = openLog({ level: 'silent', name: 'test' })
    }: { log?: Log; origin?: string; store?: Store; signal?: AbortSignal; snapshots?: Partial<SnapshotLimits>; restartWaitMs?: number } = {}
  ): Promise<TestPeer> {
    const id = peerId(number)
    const opened = store ?? (await openStore(this.folderOf(number), { engine: 'leveldb' }))
    const state = await KeySpaces.open(opened)
    const pinset = new Pinset({ state, store: opened, tables: this.tables })
    const rpc = this.network.open(id)
    await pinset.start()
    await pinset.groups.load()
    await pinset.groups.build()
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
      nowMs: () => this.nowMs,
      time: timeOf(() => this.nowMs),
      isAlive: peer => rpc.isConnected(peer),
      isInvitationNeeded: () => this.invitesOnly,
      isSecretEnough: () => false,
      requireState: () => {}
    })
    const consensus: RaftConsensus = new RaftConsensus(
      {
        store: opened,
        state,
        rpc,
        machine: pinset,
        clock: systemClock,
        log,
        random: below => Math.floor(nextRandom() * below),
        origin,
        admissions: invitations,
        mayVote: () => true,
        requireSupported: async peer => this.requireSupported(peer),
        onFatal: error => this.fatal.push(error)
      },
      {
        timing: this.timing,
        proposals: { timeoutMs: this.proposalTimeoutMs, countMax: 5_000, bytesMax: 16 << 20 },
        snapshots: { log: longLog, transfer: { chunkBytes: 1_000, bytesPerSecond: 1e9, idleMs: 1_000 }, ...snapshots },
        restartWaitMs,
        self: newcomer(number)
      }
    )
    const end = async () => {
      this.network.close(id)
      await consensus[Symbol.asyncDispose]()
      await opened[Symbol.asyncDispose]()
    }
    try {
      await consensus.start(bootstrap, { signal })
    } catch (error) {
      // The test keeps a store that it provided, to inspect it.
      if (store === undefined) await end()
      throw error
    }
    const kill = async () => {
      if (this.peers.delete(number)) await end()
    }
    const peer: TestPeer = { id, rpc, store: opened, consensus, pinset, invitations, kill, [Symbol.asyncDispose]: kill }
    this.peers.set(number, peer)
    return peer
  }

  get(number: number): TestPeer {
    const peer = this.peers.get(number)
    if (peer === undefined) throw new Error(`peer ${number} is not running`)
    return peer
  }

  leader(): number | undefined {
    return [...this.peers].find(([, { consensus }]) => consensus.status().role === 'leader')?.[0]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const peer of [...this.peers.values()]) await peer.kill()
    await rm(this.#folder, { recursive: true, force: true })
  }
}
