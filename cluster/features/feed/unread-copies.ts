/**
 * A list that is read while a member is down says nothing about the copies there, and the feed later sends only those that change. So the
 * reader gets a `reset` for that member's copies when it is back.
 */
import type { ResetItem } from '../../../src/api/feed.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Page } from './page-builder.ts'

/** How long after a reset a reader may still be reading its lists, plus the time to detect that a member is down. */
const readMs = 60_000

export class UnreadCopies {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** When the reader last got a reset of copies. Connecting counts as one, because it may read its lists then. */
  #resetMs: number
  readonly #silent = new Set<PeerId>()

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
    this.#resetMs = clock.monotonicMs()
  }

  /** Call it with each page of the reader. @returns the page, with a reset for each member that is back */
  addResets(page: Page): Page {
    const nowMs = this.#clock.monotonicMs()
    const silent = new Set(page.missing.flatMap(({ kind, peer }) => (kind === 'copy' ? [peer] : [])))
    const reset = page.items.flatMap(item => (item.kind === 'reset' && item.lists.includes('copies') ? [item.peer] : []))
    const back = [...this.#silent].filter(peer => !silent.has(peer))
    for (const peer of back) this.#silent.delete(peer)
    const unread = reset.includes(null) ? [] : back.filter(peer => !reset.includes(peer))
    if (reset.length + unread.length > 0) this.#resetMs = nowMs
    if (nowMs - this.#resetMs <= readMs) for (const peer of silent) this.#silent.add(peer)
    if (unread.length === 0) return page
    const resets = unread.map((peer): ResetItem => ({ kind: 'reset', lists: ['copies'], peer, reason: 'it answers again' }))
    return { ...page, items: [...resets, ...page.items] }
  }
}
