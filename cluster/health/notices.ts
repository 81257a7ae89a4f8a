/**
 * Has a receiver outside of the cluster told when a problem begins and when it ends. All members that have a receiver watch, and one of them
 * sends. What it has to send follows from what was told and what is there now. So nothing is lost if the sender or the receiver is away for
 * a while, and only problems that came and went meanwhile have to wait.
 */
import { messageOf } from '../../src/errors.ts'
import { type Notice, type NoticedProblem, type NoticeReceiver, NoticeRefusedError } from '../../src/notice.ts'
import { problemTitles } from '../../src/problem-titles.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { type PeerId, type Problem, urgencies } from '../../src/types.ts'
import { codeOf } from './problem.ts'
import { Repeats } from './repeats.ts'
import type { Report } from './report.ts'
import type { Mark, Told } from './sent-notifications.ts'

/** What a member with a receiver reports. */
export type NoticesWord = NonNullable<Report['notices']>

export interface NoticesParts {
  readonly self: PeerId
  readonly name: string
  readonly clusterId: () => string
  readonly problems: () => readonly Problem[]
  /** `null` if this peer knows none: then it sees less than others, and what it does not see need not be over. */
  readonly leader: () => PeerId | null
  /** The other members, with their last reports. */
  readonly members: () => readonly {
    readonly id: PeerId
    readonly name: string
    readonly isConnected: boolean
    readonly notices?: NoticesWord | undefined
  }[]
  readonly receiver: NoticeReceiver
  readonly told: Told
  /** The report of this peer has changed. */
  readonly touch: () => void
  readonly clock: Clock
}

const lookMs = 5_000
/** Shorter problems, such as the restart of a peer, are not told. */
const beginMs = 30_000
/** A problem that comes again within this time has not ended. The time doubles each time that it does come again. */
const endMs = 60_000
const endMsMax = 3_600_000
/** Between two notices. What begins and ends meanwhile shares the next one. */
const paceMs = 10_000
const retryMsMax = 300_000
/** In one notice, so that each has room for a sentence. */
const problemsMax = 10
const episodesMax = 200

/** A problem from its first appearance until its end was told. */
interface Episode {
  /** As it was last seen. `null` if that was before this process began. */
  problem: Problem | null
  readonly seenMs: number
  /** When it was not there any more, on the monotonic clock and in Unix milliseconds. */
  gone: { readonly ms: number; readonly at: number } | null
  /** How often the receiver has refused a notice with it. */
  refusals: number
  /** The receiver knew of it before this peer did, so with an urgency that this peer may not have seen. */
  readonly isInherited: boolean
}

export class Notices {
  readonly #parts: NoticesParts
  readonly #episodes = new Map<string, Episode>()
  readonly #repeats = new Repeats()
  #failure: { readonly error: string; readonly at: number; readonly since: number; readonly times: number } | null = null
  #nextMs = 0

  constructor(parts: NoticesParts) {
    this.#parts = parts
  }

