/** The Pins page: a searchable virtual list of any number of pins. */

import { requestsOf, versionNumberOf } from '../../../src/pin-requests.ts'
import { formatBytes, formatCount, plural, sanitize, shortId, timeAgo } from '../../../src/status/format.ts'
import { tryCidPattern } from '../../../src/text/cid-pattern.ts'
import { tryCid } from '../../../src/text/codec.ts'
import type { Cid, PeerId, PinQuery, ShownPin } from '../../../src/types.ts'
import { addDialog } from './add-pins.ts'
import { hasManyPeers, shortNames } from './capacity-gauge.ts'
import { actionButton, button, tabs } from './components.ts'
import { type Child, h, update } from './dom.ts'
import { firstSteps } from './first-steps.ts'
import { live, may } from './live.ts'
import { isUnreachable } from './member-state.ts'
import { describeOwners, effectOfAll, ownerField, ownersOfRow, requestsIn } from './owners.ts'
import type { Page } from './page.ts'
import { copiesDialog, recoverPins } from './pin-changes.ts'
import { IndexedPinList } from './pin-list.ts'
import { copyCells, summarizePin } from './pin-summary.ts'
import { failedPinCount } from './problems.ts'
import { Query } from './store.ts'
import { unpin } from './unpin.ts'
import { virtualList } from './virtual-list.ts'

const narrow = matchMedia('(max-width: 860px)')
const debounceMs = 200
/** Poll intervals: while a visible row is being pinned, at the top of the whole list, and where a reading costs more. */
const pollMs = { busy: 2_500, top: 5_000, elsewhere: 20_000 }

const filters = {
  all: { text: 'All', none: 'No pins.' },
  busy: { text: 'In progress', none: 'Nothing is being pinned.', status: ['pinning', 'pin_queued'] },
  failed: { text: 'Failed', none: 'No reachable peer has a failed copy.' },
  short: { text: 'Too few copies', none: 'The last count found no pin with too few copies.', shortage: 'short' },
  arriving: { text: 'No copy yet', none: 'The last count found no new pin without a copy.', shortage: 'arriving' },
  unreachable: {
    text: 'Unreachable',
    none: 'No pin has lost its last copy. Pins that no peer has had are under “No copy yet”.',
    shortage: 'unreachable'
  },
  stuck: { text: 'Cannot move', none: 'The last search found no pin that cannot move.', shortage: 'stuck' },
  unplaced: { text: 'Too few holders', none: 'The last search found no pin with too few holders.', shortage: 'unplaced' },
  weakest: { text: 'Weakest', none: 'The last count found no pin that has arrived.', isWeakest: true }
} as const
type Filter = keyof typeof filters
/** Problems and the headline link to these. Their tabs are shown only while they are chosen. */
const problemFilters: readonly Filter[] = ['stuck', 'unplaced', 'weakest']

