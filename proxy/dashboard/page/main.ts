/** The application shell: routing, navigation, keyboard shortcuts, dropped files and the connection status. */

import type { Right } from '../../../src/api/rights.ts'
import { messageOf } from '../../../src/errors.ts'
import { formatCount, formatLocalTime, plural, sanitize } from '../../../src/status/format.ts'
import { accessPage } from './access.ts'
import { addDialog, addFiles, dropOnDialog, droppedFiles, publicText } from './add-pins.ts'
import { openPalette } from './command-palette.ts'
import { asSentence, codeBlock, pageHeader, skeleton, toast, undoLast } from './components.ts'
import { connectPage } from './connect.ts'
import { type Child, h, nodesOf, update } from './dom.ts'
import { eventsPage } from './events.ts'
import { live, may } from './live.ts'
import { isDown, isUnreachable } from './member-state.ts'
import { namesPage } from './names.ts'
import { currentHeadline, overviewPage } from './overview.ts'
import type { Page } from './page.ts'
import { peersPage } from './peers.ts'
import { pinPage } from './pin.ts'
import { PinsPage } from './pins.ts'
import { openProblems } from './problems.ts'
import { signInPage, signOut, watchLogin } from './sign-in.ts'
import { store } from './store.ts'
import { takedownPage } from './takedown.ts'
import { TrashPage } from './trash.ts'
import { closeAddedUploads, uploadsPanel } from './uploads.ts'

interface Route {
  /** The page is hidden from users without this right. */
  readonly right?: Right
  readonly path: string
  readonly text: string
  readonly open: (params: URLSearchParams) => Page
  /** Shown beside the page's name in the navigation. */
  readonly note?: () => Child
}

const routes: readonly Route[] = [
  { path: '/', text: 'Overview', open: overviewPage, note: () => badge(openProblems().length) },
  { path: '/pins', text: 'Pins', open: params => new PinsPage(params), note: () => formatCount(live.overview?.pins ?? 0) },
  { path: '/names', text: 'Sites', open: namesPage },
  { path: '/trash', text: 'Trash', open: params => new TrashPage(params) },
  { path: '/peers', text: 'Peers', open: peersPage, note: peersNote },
  { path: '/events', text: 'Events', open: eventsPage },
  { path: '/connect', text: 'Connect', open: connectPage },
  { path: '/access', text: 'Access', open: accessPage, right: 'administer' },
  { path: '/takedown', text: 'Takedown', open: takedownPage, right: 'administer' }
]

/** The pages that the user may see. */
const visibleRoutes = () => routes.filter(({ right = 'read' }) => may(right))

/** The skeleton appears only if loading takes longer than this. */
const loadingMs = 200

function byId<E extends HTMLElement>(id: string): E {
  return document.getElementById(id) as E // index.html has them all
}
const main = byId('main')
const addButton = byId<HTMLButtonElement>('add')
const signOutButton = byId<HTMLButtonElement>('sign-out')
const icon = document.querySelector<HTMLLinkElement>('link[rel=icon]')

let page: Page | undefined
let route: Route | undefined
let isLoadingSlowly = false
let wasFailedOver = false

function badge(problems: number): Child {
  return problems > 0 && h('span.badge', { title: plural(problems, 'open problem') }, problems)
}

function peersNote(): string {
  const reachable = live.members.filter(member => !isDown(member)).length
  return reachable === live.members.length ? String(reachable) : `${reachable} of ${live.members.length}`
}

function closePage(): void {
  page?.end?.()
  page = undefined
  store.closePage()
}

function openPage(): void {
  const [path = '/', query = ''] = (location.hash.slice(1) || '/').split('?')
  route = visibleRoutes().find(one => one.path === path || (one.path === '/pins' && path.startsWith('/pins/'))) ?? routes[0]
  page = path.startsWith('/pins/') ? pinPage(path.slice('/pins/'.length)) : route?.open(new URLSearchParams(query))
  main.replaceChildren()
}

