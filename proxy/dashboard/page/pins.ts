/** The Pins page: a searchable virtual list of any number of pins, with the recently added ones on top. */

import { messageOf } from '../../../src/errors.ts'
import { requestsOf, versionNumberOf } from '../../../src/pin-requests.ts'
import { formatBytes, formatCount, plural, sanitize, shortId, timeAgo } from '../../../src/status/format.ts'
import { tryCidPattern } from '../../../src/text/cid-pattern.ts'
import { tryCid } from '../../../src/text/codec.ts'
import type { Cid, PeerId, PeerStatus, Pin, PinQuery, ShownPin } from '../../../src/types.ts'
import { addDialog, dismiss, type RecentPin, recentPins } from './add-pins.ts'
import { hasManyPeers, shortNames } from './capacity-gauge.ts'
import { actionButton, asSentence, button, copyButton, tabs } from './components.ts'
import { type Child, h, update } from './dom.ts'
import { firstSteps } from './first-steps.ts'
import { gatewayLink } from './gateway-links.ts'
import { live, may } from './live.ts'
import { isUnreachable } from './member-state.ts'
import { describeOwners, effectOfAll, ownerField, ownersOfRow, requestsIn } from './owners.ts'
import type { Page } from './page.ts'
import { copiesDialog, recoverPins } from './pin-changes.ts'
import { IndexedPinList } from './pin-list.ts'
import { copyCells, knownSizes, summarizePin } from './pin-summary.ts'
import { failedPinCount } from './problems.ts'
import { unpin } from './unpin.ts'
import { virtualList } from './virtual-list.ts'

