/**
 * A peer that returns with an empty folder replaces its former self. It has a new identity, so without this each new disk would leave a dead
 * voter behind, and the second one would cost a cluster of three its majority.
 *
 * The newcomer is admitted like any other, and then does all steps itself, so that they also work with etcd or an older leader:
 *
 * | step | the newcomer has a vote | it is ready |
 * |---|---|---|
 * | 1. It waits until all members say that the former one is silent. If that one answers, both stay. | no | no |
 * | 2. The former member loses its vote. This comes first, so that the majority never depends on a peer that has just started. | from then on | no |
 * | 3. It takes the duty and the pins of the former member, except those of which that one may have the last copy. | yes | no |
 * | 4. The former member is removed. If it may have a last copy it stays, `health` says so, and step 3 is repeated later. | yes | after its refill (`copies/refill.ts`) |
 *
 * Each step follows from the agreed state, so a restart continues. Only the fact that this peer is new is stored, until it has no former
 * self left. Otherwise two established members with the same name and address would remove each other at their first outage.
 *
 * The empty folder may be a mistake, such as a disk that was not mounted. So the former member is not banned, but noted as replaced, before
 * step 2. If its folder returns, that note lets it join again (`rejoin.ts`), and makes it take the same steps against its successor.
 */

import { ClusterError, messageOf } from '../../src/errors.ts'
import { chosenPeersOf, withChosenPeers } from '../../src/pin-requests.ts'
import { nextBackoff } from '../../src/runtime/backoff.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Pause, Worker } from '../../src/runtime/worker.ts'
import { namedMax } from '../../src/text/name-lists.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { ClusterMember, Consensus } from '../consensus/consensus.ts'
import { findMax } from '../copies/endpoints.ts'
import type { LastCopies, LastCopiesOptions } from '../copies/last-copies.ts'
import type { EmitEvent } from '../events/events.ts'
import type { Relocated, Relocator } from '../pins/relocator.ts'
import { type Candidate, willTake } from '../placement/allocator.ts'
import { isKuboUp } from '../reports/availability.ts'
import type { Report } from '../reports/report.ts'
import type { Allocation } from '../state/indexes/group-rows.ts'
import type { Pinset } from '../state/pinset.ts'
import { key } from '../state/store/keys.ts'
import type { Store } from '../state/store/store.ts'
import type { StoreCheck } from '../state/store-check.ts'
import type { MachineDuties } from './duties.ts'
import { formerSelvesOf, noticedMs } from './former-selves.ts'
import type { Invitations } from './invitations.ts'
import type { Rejoin } from './rejoin.ts'

export interface ReplacementParts {
  readonly me: ClusterMember
  readonly consensus: Pick<Consensus, 'status' | 'members' | 'isReady' | 'readBarrier' | 'removeMember' | 'demoteReplaced'>
  readonly store: Pick<Store, 'get' | 'write'>
  readonly storeCheck: Pick<StoreCheck, 'passed'>
  readonly pinset: Pick<Pinset, 'list' | 'admission'> & { readonly groups: Pick<Pinset['groups'], 'ready'> }
  readonly relocator: Pick<Relocator, 'agree'>
  readonly duties: Pick<MachineDuties, 'inherit'>
  readonly candidates: () => readonly Candidate[]
  readonly isConnected: (peer: PeerId) => boolean
  readonly reportOf: (peer: PeerId) => Pick<Report, 'away'> | undefined
  readonly lastCopies: (peer: PeerId, options: LastCopiesOptions) => Promise<LastCopies>
  readonly invitations: Pick<Invitations, 'noteReplaced' | 'noteReturned'>
  readonly rejoin: Pick<Rejoin, 'wasRemoved'>
  readonly beginRefill: () => Promise<void>
  /** Called when {@link Replacement.reportSection} has changed. */
  readonly onChange: () => void
  readonly emit: EmitEvent
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly log: Log
}

const storeKey = key('p/newcomer')
const intervalMs = 250
/** An established member learns only from the log that it was replaced while it was away. */
const idleMs = 1_000
/** With more last copies than this, no pin is taken over, and the leader's repair moves those that have a copy. */
const lastCopiesMax = 100_000
/** A pin that a client changes during its move is left for the next pass. */
const passesMax = 3
/** A pin that is still being fetched looks like a last copy, so the check is repeated: soon at first, and in a twentieth of the time at most. */
const recheck = { firstMs: 2_000, msMax: 600_000, restFactor: 20 } as const

