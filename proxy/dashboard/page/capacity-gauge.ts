/** A gauge for one peer. Its fill level is the used part of the disk, or the fetched part of a pin; its width is the size of the disk. */

import { capacityText } from '../../../src/status/capacity.ts'
import { durationInWords, formatCount, formatTransfer, fraction, plural, sanitize } from '../../../src/status/format.ts'
import { type Child, h } from './dom.ts'
import { live, type Member } from './live.ts'
import { isDown, isNearlyFull, isUnreachable, queueLabel, spaceLabel, spaceOf } from './member-state.ts'

export interface GaugeOptions {
  readonly key: string
  readonly name: string
  /** Shown beside the name. */
  readonly note?: Child
  /** CSS classes for the state. */
  readonly kind?: string
  /** Relative width. */
  readonly size?: number
  /** From 0 to 1. */
  readonly level: number
  /** The projected level after a planned change, drawn as a dashed line. */
  readonly after?: number | undefined
  /** Labels inside the gauge, and below it. */
  readonly top?: Child
  readonly bottom?: Child
  readonly foot?: Child
  readonly link?: string
}

export function gauge({ key, name, note, kind = '', size, level, after, top, bottom, foot, link }: GaugeOptions): HTMLElement {
  const label = h('bdi', sanitize(name, 60))
  const title = link ? h('a', { href: link, title: sanitize(name) }, label) : h('b', { title: sanitize(name) }, label)
  const [topLabel, bottomLabel] = [top && h('p', top), bottom && h('p.bottom', bottom)]
  // The fill line must not cross a label: if one side is too small for its label, both go to the other side.
  const body = [
    after !== undefined && h('i.projected', { '--projected': `${Math.round(100 * Math.min(1, after))}%` }),
    h('div.gauge-free', level <= 0.67 && topLabel, level < 0.33 && bottomLabel),
    h('div.gauge-used', level > 0.67 && topLabel, level >= 0.33 && bottomLabel)
  ]
  return h(
    'li',
    { class: `gauge ${kind}`, '--size': size, 'data-key': key },
    h('div.gauge-title', title, note && h('small', note)),
    h('div.gauge-body', { '--level': `${Math.round(100 * level)}%` }, body),
    foot && h('div.note', foot)
  )
}

export function gaugeList(gauges: readonly HTMLElement[], label?: string): HTMLElement {
  return h(hasManyPeers() ? 'ul.gauge-list.compact' : 'ul.gauge-list', { 'aria-label': label }, gauges)
}

/** With many peers the gauges have equal widths and wrap, and the peer columns of the pin list are narrow. */
export function hasManyPeers(): boolean {
  return live.members.length > 6
}

/** Two-letter labels for narrow columns: the letters after the names' common prefix. */
export function shortNames(): readonly string[] {
  const names = live.members.map(({ name }) => sanitize(name, 40))
  const [first = ''] = names
  const isCommon = (at: number) => names.length > 1 && names.every(name => name.length > at + 1 && name[at] === first[at])
  let prefixLength = 0
  while (isCommon(prefixLength)) prefixLength++
  return names.map(name => name.slice(prefixLength, prefixLength + 2))
}

/** The label of a gauge in a plan. */
export function fullLabel(level: number): Child {
  return gaugeLabel(`${Math.round(100 * level)} %`, 'full')
}

export function gaugeLabel(value: Child, caption: Child): Child {
  return [h('b', value), h('span', caption)]
}

/** The gauge of a peer's disk. @param duty its duty in words */
export function diskGauge(member: Member, duty: string): HTMLElement {
  const { used, max } = spaceOf(member)
  const isOffline = isUnreachable(member)
  const isExpected = member.duty === 'maintenance'
  const [amount, caption] = spaceLabel(member) ?? ['?', 'used']
  return gauge({
    key: member.id,
    name: member.name,
    note: member.role === 'leader' && 'leader',
    kind: isDown(member) ? `unreachable${isOffline && isExpected ? ' expected' : ''}` : isNearlyFull(member) ? 'low' : '',
    link: '#/peers',
    size: gaugeWidth(max),
    level: max === null ? 0 : fraction(used, max),
    top: gaugeLabel(amount, caption),
    bottom: gaugeLabel(formatCount(member.pinned), `${member.pinned === 1 ? 'copy' : 'copies'}${isDown(member) ? ', unreachable' : ''}`),
    foot: diskStatus(member, duty)
  })
}

function diskStatus(member: Member, duty: string): Child {
  const downtime = member.silentMs > 0 ? `for ${durationInWords(member.silentMs)}` : 'since it started'
  if (isUnreachable(member))
    return member.duty === 'maintenance' ? `maintenance, offline ${downtime}` : h('span.alarm', `unreachable ${downtime}`)
  if (member.kuboError !== '') return h('span.alarm', 'Kubo unreachable')
  if (isNearlyFull(member)) return h('span.alarm', 'nearly full')
  const queue = member.fetching ? `fetching: ${formatTransfer(member.fetching)}` : queueLabel(member)
  const failed = member.fetching && member.failed > 0 && `${formatCount(member.failed)} failed`
  return [duty, queue, failed].filter(Boolean).join(', ') || 'idle'
}

/** What a plan means for one peer, for the foot of its gauge. */
export function changeLabel({ gains, losses }: { readonly gains: number; readonly losses: number }): string {
  return losses > 0 ? `gives ${plural(losses, 'copy', 'copies')}` : gains > 0 ? `gets ${plural(gains, 'copy', 'copies')}` : 'no change'
}

/** How much more fits, and whether a machine could be replaced. */
export function capacityLine(): Child {
  const { overview } = live
  return overview?.capacity && h('p.capacity', capacityText(overview.capacity, live.members))
}

/** How far a repair, a drain or a balance is. */
export function movesLine(): Child {
  const moves = live.overview?.moves
  return moves && h('p.moves', `Pins move to new holders: ${formatTransfer(moves)}.`)
}

/** The relative width of a gauge, with a minimum that fits its labels. */
export function gaugeWidth(max: number | null): number {
  const all = live.members.map(member => spaceOf(member).max ?? 0)
  const largest = Math.max(...all)
  return largest === 0 || max === null ? 1 : Math.max(0.3, max / largest)
}
