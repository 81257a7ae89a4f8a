/**
 * The leader resolves the source of each tracked name, and adds a version when it has changed. The publisher is untrusted: a root can state
 * any size, so the limit is also checked while the holders fetch, and measured before the switch.
 */
import { hash } from 'node:crypto'
import type { NameProgress, Tracking } from '../../../src/api/names.ts'
import { ClusterError, isFault, messageOf, refused } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, AbortScope, type Tasks } from '../../../src/runtime/lifetime.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { versionsOf } from '../../../src/text/codec.ts'
import { formatSize } from '../../../src/text/size.ts'
import type { Cid, IpfsPath, PinProgress } from '../../../src/types.ts'
import type { Kubo } from '../../kubo/kubo.ts'
import type { NameView } from './name-table.ts'
import type { NamesBehind } from './tracking-problems.ts'

export interface TrackedNamesParts {
  readonly names: () => Pick<NameView, 'all' | 'byLabel'>
  readonly kubo: Pick<Kubo, 'resolve' | 'sizeOf'>
  /** Pins `cid`, and makes it the current version. It changes nothing unless it is read past the item whose copies are done. */
  readonly addVersion: (
    label: string,
    cid: Cid,
    options: { readonly source: IpfsPath; readonly staging: string } & Abortable
  ) => AsyncIterable<NameProgress>
  /** The bytes of a pin as a holder has measured them. `null`: none has yet. */
  readonly measure: (cid: Cid, options: Abortable) => Promise<number | null>
  readonly isLeader: () => boolean
  /** Called when {@link TrackedNames.reportSection} has changed. */
  readonly onChange: () => void
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Clock
}

interface Entry extends Tracking {
  readonly label: string
  /** The time of the next poll, on the monotonic clock. */
  dueMs: number
  running?: AbortScope | undefined
  /** Since when polls have failed, on the monotonic clock, and why the last one did. */
  failure?: { readonly sinceMs: number; readonly reason: string } | undefined
  /** A version above the limit. It is not fetched again. */
  tooLarge?: Cid | undefined
}

/** Kubo answers from its cache until the TTL of a record ends, so most polls cost no lookup. */
const pollMs = 60_000
/** With many names, the poll interval is this time multiplied by their number. */
const pollMsPerName = 1_000
/** After a failure the pause is a quarter of the time for which polls have failed, up to this. */
const retryMsMax = 3_600_000
/** Publishers are often away for a while. A name that has a version is reported only after this time. */
const graceMs = 3_600_000
const rootMs = 60_000
const measureMs = 3_600_000
/** Kubo before 0.40 counts only nodes. Each then counts as a chunk of the default size, once there are more than a small site has. */
const nodeBytes = 256 << 10
const freeNodes = 1_000
const runningMax = 8
const examplesMax = 3
const reasonMax = 300
const idleMs = 86_400_000
const superseded = new Error('the name or the leader has changed')

export class TrackedNames {
  readonly #wakeup = new Wakeup()
  readonly worker: Worker = {
    name: 'tracked names',
    intervalMs: idleMs,
    dutyCycle: 0.1,
    wakeup: this.#wakeup,
    work: async () => this.#work()
  }
  readonly #parts: TrackedNamesParts
  /** The tracked names by label. The map is empty unless this peer leads. */
  readonly #entries = new Map<string, Entry>()
  #report: NamesBehind | undefined

  constructor(parts: TrackedNamesParts) {
    this.#parts = parts
  }

  /** The section for this peer's report; `undefined` unless a name is behind its source. */
  get reportSection(): NamesBehind | undefined {
    return this.#report
  }

  /** Call it when names or the leader have changed. */
  wake(): void {
    this.#wakeup.wake()
  }