export class Replacement {
  readonly #parts: ReplacementParts
  #isNewcomer: boolean
  /** Former selves that have turned out to be alive. */
  readonly #answering = new Set<PeerId>()
  /** Former selves that stay for now, with the pins of which they may have the last copy. */
  readonly #kept = new Map<PeerId, Pick<LastCopies, 'count' | 'named'>>()
  readonly #reachedSinceMs = new Map<PeerId, number>()
  #recheckMs: number = recheck.firstMs

  /** @param options.isFolderEmpty at this start */
  constructor(parts: ReplacementParts, { isFolderEmpty }: { readonly isFolderEmpty: boolean }) {
    this.#parts = parts
    this.#isNewcomer = isFolderEmpty
  }

  /** Call it before consensus starts. */
  async load(): Promise<void> {
    this.#isNewcomer ||= (await this.#parts.store.get(storeKey)) !== undefined
  }

  /** Call it once the folder belongs to a cluster. */
  async save(): Promise<void> {
    if (this.#isNewcomer) await this.#parts.store.write([{ type: 'put', key: storeKey, value: Uint8Array.of(1) }], { sync: false })
  }

  /** While this is true, the peer is not ready. */
  get isPending(): boolean {
    return this.#pending.length > 0 || this.#parts.rejoin.wasRemoved
  }

  get mayVote(): boolean {
    const { voters } = this.#parts.consensus.status()
    return !this.#parts.rejoin.wasRemoved && !this.#pending.some(({ id }) => voters.includes(id))
  }

  get reportSection(): Report['replacing'] {
    const formerSelves = this.#formerSelves.map(({ id }) => {
      const { count = 0, named = [] } = this.#kept.get(id) ?? {}
      return { peer: id, lastCopies: { count, named: [...named] } }
    })
    return formerSelves.length > 0 ? formerSelves : undefined
  }

  readonly worker: Worker = { name: 'replacement', intervalMs, work: signal => this.#work({ signal }) }

  get #hasReturned(): boolean {
    return this.#parts.pinset.admission.replaced.has(this.#parts.me.id)
  }

  get #mayReplace(): boolean {
    return this.#isNewcomer || this.#hasReturned
  }

  get #formerSelves(): readonly ClusterMember[] {
    const { me, consensus } = this.#parts
    return this.#mayReplace ? formerSelvesOf(me, consensus.members).filter(({ id }) => !this.#answering.has(id)) : []
  }

  get #pending(): readonly ClusterMember[] {
    return this.#formerSelves.filter(({ id }) => !this.#kept.has(id))
  }

  async #work(options: Abortable): Promise<Pause> {
    const { consensus, rejoin, clock, log } = this.#parts
    if (!this.#mayReplace || rejoin.wasRemoved) return idleMs
    if (!consensus.isReady) return intervalMs
    const startMs = clock.monotonicMs()
    try {
      // A peer that is catching up may know of its own replacement, but not yet of the present successor.
      if (this.#hasReturned) await consensus.readBarrier(options)
      if (this.#formerSelves.length === 0) await this.#finish(options)
      if (this.isPending) await this.#parts.beginRefill()
      for (const former of this.#formerSelves) if (this.#isSilent(former.id)) await this.#replace(former, options)
    } catch (error) {
      if (!(error instanceof ClusterError)) throw error
      log.info({ reason: messageOf(error) }, 'former peer not replaced yet')
      return recheck.firstMs
    }
    if (this.isPending || this.#formerSelves.length === 0) return intervalMs
    const pauseMs = Math.max(this.#recheckMs, recheck.restFactor * (clock.monotonicMs() - startMs))
    this.#recheckMs = nextBackoff(this.#recheckMs, recheck.msMax)
    return pauseMs
  }

  async #finish(options: Abortable): Promise<void> {
    const { invitations, store } = this.#parts
    await invitations.noteReturned(options)
    this.#isNewcomer = false
    await store.write([{ type: 'delete', key: storeKey }], { sync: false })
  }

  /** This peer has the address of `former`, so its own failure to reach that one proves nothing. The others have to say so too. */
  #isSilent(former: PeerId): boolean {
    const { me, consensus, isConnected, reportOf, clock } = this.#parts
    const { leader, members } = consensus.status()
    const witnesses = members.flatMap(({ id }) => (id !== me.id && (id === leader || isConnected(id)) ? [reportOf(id)] : []))
    const isReached = witnesses.some(report => report !== undefined && !report.away?.some(([id]) => id === former))
    if (!isReached) this.#reachedSinceMs.delete(former)
    const nowMs = clock.monotonicMs()
    const reachedMs = isReached ? nowMs - this.#reachedSinceMs.getOrInsert(former, nowMs) : 0
    if (isConnected(former) || reachedMs >= noticedMs) this.#answering.add(former)
    return !this.#answering.has(former) && leader !== null && !isReached && !witnesses.includes(undefined)
  }

  async #replace(former: ClusterMember, { signal }: Abortable): Promise<void> {
    const { me, consensus, storeCheck, pinset, duties, lastCopies, invitations, onChange, emit } = this.#parts
    const { id, name } = former
    await invitations.noteReplaced(former, { signal })
    await consensus.demoteReplaced?.(id, { signal })
    await duties.inherit(me.id, { from: id, signal })
    // Kubo may be starting too, and it may have the copies of the former member.
    if (!this.#isKuboMeasured) return
    await unlessAborted(storeCheck.passed(), signal)
    await pinset.groups.ready({ signal })
    const last = await lastCopies(id, { successor: me.id, namedMax: lastCopiesMax, signal })
    if (last.count <= lastCopiesMax) await this.#takePins(id, { except: new Set(last.named), signal })
    // Pins that were left because Kubo has stopped meanwhile would lose this holder.
    if (!this.#isKuboMeasured) return
    await consensus.readBarrier({ signal })
    const held = await lastCopies(id, { isHeld: true, signal })
    if (last.count + held.count > 0) {
      this.#kept.set(id, { count: last.count + held.count, named: [...last.named, ...held.named].slice(0, namedMax) })
      return onChange()
    }
    if (!this.#isSilent(id)) return
    await consensus.removeMember(id, { signal })
    const folder = this.#hasReturned ? 'its earlier folder' : 'an empty folder'
    emit('member replaced', `${name} has returned with ${folder}, and has replaced its former self ${id}`)
  }

  /** Pins that this peer cannot take, or that others keep changing, stay. The leader finds holders for them after the removal. */
  async #takePins(former: PeerId, { except, signal }: { readonly except: ReadonlySet<Cid> } & Abortable): Promise<void> {
    const { me, pinset, relocator } = this.#parts
    const where = (allocation: Allocation): boolean => [...allocation.allocations, ...chosenPeersOf(allocation)].includes(former)
    for (let hasConflicts = true, pass = 0; hasConflicts && pass < passesMax; pass++) {
      hasConflicts = false
      for await (const pins of batches(pinset.list({ where }), findMax)) {
        const own = this.#own
        // A cordoned machine keeps the pins that it has.
        if (!willTake(own && { ...own, isCordoned: false }) || !this.#isSilent(former)) return
        const moves = pins.filter(({ cid }) => !except.has(cid)).map(pin => moveOf(pin, { from: former, to: me.id }))
        const moved = await Array.fromAsync(relocator.agree(moves, { signal }))
        hasConflicts ||= moved.length < moves.length
      }
    }
  }

  get #isKuboMeasured(): boolean {
    const own = this.#own
    return own?.freeBytes != null && isKuboUp(own)
  }

  get #own(): Candidate | undefined {
    const { me, candidates } = this.#parts
    return candidates().find(({ id }) => id === me.id)
  }
}

function moveOf(before: Pin, { from, to }: Readonly<Record<'from' | 'to', PeerId>>): Relocated {
  const renamed = (peers: readonly PeerId[]): PeerId[] => [...new Set(peers.map(id => (id === from ? to : id)))]
  const holders = renamed(before.allocations)
  // Holders are sorted, except that those beyond the maximum come last.
  const hasSurplus = before.replicationMax > 0 && holders.length > before.replicationMax
  const metadata = withChosenPeers(before.metadata, renamed(chosenPeersOf(before)))
  return { before, after: { ...before, metadata, allocations: hasSurplus ? holders : holders.toSorted() } }
}
