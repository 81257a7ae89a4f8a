/**
 * Decides whether this peer's Kubo fails to store pins although it answers. The error of a pin may be due to its content, which any customer
 * can choose. So it takes one of three kinds of evidence:
 *
 * - an error that is known to fail every pin;
 * - a probe, which writes one new block after a failed pin;
 * - several copies in a row that have failed here, and that other members have then made.
 */
import { messageOf, refused } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { deadline, type Tasks } from '../../src/runtime/lifetime.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { Cid } from '../../src/types.ts'
import type { BlockBatches } from '../kubo/block-batches.ts'
import { CopyError, type CopyErrorCode, codeOfError, failsEveryPin } from '../kubo/copy-errors.ts'
import { key } from '../state/store/keys.ts'
import type { Store } from '../state/store/store.ts'
import type { KuboFailure } from './tracker-api.ts'

export interface KuboFailuresParts {
  readonly kubo: { readonly batches: Pick<BlockBatches, 'probeWrite'> }
  readonly store: Pick<Store, 'get' | 'write'>
  /** The code of the failed operation that a CID has now. */
  readonly errorCodeOf: (cid: Cid) => CopyErrorCode | undefined
  readonly onKuboChange: () => void
  /** Called when a probe fails, and the one before it has not. The stored blocks may be gone too. */
  readonly onWritesFail: () => void
  readonly tasks: Pick<Tasks, 'signal'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

interface KnownError {
  readonly cid: Cid
  readonly code: CopyErrorCode
  readonly text: string
  readonly atMs: number
}

/** These outlast a restart of the peer, because the failed pins may all have gone to other members by then. */
const storeKeys = { probe: key('p/failure/probe'), replaced: key('p/failure/replaced') } as const
/** Only a pin shows that Kubo has recovered from these failures, so it gets new ones again after this time. */
const excludedMs = { knownError: 60_000, replaced: 3_600_000 } as const
const replacedMin = 3
/** Each probe that succeeds leaves a small block until the next garbage collection. */
const probeIntervalMs = 10_000
const probeTimeoutMs = 3_000

export class KuboFailures {
  readonly #parts: KuboFailuresParts
  #known: KnownError | undefined
  /** The error of the last probe that had a result, and that of the last replaced copy once there are enough. Empty if there is none. */
  readonly #errors = { probe: '', replaced: '' }
  #replaced = 0
  #replacedMs = Number.NEGATIVE_INFINITY
  #probe: { readonly startMs: number; readonly ended: Promise<void> } | undefined

  constructor(parts: KuboFailuresParts) {
    this.#parts = parts
  }

  /** See `KuboTracker.kuboFailure`. */
  get current(): KuboFailure | undefined {
    const { probe, replaced } = this.#errors
    const nowMs = this.#parts.clock.monotonicMs()
    const failures: KuboFailure[] = []
    if (this.#known) {
      const { cid, code, text, atMs } = this.#known
      const isExcluded = this.#parts.errorCodeOf(cid) === code || nowMs - atMs < excludedMs.knownError
      // The probe tells whether writes of blocks still fail.
      if (isExcluded || code !== 'write_failed') failures.push({ code, text, isExcluded })
    }
    if (probe !== '') failures.push({ code: 'write_failed', text: probe, isExcluded: true })
    if (replaced !== '') failures.push({ code: 'other', text: replaced, isExcluded: nowMs - this.#replacedMs < excludedMs.replaced })
    return failures.find(({ isExcluded }) => isExcluded) ?? failures[0]
  }

  /** Repeats a failed probe. */
  readonly worker: Worker = {
    name: 'write probe',
    intervalMs: probeIntervalMs,
    setUp: async () => {
      for (const kind of ['probe', 'replaced'] as const)
        this.#errors[kind] ||= Buffer.from((await this.#parts.store.get(storeKeys[kind])) ?? []).toString()
    },
    work: async () => {
      if (this.#errors.probe !== '') await this.#probeUnlessRecent()
    }
  }

  /**
   * Call it before an unpin. After a failed write to its database, Kubo may say "not pinned" of a pin that lacks only its index, which it
   * rebuilds at its next start (boxo, `rebuildIndexes`). If the unpin had ended by then, that pin would count as manual, and stay for good.
   *
   * @throws ClusterError `refused`
   */
  requireSoundDatabase(): void {
    if (this.#known?.code === 'database_failed')
      throw refused('the database of its Kubo refuses all writes: free up disk space, and restart that Kubo')
  }

  /**
   * Finds out whether a pin has failed because Kubo cannot write.
   *
   * @param options.isRetry causes no probe, because a pin of bad content is retried for good
   * @returns `error`, with the code `write_failed` if so. Never rejects
   */
  async diagnose(error: unknown, { isRetry }: { readonly isRetry: boolean }): Promise<unknown> {
    const code = codeOfError(error)
    if (code !== 'other' && code !== 'write_failed') return error
    if (!isRetry) await this.#probeUnlessRecent()
    return this.#errors.probe === '' ? error : new CopyError('write_failed', messageOf(error))
  }

  /** Call it for every failed operation. */
  onFailed(cid: Cid, { code, text }: Pick<KnownError, 'code' | 'text'>): void {
    if (!failsEveryPin(code)) return
    // Another error must not hide that the database is broken.
    if (this.#known?.code === 'database_failed' && code !== 'database_failed') return
    this.#known = { cid, code, text, atMs: this.#parts.clock.monotonicMs() }
    this.#parts.onKuboChange()
  }

  /** See `KuboTracker.onReplaced`. */
  async onReplaced(error: string): Promise<void> {
    await this.#probeUnlessRecent()
    // The probe explains the failure, and will show when it has ended.
    if (this.#errors.probe !== '') return
    if (++this.#replaced < replacedMin && this.#errors.replaced === '') return
    this.#replacedMs = this.#parts.clock.monotonicMs()
    this.#set('replaced', error)
  }

  /** Call it when Kubo has made a copy. That may have needed no new block, so it does not replace a probe. */
  onArrived(): void {
    this.#known = undefined
    this.#replaced = 0
    this.#set('replaced', '')
  }

  /** Call it when Kubo is back from an outage, in which it may have been repaired. */
  onKuboBack(): void {
    this.#known = undefined
    this.#replacedMs = Number.NEGATIVE_INFINITY
    this.#probe = undefined
  }

  #probeUnlessRecent(): Promise<void> {
    const startMs = this.#parts.clock.monotonicMs()
    if (this.#probe === undefined || startMs - this.#probe.startMs >= probeIntervalMs) this.#probe = { startMs, ended: this.#runProbe() }
    return this.#probe.ended
  }

  async #runProbe(): Promise<void> {
    const { kubo, tasks } = this.#parts
    const error = await kubo.batches.probeWrite({ signal: deadline(probeTimeoutMs, tasks.signal) })
    if (error === undefined) return
    if (error === '' && this.#errors.probe !== '' && this.#known?.code === 'write_failed') this.#known = undefined
    if (error !== '' && this.#errors.probe === '') this.#parts.onWritesFail()
    // The first error is kept, because each names another temporary file.
    this.#set('probe', error && (this.#errors.probe || error))
  }

  #set(kind: keyof typeof storeKeys, error: string): void {
    if (this.#errors[kind] === error) return
    this.#errors[kind] = error
    // A store that cannot write stops the peer.
    this.#parts.store.write([{ type: 'put', key: storeKeys[kind], value: Buffer.from(error) }], { sync: false }).catch(() => {})
    this.#parts.onKuboChange()
  }
}
