/**
 * Finds the pins that depend on one peer: its Kubo has them, and the Kubos of too few other holders do. A pin that no Kubo has cannot be
 * lost, and is not counted, unless only this peer keeps its old version.
 *
 * The Kubos are asked about every pin that the peer may have, whatever the records of the other holders say. Those are the pins of which it
 * is a holder, and its other copies, such as those that have just moved away. If it does not answer, its other copies are unknown, so the
 * pins are added whose holders lack theirs.
 *
 * Pins change during the check, and the Kubos follow at once. So a pin counts only if it is still the same after they have answered.
 */

import { ClusterError } from '../../src/errors.ts'
import { requestedFactors } from '../../src/pin-requests.ts'
import { batches } from '../../src/runtime/batches.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { groupsOf } from '../../src/runtime/shared-step.ts'
import { namedMax } from '../../src/text/name-lists.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { holds } from '../placement/allocator.ts'
import type { Allocation } from '../state/indexes/group-rows.ts'
import type { Pinset } from '../state/pinset.ts'
import { pinOfRow } from '../state/tables/trash.ts'
import type { Arrivals } from './arrivals.ts'
import { type CidPage, pinsOf } from './cid-pages.ts'
import { doubtfulPins } from './doubtful-pins.ts'
import { findMax, queryPinsMax } from './endpoints.ts'
import type { CopyVerifier } from './verify.ts'
import type { CopiesView, PeerCopies, Snapshot } from './view.ts'

export interface LastCopiesParts {
  readonly pinset: Pick<Pinset, 'list' | 'get' | 'trash' | 'index' | 'onChange'>
  readonly view: Pick<CopiesView, 'snapshot' | 'copiesAt'>
  readonly verifier: Pick<CopyVerifier, 'find' | 'keptFor'>
  readonly arrivals: Pick<Arrivals, 'of'>
  /** The members that stay. */
  readonly others: () => readonly PeerId[]
  /** Whether `peer`, which does not answer, may have a copy of the pin. */
  readonly mayHave: (peer: PeerId, pin: Pin) => boolean
  /** Whether the pin was added while no member could reach `peer`. */
  readonly wasAway: (peer: PeerId, cid: Cid) => boolean
  readonly readBarrier: (options: Abortable) => Promise<void>
}

export interface LastCopies {
  readonly count: number
  /** The first few of them. */
  readonly named: readonly Cid[]
  /** Whether the peer has answered. If not, these are the pins that it may have. */
  readonly isKnown: boolean
}

export interface LastCopiesOptions extends Abortable {
  /** Copies that others must have: one, so that nothing is lost, or the minimum of the pin. Fewer if there are fewer others. Default: one. */
  readonly copies?: 'one' | 'minimum'
  /** The time that the other Kubos have left to read the blocks of their copies. Beyond it, their last scrub is trusted. */
  readonly readMs?: (() => number) | undefined
  /** Looks at the removed pins that the trash holds instead. Their copies count on any peer, and are never fetched. */
  readonly isHeld?: boolean
  /** The member that takes the place of the peer. It may have the same Kubo, so its copies count although it is no holder yet. */
  readonly successor?: PeerId
  /** How many of the pins are named. Default: a few, for a message. */
  readonly namedMax?: number
  /** Looks only at these pins. */
  readonly only?: readonly Cid[]
}

/** CIDs that one check remembers. If more pins move meanwhile, it reads all. */
const movedMax = 100_000

/** A pin that has changed during this many checks counts as it was at the last one. */
const checksMax = 3

const catchUpMs = 3_000

export async function lastCopiesOf(peer: PeerId, parts: LastCopiesParts, options: LastCopiesOptions): Promise<LastCopies> {
  const { pinset } = parts
  const { isHeld, only, signal } = options
  const named: Cid[] = []
  let count = 0
  let isKnown = true
  let hasMajority = true
  const pins = isHeld ? heldPins(pinset) : only ? pinsOf(pinset, only) : exposedPins(peer, parts, options)
  for await (const batch of batches(pins, findMax)) {
    for (let open: readonly Pin[] = batch, checks = 1; open.length > 0; checks++) {
      signal?.throwIfAborted()
      const found = await lastAmong(peer, open, parts, options)
      isKnown &&= found.isKnown
      if (found.last.length === 0) break
      // Another member may have applied a removal, and dropped its copy, before this peer has heard of it.
      if (hasMajority) hasMajority = await catchUp(parts, { signal })
      const latest = await Promise.all(found.last.map(pin => (isHeld ? ifStillWanted(pinset, pin) : pinset.get(pin.cid))))
      const isChanged = (pin: Pin, at: number): boolean => checks < checksMax && pin.version !== found.last[at]?.version
      const last = latest.flatMap((pin, at) => (pin && !isChanged(pin, at) ? [pin.cid] : []))
      open = latest.flatMap((pin, at) => (pin && isChanged(pin, at) ? [pin] : []))
      count += last.length
      named.push(...last.slice(0, (options.namedMax ?? namedMax) - named.length))
    }
  }
  return { count, named, isKnown }
}

