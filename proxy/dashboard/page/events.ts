/** The Events page: what the peers decided and detected. The end of a problem is shown in the row of its beginning. */

import { durationInWords, formatLocalTime, plural, relativeDay, sanitize } from '../../../src/status/format.ts'
import type { ClusterEvent } from '../../../src/types.ts'
import { button, pageHeader, skeleton, tabs } from './components.ts'
import { type Child, h } from './dom.ts'
import { live } from './live.ts'
import type { Page } from './page.ts'
import { withPinLinks } from './pin-links.ts'
import { openProblems } from './problems.ts'
import { Query } from './store.ts'
import { trashHref } from './trash-filter.ts'

const filters = [
  ['all', 'All'],
  ['trouble', 'Problems'],
  ['decisions', 'Decisions']
] as const
/** Events that are read at once, and that each click on "Load earlier events" adds. */
const pageSize = 200
const pollMs = { withFeed: 600_000, withoutFeed: 20_000 }

/** The latest events, the newest first. @param pages how many pages of them */
export function eventsQuery(pages: () => number): Query<readonly ClusterEvent[]> {
  return new Query<readonly ClusterEvent[]>({
    intervalMs: () => pollMs[live.hasFeed ? 'withFeed' : 'withoutFeed'],
    key: () => live.eventCount,
    async read(signal) {
      const events: ClusterEvent[] = []
      for (let page = 0; page < pages() && events.length === page * pageSize; page++)
        events.push(...(await Array.fromAsync(live.client.events({ limit: pageSize, before: events.at(-1)?.id, signal }))).reverse())
      return events
    }
  })
}

export function eventsPage(params: URLSearchParams): Page {
  const only = params.get('only') ?? 'all'
  let pages = 1
  const query = eventsQuery(() => pages)
  const more = () => {
    pages++
    void query.refresh()
  }
  return {
    draw() {
      const events = query.value
      const matching = (events ?? []).filter(
        ({ kind }) => kind !== 'alert_ends' && (only === 'all' || (only === 'trouble') === (kind === 'alert_begins'))
      )
      const choose = (value: string) => (location.hash = value === 'all' ? '#/events' : `#/events?only=${value}`)
      return [
        pageHeader(titleOf(events), 'What the peers decided and detected, and why.', tabs('Which events', filters, only, choose)),
        matching.length > 0 && h('ul.events', byDay(matching, events ?? [])),
        events?.length === pages * pageSize && h('div.toolbar', button('Load earlier events', more))
      ]
    }
  }
}

function titleOf(events: readonly ClusterEvent[] | undefined): Child {
  if (events === undefined) return skeleton(240)
  const problems = openProblems().length
  if (problems > 0) return `${plural(problems, 'open problem')}.`
  if (live.isRestricted || live.overview?.problems.length) return 'Events'
  const last = events.find(({ kind }) => kind === 'alert_ends')
  if (last)
    return `No problems since ${relativeDay(last.timestamp) === 'Today' ? '' : `${relativeDay(last.timestamp)}, `}${formatLocalTime(last.timestamp)}.`
  return events.length === 0 ? 'No events yet.' : 'No problems.'
}

function byDay(shown: readonly ClusterEvent[], all: readonly ClusterEvent[]): Child {
  let day = ''
  return shown.map(event => {
    const eventDay = relativeDay(event.timestamp)
    const isNewDay = eventDay !== day
    day = eventDay
    const peer = h('span', { title: sanitize(event.peerName) }, h('bdi', sanitize(event.peerName, 60)))
    return [isNewDay && h('li.day', { 'data-key': eventDay }, eventDay), eventRow(event, all, peer)]
  })
}

/** @param peer the column with the peer's name, which a narrow list leaves out */
export function eventRow(event: ClusterEvent, all: readonly ClusterEvent[], peer?: Child): HTMLElement {
  const key = event.id ?? `${event.timestamp} ${event.peer} ${event.text}`
  return h('li', { 'data-key': key }, h('time', formatLocalTime(event.timestamp)), peer, eventText(event, all))
}

/** For a problem, also its duration. */
function eventText(event: ClusterEvent, all: readonly ClusterEvent[]): HTMLElement {
  const { author } = event
  const by = author?.name ? h('small.event-note', `by ${sanitize(author.name, 60)}`) : null
  // The Trash page does what the command in a removal's event does.
  const trash = event.text.includes('"flotilla trash restore') && h('a.event-note', { href: trashHref() }, 'Trash')
  if (event.kind !== 'alert_begins' && !trash) return h('p', h('bdi', withPinLinks(sanitize(event.text, 1_000))), ' ', by)
  const message = h('bdi', { title: sanitize(event.text, 1_000) }, withPinLinks(sanitize(withoutCommands(event.text), 1_000)))
  if (event.kind !== 'alert_begins') return h('p', message, ' ', by, ' ', trash)
  const end = endOf(event, all)
  const duration = end && `resolved after ${durationInWords(end.timestamp - event.timestamp)}`
  return h('p', message, ' ', duration ? h('small.event-note', duration) : h('small.event-note.alarm', 'ongoing'))
}

/** Cuts the text before the first advice that names a CLI command. The Overview page has that advice, or a button for it. */
function withoutCommands(text: string): string {
  const command = text.indexOf('"flotilla ')
  const end = command === -1 ? -1 : Math.max(text.lastIndexOf(': ', command), text.lastIndexOf('. ', command))
  return end === -1 ? text : `${text.slice(0, end).replace(/\. To undo it$/, '')}.`
}

/** The end of a problem that began with `begin`; `undefined` while it lasts. */
export function endOf(begin: ClusterEvent, all: readonly ClusterEvent[]): ClusterEvent | undefined {
  return all.findLast(one => one.kind === 'alert_ends' && one.timestamp >= begin.timestamp && isSameProblem(one, begin))
}

function isSameProblem(end: ClusterEvent, begin: ClusterEvent): boolean {
  return end.problem && begin.problem
    ? end.problem.id === begin.problem.id && end.problem.since === begin.problem.since
    : end.text === begin.text
}
