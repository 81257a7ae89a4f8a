/**
 * Chooses the members that answer a read at the IPFS proxy, so that this peer's Kubo stores no copy. While there is ample room, that Kubo
 * still caches what would be slow to relay: the pins of distant holders, and CIDs that only a lookup at all members would find.
 * Until it is nearly full, it also fetches what a holder would serve worse: with unhashed bytes, or in an answer that cannot be continued.
 * While it does not hash its own copies, a holder that does is preferred.
 */
import type { ContentApi } from '../../src/api/gateway.ts'
import type { HolderSearch } from '../../src/api/proxy-failover.ts'
import { type Abortable, AbortScope, unlessAborted } from '../../src/runtime/lifetime.ts'
import { versionsOf } from '../../src/text/codec.ts'
import { rootCidOf } from '../../src/text/ipfs-path.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { ReadPermits } from '../admission/read-permits.ts'
import type { Denylist } from '../kubo/denylist.ts'
import type { Distances } from '../net/distances.ts'
import type { Pinset } from '../state/pinset.ts'

export interface ReadHoldersParts extends Pick<ContentApi, 'self' | 'locate' | 'isDenied'> {
  readonly pinset: Pick<Pinset, 'get'>
  readonly reads: Pick<ReadPermits, 'hasReached'>
  readonly denylist: Pick<Denylist, 'allows'>
  /** Whether a member's Kubo is known to hash each block that it reads. */
  readonly hashesOnRead: (member: PeerId) => boolean
  readonly distances: Pick<Distances, 'isDistant'>
}

interface ReadHoldersSettings {
  /** The setting `flotilla.read_from_holders`. Without it, holders answer only once this member is `short` of space. */
  readonly readsFromHolders: boolean
}

/** After this time, this peer's Kubo answers. */
const chooseMs = 2_000
const pathsMax = 16

export class ReadHolders {
  readonly #parts: ReadHoldersParts
  readonly #settings: ReadHoldersSettings

  constructor(parts: ReadHoldersParts, settings: ReadHoldersSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  /** See `FailoverApi.holdersForRead`. */
  async of(paths: readonly string[], { canBeContinued = true, signal }: HolderSearch): Promise<readonly PeerId[]> {
    if (paths.length > pathsMax) return []
    using limit = new AbortScope([signal], { ms: chooseMs })
    return await unlessAborted(this.#choose(paths, { canBeContinued, signal: limit.signal }), limit.signal).catch(() => [])
  }

  async #choose(paths: readonly string[], { canBeContinued, signal }: HolderSearch): Promise<readonly PeerId[]> {
    const { self, reads, denylist, hashesOnRead, distances } = this.#parts
    if (!this.#settings.readsFromHolders && !(await reads.hasReached('short'))) return []
    const mayCache = !(await reads.hasReached('crowded'))
    const hasRoom = mayCache || !(await reads.hasReached('nearly full'))
    if (hasRoom && !canBeContinued) return []
    const [first = [], ...others] = await Promise.all(paths.map(path => this.#completeHolders(path, { mayCache, signal })))
    const complete = first.filter(peer => others.every(ofPath => ofPath.includes(peer)))
    // Bitswap hashes each block, and nothing hashes the answer of a holder.
    const hashing = complete.filter(hashesOnRead)
    const holders = hasRoom || complete.includes(self) ? hashing : complete
    const near = holders.filter(peer => !distances.isDistant(peer))
    if (holders.length === 0 || holders.includes(self) || (mayCache && near.length === 0)) return []
    // Only this Kubo knows its denylist, and it refuses a path in its own words.
    const areAllowed = await Promise.all(paths.map(path => denylist.allows(path, { signal })))
    if (areAllowed.includes(false)) return []
    return [...new Set([...near.filter(hashesOnRead), ...hashing, ...near, ...holders])]
  }

  async #completeHolders(path: string, { mayCache, signal }: { readonly mayCache: boolean } & Abortable): Promise<readonly PeerId[]> {
    const { locate, isDenied } = this.#parts
    const root = rootCidOf(path)
    if (root === undefined || isDenied(root) || (mayCache && !(await this.#isPin(root)))) return []
    const location = await locate(root, { isPinnedOnly: false, signal })
    return location.kind === 'found' ? location.holders.flatMap(({ peer, isComplete }) => (isComplete ? peer : [])) : []
  }

  async #isPin(root: Cid): Promise<boolean> {
    for (const cid of versionsOf(root)) if ((await this.#parts.pinset.get(cid)) !== undefined) return true
    return false
  }
}
