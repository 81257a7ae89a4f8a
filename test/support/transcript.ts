/** Writes down what the nodes of a small group say to each other and what becomes of them, for people to read. */
import type { Entry, Message, NodeId } from '../../cluster/raft/types.ts'
import { type Beginning, Group } from './raft.ts'
import type { TraceEvent } from './traced-raft.ts'

type Founding = Beginning['founding']

export class Transcript {
  readonly group: Group
  readonly #ids: readonly NodeId[]
  readonly #lines: string[] = []
  #hasBegun = false

  constructor(founding: Founding, special: Readonly<Record<NodeId, Partial<Beginning>>> = {}, others: readonly NodeId[] = []) {
    this.#ids = [...founding.members.map(({ id }) => id), ...others]
    const traced = this.#ids.map(id => {
      const settings = { ...special[id]?.settings, trace: (event: TraceEvent) => this.#transition(event) }
      return [id, { ...special[id], settings }] as const
    })
    this.group = new Group(founding, Object.fromEntries(traced), others)
    this.group.onMessage = (message, { isLost }) =>
      this.#line(`${message.from} -> ${message.to}`, `${textOf(message)}${isLost ? '   (lost)' : ''}`)
  }

  /** What happens next, and why. Whatever happened before the first such text is left out. */
  say(text: string): void {
    if (!this.#hasBegun) this.#lines.length = 0
    this.#hasBegun = true
    this.#gap()
    this.#lines.push(text, '')
  }

  /** How the nodes stand now. */
  state(): void {
    this.#gap()
    for (const id of this.#ids) {
      const { role, term, commit } = this.group.raft(id).status()
      const terms = this.group.member(id).log.map(entry => entry.term)
      this.#line(`${id}:`, `${role}, term ${term}, terms of its log: ${terms.join(' ') || 'none'}, committed up to ${commit}`)
    }
  }

  get text(): string {
    return `${this.#lines.join('\n')}\n`
  }

  #transition({ name, nid, state: { term, commit }, role, conf: [voters] }: TraceEvent): void {
    if (name === 'BecomeFollower') this.#line(nid, `* follower in term ${term}`)
    if (name === 'BecomeCandidate') this.#line(nid, `* candidate in term ${term}, votes for itself`)
    if (name === 'BecomeLeader') this.#line(nid, `* leader of term ${term}`)
    if (name === 'ApplyConfChange') this.#line(nid, `* voters are now ${voters.join(', ')}`)
    if (name === 'Commit') this.#line(nid, `* ${role === 'StateLeader' ? 'commits' : 'learns of the commit'} up to ${commit}`)
  }

  #gap(): void {
    if (this.#lines.length > 0 && this.#lines.at(-1) !== '') this.#lines.push('')
  }

  #line(who: string, what: string): void {
    this.#lines.push(`  ${who.padEnd(8)}${what}`)
  }
}

/** The type as in `cluster/raft/types.ts`, then what is in the message. Entries and positions in the log are written as index/term. */
function textOf(message: Message): string {
  const { type, term } = message
  const say = (text: string) => `${type.padEnd(16)}term ${term}${text && `, ${text}`}`
  switch (message.type) {
    case 'append': {
      const entries = message.entries.length > 0 ? message.entries.map(entryText).join(' ') : 'nothing new'
      return say(`behind ${message.previousIndex}/${message.previousTerm}: ${entries}; committed up to ${message.commit}`)
    }
    case 'append_reply':
      return say(
        message.rejected
          ? `refused: no such entry ${message.index}; the logs may agree up to ${message.hintIndex}/${message.hintTerm}`
          : `has all up to ${message.index}`
      )
    case 'heartbeat':
    case 'commit':
      return say(`committed up to ${message.commit}`)
    case 'heartbeat_reply':
      return say('')
    case 'vote': {
      const kind = message.isPreVote ? 'pre-vote' : message.isTransfer ? 'vote, for the leader wants it' : 'vote'
      return say(`asks for a ${kind}; its log ends with ${message.lastIndex}/${message.lastTerm}`)
    }
    case 'vote_reply':
      return say(`${message.isPreVote ? 'pre-vote' : 'vote'} ${message.rejected ? 'refused' : 'granted'}`)
    case 'timeout_now':
      return say(`take over at once, if your log reaches ${message.index}`)
    case 'snapshot':
      return say(`my log begins behind ${message.index}: fetch a snapshot`)
  }
}

function entryText({ index, term, type }: Entry): string {
  return type === 'normal' ? `${index}/${term}` : `${index}/${term} (${type})`
}
