/**
 * Keeps content in its private swarm. It may pass from one Kubo to another only if the two are connected, which proves that they have the
 * same `swarm.key` or none, or if its source is shown to have no key. Unless the reports show a public cluster, the running Kubos are
 * asked each time, because one can come back without its key, and under the same id, between two reports.
 *
 * Content from clients has no source to ask. For it the question is whether this Kubo is *outside*: it has no key, and a member's has one.
 * Uploads, placement, readiness and `health` all go by {@link SwarmGuard.keyedMembers}. A Kubo of the kind `unknown` hides whether it has a
 * key. A connection from a public Kubo proves that it has none, and a failed handshake suggests that it has one.
 */
import { isDeepStrictEqual } from 'node:util'
import { z } from 'zod'
import { ClusterError, messageOf, refused, tryParse } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Wakeup, type Worker } from '../../src/runtime/worker.ts'
import type { PeerId } from '../../src/types.ts'
import { type SwarmKind, swarmKind } from '../kubo/swarm-kind.ts'
import { empty, endpoint, typed } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Report } from '../reports/report.ts'
import { key } from '../state/store/keys.ts'
import type { Store } from '../state/store/store.ts'

export type SwarmReport = Pick<Report, 'name' | 'ipfsId' | 'kuboSetup' | 'kuboSwarm'>

export interface SwarmGuardParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  /** Asks this peer's Kubo. */
  readonly inspect: (options: Abortable) => Promise<KuboSwarm>
  /** Asks this peer's Kubo for the ids of the nodes to which it is connected. */
  readonly connected: (options: Abortable) => Promise<ReadonlySet<string>>
  /** Members whose Kubos answer, but have had no connection to this one for a while. */
  readonly missed: () => readonly PeerId[]
  /** Members whose Kubos this one has reached at its last dial, but could not agree on encryption with. */
  readonly failedHandshakes: () => readonly PeerId[]
  /** All members, including this peer. */
  readonly members: () => readonly PeerId[]
  readonly hasAddressFilters: () => boolean
  /** The last reports of the other members. */
  readonly reports: () => ReadonlyMap<PeerId, SwarmReport>
  readonly store: Pick<Store, 'get' | 'write'>
  readonly onChange: (seen: LastSeen) => void
}

const kuboSwarm = z.object({ id: z.string().nullable(), kind: swarmKind })
export type KuboSwarm = z.infer<typeof kuboSwarm>
const peerIds = z.array(typed<PeerId>(z.string())).default([])
const lastSeen = kuboSwarm.extend({
  /** The ids of the members' Kubos to which this one has been connected. A public Kubo notes them only while one is `unknown`. */
  partners: z.array(z.string()),
  /** The members that have reported a key. After a restart, this peer has no report of one that is down. */
  keyed: peerIds,
  /** Those whose Kubos hide whether they have one, have failed a handshake, and were not connected since. */
  suspected: peerIds
})
type LastSeen = z.infer<typeof lastSeen>

const inspectKubo = endpoint('content/swarm', { request: empty, response: kuboSwarm, timeoutMs: 10_000 })
const row = 'p/swarm'
const intervalMs = 60_000
const retryMs = 2_000

/** The `require` methods throw ClusterError: `refused`, or the fault of a member or Kubo that cannot be asked. */
export class SwarmGuard {
  /** For when Kubo's connections to the members have changed. */
  readonly wakeup = new Wakeup()
  readonly worker: Worker = {
    name: 'swarm of kubo',
    intervalMs,
    wakeup: this.wakeup,
    setUp: () => this.#load(),
    work: signal => this.#refresh(signal)
  }
  readonly #parts: SwarmGuardParts
  /** It is stored, because after a reboot the peer may come up without its Kubo. */
  #lastSeen: LastSeen = { id: null, kind: 'unknown', partners: [], keyed: [], suspected: [] }

  constructor(parts: SwarmGuardParts) {
    this.#parts = parts
  }

