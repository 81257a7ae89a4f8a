/** The Trash page: removed and expired requests, with a filter, in pages. */

import type { TrashedRequest } from '../../../src/api/trash.ts'
import { formatBytes, formatCount, formatDateTime, formatLocalTime, plural, sanitize, shortId } from '../../../src/status/format.ts'
import { heldSize } from '../../../src/status/held.ts'
import type { Port } from '../../../src/types.ts'
import { actionButton, button, labelledField, pageHeader, skeleton, type TableRow, table } from './components.ts'
import { type Child, h, update } from './dom.ts'
import { live, may } from './live.ts'
import { ownerField, ownerLabel } from './owners.ts'
import type { Page } from './page.ts'
import { Query, store } from './store.ts'
import { emptyDialog, restore, restoreDialog, trashReport } from './trash-changes.ts'
import { filterIn, type PageFilter, trashHref } from './trash-filter.ts'

const pageSize = 50
const pollMs = 30_000
/** Stands for the empty author in the form. No token can have this name. */
const noLogin = '(no login)'
const portLabels: Readonly<Record<Port, string>> = { rest: 'REST API', proxy: 'IPFS proxy', pinning: 'pinning service' }

interface RowPage {
  /** Where the pages after the first begin, up to this one. */
  readonly cursors: readonly string[]
  /** It has one row more than is shown if there are older ones. */
  readonly rows: readonly TrashedRequest[]
}

export class TrashPage implements Page {
  /** A sentence instead, if the address has a wrong value. */
  readonly #filter: PageFilter | string
  readonly #form: HTMLElement
  /** It is patched in place. A new parent would take the form out of the document for a moment, and its field would lose the focus. */
  readonly #list = h('section.stack', { 'data-key': 'list' })
  /** The time of the latest removal that the user has seen. Actions on all matching requests leave out later ones. */
  #latestMs = 0
  /** Entries, also of other pages. */
  readonly #selected = new Set<string>()
  readonly #source: Query<RowPage>

