/**
 * This peer's own membership. A newcomer begins as a learner: it gets the log and has no vote, so adding it never lowers availability.
 * Once it has caught up, it requests its promotion until it is a voter. So does a member that was demoted while it was away.
 * It also publishes a changed name or address.
 */

import { messageOf } from '../../../src/errors.ts'
import type { Abortable, Tasks } from '../../../src/runtime/lifetime.ts'
import type { Driver } from '../driver.ts'
import type { DriverParts } from '../settings.ts'
import type { MemberChanges } from './changes.ts'
import type { Newcomer } from './member-codec.ts'

export interface OwnMembershipParts extends Pick<DriverParts, 'storage' | 'store' | 'clock' | 'log'> {
  readonly driver: Pick<Driver, 'status'>
  readonly changes: MemberChanges
  readonly tasks: Tasks
  readonly readBarrier: (options: Abortable) => Promise<void>
  /** While this is false, the peer does not ask for a vote. */
  readonly mayVote: () => boolean
  /** This peer has state worth serving from now on. */
  readonly onReady: () => void
}

/** Pause between two checks, until this peer is a voter with its current name and addresses. */
const checkMs = 250

export class OwnMembership {
  readonly #parts: OwnMembershipParts
  /** Name and addresses of this peer, for the others. */
  readonly #self: Newcomer
  #isReady = false
  readonly #ready = Promise.withResolvers<void>()
  #isRunning = false

  constructor(parts: OwnMembershipParts, self: Newcomer) {
    this.#parts = parts
    this.#self = self
  }

  async load(): Promise<void> {
    this.#isReady = await this.#parts.storage.isReady()
    if (this.#isReady) this.#ready.resolve()
  }

  /** Whether this peer has caught up with its cluster at least once. False for a newcomer until then. */
  get isReady(): boolean {
    return this.#isReady
  }

  /** Resolves once {@link isReady} is true. */
  get ready(): Promise<void> {
    return this.#ready.promise
  }

  /** Gets this peer promoted and its name and addresses published, in the background. Also for a peer that was removed and added again. */
  ensureVoter(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    this.#parts.tasks.run('membership', async stop => {
      try {
        await this.#retryUntilVoter(stop)
      } finally {
        this.#isRunning = false
      }
      // The vote may have been lost just after the last check.
      if (!stop.aborted && this.#parts.driver.status().role === 'learner') this.ensureVoter()
    })
  }

  async #retryUntilVoter(stop: AbortSignal): Promise<void> {
    while (!stop.aborted) {
      try {
        await this.#parts.clock.sleep(checkMs, { signal: stop })
        if (await this.#tryToBecomeVoter(stop)) return
      } catch (error) {
        if (stop.aborted) return
        this.#parts.log.debug({ reason: messageOf(error) }, 'not a voter yet')
      }
    }
  }

  async #tryToBecomeVoter(stop: AbortSignal): Promise<boolean> {
    const self = this.#self
    const { leader, members } = this.#parts.driver.status()
    const present = members.find(({ id }) => id === self.id)
    if (leader === null || present === undefined) return false
    const hasChanged = present.name !== self.name || present.addresses.join() !== self.addresses.join()
    // Each peer of `init_peerset` writes its own first member list, in which only that peer has a name. So a list with an unnamed member
    // does not prove that the other peers know this peer's name.
    const hasUnnamedMember = members.some(({ name }) => name === '')
    if (hasChanged || hasUnnamedMember) await this.#parts.changes.renew(self, { signal: stop })
    if (!this.#isReady) await this.#becomeReady(stop)
    // Only after catching up: a former member that replays the log would find its old vote there.
    if (this.#hasVote) return true
    // A member that was replaced while it was away learns that from the latest state.
    await this.#parts.readBarrier({ signal: stop })
    if (!this.#parts.mayVote()) return false
    await this.#parts.changes.promote(self, { signal: stop })
    return this.#hasVote
  }

  get #hasVote(): boolean {
    return this.#parts.driver.status().members.some(({ id, isVoter }) => id === this.#self.id && isVoter)
  }

  /** Marks this peer as ready, after a read barrier, so that no read finds an empty state. */
  async #becomeReady(stop: AbortSignal): Promise<void> {
    await this.#parts.readBarrier({ signal: stop })
    await this.#parts.store.write([this.#parts.storage.readyWrite()], { sync: true })
    this.#isReady = true
    this.#ready.resolve()
    this.#parts.onReady()
  }
}