  start(): void {
    inspectKubo.serve(this.#parts.rpc, (_, { signal }) => this.#parts.inspect({ signal }))
  }

  /** Of this peer's Kubo, when it last answered. */
  get kind(): SwarmKind {
    return this.#lastSeen.kind
  }

  /** The members whose Kubos have a key that this peer's lacked when it last answered. */
  get keyedMembers(): readonly PeerId[] {
    return this.kind === 'public' ? this.#membersWithKey() : []
  }

  get isOutside(): boolean {
    return this.keyedMembers.length > 0
  }

  /** Why this peer's Kubo takes no content from clients, as of its last answer. */
  get refusal(): ClusterError | undefined {
    const [member] = this.keyedMembers
    return member && this.#lacksKeyOf(member)
  }

  /** Call it before blocks go from the Kubo of `peer` into this peer's. */
  async requireSource(peer: PeerId, options: Abortable): Promise<void> {
    if (this.#areReportedPublic(peer)) return
    if (await this.#isConnected(peer, options)) return
    if ((await this.#inspectAt(peer, options)).kind === 'public') return
    // This peer's Kubo may have lost its key in a restart that was too quick to be noticed.
    if (!this.isOutside) this.wakeup.wake()
    throw notInOneSwarm()
  }

  /** Call it before the Kubo of `peer` gets an upload in place of this peer's, which is down. */
  async requireSubstitute(peer: PeerId, options: Abortable): Promise<void> {
    const { kind, partners } = this.#lastSeen
    if (kind === 'public') return
    const other = await this.#inspectAt(peer, options)
    const hasLostKey = kind === 'private' && other.kind === 'public'
    if (hasLostKey || other.id === null || !partners.includes(other.id)) throw notInOneSwarm()
  }

  /** Like {@link refusal}, but asks Kubo now. That costs a cluster without keys nothing. */
  async requireInside(options: Abortable): Promise<void> {
    const [member] = this.#membersWithKey()
    if (member === undefined || (await this.#parts.inspect(options)).kind !== 'public') return
    if (!this.isOutside) this.wakeup.wake()
    throw this.#lacksKeyOf(member)
  }

  /** Like {@link requireInside}, but every Kubo that hides whether it has a key counts as private until a connection disproves that. */
  async requireProvenInside(options: Abortable): Promise<void> {
    const { reports, inspect } = this.#parts
    await this.requireInside(options)
    const hiding = [...reports()].filter(([, { kuboSwarm, ipfsId }]) => kuboSwarm === 'unknown' && ipfsId !== null)
    if (hiding.length === 0 || (await inspect(options)).kind !== 'public') return
    for (const [peer, { name, ipfsId }] of hiding) {
      const wasConnected = this.kind === 'public' && this.#lastSeen.partners.includes(ipfsId ?? '')
      if (wasConnected || (await this.#isConnected(peer, options))) continue
      // A peer that has just started reports `unknown` too.
      if ((await this.#inspectAt(peer, options).catch(() => undefined))?.kind === 'public') continue
      throw refused(
        `this peer's Kubo has no swarm.key, and is not connected to the Kubo of ${name}, which may have one: "flotilla health" says how to connect them`
      )
    }
  }

  #lacksKeyOf(member: PeerId): ClusterError {
    const name = this.#parts.reports().get(member)?.name ?? member
    return refused(`this peer's Kubo lacks the swarm.key that the Kubo of ${name} has: copy that file into its repository, and restart it`)
  }

  /** This spares a public cluster the list of Kubo's connections, which has hundreds of entries, at each transfer. */
  #areReportedPublic(peer: PeerId): boolean {
    return this.kind === 'public' && this.#parts.reports().get(peer)?.kuboSwarm === 'public' && !this.isOutside
  }

  /**
   * A handshake also fails at a frozen Kubo, or behind an address filter, and one such member must not stop the uploads of a public cluster.
   * So that sign counts only while the Kubos that are known to be public are no majority.
   */
  #membersWithKey(): readonly PeerId[] {
    const keyed = this.#keyed()
    if (keyed.length > 0 || this.#lastSeen.suspected.length === 0) return keyed
    const [members, reports] = [this.#parts.members(), this.#parts.reports()]
    const keyless = members.filter(peer => reports.get(peer)?.kuboSwarm === 'public')
    if (1 + keyless.length > members.length / 2) return []
    return this.#lastSeen.suspected.filter(peer => members.includes(peer) && !keyless.includes(peer))
  }

  #keyed(): PeerId[] {
    const reports = this.#parts.reports()
    const hasKey = (peer: PeerId) => (reports.has(peer) ? reports.get(peer)?.kuboSwarm === 'private' : this.#lastSeen.keyed.includes(peer))
    return this.#parts.members().filter(hasKey)
  }

  async #isConnected(peer: PeerId, { signal }: Abortable): Promise<boolean> {
    const { reports, connected } = this.#parts
    // A public source needs no connection, so a Kubo that does not list them is no obstacle.
    const ids = await connected({ signal }).catch(() => new Set<string>())
    return ids.has(reports().get(peer)?.ipfsId ?? '')
  }

  async #inspectAt(peer: PeerId, { signal }: Abortable): Promise<KuboSwarm> {
    const fallback = (error: unknown): never => {
      throw error instanceof ClusterError ? error : new ClusterError({ code: 'timeout' }, messageOf(error), { cause: error })
    }
    return inspectKubo.callOr(this.#parts.rpc, peer, null, { signal, fallback })
  }

  async #load(): Promise<void> {
    const value = await this.#parts.store.get(key(row))
    const saved = value && tryParse(() => lastSeen.parse(JSON.parse(Buffer.from(value).toString())))
    if (saved) this.#lastSeen = saved
  }

  async #refresh(signal: AbortSignal): Promise<number | undefined> {
    const { store, onChange } = this.#parts
    // A Kubo that does not answer is a separate problem.
    const seen = await this.#observe(signal).catch(() => undefined)
    signal.throwIfAborted()
    if (seen === undefined) return retryMs
    if (isDeepStrictEqual(seen, this.#lastSeen)) return undefined
    await store.write([{ type: 'put', key: key(row), value: Buffer.from(JSON.stringify(seen)) }], { sync: true })
    this.#lastSeen = seen
    onChange(seen)
    return undefined
  }

  async #observe(signal: AbortSignal): Promise<LastSeen> {
    const { inspect, connected, missed, reports } = this.#parts
    const { id, kind } = await inspect({ signal })
    const isAnyHiding = reports()
      .values()
      .some(({ kuboSwarm }) => kuboSwarm === 'unknown')
    if (kind === 'public' && !isAnyHiding) return { id, kind, partners: [], keyed: this.#keyed(), suspected: this.#suspected([]) }
    // The connections of a Kubo say nothing once it has lost its key, or got one.
    const isUnchanged = id === this.#lastSeen.id && (kind === 'public') === (this.kind === 'public')
    const before = isUnchanged ? this.#lastSeen : undefined
    // A Kubo that stops closes its connections first, so the earlier ones still count.
    const known = new Set([...(await connected({ signal }).catch(() => [])), ...(before?.partners ?? [])])
    for (const peer of missed()) known.delete(reports().get(peer)?.ipfsId ?? '')
    const partners = [...reports().values()].flatMap(({ ipfsId }) => (ipfsId !== null && known.has(ipfsId) ? ipfsId : []))
    // A private Kubo that runs offline for a while has not lost its key.
    return {
      id,
      kind: before?.kind === 'private' ? 'private' : kind,
      partners,
      keyed: this.#keyed(),
      suspected: this.#suspected(kind === 'public' ? partners : [])
    }
  }

  /** @param keyless the ids of Kubos that are proven to have no key */
  #suspected(keyless: readonly string[]): PeerId[] {
    const { members, reports, failedHandshakes, hasAddressFilters } = this.#parts
    const reported = reports()
    return members().filter(peer => {
      const wasSuspected = this.#lastSeen.suspected.includes(peer)
      const report = reported.get(peer)
      if (report === undefined) return wasSuspected
      if (report.kuboSwarm !== 'unknown' || keyless.includes(report.ipfsId ?? '')) return false
      const isFiltered = hasAddressFilters() || report.kuboSetup?.addressFilters !== undefined
      return wasSuspected || (!isFiltered && failedHandshakes().includes(peer))
    })
  }
}

function notInOneSwarm(): ClusterError {
  return refused(
    'the two Kubos are not connected, and the content may be of a private swarm: give both the same swarm.key, and see "flotilla health"'
  )
}
