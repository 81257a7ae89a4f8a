/**
 * Lets a pipeline (`cluster/pipeline`) bring the blocks of a pin. `pin/add` does not run meanwhile, because it would fetch the same blocks
 * from the first member. It runs afterwards, fetches what is left, and alone says that the copy is whole.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import type { Cid, FetchProgress, PeerId } from '../../src/types.ts'
import { abortGraceMs } from './pin-batches.ts'

/** None of these fails, except with the reason of its signal. */
export interface Pipelines {
  /** The member whose upload of this root is being copied here. Only the first call returns it. */
  takeAnnounced(root: Cid): PeerId | undefined
  /** The member from which several holders should get a pin of which this much is here. `undefined` if Bitswap does as well. */
  findSource(root: Cid, progress: FetchProgress, options: Abortable): Promise<PeerId | undefined>
  /** Returns when no more blocks come, or too few. */
  follow(source: PeerId, root: Cid, options: FollowOptions): Promise<void>
}

export interface FetchOptions {
  readonly signal: AbortSignal
  readonly onProgress: (progress: FetchProgress) => void
}

export interface FollowOptions extends FetchOptions {
  /** The rate of the `pin/add` that was interrupted. Only with this may the source start a pipeline. */
  readonly bitswapBytesPerSecond?: number
}

interface PipelinedFetchParts {
  readonly pipelines: Pipelines
  readonly pinAdd: (options: FetchOptions) => Promise<void>
  readonly hasPin: () => Promise<boolean>
  readonly clock: Clock
}

/** Kubo reports twice a second. An earlier report is the last one of a quick pin. */
const sampleMs = 400
/** A faster fetch is left alone, because Bitswap takes less processor time. */
const fastBytesPerSecond = 12 << 20
/** With smaller blocks the limit is not the link, and prefetching does better. */
const blockBytesMin = 32 << 10
/** A search that has found no source is repeated after this time, and then each time that the age of the fetch has doubled. */
const searchAgainMs = 5_000

/**
 * Makes a recursive pin. A slow `pin/add` gives way to a pipeline at most once, because the next one reads again all that is there.
 * @param announced see {@link Pipelines.takeAnnounced}
 */
export async function fetchPipelined(
  parts: PipelinedFetchParts,
  root: Cid,
  announced: PeerId | undefined,
  options: FetchOptions
): Promise<void> {
  const { pipelines, pinAdd, hasPin, clock } = parts
  const { signal } = options
  // Each step counts from the beginning, but what is shown does not go back.
  let reached: FetchProgress = { nodes: 0, bytes: null }
  let last = reached
  const onProgress = (progress: FetchProgress) => {
    last = progress
    if (progress.nodes >= reached.nodes) reached = progress
    options.onProgress(reached)
  }
  if (announced !== undefined) await pipelines.follow(announced, root, { signal, onProgress })
  const found = await pinUnlessSlow(parts, root, { signal, onProgress })
  if (found !== undefined) {
    // Kubo may have completed the aborted call, and a second one would remove that pin first.
    await Promise.all([pipelines.follow(found.source, root, { ...found, signal, onProgress }), clock.sleep(abortGraceMs, { signal })])
    if (await hasPin()) return
    await pinAdd({ signal, onProgress })
  }
  // The last numbers are kept, and only those of Kubo are exact.
  if (last !== reached) options.onProgress(last)
}

interface Found {
  readonly source: PeerId
  readonly bitswapBytesPerSecond: number
}

/** Runs `pin/add`, and aborts it if it is slow and a pipeline would do better. @returns `undefined` if Kubo has made the pin */
async function pinUnlessSlow(
  { pipelines, pinAdd, clock }: PipelinedFetchParts,
  root: Cid,
  options: FetchOptions
): Promise<Found | undefined> {
  using limit = new AbortScope([options.signal])
  const startMs = clock.monotonicMs()
  let sample = { nodes: 0, bytes: 0, atMs: startMs }
  let searchAtMs = startMs
  let found: Found | undefined
  const search = async (progress: FetchProgress, bitswapBytesPerSecond: number) => {
    const source = await pipelines.findSource(root, progress, limit).catch(() => undefined)
    if (source === undefined) return
    found = { source, bitswapBytesPerSecond }
    limit.abort(new Error('a pipeline brings the blocks'))
  }
  const onProgress = (progress: FetchProgress) => {
    options.onProgress(progress)
    const atMs = clock.monotonicMs()
    if (atMs - sample.atMs < sampleMs || progress.bytes === null) return
    const bytes = progress.bytes - sample.bytes
    const bytesPerSecond = (1_000 * bytes) / (atMs - sample.atMs)
    const isSlow = bytesPerSecond < fastBytesPerSecond && bytes > blockBytesMin * (progress.nodes - sample.nodes)
    sample = { nodes: progress.nodes, bytes: progress.bytes, atMs }
    if (!isSlow || atMs < searchAtMs) return
    searchAtMs = atMs + Math.max(searchAgainMs, atMs - startMs)
    void search(progress, bytesPerSecond)
  }
  try {
    await pinAdd({ signal: limit.signal, onProgress })
    return undefined
  } catch (error) {
    if (found === undefined || options.signal.aborted) throw error
    return found
  }
}