/** Catching up can only lower the count, so without a majority the pins count as this peer knows them. @returns whether it has caught up */
async function catchUp({ readBarrier }: LastCopiesParts, { signal }: Abortable): Promise<boolean> {
  using limit = new AbortScope([signal], { ms: catchUpMs })
  try {
    await readBarrier(limit)
    return true
  } catch (error) {
    signal?.throwIfAborted()
    if (error instanceof ClusterError || limit.signal.aborted) return false
    throw error
  }
}

/** Those of `given` that depend on `peer`, by what the Kubos say now. */
async function lastAmong(
  peer: PeerId,
  given: readonly Pin[],
  parts: LastCopiesParts,
  options: LastCopiesOptions
): Promise<{ readonly last: readonly Pin[]; readonly isKnown: boolean }> {
  // Any member may have received the upload of a pin that has arrived, and that none of its holders confirms.
  const mayHaveReceived = (pin: Pin): boolean => !options.isHeld && !holds(peer, pin) && parts.arrivals.of(pin) === 'arrived'
  const mayHave = (pin: Pin): boolean => !parts.wasAway(peer, pin.cid) && (parts.mayHave(peer, pin) || mayHaveReceived(pin))
  // A successor has no last report of the peer, which would name the dead pins. Without the leader's verdict, each would keep the peer.
  const isDead = (pin: Pin): boolean => options.successor !== undefined && parts.arrivals.of(pin) === 'never'
  // A meta-pin only refers to other pins and has no content.
  const pins = given.filter(pin => pin.type !== 'meta-pin' && !isDead(pin))
  const atRisk = await withTooFewCopies(pins, parts, options)
  if (atRisk.length === 0) return { last: [], isKnown: true }
  const findings = await parts.verifier.find(peer, atRisk, { signal: options.signal })
  // The peer need not be a holder: it may still have a copy that the new holders have not fetched yet.
  const last = atRisk.filter((pin, at) => (findings ? findings[at] !== 'no' : mayHave(pin)))
  const lacked = atRisk.filter((_, at) => findings?.[at] === 'no')
  if (!options.isHeld) last.push(...(await withLastOldVersion(peer, lacked, parts, options)))
  return { last, isKnown: findings !== undefined }
}

/** A removed pin, unless its hold has ended meanwhile. If it was restored, its content is needed all the more. */
async function ifStillWanted(pinset: LastCopiesParts['pinset'], removed: Pin): Promise<Pin | undefined> {
  const rows = await pinset.trash.held(removed.cid)
  return rows.length > 0 || (await pinset.get(removed.cid)) !== undefined ? removed : undefined
}

/** The new versions among `pins` whose old version only `peer` keeps. */
async function withLastOldVersion(
  peer: PeerId,
  pins: readonly Pin[],
  { verifier, others }: LastCopiesParts,
  options: Abortable
): Promise<readonly Pin[]> {
  const updates = pins.flatMap(({ cid, pinUpdate }) => (pinUpdate ? [cid] : []))
  const keptHere = await verifier.keptFor(peer, updates, options)
  const keptElsewhere = await Promise.all(others().map(other => verifier.keptFor(other, keptHere, options)))
  const onlyHere = new Set(keptHere).difference(new Set(keptElsewhere.flat()))
  return pins.filter(({ cid }) => onlyHere.has(cid))
}

/** The pins that may depend on `peer`. One that moves meanwhile may come twice. */
async function* exposedPins(peer: PeerId, parts: LastCopiesParts, { signal }: Abortable): AsyncIterable<Pin> {
  const { pinset, view, others } = parts
  // Such a pin is neither selected any more, nor among the exceptions that were read before its move.
  const movedAway = new Set<Cid>()
  using _moves = pinset.onChange(changes => {
    for (const { cid, before, after } of changes)
      if (before && after && holds(peer, before) && !holds(peer, after) && movedAway.size < movedMax) movedAway.add(cid)
  })
  const snapshot = await view.snapshot([peer, ...others()], { detail: 'lack' }, { applied: pinset.index, signal })
  const unheld = new Set<Cid>()
  for await (const pin of pinsAtRisk(peer, snapshot, parts, { signal })) {
    if (!holds(peer, pin) && unheld.size < movedMax) unheld.add(pin.cid)
    yield pin
  }
  const isAnswering = snapshot.peers[0]?.isKnown === true
  const rest = isAnswering || movedAway.size === movedMax ? pinsAt(peer, parts, { signal }) : pinsOf(pinset, movedAway)
  for await (const pin of rest) if (!holds(peer, pin) && !unheld.has(pin.cid)) yield pin
}

