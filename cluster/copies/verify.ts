/**
 * Asks the Kubos themselves which copies they have. The view (`view.ts`) relies on the trackers' records, which can be out of date, so only
 * these answers justify removing a copy or a peer.
 */

import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { covers, type Kubo } from '../kubo/kubo.ts'
import type { Rpc } from '../net/rpc.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import type { OldVersions } from '../tracker/versions/old-versions.ts'
import { confirmCopy, type Finding, findCopies, listKeptFor } from './endpoints.ts'

export interface CopyVerifierParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly tracker: Pick<KuboTracker, 'hasPin' | 'verify' | 'isUnchecked'>
  readonly oldVersions: Pick<OldVersions, 'keptFor'>
  readonly kubo: Pick<Kubo, 'hasPin'>
  /** The peer id of this peer's Kubo. `null` until it is known. */
  readonly kuboId: () => string | null
  /** Whether the tracker's record says that Kubo has the pin. */
  readonly isRecorded: (cid: Cid) => Promise<boolean>
}

type KuboPin = Pick<Pin, 'cid' | 'mode'>

/** Time limit for all lookups of one request in a Kubo that may be busy. */
const lookupsMs = 30_000
/** Concurrent calls to Kubo for one request. */
const concurrency = 8
const amongMax = 8

export class CopyVerifier {
  readonly #parts: CopyVerifierParts

  constructor(parts: CopyVerifierParts) {
    this.#parts = parts
  }

  start(): void {
    const { rpc, pinset, tracker, oldVersions, kuboId } = this.#parts
    listKeptFor.serve(rpc, async (cids, options) => [...(await oldVersions.keptFor(cids, options))])
    findCopies.serve(rpc, ({ pins, readMs }, { signal }) => this.#findAll(pins, readMs, deadline(lookupsMs, signal)))
    confirmCopy.serve(rpc, async ({ cid, version, readsBlocks }, { signal }) => {
      const pin = await pinset.get(cid)
      // A peer that has not applied `version` yet may be about to remove its copy.
      if (pin === undefined || pin.version < version || !holds(rpc.self, pin)) return null
      if (!(await (readsBlocks ? tracker.verify(pin, { signal }) : tracker.hasPin(pin, { signal })))) return null
      // The pin may have moved or changed while Kubo was reading it.
      const latest = await pinset.get(cid)
      return latest?.mode === pin.mode && holds(rpc.self, latest) ? kuboId() : null
    })
  }

  /** See {@link confirmCopy}. `null` also if the peer does not answer. */
  confirm(peer: PeerId, { cid, version }: Pin, { readsBlocks, signal }: { readsBlocks: boolean } & Abortable): Promise<string | null> {
    return confirmCopy.callOr(this.#parts.rpc, peer, { cid, version, readsBlocks }, { signal, fallback: () => null })
  }

  /** See {@link listKeptFor}. None if the peer does not answer. */
  async keptFor(peer: PeerId, cids: readonly Cid[], { signal }: Abortable): Promise<readonly Cid[]> {
    return cids.length === 0 ? [] : listKeptFor.callOr(this.#parts.rpc, peer, [...cids], { signal, fallback: () => [] })
  }

  /** See {@link findCopies}. @returns one finding for each pin, in the same order; `undefined` if the peer does not answer */
  async find(
    peer: PeerId,
    pins: readonly KuboPin[],
    { readMs = 0, signal }: { readMs?: number | undefined } & Abortable = {}
  ): Promise<readonly Finding[] | undefined> {
    const findings = await findCopies.callOr(this.#parts.rpc, peer, { pins, readMs }, { signal, fallback: () => undefined })
    return findings?.length === pins.length ? findings : undefined
  }

  /**
   * For each pin, those of its `peers` whose Kubo may have it. Only the first {@link amongMax} are asked, because this runs for pins that move.
   * @param asked at most `findMax`
   */
  async among(asked: ReadonlyMap<KuboPin, readonly PeerId[]>, options: Abortable = {}): Promise<ReadonlyMap<Cid, readonly PeerId[]>> {
    const questions = [...asked].flatMap(([pin, peers]) => peers.slice(0, amongMax).map(peer => ({ pin, peer, mayHave: false })))
    const answered = [...Map.groupBy(questions, ({ peer }) => peer)].map(async ([peer, own]) => {
      const pins = own.map(({ pin }) => pin)
      const findings = await this.find(peer, pins, options)
      for (const [at, question] of own.entries()) question.mayHave = findings !== undefined && findings[at] !== 'no'
    })
    await Promise.all(answered)
    const found = new Map<Cid, readonly PeerId[]>()
    for (const { pin, peer, mayHave } of questions) if (mayHave) found.set(pin.cid, [...(found.get(pin.cid) ?? []), peer])
    return found
  }

  async #findAll(pins: readonly KuboPin[], readMs: number, signal: AbortSignal): Promise<readonly Finding[]> {
    const { tracker, isRecorded } = this.#parts
    if (readMs > 0) {
      // A copy that Kubo cannot read is marked as damaged, so the lookup below does not count it.
      const reading = { signal: deadline(readMs, signal) }
      for (let from = 0; from < pins.length && !reading.signal.aborted; from += concurrency)
        await Promise.allSettled(pins.slice(from, from + concurrency).map(pin => tracker.verify(pin, reading)))
    }
    const findings: Finding[] = []
    try {
      for (let from = 0; from < pins.length; from += concurrency)
        findings.push(...(await Promise.all(pins.slice(from, from + concurrency).map(pin => this.#findOne(pin, { signal })))))
      return findings
    } catch {
      signal.throwIfAborted()
      // Kubo does not answer. It may still have what it had before.
      return Promise.all(pins.map(async ({ cid }) => ((await isRecorded(cid)) ? 'unsure' : 'no')))
    }
  }

  async #findOne(pin: KuboPin, options: Abortable): Promise<Finding> {
    const { tracker, kubo } = this.#parts
    // If the blocks cannot be checked, there is no evidence that the copy is intact.
    if (await tracker.hasPin(pin, options)) return tracker.isUnchecked(pin.cid) ? 'unsure' : 'yes'
    return (await covers(kubo, pin, options)) ? 'unsure' : 'no'
  }
}
