/** Recognizes the cluster's names in a call. It reads this peer's copy of the agreed state, and never waits. */
import type { ContentApi } from '../../../src/api/gateway.ts'
import { asPublished } from '../../../src/api/gateway-hosts.ts'
import { tryParse } from '../../../src/errors.ts'
import { resolvedPath, tryPath } from '../../../src/text/ipfs-path.ts'
import type { RequestHead } from '../http/head.ts'
import { readPair, splitTarget } from '../http/target.ts'

export type NameDirectory = Pick<ContentApi, 'ownName' | 'ownKey' | 'hasOwnKeys'>

export class OwnNameMatcher {
  readonly #directory: NameDirectory

  constructor(directory: NameDirectory) {
    this.#directory = directory
  }

  get hasKeys(): boolean {
    return this.#directory.hasOwnKeys()
  }

  /** @param key a label or an IPNS name */
  isKey(key: string): boolean {
    return this.#directory.ownKey(key) !== undefined
  }

  isLabel(label: string): boolean {
    return this.#directory.ownKey(label)?.label === label
  }

  /**
   * The path under `/ipfs/` that an argument leads to now, if it begins with a name of the cluster. Kubo would ask the network, and then keep
   * an old value for its TTL.
   * @param options.mayBeBare `/ipns/` may be missing
   */
  pathOf(argument: string, { mayBeBare = false } = {}): string | undefined {
    const path = mayBeBare || /ipns/i.test(argument) ? tryPath(argument, { bare: mayBeBare ? 'ipns' : 'ipfs' }) : undefined
    if (path?.namespace !== 'ipns') return undefined
    // A peer that is not ready leaves the name to Kubo.
    const current = tryParse(() => asPublished(this.#directory.ownName(path.root)))?.current
    return current && resolvedPath(path, current)
  }

  /** The request with {@link pathOf} in place of the arguments in its query. All other bytes stay. */
  withPaths(head: RequestHead): RequestHead {
    const { path, query } = splitTarget(head.target)
    const pairs = query.split('&').map(pair => {
      const read = readPair(pair)
      const own = read?.name === 'arg' ? this.pathOf(read.value) : undefined
      return own === undefined ? pair : `arg=${encodeURIComponent(own)}`
    })
    const changed = pairs.join('&')
    return changed === query ? head : { ...head, target: `${path}?${changed}` }
  }
}
