/** The form fields for the options of a pin: name, copies and expiry. */

import { safeCopies } from '../../../src/api/copy-levels.ts'
import { dayMs, formatDate } from '../../../src/status/format.ts'
import type { Pin, PinOptions } from '../../../src/types.ts'
import { labelledField, select } from './components.ts'
import { h } from './dom.ts'
import { live } from './live.ts'

export interface PinFields {
  readonly node: HTMLElement
  options(): PinOptions
}

type Edited = Pick<Pin, 'name' | 'expireAt' | 'replicationMin' | 'replicationMax'>

const lifetimes = [
  ['', 'never'],
  [7 * dayMs, 'in 1 week'],
  [30 * dayMs, 'in 1 month'],
  [365 * dayMs, 'in 1 year']
] as const

/** @param pin the request to edit; absent for a new one */
export function pinFields(pin?: Edited): PinFields {
  const name = h('input', { type: 'text', placeholder: 'none', autocomplete: 'off', value: pin?.name })
  const copies = copiesSelect(pin)
  const expiry = select(pin?.expireAt ? [['same', formatDate(pin.expireAt)], ...lifetimes] : lifetimes)
  return {
    node: h('div.fields', labelledField('Name', name), labelledField('Copies', copies), labelledField('Expires', expiry)),
    options: () => ({
      ...(name.value !== '' && { name: name.value }),
      ...(copies.value !== String(pin?.replicationMax) && replicationOf(copies.value)),
      ...(expiry.value === 'same' ? { expireAt: pin?.expireAt ?? null } : expiry.value !== '' && { expireInMs: Number(expiry.value) })
    })
  }
}

/** Preselects the maximum of `pin`, or for a new pin the default of the configuration. */
function copiesSelect(pin: Edited | undefined): HTMLSelectElement {
  const current = pin?.replicationMax
  const numbers = new Set([...copiesChoices(), ...(current === undefined ? [] : [current])])
  const choices = [...numbers].map(n => [n, n === -1 ? 'on every peer' : String(n)] as const)
  return select([...(pin === undefined ? [['', 'default'] as const] : []), ...choices], current)
}

/** The numbers of copies that the user may ask for. -1 is every peer, which a token with a cap may not. */
export function copiesChoices(): readonly number[] {
  const cap = live.caller?.copiesMax ?? null
  const { length } = live.members
  const numbers = Array.from({ length: cap === null ? length - 1 : Math.min(cap, length) }, (_, at) => at + 1)
  return cap === null ? [...numbers, -1] : numbers
}

/**
 * The minimum is one below the chosen maximum, so that one unreachable peer does not leave the pin under-replicated. It is 1 only for one
 * copy, because it lets an upload succeed with one.
 */
export function replicationOf(chosen: string): Pick<PinOptions, 'replicationMin' | 'replicationMax'> {
  const max = Number(chosen)
  if (chosen === '') return {}
  if (max === -1) return { replicationMin: -1, replicationMax: -1 }
  return { replicationMin: Math.max(Math.min(safeCopies, max), max - 1), replicationMax: max }
}
