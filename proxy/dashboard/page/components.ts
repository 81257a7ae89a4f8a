/** The components that pages share: buttons, toasts, dialogs, form fields, tables and code blocks. */
import { messageOf } from '../../../src/errors.ts'
import { sanitize } from '../../../src/status/format.ts'
import { type Child, h, nodesOf } from './dom.ts'
import { live } from './live.ts'
import { store } from './store.ts'

type ButtonKind = '' | 'primary' | 'danger' | 'quiet'

export function button(text: Child, onclick: (event: MouseEvent) => void, kind: ButtonKind = '', label?: string): HTMLButtonElement {
  return h(kind === '' ? 'button' : `button.${kind}`, { type: 'button', onclick, 'aria-label': label }, text)
}

/** A button that changes the cluster. While the cluster is read-only, it shows the reason instead. */
export function actionButton(text: Child, onclick: (event: MouseEvent) => void, kind: ButtonKind = '', label?: string): HTMLButtonElement {
  const node = button(text, event => (live.readOnlyReason === '' ? onclick(event) : toast(live.readOnlyReason)), kind, label)
  if (live.readOnlyReason !== '') node.setAttribute('aria-disabled', 'true')
  return node
}

const toastMs = 6_000
const undoToastMs = 12_000
let lastUndo: (() => void) | undefined

interface ToastOptions {
  /** Bad news stays until it is closed or replaced. */
  readonly isLasting?: boolean
}

/** Shows a message for a few seconds. @param undo adds an Undo button, which Ctrl+Z also triggers until the next message */
export function toast(text: string, undo?: () => void, { isLasting = false }: ToastOptions = {}): void {
  const end = () => line.remove()
  const onUndo = () => {
    end()
    lastUndo = undefined
    undo?.()
  }
  const line: HTMLElement = h(
    isLasting ? 'p.lasting' : 'p',
    h('bdi', sanitize(text, 800)),
    undo && button('Undo', onUndo),
    button('Close', end)
  )
  lastUndo = undo && onUndo
  document.getElementById('toasts')?.replaceChildren(line)
  if (!isLasting) setTimeout(end, undo ? undoToastMs : toastMs)
}

export function undoLast(): void {
  lastUndo?.()
}

/** Makes a change, and shows the error if it fails. @returns whether it succeeded */
export async function tryChange(
  work: () => Promise<unknown>,
  onFailure: (text: string) => void = text => toast(text, undefined, { isLasting: true })
): Promise<boolean> {
  try {
    await work()
    return true
  } catch (error) {
    onFailure(asSentence(messageOf(error)))
    return false
  } finally {
    // A call that has failed may have changed something too.
    store.invalidate()
  }
}

/** Capitalizes the text, and ends it with a full stop. */
export function asSentence(text: string): string {
  const capitalized = text.charAt(0).toUpperCase() + text.slice(1)
  return /[.!?…]$/.test(capitalized) ? capitalized : `${capitalized}.`
}

/** Opens a modal dialog, which closes on Escape or a click outside. */
export function openDialog(title: string, build: (box: HTMLDialogElement) => Child, kind: '' | 'large' | 'palette' = ''): void {
  const box: HTMLDialogElement = h(kind === '' ? 'dialog' : `dialog.${kind}`, {
    'aria-label': title,
    onclose: () => box.remove(),
    onclick: ({ target }) => target === box && box.close()
  })
  box.append(h('div.stack', kind !== 'palette' && h('h2', title), build(box)))
  document.body.append(box)
  box.showModal()
}

/** The last row of a form dialog: the equivalent CLI command, Cancel, and the button that submits. */
export function dialogFooter(box: HTMLDialogElement, cliCommand: string | undefined, submit: HTMLButtonElement): HTMLElement {
  const cancel = button('Cancel', () => box.close())
  return h('div.dialog-footer', cliCommand && cliHint(cliCommand), cancel, submit)
}

/** Asks before something that cannot be undone, and that changes nothing in the cluster. */
export function confirmDialog(title: string, text: string, label: string, act: () => void): void {
  openDialog(title, box => {
    const confirm = () => {
      box.close()
      act()
    }
    return [h('p', text), dialogFooter(box, undefined, button(label, confirm, 'danger'))]
  })
}

/** A link that leaves the dashboard. It opens another tab, so that the uploads of this one go on. */
export function outsideLink(
  href: string,
  text: Child,
  props: { readonly class?: string; readonly 'aria-label'?: string } = {}
): HTMLElement {
  return h('a', { href, rel: 'noreferrer', target: '_blank', ...props }, text)
}

/** Opens a dialog that only shows something. @param cliCommand the equivalent CLI command */
export function resultDialog(title: string, content: Child, cliCommand?: string): void {
  openDialog(title, box => {
    const done = button('Done', () => box.close(), 'primary')
    return [content, h('div.dialog-footer', cliCommand !== undefined && cliHint(cliCommand), done)]
  })
}

interface FormOptions {
  readonly content: Child
  /** The equivalent CLI command. */
  readonly command: string
  readonly submitLabel: string
  readonly kind?: ButtonKind
  /** Closes the dialog or replaces its content. What it throws is shown, and the form stays open. */
  readonly submit: (box: HTMLDialogElement) => Promise<unknown>
}

