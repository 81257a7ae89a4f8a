/**
 * Finds tokens whose prefixes overlap, and says what that means. A token sees every name that begins with its prefix, so `ann` reaches the
 * pins of `anna`. A new token may overlap only at a separator, as `shop/` and `shop/ann/` of a reseller do.
 */
import type { ListedToken } from '../../../src/api/customers.ts'
import type { AgreedToken } from '../../state/tables/tokens.ts'

type Named = Pick<AgreedToken, 'name' | 'prefix'>

/** Other tokens that are named for each token and kind of overlap. */
const namedMax = 5

export class PrefixOverlaps {
  readonly #byPrefix: ReadonlyMap<string, readonly Named[]>
  /** For each prefix, the first token of each shorter prefix that it begins with, and the reverse. */
  readonly #outer = new Map<string, Named[]>()
  readonly #inner = new Map<string, Named[]>()

  constructor(tokens: Iterable<Named>) {
    const sorted = [...tokens].filter(({ prefix }) => prefix !== '').sort((one, other) => (one.name < other.name ? -1 : 1))
    this.#byPrefix = Map.groupBy(sorted, ({ prefix }) => prefix)
    // In sorted order, a prefix is directly followed by all that begin with it.
    const open: Named[] = []
    for (const token of [...this.#byPrefix.keys()].sort().flatMap(prefix => this.#byPrefix.get(prefix)?.[0] ?? [])) {
      while (!token.prefix.startsWith(open.at(-1)?.prefix ?? '')) open.pop()
      this.#outer.set(token.prefix, [...open])
      this.#inner.set(token.prefix, [])
      for (const { prefix } of open) this.#inner.get(prefix)?.push(token)
      open.push(token)
    }
  }

  /** The other tokens of the same customer. */
  equalTo({ name, prefix }: Named): readonly Named[] {
    return this.#byPrefix.get(prefix)?.filter(other => other.name !== name) ?? []
  }

  /** Both tokens of a pair get the same sentence, so that a list can show it once. */
  remarksOn(token: Named): Pick<ListedToken, 'warnings' | 'notes'> {
    const [outer = [], inner = []] = [this.#outer.get(token.prefix), this.#inner.get(token.prefix)]
    const more = inner.length - namedMax
    const warnings = [
      ...outer.slice(0, namedMax).map(other => overlapWarning(other, token)),
      ...inner.slice(0, namedMax).map(other => overlapWarning(token, other)),
      ...(more > 0 ? [`The token ${token.name} also sees the pins under ${more} more ${more === 1 ? 'prefix' : 'prefixes'}.`] : [])
    ]
    const equal = this.#byPrefix.get(token.prefix) ?? []
    return { ...(warnings.length > 0 && { warnings }), ...(equal.length > 1 && { notes: [sameCustomerNote(equal, token.prefix)] }) }
  }
}

/** Why `token` may not be added to `others`: two prefixes would overlap in the middle of a word, which nobody intends. */
export function objectionToPrefix(token: Named, others: readonly Named[]): string | undefined {
  // A further token of a customer exposes nothing new.
  if (others.some(({ prefix }) => prefix === token.prefix)) return undefined
  for (const other of others) {
    const [outer, inner] = other.prefix.length < token.prefix.length ? [other, token] : [token, other]
    if (!inner.prefix.startsWith(outer.prefix) || !/[\p{L}\p{N}]$/u.test(outer.prefix) || inner.prefix[outer.prefix.length] === '/')
      continue
    const advice = outer === token ? `use "${token.prefix}/"` : `use one that does not begin with "${outer.prefix}"`
    return `the prefix "${inner.prefix}" of ${inner.name} begins with the prefix "${outer.prefix}" of ${outer.name}, which could then see and remove its pins: ${advice}`
  }
  return undefined
}

export function existingPinsWarning({ name, prefix }: Named, pins: number): string {
  const [what, them] =
    pins === 1 ? ['1 existing pin has a name that begins', 'it'] : [`${pins} existing pins have names that begin`, 'them']
  return `${what} with "${prefix}". The token ${name} now owns ${them}, and its limits count ${them}.`
}

export function existingNamesWarning({ name, prefix }: Named, labels: readonly string[]): string {
  const more = labels.length > namedMax ? ` and ${labels.length - namedMax} more` : ''
  return (
    `The prefix "${prefix}" covers existing names: ${labels.toSorted().slice(0, namedMax).join(', ')}${more}. ` +
    `If the token ${name} may pin, it can deploy to them, and export or delete the keys that are under no longer prefix.`
  )
}

function overlapWarning(outer: Named, inner: Named): string {
  return (
    `The prefix "${inner.prefix}" of ${inner.name} begins with the prefix "${outer.prefix}" of ${outer.name}. ` +
    `So ${outer.name} sees the pins of ${inner.name}, can remove them if it may pin, and has them counted for its limits.`
  )
}

function sameCustomerNote(tokens: readonly Named[], prefix: string): string {
  const names = tokens.slice(0, namedMax).map(({ name }) => name)
  const last = tokens.length > namedMax ? `${tokens.length - namedMax} more` : names.pop()
  return `The tokens ${names.join(', ')} and ${last} have the prefix "${prefix}", so they are one customer. They share its pins, and each has its own limits.`
}
