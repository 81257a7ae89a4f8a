/** Long-polls one member for the changes of its copies, while the feed of this peer has readers. */
import { isFault, messageOf } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import type { Changes } from '../../copies/endpoints.ts'
import type { CopiesView } from '../../copies/view.ts'
import type { LocalStatus } from '../../tracker/tracker-api.ts'
import { ChangeLog } from './change-log.ts'

export interface CopyTailParts {
  readonly view: Pick<CopiesView, 'changes'>
  readonly onChange: () => void
  readonly clock: Clock
}

const copiesMax = 8_192
/** Pause between two calls, and so the shortest interval at which the progress of a copy is reported. */
const paceMs = 300
const retryMs = 2_000

export class CopyTail {
  readonly peer: PeerId
  readonly #parts: CopyTailParts
  readonly #end = new AbortController()
  readonly #loaded = Promise.withResolvers<void>()
  #log: ChangeLog<Cid, LocalStatus> | undefined
  #isLoaded = false
  #error = 'it was not asked yet'

  constructor(peer: PeerId, parts: CopyTailParts) {
    this.peer = peer
    this.#parts = parts
  }

  /** The member's log of changes is `undefined` until the member has sent all the changes that it remembers. */
  get log(): ChangeLog<Cid, LocalStatus> | undefined {
    return this.#isLoaded ? this.#log : undefined
  }

  /** Why the member sends no changes. Empty if it does. */
  get error(): string {
    return this.#error
  }

  /** Resolves once {@link log} is there, or the member has failed to answer. */
  get loaded(): Promise<void> {
    return this.#loaded.promise
  }

  /** Ends {@link run}. */
  end(): void {
    this.#end.abort(new Error('the peer is no member any more'))
  }

  async run(stop: AbortSignal): Promise<void> {
    const { view, clock, onChange } = this.#parts
    const signal = AbortSignal.any([stop, this.#end.signal])
    let hasMore = true
    while (!signal.aborted) {
      try {
        const request = { after: this.#log?.last ?? 0, isWaiting: !hasMore && this.#error === '' }
        const page = await view.changes(this.peer, request, { signal })
        const hadFailed = this.#error !== ''
        this.#apply(page)
        hasMore = page.hasMore
        if (!hasMore) {
          this.#isLoaded = true
          this.#loaded.resolve()
        }
        if (page.copies.length > 0 || hadFailed) onChange()
        if (!hasMore) await clock.sleep(paceMs, { signal })
      } catch (error) {
        if (signal.aborted) return
        this.#error = reasonOf(error)
        this.#loaded.resolve()
        await clock.sleep(retryMs, { signal }).catch(() => {})
      }
    }
  }

  #apply({ from, at, copies }: Changes): void {
    const after = this.#log?.last ?? 0
    // The member has restarted since the last call, or has dropped some changes.
    if (this.#log === undefined || from > after || at < after) this.#log = new ChangeLog({ from, max: copiesMax })
    for (const copy of copies) this.#log.add(copy.at, copy.cid, copy.status)
    this.#log.advanceTo(at)
    this.#error = ''
  }
}

function reasonOf(error: unknown): string {
  if (isFault(error, 'not_ready')) return 'it is still starting'
  return `it does not answer: ${messageOf(error)}`
}
