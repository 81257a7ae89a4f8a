/** The lists of peers and problems, each with a version that grows with every change that readers should get. */
import type { Overview } from '../../../src/types.ts'
import type { Cursor } from './cursor.ts'

/** Changes of figures, such as the number of pins on a peer, are sent no more often than this. */
const figuresMs = 10_000

export class OverviewLists {
  #overview: Overview
  #versions: Cursor['lists'] = { peers: 1, problems: 1 }
  #essentials: readonly string[]
  #figures: readonly string[]
  #figuresMs = 0

  constructor(overview: Overview) {
    this.#overview = overview
    this.#essentials = essentialsOf(overview)
    this.#figures = figuresOf(overview)
  }

  get peers(): Overview['peers'] {
    return this.#overview.peers
  }

  get problems(): Overview['problems'] {
    return this.#overview.problems
  }

  get hasLeader(): boolean {
    return this.#overview.leader !== null
  }

  get versions(): Cursor['lists'] {
    return this.#versions
  }

  /** @returns whether a list has a new version */
  update(overview: Overview, nowMs: number): boolean {
    const areFiguresDue = nowMs - this.#figuresMs >= figuresMs
    const [essentials, figures] = [essentialsOf(overview), areFiguresDue ? figuresOf(overview) : this.#figures]
    const isNew = (list: number) => essentials[list] !== this.#essentials[list] || figures[list] !== this.#figures[list]
    const { peers, problems } = this.#versions
    this.#versions = { peers: peers + Number(isNew(0)), problems: problems + Number(isNew(1)) }
    this.#overview = overview
    this.#essentials = essentials
    this.#figures = figures
    if (areFiguresDue) this.#figuresMs = nowMs
    return this.#versions.peers !== peers || this.#versions.problems !== problems
  }
}

/** Fingerprints of what is sent at once: the identity and role of each peer, and the problems without their figures. */
function essentialsOf({ peers, problems }: Overview): readonly string[] {
  const roles = peers.map(({ id, name, role, isVoter, duty, tags, kuboError }) => [id, name, role, isVoter, duty, tags, kuboError !== ''])
  return [JSON.stringify(roles), JSON.stringify(problems).replace(/\d+/g, '')]
}

/** Fingerprints of the rest, without the ages, which change all the time. */
function figuresOf({ peers, problems }: Overview): readonly string[] {
  const counted = peers.map(({ silentMs, inspectionAgeMs, scrubEndAgeMs, recordsAgeMs, ...rest }) => rest)
  return [JSON.stringify(counted), JSON.stringify(problems)]
}
