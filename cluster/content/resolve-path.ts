/** Finds the CID to which a path leads. */
import { type OwnName, resolutionOf } from '../../src/api/gateway-hosts.ts'
import { isFault, refused } from '../../src/errors.ts'
import { type Abortable, Limit } from '../../src/runtime/lifetime.ts'
import type { Cid, IpfsPath } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { Names } from '../kubo/kubo-names.ts'

/** Kubo searches the network for a missing folder without end, and abuse reports have many dead links. */
const timeoutMs = 20_000

interface NamedParts {
  readonly kubo: Pick<Kubo, 'resolve'> & { readonly names: Pick<Names, 'resolve'> }
  readonly ownName: (name: string) => OwnName | undefined
  readonly hasNames: () => boolean
}

/** Resolves the cluster's names from the agreed state, also behind a DNSLink. Kubo would know only an older record, or none. */
export function withOwnNames({ kubo, ownName, hasNames }: NamedParts): Pick<Kubo, 'resolve'> {
  return {
    async resolve(path, { signal } = {}) {
      const [, name, rest] = /^\/ipns\/([^/]+)(.*)$/s.exec(path) ?? []
      if (name === undefined || !hasNames()) return kubo.resolve(path, { signal })
      const own = ownName(name)
      const target = own ? resolutionOf(own) : name.includes('.') ? await kubo.names.resolve(name, { ownName, signal }) : undefined
      // Where the name leads nowhere, Kubo says why.
      const direct = target?.kind === 'found' ? ['/ipfs', target.root, ...target.path].join('/') + rest : path
      return kubo.resolve(direct as IpfsPath, { signal }) // it begins with /ipfs/, or is the given path
    }
  }
}

/** @throws ClusterError `refused` if the path leads nowhere; `kubo_unreachable` */
export async function resolvePath(kubo: Pick<Kubo, 'resolve'>, path: IpfsPath, { signal }: Abortable = {}): Promise<Cid> {
  using limit = new Limit([signal], { ms: timeoutMs })
  try {
    return await kubo.resolve(path, { signal: limit.signal })
  } catch (error) {
    signal?.throwIfAborted()
    if (limit.signal.aborted)
      throw refused(`${path} was not found within ${timeoutMs / 1_000} s: no reachable node has the folders on the way, so name a CID`)
    throw isFault(error, 'kubo_error') ? refused(`${path} leads to no content: ${error.message}`) : error
  }
}
