/**
 * The core, with one event for every transition, in the names and shape of the trace events of etcd/raft, so that tools made for those can
 * read a run. It compares roles, terms and indexes before and after each call, so the core does not know of it.
 *
 * Pre-votes, transfers of leadership, `commit` and `snapshot` messages have no name there and are left out. The changes of role or commit
 * index that they cause are events.
 */
import { voters } from '../../cluster/raft/quorum.ts'
import { Raft } from '../../cluster/raft/raft.ts'
import type { Message, NodeId, RaftSettings, RaftStatus, Ready, Restored } from '../../cluster/raft/types.ts'

/** A transition of one node, in the names and shape of the trace events of etcd/raft. */
export interface TraceEvent {
  readonly name: string
  readonly nid: NodeId
  readonly state: { readonly term: number; readonly vote: NodeId | '0'; readonly commit: number }
  readonly role: 'StateFollower' | 'StatePreCandidate' | 'StateCandidate' | 'StateLeader'
  /** Index of the last entry. */
  readonly log: number
  /** Voters, and those of the configuration that is being left. The second list is always empty here. */
  readonly conf: readonly [readonly NodeId[], readonly NodeId[]]
  readonly msg?: TraceMessage
}

interface TraceMessage {
  readonly type: string
  readonly term: number
  readonly from: NodeId
  readonly to: NodeId
  /** Number of entries. */
  readonly entries: number
  readonly logTerm: number
  readonly index: number
  readonly commit: number
  readonly reject: boolean
  readonly rejectHint: number
}

export type TraceSink = (event: TraceEvent) => void

export interface TracedSettings extends RaftSettings {
  /** It is called with every transition. It must not throw, and must not call the core. */
  readonly trace?: TraceSink | undefined
}

const roles = { follower: 'StateFollower', pre_candidate: 'StatePreCandidate', candidate: 'StateCandidate', leader: 'StateLeader' } as const
const becomes = { follower: 'BecomeFollower', pre_candidate: null, candidate: 'BecomeCandidate', leader: 'BecomeLeader' } as const

export class TracedRaft extends Raft {
  readonly #sink: TraceSink | undefined
  #last: RaftStatus

  constructor(settings: TracedSettings, restored: Restored) {
    super(settings, restored)
    this.#sink = settings.trace
    this.#last = this.status()
    this.#emit('InitState')
  }

