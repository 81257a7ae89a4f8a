/** Creates, changes, rotates and removes tokens, and removes a customer with their pins. */

import type { CustomerRemoval, ListedToken, MadeToken, TokenEdit } from '../../../src/api/customers.ts'
import { type Right, rights } from '../../../src/api/rights.ts'
import { messageOf } from '../../../src/errors.ts'
import { dayMs, formatCount, formatDate, formatDateTime, plural, sanitize, someNames } from '../../../src/status/format.ts'
import { asSentence, codeBlock, formDialog, labelledChoice, labelledField, resultDialog, select, toast } from './components.ts'
import { h } from './dom.ts'
import { live } from './live.ts'
import { trashHref } from './trash-filter.ts'

/** The token that was last created in this tab, for the Connect page. */
export let createdToken = ''
let createdName = ''

export const rightLabels: Readonly<Record<Right, string>> = { read: 'read', pin: 'read and pin', administer: 'administer' }

const lifetimes = [
  [365 * dayMs, 'in 1 year'],
  [30 * dayMs, 'in 1 month'],
  [7 * dayMs, 'in 1 week'],
  [dayMs, 'in 1 day'],
  [0, 'never']
] as const
const gracePeriods = [
  [0, 'at once'],
  [3_600_000, 'in 1 hour'],
  [dayMs, 'in 1 day'],
  [7 * dayMs, 'in 1 week']
] as const
const sizeUnits = [
  [1e6, 'MB'],
  [1e9, 'GB'],
  [1e12, 'TB']
] as const

export function tokenDialog(): void {
  const name = h('input', { type: 'text', placeholder: 'Who or what uses it', required: true, autocomplete: 'off' })
  const may = rightSelect('pin')
  const lifetime = select(lifetimes)
  const limits = limitFields()
  const oninput = () => (limits.node.disabled = prefix.value === '')
  const prefix: HTMLInputElement = h('input', {
    type: 'text',
    placeholder: 'any; a customer needs a prefix, such as ann/',
    autocomplete: 'off',
    oninput
  })
  oninput()
  const submit = async (box: HTMLDialogElement) => {
    const { pinsMax, bytesMax, copiesMax } = prefix.value === '' ? {} : limits.changed()
    const token = await live.client.addToken(name.value, {
      may: may.value as Right, // its choices are rights
      prefix: prefix.value || undefined,
      forMs: Number(lifetime.value) || undefined,
      pinsMax: pinsMax ?? undefined,
      bytesMax: bytesMax ?? undefined,
      copiesMax: copiesMax ?? undefined
    })
    createdName = token.name
    box.close()
    secretDialog(token, 'The examples on the Connect page include it until you close this tab.')
  }
  const content = [
    h('div.fields', labelledField('Name', name), labelledField('Rights', may), labelledField('Expires', lifetime)),
    labelledField('Only pins whose names begin with', prefix),
    limits.node
  ]
  formDialog('New token', { content, command: 'flotilla token add', submitLabel: 'Create', submit })
}

export function changeTokenDialog(token: ListedToken): void {
  const { name, prefix, expireAt, isExpired, graceUntil } = token
  const may = rightSelect(token.may)
  const present = expireAt === null ? 'never' : `${isExpired ? 'expired ' : ''}on ${formatDate(expireAt)}`
  const lifetime = select([['', present], ...lifetimes.filter(([ms]) => ms > 0 || expireAt !== null)])
  const limits = limitFields(token)
  const endsGrace = h('input', { type: 'checkbox' })
  const submit = async (box: HTMLDialogElement) => {
    const edit: TokenEdit = {
      ...limits.changed(),
      ...(may.value !== token.may && { may: may.value as Right }), // its choices are rights
      ...(lifetime.value !== '' && { forMs: Number(lifetime.value) || null }),
      ...(endsGrace.checked && { endsGrace: true })
    }
    if (Object.keys(edit).length > 0) report('Saved.', await live.client.changeToken(name, edit))
    box.close()
  }
  const content = [
    h('div.fields.equal', labelledField('Rights', may), labelledField('Expires', lifetime)),
    prefix !== '' && [limits.node, h('p.muted', 'A lower limit removes no pin and no copy. It applies to new pins.')],
    typeof graceUntil === 'number' &&
      h('div.choices', labelledChoice(endsGrace, 'End the old secret now', `Otherwise it is valid until ${formatDateTime(graceUntil)}.`))
  ]
  formDialog(`Change ${sanitize(name, 60)}`, { content, command: 'flotilla token edit', submitLabel: 'Save', submit })
}

