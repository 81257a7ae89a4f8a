/** The list of open problems, each with the buttons that resolve it. */

import { durationInWords, formatBytes, formatCount, formatLocalTime, plural, sanitize } from '../../../src/status/format.ts'
import { needingAction } from '../../../src/status/summary.ts'
import type { Problem } from '../../../src/types.ts'
import { actionButton, toast, tryChange } from './components.ts'
import { type Child, h, svg } from './dom.ts'
import { problemLink } from './headline.ts'
import { live, type Member, may } from './live.ts'
import { isUnreachable } from './member-state.ts'
import { changePeer, maintenanceMs } from './peer-change.ts'
import { pinLink, withPinLinks } from './pin-links.ts'

interface ProblemView {
  readonly title: string
  readonly text: string
  /** The recommended one comes first. */
  readonly actions: readonly (HTMLElement | false)[]
}

export function openProblems(): readonly Problem[] {
  return live.overview === undefined ? [] : needingAction(live.overview)
}

/** The worst problem comes first, and only its first action is highlighted. */
export function problemList(problems: readonly Problem[]): Child {
  const row = (problem: Problem, index: number) => {
    const { title, text, actions } = viewOf(problem)
    const shown = actions.filter(action => action !== false)
    if (index === 0 && shown[0]?.nodeName === 'BUTTON') shown[0].classList.add('primary')
    return h(
      'li',
      { 'data-key': problem.id },
      svg('svg.alarm-icon', { viewBox: '0 0 18 18', role: 'img', 'aria-label': 'Needs attention' }, svg('path', { d: 'M9 1 18 17H0z' })),
      h('h2', h('bdi', withPinLinks(sanitize(title, 600), { isNamed: true }))),
      text !== '' && h('p', h('bdi', sanitize(text, 1_200))),
      shown.length > 0 && h('div.toolbar', shown)
    )
  }
  // A customer's problems are in the headline. Their remedies are an operator's.
  const rows = [...(live.isRestricted ? [] : problems.map(row)), ...failedRow()]
  return rows.length > 0 && h('ul.problems', { 'aria-label': 'Problems' }, rows)
}

/** One row for the failed pins of all peers, without the alarm icon: the usual cause is content that no node provides. */
function failedRow(): readonly HTMLElement[] {
  const { failed } = live
  if (failed === undefined || failed.total === 0) return []
  const { pins, total, isTotalExact } = failed
  const lost = openProblems().find(({ code }) => code === 'pins-lost-everywhere')?.figures.pins ?? 0
  if (!live.isRestricted && isTotalExact && total <= lost) return []
  const named = pins.map(({ cid, name }, at) => [at > 0 && ', ', pinLink(cid, name)])
  // Unreadable copies have the same status. They stay unreadable if no member has the block, or Kubo cannot overwrite it.
  const hasUnreadable = openProblems().some(({ code }) => code === 'pins-unreadable')
  const what = hasUnreadable ? 'could not be fetched or read' : 'could not be fetched'
  const outlook = hasUnreadable ? 'The peers have not been able to replace some bad blocks.' : 'The peers keep trying.'
  const title = h(
    'h2',
    `${isTotalExact ? '' : 'At least '}${plural(failedPinCount(), 'pin')} ${what}: `,
    named,
    total > pins.length && ', …'
  )
  const actions = [
    h('a.button', { href: '#/pins?state=failed' }, 'Show them'),
    may('pin') && actionButton('Try again now', () => void recoverAll())
  ]
  return [
    h(
      'li',
      { 'data-key': 'pins-failed' },
      h('span'),
      title,
      h('p', `Each pin's page shows the reason. ${outlook}`),
      h('div.toolbar', actions)
    )
  ]
}

/** The number of pins, not copies, that have failed. If there are too many to count, the most that one peer has. */
export function failedPinCount(): number {
  const { total = 0, isTotalExact = true } = live.failed ?? {}
  return isTotalExact ? total : Math.max(total, ...live.members.map(member => (isUnreachable(member) ? 0 : member.failed)))
}

function viewOf(problem: Problem): ProblemView {
  const { code, peers, figures, since, text, help } = problem
  const member = peers.length === 1 ? live.members.find(({ id }) => id === peers[0]) : undefined
  const advice = help.map(one => one.text).join(' ')
  const isAdmin = may('administer')
  switch (code) {
    case 'peer-unreachable':
      if (member === undefined || member.duty === 'maintenance') break
      return {
        title: `${member.name} has not answered for ${durationInWords(Date.now() - since)}. Will it come back?`,
        text: repinningText(member, figures, since) ?? advice,
        actions: [
          isAdmin && actionButton('Yes, wait for it', () => void startMaintenance(member)),
          isAdmin && actionButton('No, it is lost…', () => changePeer(member, 'remove'))
        ]
      }
    case 'denied-content-kept':
      return { title: text, text: advice, actions: [isAdmin && h('a.button', { href: '#/takedown' }, 'Show what keeps them')] }
    case 'kubo-full':
    case 'kubo-nearly-full':
      if (member === undefined) break
      return {
        title: `${member.name} has ${formatBytes(figures.free_bytes ?? member.freeBytes ?? 0)} left${figures.max_bytes ? ` of ${formatBytes(figures.max_bytes)}` : ''}`,
        text: `${code === 'kubo-full' ? 'It' : 'When it is full, it'} gets only pins that are on every peer. Its copies stay. ${advice}`,
        actions: [
          isAdmin && actionButton('Collect garbage', () => void collectGarbage(member)),
          isAdmin && actionButton('Drain…', () => changePeer(member, 'drained'))
        ]
      }
  }
  const link = problemLink(problem, member)
  return { title: text, text: advice, actions: link ? [h('a.button', { href: link.href }, link.text)] : [] }
}

function repinningText({ pinned }: Member, figures: Problem['figures'], since: number): string | undefined {
  const { pins_copied: copied, seconds_until_copied: seconds } = figures
  if (seconds !== undefined)
    return `If it does not, pins that have too few copies without it are copied from their other holders, from ${formatLocalTime(Math.max(Date.now(), since) + seconds * 1_000)} on.`
  if (copied === undefined) return undefined
  return `Meanwhile its copies are recreated on other peers: ${formatCount(copied)} of ${formatCount(pinned)} so far. If it returns, the rest stays as it is.`
}

async function startMaintenance({ id, name, duty = 'full' }: Member): Promise<void> {
  const undo = () => void tryChange(() => live.client.setDuty(id, duty))
  if (await tryChange(() => live.client.setDuty(id, 'maintenance', { forMs: maintenanceMs })))
    toast(
      `${sanitize(name, 60)} is in maintenance for ${durationInWords(maintenanceMs)}. Its pins are not copied elsewhere meanwhile.`,
      undo
    )
}

async function collectGarbage({ name }: Member): Promise<void> {
  toast('Collecting garbage on all peers. This takes a while.')
  let removed = 0
  const isDone = await tryChange(async () => {
    for await (const { cid } of live.client.collectGarbage()) if (cid !== null) removed++
  })
  if (isDone) toast(`${plural(removed, 'block')} removed. ${sanitize(name, 60)} has no garbage left.`)
}

async function recoverAll(): Promise<void> {
  toast('Every peer tries its failed pins again.')
  await tryChange(async () => {
    for await (const _ of live.client.recoverAll({ scrub: 'none' }));
  })
}