function draw(): void {
  const { connection } = live
  // A page is only shown while a peer answers, so that none can reassure during an outage.
  if (connection !== 'live' || !may(route?.right ?? 'read')) closePage()
  if (connection === 'live' && page === undefined) openPage()
  const placeholder = connection === 'locked' ? signInPage : connection === 'offline' ? offlinePage : loadingPage
  const nodes = nodesOf(page === undefined ? placeholder() : page.draw())
  const notice = page && oldDataNotice()
  main.classList.toggle('wide', page?.isWide === true && nodes.some(node => (node as Element).classList.contains('pins')))
  main.classList.toggle('stale', Boolean(notice))
  main.toggleAttribute('aria-busy', connection === 'connecting')
  document.body.classList.toggle('offline', connection === 'offline')
  update(main, nodes)
  update(byId('notices'), [page && minorityNotice(), notice, uploadsPanel()])
  drawShell()
}

/** Marks the page if one of its queries has failed or is late. */
function oldDataNotice(): Child {
  const { old } = store
  if (old.length === 0) return null
  const readAtMs = old.find(({ value }) => value !== undefined)?.readAtMs
  const failure = old.find(({ failure }) => failure !== '')?.failure
  const title = readAtMs ? `This page is out of date: it is from ${formatLocalTime(readAtMs)}. ` : 'A part of this page is missing. '
  const reason = failure ? asSentence(sanitize(failure, 600)) : 'Waiting for an answer…'
  return h('p.old', { 'data-key': 'old', role: 'alert' }, h('b', title), h('bdi', reason))
}

/** The others may be running, and may have gone on without this peer. */
function minorityNotice(): Child {
  const title = h('b', h('bdi', sanitize(live.source?.name ?? '', 40)), ' has no majority. ')
  return live.overview?.leader === null && h('p.old', { role: 'alert' }, title, 'It may not know the latest changes.')
}

function drawShell(): void {
  const { connection } = live
  const isKnown = live.overview !== undefined && connection !== 'locked'
  const isCurrent = connection === 'live' && !live.state.isOld
  addButton.hidden = !isKnown || !may('pin')
  signOutButton.hidden = connection === 'locked' || !live.isSignedIn
  addButton.setAttribute('aria-disabled', String(live.readOnlyReason !== ''))
  const links = visibleRoutes().map(({ path, text, note }) => {
    const annotation = isCurrent && note?.()
    const isOpen = page !== undefined && path === route?.path
    return h('a', { href: `#${path}`, 'aria-current': isOpen ? 'page' : null }, text, annotation && h('small', annotation))
  })
  update(byId('nav'), isKnown ? links : [])
  update(byId('connection'), connection === 'locked' ? null : connectionStatus())
  const problems = isCurrent ? openProblems().length : 0
  // A hidden tab makes no requests, so its title must not go on saying that all is well.
  const subject = route === routes[0] && isCurrent && !document.hidden ? currentHeadline().tab : route?.text
  const title = connection === 'offline' ? 'No answer · flotilla' : isKnown ? `${subject} · flotilla` : 'flotilla'
  document.title = problems > 0 ? `(${problems}) ${title}` : title
  const image = problems > 0 || connection === 'offline' ? '?file=icon-alarm.svg' : '?file=icon.svg'
  if (icon && icon.getAttribute('href') !== image) icon.setAttribute('href', image)
}

/** Which peer the dashboard is connected to. A failover is announced by a toast. */
function connectionStatus(): Child {
  const { overview, source: peer, home, connection } = live
  const isFailedOver = live.failoverOrigin !== undefined
  const keys = h('span.keys', h('kbd', navigator.platform.startsWith('Mac') ? '⌘ K' : 'Ctrl K'), ' for commands')
  if (connection === 'offline') return h('b.alarm', 'No peer answers')
  if (overview === undefined) return 'Connecting…'
  const name = sanitize(peer?.name ?? '', 40)
  const lost = home === undefined ? '' : sanitize(live.nameOf(home), 40)
  if (isFailedOver !== wasFailedOver)
    toast(isFailedOver ? `${lost} did not answer. Switched to ${name}.` : `${name} is back. Switched to it again.`)
  wasFailedOver = isFailedOver
  const user = !!live.caller?.name && h('span', 'Signed in as ', h('bdi', sanitize(live.caller.name, 64)))
  const isLost = isFailedOver && live.members.some(member => member.id === home && isUnreachable(member))
  const source = h('span', live.state.isOld ? 'Last answer from ' : 'Live from ', h('bdi', name))
  return [isLost && h('b.alarm', `${lost} does not answer.`), source, user, keys]
}