export function rotateDialog({ name }: ListedToken): void {
  const grace = select(gracePeriods)
  const submit = async (box: HTMLDialogElement) => {
    const rotate = async () => {
      const token = await live.client.rotateToken(name, { graceMs: Number(grace.value) || undefined })
      box.close()
      secretDialog(token, unconfirmedText(token))
      return token.token.reveal()
    }
    await (live.isSignedInWithToken(name) ? live.renewLogin(rotate) : rotate())
  }
  const content = [
    h('p.muted', 'Pins, rights and limits stay as they are. Programs with the old secret stop working when it ends.'),
    labelledField('The old secret ends', grace)
  ]
  formDialog(`New secret for ${sanitize(name, 60)}`, {
    content,
    command: 'flotilla token rotate',
    submitLabel: 'Rotate',
    submit
  })
}

export function revokeDialog({ name }: ListedToken): void {
  const own = live.isSignedInWithToken(name) && h('b', ' You are signed in with it, and will be signed out.')
  formDialog(`Revoke ${sanitize(name, 60)}`, {
    content: h('p', 'Programs that use this token stop working at once, and that cannot be undone. Its pins stay.', own),
    command: 'flotilla token rm',
    submitLabel: 'Revoke',
    kind: 'danger',
    submit: box => removeToken(name).then(() => box.close())
  })
}

export function removeCustomerDialog({ name, prefix, pins, isRemoving = false }: ListedToken): void {
  const onlyToken = h('input', { type: 'radio', name: 'removal', checked: !isRemoving })
  const withPins = h('input', { type: 'radio', name: 'removal', checked: isRemoving })
  const under = [pins === null ? 'The pins' : plural(pins, 'pin'), ' under ', h('code', sanitize(prefix, 60))]
  const effect = h(
    'span',
    under,
    ` ${pins === 1 ? 'goes' : 'go'} into the trash, and its sites go offline. Content that other owners have pinned stays for them.`
  )
  const progress = h('p', { role: 'status', hidden: true })
  const check = async () => {
    for await (const _ of live.client.removeCustomer(name, { isTrial: true }));
  }
  check().catch(error => effect.replaceChildren(h('span.alarm', asSentence(sanitize(messageOf(error), 600)))))
  const removeWithPins = async () => {
    for await (const step of live.client.removeCustomer(name)) {
      progress.hidden = false
      progress.textContent = `${formatCount(step.removed)} of ${plural(step.pins, 'pin')} removed…`
      if (step.done) return step
    }
    return undefined
  }
  const submit = async (box: HTMLDialogElement) => {
    const removal = await (withPins.checked ? removeWithPins() : removeToken(name))
    box.close()
    if (removal) removalDialog(name, removal)
  }
  const choices = h(
    'div.choices',
    !isRemoving && labelledChoice(onlyToken, 'Only the token', 'Its pins stay. A new token with the same prefix gets them.'),
    labelledChoice(withPins, 'The token and its pins', effect)
  )
  const content = [choices, progress]
  formDialog(`Remove ${sanitize(name, 60)}`, { content, command: 'flotilla token rm', submitLabel: 'Remove', kind: 'danger', submit })
}