  override step(message: Message): void {
    if (message.to === this.#last.id) this.#emitMessages('Receive', [message])
    this.#observed(super.step(message))
  }

  override outgoing(): readonly Message[] {
    const messages = super.outgoing()
    this.#emitMessages('Send', messages)
    return this.#observed(messages)
  }

  override ready(): Ready {
    const ready = super.ready()
    this.#emit('Ready')
    this.#emitMessages('Send', ready.messages)
    this.#emitMessages('Send', ready.afterPersist)
    return this.#observed(ready)
  }

  override tick(...args: Parameters<Raft['tick']>): ReturnType<Raft['tick']> {
    return this.#observed(super.tick(...args))
  }

  override propose(...args: Parameters<Raft['propose']>): ReturnType<Raft['propose']> {
    return this.#observed(super.propose(...args))
  }

  override proposeConfiguration(...args: Parameters<Raft['proposeConfiguration']>): ReturnType<Raft['proposeConfiguration']> {
    return this.#observed(super.proposeConfiguration(...args))
  }

  override campaign(...args: Parameters<Raft['campaign']>): ReturnType<Raft['campaign']> {
    return this.#observed(super.campaign(...args))
  }

  override transfer(...args: Parameters<Raft['transfer']>): ReturnType<Raft['transfer']> {
    return this.#observed(super.transfer(...args))
  }

  override read(...args: Parameters<Raft['read']>): ReturnType<Raft['read']> {
    return this.#observed(super.read(...args))
  }

  override advance(...args: Parameters<Raft['advance']>): ReturnType<Raft['advance']> {
    return this.#observed(super.advance(...args))
  }

  override supply(...args: Parameters<Raft['supply']>): ReturnType<Raft['supply']> {
    return this.#observed(super.supply(...args))
  }

  override raiseVoteFloor(...args: Parameters<Raft['raiseVoteFloor']>): ReturnType<Raft['raiseVoteFloor']> {
    return this.#observed(super.raiseVoteFloor(...args))
  }

  override install(...args: Parameters<Raft['install']>): ReturnType<Raft['install']> {
    return this.#observed(super.install(...args))
  }

  override compact(...args: Parameters<Raft['compact']>): ReturnType<Raft['compact']> {
    return this.#observed(super.compact(...args))
  }

  #emit(name: string, msg?: TraceMessage): void {
    if (this.#sink === undefined) return
    const { id, term, vote, commit, role, lastIndex, configuration } = this.status()
    const state = { term, vote: vote ?? '0', commit } as const
    const event: TraceEvent = { name, nid: id, state, role: roles[role], log: lastIndex, conf: [voters(configuration), []] }
    this.#sink(msg === undefined ? event : { ...event, msg })
  }

  /** Emits what the last call changed, and passes its result on. */
  #observed<T>(result: T): T {
    if (this.#sink === undefined) return result
    const before = this.#last
    const now = this.status()
    this.#last = now
    const become = becomes[now.role]
    if (become !== null && (before.role !== now.role || before.term !== now.term)) this.#emit(become)
    if (before.configurationIndex !== now.configurationIndex) {
      // A configuration counts as soon as it is appended, so the two steps of etcd are one here.
      if (now.role === 'leader') this.#emit('ChangeConf')
      this.#emit('ApplyConfChange')
    }
    if (now.role === 'leader' && before.lastIndex < now.lastIndex) this.#emit('Replicate')
    if (before.commit !== now.commit) this.#emit('Commit')
    return result
  }

  #emitMessages(verb: 'Send' | 'Receive', messages: readonly Message[]): void {
    if (this.#sink === undefined) return
    for (const message of messages) {
      const known = nameOf(message)
      if (known !== null) this.#emit(`${verb}${known.name}`, { ...plain(message), ...known.msg })
    }
  }
}

function plain({ term, from, to }: Message): Omit<TraceMessage, 'type'> {
  return { term, from, to, entries: 0, logTerm: 0, index: 0, commit: 0, reject: false, rejectHint: 0 }
}

function nameOf(message: Message): { readonly name: string; readonly msg: Partial<TraceMessage> & Pick<TraceMessage, 'type'> } | null {
  switch (message.type) {
    case 'append': {
      const { entries, previousIndex: index, previousTerm: logTerm, commit } = message
      return { name: 'AppendEntriesRequest', msg: { type: 'MsgApp', entries: entries.length, index, logTerm, commit } }
    }
    case 'append_reply': {
      const rejectHint = message.rejected ? message.hintIndex : 0
      return { name: 'AppendEntriesResponse', msg: { type: 'MsgAppResp', index: message.index, reject: message.rejected, rejectHint } }
    }
    case 'heartbeat':
      return { name: 'AppendEntriesRequest', msg: { type: 'MsgHeartbeat', commit: message.commit } }
    case 'heartbeat_reply':
      return { name: 'AppendEntriesResponse', msg: { type: 'MsgHeartbeatResp' } }
    case 'vote':
      return message.isPreVote
        ? null
        : { name: 'RequestVoteRequest', msg: { type: 'MsgVote', index: message.lastIndex, logTerm: message.lastTerm } }
    case 'vote_reply':
      return message.isPreVote ? null : { name: 'RequestVoteResponse', msg: { type: 'MsgVoteResp', reject: message.rejected } }
    case 'commit':
    case 'timeout_now':
    case 'snapshot':
      return null
  }
}
