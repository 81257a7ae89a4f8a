/** The Overview page: the headline, open problems, and what each peer holds. */

import { plural } from '../../../src/status/format.ts'
import { activitySection } from './activity.ts'
import { backupSection } from './backup.ts'
import { watchBalance } from './balance.ts'
import { capacityLine, diskGauge, gaugeList, movesLine } from './capacity-gauge.ts'
import { pageHeader, section } from './components.ts'
import { type Child, h } from './dom.ts'
import { watchDrains } from './drains.ts'
import { eventRow, eventsQuery } from './events.ts'
import { firstSteps } from './first-steps.ts'
import { type Headline, headlineOf } from './headline.ts'
import { live } from './live.ts'
import { ownSites } from './names.ts'
import type { Page } from './page.ts'
import { openProblems, problemList } from './problems.ts'
import { publishedSection } from './published.ts'
import { Query } from './store.ts'
import { allowanceSection } from './usage.ts'

const latestMax = 5
const activityMs = 60_000

export function currentHeadline(): Headline {
  const { overview, shortage, isRestricted } = live
  if (overview === undefined) throw new Error('a headline needs an overview')
  return headlineOf({ overview, shortage, isRestricted, hour: new Date().getHours() })
}

export function overviewPage(): Page {
  const drawRest = live.isRestricted ? customerSections() : clusterSections()
  return { draw: () => draw(drawRest) }
}

function draw(drawRest: () => Child): Child {
  const problems = openProblems()
  if (!live.isRestricted && live.overview?.pins === 0 && (problems.length === 0 || live.lastRemoval)) return firstSteps()
  const { title, text, tolerance, links } = currentHeadline()
  const top = pageHeader(title, [text, tolerance && [h('br'), tolerance], links.map(({ text, href }) => [h('br'), h('a', { href }, text)])])
  return [top, problemList(problems), drawRest()]
}

/** A token with a prefix does not get the numbers of the cluster, which would show as zeros. */
function customerSections(): () => Child {
  const drawSites = ownSites()
  return () => [drawSites(), allowanceSection(live.caller)]
}

function clusterSections(): () => Child {
  const history = eventsQuery(() => 1)
  const activity = new Query({ intervalMs: activityMs, read: signal => live.client.activity({ signal }) })
  const [drains, drawBalance] = [watchDrains(), watchBalance()]
  return () => {
    const { members, overview } = live
    const events = history.value ?? []
    const latest = events.filter(({ kind }) => kind !== 'alert_ends').slice(0, latestMax)
    const rows = latest.map(event => eventRow(event, events))
    const latestEvents = section('Latest', h('a', { href: '#/events' }, 'All events'), h('ul.events.short', rows))
    const gauges = members.map(member => diskGauge(member, drains.labelOf(member)))
    return [
      section(plural(members.length, 'peer'), undefined, capacityLine(), movesLine(), gaugeList(gauges)),
      drains.draw(),
      drawBalance(),
      publishedSection(),
      backupSection(overview?.backup),
      h('div.columns', activity.value ? activitySection(activity.value, events) : h('div'), latestEvents)
    ]
  }
}