function removalDialog(name: string, removal: CustomerRemoval): void {
  const { removed, leftOut, prefix, since, until } = removal
  const stay = leftOut > 0 && `${plural(leftOut, 'pin stays', 'pins stay')} for a token with a longer prefix. `
  resultDialog(`${sanitize(name, 60)} is removed`, [
    h('p', `${plural(removed, 'pin')} went into the trash. `, stay, unconfirmedText(removal)),
    removed > 0 && h('a', { href: trashHref({ namePrefix: prefix, since, until }) }, 'Show them in the trash'),
    removed > 0 && h('p.muted', 'Removed sites are restored separately, on ', h('a', { href: '#/names' }, 'Sites'), '.')
  ])
}

async function removeToken(name: string): Promise<undefined> {
  report(`“${sanitize(name, 60)}” is revoked.`, await live.client.removeToken(name))
  if (name === createdName) createdToken = ''
}

function report(text: string, result: { readonly unconfirmed: readonly string[] }): void {
  toast(`${text} ${unconfirmedText(result)}`.trim(), undefined, { isLasting: result.unconfirmed.length > 0 })
}

function unconfirmedText({ unconfirmed }: { readonly unconfirmed: readonly string[] }): string {
  return unconfirmed.length === 0
    ? ''
    : `${someNames(unconfirmed)} did not confirm it, and may accept the token as it was until the other peers are reached again.`
}

/** A dialog of its own, so that the secret is shown even if the form was closed meanwhile. */
function secretDialog({ name, token, warnings = [], notes = [] }: MadeToken, remark: string): void {
  if (name === createdName) createdToken = token.reveal()
  resultDialog(`Token for ${sanitize(name, 60)}`, [
    h('p.muted', `It is shown only once. ${remark}`),
    codeBlock(token.reveal()),
    warnings.map(text => h('p.alarm', asSentence(sanitize(text, 600)))),
    notes.map(text => h('p.muted', asSentence(sanitize(text, 600))))
  ])
}

function rightSelect(selected: Right): HTMLSelectElement {
  return select(
    rights.map(right => [right, rightLabels[right]] as const),
    selected
  )
}

type Limits = Pick<TokenEdit, 'pinsMax' | 'bytesMax' | 'copiesMax'>

/** `changed` has only the fields that were edited, so that a size which was rounded for display is not written back. */
function limitFields(token?: ListedToken): { readonly node: HTMLFieldSetElement; readonly changed: () => Limits } {
  const bytesMax = token?.bytesMax ?? null
  const [unitBytes] = sizeUnits.findLast(([bytes]) => bytes <= (bytesMax ?? 1e9)) ?? sizeUnits[0]
  const input = (value: number | null | undefined) => h('input', { type: 'number', min: 1, placeholder: 'no limit', value })
  const [pins, copies] = [input(token?.pinsMax), input(token?.copiesMax)]
  const size = Object.assign(input(bytesMax && bytesMax / unitBytes), { min: '0.000001', step: 'any' })
  const unit = Object.assign(select(sizeUnits, unitBytes), { ariaLabel: 'Unit' })
  const isEdited = ({ value, defaultValue }: HTMLInputElement) => value !== defaultValue
  const limitIn = ({ value }: HTMLInputElement, factor = 1) => (value === '' ? null : Math.round(Number(value) * factor))
  const sizeField = h('div.with-unit', labelledField('Size, at most', size), unit)
  return {
    node: h(
      'fieldset.fields.equal',
      { 'aria-label': 'Limits' },
      labelledField('Pins, at most', pins),
      sizeField,
      labelledField('Copies, at most', copies)
    ),
    changed: () => ({
      ...(isEdited(pins) && { pinsMax: limitIn(pins) }),
      ...((isEdited(size) || Number(unit.value) !== unitBytes) && { bytesMax: limitIn(size, Number(unit.value)) }),
      ...(isEdited(copies) && { copiesMax: limitIn(copies) })
    })
  }
}
