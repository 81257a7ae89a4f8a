/**
 * Keeps content in its private swarm. It may pass from one Kubo to another only if the two are connected, which proves that they have the
 * same `swarm.key` or none, or if its source is shown to have no key. Unless the reports show a public cluster, the running Kubos are
 * asked each time, because one can come back without its key, and under the same id, between two reports.
 */
import { isDeepStrictEqual } from 'node:util'
import { z } from 'zod'
import { ClusterError, messageOf, refused, tryParse } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Wakeup, type Worker } from '../../src/runtime/worker.ts'
import type { PeerId } from '../../src/types.ts'
import type { Report } from '../health/report.ts'
import { isKeyless, type SwarmKind, swarmKind } from '../kubo/swarm-kind.ts'
import { empty, endpoint } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import { key } from '../state/keys.ts'
import type { Store } from '../state/store.ts'

export type SwarmReport = Pick<Report, 'name' | 'ipfsId' | 'ipfsAddresses' | 'kuboSetup' | 'kuboSwarm'>

export interface SwarmGuardParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  /** Asks this peer's Kubo. */
  readonly inspect: (options: Abortable) => Promise<KuboSwarm>
  /** Asks this peer's Kubo for the ids of the nodes to which it is connected. */
  readonly connected: (options: Abortable) => Promise<ReadonlySet<string>>
  /** Members whose Kubos answer, but have had no connection to this one for a while. */
  readonly missed: () => readonly PeerId[]
  readonly hasAddressFilters: () => boolean
  /** The last reports of the other members. */
  readonly reports: () => ReadonlyMap<PeerId, SwarmReport>
  readonly store: Pick<Store, 'get' | 'write'>
  readonly onChange: (seen: LastSeen) => void
}

const kuboSwarm = z.object({ id: z.string().nullable(), kind: swarmKind })
export type KuboSwarm = z.infer<typeof kuboSwarm>
/** `partners`: the ids of the members' Kubos to which this one has been connected. A public Kubo needs none. */
const lastSeen = kuboSwarm.extend({ partners: z.array(z.string()) })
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
  #lastSeen: LastSeen = { id: null, kind: 'unknown', partners: [] }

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

  /** Whether this peer's Kubo was last seen without a key, while that of another member has one. */
  get isOutside(): boolean {
    return this.kind === 'public' && this.#privateMember() !== undefined
  }

  /** Whether only some Kubos have a key, and this peer's is among the fewer. In a tie, those without one are. */
  get isInMinority(): boolean {
    const kinds = [
      this.kind,
      ...this.#parts
        .reports()
        .values()
        .map(({ kuboSwarm }) => kuboSwarm)
    ]
    const countOf = (kind: SwarmKind) => kinds.filter(other => other === kind).length
    return this.kind === (countOf('private') >= countOf('public') ? 'public' : 'private')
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

  /** Call it before blocks go from this peer's Kubo into that of `peer`. */
  async requireTarget(peer: PeerId, options: Abortable): Promise<void> {
    if (this.#areReportedPublic(peer)) return
    if (await this.#isConnected(peer, options)) return
    if ((await this.#parts.inspect(options)).kind !== 'public') throw notInOneSwarm()
  }

  /** COMPAT(0.4.0): such a peer does not check its sources, and does not say whether it reads for its Kubo or for a client. */
  async requireReader(peer: PeerId, options: Abortable): Promise<void> {
    if (this.#parts.reports().get(peer)?.kuboSwarm === undefined) await this.requireTarget(peer, options)
  }

  /** Call it before the Kubo of `peer` gets an upload in place of this peer's, which is down. */
  async requireSubstitute(peer: PeerId, options: Abortable): Promise<void> {
    const { kind, partners } = this.#lastSeen
    if (kind === 'public') return
    const other = await this.#inspectAt(peer, options)
    const hasLostKey = kind === 'private' && other.kind === 'public'
    if (hasLostKey || other.id === null || !partners.includes(other.id)) throw notInOneSwarm()
  }

  /** Call it before this peer's Kubo gets blocks that may be from any member, as those of a backup are. */
  async requireInside(options: Abortable): Promise<void> {
    const member = this.#privateMember()
    if (member === undefined || (await this.#parts.inspect(options)).kind !== 'public') return
    throw refused(`its Kubo lacks the swarm.key that the Kubo of ${member.name} has: copy that file into its repository, and restart it`)
  }

  /** This spares a public cluster the list of Kubo's connections, which has hundreds of entries, at each transfer. */
  #areReportedPublic(peer: PeerId): boolean {
    return this.kind === 'public' && this.#parts.reports().get(peer)?.kuboSwarm === 'public' && !this.isOutside
  }

  #privateMember(): SwarmReport | undefined {
    return [...this.#parts.reports().values()].find(({ kuboSwarm }) => kuboSwarm === 'private')
  }

  async #isConnected(peer: PeerId, { signal }: Abortable): Promise<boolean> {
    const { reports, connected } = this.#parts
    // A public source needs no connection, so a Kubo that does not list them is no obstacle.
    const ids = await connected({ signal }).catch(() => new Set<string>())
    return ids.has(reports().get(peer)?.ipfsId ?? '')
  }

  async #inspectAt(peer: PeerId, { signal }: Abortable): Promise<KuboSwarm> {
    const { rpc, reports } = this.#parts
    const report = reports().get(peer)
    if (report !== undefined && report.kuboSwarm === undefined) return { id: report.ipfsId, kind: this.#kindAtOlder(report) }
    const fallback = (error: unknown): never => {
      throw error instanceof ClusterError ? error : new ClusterError({ code: 'timeout' }, messageOf(error), { cause: error })
    }
    return inspectKubo.callOr(rpc, peer, null, { signal, fallback })
  }

  /**
   * COMPAT(0.4.0): such a peer cannot be asked. Kubos that address filters keep apart announce nothing, and must get their copies during an
   * upgrade. So they count as public as long as no upgraded peer has found a key.
   */
  #kindAtOlder({ ipfsAddresses, kuboSetup }: SwarmReport): SwarmKind {
    if (ipfsAddresses.some(isKeyless)) return 'public'
    const isFiltered = kuboSetup?.addressFilters !== undefined || this.#parts.hasAddressFilters()
    return isFiltered && this.kind === 'public' && !this.isOutside ? 'public' : 'unknown'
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
    if (kind === 'public') return { id, kind, partners: [] }
    const before = id === this.#lastSeen.id ? this.#lastSeen : undefined
    // A Kubo that stops closes its connections first, so the earlier ones still count.
    const known = new Set([...(await connected({ signal }).catch(() => [])), ...(before?.partners ?? [])])
    for (const peer of missed()) known.delete(reports().get(peer)?.ipfsId ?? '')
    const partners = [...reports().values()].flatMap(({ ipfsId }) => (ipfsId !== null && known.has(ipfsId) ? ipfsId : []))
    // A private Kubo that runs offline for a while has not lost its key.
    return { id, kind: before?.kind === 'private' ? 'private' : kind, partners }
  }
}

function notInOneSwarm(): ClusterError {
  return refused(
    'the two Kubos are not connected, and the content may be of a private swarm: give both the same swarm.key, and see "flotilla health"'
  )
}
