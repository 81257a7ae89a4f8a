/**
 * Agrees the uploads of the same content that meet at this peer as one change of the pin. Alone, all but one would be conflicts in each
 * round. Merged, a peer has one proposal for any number of clients, and competes only with the other members.
 *
 * Each upload is decided on the pin that the one before it leaves, so the result and every rollback are those of calls in a row.
 */

import assert from 'node:assert/strict'
import { Counts } from '../../src/runtime/counts.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Mutexes } from '../../src/runtime/mutexes.ts'
import { whenAllAbort } from '../../src/runtime/shared-step.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { Pinset } from '../state/pinset.ts'
import { attemptsMax, tooManyConflicts } from './entries.ts'
import type { Decision } from './ordered-entry.ts'
import type { SharedEntries } from './shared-entries.ts'

export interface MergedUploadsParts {
  readonly pinset: Pick<Pinset, 'get'>
  readonly entries: Pick<SharedEntries, 'agree'>
  /** The other changes of a pin take turns with the merged ones by these. */
  readonly locks: Mutexes<Cid>
}

interface Upload extends Abortable {
  /** @returns the pin that it leaves, and what answers its call */
  readonly decide: (before: Pin | undefined) => Promise<{ readonly pin: Pin; readonly answer: (version: number) => void }>
  readonly reject: (error: unknown) => void
  attempts: number
}

export class MergedUploads {
  readonly #parts: MergedUploadsParts
  /** For each CID with a round under way, the uploads that wait for the next round. */
  readonly #waiting = new Map<Cid, Upload[]>()
  readonly #uploads = new Counts<Cid>()

  constructor(parts: MergedUploadsParts) {
    this.#parts = parts
  }

  /**
   * Counts an upload until the result is disposed of.
   * @returns `isContended` if this peer is agreeing another upload of `cid`, so that a change of its own would be a conflict
   */
  enter(cid: Cid): Disposable & { readonly isContended: boolean } {
    return { ...this.#uploads.hold(cid), isContended: this.#uploads.of(cid) > 1 }
  }

  /** @param decide gives an operation that pins, with no condition but the version @throws as `decide`, and as `Pins.agree` */
  agree<Answer>(cid: Cid, decide: (before: Pin | undefined) => Promise<Decision<Answer>>, { signal }: Abortable): Promise<Answer> {
    const { promise, resolve, reject } = Promise.withResolvers<Answer>()
    const upload: Upload = {
      async decide(before) {
        signal?.throwIfAborted()
        const { operation, answer } = await decide(before)
        assert(operation?.type === 'pin', 'an upload pins')
        return { pin: operation.pin, answer: version => resolve(answer(version)) }
      },
      reject,
      signal,
      attempts: 0
    }
    const waiting = this.#waiting.get(cid)
    if (waiting) waiting.push(upload)
    else void this.#agreeAll(cid, [upload])
    return promise
  }

  /** Never rejects. */
  async #agreeAll(cid: Cid, waiting: Upload[]): Promise<void> {
    this.#waiting.set(cid, waiting)
    while (waiting.length > 0) {
      using _lock = await this.#parts.locks.lock(cid)
      const uploads = waiting.splice(0)
      try {
        for (const upload of await this.#agreeRound(cid, uploads))
          if (++upload.attempts < attemptsMax) waiting.push(upload)
          else upload.reject(tooManyConflicts(cid))
      } catch (error) {
        for (const { reject } of uploads) reject(error)
      }
    }
    this.#waiting.delete(cid)
  }

  /** @returns the uploads that have met a conflict */
  async #agreeRound(cid: Cid, uploads: readonly Upload[]): Promise<readonly Upload[]> {
    const { pinset, entries } = this.#parts
    const before = await pinset.get(cid)
    const basedOn = before?.version ?? 0
    const answers = new Map<Upload, (version: number) => void>()
    let pin: Pin | undefined
    for (const upload of uploads) {
      try {
        const decided = await upload.decide(pin ? { ...pin, version: basedOn } : before)
        answers.set(upload, decided.answer)
        pin = decided.pin
      } catch (error) {
        upload.reject(error)
      }
    }
    if (pin === undefined) return []
    const merged = [...answers.keys()]
    using all = whenAllAbort(merged)
    const changes = [{ operation: { type: 'pin', pin, basedOn } as const, before }]
    const { index, areDone } = await entries.agree({ changes, isRemoval: false, quota: undefined }, all)
    if (!areDone[0]) return merged
    // With the version of the entry, the rollback of an earlier upload would also remove the requests of the later ones.
    for (const [upload, answer] of answers) answer(upload === merged.at(-1) ? index : index - 1)
    return []
  }
}
