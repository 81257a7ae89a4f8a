/**
 * Keeps the IPNS records of names and of published lists in the network. Kubo does that only for its own keys.
 *
 * Two members put each record into their Kubos, after a change and every few hours; the first of them then checks that the Kubo of a third
 * finds it. They are chosen by rendezvous hashing among the members that answer, so this needs no leader. Only renewal does.
 */

import { hash } from 'node:crypto'
import { messageOf, tryParse } from '../../../src/errors.ts'
import { backoffAfter } from '../../../src/runtime/backoff.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, AbortScope, type Tasks } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { RateLimitedLine } from '../../../src/runtime/rate-limited-line.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { namedMax } from '../../../src/text/name-lists.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Blocks } from '../../kubo/blocks.ts'
import { ownRecord, type SignedRecord, verifiedRecord } from './ipns-record.ts'
import { isUnrouted, RecordLookup, type RecordLookupParts, type Sighting } from './record-lookup.ts'
import type { Findings } from './record-problems.ts'

export interface KeptRecord extends SignedRecord {
  readonly ipns: string
  readonly kind: 'name' | 'list'
  readonly label: string
  /** Has the cluster agree on a new record with the same value, and a sequence number that is also above `above`. */
  renew(options: { readonly above: number } & Abortable): Promise<unknown>
}

export interface RecordKeeperParts extends Pick<RecordLookupParts, 'rpc' | 'kubo'> {
  readonly blocks: Pick<Blocks, 'getName' | 'putName'>
  /** The members that answer and have a Kubo that does, in the order of the membership. */
  readonly peers: () => readonly PeerId[]
  readonly isLeader: () => boolean
  /** Whether this peer is in touch with a leader. If not, a later record may be the cluster's own. */
  readonly isCurrent: () => boolean
  /** The time that the cluster agrees on, in Unix milliseconds. */
  readonly nowMs: () => number
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly log: Log
}

export interface RecordKeeperSettings {
  /** The time between two puts of a record. DHT servers forget it after 48 hours. */
  readonly putMs: number
}

type Finding =
  | { readonly kind: 'unresolved'; readonly reason: string }
  | { readonly kind: 'foreign'; readonly bytes: Uint8Array; readonly sequence: number; readonly value: string }

/** The state of one record. The next record of the name gets a new one. */
interface Entry {
  record: KeptRecord
  /** The place of this peer among the keepers; -1 if it is none. */
  rank: number
  /** `putAtMs` and `renewAfterMs` are times of the monotonic clock. 0 means that the put or the renewal has not been done yet. */
  putAtMs: number
  renewAfterMs: number
  putting: AbortScope | undefined
  /** Puts in a row that have failed, or whose check has. */
  failures: number
  finding: Finding | undefined
}

const puttersMax = 2
/**
 * The most concurrent routine puts. A put into the public DHT takes tens of seconds, so new records have as many slots again, and do not
 * wait for routine work.
 */
const routinePutsMax = 8
const newMs = 60_000
/** Time for a Kubo that has just started to find the DHT. */
const bootstrapMs = 120_000
/**
 * The retry delay doubles with each failure. A finding is reported from the second failure on, because a record takes a moment to spread.
 */
const retryMs = 15_000
const retryMsMax = 30 * 60_000
/** A record is renewed after the share `renewedAt` of its lifetime, and is reported as a problem after the share `expiringAt`. */
const renewedAt = 1 / 7
const expiringAt = 3 / 4
/** How soon a change of the members or of the leader is noticed. */
const pollMs = 2_000
const idleMs = 60_000
const replaced = new Error('the record was replaced')

export class RecordKeeper {
  readonly worker: Worker
  readonly lookup: RecordLookup
  readonly #parts: RecordKeeperParts
  readonly #settings: RecordKeeperSettings
  readonly #sources: (() => Iterable<KeptRecord>)[] = []
  readonly #wakeup = new Wakeup()
  readonly #failedPuts: RateLimitedLine
  readonly #failedRenewals: RateLimitedLine
  #entries = new Map<string, Entry>()
  #hasChanged = true
  /** The members and the role of this peer at the last pass. */
  #situation = ''
  #nextPassMs = 0
  #puts = 0
  #isRenewing = false
  #section: Findings | undefined

