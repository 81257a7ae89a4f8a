/** Who owns a pin, as the pages show it, and the field that chooses an owner. */

import { ownedRequestsOf } from '../../../src/pin-requests.ts'
import { joinNames, plural, sanitize, someNames } from '../../../src/status/format.ts'
import type { OwnedRequest, Pin, ShownPin } from '../../../src/types.ts'
import { type Child, h, update } from './dom.ts'
import { live, may } from './live.ts'

/** Distinct owners. `names` may have only the first few. */
export interface Owners {
  readonly names: readonly string[]
  readonly count: number
}

/** Returns the requests in a pin from a response, the oldest first. */
export function requestsIn(pin: Pin): readonly OwnedRequest[] {
  return ownedRequestsOf(pin).toSorted((one, other) => one.createdAt - other.createdAt)
}

export function ownersAmong(requests: readonly Pick<OwnedRequest, 'owner'>[]): Owners {
  const names = [...new Set(requests.map(({ owner }) => owner))]
  return { names, count: names.length }
}

export function ownersOfRow(pin: ShownPin): Owners {
  return pin.owners === undefined ? ownersAmong(requestsIn(pin)) : { names: pin.owners, count: pin.ownerCount ?? pin.owners.length }
}

/** `a, b and an operator`, for a sentence. Several lists may have owners in common that none of them names. */
export function describeOwners(...lists: readonly Owners[]): string {
  const names = [...new Set(lists.flatMap(one => one.names))].map(name => name || 'an operator')
  const most = lists.reduce((count, one) => Math.max(count, one.count), names.length)
  if (lists.length === 1 || lists.every(one => one.count === one.names.length)) return someNames(names, most)
  const shown = names.slice(0, 3).map(name => sanitize(name, 40))
  return joinNames([...shown, `at least ${plural(most - shown.length, 'other')}`])
}

/** Whether Unpin removes it. The name of a base request can put it under the prefix of a customer, who is then its owner. */
export function isOwn({ id, owner, createdBy }: OwnedRequest): boolean {
  return id === 'base' && (live.isRestricted || owner === createdBy)
}

/** What "Unpin for all" does beyond Unpin. Empty if that is nothing, or if the user may not do it. */
export function effectOfAll(requests: readonly OwnedRequest[], owners: readonly Owners[]): string {
  if (requests.every(isOwn)) return ''
  if (live.isRestricted) return `Unpin for all removes all ${plural(requests.length, 'request')}`
  return may('administer') ? `Unpin for all removes the requests of ${describeOwners(...owners)}` : ''
}

export function ownerLabel(owner: string): Child {
  return owner === '' ? h('span.muted', { title: 'Pinned without a login' }, 'operator') : h('bdi', sanitize(owner, 64))
}

/** A field for the name of a token with a prefix. Administrators get suggestions, which are read when the field is first used. */
export function ownerField(value: string): { readonly input: HTMLInputElement; readonly suggestions: HTMLElement } {
  const suggestions = h('datalist', { id: 'owners' })
  const suggest = async () => {
    if (!may('administer') || suggestions.hasChildNodes()) return
    const tokens = await live.client.tokens().catch(() => [])
    const options = tokens.map(({ name, prefix }) => prefix !== '' && h('option', { value: name }))
    update(suggestions, options)
  }
  return { input: h('input', { type: 'search', list: 'owners', autocomplete: 'off', value, onfocus: suggest }), suggestions }
}
