/** The parts that a driver needs, and its settings, including those of the core. */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Rpc } from '../net/rpc.ts'
import { Raft } from '../raft/raft.ts'
import type { NodeId, RaftSettings, Restored } from '../raft/types.ts'
import type { StateMachine } from '../state/state-machine.ts'
import type { KeySpaces } from '../state/store/key-spaces.ts'
import type { Store } from '../state/store/store.ts'
import type { LogLimits } from './log/compaction.ts'
import type { LogStorage } from './log/storage.ts'
import type { ProposalLimits } from './proposals/proposals.ts'
import type { TransferLimits } from './snapshots/source.ts'

export interface DriverParts {
  readonly store: Store
  readonly storage: LogStorage
  /** In the same store. */
  readonly state: KeySpaces
  readonly rpc: Rpc
  readonly machine: StateMachine
  readonly clock: Clock
  readonly log: Log
  /** A whole number from 0 to `below` - 1. */
  readonly random: (below: number) => number
  /** 8 bytes as hexadecimal text, new at every start. */
  readonly origin: string
  /** Called once if the peer cannot go on: the store failed, or an invariant is broken. */
  readonly onFatal: (error: unknown) => void
  /** Default: `new Raft`. */
  readonly createCore?: CreateCore | undefined
}

export interface DriverSettings {
  readonly timing: RaftTiming
  readonly proposals: ProposalLimits
  readonly snapshots: SnapshotLimits
  /** Longest wait for the other members after a restart (`rollback-guard.ts`). Default: the election timeout. */
  readonly restartWaitMs?: number | undefined
}

export interface SnapshotLimits {
  readonly log: LogLimits
  readonly transfer: TransferLimits
}

/** Read at every use, so the configuration can change them while the peer runs. Raft is safe with any values. */
export interface RaftTiming {
  readonly tickMs: number
  /**
   * Election timeout: a follower campaigns after one to two times as long without hearing from its leader. At least three heartbeats. An
   * idle leader may send only one heartbeat in this time (`idle-heartbeat.ts`), so its followers wait 1.75 to two times as long.
   */
  readonly electionMs: number
  readonly heartbeatMs: number
}

/** Makes the core. The simulation passes its own, to observe it. */
export type CreateCore = (settings: RaftSettings, restored: Restored) => Raft

/** Fraction of the election timeout by which followers wait longer for an idle leader. */
const idleGraceFraction = 0.75

const limits: Omit<RaftSettings, 'id' | 'electionTicks' | 'heartbeatTicks' | 'idleGraceTicks' | 'random'> = {
  appendBytesMax: 512 << 10,
  inflightMax: 64,
  inflightBytesMax: 8 << 20,
  uncommittedBytesMax: 32 << 20,
  cacheBytesMax: 4 << 20
}

/** Makes the core with the limits above, and with its times in ticks. */
export function createRaft(
  id: NodeId,
  restored: Restored,
  timing: RaftTiming,
  { random, createCore }: Pick<DriverParts, 'random' | 'createCore'>
): Raft {
  const settings: RaftSettings = {
    id,
    random,
    ...limits,
    get electionTicks() {
      return Math.ceil(timing.electionMs / timing.tickMs)
    },
    get heartbeatTicks() {
      return Math.ceil(timing.heartbeatMs / timing.tickMs)
    },
    get idleGraceTicks() {
      return Math.floor((idleGraceFraction * timing.electionMs) / timing.tickMs)
    }
  }
  return createCore?.(settings, restored) ?? new Raft(settings, restored)
}
