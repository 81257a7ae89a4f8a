/** Asks Kubos which of many pins they have now. The rows in which peers record their copies may be out of date. */
import { isFault } from '../../src/errors.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { covers, type Kubo } from '../kubo/kubo.ts'
import { ask } from '../net/ask.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Tracker } from '../tracker/tracker-api.ts'
import {
  decodeFound,
  decodeFoundQuestion,
  decodePage,
  encodeFound,
  encodeFoundQuestion,
  encodePageQuestion,
  type Finding,
  foundMax,
  methods
} from './messages.ts'

export interface InventoryParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly tracker: Pick<Tracker, 'hasPin' | 'verify' | 'inspectionError'>
  readonly kubo: Pick<Kubo, 'hasPin'>
  /** Whether this peer's Kubo had the pin when it was last compared. */
  readonly isRecorded: (cid: Cid) => Promise<boolean>
}

type Named = Pick<Pin, 'cid' | 'mode'>

interface FindOptions extends Abortable {
  /** Kubo first reads the pins, for up to {@link readingMs}, which finds damage that is newer than the daily check. */
  readonly isReading?: boolean | undefined
}

const readingMs = 3_000
/** Time limit for one call, which looks up all its pins in a Kubo that may be busy. */
const answerMs = 30_000
/** Parallel calls to Kubo for one call of a peer. */
const callsMax = 8
const amongMax = 8

export class Inventory {
  readonly #parts: InventoryParts

  constructor(parts: InventoryParts) {
    this.#parts = parts
  }

  start(): void {
    for (const method of [methods.found, methods.foundByReading])
      this.#parts.rpc.handle(method, async (_from, payload, { signal }) =>
        encodeFound(await this.#own(decodeFoundQuestion(payload), { isReading: method === methods.foundByReading, signal }))
      )
  }

  /**
   * One finding for each of `pins`, in the same order; at most {@link foundMax} pins. `undefined` if the peer does not answer or its
   * version is too old.
   */
  async of(peer: PeerId, pins: readonly Named[], { isReading, ...options }: FindOptions = {}): Promise<readonly Finding[] | undefined> {
    const askOlder = () => (isReading ? this.of(peer, pins, options) : this.#recordsOf(peer, pins, options))
    const question = {
      own: () => this.#own(pins, { isReading, signal: deadline(answerMs, options.signal) }),
      method: isReading ? methods.foundByReading : methods.found,
      payload: () => encodeFoundQuestion(pins),
      read: decodeFound,
      answerMs,
      silent: (reason: unknown) => (isFault(reason, 'not_ready') ? askOlder() : undefined)
    }
    const found = await ask<readonly Finding[] | undefined>(this.#parts.rpc, peer, question, options)
    return found?.length === pins.length ? found : undefined
  }

  /** A peer of version 0.1.0 cannot look into its Kubo for others, so its records are used. */
  #recordsOf(peer: PeerId, pins: readonly Named[], options: Abortable): Promise<readonly Finding[] | undefined> {
    const question = {
      own: () => undefined,
      method: methods.page,
      payload: () => encodePageQuestion(pins.map(({ cid }) => cid)),
      read: (records: Uint8Array) => decodePage(records).map(({ status }): Finding => (status === 'pinned' ? 'yes' : 'no')),
      answerMs,
      silent: () => undefined
    }
    return ask<readonly Finding[] | undefined>(this.#parts.rpc, peer, question, options)
  }

  /** Returns those of `peers` whose Kubo has the pin. Asks only the first {@link amongMax}, because this is done for each pin. */
  async among(peers: readonly PeerId[], pin: Named, options: Abortable = {}): Promise<readonly PeerId[]> {
    const asked = peers.slice(0, amongMax)
    const answers = await Promise.all(asked.map(peer => this.of(peer, [pin], options)))
    return asked.filter((_, at) => answers[at]?.[0] === 'yes' || answers[at]?.[0] === 'unsure')
  }

  async #own(pins: readonly Named[], { isReading, ...options }: FindOptions): Promise<readonly Finding[]> {
    if (isReading) await this.#read(pins, deadline(readingMs, options.signal))
    const findings: Finding[] = []
    try {
      for (let from = 0; from < pins.length; from += callsMax)
        findings.push(...(await Promise.all(pins.slice(from, from + callsMax).map(pin => this.#find(pin, options)))))
      return findings
    } catch {
      options.signal?.throwIfAborted()
      // Kubo does not answer. It may still have what it had before.
      return Promise.all(pins.map(async ({ cid }) => ((await this.#parts.isRecorded(cid)) ? 'unsure' : 'no')))
    }
  }

  /** A copy that Kubo cannot read becomes damaged, and is then not found. */
  async #read(pins: readonly Named[], signal: AbortSignal): Promise<void> {
    for (let from = 0; from < pins.length && !signal.aborted; from += callsMax)
      await Promise.allSettled(pins.slice(from, from + callsMax).map(pin => this.#parts.tracker.verify(pin, { signal })))
  }

  async #find(pin: Named, options: Abortable): Promise<Finding> {
    const { tracker, kubo } = this.#parts
    // If Kubo does not let its pins be checked, nothing shows that they are whole.
    if (await tracker.hasPin(pin, options)) return tracker.inspectionError === '' ? 'yes' : 'unsure'
    return (await covers(kubo, pin, options)) ? 'unsure' : 'no'
  }
}