  constructor(parts: RecordKeeperParts, settings: RecordKeeperSettings) {
    this.#parts = parts
    this.#settings = settings
    this.#failedPuts = new RateLimitedLine(parts.log)
    this.#failedRenewals = new RateLimitedLine(parts.log)
    this.lookup = new RecordLookup({
      ...parts,
      keepersOf: ipns => ranked(ipns, parts.peers()),
      foreignRecord: ipns => {
        const finding = this.#entries.get(ipns)?.finding
        return finding?.kind === 'foreign' ? finding.bytes : undefined
      }
    })
    this.worker = { name: 'ipns records', intervalMs: pollMs, dutyCycle: 0.05, wakeup: this.#wakeup, work: async () => this.#work() }
  }

  /** Adds a source of records, whose owner calls {@link changed}. */
  keep(source: () => Iterable<KeptRecord>): void {
    this.#sources.push(source)
  }

  changed(): void {
    this.#hasChanged = true
    this.#passSoon()
  }

  /** The findings for this peer's report; `undefined` if nothing is known to be wrong. */
  get reportSection(): Findings | undefined {
    return this.#section
  }

  /** Most runs find nothing due, and cost the same with any number of records. */
  #work(): number {
    const { peers, isLeader, clock } = this.#parts
    const members = peers()
    const situation = `${isLeader()} ${members}`
    const isNewSituation = situation !== this.#situation
    this.#situation = situation
    if (this.#hasChanged) this.#readSources(members)
    if (isNewSituation) for (const entry of this.#entries.values()) this.#rank(entry, members)
    if (isNewSituation || clock.monotonicMs() >= this.#nextPassMs) this.#pass()
    return this.#entries.size === 0 ? idleMs : Math.min(pollMs, this.#nextPassMs - clock.monotonicMs())
  }

  #readSources(members: readonly PeerId[]): void {
    this.#hasChanged = false
    const before = this.#entries
    this.#entries = new Map()
    for (const source of this.#sources) {
      for (const record of source()) {
        const known = before.get(record.ipns)
        const isSame = known?.record.sequence === record.sequence && known.record.signedAt === record.signedAt
        if (isSame) known.record = record
        this.#entries.set(record.ipns, isSame ? known : this.#newEntry(record, known, members))
      }
    }
    for (const [ipns, entry] of before) if (this.#entries.get(ipns) !== entry) entry.putting?.abort(replaced)
  }

  #newEntry(record: KeptRecord, before: Entry | undefined, members: readonly PeerId[]): Entry {
    // Only a check can show that the name resolves again.
    const { finding, failures } = before?.finding?.kind === 'unresolved' ? before : { finding: undefined, failures: 0 }
    const entry = { record, rank: -1, putAtMs: 0, renewAfterMs: 0, putting: undefined, failures, finding }
    this.#rank(entry, members)
    return entry
  }

  /** A new keeper puts the record at once: the former one may have died before it did. */
  #rank(entry: Entry, members: readonly PeerId[]): void {
    const rank = ranked(entry.record.ipns, members).slice(0, puttersMax).indexOf(this.#parts.rpc.self)
    if (entry.rank < 0 || rank < entry.rank) entry.putAtMs = 0
    if (rank !== 0) entry.finding = undefined
    entry.rank = rank
  }

  /** Starts what is due, as far as the limits allow. Whatever ends causes the next pass. */
  #pass(): void {
    const { clock, nowMs, isLeader } = this.#parts
    const [monotonicMs, agreedMs, leads] = [clock.monotonicMs(), nowMs(), isLeader()]
    const expiring: KeptRecord[] = []
    const troubled: Entry[] = []
    let waitMs = idleMs
    const isDue = (inMs: number) => {
      if (inMs > 0) waitMs = Math.min(waitMs, inMs)
      return inMs <= 0
    }
    // Records are renewed in the order in which they became due, so that those whose renewal fails, or that expire at once, hold up no
    // others.
    let first: { readonly entry: Entry; readonly inMs: number } | undefined
    const puts: Entry[] = []
    for (const entry of this.#entries.values()) {
      const { record } = entry
      if (entry.rank >= 0 && agreedMs < record.validUntil && isDue(entry.putAtMs - monotonicMs) && !entry.putting) puts.push(entry)
      const inMs = Math.max(timeAt(record, renewedAt) - agreedMs, entry.renewAfterMs - monotonicMs)
      if (leads && isDue(inMs) && (first === undefined || inMs < first.inMs)) first = { entry, inMs }
      if (isDue(timeAt(record, expiringAt) - agreedMs)) expiring.push(record)
      if (entry.finding !== undefined && entry.failures > 1) troubled.push(entry)
    }
    for (const entry of puts.sort((one, other) => one.putAtMs - other.putAtMs || other.record.signedAt - one.record.signedAt))
      if (this.#puts < routinePutsMax * (agreedMs - entry.record.signedAt < newMs ? 2 : 1)) this.#startPut(entry)
    if (first !== undefined && !this.#isRenewing) this.#startRenewal(first.entry)
    this.#section = sectionOf(expiring, troubled)
    this.#nextPassMs = monotonicMs + waitMs
  }

  #passSoon(): void {
    this.#nextPassMs = 0
    this.#wakeup.wake()
  }

  #startPut(entry: Entry): void {
    const { tasks, clock, peers } = this.#parts
    // Without a third Kubo to check it, a first put may reach nobody unnoticed, as right after a start.
    const isRepeated = entry.putAtMs === 0 && peers().length <= puttersMax
    tasks.run('put an ipns record', async signal => {
      using limit = new AbortScope([signal])
      this.#puts++
      entry.putting = limit
      // If the put ends with an unexpected error, it is not repeated at once.
      let isWell = false
      try {
        isWell = await this.#putAndCheck(entry, limit)
      } catch (error) {
        if (!limit.signal.aborted) throw error
      } finally {
        entry.failures = isWell ? 0 : entry.failures + 1
        const waitMs = backoffAfter(entry.failures, { firstMs: retryMs, maxMs: Math.min(retryMsMax, this.#settings.putMs) })
        entry.putAtMs = clock.monotonicMs() + (!isWell ? waitMs : isRepeated ? bootstrapMs : this.#untilNextPutMs(entry))
        entry.putting = undefined
        this.#puts--
        this.#passSoon()
      }
    })
  }

  /** Each record has a time of its own within the interval, and its second keeper the opposite one. */
  #untilNextPutMs({ record, rank }: Entry): number {
    const { putMs } = this.#settings
    const phase = (numberOf(record.ipns) / 2 ** 32 + rank / puttersMax) % 1
    const waitMs = putMs - ((this.#parts.nowMs() + phase * putMs) % putMs)
    // The two clocks drift, so this put may have come just before its time.
    return waitMs < putMs / 200 ? waitMs + putMs : waitMs
  }

  /** @returns whether nothing has to be tried again soon */
  async #putAndCheck(entry: Entry, { signal }: Abortable): Promise<boolean> {
    const { blocks, peers, rpc, isCurrent } = this.#parts
    const { record } = entry
    let refusal: string | undefined
    try {
      await blocks.putName(record.ipns, record.bytes, { isUnchecked: true, signal })
    } catch (error) {
      signal?.throwIfAborted()
      if (!isUnrouted(error)) refusal = messageOf(error)
    }
    if (refusal !== undefined) this.#failedPuts.warn({ name: record.label, reason: refusal }, 'kubo does not take an ipns record')
    if (entry.rank !== 0) return refusal === undefined
    // Kubo reports success even if no other node has taken the record, and then finds it in its own store.
    const keepers = ranked(record.ipns, peers())
    const witness = (refusal === undefined && (keepers[puttersMax] ?? keepers.at(-1))) || rpc.self
    const sighting = await this.lookup.at(witness, record.ipns, { signal })
    const finding = findingOf(record, sighting, refusal)
    if (finding?.kind === 'foreign' && !isCurrent()) return false
    if (finding !== undefined || sighting.kind !== 'unknown') entry.finding = finding
    return finding === undefined && refusal === undefined && sighting.kind !== 'unknown'
  }

  #startRenewal(entry: Entry): void {
    const { tasks, clock } = this.#parts
    tasks.run('renew an ipns record', async signal => {
      this.#isRenewing = true
      try {
        const above = (await this.lookup.knownSequence(entry.record.ipns, { signal })) ?? 0
        await entry.record.renew({ above, signal })
      } catch (error) {
        signal.throwIfAborted()
        this.#failedRenewals.warn({ name: entry.record.label, reason: messageOf(error) }, 'an ipns record cannot be renewed now')
      } finally {
        entry.renewAfterMs = clock.monotonicMs() + retryMs
        this.#isRenewing = false
        this.#passSoon()
      }
    })
  }
}

function findingOf(record: KeptRecord, sighting: Sighting, refusal: string | undefined): Finding | undefined {
  if (sighting.kind === 'unrouted' || (sighting.kind === 'unknown' && refusal === undefined)) return undefined
  if (sighting.kind === 'found') {
    const { bytes } = sighting
    if (Buffer.compare(bytes, record.bytes) === 0) return undefined
    const found = tryParse(() => verifiedRecord(record.ipns, bytes))
    if (found?.sequence === record.sequence && found.value === ownRecord(record.bytes).value) return undefined
    if (found && found.sequence >= record.sequence) return { kind: 'foreign', bytes, sequence: found.sequence, value: found.value }
  }
  return { kind: 'unresolved', reason: refusal ?? '' }
}

function sectionOf(expiring: readonly KeptRecord[], troubled: readonly Entry[]): Findings | undefined {
  const titleOf = ({ kind, label }: KeptRecord) => (kind === 'list' ? `the published list ${label}` : label)
  const summaryOf = (records: readonly KeptRecord[]) => ({ count: records.length, named: records.slice(0, namedMax).map(titleOf) })
  const foreign = troubled.flatMap(({ record, finding }) => (finding?.kind === 'foreign' ? [{ ...record, found: finding }] : []))
  // Followers that call the publisher directly do not need IPNS.
  const unresolved = troubled.flatMap(({ record, finding }) =>
    finding?.kind === 'unresolved' && record.kind === 'name' ? [{ ...record, reason: finding.reason }] : []
  )
  const soonest = expiring.toSorted((one, other) => one.validUntil - other.validUntil)
  const section = {
    ...(soonest[0] && { expiring: { ...summaryOf(soonest), validUntil: soonest[0].validUntil } }),
    ...(foreign[0] && { foreign: { ...summaryOf(foreign), sequence: foreign[0].found.sequence } }),
    ...(unresolved[0] && { unresolved: { ...summaryOf(unresolved), reason: unresolved[0].reason.slice(0, 200) } })
  }
  return Object.keys(section).length > 0 ? section : undefined
}

/** The moment at which a share of the record's lifetime is over. */
function timeAt({ signedAt, validUntil }: SignedRecord, share: number): number {
  return signedAt + (validUntil - signedAt) * share
}

/** Ranks the members for a name, in the same order on every peer. A member that comes or goes does not reorder the others. */
function ranked(ipns: string, peers: readonly PeerId[]): readonly PeerId[] {
  const number = numberOf(ipns)
  // A hash for each pair would block for a second, with thousands of names on a hundred peers.
  const scored = peers.map(peer => ({ peer, score: Math.imul(number ^ numberOfPeer(peer), 0x9e3779b1) }))
  return scored.sort((one, other) => one.score - other.score).map(({ peer }) => peer)
}

const peerNumbers = new Recent<PeerId, number>(1_024)

function numberOfPeer(peer: PeerId): number {
  const number = peerNumbers.get(peer) ?? numberOf(peer)
  peerNumbers.set(peer, number)
  return number
}

function numberOf(text: string): number {
  return hash('sha256', text, 'buffer').readUInt32BE()
}
