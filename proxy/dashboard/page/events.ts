/** What the peers decided and noticed. The end of a problem stands with its beginning. */
import type { ClusterEvent } from '../../../src/types.ts'
import { live } from './live.ts'
import { type Child, h } from './nodes.ts'
import type { Page } from './page.ts'
import { head, tabs } from './parts.ts'
import { withPinLinks } from './pin-links.ts'
import { problemsNow } from './problems.ts'
import { dayName, hourOf, many, plain, span } from './words.ts'

const filters = [
  ['all', 'All'],
  ['trouble', 'Trouble'],
  ['decisions', 'Decisions']
] as const
/** Events that are drawn at once. */
const step = 200

export function eventsPage(params: URLSearchParams): Page {
  const only = params.get('only') ?? 'all'
  let shownMax = step
  const more = () => {
    shownMax += step
    void live.readEarlierEvents().finally(() => live.onChange())
  }
  return {
    draw() {
      const { events } = live
      const found = (events ?? []).filter(
        ({ kind }) => kind !== 'alert_ends' && (only === 'all' || (only === 'trouble') === (kind === 'alert_begins'))
      )
      const choose = (value: string) => (location.hash = value === 'all' ? '#/events' : `#/events?only=${value}`)
      return [
        head(titleOf(events), 'What the peers decided and noticed, with the reason.', tabs('Which events', filters, only, choose)),
        found.length > 0 && h('ul.events', null, byDay(found.slice(0, shownMax), events ?? [])),
        (found.length > shownMax || live.hasEarlierEvents) &&
          h('div.bar', null, h('button', { type: 'button', onclick: more }, 'Earlier ones'))
      ]
    }
  }
}

function titleOf(events: readonly ClusterEvent[] | undefined): Child {
  if (events === undefined) return h('span.bone', { '--wide': '240px' }, '\u00a0')
  const problems = problemsNow().length
  if (problems > 0) return `${many(problems, 'thing is', 'things are')} wrong now.`
  if (live.isRestricted || live.overview?.problems.length) return 'Events'
  const last = events.find(({ kind }) => kind === 'alert_ends')
  if (last) return `Quiet since ${dayName(last.timestamp) === 'Today' ? '' : `${dayName(last.timestamp)}, `}${hourOf(last.timestamp)}.`
  return events.length === 0 ? 'Nothing has happened yet.' : 'All is quiet.'
}

function byDay(shown: readonly ClusterEvent[], all: readonly ClusterEvent[]): Child {
  let day = ''
  return shown.map(event => {
    const own = dayName(event.timestamp)
    const isNew = own !== day
    day = own
    return [
      isNew && h('li.day', { 'data-key': own }, own),
      h(
        'li',
        { 'data-key': keyOf(event) },
        h('time', null, hourOf(event.timestamp)),
        h('span', { title: plain(event.peerName) }, h('bdi', null, plain(event.peerName, 60))),
        text(event, all)
      )
    ]
  })
}

/** Without the name of the peer, for a narrow list. */
export function eventLines(shown: readonly ClusterEvent[], all: readonly ClusterEvent[]): Child {
  return shown.map(event => h('li', { 'data-key': keyOf(event) }, h('time', null, hourOf(event.timestamp)), text(event, all)))
}

function keyOf({ id, timestamp, peer, text }: ClusterEvent): string {
  return id ?? `${timestamp} ${peer} ${text}`
}

/** Of trouble also how long it lasted. */
function text(event: ClusterEvent, all: readonly ClusterEvent[]): HTMLElement {
  const { author } = event
  const by = author?.name ? h('small.over', null, `by ${plain(author.name, 60)}`) : null
  if (event.kind !== 'alert_begins') return h('p', null, h('bdi', null, withPinLinks(plain(event.text, 1_000))), ' ', by)
  const said = h('bdi', { title: plain(event.text, 1_000) }, withPinLinks(plain(withoutCommands(event.text), 1_000)))
  const end = endOf(event, all)
  return h(
    'p',
    null,
    said,
    ' ',
    end ? h('small.over', null, `over after ${span(end.timestamp - event.timestamp)}`) : h('small.over.alarmed', null, 'not over yet')
  )
}

/** Ends before the first advice that names a command. The first page has the advice, or a button for it. */
function withoutCommands(text: string): string {
  const command = text.indexOf('"flotilla ')
  const end = command === -1 ? -1 : Math.max(text.lastIndexOf(': ', command), text.lastIndexOf('. ', command))
  return end === -1 ? text : `${text.slice(0, end)}.`
}

/** The end of a problem that began with `begin`; `undefined` while it lasts. */
export function endOf(begin: ClusterEvent, all: readonly ClusterEvent[]): ClusterEvent | undefined {
  return all.findLast(one => one.kind === 'alert_ends' && one.timestamp >= begin.timestamp && isSame(one, begin))
}

function isSame(end: ClusterEvent, begin: ClusterEvent): boolean {
  return end.problem && begin.problem
    ? end.problem.id === begin.problem.id && end.problem.since === begin.problem.since
    : end.text === begin.text
}