  constructor(params: URLSearchParams) {
    this.#filter = filterIn(params)
    // On a phone, the fields would fill the first screen.
    const isFolded = params.size === 0 && matchMedia('(max-width: 860px)').matches
    this.#form = isFolded ? h('details', { 'data-key': 'filters' }, h('summary', 'Filters'), filterForm(params)) : filterForm(params)
    // A filter may read the whole trash, and rows must not move while they are being selected.
    this.#source = new Query<RowPage>({
      intervalMs: ({ cursors }) =>
        params.size === 0 && cursors.length === 0 && this.#selected.size === 0 ? pollMs : Number.POSITIVE_INFINITY,
      isWanted: () => typeof this.#filter !== 'string',
      read: signal => this.#rowsAt(this.#cursors, signal)
    })
  }

  get #cursors(): readonly string[] {
    return this.#source.value?.cursors ?? []
  }

  get #rows(): readonly TrashedRequest[] | undefined {
    return this.#source.value?.rows.slice(0, pageSize)
  }

  get #hasOlder(): boolean {
    return (this.#source.value?.rows.length ?? 0) > pageSize
  }

  #read(cursors: readonly string[]): Promise<void> {
    return this.#source.refresh(signal => this.#rowsAt(cursors, signal))
  }

  async #rowsAt(cursors: readonly string[], signal: AbortSignal): Promise<RowPage> {
    if (typeof this.#filter === 'string') return { cursors, rows: [] }
    const rows = await Array.fromAsync(live.client.trash({ ...this.#filter, cursor: cursors.at(-1), limit: pageSize + 1, signal }))
    return { cursors, rows }
  }

  readonly #reload = (): void => {
    this.#selected.clear()
    void this.#read([])
  }

  draw(): Child {
    const filter = this.#filter
    const failure = typeof filter === 'string' ? filter : this.#source.failure
    this.#latestMs = Math.max(this.#latestMs, this.#rows?.[0]?.removedAt ?? 0)
    const isFiltered = typeof filter === 'string' || trashHref(filter) !== trashHref()
    const rows = failure === '' ? this.#rows : []
    const none = this.#cursors.length > 0 ? 'Nothing is older.' : isFiltered ? 'Nothing in the trash matches.' : 'The trash is empty.'
    const whose = live.isRestricted ? 'Your removed' : 'Removed'
    const text = `${whose} and expired pin requests are kept here for up to 30 days. ${heldText()}`
    const columns = ['Name', ...(live.isRestricted ? [] : ['Owner']), 'Removed', 'By', 'Content']
    update(this.#list, [
      this.#form,
      typeof filter === 'string' && h('p.alarm', { role: 'alert' }, filter),
      rows === undefined && skeleton(400),
      rows?.length === 0 && failure === '' && h('h2.empty-state', none),
      !!rows?.length && [this.#selectionRow(rows), table(columns, rows.map(this.#rowOf), 'trash')],
      failure === '' && this.#pager(),
      rows && failure === '' && h('small', { 'data-key': 'time' }, `As of ${formatLocalTime(this.#source.readAtMs)}`)
    ])
    const actions = typeof filter !== 'string' && !!rows?.length && this.#actions(filter, isFiltered)
    return [pageHeader('Trash', text, actions), trashReport(), this.#list]
  }

  #actions(filter: PageFilter, isFiltered: boolean): Child {
    const target = { filter, latestMs: this.#latestMs, onDone: this.#reload }
    return [
      may('pin') && actionButton(isFiltered ? 'Restore all that match…' : 'Restore all…', () => restoreDialog(target)),
      may('administer') && !live.isRestricted && actionButton(isFiltered ? 'Empty all that match…' : 'Empty…', () => emptyDialog(target))
    ]
  }

  #selectionRow(rows: readonly TrashedRequest[]): Child {
    if (!may('pin')) return null
    const entries = [...this.#selected]
    const isAll = rows.every(({ entry }) => this.#selected.has(entry))
    const all = h('input', { type: 'checkbox', checked: isAll, onchange: () => this.#select(rows, !isAll) })
    // Selecting an expired request is asking for it.
    const restoreSelected = () => void restore({ entries, withExpired: true }).then(this.#reload)
    return h(
      'div.toolbar.selection',
      { 'data-key': 'selection' },
      h('label.checkbox', all, 'Select this page'),
      entries.length > 0 && actionButton(`Restore ${formatCount(entries.length)} selected`, restoreSelected, 'primary')
    )
  }

  #select(rows: readonly TrashedRequest[], isSelected: boolean): void {
    for (const { entry } of rows) this.#selected[isSelected ? 'add' : 'delete'](entry)
    store.onChange()
  }

  readonly #rowOf = (request: TrashedRequest): TableRow => {
    const { entry, cid, name, owner, removedAt, heldUntil, deniedCid } = request
    const isSelected = this.#selected.has(entry)
    const label = `Select ${sanitize(name, 60) || shortId(cid)}`
    const box = h('input', {
      type: 'checkbox',
      'aria-label': label,
      checked: isSelected,
      onchange: () => this.#select([request], !isSelected)
    })
    const title = name === '' ? h('span.muted', 'No name') : h('b', h('bdi', sanitize(name)))
    const link = h('small', h('a.cid', { href: `#/pins/${cid}`, title: cid }, shortId(cid)))
    return {
      key: entry,
      cells: [
        h('div.checkbox', may('pin') && box, h('div', title, link)),
        ...(live.isRestricted ? [] : [ownerLabel(owner)]),
        formatDateTime(removedAt),
        authorOf(request),
        [
          heldUntil === null ? h('span.muted', 'not held') : `held until ${formatDateTime(heldUntil)}`,
          deniedCid && h('small', { title: deniedCid }, `${shortId(deniedCid)} in it was denied`)
        ]
      ]
    }
  }

  #pager(): Child {
    const cursors = this.#cursors
    const last = this.#rows?.at(-1)?.entry
    if (cursors.length === 0 && !this.#hasOlder) return null
    const step = (text: string, to: readonly string[] | false) => {
      const node = button(text, () => to && void this.#read(to).then(() => this.#form.scrollIntoView({ block: 'nearest' })))
      node.setAttribute('aria-disabled', String(!to))
      return node
    }
    return h(
      'div.toolbar',
      { 'data-key': 'pager' },
      step('Newer', cursors.length > 0 && cursors.slice(0, -1)),
      step('Older', this.#hasOlder && last !== undefined && [...cursors, last]),
      h('small', { role: 'status' }, `Page ${formatCount(cursors.length + 1)}`)
    )
  }
}

function heldText(): string {
  const { held, peers = [] } = live.overview ?? {}
  const risk = 'Content that is not held stays only while another request wants it, or until Kubo collects garbage.'
  if (held === undefined) return risk
  const size = heldSize(held, peers, formatBytes)
  const space = size === undefined ? '' : `, which takes ${size}`
  return `The Kubos hold the content of ${plural(held.pins, 'removed pin')}${space}.`
}

function authorOf({ reason, removedBy: { name, address, port } }: TrashedRequest): Child {
  if (reason === 'denied') return h('b', 'taken down')
  if (reason === 'expired') return h('span.muted', 'expired')
  // A customer is not told who else has removed a request.
  const who = name !== '' ? h('bdi', sanitize(name, 64)) : h('span.muted', live.isRestricted ? 'not your token' : 'no login')
  return [who, h('small', [port && portLabels[port], sanitize(address, 60)].filter(Boolean).join(', '))]
}

/** It shows the address as it is, so that a wrong value can be corrected. */
function filterForm(params: URLSearchParams): HTMLElement {
  const text = (value: string | null) => h('input', { type: 'search', autocomplete: 'off', spellcheck: 'false', value })
  const [cid, prefix, by] = [
    text(params.get('cid')),
    text(params.get('prefix')),
    text(params.get('by') === '' ? noLogin : params.get('by'))
  ]
  const owner = ownerField(params.get('owner') ?? '')
  const [since, until] = [timeField(params.get('since'), 0), timeField(params.get('until'), 59_999)]
  const onsubmit = (event: Event) => {
    event.preventDefault()
    const given = { cid: cid.value.trim(), prefix: prefix.value, owner: owner.input.value.trim(), by: by.value.trim() }
    const entries = Object.entries({ ...given, since: since.ms(), until: until.ms() }).filter(([, value]) => value !== '')
    const query = new URLSearchParams(entries)
    if (given.by === noLogin) query.set('by', '')
    location.hash = `#/trash${query.size > 0 ? `?${query}` : ''}`
  }
  return h(
    'form.filters',
    { 'data-key': 'filters', role: 'search', onsubmit },
    labelledField('Name begins with', prefix),
    labelledField('CID', cid),
    !live.isRestricted && [labelledField('Owner', owner.input), owner.suggestions],
    labelledField('Removed by', by),
    labelledField('From', since.input),
    labelledField('Until', until.input),
    h('div.toolbar', h('button', 'Filter'), params.size > 0 && h('a', { href: trashHref() }, 'Show all'))
  )
}

/** The field has minutes. A time from a link keeps its milliseconds until it is edited. @param extraMs is added to an edited time */
function timeField(given: string | null, extraMs: number): { readonly input: HTMLInputElement; readonly ms: () => string } {
  const date = new Date(Number(given || Number.NaN))
  const value = new Date(date.getTime() - 60_000 * date.getTimezoneOffset()).toJSON()?.slice(0, 16)
  const input = h('input', { type: 'datetime-local', value })
  const edited = () => String(Math.max(0, new Date(input.value).getTime() + extraMs))
  return { input, ms: () => (input.value === '' ? '' : input.value === value ? (given ?? '') : edited()) }
}
