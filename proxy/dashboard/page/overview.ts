/** The Overview page: the headline, open problems, and what each peer holds. */

import { formatLocalTime, plural } from '../../../src/status/format.ts'
import { activitySection } from './activity.ts'
import { recentPins } from './add-pins.ts'
import { backupSection } from './backup.ts'
import { balanceSection } from './balance.ts'
import { capacityLine, diskGauge, gaugeList, movesLine } from './capacity-gauge.ts'
import { pageHeader, section } from './components.ts'
import { type Child, h } from './dom.ts'
import { eventRow } from './events.ts'
import { firstSteps } from './first-steps.ts'
import { type Headline, headlineOf } from './headline.ts'
import { live } from './live.ts'
import { ownSites } from './names.ts'
import type { Page } from './page.ts'
import { openProblems, problemList } from './problems.ts'
import { publishedSection } from './published.ts'
import { allowanceSection } from './usage.ts'

const latestMax = 5

export function currentHeadline(): Headline {
  const { overview, connection, updatedAtMs, shortage, isRestricted } = live
  if (connection === 'offline' || overview === undefined) {
    const text = `Showing data from ${formatLocalTime(updatedAtMs)}. Retrying all peers…`
    return { title: 'No peer answers.', text, tab: 'No answer', links: [] }
  }
  return headlineOf({ overview, shortage, isRestricted, hour: new Date().getHours() })
}

export function overviewPage(): Page {
  const sites = live.isRestricted ? ownSites() : undefined
  return { draw: () => draw(sites?.draw()), end: () => sites?.end() }
}

function draw(sites: Child): Child {
  const { overview, members, events = [], activity = [] } = live
  const problems = openProblems()
  if (!sites && overview?.pins === 0 && recentPins.length === 0 && (problems.length === 0 || live.lastRemoval)) return firstSteps()
  const { title, text, tolerance, links } = currentHeadline()
  const top = pageHeader(title, [text, tolerance && [h('br'), tolerance], links.map(({ text, href }) => [h('br'), h('a', { href }, text)])])
  // A token with a prefix does not get the numbers of the cluster, which would show as zeros.
  if (live.isRestricted) return [top, problemList(problems), sites, allowanceSection(live.caller)]
  const latest = events.filter(({ kind }) => kind !== 'alert_ends').slice(0, latestMax)
  const rows = latest.map(event => eventRow(event, events))
  const latestEvents = section('Latest', h('a', { href: '#/events' }, 'All events'), h('ul.events.short', rows))
  return [
    top,
    problemList(problems),
    section(plural(members.length, 'peer'), undefined, capacityLine(), movesLine(), gaugeList(members.map(diskGauge))),
    balanceSection(),
    publishedSection(),
    backupSection(overview?.backup),
    h('div.columns', activitySection(activity, events), latestEvents)
  ]
}
