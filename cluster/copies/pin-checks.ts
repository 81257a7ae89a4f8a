/** Has the holders read their copies, and joins their results. A holder that gives none counts as a failure. */
import { z } from 'zod'
import type { CheckOptions, CheckProgress } from '../../src/api/checks.ts'
import { isFault, messageOf, notPinned } from '../../src/errors.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import { merged } from '../../src/runtime/merged.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { binaryCid, endpoint, tuple, uint } from '../net/endpoint.ts'
import { PolledStreams, type PolledStreamsParts, polledItems, pollFields, type Work } from '../net/polled-streams.ts'
import type { Rpc } from '../net/rpc.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { CheckStep } from '../tracker/scrub/requested-check.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import { recoverCopy } from './endpoints.ts'
import type { KnownPeer } from './enough-copies.ts'
import type { PinStatuses } from './status.ts'

const checkStep = tuple({ copies: uint, bytes: uint, failure: tuple({ cid: binaryCid.nullable(), reason: z.string() }).nullable() })

/** The steps of a check since the last call: of one pin at `version` or later, or with `null` of all. */
const checkCopies = endpoint('pins/check', {
  request: tuple({ ...pollFields, pin: tuple({ cid: binaryCid, version: z.number() }).nullable() }),
  response: tuple({ items: z.array(checkStep), isOver: z.boolean() }),
  timeoutMs: 30_000
})

export interface PinChecksParts extends PolledStreamsParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly tracker: Pick<KuboTracker, 'check'>
  readonly statuses: Pick<PinStatuses, 'many'>
  readonly members: () => readonly KnownPeer[]
  readonly readBarrier: (options: Abortable) => Promise<unknown>
}

type Checked = Pick<Pin, 'cid' | 'version'> | null
type Failure = CheckProgress['failures'][number]

const sessionsMax = 256
/** A peer of 0.8.0 goes on with its check after the call has ended. */
const olderPeerMs = 5_000

export class PinChecks {
  readonly #parts: PinChecksParts
  readonly #streams: PolledStreams<CheckStep>

  constructor(parts: PinChecksParts) {
    this.#parts = parts
    this.#streams = new PolledStreams(parts, { name: 'check', sessionsMax, itemOfError: error => failedStep(messageOf(error)) })
  }

  start(): void {
    checkCopies.serve(this.#parts.rpc, ({ pin, ...poll }, { from, signal }) =>
      this.#streams.answer({ ...poll, run: `${from} ${poll.run}` }, this.#checkHere(pin), signal)
    )
  }

  /** See `ChecksApi.checkPins`. */
  async *check({ cid, signal }: CheckOptions = {}): AsyncIterable<CheckProgress> {
    const { pinset, members } = this.#parts
    const pin = cid === undefined ? null : ((await pinset.get(cid)) ?? null)
    if (cid !== undefined && pin === null) throw notPinned(cid)
    const holders = members().filter(({ id }) => pin === null || holds(id, pin))
    const totals = { copies: 0, bytes: 0 }
    let hasFailed = false
    for await (const { holder, steps } of merged(holders, holder => this.#checkAt(holder, pin, { signal }))) {
      for (const { copies, bytes } of steps) {
        totals.copies += copies
        totals.bytes += bytes
      }
      const failures = steps.flatMap(({ failure }) => (failure ? failureOn(holder, failure.cid ?? cid ?? null, failure.reason) : []))
      hasFailed ||= failures.length > 0
      yield { ...totals, failures, done: false }
    }
    // After a failure, the list could name every pin of a member that is down.
    if (pin !== null || !hasFailed)
      for await (const failure of this.#unasked(pin, holders, { signal })) yield { ...totals, failures: [failure], done: false }
    yield { ...totals, failures: [], done: true }
  }

  /** The copies that no member has read, because their holders have left or joined, or because the pin has none. */
  async *#unasked(pin: Pin | null, asked: readonly KnownPeer[], { signal }: Abortable): AsyncIterable<Failure> {
    const { statuses, members, rpc } = this.#parts
    const isNew = (peer: PeerId): boolean => !asked.some(({ id }) => id === peer)
    if (pin?.type === 'meta-pin') yield failureOn({ id: rpc.self, name: '' }, pin.cid, 'its content is in shards: check those, or all pins')
    else if (pin !== null)
      for (const id of pin.allocations.filter(isNew)) yield failureOn({ id, name: '' }, pin.cid, 'it has left the cluster')
    if (pin !== null) return
    for (const member of members()) if (isNew(member.id)) yield failureOn(member, null, 'it has joined during the check')
    for await (const { cid, peers } of statuses.many({ filter: ['cluster_error'], signal }))
      for (const [id, { peerName: name, error }] of peers) yield failureOn({ id, name }, cid, error)
  }

  async *#checkAt(
    holder: KnownPeer,
    pin: Checked,
    { signal }: Abortable
  ): AsyncGenerator<{ readonly holder: KnownPeer; readonly steps: readonly CheckStep[] }, void, undefined> {
    const { rpc } = this.#parts
    let hasBegun = false
    try {
      const checked = pin && { cid: pin.cid, version: pin.version }
      for await (const steps of polledItems(poll => checkCopies.call(rpc, holder.id, { ...poll, pin: checked }, { signal }))) {
        hasBegun = true
        yield { holder, steps }
      }
    } catch (error) {
      signal?.throwIfAborted()
      // COMPAT(0.8.0): its peers check and repair, but do not say whether they have read everything.
      const isOlder = !hasBegun && isFault(error, 'not_ready')
      if (isOlder)
        await recoverCopy
          .callOr(rpc, holder.id, pin?.cid ?? null, { signal: deadline(olderPeerMs, signal), fallback: () => null })
          .catch(() => {})
      const reason = isOlder ? 'it is starting, or has an older version, which reports no result: upgrade it' : messageOf(error)
      yield { holder, steps: [failedStep(reason)] }
    }
  }

  #checkHere(pin: Checked): Work<CheckStep> {
    const { pinset, tracker, readBarrier } = this.#parts
    return async (onStep, signal) => {
      // A peer that is behind would leave out pins. It still reads those that it knows.
      if (pin === null || ((await pinset.get(pin.cid))?.version ?? 0) < pin.version)
        await readBarrier({ signal }).catch(error => onStep(failedStep(`it may not know the latest pins: ${messageOf(error)}`)))
      await tracker.check({ cid: pin?.cid ?? null, onStep, signal })
    }
  }
}

function failedStep(reason: string): CheckStep {
  return { copies: 0, bytes: 0, failure: { cid: null, reason } }
}

function failureOn({ id, name }: Pick<KnownPeer, 'id' | 'name'>, cid: Cid | null, error: string): Failure {
  return { cid, peer: id, peerName: name, error }
}