const narrow = matchMedia('(max-width: 860px)')
const debounceMs = 200
/** Poll intervals: while a visible row is still being pinned, and otherwise. */
const busyPollMs = { withFeed: 15_000, withoutFeed: 2_500 }
const idlePollMs = 20_000
/** Rows for recently added pins. Further ones are only counted. */
const recentRowsMax = 6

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
  /** No name matched the search, so it is treated as a CID pattern. */
  #isByCid = false
  #list: IndexedPinList
  /** The row with the keyboard focus. */
  #focusedRow = 0
  readonly #selected = new Map<Cid, ShownPin>()
  readonly #removed = new Set<Cid>()
  /** Indexes of the list that get no row, see {@link #hidden}. */
  #gaps: readonly number[] = []
  /** The pin counts when the list was read. A change means that it is stale. */
  #counts = ''
  #debounce: ReturnType<typeof setTimeout> | undefined
  #failure = ''
  #readMs = 0
  readonly #timer = setInterval(() => void this.#poll(), 1_000)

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
  readonly #recent = h('div.recent', { role: 'region', 'aria-label': 'Just added' })
  readonly #emptyState = h('div.empty-state', { hidden: true })
  readonly #grid = h('div.scroll', { role: 'grid', tabindex: 0, 'aria-label': 'Pins', 'aria-multiselectable': 'true' })
  readonly #selectionBar = h('div.selection-bar.toolbar', { hidden: true, role: 'toolbar', 'aria-label': 'Selected pins' })
  readonly #rows = virtualList(
    this.#grid,
    () => (narrow.matches ? 60 : 36),
    index => this.#row(index)
  )
  readonly #frame = h('div.pins', this.#columnHeaders, this.#recent, this.#emptyState, this.#grid, this.#selectionBar)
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
      h('div.section-header', this.#title, this.#matchCount),
      h('div.toolbar', search, !live.isRestricted && this.#ownerFilter(), this.#tabs),
      this.#frame
    ]
    this.#list = this.#newList()
    void this.#load()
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
    live.watch(this, [], () => {})
    clearInterval(this.#timer)
    clearTimeout(this.#debounce)
    this.#rows.end()
  }

  draw(): Child {
    const pins = live.overview?.pins ?? 0
    if (pins === 0 && recentPins.length === 0 && this.#list.total === 0) return firstSteps()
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
    this.#drawRecentPins()
    this.#drawSelectionBar()
    // The newest pins are on top, so a new one shifts all others.
    const counts: Partial<Record<Filter, number>> = { ...live.shortage, failed }
    const currentCounts = `${pins} ${counts[this.#filter]}`
    if (currentCounts !== this.#counts && this.#counts !== '' && this.#rows.range[0] === 0) void this.#reload()
    this.#counts = currentCounts
    this.#drawRows()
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
    this.#isByCid = false
    this.#counts = ''
    this.#focusedRow = 0
    this.#list = this.#newList()
    this.#rows.scrollTo(0)
    history.replaceState(null, '', this.#address(this.#owner))
    this.draw()
    void this.#load()
  }

  #newList(): IndexedPinList {
    const chosen = filters[this.#filter]
    const query: PinQuery = {
      ...(this.#search !== '' && (this.#isByCid ? { cid: tryCid(this.#search) ?? this.#search } : { search: this.#search })),
      ...(this.#filter === 'failed' && live.failedQuery),
      ...('status' in chosen && { status: chosen.status }),
      ...('isWeakest' in chosen && { isWeakest: true }),
      ...('shortage' in chosen && { shortage: chosen.shortage }),
      ...(this.#peer && { peer: this.#peer }),
      ...(this.#owner && { owner: this.#owner })
    }
    return new IndexedPinList(query, asked => live.client.findPins(asked))
  }

  /** Reloads the list, and shows the old one until the new one has arrived. */
  async #reload(): Promise<void> {
    const [before, list] = [this.#list, this.#newList()]
    const [first, end] = this.#rows.range
    await list.load(first, Math.max(end, 1)).catch(() => {})
    if (list.total === undefined || before !== this.#list) return
    this.#list = list
    this.#readMs = Date.now()
    this.#drawRows(() => true)
    // The user may have scrolled meanwhile.
    await this.#load()
  }

  async #load(): Promise<void> {
    const list = this.#list
    try {
      const [first, end] = this.#rows.range
      const isChanged = await list.load(this.#indexOfRow(first), this.#indexOfRow(Math.max(end, 1)) + this.#gaps.length)
      if (list !== this.#list) return
      this.#failure = ''
      if (!isChanged) return
      this.#readMs = Date.now()
      this.#findCid(list)
      this.#drawRows(() => true)
      // The user may have scrolled meanwhile.
      await this.#load()
    } catch (error) {
      this.#failure = asSentence(messageOf(error))
      this.#drawRows()
    }
  }

  /** Falls back to a search by CID if no name matches. */
  #findCid(list: IndexedPinList): void {
    if (list.total !== 0 || this.#isByCid) return
    const cid = tryCid(this.#search) ?? this.#search
    if (tryCidPattern(cid) === undefined) return
    this.#isByCid = true
    this.#list = this.#newList()
  }

  async #poll(): Promise<void> {
    if (document.hidden || live.connection !== 'live' || this.#list.total === undefined) return
    const [first, end] = this.#rows.range
    const visible = Array.from({ length: end - first }, (_, at) => this.#list.at(this.#indexOfRow(first + at))).filter(
      pin => pin !== undefined
    )
    const busy = visible.filter(({ copies }) => summarizePin(copies).kind === 'busy').map(({ cid }) => cid)
    const isBusy = busy.length > 0
    live.watch(this, busy, (cid, peer, copy) => this.#onCopyChange(cid, peer, copy))
    if (Date.now() - this.#readMs < (isBusy ? busyPollMs[live.hasFeed ? 'withFeed' : 'withoutFeed'] : idlePollMs)) return
    this.#readMs = Date.now()
    await this.#reload()
  }

  #onCopyChange(cid: Cid, peer: PeerId, copy: PeerStatus): void {
    for (const index of this.#list.indexesOf(new Set([cid]))) {
      const pin = this.#list.at(index)
      if (pin) this.#list.replace(index, { ...pin, copies: new Map([...pin.copies, [peer, copy]]) })
    }
    this.#drawRows(() => true)
  }

  /** Pins that get no row: those that are shown on top as recently added, and those that were just unpinned. */
  #hidden(): ReadonlySet<Cid> {
    const added = this.#isFiltered ? [] : recentPins.flatMap(({ cid }) => cid ?? [])
    return new Set([...added, ...this.#removed])
  }

  get #isFiltered(): boolean {
    return this.#search !== '' || this.#filter !== 'all' || this.#peer !== undefined || this.#owner !== undefined
  }

  #indexOfRow(row: number): number {
    return this.#gaps.reduce((index, gap) => (gap <= index ? index + 1 : index), row)
  }

  #drawRows(isStale?: (index: number) => boolean): void {
    const gaps = this.#list.indexesOf(this.#hidden())
    const haveGapsChanged = gaps.join() !== this.#gaps.join()
    this.#gaps = gaps
    const { total, isTotalExact, matches } = this.#list
    const length = Math.max(0, (total ?? 0) - gaps.length)
    this.#rows.show(length, haveGapsChanged ? () => true : isStale)
    this.#grid.setAttribute('aria-rowcount', String(length))
    const isSearch = this.#isFiltered
    const onPeer = this.#peer && `${this.#filter === 'failed' ? 'failed ' : ''}on ${sanitize(live.nameOf(this.#peer), 40)}`
    const what = onPeer ?? (this.#filter === 'unreachable' ? 'cannot be read now' : 'found')
    const whose = this.#owner === undefined ? '' : ` of ${sanitize(this.#owner, 60)}`
    const found = `${isTotalExact ? '' : 'at least '}${plural(Math.max(0, matches - gaps.length), 'pin')}${whose} ${what}`
    this.#matchCount.textContent = !isSearch || this.#failure !== '' ? '' : total === undefined ? 'Searching…' : found
    this.#grid.hidden = total !== undefined && length === 0
    this.#drawEmptyState(total !== undefined && length === 0 && (isSearch || recentPins.length === 0))
  }

  #drawEmptyState(isEmpty: boolean): void {
    const cid = tryCid(this.#search)
    const noMatch = `No pin has this in its name${this.#isByCid ? ', or at the beginning of its CID' : ''}.`
    const none = cid ? 'This is not pinned.' : this.#search !== '' ? noMatch : filters[this.#filter].none
    const text = this.#failure || (this.#owner === undefined ? none : `No pin of ${this.#owner} was found.`)
    this.#emptyState.hidden = !isEmpty && this.#failure === ''
    update(this.#emptyState, [h('h2', sanitize(text)), cid && may('pin') && actionButton('Pin it', () => addDialog(cid), 'primary')])
  }

  #row(index: number): HTMLElement {
    const pin = this.#list.at(this.#indexOfRow(index))
    if (pin === undefined)
      return h('div.row.loading', { role: 'row', 'aria-rowindex': index + 1 }, h('span'), h('span.name', { role: 'gridcell' }, '…'))
    const { cid, name, size, timestamp, copies } = pin
    if (size !== null) knownSizes.set(cid, size)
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
      actionButton('Copies…', () => copiesDialog(pins, { owner: this.#owner, onDone: () => void this.#reload().then(done) })),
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
    this.#drawRows(() => true)
  }

  #unpin(pins: readonly ShownPin[], { isAll = false } = {}): void {
    for (const { cid } of pins) this.#removed.add(cid)
    this.#selected.clear()
    this.#drawSelection()
    const onKept = (kept: readonly Pin[]) => {
      for (const { cid } of kept) this.#removed.delete(cid)
      this.#drawSelection()
      void this.#reload()
    }
    void unpin(pins, { owner: this.#owner, isAll, shownOwners: pins.flatMap(pin => ownersOfRow(pin).names), onKept })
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
    const pin = this.#list.at(this.#indexOfRow(this.#focusedRow))
    if (event.ctrlKey || event.metaKey || event.altKey || event.target !== this.#grid) return
    if (step !== undefined) {
      this.#focusedRow = Math.max(0, Math.min((this.#list.total ?? 1) - this.#gaps.length - 1, this.#focusedRow + step))
      this.#rows.scrollTo(this.#focusedRow)
      this.#grid.setAttribute('aria-activedescendant', `pin-${this.#focusedRow}`)
      this.#drawRows(() => true)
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

  #drawRecentPins(): void {
    const rest = recentPins.length - recentRowsMax
    const more = rest > 0 && h('p.muted.more', { 'data-key': 'more' }, `and ${formatCount(rest)} more`)
    update(this.#recent, [recentPins.slice(0, recentRowsMax).map(recentPinRow), more])
    this.#recent.hidden = recentPins.length === 0 || this.#isFiltered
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

/** A taller row, with the progress of each peer in its column. */
function recentPinRow(recent: RecentPin): HTMLElement {
  const { key, name, cid, size, sent, copies, failure, hidden } = recent
  const { label, kind } = summarizePin(copies)
  const link = cid && gatewayLink(cid)
  const title = name === '' ? (cid ? shortId(cid) : 'No name') : h('bdi', sanitize(name))
  const isUploading = cid === undefined
  const uploadState = sent < 1 ? `Uploading ${Math.floor(sent * 100)} %` : 'Making copies'
  const state = failure !== '' ? 'Not added' : isUploading ? uploadState : label
  return h(
    'div.row',
    { 'data-key': key },
    h('span'),
    h(
      'span.name',
      cid ? h('a', { href: `#/pins/${cid}` }, title) : h('b', title),
      link && copyButton(link, 'Copy link'),
      hidden.length > 0 &&
        h('span.muted.reason', { title: sanitize(hidden.join(', '), 600) }, `${plural(hidden.length, 'hidden file')} skipped`),
      failure !== '' && h('span.alarm.reason', { title: sanitize(failure, 600) }, sanitize(failure)),
      (failure !== '' || kind === 'complete' || isUploading) &&
        button(sent < 1 && failure === '' ? 'Stop' : 'Close', () => dismiss(recent), 'quiet')
    ),
    h('span.num', size === undefined ? '' : formatBytes(size)),
    h('span.num', 'just now'),
    h(failure === '' ? 'span.state' : 'span.state.alarm', state),
    copyCells(copies, true)
  )
}
