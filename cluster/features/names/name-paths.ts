/** Resolves paths that begin with a name of this cluster. */
import { asPublished, type OwnName, resolutionOf } from '../../../src/api/gateway-hosts.ts'
import { resolvedPath, tryPath } from '../../../src/text/ipfs-path.ts'
import type { Kubo } from '../../kubo/kubo.ts'
import type { KuboNames } from '../../kubo/kubo-names.ts'

interface NamedParts {
  readonly kubo: Pick<Kubo, 'resolve'> & { readonly names: Pick<KuboNames, 'resolve'> }
  readonly ownName: (name: string) => OwnName | undefined
  readonly hasNames: () => boolean
}

/** Resolves the cluster's names from the agreed state, also behind a DNSLink. Kubo would know only an older record, or none. */
export function withOwnNames(parts: NamedParts): Pick<Kubo, 'resolve'> {
  const { kubo, hasNames } = parts
  const ownName = (name: string): OwnName | undefined => asPublished(parts.ownName(name))
  return {
    async resolve(path, { signal } = {}) {
      const parsed = tryPath(path)
      if (parsed?.namespace !== 'ipns' || !hasNames()) return kubo.resolve(path, { signal })
      const { root: name } = parsed
      const own = ownName(name)
      const target = own ? resolutionOf(own) : name.includes('.') ? await kubo.names.resolve(name, { ownName, signal }) : undefined
      // Where the name leads nowhere, Kubo says why.
      return kubo.resolve(target?.kind === 'found' ? resolvedPath(parsed, target) : path, { signal })
    }
  }
}
