/** Answers the calls of followers: gives them the signed list and the announced copies, takes their reports, and asks for samples. */
import { ClusterError, invalid, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import { encodeReply, type HeldPins, hashOfHeld, type Report, readReport } from '../published/messages.ts'
import type { Published } from './catalogue.ts'
import type { Counted } from './counts.ts'
import type { Follower, Followers } from './followers.ts'
import type { Samples } from './samples.ts'

export interface FollowerEndpointParts {
  /** @returns `undefined` if this cluster does not publish the list */
  readonly find: (ipns: string) => Published | undefined
  readonly counts: (published: Published, options: Abortable) => Promise<Counted | null>
  readonly followers: Followers
  readonly samples: Samples
  /** Addresses of the Kubos of the members. They may differ from call to call. */
  readonly kubos: () => readonly string[]
  readonly clock: Clock
}

export interface DeskSettings {
  /** The least time between two decisions of a follower. */
  readonly roundMs: number
  /** Time between two samples of a follower. */
  readonly sampleMs: number
}

/** The copies of all pins go to each follower once in a round. All together get this many bytes a second at most. */
const announcedBytesPerSecond = 1e6
/** A follower who has failed can show soon that he has repaired his pins. */
const againMs = 60_000
/** Questions that are made at the same time: each reads some blocks. */
const samplesAtOnce = 4
/** The follower waits for it. */
const sampleLimitMs = 10_000
const none = new Uint8Array()

export class FollowerEndpoint {
  readonly #parts: FollowerEndpointParts
  readonly #settings: DeskSettings
  #sampling = 0

  constructor(parts: FollowerEndpointParts, settings: DeskSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  /** @throws ClusterError `invalid` for what is no report; `refused` if this cluster does not publish the list */
  async answer(message: Uint8Array, { signal }: Abortable = {}): Promise<Uint8Array> {
    const report = readable(message)
    const published = this.#parts.find(report.ipns)
    if (published === undefined) throw new ClusterError({ code: 'refused' }, 'this cluster does not publish that list, or no longer')
    const { wantsHeld, follower } = this.#learn(report)
    const list = published.publication.list
    const isCurrent = list !== null && report.copiesOf === list.root
    // With the copies of a few followers, all would seem to be missing, and they would exchange what they have.
    const isComplete = !this.#parts.followers.isSettling(published.publication.createdAt)
    const counted = isCurrent && isComplete ? await this.#parts.counts(published, { signal }) : null
    const challenge = await this.#sample(published, follower, { signal })
    const mapBytes = counted?.announced.length ?? 0
    const followers = mapBytes === 0 ? 0 : [...this.#parts.followers.of(report.ipns)].length
    return encodeReply({
      record: list?.record ?? none,
      kubos: this.#parts.kubos(),
      wantsHeld,
      challenge,
      copies: counted?.announced ?? null,
      roundMs: Math.max(this.#settings.roundMs, (1_000 * followers * mapBytes) / announcedBytesPerSecond)
    })
  }

  #learn(report: ReturnType<typeof readReport>): { readonly wantsHeld: boolean; readonly follower: Follower | undefined } {
    const { followers, samples, clock } = this.#parts
    const { ipns, follower: id, number, kuboId, space, room, answer } = report
    const before = followers.get(ipns, id)
    // A call that somebody has recorded and sends again.
    if (before !== undefined && number <= before.number) return { wantsHeld: false, follower: before }
    const held = heldOf(report, before)
    if (held === undefined) return { wantsHeld: true, follower: before }
    const nowMs = clock.wallMs()
    const keys = answer && new Set(keysOf(held.whole))
    const isShown = answer && samples.judge(`${ipns} ${id}`, answer, key => keys?.has(key) ?? false)
    const follower = {
      ...{
        ipns,
        id,
        number,
        kuboId,
        space,
        room,
        heldHash: report.heldHash,
        ...held,
        reportedAt: nowMs,
        joinedAt: before?.joinedAt ?? nowMs
      },
      provenAt: isShown === true ? nowMs : (before?.provenAt ?? 0),
      failedAt: isShown === false ? nowMs : (before?.failedAt ?? 0)
    }
    return { wantsHeld: false, follower: followers.learn(follower) ? follower : undefined }
  }

  async #sample({ list }: Published, follower: Follower | undefined, { signal }: Abortable) {
    const { samples, clock } = this.#parts
    if (follower === undefined || follower.whole.length === 0 || this.#sampling >= samplesAtOnce) return null
    const { ipns, id, provenAt, failedAt, whole } = follower
    const waitMs = failedAt >= provenAt ? Math.min(againMs, this.#settings.sampleMs) : this.#settings.sampleMs
    if (samples.isOpen(`${ipns} ${id}`) || clock.wallMs() - Math.max(provenAt, failedAt) < waitMs) return null
    this.#sampling++
    try {
      const limit = deadline(sampleLimitMs, signal)
      const read = await list({ signal: limit })
      return read && (await samples.ask(`${ipns} ${id}`, whole, read, { signal: limit }))
    } catch {
      // The list or its blocks cannot be read here now. The follower gets his answer all the same.
      signal?.throwIfAborted()
      return null
    } finally {
      this.#sampling--
    }
  }
}

function readable(message: Uint8Array): ReturnType<typeof readReport> {
  try {
    return readReport(message)
  } catch (error) {
    throw invalid(`this is no report of a follower: ${messageOf(error).slice(0, 200)}`)
  }
}

/** @returns `undefined` if the publisher does not know what the follower has */
function heldOf({ held, heldHash }: Pick<Report, 'held' | 'heldHash'>, before: Follower | undefined): HeldPins | undefined {
  if (held !== null) return Buffer.compare(hashOfHeld(held), heldHash) === 0 ? held : undefined
  return before !== undefined && Buffer.compare(before.heldHash, heldHash) === 0
    ? { whole: before.whole, coming: before.coming }
    : undefined
}

function* keysOf(keys: Uint8Array): Iterable<number> {
  const bytes = Buffer.from(keys.buffer, keys.byteOffset, keys.length)
  for (let at = 0; at < bytes.length; at += 6) yield bytes.readUIntBE(at, 6)
}
