/** Finds the holders that have their copies of a pin, for a change that takes holders off. Lookups at the same time share their calls. */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { type Candidate, holds } from '../placement/allocator.ts'
import { isKuboUp } from '../reports/availability.ts'
import { queryPinsMax } from './endpoints.ts'
import type { CopiesView } from './view.ts'

export interface CompleteHoldersParts {
  /** This is a function because the view is built later. */
  readonly view: () => Pick<CopiesView, 'recorded'>
  readonly candidates: () => readonly Candidate[]
  readonly clock: Pick<Clock, 'sleep'>
}

interface Answer {
  readonly peer: PeerId
  readonly cids: ReadonlySet<Cid> | undefined
}

/** How long the first lookup of a batch waits for others. */
const gatherMs = 2

export class CompleteHolders {
  readonly #parts: CompleteHoldersParts
  /** The batch that has not been sent yet. */
  #open: { readonly pins: Pin[]; readonly answers: Promise<readonly Answer[]> } | undefined

  constructor(parts: CompleteHoldersParts) {
    this.#parts = parts
  }

  /**
   * By the members' records; one that does not answer is left out. That is enough to choose holders, because the others remove their copies
   * only after the holders have verified theirs.
   */
  async of(pin: Pin): Promise<readonly PeerId[]> {
    if (this.#open === undefined || this.#open.pins.length === queryPinsMax) {
      const pins: Pin[] = []
      this.#open = { pins, answers: this.#ask(pins) }
    }
    this.#open.pins.push(pin)
    return (await this.#open.answers).filter(({ cids }) => cids?.has(pin.cid)).map(({ peer }) => peer)
  }

  async #ask(pins: readonly Pin[]): Promise<readonly Answer[]> {
    const { view, candidates, clock } = this.#parts
    await clock.sleep(gatherMs)
    if (this.#open?.pins === pins) this.#open = undefined
    const members = candidates().filter(member => isKuboUp(member) && !member.isStalled)
    const answers = members.map(async ({ id: peer }) => {
      const held = pins.filter(pin => holds(peer, pin))
      return { peer, cids: held.length === 0 ? undefined : await view().recorded(peer, held) }
    })
    return Promise.all(answers)
  }
}
