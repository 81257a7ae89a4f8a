/** The list of pins: any number of them to search and to scroll, with what was just added on top. */
import { tryCidPattern } from '../../../src/text/cid-pattern.ts'
import { tryCid } from '../../../src/text/codec.ts'
import type { Cid, PeerId, PeerStatus, PinQuery, ShownPin } from '../../../src/types.ts'
import { type Arrival, addDialog, arrivals, forget } from './adding.ts'
import { isAway, isCrowd, shortNames } from './capacity-gauge.ts'
import { firstSteps } from './first-steps.ts'
import { live } from './live.ts'
import { type Child, h, nodesOf, update } from './nodes.ts'
import type { Page } from './page.ts'
import { button, changing, copyButton } from './parts.ts'
import { copiesDialog, recoverPins, unpin } from './pin-changes.ts'
import { PinList } from './pin-list.ts'
import { failedPins } from './problems.ts'
import { may } from './rights.ts'
import { scrolling } from './scrolling.ts'
import { cells, knownSizes, linkTo, standing } from './standing.ts'
import { bytes, count, many, plain, short, when } from './words.ts'

const narrow = matchMedia('(max-width: 860px)')
const typingMs = 200
/** Rows whose copies are on their way are read again after this time, and others more seldom. */
const busyMs = { followed: 15_000, alone: 2_500 }
const calmMs = 20_000
/** Rows for what was just added. The others are counted. */
const arrivalsMax = 6

const filters = {
  all: { text: 'All', none: 'No pins.' },
  busy: { text: 'On their way', none: 'Nothing is on its way.', status: ['pinning', 'pin_queued'] },
  failed: { text: 'Failed', none: 'No peer that answers has a failed copy.' },
  short: { text: 'Too few copies', none: 'The last count found no pin with too few copies.', shortage: 'short' },
  arriving: { text: 'No copy yet', none: 'The last count found no new pin without a copy.', shortage: 'arriving' },
  unreachable: {
    text: 'Need you',
    none: 'No pin has lost its last copy. Pins that no peer has had are under “No copy yet”.',
    shortage: 'unreachable'
  },
  stuck: { text: 'Cannot move', none: 'The last search found no pin that cannot move.', shortage: 'stuck' },
  unplaced: { text: 'Too few holders', none: 'The last search found no pin with too few holders.', shortage: 'unplaced' }
} as const
type Filter = keyof typeof filters
/** Problems link to these. Their tabs are shown only while they are chosen. */
const problemFilters: readonly Filter[] = ['stuck', 'unplaced']

export function pinsPage(params: URLSearchParams): Page {
  const page = new PinsPage(params)
  return { isWide: true, draw: () => page.draw(), end: () => page.end() }
}

class PinsPage {
  #search: string
  #filter: Filter
  /** Only the pins of this holder. */
  #peer: PeerId | undefined
  /** No name has the search in it, and it may be the beginning of a CID. */
  #isByCid = false
  #list: PinList
  /** The place of the row that the keys move. */
  #at = 0
  /** Chosen pins. */
  readonly #picked = new Map<Cid, ShownPin>()
  readonly #removed = new Set<Cid>()
  #gaps: readonly number[] = []
  /** The figures for which the list was read. */
  #figures = ''
  #typing: ReturnType<typeof setTimeout> | undefined
  #failure = ''
  #readMs = 0
  readonly #timer = setInterval(() => void this.#readAgain(), 1_000)

