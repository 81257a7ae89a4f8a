/** Problems as questions or facts, with buttons that are answers. */
import type { Problem } from '../../../src/types.ts'
import { isAway } from './capacity-gauge.ts'
import { live, type Member } from './live.ts'
import { type Child, h } from './nodes.ts'
import { attempt, changing, say, sign } from './parts.ts'
import { changePeer } from './peer-change.ts'
import { pinLink, withPinLinks } from './pin-links.ts'
import { may } from './rights.ts'
import { needingAction, problemLink } from './verdict.ts'
import { bytes, count, hourOf, many, plain, span } from './words.ts'

const waitMs = 2 * 3_600_000

interface Question {
  readonly title: string
  readonly text: string
  /** The first one is what most people should do. */
  readonly answers: readonly (HTMLElement | false)[]
}

export function problemsNow(): readonly Problem[] {
  return live.overview === undefined ? [] : needingAction(live.overview)
}

/** The worst first. Only its first answer stands out. */
export function problemList(problems: readonly Problem[]): Child {
  const row = (problem: Problem, place: number) => {
    const { title, text, answers } = questionOf(problem)
    const shown = answers.filter(answer => answer !== false)
    if (place === 0 && shown[0]?.nodeName === 'BUTTON') shown[0].classList.add('primary')
    return h(
      'li',
      { 'data-key': problem.id },
      sign(),
      h('h2', null, h('bdi', null, withPinLinks(plain(title, 600), { isNamed: true }))),
      text !== '' && h('p', null, h('bdi', null, plain(text, 1_200))),
      shown.length > 0 && h('div.bar', null, shown)
    )
  }
  const rows = [...problems.map(row), ...failedRow()]
  return rows.length > 0 && h('ul.problems', { 'aria-label': 'Problems' }, rows)
}

/** One row for all peers, without the sign of an alarm: the cause is usually content that nobody offers. */
function failedRow(): readonly HTMLElement[] {
  const { failed } = live
  if (failed === undefined || failed.total === 0) return []
  const { pins, total, isTotalExact } = failed
  const named = pins.map(({ cid, name }, at) => [at > 0 && ', ', pinLink(cid, name)])
  // Such copies have the same status, but no attempt repairs them.
  const hasUnreadable = problemsNow().some(({ code }) => code === 'pins-unreadable')
  const what = hasUnreadable ? 'could not be fetched or read' : 'could not be fetched'
  const fate = hasUnreadable ? 'A copy that Kubo cannot read stays so until you repair it.' : 'The peers keep trying.'
  return [
    h(
      'li',
      { 'data-key': 'pins-failed' },
      h('span'),
      h('h2', null, `${isTotalExact ? '' : 'At least '}${many(failedPins(), 'pin')} ${what}: `, named, total > pins.length && ', …'),
      h('p', null, `The page of a pin has the reason. ${fate}`),
      h(
        'div.bar',
        null,
        h('a.button', { href: '#/pins?state=failed' }, 'Show them'),
        may('pin') && changing('Try again now', () => void recoverAll())
      )
    )
  ]
}

/** Pins with a failed copy, not copies. If there are too many to count, those of the peer that has most. */
export function failedPins(): number {
  const { total = 0, isTotalExact = true } = live.failed ?? {}
  return isTotalExact ? total : Math.max(total, ...live.members.map(member => (isAway(member) ? 0 : member.failed)))
}

function questionOf(problem: Problem): Question {
  const { code, peers, figures, since, text, help } = problem
  const member = live.members.find(({ id }) => id === peers[0])
  const advice = help.map(one => one.text).join(' ')
  const isAdmin = may('administer')
  switch (code) {
    case 'peer-unreachable':
      if (member === undefined || member.duty === 'maintenance') break
      return {
        title: `${member.name} has not answered for ${span(Date.now() - since)}. Will it come back?`,
        text: whatHappens(member, figures, since) ?? advice,
        answers: [
          isAdmin && changing('Yes, wait for it', () => void waitFor(member)),
          isAdmin && changing('No, it is lost…', () => changePeer(member, 'remove'))
        ]
      }
    case 'kubo-full':
    case 'kubo-nearly-full':
      if (member === undefined) break
      return {
        title: `${member.name} has ${bytes(figures.free_bytes ?? member.freeBytes ?? 0)} left${figures.max_bytes ? ` of ${bytes(figures.max_bytes)}` : ''}`,
        text: `${code === 'kubo-full' ? 'It takes no new pins.' : 'When it is full, it takes no new pins.'} What it has stays. ${advice}`,
        answers: [
          isAdmin && changing('Clear what nobody pins', () => void collect(member)),
          isAdmin && changing('Move pins away…', () => changePeer(member, 'drained'))
        ]
      }
  }
  const link = problemLink(problem, member)
  return { title: text, text: advice, answers: link ? [h('a.button', { href: link.href }, link.text)] : [] }
}

function whatHappens({ pinned }: Member, figures: Problem['figures'], since: number): string | undefined {
  const { pins_copied: copied, seconds_until_copied: seconds } = figures
  if (seconds !== undefined)
    return `If it does not, pins that have too few copies without it are copied from their other holders, from ${hourOf(Math.max(Date.now(), since) + seconds * 1_000)} on.`
  if (copied === undefined) return undefined
  return `Until you say so, its copies are made again on the others: ${count(copied)} of ${count(pinned)} so far. If it returns, the rest stays as it is.`
}

async function waitFor({ id, name, duty = 'full' }: Member): Promise<void> {
  const back = () => void attempt(() => live.client.setDuty(id, duty))
  if (await attempt(() => live.client.setDuty(id, 'maintenance', { forMs: waitMs })))
    say(`${plain(name, 60)} is not missed for ${span(waitMs)}, and nothing is copied meanwhile.`, back)
}

async function collect({ name }: Member): Promise<void> {
  say('The Kubos remove what nobody pins. This takes a while.')
  let removed = 0
  const isDone = await attempt(async () => {
    for await (const { cid } of live.client.collectGarbage()) if (cid !== null) removed++
  })
  if (isDone) say(`${many(removed, 'block')} removed. ${plain(name, 60)} has as much room as it can get in this way.`)
}

async function recoverAll(): Promise<void> {
  say('Every peer tries its failed pins again.')
  await attempt(async () => {
    for await (const _ of live.client.recoverAll());
  })
}
