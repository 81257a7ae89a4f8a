/** The form fields for the options of a pin: name, copies and expiry. */
import type { Pin, PinOptions } from '../../../src/types.ts'
import { field, select } from './components.ts'
import { h } from './dom.ts'
import { dayMs, formatDate } from './format.ts'
import { live } from './live.ts'

export interface PinFields {
  readonly node: HTMLElement
  options(): PinOptions
}

const lifetimes = [
  ['', 'forever'],
  [7 * dayMs, 'for 1 week'],
  [30 * dayMs, 'for 1 month'],
  [365 * dayMs, 'for 1 year']
] as const

/** @param pin the pin to edit; absent for a new one */
export function pinFields(pin?: Pin): PinFields {
  const name = h('input', { type: 'text', placeholder: 'none', autocomplete: 'off', value: pin?.name })
  const copies = copiesSelect(pin)
  const keep = select(pin?.expireAt ? [['same', `until ${formatDate(pin.expireAt)}`], ...lifetimes] : lifetimes)
  return {
    node: h('div.fields', field('Name', name), field('Copies', copies), field('Keep', keep)),
    options: () => ({
      ...(name.value !== '' && { name: name.value }),
      ...replicationOf(copies.value, pin),
      ...(keep.value === 'same' ? { expireAt: pin?.expireAt ?? null } : keep.value !== '' && { expireInMs: Number(keep.value) })
    })
  }
}

/** Preselects the maximum of `pin`, or for a new pin the default of the configuration. */
function copiesSelect(pin: Pin | undefined): HTMLSelectElement {
  const current = pin?.replicationMax
  const numbers = Array.from({ length: Math.max(live.members.length - 1, current ?? 0) }, (_, at) => [at + 1, String(at + 1)] as const)
  return select([...(pin === undefined ? [['', 'default'] as const] : []), ...numbers, [-1, 'on every peer']], current)
}

/** The minimum is one below the chosen maximum, so that one unreachable peer does not leave the pin under-replicated. */
export function replicationOf(chosen: string, pin?: Pin): Pick<PinOptions, 'replicationMin' | 'replicationMax'> {
  const max = Number(chosen)
  if (chosen === '') return {}
  if (max === -1) return { replicationMin: -1, replicationMax: -1 }
  if (pin && pin.replicationMax === max) return { replicationMin: pin.replicationMin, replicationMax: max }
  return { replicationMin: Math.max(1, max - 1), replicationMax: max }
}