  /** For the report of this peer. */
  get word(): NoticesWord {
    const { told } = this.#parts
    return { told: told.rows, ...(this.#failure && { error: this.#failure.error, failedAt: this.#failure.at }) }
  }

  async run(stop: AbortSignal): Promise<void> {
    const { told, clock } = this.#parts
    await told.read()
    for (;;) {
      await clock.sleep(lookMs, { signal: stop })
      await this.look({ signal: stop })
      await told.write()
    }
  }

  /** Sends what is due, if that is up to this peer. */
  async look({ signal }: Abortable = {}): Promise<void> {
    const { clock, members, told, receiver } = this.#parts
    const problems = this.#parts.problems()
    // A peer is removed only on request, and then no longer speaks for the cluster.
    if (problems.some(({ code }) => code === 'removed')) return
    for (const { notices } of members()) if (notices) told.merge(notices.told)
    told.forget(clock.wallMs())
    this.#watch(problems)
    if (!this.#isSender()) return this.#repeats.settle(clock.monotonicMs())
    if (clock.monotonicMs() < this.#nextMs) return
    const batch = this.#batchOf(this.#due())
    const isLate = this.#failure !== null
    if ((batch.length > 0 || isLate) && (await this.#send(batch, { signal }))) this.#noteSent(batch)
    if (receiver.needsRepeats && this.#failure === null) await this.#repeat({ signal })
  }

  #watch(problems: readonly Problem[]): void {
    const { told, clock } = this.#parts
    const nowMs = clock.monotonicMs()
    const gone = { ms: nowMs, at: clock.wallMs() }
    // The receiver cannot be told that it is told nothing.
    const present = new Map(problems.flatMap(problem => (problem.code === 'notices-undelivered' ? [] : [[problem.id, problem]])))
    for (const [id, problem] of present) {
      const episode = this.#episodes.get(id) ?? { problem, seenMs: nowMs, gone: null, refusals: 0, isInherited: this.#isOpen(id) }
      this.#episodes.set(id, episode)
      if (this.#isOpen(id) && episode.problem !== null && episode.problem.urgency !== problem.urgency)
        this.#repeats.noteEnd(this.#noticed(id, { ...episode, gone }), nowMs)
      episode.problem = problem
      episode.gone = null
    }
    for (const [id, { isOver }] of told.marks)
      if (!isOver && !this.#episodes.has(id)) this.#episodes.set(id, { problem: null, seenMs: nowMs, gone, refusals: 0, isInherited: true })
    for (const [id, episode] of this.#episodes) {
      if (present.has(id)) continue
      episode.gone ??= gone
      if (this.#isSettled(id, episode)) this.#close(id, episode)
    }
    // The oldest are first.
    for (const [id, { gone }] of this.#episodes) if (this.#episodes.size > episodesMax && gone !== null) this.#episodes.delete(id)
  }

  /** The receiver was told of its beginning, and not yet of its end. */
  #isOpen(id: string): boolean {
    return this.#parts.told.marks.get(id)?.isOver === false
  }

  #close(id: string, episode: Episode): void {
    const { told, clock } = this.#parts
    this.#episodes.delete(id)
    if ((told.marks.get(id)?.at ?? 0) < (episode.gone?.at ?? 0)) return
    const { urgency: last, ...ended } = this.#noticed(id, episode)
    // Version 0.2.0 sent alerts without a severity.
    for (const urgency of episode.isInherited ? [...urgencies, undefined] : [last])
      this.#repeats.noteEnd({ ...ended, ...(urgency && { urgency }) }, clock.monotonicMs())
  }

  /** Whether nobody has to be told any more of a problem that is not there. */
  #isSettled(id: string, { seenMs, gone }: Episode): boolean {
    const mark = this.#parts.told.marks.get(id)
    if (gone === null || (mark !== undefined && !mark.isOver)) return false
    const wasShort = gone.ms - seenMs < beginMs && this.#parts.clock.monotonicMs() - gone.ms >= endMs
    return wasShort || (mark !== undefined && mark.at >= gone.at)
  }

  /** What the receiver does not know yet, the beginnings first. */
  #due(): readonly NoticedProblem[] {
    const { told, leader, clock } = this.#parts
    const nowMs = clock.monotonicMs()
    const begins: NoticedProblem[] = []
    const ends: NoticedProblem[] = []
    for (const [id, episode] of this.#episodes) {
      const mark = told.marks.get(id)
      const isTold = this.#isOpen(id)
      if (episode.gone === null) {
        if (!isTold && nowMs - episode.seenMs >= beginMs) begins.push(this.#noticed(id, episode))
        continue
      }
      const hasLasted = isTold || episode.gone.ms - episode.seenMs >= beginMs
      if (hasLasted && leader() !== null && nowMs - episode.gone.ms >= patience(mark) && !this.#isHidden(episode))
        ends.push(this.#noticed(id, episode))
    }
    return [...begins, ...ends]
  }

  /** Problems that were refused wait behind the others and go alone, the second time with their title only. So none holds up another. */
  #batchOf(due: readonly NoticedProblem[]): readonly NoticedProblem[] {
    const refusalsOf = ({ id }: NoticedProblem) => this.#episodes.get(id)?.refusals ?? 0
    const [first] = due.toSorted((one, other) => refusalsOf(one) - refusalsOf(other))
    if (first === undefined || refusalsOf(first) === 0) return due.filter(problem => refusalsOf(problem) === 0).slice(0, problemsMax)
    if (refusalsOf(first) === 1) return [first]
    return [{ ...first, text: titleOf(first.id), peers: [], help: [{ text: 'The health of the cluster has the details.' }] }]
  }

  async #repeat({ signal }: Abortable): Promise<void> {
    const { clock } = this.#parts
    // Also those that are gone, until their end is told.
    const open = [...this.#episodes].flatMap(([id, episode]) =>
      this.#isOpen(id) && episode.problem !== null ? [this.#noticed(id, { ...episode, gone: null })] : []
    )
    const due = this.#repeats.due(open, clock.monotonicMs())
    if (due.length > 0 && (await this.#send(due, { signal }))) this.#repeats.settle(clock.monotonicMs())
  }

  /** A peer that does not answer does not tell of its problems, but may still have them. */
  #isHidden({ problem }: Episode): boolean {
    const silent = this.#parts.members().filter(({ isConnected }) => !isConnected)
    return silent.some(({ id }) => problem?.peers.includes(id))
  }

  /** One of the peers with a receiver: the one whose last notice has not failed, or failed longest ago, and among these the leader. */
  #isSender(): boolean {
    const { self, members, leader } = this.#parts
    const others = members().flatMap(({ id, isConnected, notices }) =>
      isConnected && notices ? [{ id, failedAt: notices.failedAt ?? 0 }] : []
    )
    const own = { id: self, failedAt: this.#failure?.at ?? 0 }
    const [first] = [own, ...others].sort(
      (a, b) => a.failedAt - b.failedAt || Number(b.id === leader()) - Number(a.id === leader()) || (a.id < b.id ? -1 : 1)
    )
    return first === own
  }

  /** @returns whether it has arrived */
  async #send(problems: readonly NoticedProblem[], { signal }: Abortable): Promise<boolean> {
    const { self, name, clusterId, receiver, touch, clock } = this.#parts
    const since = this.#failure?.since
    const notice: Notice = {
      clusterId: clusterId(),
      peer: self,
      peerName: name,
      problems,
      ...(since !== undefined && { undeliveredSince: since })
    }
    try {
      await receiver.send(notice, { signal })
    } catch (error) {
      signal?.throwIfAborted()
      const at = clock.wallMs()
      const times = (this.#failure?.times ?? 0) + 1
      this.#failure = { error: messageOf(error), at, since: since ?? at, times }
      this.#nextMs = clock.monotonicMs() + Math.min(paceMs * 2 ** (times - 1), retryMsMax)
      for (const { id } of error instanceof NoticeRefusedError ? problems : []) {
        const episode = this.#episodes.get(id)
        if (episode !== undefined) episode.refusals++
      }
      touch()
      return false
    }
    this.#failure = null
    this.#nextMs = clock.monotonicMs() + paceMs
    return true
  }

  #noteSent(problems: readonly NoticedProblem[]): void {
    const { told, touch, clock } = this.#parts
    for (const { id, since, status } of problems) {
      told.note(id, { since, isOver: status === 'ends' }, clock.wallMs())
      const episode = this.#episodes.get(id)
      if (status === 'ends' && episode !== undefined) this.#close(id, episode)
    }
    // Soon, so that nobody tells it again if this peer is lost.
    touch()
  }

  #noticed(id: string, { problem, gone }: Episode): NoticedProblem {
    const { self, name, members, told } = this.#parts
    const nameOf = (peer: PeerId) => (peer === self ? name : (members().find(({ id }) => id === peer)?.name ?? peer))
    const known = problem ?? { since: told.marks.get(id)?.since ?? 0, text: titleOf(id), peers: [], help: [] }
    return {
      id,
      status: gone === null ? 'begins' : 'ends',
      code: codeOf(id) ?? id,
      ...(problem && { urgency: problem.urgency }),
      since: known.since,
      ...(gone && { until: gone.at }),
      peers: known.peers.map(nameOf),
      text: known.text,
      help: gone === null ? known.help : []
    }
  }
}

function titleOf(id: string): string {
  const code = codeOf(id)
  return `${code === undefined ? id : problemTitles[code]}.`
}

/** How long a problem must be away until it counts as over. */
function patience(mark: Mark | undefined): number {
  return Math.min(endMs * 2 ** ((mark?.times ?? 1) - 1), endMsMax)
}
