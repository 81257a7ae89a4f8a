/** Runs the Raft core without a driver: single nodes, and groups whose messages a test delivers, delays or drops. */
import assert from 'node:assert/strict'
import type { Raft } from '../../cluster/raft/raft.ts'
import type { Configuration, Entry, HardState, Message, MessageOf, MessageType, NodeId, Ready, Restored } from '../../cluster/raft/types.ts'
import { TracedRaft, type TracedSettings } from './traced-raft.ts'

export function configuration(voters: readonly NodeId[], learners: readonly NodeId[] = []): Configuration {
  const member = (isVoter: boolean) => (id: NodeId) => ({ id, isVoter, context: new Uint8Array() })
  return { members: [...voters.map(member(true)), ...learners.map(member(false))] }
}

export function normal(index: number, term: number, text = `${index}/${term}`): Entry {
  return { index, term, type: 'normal', data: new TextEncoder().encode(text) }
}

/** Entries with these terms, the first at index `from`. */
export function entries(terms: readonly number[], from = 1): readonly Entry[] {
  return terms.map((term, position) => normal(from + position, term))
}

export interface Beginning {
  readonly founding: Configuration
  readonly log?: readonly Entry[]
  readonly hardState?: Partial<HardState>
  readonly applied?: number
  readonly truncated?: { readonly index: number; readonly term: number }
  readonly settings?: Partial<TracedSettings>
}

/** The state that a driver would read from disk. Default term: that of the last entry. */
export function restored({
  founding,
  log = [],
  hardState,
  applied = 0,
  truncated = { index: 0, term: 0 }
}: Omit<Beginning, 'settings'>): Restored {
  const terms: { index: number; term: number }[] = []
  for (const { index, term } of log) if (term !== terms.at(-1)?.term) terms.push({ index, term })
  const changes = log.flatMap(entry => (entry.type === 'configuration' ? [{ index: entry.index, configuration: entry.configuration }] : []))
  return {
    hardState: { term: terms.at(-1)?.term ?? truncated.term, vote: null, commit: truncated.index, ...hardState },
    applied,
    truncated,
    lastIndex: log.at(-1)?.index ?? truncated.index,
    terms,
    configurations: [{ index: 0, configuration: founding }, ...changes]
  }
}

export const electionTicks = 10

/** A single node. Without `random`, its election timeout is exactly `electionTicks`. */
export function createRaft(id: NodeId, beginning: Beginning): Raft {
  const settings: TracedSettings = {
    id,
    electionTicks,
    heartbeatTicks: 1,
    idleGraceTicks: 0,
    appendBytesMax: 10_000,
    inflightMax: 8,
    inflightBytesMax: 100_000,
    uncommittedBytesMax: 100_000,
    cacheBytesMax: 100_000,
    random: () => 0,
    ...beginning.settings
  }
  return new TracedRaft(settings, restored(beginning))
}

/** Does all pending work, like a driver with an infinitely fast disk. @returns the sent messages in their order */
export function flush(raft: Raft): readonly Message[] {
  const sent: Message[] = []
  while (raft.hasReady()) {
    const ready = raft.ready()
    raft.advance()
    sent.push(...ready.messages, ...ready.afterPersist)
  }
  return sent
}

export function only<T extends MessageType>(messages: readonly Message[], type: T, to?: NodeId): readonly MessageOf<T>[] {
  return messages.filter((message): message is MessageOf<T> => message.type === type && (to === undefined || message.to === to))
}

/** The only message of this type. Fails if there is none, or more than one. */
export function single<T extends MessageType>(messages: readonly Message[], type: T, to?: NodeId): MessageOf<T> {
  const found = only(messages, type, to)
  assert.equal(found.length, 1, `one ${type} is expected among ${JSON.stringify(messages)}`)
  return found[0] as MessageOf<T>
}

/** Makes `raft` the leader of the next term, with the votes of `voters`. */
export function lead(raft: Raft, voters: readonly NodeId[]): readonly Message[] {
  const { id } = raft.status()
  raft.campaign()
  for (const isPreVote of [true, false]) {
    flush(raft)
    const term = raft.status().term + (isPreVote ? 1 : 0)
    for (const from of voters) raft.step({ type: 'vote_reply', from, to: id, term, isPreVote, rejected: false })
  }
  const sent = flush(raft)
  assert.equal(raft.status().role, 'leader')
  return sent
}

