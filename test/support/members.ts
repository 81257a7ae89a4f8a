/**
 * Members of a cluster, with the parts that decide where pins are: real consensus over a network in memory, and Kubos that are sets of
 * CIDs.
 */

import type { Bootstrap } from '../../cluster/consensus/raft-consensus.ts'
import { plainCopy } from '../../cluster/copies/copy.ts'
import { listCopies, listExceptions } from '../../cluster/copies/endpoints.ts'
import { lastCopiesOf } from '../../cluster/copies/last-copies.ts'
import { CopyVerifier } from '../../cluster/copies/verify.ts'
import { CopiesView } from '../../cluster/copies/view.ts'
import { PeerRemoval, type PeerRemovalParts } from '../../cluster/peers/removal.ts'
import { ExportImport } from '../../cluster/pins/export-import.ts'
import { Pins } from '../../cluster/pins/pins.ts'
import { Relocator } from '../../cluster/pins/relocator.ts'
import { type Candidate, holds } from '../../cluster/placement/allocator.ts'
import { ExpectedSpace } from '../../cluster/repair/expected-space.ts'
import { HolderReplacer } from '../../cluster/repair/holder-replacer.ts'
import { RepairLoop } from '../../cluster/repair/repair-loop.ts'
import { type Clock, systemClock } from '../../src/runtime/clock.ts'
import { logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import { openLog } from '../../src/runtime/log.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import { type TestPeer, TestPeers } from './consensus.ts'
import { noOldVersions } from './old-versions.ts'
import { idleTracker, withoutFeatures } from './pin-hooks.ts'
import { timeOf, uploads } from './pin-parts.ts'
import { until } from './until.ts'

const log = openLog({ level: 'silent', name: 'test' })
/** Shortens the pauses of background work. */
const clock: Clock = { ...systemClock, sleep: (ms, options) => systemClock.sleep(Math.min(ms, 10), options) }

export interface Member {
  readonly id: PeerId
  readonly peer: TestPeer
  /** Pins of the Kubo. */
  readonly kubo: Set<Cid>
  readonly pins: Pins
  readonly transfer: ExportImport
  readonly removal: PeerRemoval
  readonly lastCopies: PeerRemovalParts['lastCopies']
  readonly repinner: RepairLoop
}

export class Members implements AsyncDisposable {
  readonly peers: TestPeers
  readonly all: Member[] = []
  /** Pins that unreachable members have not fetched. */
  readonly without = new Set<Cid>()
  /** Pins that a Kubo may lack although the records of its member say that it has them. */
  readonly unnoticed = new Set<Cid>()
  listsCopies = true
  /** Called just before a member is removed. */
  beforeRemoval: (() => Promise<unknown>) | undefined
  /** Called when a Kubo has looked up a pin that its member's records lack, before it answers. */
  afterLookup: (() => Promise<void>) | undefined
  readonly #tasks = new Tasks(logFailures(log))

  private constructor(peers: TestPeers) {
    this.peers = peers
  }

  /** Starts three voters. `hasRepinner`: whether the leader runs the repinner, with repinning disabled. */
  static async open({ hasRepinner = true } = {}): Promise<Members> {
    const members = new Members(await TestPeers.open())
    const founders = members.peers.found(1, 2, 3)
    await Promise.all([1, 2, 3].map(number => members.start(number, founders, { hasRepinner })))
    await until('a leader', () => members.peers.leader())
    return members
  }

  /** Starts a peer, also in an existing folder. Its Kubo is always new. */
  async start(number: number, bootstrap: Bootstrap, { hasRepinner = true } = {}): Promise<void> {
    this.all[number - 1] = this.#member(await this.peers.start(number, bootstrap), hasRepinner)
  }

  get(number: number): Member {
    const member = this.all[number - 1]
    if (member === undefined) throw new Error(`there is no member ${number}`)
    return member
  }

  /** The agreed holders of `cid`. */
  async holdersOf(cid: Cid): Promise<readonly PeerId[] | undefined> {
    const { peer } = this.get(1)
    await peer.consensus.readBarrier()
    return (await peer.pinset.get(cid))?.allocations
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#tasks[Symbol.asyncDispose]()
    await this.peers[Symbol.asyncDispose]()
  }

  #member(peer: TestPeer, hasRepinner: boolean): Member {
    const { id, consensus, pinset, rpc } = peer
    const kubo = new Set<Cid>()
    const hasPin = async ({ cid }: { cid: Cid }) => kubo.has(cid)
    const verifier = new CopyVerifier({
      ...noOldVersions,
      rpc,
      tracker: { hasPin, verify: hasPin, isUnchecked: (): boolean => false },
      pinset,
      kubo: {
        hasPin: async pin => {
          const has = await hasPin(pin)
          await this.afterLookup?.()
          return has
        }
      },
      kuboId: () => id,
      isRecorded: async cid => kubo.has(cid)
    })
    verifier.start()
    const members = () => consensus.members.map(member => member.id)
    // The worst case: no member learns that another one is marked as leaving.
    const candidates = (): Candidate[] =>
      members().map(member => ({
        id: member,
        isAlive: member === id || rpc.isConnected(member),
        freeBytes: 1_000,
        isLeaving: removal.leaving.includes(member)
      }))
    const requireState = () => {}
    const pins = new Pins(
      {
        ...withoutFeatures,
        self: id,
        consensus,
        pinset,
        clock,
        resolve: async () => Promise.reject(new Error('no paths here')),
        candidates,
        tracker: idleTracker,
        agreedTimeMs: () => Date.now(),
        time: timeOf(),
        uploads,
        requireState
      },
      { replicationMin: 1, replicationMax: 1 }
    )
    const relocator = new Relocator({ pins, pinset, verifier, candidates, rowsMax: 124, requireState })
    const view = new CopiesView({ rpc, clock })
    listExceptions.serve(rpc, async () => {
      const { applied } = consensus.status()
      const lacking = (await Array.fromAsync(pinset.list())).filter(
        pin => holds(id, pin) && !kubo.has(pin.cid) && !this.unnoticed.has(pin.cid)
      )
      const entries = lacking.map(({ cid }) => ({ cid, status: plainCopy('pin_queued', 0), lack: 'missing' as const, size: null }))
      return { applied, kuboError: '', isComplete: true, entries }
    })
    listCopies.serve(rpc, () => {
      if (this.listsCopies) return { cids: [...kubo], next: null }
      throw new Error('the records cannot be read')
    })
    const lastCopies: Member['lastCopies'] = (member, options) => {
      const others = () => members().filter(other => other !== member)
      return lastCopiesOf(
        member,
        {
          pinset,
          view,
          verifier,
          others,
          arrivals: { of: () => 'unknown' },
          mayHave: (peer, pin) => holds(peer, pin) && !this.without.has(pin.cid),
          wasAway: () => false,
          readBarrier: barrier => consensus.readBarrier(barrier)
        },
        options
      )
    }
    const removal: PeerRemoval = new PeerRemoval({
      giveUpCopiesOf: async () => ({ count: 0, named: [] }),
      emit: () => {},
      self: id,
      consensus: {
        status: () => consensus.status(),
        readBarrier: options => consensus.readBarrier(options),
        objectionToRemoval: member => consensus.objectionToRemoval(member),
        removeMember: async (member, options) => {
          await this.beforeRemoval?.()
          await consensus.removeMember(member, options)
        }
      },
      relocator,
      pinset,
      storeCheck: { passed: async () => {} },
      lastCopies,
      isConnected: member => rpc.isConnected(member),
      onLeavingChange: () => {},
      exclude: (member, options) => peer.invitations.exclude(member, options),
      requireState,
      saveLeaveTime: async () => {},
      onLeft: () => {},
      // A fast clock, so that waiting for other members to fetch ends within 300 ms.
      clock: { ...clock, monotonicMs: () => 50 * clock.monotonicMs() }
    })
    const repinner = new RepairLoop(
      {
        rpc,
        view,
        relocator,
        space: new ExpectedSpace({ candidates, clock }, { reportLagMs: 0 }),
        replacer: new HolderReplacer({ pins, candidates, dutyOf: () => 'full', isRepinningEnabled: () => false, clock }),
        measure: async () => [],
        estimateMissing: async () => new Map(),
        awayMs: () => 0,
        nameOf: String,
        isBalancing: () => false,
        marksSince: () => 0,
        balanceBytes: () => undefined,
        emit: () => {},
        pinset,
        candidates,
        isLeader: () => consensus.status().role === 'leader',
        clock,
        log
      },
      { delayMs: null, pinsAtOnce: 1, bytesPerSecond: 0 }
    )
    if (hasRepinner) this.#tasks.spawn(clock, repinner.worker)
    const transfer = new ExportImport(
      { ...withoutFeatures, time: timeOf(), consensus, pinset, clock, candidates, requireState },
      { min: 1, max: 1 }
    )
    return { id, peer, kubo, pins, transfer, removal, lastCopies, repinner }
  }
}
