/** Finds out whether nodes outside the cluster can fetch a pin. A Kubo always finds itself, so only the lookup of another one is evidence. */
import { z } from 'zod'
import { settingOf } from '../../src/kubo/recommended-settings.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import type { Cid, HolderReach, PeerId, PinPlacement } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { binaryCid, type Decoded, endpoint, tuple } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Unavailability } from '../reports/availability.ts'

interface Member {
  readonly id: PeerId
  readonly ipfsId: string | null
  readonly isAlive: boolean
  readonly unavailable?: Unavailability | undefined
}

export interface NetworkCheckParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly kubo: Pick<Kubo, 'providing' | 'findProviders' | 'localBlocks' | 'config'>
  readonly members: () => readonly Member[]
  readonly hasSwarmKey: () => boolean
}

const kuboView = z.object({
  hasRoot: z.boolean(),
  /** It has a swarm key, no routing, or announces nothing. */
  isPrivate: z.boolean(),
  /** `null` if Kubo does not say. */
  reachesDht: z.boolean().nullable(),
  isDialable: z.boolean().nullable(),
  /** `isComplete`: servers have answered, and the lookup was not cut short. */
  lookup: z.object({ providers: z.array(z.string()), isComplete: z.boolean() }).nullable()
})
type KuboView = Decoded<typeof kuboView>

const lookupMs = 20_000
const viewOfKubo = endpoint('health/network', {
  request: tuple({ cid: binaryCid, looksUp: z.boolean() }),
  response: kuboView,
  timeoutMs: lookupMs + 5_000
})
/** The members that look up one CID, and the lookups that each runs at a time. Any reader may ask for them. */
const witnessesMax = 3
const lookupsMax = 4

export class NetworkCheck {
  readonly #parts: NetworkCheckParts
  #lookups = 0

  constructor(parts: NetworkCheckParts) {
    this.#parts = parts
  }

  start(): void {
    viewOfKubo.serve(this.#parts.rpc, ({ cid, looksUp }, { signal }) => this.#view(cid, looksUp, { signal }))
  }

  /** Adds `reach` to each holder of a pin. */
  async annotate(placement: PinPlacement, { signal }: Abortable): Promise<PinPlacement> {
    const { rpc, members } = this.#parts
    const { cid, peers } = placement
    const running = members().filter(({ isAlive }) => isAlive)
    const witnesses = running.filter(({ unavailable }) => !unavailable?.isSick).slice(0, witnessesMax)
    const asked = running.filter(member => witnesses.includes(member) || peers.some(({ peer, isChosen }) => isChosen && peer === member.id))
    const ask = async (member: Member) => {
      const request = { cid, looksUp: witnesses.includes(member) }
      return { ...member, view: await viewOfKubo.callOr(rpc, member.id, request, { signal, fallback: () => undefined }) }
    }
    const answers = await Promise.all(asked.map(ask))
    const reachAt = (peer: PeerId): HolderReach => {
      const { ipfsId = null, view } = answers.find(({ id }) => id === peer) ?? {}
      const lookups = answers.flatMap(other => (ipfsId !== null && other.ipfsId !== ipfsId && other.view?.lookup) || [])
      const isFound = lookups.some(({ providers }) => providers.includes(ipfsId ?? ''))
      const isAnnounced = isFound || (lookups.some(({ isComplete }) => isComplete) ? false : null)
      return { isAnnounced, isDialable: view?.isDialable ?? null, advice: adviceFor(view, isAnnounced) }
    }
    return { ...placement, peers: peers.map(peer => (peer.isChosen ? { ...peer, reach: reachAt(peer.peer) } : peer)) }
  }

  async #view(cid: Cid, looksUp: boolean, { signal }: Abortable): Promise<KuboView> {
    const { kubo, hasSwarmKey } = this.#parts
    using limit = new AbortScope([signal], { ms: lookupMs })
    const [hasRoot, config, stats, reachability] = await Promise.all([
      kubo.localBlocks.has(cid, limit),
      kubo.config(limit),
      kubo.providing.stats(limit).catch(() => null),
      kubo.providing.reachability(limit).catch(() => null)
    ])
    const isPrivate = hasSwarmKey() || (config !== null && announcesNothing(config))
    const reachesDht = stats?.kind === 'sweep' ? stats.dht === 'online' : null
    // A lookup would tell strangers a private CID, and one in the DHT of a local network says nothing about them.
    const lookup = looksUp && !isPrivate && reachesDht !== false ? await this.#lookUp(cid, limit) : null
    return { hasRoot, isPrivate, reachesDht, isDialable: reachability?.isDialable ?? null, lookup }
  }

  async #lookUp(cid: Cid, options: Abortable): Promise<KuboView['lookup']> {
    if (this.#lookups >= lookupsMax) return null
    this.#lookups++
    const providers = new Set<string>()
    const isComplete = await this.#parts.kubo.findProviders(cid, providers, options).catch(() => false)
    this.#lookups--
    return { providers: [...providers], isComplete }
  }
}

function announcesNothing(config: object): boolean {
  return settingOf(config, 'Routing.Type') === 'none' || settingOf(config, 'Provide.Enabled') === false
}

function adviceFor(view: KuboView | undefined, isAnnounced: boolean | null): string {
  if (view === undefined) return 'It or its Kubo does not answer.'
  if (view.isPrivate) return 'Its Kubo is set up not to be found, which is right for a private cluster.'
  if (!view.hasRoot) return 'It does not have the content yet.'
  if (view.reachesDht === false)
    return 'Its Kubo does not reach the DHT. Unless the cluster is private, check its outgoing connections and its Bootstrap list.'
  const sentences = [
    isAnnounced === false && 'Run "ipfs provide once" with this CID on its Kubo. "ipfs provide stat" shows whether that is behind.',
    isAnnounced === null && 'No other member has completed a lookup. Try "ipfs routing findprovs" on a node outside the cluster.',
    view.isDialable === false && 'Open or forward its swarm port (4001, TCP and UDP). Until then, readers depend on relays.',
    view.isDialable === null && 'Its Kubo does not know yet whether it can be dialled.'
  ]
  return sentences.filter(Boolean).join(' ')
}
