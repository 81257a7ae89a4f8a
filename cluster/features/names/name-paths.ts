/** Resolves paths that begin with a name of this cluster. */
import { asPublished, type OwnName, resolutionOf } from '../../../src/api/gateway-hosts.ts'
import type { IpfsPath } from '../../../src/types.ts'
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