function offlinePage(): Child {
  const { failure, readAtMs, isHanging } = live.state
  const since = readAtMs > 0 ? ` since ${formatLocalTime(readAtMs)}` : ''
  return [
    pageHeader('No peer answers.', `The state of the cluster is unknown${since}. This page keeps trying, and goes on by itself.`),
    h(
      'div.stack',
      h('p', 'Check your connection, and whether the peers are running. On one of their machines, run:'),
      codeBlock('flotilla health'),
      !isHanging && h('small', 'The last attempt: ', h('bdi', sanitize(failure, 600)))
    )
  ]
}

function loadingPage(): Child {
  const gauges = [1, 1, 1].map(size => h('li.gauge', { '--size': size }, h('div.gauge-body.skeleton')))
  return isLoadingSlowly && [pageHeader(skeleton(220), skeleton(400)), h('ul.gauge-list', { 'aria-hidden': 'true' }, gauges)]
}

function closeDialogs(): void {
  for (const box of document.querySelectorAll('dialog')) box.close()
}

function add(): void {
  if (live.overview === undefined || live.connection === 'locked' || !may('pin')) return
  if (live.readOnlyReason !== '') toast(live.readOnlyReason)
  else addDialog()
}

addEventListener('hashchange', () => {
  closeDialogs()
  closePage()
  closeAddedUploads()
  draw()
  main.scrollTop = 0
  main.focus()
})
addButton.addEventListener('click', add)
signOutButton.addEventListener('click', signOut)
// Following the link would change the hash, and so the page.
document.querySelector('.skip')?.addEventListener('click', event => {
  event.preventDefault()
  main.focus()
})
matchMedia('(max-width: 860px)').addEventListener('change', draw)

addEventListener('keydown', event => {
  const isCommand = event.ctrlKey || event.metaKey
  if (isCommand && event.key === 'k') {
    event.preventDefault()
    if (!document.querySelector('dialog') && live.overview && live.connection !== 'locked')
      openPalette(visibleRoutes().map(({ path, text }) => [path, text] as const))
    return
  }
  if ((event.target as Element).closest('input, textarea, select, dialog')) return
  if (isCommand && event.key === 'z') undoLast()
  if (isCommand || event.altKey) return
  if (event.key === 'a') {
    event.preventDefault()
    add()
  } else if (event.key === '/') {
    event.preventDefault()
    focusSearch()
  }
})

function focusSearch(): void {
  const search = document.getElementById('search')
  if (search) return search.focus()
  // This listener runs after the one that draws the page. A timer could fire before both.
  addEventListener('hashchange', () => document.getElementById('search')?.focus(), { once: true })
  location.hash = '#/pins'
}

const drop = byId('drop')
const hasFiles = ({ dataTransfer }: DragEvent) => dataTransfer?.types.includes('Files') === true
// A drop is refused unless the last event was cancelled, and that is `dragenter` if the element under the pointer has just changed.
addEventListener('dragenter', event => hasFiles(event) && event.preventDefault())
addEventListener('dragover', event => {
  if (!hasFiles(event)) return
  event.preventDefault()
  update(drop, h('p', (!dropOnDialog && page?.drop?.text) || 'Drop to add to the cluster', h('br'), h('small', publicText)))
  drop.hidden = addButton.hidden
})
addEventListener('dragleave', event => {
  if (event.relatedTarget === null) drop.hidden = true
})
addEventListener('drop', event => {
  if (!hasFiles(event) || event.dataTransfer === null) return
  event.preventDefault()
  drop.hidden = true
  if (addButton.hidden) return
  const take = dropOnDialog ?? page?.drop?.take ?? (transfer => droppedFiles(transfer).then(addFiles))
  take(event.dataTransfer).catch(error => toast(`Nothing was added: ${messageOf(error)}`, undefined, { isLasting: true }))
})

store.onChange = draw
watchLogin()
live.start()
setTimeout(() => {
  isLoadingSlowly = true
  if (live.overview === undefined) draw()
}, loadingMs)
