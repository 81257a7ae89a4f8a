/** What all pages are made of: buttons, messages, dialogs, tables and lines to copy. */
import { isFault } from '../../../src/browser.ts'
import { messageOf } from '../../../src/errors.ts'
import { live } from './live.ts'
import { type Child, h, nodesOf, svg } from './nodes.ts'
import { plain } from './words.ts'

type Kind = '' | 'primary' | 'danger' | 'quiet'

export function button(text: Child, onclick: (event: MouseEvent) => void, kind: Kind = '', label?: string): HTMLButtonElement {
  return h(kind === '' ? 'button' : `button.${kind}`, { type: 'button', onclick, 'aria-label': label }, text)
}

/** A button that changes something. While nothing can be changed, it says why. */
export function changing(text: Child, onclick: (event: MouseEvent) => void, kind: Kind = '', label?: string): HTMLButtonElement {
  const node = button(text, event => (live.hindrance === '' ? onclick(event) : say(live.hindrance)), kind, label)
  if (live.hindrance !== '') node.setAttribute('aria-disabled', 'true')
  return node
}

const messageMs = 6_000
const undoMs = 12_000
let lastUndo: (() => void) | undefined

/** Shows a message for some seconds. @param undo takes back what the message says */
export function say(text: string, undo?: () => void): void {
  const end = () => line.remove()
  const back = () => {
    end()
    lastUndo = undefined
    undo?.()
  }
  const line: HTMLElement = h('p', null, h('bdi', null, plain(text)), undo && button('Undo', back), button('Close', end))
  if (undo) lastUndo = back
  document.getElementById('toasts')?.replaceChildren(line)
  setTimeout(end, undo ? undoMs : messageMs)
}

export function undoLast(): void {
  lastUndo?.()
}

/**
 * Makes a change, and shows what the API says if it fails.
 *
 * @returns whether it was made
 */
export async function attempt(work: () => Promise<unknown>, onFailure: (text: string) => void = say): Promise<boolean> {
  try {
    await work()
    live.refresh()
    return true
  } catch (error) {
    // A refused origin is the same fault as a missing login. The overview tells them apart.
    if (isFault(error, 'unauthorized')) live.refresh()
    onFailure(sentence(messageOf(error)))
    return false
  }
}

/** With a capital letter and a point. */
export function sentence(text: string): string {
  const begun = text.charAt(0).toUpperCase() + text.slice(1)
  return /[.!?…]$/.test(begun) ? begun : `${begun}.`
}

/** A dialog that closes at Escape, or at a click beside it. */
export function open(title: string, build: (box: HTMLDialogElement) => Child, kind: '' | 'broad' | 'palette' = ''): HTMLDialogElement {
  const box: HTMLDialogElement = h(kind === '' ? 'dialog' : `dialog.${kind}`, {
    'aria-label': title,
    onclose: () => box.remove(),
    onclick: ({ target }) => target === box && box.close()
  })
  box.append(h('div.stack', null, build(box)))
  document.body.append(box)
  box.showModal()
  return box
}

/** A place in a dialog for what the API refuses. */
export function refusal(): { readonly node: HTMLElement; readonly show: (text: string) => void } {
  const node = h('p.alarmed', { role: 'alert', hidden: true })
  const show = (text: string) => {
    node.hidden = false
    node.textContent = plain(text, 600)
  }
  return { node, show }
}

export function command(text: string): HTMLElement {
  return h('small', null, 'Same as ', h('code', null, plain(text)))
}

export function copyButton(text: string | (() => string), label = 'Copy', kind: Kind = 'quiet'): HTMLButtonElement {
  return button(
    label,
    async ({ currentTarget }) => {
      const node = currentTarget as HTMLButtonElement // the listener is that of a button
      const isCopied = await copy(typeof text === 'function' ? text() : text)
      node.textContent = isCopied ? 'Copied' : 'Mark it, and copy it'
      setTimeout(() => (node.textContent = label), 1_500)
    },
    kind
  )
}

/** Browsers have a clipboard only for pages by HTTPS and of this machine. For others the old way still works. */
async function copy(text: string): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text)
    return true
  } catch {
    const area = h('textarea.unseen', { 'aria-hidden': 'true' })
    area.value = text
    const focused = document.activeElement as HTMLElement | null
    ;(document.querySelector('dialog') ?? document.body).append(area)
    area.select()
    const isCopied = document.execCommand('copy')
    area.remove()
    focused?.focus()
    return isCopied
  }
}

/** Lines to copy. */
export function code(...parts: readonly Child[]): HTMLElement {
  const pre = h('pre', { tabindex: 0, role: 'group', 'aria-label': 'To copy' }, h('code', null, parts))
  const text = pre.textContent ?? ''
  return h('div.code', null, pre, copyButton(text))
}

/** A part of such lines that belongs to this cluster. */
export function fill(text: string): HTMLElement {
  return h('span.fill', null, plain(text, 2_000))
}

/** Cells carry the name of their column, for screens on which a row becomes a block. */
export function table(heads: readonly string[], rows: readonly { readonly key: string; readonly cells: readonly Child[] }[]): HTMLElement {
  const head = heads.map(text => h('th', { scope: 'col' }, text || h('span.unseen', null, 'To do')))
  const cell = (child: Child, at: number) => h('td', { 'data-name': heads[at] }, child)
  return h(
    'table',
    null,
    h('thead', null, h('tr', null, head)),
    h(
      'tbody',
      null,
      rows.map(({ key, cells }) => h('tr', { 'data-key': key }, cells.map(cell)))
    )
  )
}

export function tabs(
  label: string,
  choices: readonly (readonly [value: string, text: string])[],
  chosen: string,
  choose: (value: string) => void
) {
  const one = ([value, text]: readonly [string, string]) =>
    h('button', { type: 'button', value, 'aria-pressed': String(value === chosen), onclick: () => choose(value) }, text)
  return h('div.tabs', { role: 'group', 'aria-label': label }, choices.map(one))
}

export function head(title: Child, text: Child, ...beside: readonly Child[]): HTMLElement {
  const more = beside.flatMap(nodesOf)
  return h('div.head', null, h('div', null, h('h1', null, title), text && h('p', null, text)), more.length > 0 && h('div.bar', null, more))
}

/** The mark of what needs somebody. */
export function sign(): SVGElement {
  return svg('svg.sign', { viewBox: '0 0 18 18', role: 'img', 'aria-label': 'Needs you' }, svg('path', { d: 'M9 1 18 17H0z' }))
}