  readonly #title = h('h1')
  readonly #found = h('p.soft', { role: 'status' })
  readonly #input = h('input', {
    type: 'search',
    id: 'search',
    placeholder: 'Find by name or CID',
    'aria-label': 'Find by name or CID',
    autocomplete: 'off'
  })
  readonly #tabs = h('div.tabs', { role: 'group', 'aria-label': 'Which pins' })
  readonly #titles = h('div.row.titles', { 'aria-hidden': 'true' })
  readonly #fresh = h('div.fresh', { role: 'region', 'aria-label': 'Just added' })
  readonly #nothing = h('div.nothing', { hidden: true })
  readonly #box = h('div.scroll', { role: 'grid', tabindex: 0, 'aria-label': 'Pins', 'aria-multiselectable': 'true' })
  readonly #choice = h('div.picked.bar', { hidden: true, role: 'toolbar', 'aria-label': 'Chosen pins' })
  readonly #rows = scrolling(
    this.#box,
    () => (narrow.matches ? 60 : 36),
    place => this.#row(place)
  )
  readonly #frame: HTMLElement
  readonly #nodes: readonly HTMLElement[]

  constructor(params: URLSearchParams) {
    this.#search = params.get('q') ?? ''
    const state = params.get('state') ?? 'all'
    this.#filter = shownFilters().find(filter => filter === state) ?? 'all'
    this.#peer = live.members.find(({ id }) => id === params.get('peer'))?.id
    this.#input.value = this.#search
    this.#input.oninput = () => {
      clearTimeout(this.#typing)
      this.#typing = setTimeout(() => this.#show({ search: this.#input.value.trim(), filter: 'all' }), typingMs)
    }
    this.#box.onkeydown = event => this.#press(event)
    this.#box.addEventListener('scroll', () => void this.#load())
    this.#frame = h('div.pins', null, this.#titles, this.#fresh, this.#nothing, this.#box, this.#choice)
    const search = h('div.search', null, this.#input, h('kbd', { 'aria-hidden': 'true' }, '/'))
    this.#nodes = [h('div.between', null, this.#title, this.#found), h('div.bar', null, search, this.#tabs), this.#frame]
    this.#list = this.#newList()
    void this.#load()
  }

  end(): void {
    live.watch(this, [], () => {})
    clearInterval(this.#timer)
    clearTimeout(this.#typing)
    this.#rows.end()
  }

  draw(): Child {
    const pins = live.overview?.pins ?? 0
    if (pins === 0 && arrivals.length === 0 && this.#list.total === 0) return firstSteps()
    const { members } = live
    const { pinning = 0, pin_queued: queued = 0 } = live.overview?.copies ?? {}
    const [failed, unreachable] = [failedPins(), live.shortage?.unreachable ?? 0]
    const busy = pinning + queued
    const state =
      unreachable > 0
        ? `, ${count(unreachable)} cannot be read`
        : failed > 0
          ? `, ${live.failed?.isTotalExact ? '' : 'at least '}${count(failed)} failed`
          : busy > 0
            ? `, ${many(busy, 'copy on its way', 'copies on their way')}`
            : ''
    update(this.#title, nodesOf([many(pins, 'pin'), h('span.soft', null, state)]))
    this.#frame.className = isCrowd() ? 'pins many' : 'pins'
    this.#frame.style.setProperty('--peers', String(members.length))
    const titles = ['', 'Name', 'Size', 'Added', 'Copies'].map((text, at) => h(at === 2 || at === 3 ? 'span.num' : 'span', null, text))
    const shown = narrow.matches ? shortNames() : members.map(({ name }) => plain(name, 40))
    const names = members.map((member, at) => h(isAway(member) ? 'span.away' : 'span', { title: plain(member.name) }, shown[at]))
    update(this.#titles, [...titles, ...names])
    update(
      this.#tabs,
      shownFilters().flatMap(filter => (filter === this.#filter || !problemFilters.includes(filter) ? [this.#tab(filter)] : []))
    )
    this.#drawArrivals()
    this.#drawChoice()
    // The newest pins are on top, so a new one moves all others.
    const counts: Partial<Record<Filter, number>> = { ...live.shortage, failed }
    const figures = `${pins} ${counts[this.#filter]}`
    if (figures !== this.#figures && this.#figures !== '' && this.#rows.range[0] === 0) void this.#renew()
    this.#figures = figures
    this.#drawRows()
    return this.#nodes
  }

  #tab(filter: Filter): HTMLElement {
    const choose = () => {
      this.#input.value = ''
      this.#show({ search: '', filter })
    }
    return h(
      'button',
      { type: 'button', 'aria-pressed': String(this.#filter === filter && this.#peer === undefined), onclick: choose },
      filters[filter].text
    )
  }

  #show({ search, filter }: { readonly search: string; readonly filter: Filter }): void {
    this.#search = search
    this.#filter = filter
    this.#peer = undefined
    this.#isByCid = false
    this.#figures = ''
    this.#at = 0
    this.#list = this.#newList()
    this.#rows.reach(0)
    const query = new URLSearchParams({ ...(search !== '' && { q: search }), ...(filter !== 'all' && { state: filter }) })
    history.replaceState(null, '', `#/pins${query.size > 0 ? `?${query}` : ''}`)
    this.draw()
    void this.#load()
  }

  #newList(): PinList {
    const chosen = filters[this.#filter]
    const query: PinQuery = {
      ...(this.#search !== '' && (this.#isByCid ? { cid: tryCid(this.#search) ?? this.#search } : { search: this.#search })),
      ...(this.#filter === 'failed' && live.failedQuery),
      ...('status' in chosen && { status: chosen.status }),
      ...('shortage' in chosen && { shortage: chosen.shortage }),
      ...(this.#peer && { peer: this.#peer })
    }
    return new PinList(query, asked => live.client.findPins(asked))
  }

  /** Reads the list again, and shows the old one until then. */
  async #renew(): Promise<void> {
    const [before, list] = [this.#list, this.#newList()]
    const [first, end] = this.#rows.range
    await list.load(first, Math.max(end, 1)).catch(() => {})
    if (list.total === undefined || before !== this.#list) return
    this.#list = list
    this.#readMs = Date.now()
    this.#drawRows(() => true)
    // Somebody may have scrolled meanwhile.
    await this.#load()
  }

  async #load(): Promise<void> {
    const list = this.#list
    try {
      const [first, end] = this.#rows.range
      const isChanged = await list.load(this.#placeOf(first), this.#placeOf(Math.max(end, 1)) + this.#gaps.length)
      if (list !== this.#list) return
      this.#failure = ''
      if (!isChanged) return
      this.#readMs = Date.now()
      this.#findCid(list)
      this.#drawRows(() => true)
      // The rows may have moved on meanwhile.
      await this.#load()
    } catch (error) {
      this.#failure = String((error as Error).message)
      this.#drawRows()
    }
  }

  /** A CID is no part of a name. */
  #findCid(list: PinList): void {
    if (list.total !== 0 || this.#isByCid) return
    const cid = tryCid(this.#search) ?? this.#search
    if (tryCidPattern(cid) === undefined) return
    this.#isByCid = true
    this.#list = this.#newList()
  }

  async #readAgain(): Promise<void> {
    if (document.hidden || live.connection !== 'live' || this.#list.total === undefined) return
    const [first, end] = this.#rows.range
    const seen = Array.from({ length: end - first }, (_, at) => this.#list.at(this.#placeOf(first + at))).filter(pin => pin !== undefined)
    const busy = seen.filter(({ copies }) => standing(copies).kind === 'busy').map(({ cid }) => cid)
    const isBusy = busy.length > 0
    live.watch(this, busy, (cid, peer, copy) => this.#hear(cid, peer, copy))
    if (Date.now() - this.#readMs < (isBusy ? busyMs[live.isFollowing ? 'followed' : 'alone'] : calmMs)) return
    this.#readMs = Date.now()
    await this.#renew()
  }

  #hear(cid: Cid, peer: PeerId, copy: PeerStatus): void {
    for (const place of this.#list.placesOf(new Set([cid]))) {
      const pin = this.#list.at(place)
      if (pin) this.#list.replace(place, { ...pin, copies: new Map([...pin.copies, [peer, copy]]) })
    }
    this.#drawRows(() => true)
  }

  /** What was just added, or removed, is not shown a second time. */
  #hidden(): ReadonlySet<Cid> {
    const added = this.#isFiltered ? [] : arrivals.flatMap(({ cid }) => cid ?? [])
    return new Set([...added, ...this.#removed])
  }

  get #isFiltered(): boolean {
    return this.#search !== '' || this.#filter !== 'all' || this.#peer !== undefined
  }

  #placeOf(row: number): number {
    return this.#gaps.reduce((place, gap) => (gap <= place ? place + 1 : place), row)
  }

  #drawRows(isStale?: (place: number) => boolean): void {
    const gaps = this.#list.placesOf(this.#hidden())
    const isOther = gaps.join() !== this.#gaps.join()
    this.#gaps = gaps
    const { total, isTotalExact, matches } = this.#list
    const length = Math.max(0, (total ?? 0) - gaps.length)
    this.#rows.show(length, isOther ? () => true : isStale)
    this.#box.setAttribute('aria-rowcount', String(length))
    const isSearch = this.#isFiltered
    const onPeer = this.#peer && `${this.#filter === 'failed' ? 'failed ' : ''}on ${plain(live.nameOf(this.#peer), 40)}`
    const what = onPeer ?? (this.#filter === 'unreachable' ? 'cannot be read now' : 'found')
    const found = `${isTotalExact ? '' : 'at least '}${many(Math.max(0, matches - gaps.length), 'pin')} ${what}`
    this.#found.textContent = !isSearch ? '' : total === undefined ? 'Looking…' : found
    this.#box.hidden = total !== undefined && length === 0
    this.#drawNothing(total !== undefined && length === 0 && (isSearch || arrivals.length === 0))
  }

  #drawNothing(isEmpty: boolean): void {
    const cid = tryCid(this.#search)
    const text =
      this.#failure ||
      (cid
        ? 'This is not pinned.'
        : this.#search !== ''
          ? `No pin has this in its name${this.#isByCid ? ', or at the beginning of its CID' : ''}.`
          : filters[this.#filter].none)
    this.#nothing.hidden = !isEmpty && this.#failure === ''
    update(this.#nothing, nodesOf([h('h2', null, plain(text)), cid && may('pin') && changing('Pin it', () => addDialog(cid), 'primary')]))
  }

  #row(place: number): HTMLElement {
    const pin = this.#list.at(this.#placeOf(place))
    if (pin === undefined)
      return h('div.row.coming', { role: 'row', 'aria-rowindex': place + 1 }, h('span'), h('span.name', { role: 'gridcell' }, '…'))
    const { cid, name, size, timestamp, copies } = pin
    if (size !== null) knownSizes.set(cid, size)
    const { word, kind } = standing(copies, pin)
    const isPicked = this.#picked.has(cid)
    const box = h('input', {
      type: 'checkbox',
      tabindex: -1,
      'aria-label': `Choose ${plain(name, 60) || short(cid)}`,
      checked: isPicked,
      onchange: () => this.#pick(pin)
    })
    const title = name === '' ? h('span.soft', null, 'No name') : h('bdi', null, plain(name))
    const soft = kind === 'failed' || kind === 'unreachable' ? '.alarmed' : kind === 'complete' ? '.soft' : ''
    return h(
      place === this.#at ? 'div.row.at' : 'div.row',
      { role: 'row', id: `pin-${place}`, 'aria-rowindex': place + 1, 'aria-selected': String(isPicked) },
      h('span', { role: 'gridcell' }, may('pin') && box),
      h('span.name', { role: 'gridcell' }, h('a', { href: `#/pins/${cid}`, tabindex: -1 }, title), h('span.cid', null, short(cid))),
      h('span.num', { role: 'gridcell' }, size === null ? '' : bytes(size)),
      h('span.num', { role: 'gridcell' }, when(timestamp)),
      h(`span.state${soft}` as 'span', { role: 'gridcell' }, word),
      cells(copies)
    )
  }

  #pick(pin: ShownPin): void {
    if (!this.#picked.delete(pin.cid)) this.#picked.set(pin.cid, pin)
    this.#drawChoice()
    this.#drawRows(() => true)
  }

  #drawChoice(): void {
    const pins = [...this.#picked.values()]
    const done = () => {
      this.#picked.clear()
      this.#drawChoice()
      this.#drawRows(() => true)
    }
    this.#choice.hidden = pins.length === 0
    update(this.#choice, [
      h('span', null, `${many(pins.length, 'pin')} chosen`),
      changing('Try again', () => void recoverPins(pins).then(done)),
      changing('Copies…', () => copiesDialog(pins, done)),
      changing('Unpin', () => this.#unpin(pins)),
      button('Cancel', done)
    ])
  }

  #unpin(pins: readonly ShownPin[]): void {
    const draw = () => {
      this.#drawChoice()
      this.#drawRows(() => true)
    }
    for (const { cid } of pins) this.#removed.add(cid)
    this.#picked.clear()
    draw()
    void unpin(pins, {
      onBack: () => {
        for (const { cid } of pins) this.#removed.delete(cid)
        draw()
      }
    })
  }

  #press(event: KeyboardEvent): void {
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
    const pin = this.#list.at(this.#placeOf(this.#at))
    if (event.ctrlKey || event.metaKey || event.altKey || event.target !== this.#box) return
    if (step !== undefined) {
      this.#at = Math.max(0, Math.min((this.#list.total ?? 1) - this.#gaps.length - 1, this.#at + step))
      this.#rows.reach(this.#at)
      this.#box.setAttribute('aria-activedescendant', `pin-${this.#at}`)
      this.#drawRows(() => true)
      void this.#load()
    } else if (pin === undefined) return
    else if (event.key === 'Enter') location.hash = `#/pins/${pin.cid}`
    else if ((event.key === 'x' || event.key === ' ') && may('pin')) this.#pick(pin)
    else if (event.key === 'Delete' && may('pin') && live.hindrance === '')
      this.#unpin(this.#picked.size > 0 ? [...this.#picked.values()] : [pin])
    else return
    event.preventDefault()
  }

  #drawArrivals(): void {
    const rest = arrivals.length - arrivalsMax
    const more = rest > 0 && h('p.soft.more', { 'data-key': 'more' }, `and ${count(rest)} more`)
    update(this.#fresh, nodesOf([arrivals.slice(0, arrivalsMax).map(arrivalRow), more]))
    this.#fresh.hidden = arrivals.length === 0 || this.#isFiltered
  }
}

/** Copies are counted for the whole cluster, which a token with a prefix does not see. */
function shownFilters(): readonly Filter[] {
  return (Object.keys(filters) as Filter[]).filter(filter => !live.isRestricted || !('shortage' in filters[filter]))
}

const keys = new WeakMap<Arrival, string>()
let lastKey = 0

/** A larger row, with the progress on each peer in its column. */
function arrivalRow(arrival: Arrival): HTMLElement {
  const { name, cid, size, sent, copies, failure, hidden } = arrival
  const key = keys.get(arrival) ?? String(++lastKey)
  keys.set(arrival, key)
  const { word, kind } = standing(copies)
  const link = cid && linkTo(cid)
  const title = name === '' ? (cid ? short(cid) : 'No name') : h('bdi', null, plain(name))
  const state = failure !== '' ? 'Not added' : sent < 1 ? `Sending ${Math.floor(sent * 100)} %` : word
  return h(
    'div.row',
    { 'data-key': key },
    h('span'),
    h(
      'span.name',
      null,
      cid ? h('a', { href: `#/pins/${cid}` }, title) : h('b', null, title),
      link && copyButton(link, 'Copy link'),
      hidden.length > 0 &&
        h('span.soft.reason', { title: plain(hidden.join(', '), 600) }, `${many(hidden.length, 'hidden name')} left out`),
      failure !== '' && h('span.alarmed.reason', { title: plain(failure, 600) }, plain(failure)),
      (failure !== '' || kind === 'complete' || sent < 1) &&
        button(sent < 1 && failure === '' ? 'Stop' : 'Close', () => forget(arrival), 'quiet')
    ),
    h('span.num', null, size === undefined ? '' : bytes(size)),
    h('span.num', null, 'just now'),
    h(failure === '' ? 'span.state' : 'span.state.alarmed', null, state),
    cells(copies, true)
  )
}