interface GroupMember {
  readonly raft: Raft
  /** The persisted log. */
  readonly log: Entry[]
  applied: number
}

/** Several nodes, and the messages between them. The first node has the shortest election timeout. */
export class Group {
  readonly #members = new Map<NodeId, GroupMember>()
  readonly #isCut: ((from: NodeId, to: NodeId) => boolean)[] = []
  readonly #down = new Set<NodeId>()
  /** Every sent message, including lost ones. */
  readonly sent: Message[] = []
  /** Called before each delivery. */
  onMessage: (message: Message, about: { readonly isLost: boolean }) => void = () => {}

  constructor(founding: Configuration, special: Readonly<Record<NodeId, Partial<Beginning>>> = {}, others: readonly NodeId[] = []) {
    const ids = [...founding.members.map(({ id }) => id), ...others]
    for (const [position, id] of ids.entries()) {
      const beginning = { founding, ...special[id] }
      const settings = { random: () => position % electionTicks, ...beginning.settings }
      const raft = createRaft(id, { ...beginning, settings })
      this.#members.set(id, { raft, log: [...(beginning.log ?? [])], applied: beginning.applied ?? 0 })
    }
  }

  member(id: NodeId): GroupMember {
    const found = this.#members.get(id)
    assert.ok(found, `there is no ${id}`)
    return found
  }

  raft(id: NodeId): Raft {
    return this.member(id).raft
  }

  /** Leader of the highest term. */
  get leader(): NodeId | undefined {
    const leaders = [...this.#members.values()].map(({ raft }) => raft.status()).filter(({ role }) => role === 'leader')
    return leaders.toSorted((a, b) => b.term - a.term)[0]?.id
  }

  /** Drops the messages on these links until `heal`. */
  cut(isCut: (from: NodeId, to: NodeId) => boolean): void {
    this.#isCut.push(isCut)
  }

  isolate(id: NodeId): void {
    this.cut((from, to) => from === id || to === id)
  }

  heal(): void {
    this.#isCut.length = 0
  }

  /** Stops the ticks and the messages of a node. */
  stop(id: NodeId): void {
    this.#down.add(id)
  }

  /** Delivers messages and does pending work until nothing is left. */
  run(): void {
    for (let isBusy = true; isBusy;) {
      isBusy = false
      for (const [id, member] of this.#members) {
        if (this.#down.has(id) || !member.raft.hasReady()) continue
        isBusy = true
        for (const message of this.#work(member)) this.#deliver(message)
      }
    }
  }

  tick(times = 1): void {
    for (let time = 0; time < times; time++) {
      for (const [id, { raft }] of this.#members) if (!this.#down.has(id)) raft.tick()
      this.run()
    }
  }

  elect(id: NodeId): void {
    this.raft(id).campaign()
    this.run()
    assert.equal(this.raft(id).status().role, 'leader', `${id} leads`)
  }

  propose(id: NodeId, text: string): { readonly index: number; readonly term: number } {
    const outcome = this.raft(id).propose(new TextEncoder().encode(text))
    assert.ok('index' in outcome, `proposed: ${JSON.stringify(outcome)}`)
    this.run()
    return outcome
  }

  change(id: NodeId, next: Configuration): void {
    const outcome = this.raft(id).proposeConfiguration(next)
    assert.ok('index' in outcome, `changed: ${JSON.stringify(outcome)}`)
    this.run()
  }

  terms(): readonly number[] {
    return [...this.#members.values()].map(({ raft }) => raft.status().term)
  }

  #work(member: GroupMember): readonly Message[] {
    const { raft, log } = member
    const ready: Ready = raft.ready()
    const first = ready.entries[0]
    if (first) log.splice(first.index - 1)
    log.push(...ready.entries)
    raft.advance()
    raft.applied(ready.commit)
    member.applied = ready.commit
    for (const { to, index } of ready.fetches) raft.supply(to, log.slice(index - 1, index + 2))
    return [...ready.messages, ...ready.afterPersist]
  }

  #deliver(message: Message): void {
    this.sent.push(message)
    const { from, to } = message
    const isLost = this.#down.has(to) || this.#isCut.some(isCut => isCut(from, to))
    this.onMessage(message, { isLost })
    if (isLost) return
    this.#members.get(to)?.raft.step(message)
  }
}
