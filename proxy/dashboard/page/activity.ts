/** An area chart of the copies made in the last day, with incidents on its time axis. The pointer or the arrow keys move a cursor. */

import { dayMs, formatCount, formatLocalTime, plural, sanitize } from '../../../src/status/format.ts'
import type { ActivitySlot, ClusterEvent } from '../../../src/types.ts'
import { type Child, h, svg } from './dom.ts'
import { endOf } from './events.ts'
import { live } from './live.ts'

const [width, height, bottom] = [600, 160, 114]

/** `to` is `null` while it lasts. */
interface Incident {
  readonly from: number
  readonly to: number | null
  readonly peerName: string
}

export function activitySection(slots: readonly ActivitySlot[], events: readonly ClusterEvent[]): Child {
  const added = slots.reduce((sum, { pins }) => sum + pins, 0)
  const readout = h('small', { 'aria-live': 'off' }, `${plural(added, 'pin')} added`)
  // The chart, and so its cursor, is redrawn only when the data change.
  const version = `${slots.at(-1)?.start} ${slots.at(-1)?.copies} ${added}`
  const top = h('div.section-header', { 'data-memo': version }, h('h2', 'Copies made in the last 24 hours'), readout)
  return h('section', top, chart(slots, incidentsIn(events), { version, readout }))
}

function incidentsIn(events: readonly ClusterEvent[]): readonly Incident[] {
  const since = Date.now() - dayMs
  const found = events.flatMap((event): readonly Incident[] => {
    if (event.kind !== 'alert_begins') return []
    const to = endOf(event, events)?.timestamp ?? null
    if (to !== null && to < since) return []
    const named = live.members.find(({ name }) => name !== '' && event.text.startsWith(name))
    return [{ from: event.timestamp, to, peerName: sanitize(named?.name ?? '', 20) }]
  })
  // Labels that are close together would overlap.
  return found.map((one, at) => ({
    ...one,
    peerName: found.slice(0, at).some(({ from }) => Math.abs(from - one.from) < dayMs / 8) ? '' : one.peerName
  }))
}

interface ChartOptions {
  readonly version: string
  /** Shows the values under the cursor. */
  readonly readout: HTMLElement
}

function chart(slots: readonly ActivitySlot[], incidents: readonly Incident[], { version, readout }: ChartOptions): Child {
  const [first, last] = [slots[0], slots.at(-1)]
  if (first === undefined || last === undefined || slots.length < 2) return null
  // Scaled to the 96th percentile, so that one burst does not flatten the rest. A higher peak is clipped and labelled.
  const copies = slots.map(slot => slot.copies)
  const peak = Math.max(...copies)
  const usual = copies.toSorted((a, b) => a - b)[Math.floor(copies.length * 0.96)] ?? peak
  const scaleMax = Math.max(1, Math.min(peak, usual === 0 ? peak : 1.6 * usual))
  const highest = copies.indexOf(peak)
  const x = (at: number) => (at / (slots.length - 1)) * width
  const y = (n: number) => bottom - (Math.min(n, scaleMax) / scaleMax) * (bottom - 16)
  const xOfTime = (ms: number) => Math.max(0, Math.min(width, (width * (ms - first.start)) / (last.start - first.start)))
  const line = copies.map((n, at) => `${at === 0 ? 'M' : 'L'}${x(at).toFixed(1)} ${y(n).toFixed(1)}`).join('')
  const cursor = svg('line', { y1: 0, y2: bottom })
  let selected = slots.length - 1
  const moveCursor = (at: number) => {
    selected = Math.max(0, Math.min(slots.length - 1, at))
    const slot = slots[selected]
    if (slot === undefined) return
    cursor.setAttribute('class', 'cursor')
    for (const name of ['x1', 'x2']) cursor.setAttribute(name, String(x(selected)))
    readout.textContent = `${formatLocalTime(slot.start)}: ${plural(slot.pins, 'pin')} added, ${plural(slot.copies, 'copy', 'copies')} made`
  }
  const peerNames = incidents.flatMap(incident => incident.peerName || [])
  const axisLabels = [0, 0.25, 0.5, 0.75, 1].map((part, at) => {
    const text = part === 1 ? 'now' : formatLocalTime(first.start + part * (last.start - first.start))
    return svg('text', { x: width * part, y: bottom + 20, 'text-anchor': at === 0 ? 'start' : at === 4 ? 'end' : 'middle' }, text)
  })
  return svg(
    'svg.chart',
    {
      viewBox: `0 0 ${width} ${height}`,
      role: 'img',
      tabindex: 0,
      'data-memo': version,
      'aria-label': `Copies made in the last 24 hours: ${formatCount(copies.reduce((sum, n) => sum + n, 0))}. Incidents: ${peerNames.join(', ') || 'none'}.`,
      onpointermove: event => {
        const { left, width: chartWidth } = (event.currentTarget as Element).getBoundingClientRect() // the chart
        moveCursor(Math.round(((event.clientX - left) / chartWidth) * (slots.length - 1)))
      },
      onkeydown: event => {
        const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key]
        if (step !== undefined) moveCursor(selected + step)
      }
    },
    svg('path.area', { d: `${line}L${width} ${bottom}L0 ${bottom}Z` }),
    svg('path.curve', { d: line }),
    peak > scaleMax &&
      svg('text', { x: x(highest), y: 10, 'text-anchor': highest > slots.length - 8 ? 'end' : 'middle' }, formatCount(peak)),
    svg('line.axis', { x1: 0, x2: width, y1: bottom, y2: bottom }),
    incidents.map(({ from, to, peerName: name }) => {
      const [left, right] = [xOfTime(from), to === null ? width : xOfTime(to)]
      const isAtEnd = right > width - 60
      return [
        svg('line.incident', { x1: left, x2: Math.max(left + 3, right), y1: bottom, y2: bottom }),
        svg('text', { x: isAtEnd ? width : left, y: bottom + 38, 'text-anchor': isAtEnd ? 'end' : 'start' }, name)
      ]
    }),
    axisLabels,
    cursor
  )
}
