/** Says who owns a request: the token under whose prefix its name is. */
import type { OfOwner, TokenScope } from '../../src/api/call-options.ts'
import { refused } from '../../src/errors.ts'
import { hasRequests, type PinRequest, requestId, requestsOf } from '../../src/pin-requests.ts'
import type { Cid, OwnedRequest, Pin } from '../../src/types.ts'
import type { OwnerView } from '../state/indexes/pin-match.ts'
import type { Tokens } from '../state/tables/tokens.ts'
import { type IsUnder, shareOf } from './request-edits.ts'

interface PrefixIndex {
  readonly of: Tokens['byName']
  /** The first name of a token for each prefix. */
  readonly names: ReadonlyMap<string, string>
  /** The highest limit among the tokens of each prefix. */
  readonly copiesMax: ReadonlyMap<string, number>
  /** Lengths of the prefixes, the longest first. */
  readonly lengths: readonly number[]
}

export class Owners {
  readonly #tokens: () => Pick<Tokens, 'byName'>
  #index: PrefixIndex | undefined

  constructor(tokens: () => Pick<Tokens, 'byName'>) {
    this.#tokens = tokens
  }

  /** The longest prefix of a token that `name` begins with. */
  prefixOf(name: string): string | undefined {
    const { names, lengths } = this.#current()
    return lengths.map(length => name.slice(0, length)).find(prefix => names.has(prefix))
  }

  /** All prefixes of tokens that `name` begins with. */
  prefixesOf(name: string): readonly string[] {
    const { names, lengths } = this.#current()
    return lengths.flatMap(length => (length <= name.length && names.has(name.slice(0, length)) ? [name.slice(0, length)] : []))
  }

  /** The prefix of the newest request of a pin, whose owner is the one that waits for it. */
  latestPrefixOf(pin: Pin): string | undefined {
    const { name } = hasRequests(pin) ? requestsOf(pin).reduce((one, other) => (other.created > one.created ? other : one)) : pin
    return this.prefixOf(name)
  }

  /** Whether a token with this name exists, and its prefix begins with `prefix`. */
  readonly isUnder: IsUnder = (token, prefix) => this.#tokens().byName.get(token)?.prefix.startsWith(prefix) ?? false

  /** The prefix of a token, for an operator who acts on its requests. No limits apply. @throws ClusterError `refused` */
  scopeOf(owner: string): TokenScope {
    const { prefix = '' } = this.#tokens().byName.get(owner) ?? {}
    if (prefix === '')
      throw refused(
        `there is no token ${owner.slice(0, 100)} with a prefix: "flotilla token ls" lists them. If it was removed, list its pins with --name-prefix`
      )
    return { name: owner, prefix, pinsMax: null, bytesMax: null }
  }

  /** The most copies that a token with this prefix may ask for. Infinite if one of them has no limit. */
  copiesMaxOf(prefix: string): number {
    return this.#current().copiesMax.get(prefix) ?? Number.POSITIVE_INFINITY
  }

  /** Gives a call that names an owner the scope of that owner's token. @throws ClusterError `refused` as {@link scopeOf} */
  scoped<Options extends OfOwner>(options: Options): Options {
    return options.owner === undefined ? options : { ...options, scope: this.scopeOf(options.owner) }
  }

  /** What a list is restricted to; `undefined` if it is of all owners. @throws ClusterError `refused` as {@link scopeOf} */
  viewOf({ owner, scope }: OfOwner, nowMs: number): OwnerView | undefined {
    if (owner !== undefined) return { prefix: this.scopeOf(owner).prefix }
    return scope && { prefix: scope.prefix, shareOf: pin => shareOf(pin, scope.prefix, nowMs, this.isUnder) }
  }

  /** Each owner once, in the order of their first requests. */
  ownersOf(pin: Pin): readonly string[] {
    const requests = requestsOf(pin).toSorted((one, other) => one.created - other.created)
    return [...new Set(requests.map(request => this.#ownerOf(request)))]
  }

  /** A token with a prefix does not get the names of other users. */
  described(cid: Cid, request: PinRequest, view: OfOwner = {}): OwnedRequest {
    const { name, meta: metadata, origins, replicationMin, replicationMax, expireAt = null, created: createdAt, user } = request
    const owner = this.#ownerOf(request)
    const createdBy = view.scope === undefined || view.owner !== undefined || this.isUnder(user, view.scope.prefix) ? user : ''
    return { cid, id: requestId(request), owner, name, metadata, origins, replicationMin, replicationMax, expireAt, createdAt, createdBy }
  }

  #ownerOf({ name, user }: PinRequest): string {
    const prefix = this.prefixOf(name)
    const isByOwner = prefix === undefined || this.#tokens().byName.get(user)?.prefix === prefix
    return isByOwner ? user : (this.#current().names.get(prefix) ?? '')
  }

  #current(): PrefixIndex {
    const { byName } = this.#tokens()
    if (this.#index?.of === byName) return this.#index
    const tokens = [...byName.values()].filter(({ prefix }) => prefix !== '').sort((one, other) => (one.name < other.name ? 1 : -1))
    const lengths = [...new Set(tokens.map(({ prefix }) => prefix.length))].sort((one, other) => other - one)
    const copiesMax = new Map<string, number>()
    for (const token of tokens)
      copiesMax.set(token.prefix, Math.max(copiesMax.get(token.prefix) ?? 0, token.copiesMax ?? Number.POSITIVE_INFINITY))
    this.#index = { of: byName, names: new Map(tokens.map(({ prefix, name }) => [prefix, name])), copiesMax, lengths }
    return this.#index
  }
}
