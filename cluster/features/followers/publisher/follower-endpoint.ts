/** Answers followers: returns the signed list and the copy counts, stores their reports, and challenges them for blocks. */
import { invalid, messageOf, refused } from '../../../../src/errors.ts'
import type { Clock } from '../../../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../../../src/runtime/lifetime.ts'
import { encodeReply, type HeldPins, hashOfHeld, type Report, readReport } from '../format/messages.ts'
import type { Catalogue, Published } from './catalogue.ts'
import type { Challenges } from './challenges.ts'
import type { Follower, Followers } from './followers.ts'

export interface FollowerEndpointParts {
  readonly catalogue: Pick<Catalogue, 'find' | 'counts'>
  readonly followers: Followers
  readonly challenges: Challenges
  /** Addresses of the Kubos of the members. They may differ from call to call. */
  readonly kubos: () => readonly string[]
  readonly clock: Clock
}

export interface FollowerEndpointSettings {
  /** The least time between two decisions of a follower. */
  readonly roundMs: number
  /** Time between two challenges of a follower. */
  readonly sampleMs: number
}

/** Each follower gets the copy counts once per round. Rounds get longer to keep the total below this rate. */
const announcedBytesPerSecond = 1e6
/** A follower that has failed is challenged again after this time, so that a repair counts soon. */
const retryMs = 60_000
/** Challenges that are prepared concurrently: each reads some blocks. */
const concurrencyMax = 4
/** Timeout for preparing a challenge. The follower waits for it. */
const prepareTimeoutMs = 10_000
const none = new Uint8Array()

export class FollowerEndpoint {
  readonly #parts: FollowerEndpointParts
  readonly #settings: FollowerEndpointSettings
  #preparing = 0

  constructor(parts: FollowerEndpointParts, settings: FollowerEndpointSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  /** @throws ClusterError `invalid` for a malformed report; `refused` if this cluster does not publish the list */
  async answer(message: Uint8Array, { signal }: Abortable = {}): Promise<Uint8Array> {
    const report = parseReport(message)
    const published = this.#parts.catalogue.find(report.ipns)
    if (published === undefined) throw refused('this cluster does not publish that list, or no longer')
    const { wantsHeld, follower } = this.#store(report)
    const list = published.publication.list
    const isCurrent = list !== null && report.copiesOf === list.root
    // With counts from only a few followers, every pin would seem to lack copies, and followers would swap their pins needlessly.
    const isComplete = !this.#parts.followers.isSettling(published.publication.createdAt)
    const counted = isCurrent && isComplete ? await this.#parts.catalogue.counts(published, { signal }) : null
    const challenge = await this.#challenge(published, follower, { signal })
    const countsBytes = counted?.announced.length ?? 0
    const followers = countsBytes === 0 ? 0 : [...this.#parts.followers.of(report.ipns)].length
    return encodeReply({
      record: list?.record ?? none,
      kubos: this.#parts.kubos(),
      wantsHeld,
      challenge,
      copies: counted?.announced ?? null,
      roundMs: Math.max(this.#settings.roundMs, (1_000 * followers * countsBytes) / announcedBytesPerSecond)
    })
  }

  #store(report: ReturnType<typeof readReport>): { readonly wantsHeld: boolean; readonly follower: Follower | undefined } {
    const { followers, challenges, clock } = this.#parts
    const { ipns, follower: id, number, kuboId, space, headroom, answer } = report
    const before = followers.get(ipns, id)
    // A report whose number has not increased is a replay.
    if (before !== undefined && number <= before.number) return { wantsHeld: false, follower: before }
    const held = heldOf(report, before)
    if (held === undefined) return { wantsHeld: true, follower: before }
    const nowMs = clock.wallMs()
    const keys = answer && new Set(keysOf(held.complete))
    const hasPassed = answer && challenges.verify(`${ipns} ${id}`, answer, key => keys?.has(key) ?? false)
    const follower = {
      ipns,
      id,
      number,
      kuboId,
      space,
      headroom,
      heldHash: report.heldHash,
      ...held,
      reportedAt: nowMs,
      joinedAt: before?.joinedAt ?? nowMs,
      provenAt: hasPassed === true ? nowMs : (before?.provenAt ?? 0),
      failedAt: hasPassed === false ? nowMs : (before?.failedAt ?? 0)
    }
    return { wantsHeld: false, follower: followers.learn(follower) ? follower : undefined }
  }

  async #challenge({ list }: Published, follower: Follower | undefined, { signal }: Abortable) {
    const { challenges, clock } = this.#parts
    if (follower === undefined || follower.complete.length === 0 || this.#preparing >= concurrencyMax) return null
    const { ipns, id, provenAt, failedAt, complete } = follower
    const waitMs = failedAt >= provenAt ? Math.min(retryMs, this.#settings.sampleMs) : this.#settings.sampleMs
    if (challenges.isOpen(`${ipns} ${id}`) || clock.wallMs() - Math.max(provenAt, failedAt) < waitMs) return null
    this.#preparing++
    try {
      const limit = deadline(prepareTimeoutMs, signal)
      const read = await list({ signal: limit })
      return read && (await challenges.ask(`${ipns} ${id}`, complete, read, { signal: limit }))
    } catch {
      // The list or its blocks cannot be read here now. The follower still gets its reply.
      signal?.throwIfAborted()
      return null
    } finally {
      this.#preparing--
    }
  }
}

function parseReport(message: Uint8Array): ReturnType<typeof readReport> {
  try {
    return readReport(message)
  } catch (error) {
    throw invalid(`this is no report of a follower: ${messageOf(error).slice(0, 200)}`)
  }
}

/** @returns `undefined` if the publisher does not know the follower's current pins */
function heldOf({ held, heldHash }: Pick<Report, 'held' | 'heldHash'>, before: Follower | undefined): HeldPins | undefined {
  if (held !== null) return Buffer.compare(hashOfHeld(held), heldHash) === 0 ? held : undefined
  if (before === undefined || Buffer.compare(before.heldHash, heldHash) !== 0) return undefined
  return { complete: before.complete, fetching: before.fetching }
}

function* keysOf(keys: Uint8Array): Iterable<number> {
  const bytes = Buffer.from(keys.buffer, keys.byteOffset, keys.length)
  for (let at = 0; at < bytes.length; at += 6) yield bytes.readUIntBE(at, 6)
}
