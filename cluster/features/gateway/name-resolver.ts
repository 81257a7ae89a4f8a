/** Resolves IPNS names and DNSLink domains for the gateway. Anybody can make up names, so the cache and the lookups are bounded. */
import { z } from 'zod'
import { type OwnName, type Resolution, resolutionOf } from '../../../src/api/gateway-hosts.ts'
import { messageOf } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, AbortScope, unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import type { PeerId } from '../../../src/types.ts'
import type { KuboNames } from '../../kubo/kubo-names.ts'
import { binaryCid, endpoint } from '../../net/endpoint.ts'
import type { Rpc } from '../../net/rpc.ts'

export interface NameResolverParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly kubo: Pick<KuboNames, 'resolve'>
  /** See `ContentApi.ownName`. */
  readonly ownName: (name: string) => OwnName | undefined
  /** The other members that are alive. */
  readonly others: () => readonly PeerId[]
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep'>
  readonly log: Log
  /** Aborts when the peer stops. */
  readonly signal: AbortSignal
}

interface Entry {
  readonly resolution: Resolution
  readonly expiresMs: number
}

/**
 * Kubo does not reveal the TTL of a record, but it and the DNS resolver keep each one for that time. So a result is kept here only long
 * enough for the files of one page to share a lookup.
 */
const keptMs = { found: 1_000, broken: 1_000, unknown: 5_000, absent: 30_000 } as const
const namesMax = 4_096
/** Concurrent lookups of names that have led to content before, and as many of other names. */
const lookupsMax = 32
const lookupMs = 30_000
/** Other members are asked too if the own Kubo takes longer, because it may be frozen. */
const ownKuboMs = 3_000
const othersMax = 3
const unknown = { kind: 'unknown' } as const

const resolve = endpoint('content/resolve', {
  request: z.string().max(1_024),
  response: z.union([
    z.object({ kind: z.literal('found'), root: binaryCid, path: z.array(z.string()) }),
    z.object({ kind: z.enum(['absent', 'broken', 'unknown']) })
  ]),
  timeoutMs: lookupMs / othersMax
})

export class NameResolver {
  readonly #parts: NameResolverParts
  /** Names that have led to content. Made-up names neither evict them, nor take their lookups. */
  readonly #sites = new Pool()
  readonly #others = new Pool()

  constructor(parts: NameResolverParts) {
    this.#parts = parts
    resolve.serve(parts.rpc, async (name, { signal }) => {
      const resolution = await parts.kubo.resolve(name, { ownName: parts.ownName, signal })
      return resolution.kind === 'found' ? { kind: resolution.kind, root: resolution.root, path: resolution.path } : resolution
    })
  }

  /** See `ContentApi.resolveName`. */
  async resolve(
    name: string,
    { allowsOldMiss = false, signal }: { readonly allowsOldMiss?: boolean } & Abortable = {}
  ): Promise<Resolution> {
    const own = this.#parts.ownName(name)
    if (own !== undefined) return resolutionOf(own)
    const pool = this.#sites.entries.get(name) === undefined ? this.#others : this.#sites
    const entry = pool.entries.get(name)
    if (entry !== undefined && this.#parts.clock.monotonicMs() < entry.expiresMs) return entry.resolution
    const lookup = pool.lookups.get(name) ?? this.#start(name, pool)
    if (entry !== undefined && allowsOldMiss && pool === this.#others) return entry.resolution
    return lookup === undefined ? unknown : unlessAborted(lookup, signal)
  }

  /** @returns `undefined` if the pool is full. The promise never rejects */
  #start(name: string, pool: Pool): Promise<Resolution> | undefined {
    if (pool.lookups.size >= lookupsMax) return undefined
    const lookup = this.#lookUp(name).then(resolution => {
      pool.lookups.delete(name)
      const [home, other] =
        resolution.kind === 'found' || (pool === this.#sites && resolution.kind !== 'absent')
          ? [this.#sites, this.#others]
          : [this.#others, this.#sites]
      home.entries.set(name, { resolution, expiresMs: this.#parts.clock.monotonicMs() + keptMs[resolution.kind] })
      other.entries.delete(name)
      return resolution
    })
    pool.lookups.set(name, lookup)
    return lookup
  }

  async #lookUp(name: string): Promise<Resolution> {
    const { kubo, ownName, clock, log } = this.#parts
    using limit = new AbortScope([this.#parts.signal], { ms: lookupMs })
    const { signal } = limit
    const hasFailed = Promise.withResolvers<void>()
    const own = kubo.resolve(name, { ownName, signal }).catch(error => {
      if (!signal.aborted) log.debug({ name, reason: messageOf(error) }, 'kubo does not resolve a name')
      hasFailed.resolve()
      return undefined
    })
    const theirs = Promise.race([hasFailed.promise, clock.sleep(ownKuboMs, { signal })])
      .then(() => this.#askOthers(name, signal))
      .catch(() => unknown)
    // Another Kubo may know less about a name, so its failure does not end the lookup of the own one.
    const first = await Promise.race([own, theirs.then(result => (result.kind === 'found' || result.kind === 'absent' ? result : own))])
    const resolution = first ?? (await theirs)
    limit.abort(lookupOver)
    return resolution
  }

  async #askOthers(name: string, signal: AbortSignal): Promise<Resolution> {
    const { rpc, others } = this.#parts
    for (const peer of others().slice(0, othersMax)) {
      const resolution = await resolve.callOr(rpc, peer, name, { signal, fallback: () => undefined })
      if (resolution !== undefined) return resolution
    }
    return unknown
  }
}

/** This abort reason is created only once, because every lookup needs it. */
const lookupOver = new Error('the lookup is over')

class Pool {
  readonly entries = new Recent<string, Entry>(namesMax)
  readonly lookups = new Map<string, Promise<Resolution>>()
}
