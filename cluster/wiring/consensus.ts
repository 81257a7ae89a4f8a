/** Builds consensus, and what this peer says while it cannot serve. */
import { randomBytes, randomInt } from 'node:crypto'
import type { ReadOptions } from '../../src/api/call-options.ts'
import type { ConsensusObserver } from '../../src/api/consensus-observer.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import type { ClusterMember, Consensus } from '../consensus/consensus.ts'
import { EtcdConsensus } from '../consensus/etcd/etcd-consensus.ts'
import { RaftConsensus } from '../consensus/raft-consensus.ts'
import { requireSupportedRelease } from '../peers/peer-info.ts'
import { RemovalTime } from '../peers/removal-time.ts'
import { whyNotReady } from '../peers/why-not-ready.ts'
import type { Foundation } from './foundation.ts'

/** The engines begin in different ways: peers that agree among themselves have to find each other first. */
export type Engine =
  { readonly type: 'raft'; readonly consensus: RaftConsensus } | { readonly type: 'etcd'; readonly consensus: EtcdConsensus }

export type ConsensusParts = ReturnType<typeof buildConsensus>

export function buildConsensus(foundation: Foundation, { onFatal }: { onFatal: (error: unknown) => void }) {
  const { self, clock, log, settings, opened, store, state, pinset, network, monitor, tasks, later } = foundation
  const me: ClusterMember = {
    id: self,
    name: settings.name,
    get addresses() {
      return network.addresses
    }
  }
  const parts = {
    store,
    state,
    machine: pinset,
    rpc: network,
    clock,
    log,
    onFatal,
    random: (below: number) => randomInt(below),
    mayVote: () => later.parts.replacement.mayVote,
    requireSupported: (peer: PeerId, options: Abortable) => requireSupportedRelease(network, peer, options),
    admissions: {
      admit: (peer: PeerId, token: Uint8Array, options: Abortable) => later.parts.invitations.admit(peer, token, options),
      objection: (peer: PeerId, options: { readonly isInvited: boolean }) => later.parts.invitations.objection(peer, options),
      readmission: (member: ClusterMember) => later.parts.invitations.readmission(member)
    }
  }
  const engine: Engine =
    settings.etcd === null
      ? { type: 'raft', consensus: new RaftConsensus({ ...parts, origin: randomBytes(8).toString('hex') }, { ...settings.raft, self: me }) }
      : { type: 'etcd', consensus: new EtcdConsensus(parts, { etcd: settings.etcd, proposals: settings.raft.proposals, self: me }) }
  const consensus: Consensus = opened.use(engine.consensus)
  const removalTime = new RemovalTime({ rpc: network, store, pinset, tasks, clock, log })
  const whyNot = () =>
    whyNotReady(consensus.status(), {
      self,
      outage: () => consensus.outage(),
      appliedBy: peer => monitor.of(peer)?.report.applied,
      removedMs: removalTime.atMs,
      isSuperseded: later.parts.rejoin.isSuperseded
    })
  const requireState = () => {
    if (!consensus.isReady) throw new ClusterError({ code: 'not_ready' }, whyNot())
  }
  const isCutOff = (): boolean => {
    const { isAvailable, removedAt } = consensus.status()
    return engine.consensus.hasState && removedAt === null && !isAvailable
  }
  return {
    me,
    engine,
    consensus,
    removalTime,
    observe({ onProposal, onNewLeader }: ConsensusObserver): void {
      engine.consensus.timer.listener = onProposal
      const first = consensus.status()
      let seenTerm = first.leader === null ? undefined : first.leaderTerm
      // The subscription ends with consensus.
      consensus.onChange(({ leader, leaderTerm }) => {
        if (leader === null || leaderTerm === seenTerm) return
        seenTerm = leaderTerm
        onNewLeader()
      })
    },
    members: () => consensus.members.map(({ id }) => id),
    /** Whether this peer does the leader's tasks. They change pins by what its store says, so they wait for its first check. */
    isLeader: () => consensus.status().role === 'leader' && foundation.storeCheck.hasPassed,
    /** Why this peer cannot serve. */
    whyNot,
    /** @throws ClusterError `not_ready` */
    requireState,
    /**
     * Whether this member has a stored state, and reaches no majority. After a restart it may then never become ready, because only a
     * leader or etcd can confirm its last changes. A backup can still read that state.
     */
    isCutOff,
    /** @throws ClusterError `not_ready` */
    async requireFresh({ consistency, signal }: ReadOptions = {}) {
      requireState()
      if (consistency === 'linearizable') await consensus.readBarrier({ signal })
    }
  }
}