/** The pins of which `peer` has a copy by its records. If it cannot list them, it may have any. */
async function* pinsAt(peer: PeerId, { pinset, view }: LastCopiesParts, options: Abortable): AsyncIterable<Pin> {
  let after: Cid | null = null
  do {
    const page: Omit<CidPage, 'total'> | undefined = await view.copiesAt(peer, after, options)
    if (page === undefined) return yield* pinset.list({ after: after ?? undefined })
    yield* pinsOf(pinset, page.cids)
    after = page.next
  } while (after !== null)
}

/** The pins of `peer`, and those of which another holder does not answer, or lacks its copy. */
async function* pinsAtRisk(peer: PeerId, snapshot: Snapshot, parts: LastCopiesParts, options: Abortable): AsyncIterable<Pin> {
  const own = snapshot.peers.find(copies => copies.peer === peer)
  const sound = new Set(snapshot.peers.flatMap(copies => (copies.peer !== peer && copies.error === '' ? [copies.peer] : [])))
  const where = (allocation: Allocation): boolean => holds(peer, allocation) || allocation.allocations.some(id => !sound.has(id))
  for await (const pins of batches(doubtfulPins(parts.pinset, snapshot.peers, { where }), queryPinsMax)) {
    // All pins of a member with a backlog are listed, so its records must say which of them it lacks.
    const unselected = pins.filter(pin => !where(pin))
    const peers = unselected.length > 0 ? await snapshot.about(unselected) : []
    const isLacking = (pin: Pin): boolean => peers.some(copies => holds(copies.peer, pin) && copies.lackOf(pin) !== null)
    const atRisk = pins.filter(pin => where(pin) || isLacking(pin))
    yield* own?.isKnown ? await withoutUnfetched(own, atRisk, parts, options) : atRisk
  }
}

/**
 * Leaves out the pins that a peer has still to fetch, if its Kubo confirms that it lacks them. One question to that Kubo saves one to each
 * other holder, which matters for a new member with millions of pins ahead. A new version stays, because the Kubo may keep its old one.
 */
async function withoutUnfetched(
  { peer, isComplete, exceptions }: PeerCopies,
  pins: readonly Pin[],
  { verifier }: LastCopiesParts,
  { signal }: Abortable
): Promise<readonly Pin[]> {
  const doubted = pins.filter(({ cid, pinUpdate }) => pinUpdate === null && (!isComplete || exceptions.has(cid)))
  const lacked = new Set<Pin>()
  for (const asked of groupsOf(doubted, findMax)) {
    const findings = await verifier.find(peer, asked, { signal })
    if (findings === undefined) break
    for (const [at, pin] of asked.entries()) if (findings[at] === 'no') lacked.add(pin)
  }
  return pins.filter(pin => !lacked.has(pin))
}

/** For each held CID, a pin that keeps what all its removed pins kept, on all their holders. Left out if the present pin keeps as much. */
async function* heldPins(pinset: LastCopiesParts['pinset']): AsyncIterable<Pin> {
  for await (const cid of pinset.trash.heldCids()) {
    const [present, rows] = await Promise.all([pinset.get(cid), pinset.trash.held(cid)])
    const removed = rows.map(pinOfRow)
    const widest = removed.find(({ mode }) => mode === 'recursive') ?? removed[0]
    if (widest === undefined || present?.mode === 'recursive' || present?.mode === widest.mode) continue
    const isEverywhere = removed.some(({ allocations }) => allocations.length === 0)
    yield { ...widest, allocations: isEverywhere ? [] : removed.flatMap(({ allocations }) => allocations) }
  }
}

/**
 * Each pin is looked up on one holder after the other, until enough copies are found. In each pass every Kubo gets a different share of the
 * pins, so all of them work in parallel.
 */
async function withTooFewCopies(
  pins: readonly Pin[],
  { verifier, others }: LastCopiesParts,
  { copies = 'one', readMs, isHeld, successor, signal }: LastCopiesOptions
): Promise<readonly Pin[]> {
  const counts = new Map<Pin, number>()
  const peers = others()
  const hasEnough = (pin: Pin) => {
    const required = copies === 'one' ? 1 : Math.min(peers.length, Math.max(1, requestedFactors(pin).replicationMin))
    return (counts.get(pin) ?? 0) >= required
  }
  const mayCount = (peer: PeerId, pin: Pin): boolean => isHeld || peer === successor || holds(peer, pin)
  for (let pass = 0; pass < peers.length && !pins.every(hasEnough); pass++) {
    await Promise.all(
      peers.map(async (peer, index) => {
        const asked = pins.filter((pin, at) => (at + pass) % peers.length === index && !hasEnough(pin) && mayCount(peer, pin))
        const findings = asked.length === 0 ? [] : await verifier.find(peer, asked, { readMs: readMs?.(), signal })
        for (const [at, pin] of asked.entries()) if (findings?.[at] === 'yes') counts.set(pin, (counts.get(pin) ?? 0) + 1)
      })
    )
  }
  return pins.filter(pin => !hasEnough(pin))
}
