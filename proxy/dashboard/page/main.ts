/** The frame: which page is open, where others are, and whom the page talks to. */
import { messageOf } from '../../../src/errors.ts'
import type { Right } from '../../../src/tokens.ts'
import { accessPage } from './access.ts'
import { addDialog, addFiles, droppedFiles } from './adding.ts'
import { isAway, isDown } from './capacity-gauge.ts'
import { connectPage } from './connect.ts'
import { eventsPage } from './events.ts'
import { live } from './live.ts'
import { type Child, h, nodesOf, update } from './nodes.ts'
import { overviewPage, verdict } from './overview.ts'
import type { Page } from './page.ts'
import { palette } from './palette.ts'
import { say, sentence, undoLast } from './parts.ts'
import { peersPage } from './peers.ts'
import { pinPage } from './pin.ts'
import { pinsPage } from './pins.ts'
import { problemsNow } from './problems.ts'
import { may } from './rights.ts'
import { signInPage } from './sign-in.ts'
import { count, plain } from './words.ts'

interface Entry {
  /** Others do not see the page. */
  readonly right?: Right
  readonly path: string
  readonly text: string
  readonly open: (params: URLSearchParams) => Page
  /** What stands beside the name of the page. */
  readonly note?: () => Child
}

const all: readonly Entry[] = [
  { path: '/', text: 'Overview', open: overviewPage, note: () => badge(problemsNow().length) },
  { path: '/pins', text: 'Pins', open: pinsPage, note: () => count(live.overview?.pins ?? 0) },
  { path: '/peers', text: 'Peers', open: peersPage, note: peersNote },
  { path: '/events', text: 'Events', open: eventsPage },
  { path: '/connect', text: 'Connect', open: connectPage },
  { path: '/access', text: 'Access', open: accessPage, right: 'administer' }
]

/** The pages that the reader may see. */
const shown = () => all.filter(({ right = 'read' }) => may(right))

const loadingMs = 200

function byId<E extends HTMLElement>(id: string): E {
  return document.getElementById(id) as E // they stand in index.html
}
const main = byId('main')
const addButton = byId<HTMLButtonElement>('add')
const signOutButton = byId<HTMLButtonElement>('sign-out')
const icon = document.querySelector<HTMLLinkElement>('link[rel=icon]')

let page: Page | undefined
let entry: Entry | undefined
let isLate = false
let wasFailedOver = false

function badge(problems: number): Child {
  return problems > 0 && h('span.badge', { title: `${problems} need you` }, problems)
}

function peersNote(): string {
  const here = live.members.filter(member => !isDown(member)).length
  return here === live.members.length ? String(here) : `${here} of ${live.members.length}`
}

function openPage(): void {
  const [path = '/', query = ''] = (location.hash.slice(1) || '/').split('?')
  page?.end?.()
  entry = shown().find(one => one.path === path || (one.path === '/pins' && path.startsWith('/pins/'))) ?? all[0]
  page = path.startsWith('/pins/') ? pinPage(decodeURIComponent(path.slice('/pins/'.length))) : entry?.open(new URLSearchParams(query))
  main.replaceChildren()
}

function draw(): void {
  const isLocked = live.connection === 'locked'
  if (isLocked) {
    page?.end?.()
    page = undefined
  } else if (page === undefined && live.overview !== undefined) openPage()
  const nodes = nodesOf(
    isLocked ? signInPage() : page === undefined ? (live.connection === 'offline' ? nobody() : isLate && bones()) : page.draw()
  )
  main.classList.toggle('wide', page?.isWide === true && nodes.some(node => (node as Element).classList.contains('pins')))
  main.classList.toggle('stale', live.connection === 'offline')
  main.toggleAttribute('aria-busy', page === undefined && !isLocked)
  update(main, nodes)
  drawFrame(isLocked)
}