export class PinsPage implements Page {
  readonly isWide = true
  #search: string
  #filter: Filter
  /** Only the pins of this holder. */
  #peer: PeerId | undefined
  /** Only the requests of this token are listed, changed and removed. Another owner is another page, without the selection. */
  readonly #owner: string | undefined
  readonly #query: Query<IndexedPinList> = new Query<IndexedPinList>({
    intervalMs: list => pollMs[this.#isBusy(list) ? 'busy' : this.#isFiltered || this.#rows.range[0] > 0 ? 'elsewhere' : 'top'],
    key: () => {
      // The newest pins are on top, so a new one would shift the rows of a user who has scrolled down.
      const counts: Partial<Record<Filter, number>> = { ...live.shortage, failed: failedPinCount() }
      return this.#rows.range[0] === 0 && `${live.overview?.pins} ${counts[this.#filter]}`
    },
    read: signal => this.#read(signal)
  })
  /** The row with the keyboard focus. */
  #focusedRow = 0
  readonly #selected = new Map<Cid, ShownPin>()
  #debounce: ReturnType<typeof setTimeout> | undefined

  readonly #title = h('h1')
  readonly #matchCount = h('p.muted', { role: 'status' })
  readonly #input = h('input', {
    type: 'search',
    id: 'search',
    placeholder: 'Find by name or CID',
    'aria-label': 'Find by name or CID',
    autocomplete: 'off'
  })
  readonly #tabs = h('div')
  readonly #columnHeaders = h('div.row.column-headers', { 'aria-hidden': 'true' })
  readonly #emptyState = h('div.empty-state', { hidden: true })
  readonly #grid = h('div.scroll', { role: 'grid', tabindex: 0, 'aria-label': 'Pins', 'aria-multiselectable': 'true' })
  readonly #selectionBar = h('div.selection-bar.toolbar', { hidden: true, role: 'toolbar', 'aria-label': 'Selected pins' })
  readonly #rows = virtualList(
    this.#grid,
    () => (narrow.matches ? 60 : 36),
    index => this.#row(index)
  )
  readonly #frame = h('div.pins', { 'data-key': 'pins' }, this.#columnHeaders, this.#emptyState, this.#grid, this.#selectionBar)
  /** They have keys, so that the nodes of the first steps are never patched into them. */
  readonly #nodes: readonly HTMLElement[]

  constructor(params: URLSearchParams) {
    this.#search = params.get('q') ?? ''
    const state = params.get('state') ?? 'all'
    this.#filter = shownFilters().find(filter => filter === state) ?? 'all'
    this.#peer = live.members.find(({ id }) => id === params.get('peer'))?.id
    this.#owner = (!live.isRestricted && params.get('owner')) || undefined
    this.#input.value = this.#search
    this.#input.oninput = () => {
      clearTimeout(this.#debounce)
      this.#debounce = setTimeout(() => this.#show({ search: this.#input.value.trim(), filter: 'all' }), debounceMs)
    }
    this.#grid.onkeydown = event => this.#onKey(event)
    this.#grid.addEventListener('scroll', () => void this.#load())
    const search = h('div.search', this.#input, h('kbd', { 'aria-hidden': 'true' }, '/'))
    this.#nodes = [
      h('div.section-header', { 'data-key': 'title' }, this.#title, this.#matchCount),
      h('div.toolbar', { 'data-key': 'filters' }, search, !live.isRestricted && this.#ownerFilter(), this.#tabs),
      this.#frame
    ]
  }

  #ownerFilter(): Child {
    const { input, suggestions } = ownerField(this.#owner ?? '')
    const choose = () => (location.hash = this.#address(input.value.trim() || undefined))
    Object.assign(input, { placeholder: 'Any owner', ariaLabel: 'Owner', size: 12, onchange: choose })
    // The browser's button that clears the field makes no `change`.
    input.oninput = () => void (input.value === '' && this.#owner !== undefined && choose())
    return [input, suggestions]
  }

  #address(owner: string | undefined): string {
    const [search, filter] = [this.#search, this.#filter]
    const query = new URLSearchParams({
      ...(search !== '' && { q: search }),
      ...(filter !== 'all' && { state: filter }),
      ...(owner && { owner })
    })
    return `#/pins${query.size > 0 ? `?${query}` : ''}`
  }

  end(): void {
    clearTimeout(this.#debounce)
    this.#rows.end()
  }

  draw(): Child {
    const pins = live.overview?.pins ?? 0
    if (pins === 0 && !this.#query.value?.total) return firstSteps()
    const { members } = live
    const failed = failedPinCount()
    update(this.#title, [plural(pins, 'pin'), h('span.muted', titleSuffix(failed))])
    this.#frame.className = hasManyPeers() ? 'pins compact' : 'pins'
    this.#frame.style.setProperty('--peers', String(members.length))
    const name = h('span.name', 'Name', !live.isRestricted && h('span.owners', 'Owner'))
    const titles = [h('span'), name, h('span.num', 'Size'), h('span.num', 'Added'), h('span', 'Copies')]
    const shown = narrow.matches ? shortNames() : members.map(({ name }) => sanitize(name, 40))
    const names = members.map((member, at) =>
      h(isUnreachable(member) ? 'span.unreachable' : 'span', { title: sanitize(member.name) }, shown[at])
    )
    update(this.#columnHeaders, [...titles, ...names])
    this.#drawTabs()
    this.#drawSelection()
    return this.#nodes
  }

  #drawTabs(): void {
    const choose = (filter: Filter) => {
      this.#input.value = ''
      this.#show({ search: '', filter })
    }
    const shown = shownFilters().filter(filter => filter === this.#filter || !problemFilters.includes(filter))
    const choices = shown.map(filter => [filter, filters[filter].text] as const)
    update(this.#tabs, tabs('Which pins', choices, this.#peer === undefined ? this.#filter : '', choose))
  }

  #show({ search, filter }: { readonly search: string; readonly filter: Filter }): void {
    this.#search = search
    this.#filter = filter
    this.#peer = undefined
    this.#focusedRow = 0
    // An action must not affect pins that are no longer shown.
    this.#selected.clear()
    this.#query.clear()
    this.#rows.scrollTo(0)
    history.replaceState(null, '', this.#address(this.#owner))
    this.draw()
    void this.#query.refresh()
  }

  /** Reads the visible rows. A search that matches no name is tried as the beginning of a CID. */
  async #read(signal: AbortSignal): Promise<IndexedPinList> {
    const cid = tryCid(this.#search) ?? this.#search
    let list = this.#newList(this.#search === '' ? {} : { search: this.#search }, signal)
    await list.load(...this.#rows.range)
    if (list.total === 0 && tryCidPattern(cid) !== undefined) list = this.#newList({ cid }, signal)
    // The user may have scrolled meanwhile.
    await list.load(...this.#rows.range)
    const { whole } = list
    for (const cid of whole && !signal.aborted ? [...this.#selected.keys()] : [])
      if (!whole?.some(pin => pin.cid === cid)) this.#selected.delete(cid)
    return list
  }

  #newList(search: PinQuery, signal: AbortSignal): IndexedPinList {
    const chosen = filters[this.#filter]
    const query: PinQuery = {
      ...search,
      ...(this.#filter === 'failed' && live.failedQuery),
      ...('status' in chosen && { status: chosen.status }),
      ...('isWeakest' in chosen && { isWeakest: true }),
      ...('shortage' in chosen && { shortage: chosen.shortage }),
      ...(this.#peer && { peer: this.#peer }),
      ...(this.#owner && { owner: this.#owner })
    }
    return new IndexedPinList(query, asked => live.client.findPins({ ...asked, signal }))
  }

  /** Loads the rows that scrolling has brought into view. */
  async #load(): Promise<void> {
    try {
      while (await this.#query.value?.load(...this.#rows.range)) this.#drawRows()
    } catch {
      // The next reading shows the failure, if it lasts.
      this.#query.invalidate()
    }
  }

  #isBusy(list: IndexedPinList): boolean {
    const [first, end] = this.#rows.range
    const visible = Array.from({ length: end - first }, (_, at) => list.at(first + at))
    return visible.some(pin => pin && summarizePin(pin.copies).kind === 'busy')
  }

  get #isFiltered(): boolean {
    return this.#search !== '' || this.#filter !== 'all' || this.#peer !== undefined || this.#owner !== undefined
  }

  #drawRows(): void {
    const { total, isTotalExact, matches = 0 } = this.#query.value ?? {}
    const length = total ?? 0
    this.#rows.show(length)
    this.#grid.setAttribute('aria-rowcount', String(length))
    const isSearch = this.#isFiltered
    const onPeer = this.#peer && `${this.#filter === 'failed' ? 'failed ' : ''}on ${sanitize(live.nameOf(this.#peer), 40)}`
    const what = onPeer ?? (this.#filter === 'unreachable' ? 'cannot be read now' : 'found')
    const whose = this.#owner === undefined ? '' : ` of ${sanitize(this.#owner, 60)}`
    const found = `${isTotalExact ? '' : 'at least '}${plural(matches, 'pin')}${whose} ${what}`
    this.#matchCount.textContent = !isSearch || this.#query.failure !== '' ? '' : total === undefined ? 'Searching…' : found
    this.#grid.hidden = total === 0
    this.#drawEmptyState(total === 0)
  }

  #drawEmptyState(isEmpty: boolean): void {
    const cid = tryCid(this.#search)
    const noMatch = `No pin has this in its name${this.#query.value?.query.cid ? ', or at the beginning of its CID' : ''}.`
    const none = cid ? 'This is not pinned.' : this.#search !== '' ? noMatch : filters[this.#filter].none
    const text = this.#owner === undefined ? none : `No pin of ${this.#owner} was found.`
    this.#emptyState.hidden = !isEmpty
    update(this.#emptyState, [h('h2', sanitize(text)), cid && may('pin') && actionButton('Pin it', () => addDialog(cid), 'primary')])
  }

  #row(index: number): HTMLElement {
    const pin = this.#query.value?.at(index)
    if (pin === undefined)
      return h('div.row.loading', { role: 'row', 'aria-rowindex': index + 1 }, h('span'), h('span.name', { role: 'gridcell' }, '…'))
    const { cid, name, size, timestamp, copies } = pin
    const { label, kind } = summarizePin(copies, pin)
    const isSelected = this.#selected.has(cid)
    const box = h('input', {
      type: 'checkbox',
      tabindex: -1,
      'aria-label': `Select ${sanitize(name, 60) || shortId(cid)}`,
      checked: isSelected,
      onchange: () => this.#toggle(pin)
    })
    const title = name === '' ? h('span.muted', 'No name') : h('bdi', sanitize(name))
    const tone = kind === 'failed' || kind === 'unreachable' ? '.alarm' : kind === 'complete' ? '.muted' : ''
    return h(
      index === this.#focusedRow ? 'div.row.focused' : 'div.row',
      { role: 'row', id: `pin-${index}`, 'aria-rowindex': index + 1, 'aria-selected': String(isSelected) },
      h('span', { role: 'gridcell' }, may('pin') && box),
      h(
        'span.name',
        { role: 'gridcell' },
        h('a', { href: `#/pins/${cid}`, tabindex: -1 }, title),
        versionNote(pin),
        h('span.cid', shortId(cid)),
        ownersCell(pin)
      ),
      h('span.num', { role: 'gridcell' }, size === null ? '' : formatBytes(size)),
      h('span.num', { role: 'gridcell' }, timeAgo(timestamp)),
      h(`span.state${tone}` as 'span', { role: 'gridcell' }, label),
      copyCells(copies)
    )
  }

  #toggle(pin: ShownPin): void {
    if (!this.#selected.delete(pin.cid)) this.#selected.set(pin.cid, pin)
    this.#drawSelection()
  }

  #drawSelectionBar(): void {
    const pins = [...this.#selected.values()]
    const done = () => {
      this.#selected.clear()
      this.#drawSelection()
    }
    const effect = this.#unpinEffect(pins)
    this.#selectionBar.hidden = pins.length === 0
    update(this.#selectionBar, [
      h('span', `${plural(pins.length, 'pin')} selected`),
      actionButton('Try again', () => void recoverPins(pins).then(done)),
      actionButton('Copies…', () => copiesDialog(pins, { owner: this.#owner, onDone: done })),
      actionButton('Unpin', () => this.#unpin(pins)),
      this.#owner === undefined && effect && actionButton('Unpin for all', () => this.#unpin(pins, { isAll: true })),
      button('Cancel', done),
      h('p', { role: 'status' }, effect)
    ])
  }

  /** Whom the buttons for unpinning affect. Empty if that is only the user. */
  #unpinEffect(pins: readonly ShownPin[]): string {
    if (this.#owner !== undefined) return `Unpin removes only the requests of ${sanitize(this.#owner, 60)}`
    return effectOfAll(pins.flatMap(requestsIn), pins.map(ownersOfRow))
  }

  #drawSelection(): void {
    this.#drawSelectionBar()
    this.#drawRows()
  }

  #unpin(pins: readonly ShownPin[], { isAll = false } = {}): void {
    this.#selected.clear()
    this.#drawSelection()
    void unpin(pins, { owner: this.#owner, isAll, shownOwners: pins.flatMap(pin => ownersOfRow(pin).names) })
  }

  #onKey(event: KeyboardEvent): void {
    const page = Math.max(1, this.#rows.range[1] - this.#rows.range[0] - 10)
    const steps: Readonly<Record<string, number>> = {
      ArrowDown: 1,
      ArrowUp: -1,
      PageDown: page,
      PageUp: -page,
      Home: -Infinity,
      End: Infinity,
      j: 1,
      k: -1
    }
    const step = steps[event.key]
    const pin = this.#query.value?.at(this.#focusedRow)
    if (event.ctrlKey || event.metaKey || event.altKey || event.target !== this.#grid) return
    if (step !== undefined) {
      this.#focusedRow = Math.max(0, Math.min((this.#query.value?.total ?? 1) - 1, this.#focusedRow + step))
      this.#rows.scrollTo(this.#focusedRow)
      this.#grid.setAttribute('aria-activedescendant', `pin-${this.#focusedRow}`)
      this.#drawRows()
      void this.#load()
    } else if (pin === undefined) return
    else if (event.key === 'Enter') location.hash = `#/pins/${pin.cid}`
    else if ((event.key === 'x' || event.key === ' ') && may('pin')) this.#toggle(pin)
    else if (event.key === 'Delete' && may('pin') && live.readOnlyReason === '') this.#onDelete(pin)
    else return
    event.preventDefault()
  }

  #onDelete(focused: ShownPin): void {
    this.#unpin(this.#selected.size > 0 ? [...this.#selected.values()] : [focused])
  }
}

/** The versions of a site are pins of the same name, so a number tells them apart. */
function versionNote(pin: ShownPin): Child {
  const named = requestsOf(pin).filter(({ name }) => name === pin.name)
  const numbers = named.flatMap(({ key }) => versionNumberOf(key) ?? [])
  return numbers.length > 0 && h('span.muted', `v${Math.max(...numbers)}`)
}

function ownersCell(pin: ShownPin): Child {
  if (live.isRestricted) return null
  const owners = ownersOfRow(pin)
  const { names, count } = owners
  const text =
    count === 1
      ? names.join('')
      : names
          .slice(0, 2)
          .map(name => name || 'operator')
          .join(', ')
  return h(
    'span.owners',
    { title: describeOwners(owners) },
    h('bdi', sanitize(text, 130)),
    count > 2 && h('span', `+${formatCount(count - 2)}`)
  )
}

/** The most urgent fact about all pins, to follow their number. */
function titleSuffix(failed: number): string {
  const { pinning = 0, pin_queued: queued = 0 } = live.overview?.copies ?? {}
  if (live.shortage?.unreachable) return `, ${formatCount(live.shortage.unreachable)} cannot be read`
  if (failed > 0) return `, ${live.failed?.isTotalExact ? '' : 'at least '}${formatCount(failed)} failed`
  return pinning + queued > 0 ? `, ${plural(pinning + queued, 'copy', 'copies')} in progress` : ''
}

/** The lists of problems cover the whole cluster, which a token with a prefix does not see. */
function shownFilters(): readonly Filter[] {
  return (Object.keys(filters) as Filter[]).filter(filter => !live.isRestricted || !problemFilters.includes(filter))
}
