/** Decides whether a root is served, and by whom. No Kubo has been asked for content before, so a refused request fetches nothing. */
import type { ContentApi } from '../../src/api/gateway.ts'
import type { Resolution } from '../../src/api/gateway-hosts.ts'
import { emptyCid } from '../../src/kubo/gateway.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import { Refusal } from './refusal.ts'
import type { Name } from './roots.ts'
import { gone } from './takedown.ts'
import type { Target } from './target.ts'

/** The content to which the root of a request leads. */
export interface Site {
  readonly cid: Cid
  /** A name may lead to a path below a CID. */
  readonly base: readonly string[]
  /** In the order in which to ask them. Without any, this peer's Kubo fetches. */
  readonly holders: readonly PeerId[]
  /** Whether a pin covers the CID and all that it links to. */
  readonly isPinned: boolean
}

type Content = Pick<ContentApi, 'resolveName' | 'locate' | 'isDenied' | 'wasTakenDown' | 'hasDenyRules'>
type Wanted = Pick<Target, 'root' | 'resolution' | 'path' | 'format'>

interface SiteOptions extends Abortable {
  /** The client wants nothing that would have to be fetched. */
  readonly isOnlyIfCached?: boolean
  /** As with `pinned_only`. */
  readonly mustBePinned?: boolean
}

export class Sites {
  readonly #content: Content
  readonly #isPinnedOnly: boolean

  constructor(content: Content, { pinnedOnly }: { readonly pinnedOnly: boolean }) {
    this.#content = content
    this.#isPinnedOnly = pinnedOnly
  }

  /** @throws Refusal */
  async of(target: Wanted, { isOnlyIfCached = false, mustBePinned = false, signal }: SiteOptions): Promise<Site> {
    const { root } = target
    const { root: cid, path: base } = root.kind === 'cid' ? { root: root.cid, path: [] } : await this.resolve(root, target, { signal })
    if (this.#content.isDenied(cid)) throw gone()
    // Clients request it to check a gateway. Any other inline CID could carry a page that nobody has pinned.
    if (cid === emptyCid) return { cid, base, holders: [], isPinned: false }
    const isPinnedOnly = this.#isPinnedOnly || mustBePinned
    const location = await this.#content.locate(cid, { isPinnedOnly, signal })
    const isOneBlock = target.format === 'raw' && base.length === 0 && target.path.segments.length === 0
    const isCovered = location.kind === 'found' && (location.extent === 'dag' || isOneBlock)
    // Kubo would search the network for the denied block, also on the way to it.
    if (!isCovered && (await this.#content.wasTakenDown(cid))) throw gone()
    // Without `pinned_only`, a Kubo that has the first block is the most likely one to have the rest, and may fetch what it lacks.
    const isBlockEnough = !isPinnedOnly || isOneBlock || target.format === 'ipns-record'
    if (location.kind === 'found' && (location.extent === 'dag' || isBlockEnough))
      return { cid, base, holders: location.holders.map(({ peer }) => peer), isPinned: location.extent === 'dag' }
    // Kubo may search the network in spite of this header, so it is not asked.
    if (isOnlyIfCached && location.kind === 'absent') throw new Refusal(412, `the cluster does not have ${cid}`)
    if (!isPinnedOnly) return { cid, base, holders: [], isPinned: false }
    if (location.kind === 'unknown') throw new Refusal(503, `it is not known yet whether ${cid} is pinned: ${location.reason}`)
    if (location.kind === 'absent') throw new Refusal(403, `this gateway shows only what the cluster has pinned, and ${cid} is not pinned`)
    const message = `of ${cid} only the block is pinned, not what it links to: ask for /ipfs/${cid}?format=raw`
    throw new Refusal(isOnlyIfCached ? 412 : 403, message)
  }

  /**
   * Who has the content of an IPNS name whose record is asked for. A record is no content, so the name is resolved only if that can refuse it.
   * @throws Refusal
   */
  async holdersOfRecord(root: Name, { signal }: Abortable): Promise<readonly PeerId[]> {
    if (!this.#isPinnedOnly && !this.#content.hasDenyRules()) return []
    const wanted = { root, path: { segments: [], hasTrailingSlash: false }, format: 'ipns-record' } as const
    return (await this.of(wanted, { signal })).holders
  }

  /** @throws Refusal */
  async resolve({ name }: Name, target: Pick<Wanted, 'resolution'>, options: Abortable): Promise<Resolution & { readonly kind: 'found' }> {
    const resolution = target.resolution ?? (await this.#content.resolveName(name, options))
    switch (resolution.kind) {
      case 'found':
        return resolution
      case 'absent':
        throw new Refusal(404, `${name} is no name of this cluster, and has no DNSLink: that needs a TXT record at _dnslink.${name}`)
      case 'broken':
        throw new Refusal(502, `failed to resolve /ipns/${name}: no valid record was found`)
      case 'unknown':
        if (resolution.isAmbiguous) throw new Refusal(502, `_dnslink.${name} has more than one dnslink= record: remove all but one`)
        throw new Refusal(503, `/ipns/${name} cannot be resolved at the moment: ask again shortly`)
    }
  }
}
