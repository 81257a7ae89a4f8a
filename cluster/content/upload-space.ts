/** Ends uploads at the reserve of Kubo's disk. It goes by the free space and not by their length, because blocks that Kubo has take none. */
import type { DiskWatch } from '../../src/api/upload-pipeline.ts'
import { type ClusterError, refused } from '../../src/errors.ts'
import { deadline, unlessAborted } from '../../src/runtime/lifetime.ts'
import { formatSize } from '../../src/text/size.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { type Candidate, canTake } from '../placement/allocator.ts'
import type { KuboSpace, SpaceGuard } from '../tracker/space-guard.ts'

export interface UploadSpaceParts {
  readonly kubo: Pick<Kubo, 'diskSpace'>
  /** As of the last poll. */
  readonly space: () => KuboSpace | null
  readonly fetches: Pick<SpaceGuard, 'promisedBytes' | 'estimateAll'>
  readonly otherMembers: () => readonly Candidate[]
}

/** Kubo is asked again once all uploads together have sent this share of the room that was left, within these bounds. */
const step = { share: 1 / 8, minBytes: 1 << 20, maxBytes: 64 << 20 } as const
const askMs = 2_000

export class UploadSpace {
  readonly #parts: UploadSpaceParts
  #uncheckedBytes = 0
  #stepBytes: number = step.minBytes
  #checking: Promise<void> | undefined
  #refusal: ClusterError | undefined

  constructor(parts: UploadSpaceParts) {
    this.#parts = parts
  }

  /** @throws ClusterError `refused` if the disk is full already */
  async watch(): Promise<DiskWatch> {
    const { diskBytes = null, reserveBytes = 0 } = this.#parts.space() ?? {}
    if (this.#refusal !== undefined || (diskBytes !== null && diskBytes < reserveBytes)) await this.#check()
    if (this.#refusal !== undefined) throw this.#refusal
    if (diskBytes !== null) this.#stepBytes = Math.min(this.#stepBytes, stepFor(diskBytes - reserveBytes))
    return this.#count
  }

  readonly #count: DiskWatch = bytes => {
    this.#uncheckedBytes += bytes
    if (this.#uncheckedBytes >= this.#stepBytes) void this.#check()
    return this.#refusal
  }

  #check(): Promise<void> {
    this.#checking ??= this.#measure().finally(() => (this.#checking = undefined))
    return this.#checking
  }

  /** A Kubo that does not reveal its disk gets the uploads. */
  async #measure(): Promise<void> {
    const { kubo, space, fetches } = this.#parts
    this.#uncheckedBytes = 0
    const diskBytes = (await kubo.diskSpace({ signal: deadline(askMs) }).catch(() => null)) ?? Number.POSITIVE_INFINITY
    const usableBytes = diskBytes - (space()?.reserveBytes ?? 0)
    if (usableBytes >= 0 && usableBytes < fetches.promisedBytes) await unlessAborted(fetches.estimateAll(), deadline(askMs)).catch(() => {})
    const roomBytes = usableBytes - fetches.promisedBytes
    this.#stepBytes = stepFor(roomBytes)
    this.#refusal = roomBytes < 0 ? this.#full(diskBytes, usableBytes >= 0) : undefined
  }

  #full(diskBytes: number, isPromised: boolean): ClusterError {
    const able = this.#parts.otherMembers().filter(canTake)
    const [roomiest] = able.sort((a, b) => (b.freeBytes ?? 0) - (a.freeBytes ?? 0))
    const cause = `the disk of this peer's Kubo has only ${formatSize(diskBytes)} left${isPromised ? ', which running pins need' : ''}`
    const way = roomiest
      ? `send the upload to ${roomiest.name || roomiest.id}, which has ${formatSize(roomiest.freeBytes ?? 0)} free`
      : 'add space or a peer'
    return refused(`${cause}: ${way}. "flotilla ipfs gc" removes the blocks of failed uploads`)
  }
}

function stepFor(roomBytes: number): number {
  return Math.min(step.maxBytes, Math.max(step.minBytes, step.share * roomBytes))
}
