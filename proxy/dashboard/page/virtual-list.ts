/**
 * A virtual list: only the visible rows are in the DOM. Browsers cap heights at about 16 million pixels, so for longer lists the middle of the
 * scrollbar is compressed, and stands for more rows than it has pixels. Small scroll movements are exact everywhere.
 */
import { h, patch } from './dom.ts'

/** In pixels: the largest height of the list, and the zone at each end in which the scrollbar is not compressed. */
const heightMax = 12e6
const edge = 1e6
/** Rows above and below the visible ones. */
const overscanRows = 4
const settleMs = 200

export interface VirtualList {
  /** Sets the number of rows, and draws the visible ones again. */
  show(length: number): void
  /** Scrolls as little as needed to show the row. */
  scrollTo(index: number): void
  /** Indexes of the drawn rows; `end` is exclusive. */
  readonly range: readonly [first: number, end: number]
  end(): void
}

export function virtualList(box: HTMLElement, rowHeight: () => number, draw: (index: number) => HTMLElement): VirtualList {
  const spacer = h('div', { role: 'presentation' })
  const rows = new Map<number, HTMLElement>()
  let height = rowHeight()
  let length = 0
  /** The scroll offset in pixels, as if there were no height limit. */
  let offset = 0
  /** The real `scrollTop` that corresponds to it. */
  let scrollTop = 0
  // Cached, because reading it after a DOM change forces a layout.
  let viewHeight = 600
  let settleTimer: ReturnType<typeof setTimeout> | undefined
  box.append(spacer)

  const offsetMax = () => Math.max(0, length * height - viewHeight)
  const scrollTopMax = () => Math.max(0, Math.min(length * height, heightMax) - viewHeight)
  const isCompressed = () => offsetMax() > scrollTopMax()
  const rescale = (at: number, from: number, to: number) => {
    if (!isCompressed() || at < edge) return at
    return at > from - edge ? to - (from - at) : edge + ((at - edge) * (to - 2 * edge)) / (from - 2 * edge)
  }
  const offsetOf = (at: number) => rescale(at, scrollTopMax(), offsetMax())
  const scrollTopOf = (at: number) => rescale(at, offsetMax(), scrollTopMax())
  const first = () => Math.max(0, Math.floor(offset / height) - overscanRows)
  const end = () => Math.min(length, Math.ceil((offset + viewHeight) / height) + overscanRows)

  function paint(isStale = false): void {
    for (const [index, row] of rows) {
      if (index >= first() && index < end()) continue
      row.remove()
      rows.delete(index)
    }
    for (let index = first(); index < end(); index++) {
      const row = rows.get(index) ?? draw(index)
      if (!rows.has(index)) box.append(row)
      // A row that is replaced between the press and the release of a button would lose the click.
      else if (isStale) patch(row, draw(index))
      rows.set(index, row)
      row.style.transform = `translateY(${Math.round(scrollTop + index * height - offset)}px)`
    }
  }
  function settle(): void {
    box.scrollTop = scrollTopOf(offset)
    scrollTop = box.scrollTop
    paint()
  }
  box.addEventListener('scroll', () => {
    const now = box.scrollTop
    const moved = now - scrollTop
    if (moved === 0) return
    scrollTop = now
    offset = Math.max(0, Math.min(offsetMax(), isCompressed() && Math.abs(moved) < 3 * viewHeight ? offset + moved : offsetOf(scrollTop)))
    paint()
    clearTimeout(settleTimer)
    if (isCompressed()) settleTimer = setTimeout(settle, settleMs)
  })
  const resizeObserver = new ResizeObserver(() => {
    viewHeight = box.clientHeight
    height = rowHeight()
    box.parentElement?.style.setProperty('--scrollbar-width', `${box.offsetWidth - box.clientWidth}px`)
    paint()
  })
  resizeObserver.observe(box)
  return {
    show(to) {
      length = to
      spacer.style.height = `${Math.min(length * height, heightMax)}px`
      offset = Math.min(offset, offsetMax())
      paint(true)
    },
    scrollTo(index) {
      offset = Math.max(index * height + height - viewHeight, Math.min(offset, index * height))
      settle()
    },
    get range() {
      return [first(), end()] as const
    },
    end: () => resizeObserver.disconnect()
  }
}
