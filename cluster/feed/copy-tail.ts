/** Follows the copies on one member while somebody reads the feed of this peer. */
import { isFault, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'
import type { CopyRecorder } from './copy-recorder.ts'
import { type CopiesPage, type CopiesQuestion, copiesMethod, decodeCopies, encodeCopiesQuestion } from './messages.ts'
import { Trail } from './trail.ts'

export interface CopyTailParts {
  readonly rpc: Pick<Rpc, 'self' | 'call'>
  readonly recorder: Pick<CopyRecorder, 'page'>
  readonly onNews: () => void
  readonly clock: Clock
}

const copiesMax = 8_192
const answerMs = 5_000
/** The longest time for which the other peer waits for a change. */
const waitMs = 10_000
/** Pause between two calls. The progress of a copy is told no more often than this. */
const paceMs = 300
const retryMs = 2_000

export class CopyTail {
  readonly peer: PeerId
  readonly #parts: CopyTailParts
  readonly #end = new AbortController()
  readonly #asked = Promise.withResolvers<void>()
  #trail: Trail<Cid, LocalStatus> | undefined
  #isWhole = false
  #silence = 'it was not asked yet'

  constructor(peer: PeerId, parts: CopyTailParts) {
    this.peer = peer
    this.#parts = parts
  }

  /** What the member has told. `undefined` until it has told everything that it remembers. */
  get trail(): Trail<Cid, LocalStatus> | undefined {
    return this.#isWhole ? this.#trail : undefined
  }

  /** Why the member tells nothing at present. Empty if it does. */
  get silence(): string {
    return this.#silence
  }

  /** Resolves once the member has told everything that it remembers, or does not answer. */
  get asked(): Promise<void> {
    return this.#asked.promise
  }

  /** Ends {@link run}. */
  end(): void {
    this.#end.abort(new Error('the peer is no member any more'))
  }

  async run(stop: AbortSignal): Promise<void> {
    const { clock, onNews } = this.#parts
    const signal = AbortSignal.any([stop, this.#end.signal])
    let hasMore = true
    while (!signal.aborted) {
      try {
        const page = await this.#ask({ after: this.#trail?.last ?? 0, isWaiting: !hasMore && this.#silence === '' }, { signal })
        const wasSilent = this.#silence !== ''
        this.#take(page)
        hasMore = page.hasMore
        if (!hasMore) {
          this.#isWhole = true
          this.#asked.resolve()
        }
        if (page.copies.length > 0 || wasSilent) onNews()
        if (!hasMore) await clock.sleep(paceMs, { signal })
      } catch (error) {
        if (signal.aborted) return
        this.#silence = reasonOf(error)
        this.#asked.resolve()
        await clock.sleep(retryMs, { signal }).catch(() => {})
      }
    }
  }

  async #ask(question: CopiesQuestion, { signal }: Abortable): Promise<CopiesPage> {
    const { rpc, recorder } = this.#parts
    if (this.peer === rpc.self) return recorder.page(question, { signal })
    const limitMs = question.isWaiting ? answerMs + waitMs : answerMs
    return decodeCopies(await rpc.call(this.peer, copiesMethod, encodeCopiesQuestion(question), { signal: deadline(limitMs, signal) }))
  }

  #take({ from, at, copies }: CopiesPage): void {
    const after = this.#trail?.last ?? 0
    // The member has started again since, or has forgotten some changes.
    if (this.#trail === undefined || from > after || at < after) this.#trail = new Trail({ from, max: copiesMax })
    for (const copy of copies) this.#trail.add(copy.at, copy.cid, copy.status)
    this.#trail.reach(at)
    this.#silence = ''
  }
}

function reasonOf(error: unknown): string {
  // The answer of a peer that does not know the call.
  if (isFault(error, 'not_ready')) return 'it is still starting, or has a version that does not tell changes of copies'
  return `it does not answer: ${messageOf(error)}`
}
