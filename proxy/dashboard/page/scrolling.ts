/**
 * Shows some rows of any number. Browsers cut off heights above some 16 million pixels, so beyond a limit the middle of the bar stands for more
 * rows than it has pixels. Small movements are exact everywhere.
 */

import { h } from './nodes.ts'

/** Pixels: the greatest height, and the part at both ends in which the bar is exact. */
const heightMax = 12e6
const edge = 1e6
/** Rows above and below the visible ones. */
const spare = 4
const settleMs = 200

export interface Rows {
  /** @param isStale whether the row at a place is to be drawn again. Default: none */
  show(length: number, isStale?: (place: number) => boolean): void
  /** Moves as little as is needed to see the row. */
  reach(place: number): void
  /** Positions of the drawn rows: the first one, and the one behind the last. */
  readonly range: readonly [first: number, end: number]
  end(): void
}

export function scrolling(box: HTMLElement, rowHeight: () => number, draw: (place: number) => HTMLElement): Rows {
  const floor = h('div', { role: 'presentation' })
  const rows = new Map<number, HTMLElement>()
  let height = rowHeight()
  let length = 0
  /** Pixels above the visible part, as if there were no limit. */
  let top = 0
  /** The place of the bar for it. */
  let last = 0
  // The height of the box is remembered, because asking for it after a change makes the browser lay out the page at once.
  let view = 600
  let pause: ReturnType<typeof setTimeout> | undefined
  box.append(floor)

  const all = () => Math.max(0, length * height - view)
  const bar = () => Math.max(0, Math.min(length * height, heightMax) - view)
  const isCut = () => all() > bar()
  const between = (at: number, from: number, to: number) => {
    if (!isCut() || at < edge) return at
    return at > from - edge ? to - (from - at) : edge + ((at - edge) * (to - 2 * edge)) / (from - 2 * edge)
  }
  const topOf = (at: number) => between(at, bar(), all())
  const barOf = (at: number) => between(at, all(), bar())
  const first = () => Math.max(0, Math.floor(top / height) - spare)
  const end = () => Math.min(length, Math.ceil((top + view) / height) + spare)

  function paint(isStale: (place: number) => boolean = () => false): void {
    for (const [place, row] of rows) {
      if (place >= first() && place < end() && !isStale(place)) continue
      row.remove()
      rows.delete(place)
    }
    for (let place = first(); place < end(); place++) {
      const row = rows.get(place) ?? draw(place)
      if (!rows.has(place)) box.append(row)
      rows.set(place, row)
      row.style.transform = `translateY(${Math.round(last + place * height - top)}px)`
    }
  }
  function settle(): void {
    box.scrollTop = barOf(top)
    last = box.scrollTop
    paint()
  }
  box.addEventListener('scroll', () => {
    const now = box.scrollTop
    const moved = now - last
    if (moved === 0) return
    last = now
    top = Math.max(0, Math.min(all(), isCut() && Math.abs(moved) < 3 * view ? top + moved : topOf(last)))
    paint()
    clearTimeout(pause)
    if (isCut()) pause = setTimeout(settle, settleMs)
  })
  const sizes = new ResizeObserver(() => {
    view = box.clientHeight
    const isOther = height !== rowHeight()
    height = rowHeight()
    box.parentElement?.style.setProperty('--bar', `${box.offsetWidth - box.clientWidth}px`)
    paint(() => isOther)
  })
  sizes.observe(box)
  return {
    show(to, isStale) {
      length = to
      floor.style.height = `${Math.min(length * height, heightMax)}px`
      top = Math.min(top, all())
      paint(isStale)
    },
    reach(place) {
      top = Math.max(place * height + height - view, Math.min(top, place * height))
      settle()
    },
    get range() {
      return [first(), end()] as const
    },
    end: () => sizes.disconnect()
  }
}