/** Opens a dialog with a form, which Enter submits if its fields are valid. It cannot be submitted twice at once. */
export function formDialog(title: string, { content, command, submitLabel, kind = 'primary', submit }: FormOptions): void {
  openDialog(title, box => {
    const formError = errorLine()
    const submitButton = h(`button.${kind}`, submitLabel)
    let isRunning = false
    const onsubmit = async (event: Event) => {
      event.preventDefault()
      if (isRunning) return
      isRunning = true
      formError.node.hidden = true
      submitButton.setAttribute('aria-disabled', 'true')
      await tryChange(
        () => submit(box),
        text => (box.open ? formError.show(text) : toast(text, undefined, { isLasting: true }))
      )
      submitButton.removeAttribute('aria-disabled')
      isRunning = false
    }
    return h('form.stack', { onsubmit }, content, formError.node, dialogFooter(box, command, submitButton))
  })
}

/** A checkbox or a radio button with its explanation, for a `div.choices`. */
export function labelledChoice(input: HTMLInputElement, title: string, text: Child): HTMLElement {
  return h('label', input, h('b', title), h('small', text))
}

export function labelledField(label: string, input: HTMLElement): HTMLElement {
  return h('label', h('span', label), input)
}

/** The options of a select box, or the tabs of a tab bar. */
type Choices<Value> = readonly (readonly [value: Value, text: string])[]

export function select(choices: Choices<string | number>, selected?: string | number): HTMLSelectElement {
  const options = choices.map(([value, text]) => h('option', { value, selected: value === selected }, text))
  return h('select', options)
}

/** A line in a dialog for errors, hidden until there is one. */
export function errorLine(): { readonly node: HTMLElement; readonly show: (text: string) => void } {
  const node = h('p.alarm', { role: 'alert', hidden: true })
  const show = (text: string) => {
    node.hidden = false
    node.textContent = sanitize(text, 600)
  }
  return { node, show }
}

/** Names the CLI command that does the same. */
export function cliHint(text: string): HTMLElement {
  return h('small', 'Same as ', h('code', sanitize(text)))
}

export function copyButton(text: string, label = 'Copy'): HTMLButtonElement {
  const onclick = async ({ currentTarget }: MouseEvent) => {
    const node = currentTarget as HTMLButtonElement
    node.textContent = (await copy(text)) ? 'Copied' : 'Copy it manually'
    setTimeout(() => (node.textContent = label), 1_500)
  }
  return button(label, onclick, 'quiet')
}

/** The Clipboard API exists only over HTTPS and on localhost. Elsewhere the deprecated `execCommand` still works. */
async function copy(text: string): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text)
    return true
  } catch {
    const area = h('textarea.visually-hidden', { 'aria-hidden': 'true' })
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

/** A code block with a Copy button. */
export function codeBlock(...parts: readonly Child[]): HTMLElement {
  const pre = h('pre', { tabindex: 0, role: 'group', 'aria-label': 'To copy' }, h('code', parts))
  const text = pre.textContent ?? ''
  return h('div.code', pre, copyButton(text))
}

/** Highlights a part of a code block that is specific to this cluster. */
export function highlight(text: string): HTMLElement {
  return h('span.highlight', sanitize(text, 2_000))
}

/** Each cell carries the name of its column, for narrow screens on which a row becomes a block. */
export function table(columns: readonly string[], rows: readonly TableRow[], kind?: string): HTMLElement {
  const headers = columns.map(text => h('th', { scope: 'col' }, text || h('span.visually-hidden', 'Actions')))
  const cell = (child: Child, at: number) => h('td', { 'data-name': columns[at] }, child)
  const body = rows.map(({ key, cells }) => h('tr', { 'data-key': key }, cells.map(cell)))
  return h('table', { class: kind }, h('thead', h('tr', headers)), h('tbody', body))
}

export interface TableRow {
  readonly key: string
  readonly cells: readonly Child[]
}

export function tabs<T extends string>(label: string, choices: Choices<T>, chosen: string, choose: (value: T) => void): HTMLElement {
  const one = ([value, text]: readonly [T, string]) =>
    h('button', { type: 'button', value, 'aria-pressed': String(value === chosen), onclick: () => choose(value) }, text)
  return h('div.tabs', { role: 'group', 'aria-label': label }, choices.map(one))
}

export function pageHeader(title: Child, text: Child, ...actions: readonly Child[]): HTMLElement {
  const more = actions.flatMap(nodesOf)
  return h('div.page-header', h('div', h('h1', title), text && h('p', text)), more.length > 0 && h('div.toolbar', more))
}

/** @param aside shown at the other end of the title's line */
export function section(title: string, aside: Child, ...content: readonly Child[]): HTMLElement {
  return h('section', h('div.section-header', h('h2', title), aside), content)
}

/** A grey bar in place of text that is loading. */
export function skeleton(widthPx: number): HTMLElement {
  return h('span.skeleton', { '--width': `${widthPx}px` }, '\u00a0')
}