  #work(): number {
    const { clock, tasks } = this.#parts
    this.#reconcile()
    this.#summarize()
    const waiting = [...this.#entries.values()].filter(({ running }) => running === undefined).sort((one, other) => one.dueMs - other.dueMs)
    // The end of a poll wakes the worker.
    for (const entry of waiting.slice(0, runningMax - (this.#entries.size - waiting.length))) {
      const leftMs = entry.dueMs - clock.monotonicMs()
      if (leftMs > 0) return leftMs
      tasks.run('tracked name', signal => this.#poll(entry, signal))
    }
    return idleMs
  }

  #reconcile(): void {
    const { names, isLeader } = this.#parts
    for (const [label, { source, bytesMax, running }] of this.#entries) {
      const tracking = isLeader() ? names().byLabel(label)?.tracking : undefined
      if (tracking?.source === source && tracking.bytesMax === bytesMax) continue
      running?.abort(superseded)
      this.#entries.delete(label)
    }
    for (const { label, tracking } of isLeader() ? names().all() : [])
      if (tracking !== null && !this.#entries.has(label)) this.#entries.set(label, { label, ...tracking, dueMs: Number.NEGATIVE_INFINITY })
  }

  async #poll(entry: Entry, signal: AbortSignal): Promise<void> {
    const { clock } = this.#parts
    using limit = new AbortScope([signal])
    entry.running = limit
    let pauseMs = Math.max(pollMs, pollMsPerName * this.#entries.size)
    try {
      await this.#update(entry, limit)
      entry.failure = undefined
    } catch (error) {
      if (limit.signal.aborted) return
      const sinceMs = entry.failure?.sinceMs ?? clock.monotonicMs()
      entry.failure = { sinceMs, reason: messageOf(error).slice(0, reasonMax).toWellFormed() }
      if (entry.tooLarge === undefined) pauseMs = Math.max(pauseMs, Math.min(retryMsMax, (clock.monotonicMs() - sinceMs) / 4))
      if (!(error instanceof ClusterError)) throw error
    } finally {
      entry.running = undefined
      entry.dueMs = clock.monotonicMs() + pauseMs
      this.wake()
    }
  }

  async #update(entry: Entry, { signal }: Abortable): Promise<void> {
    const { names, addVersion } = this.#parts
    const { label, source, bytesMax } = entry
    const cid = await this.#resolve(source, { signal })
    const requireWithinLimit = (bytes: number, how = '') => {
      if (bytes <= bytesMax) return
      entry.tooLarge = cid
      throw refused(`its new version ${cid} has more than the ${formatSize(bytesMax)} that are allowed${how}`)
    }
    if (entry.tooLarge === cid) requireWithinLimit(Number.POSITIVE_INFINITY)
    entry.tooLarge = undefined
    // The source is compared with the newest version, not the current one, so that a rollback holds until the source changes.
    const newest = names().byLabel(label)?.versions[0]
    if (newest !== undefined && versionsOf(newest.cid).includes(cid)) return
    requireWithinLimit(await this.#statedBytes(cid, { signal }))
    // The staging id is the same on every peer, so that a new leader takes over the request of one that has died, and can end its fetch.
    const staging = hash('sha256', label).slice(0, 16)
    for await (const { copies } of addVersion(label, cid, { source, staging, signal })) {
      requireWithinLimit(copies?.bytes ?? 0)
      requireWithinLimit(estimatedBytes(copies), ', as estimated from its blocks: a Kubo before 0.40 does not count bytes')
      if (copies?.done) requireWithinLimit(await this.#measuredBytes(cid, { signal }))
    }
  }

  async #resolve(source: IpfsPath, { signal }: Abortable): Promise<Cid> {
    try {
      return await this.#parts.kubo.resolve(source, { signal })
    } catch (error) {
      if (!isFault(error, 'kubo_error') && !isFault(error, 'timeout')) throw error
      throw refused(`${source} does not resolve (${error.message})`)
    }
  }

  /** The size that the content states; 0 if it states none. */
  async #statedBytes(cid: Cid, { signal }: Abortable): Promise<number> {
    using limit = new AbortScope([signal], { ms: rootMs })
    return await this.#parts.kubo.sizeOf(cid, limit).catch(() => {
      signal?.throwIfAborted()
      return 0
    })
  }

  async #measuredBytes(cid: Cid, { signal }: Abortable): Promise<number> {
    const { measure, clock } = this.#parts
    for (const startMs = clock.monotonicMs(); clock.monotonicMs() - startMs < measureMs; await clock.sleep(1_000, { signal })) {
      const bytes = await measure(cid, { signal })
      if (bytes !== null) return bytes
    }
    throw refused(`no holder has measured its new version ${cid} within an hour`)
  }

  #summarize(): void {
    const { names, clock, onChange } = this.#parts
    const behind = [...this.#entries.values()].flatMap(({ label, failure, tooLarge }) => {
      if (failure === undefined) return []
      const isLasting = tooLarge !== undefined || clock.monotonicMs() - failure.sinceMs >= graceMs
      return isLasting || names().byLabel(label)?.versions.length === 0 ? [{ label, reason: failure.reason }] : []
    })
    const before = JSON.stringify(this.#report)
    this.#report = behind.length === 0 ? undefined : { behind: behind.length, examples: behind.slice(0, examplesMax) }
    if (JSON.stringify(this.#report) !== before) onChange()
  }
}

/** Estimates the bytes of the largest fetch among those that still run and report no bytes. */
function estimatedBytes(progress: PinProgress | null): number {
  const running = progress?.copies?.filter(({ status }) => status === 'pinning') ?? []
  const nodes = Math.max(0, ...running.map(({ progress }) => (progress?.bytes === null ? progress.nodes : 0)))
  return nodes > freeNodes ? nodes * nodeBytes : 0
}