function drawFrame(isLocked: boolean): void {
  const isKnown = live.overview !== undefined && !isLocked
  addButton.hidden = !isKnown || !may('pin')
  signOutButton.hidden = isLocked || !live.isSignedIn
  addButton.setAttribute('aria-disabled', String(live.hindrance !== ''))
  const links = shown().map(({ path, text, note }) => {
    const beside = note?.()
    return h('a', { href: `#${path}`, 'aria-current': path === entry?.path ? 'page' : null }, text, beside && h('small', null, beside))
  })
  update(byId('nav'), isKnown ? links : [])
  update(byId('source'), nodesOf(isLocked ? null : source()))
  const problems = isKnown ? problemsNow().length : 0
  const title = !isKnown ? 'flotilla' : entry === all[0] ? `${verdict().tab} · flotilla` : `${entry?.text} · flotilla`
  document.title = problems > 0 ? `(${problems}) ${title}` : title
  const image = problems > 0 ? '?file=icon-alarm.svg' : '?file=icon.svg'
  if (icon && icon.getAttribute('href') !== image) icon.setAttribute('href', image)
}

/** Whom the page talks to. If that changes, it says so. */
function source(): Child {
  const { overview, source: peer, home, connection, isFailedOver } = live
  const keys = [h('br'), h('kbd', null, navigator.platform.startsWith('Mac') ? '⌘ K' : 'Ctrl K'), ' goes anywhere']
  if (connection === 'offline') return [h('b.alarmed', null, 'No peer answers'), keys]
  if (overview === undefined) return 'Asking…'
  const name = plain(peer?.name ?? '', 40)
  const lost = home === undefined ? '' : plain(live.nameOf(home), 40)
  if (isFailedOver !== wasFailedOver)
    say(isFailedOver ? `${lost} did not answer. This page goes on with ${name}.` : `${name} is back, and this page talks to it again.`)
  wasFailedOver = isFailedOver
  const isLost = isFailedOver && live.members.some(member => member.id === home && isAway(member))
  return [isLost && h('b.alarmed', null, `${lost} does not answer. `), 'Live from ', h('bdi', null, name), keys]
}

function nobody(): Child {
  return h(
    'div.head',
    null,
    h('div', null, h('h1', null, 'No peer answers.'), h('p', null, `${sentence(plain(live.failure, 600))} This page keeps asking.`))
  )
}

/** The shape of what will come. */
function bones(): Child {
  const bone = (tag: 'h1' | 'p', wide: number) => h(`${tag}.bone` as 'p', { 'aria-hidden': 'true', '--wide': `${wide}px` }, '\u00a0')
  const vessels = [1, 1, 1].map(size => h('li.vessel', { '--size': size }, h('div.hold.bone')))
  return [h('div.head', null, h('div', null, bone('h1', 220), bone('p', 400))), h('ul.fleet', { 'aria-hidden': 'true' }, vessels)]
}

function add(): void {
  if (live.overview === undefined || live.connection === 'locked' || !may('pin')) return
  if (live.hindrance !== '') say(live.hindrance)
  else addDialog()
}

addEventListener('hashchange', () => {
  if (live.connection === 'locked' || live.overview === undefined) return
  document.querySelector('dialog')?.close()
  openPage()
  draw()
  main.scrollTop = 0
  main.focus()
})
addButton.addEventListener('click', add)
signOutButton.addEventListener('click', () => live.signOut())
// As an address, the link would open another page.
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
      palette(shown().map(({ path, text }) => [path, text] as const))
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
    if (!document.getElementById('search')) location.hash = '#/pins'
    setTimeout(() => document.getElementById('search')?.focus())
  }
})

const drop = byId('drop')
const hasFiles = ({ dataTransfer }: DragEvent) => dataTransfer?.types.includes('Files') === true
addEventListener('dragover', event => {
  if (!hasFiles(event)) return
  event.preventDefault()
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
  if (live.hindrance !== '') return say(live.hindrance)
  document.querySelector('dialog')?.close()
  void droppedFiles(event.dataTransfer).then(addFiles, error => say(`Nothing was added: ${messageOf(error)}`))
})

live.onChange = draw
live.start()
setTimeout(() => {
  isLate = true
  if (live.overview === undefined) draw()
}, loadingMs)
