/** The first page: whether all is well, what needs somebody, and what the peers hold. */
import { activitySection } from './activity.ts'
import { arrivals } from './adding.ts'
import { fleet, freeBytesOf, memberVessel } from './capacity-gauge.ts'
import { eventLines } from './events.ts'
import { firstSteps } from './first-steps.ts'
import { live } from './live.ts'
import { type Child, h } from './nodes.ts'
import type { Page } from './page.ts'
import { head } from './parts.ts'
import { problemList, problemsNow } from './problems.ts'
import { publishedSection } from './published.ts'
import { type Verdict, verdictOf } from './verdict.ts'
import { bytes, hourOf, many } from './words.ts'

const latestMax = 5

export function verdict(): Verdict {
  const { overview, connection, seenMs, shortage, isRestricted } = live
  if (connection === 'offline' || overview === undefined) {
    const text = `What you see is from ${hourOf(seenMs)}. This page keeps asking all of them.`
    return { title: 'No peer answers.', text, tab: 'No answer', links: [] }
  }
  return verdictOf({ overview, shortage, isRestricted, hour: new Date().getHours() })
}

export function overviewPage(): Page {
  return { draw }
}

function draw(): Child {
  const { overview, members, events = [], activity = [] } = live
  const problems = problemsNow()
  if (overview?.pins === 0 && arrivals.length === 0 && problems.length === 0) return firstSteps()
  const { title, text, links } = verdict()
  const top = head(title, [text, links.map(({ text, href }) => [h('br'), h('a', { href }, text)])])
  // The figures below are hidden from such a reader, and would be shown as zeros.
  if (live.isRestricted) return top
  const free = freeBytesOf(members)
  const latest = events.filter(({ kind }) => kind !== 'alert_ends').slice(0, latestMax)
  return [
    top,
    problemList(problems),
    h(
      'section',
      null,
      h('div.between', null, h('h2', null, many(members.length, 'peer')), free !== null && h('small', null, `${bytes(free)} free in all.`)),
      fleet(members.map(memberVessel))
    ),
    publishedSection(),
    h(
      'div.pair',
      null,
      activitySection(activity, events),
      h(
        'section',
        null,
        h('div.between', null, h('h2', null, 'Latest'), h('a', { href: '#/events' }, 'All events')),
        h('ul.events.short', null, eventLines(latest, events))
      )
    )
  ]
}
